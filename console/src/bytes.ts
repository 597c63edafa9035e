import { visibleLines } from "./format";

export const views = ["automatic", "text", "JSON", "integer", "hex"] as const;
export type View = (typeof views)[number];

/** The bytes of a key, a value or a header. Of a long one, they are only the beginning. */
export interface Content {
  bytes: Uint8Array<ArrayBuffer>;
  cut: boolean;
}

/** Decodes a part of a record. length is its number of bytes before the server cut it. */
export function decode(base64: string, length: number): Content {
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return { bytes, cut: bytes.length < length };
}

// Control characters that no text has. Text from terminals may have those from 7 (bell) to 13 (return), and 27 (escape).
const binary = /[\x00-\x06\x0e-\x1a\x1c-\x1f\x7f]/;

/** Returns undefined for bytes that are no text. If the bytes are cut, the last character may be incomplete. */
function asText({ bytes, cut }: Content, view: View): string | undefined {
  if (view === "hex") return undefined;
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: cut });
    return view !== "text" && binary.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** Reads an integer of 4 or 8 bytes as Kafka's serializers write it, the highest byte first. */
function asInteger({ bytes, cut }: Content): string | undefined {
  const view = new DataView(bytes.buffer);
  if (cut) return undefined;
  if (bytes.length === 4) return `${view.getInt32(0)}`;
  return bytes.length === 8 ? `${view.getBigInt64(0)}` : undefined;
}

/** The integer that binary content may stand for. */
export const possibleInteger = (content: Content): string | undefined =>
  asText(content, "automatic") === undefined ? asInteger(content) : undefined;

function asJSON(text: string | undefined): string | undefined {
  if (!text || !/^\s*[[{]/.test(text)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return indent(text);
}

/** Indents JSON and changes no other byte, so that long numbers keep all digits. */
export function indent(json: string): string {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, 40))}`;
  return json.replace(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|\s+/g, (token) => {
    if (/^\s/.test(token)) return "";
    if (token === ",") return `,${line()}`;
    if (token === ":") return ": ";
    if (token === "{" || token === "[") {
      depth++;
      return token + line();
    }
    if (token === "}" || token === "]") {
      depth--;
      return line() + token;
    }
    return token;
  });
}

const hex = (bytes: Uint8Array): string[] => Array.from(bytes, (b) => b.toString(16).padStart(2, "0"));

/** Lines with the position, 16 bytes in hex, and the same bytes as ASCII. */
function dump(bytes: Uint8Array): string {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) {
    const part = bytes.subarray(at, at + 16);
    const ascii = Array.from(part, (b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : ".")).join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex(part).join(" ").padEnd(47)}  ${ascii}`);
  }
  return lines.join("\n");
}

/** Shows content in full. Content that does not fit the wanted form is shown in hex. */
export function show(content: Content, view: View): string {
  const integer = view === "integer" ? asInteger(content) : undefined;
  if (integer !== undefined) return integer;
  const text = asText(content, view);
  const json = view === "text" ? undefined : asJSON(text);
  return text === undefined ? dump(content.bytes) : visibleLines(json ?? text);
}

/** Shows the beginning of content on one line. */
export function line(content: Content, view: View): string {
  const integer = view === "integer" ? asInteger(content) : undefined;
  if (integer !== undefined) return integer;
  const text = asText(content, view);
  const shown = text === undefined ? hex(content.bytes.subarray(0, 100)).join(" ") : visibleLines(text.slice(0, 300)).replace(/\s+/g, " ");
  return shown || "(empty)";
}
