// JSON.parse rounds long numbers, and changes the order of some names. These functions keep the text of each value.

/** A value within a text of JSON. */
export interface Json {
  /** The name of the field as it is written, with its quotes. */
  name?: string;
  text: string;
  /** The fields of an object, or the elements of an array. */
  children?: Json[];
  /** The text ends within this value. */
  cut?: boolean;
}

/** Finds strings, also one without its end, and the other tokens. */
export const tokens = /"[^"\\]*(?:\\[^][^"\\]*)*"?|[{}[\],:]|[^\s"{}[\],:]+/g;

export function isJSON(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Reports whether a text begins like an object or an array. */
export const beginsLikeJSON = (text: string): boolean => /^\s*(\{\s*["}]|\[\s*(["[\]{]|[-\d.]+\s*[,\]]))/.test(text);

/** Returns undefined for text that is no JSON. With cut, the text is only the beginning of an object or an array. */
export function parse(text: string, cut = false): Json | undefined {
  if (!(cut ? beginsLikeJSON(text) : isJSON(text))) return undefined;
  const top: Json = { text: "", children: [] };
  const open = [{ value: top, start: 0 }];
  let name: string | undefined;
  for (const { 0: token, index } of text.matchAll(tokens)) {
    const inner = open.at(-1);
    if (!inner) break;
    if (token === "," || token === ":") continue;
    if (token === "}" || token === "]") {
      Object.assign(inner.value, { text: text.slice(inner.start, index + 1), cut: false });
      open.pop();
    } else if (inner.value.text[0] === "{" && name === undefined) {
      name = token;
    } else {
      const value: Json = { name, text: token, cut: cut && index + token.length >= text.length - 1 };
      inner.value.children?.push(value);
      name = undefined;
      if (token === "{" || token === "[") open.push({ value: Object.assign(value, { text: text.slice(index), children: [], cut: true }), start: index });
    }
  }
  return top.children?.[0];
}

/** The content of a string, and the text of each other value. */
export function plain(text: string): string {
  if (text[0] !== '"') return text;
  return isJSON(text) ? (JSON.parse(text) as string) : text.slice(1);
}

/** Removes the blanks between the tokens of valid JSON. */
export const compact = (json: string): string => json.match(tokens)?.join("") ?? "";

/** Indents valid JSON. */
export function indent(json: string): string {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, 40))}`;
  return compact(json).replace(tokens, (token, at: number, text: string) => {
    if (token === ",") return `,${line()}`;
    if (token === ":") return ": ";
    if (token === "{" || token === "[") {
      depth++;
      return "}]".includes(text.charAt(at + 1)) ? token : token + line();
    }
    if (token === "}" || token === "]") {
      depth--;
      return "{[".includes(text.charAt(at - 1)) ? token : line() + token;
    }
    return token;
  });
}
