import { visibleLines } from "./format";
import { indent, isJSON } from "./json";

export const views = ["automatic", "text", "JSON", "integer", "hex"] as const;
export type View = (typeof views)[number];

/** The bytes of a key, a value or a header. Of a long one, they are only the beginning. */
export interface Content {
  bytes: Uint8Array<ArrayBuffer>;
  cut: boolean;
  /** The same content as its schema decodes it. */
  json?: string;
}

/** Decodes a part of a record. length is its number of bytes before the server cut it. */
export function decode(base64: string, length: number, json?: string): Content {
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return { bytes, cut: bytes.length < length, json };
}

// Control characters that no text has. Text from terminals may have those from 7 (bell) to 13 (return), and 27 (escape).
const binary = /[\x00-\x06\x0e-\x1a\x1c-\x1f\x7f]/;

/** Returns undefined for bytes that are no text. If the bytes are cut, the last character may be incomplete. */
export function asText({ bytes, cut }: Content, view: View): string | undefined {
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

/** Longer JSON is shown as it is, because its indented form can be 80 times as long. */
const maxIndented = 1_000_000;

const isNested = (text: string) => text.length <= maxIndented && /^\s*[[{]/.test(text) && isJSON(text);

export const hex = (bytes: Uint8Array): string[] => Array.from(bytes, (b) => b.toString(16).padStart(2, "0"));

/** Reads pairs of hex digits, with or without spaces. Other text gives undefined. */
export function fromHex(text: string): Uint8Array | undefined {
  const digits = text.replace(/\s+/g, "");
  if (digits.length % 2 > 0 || /[^0-9a-f]/i.test(digits)) return undefined;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** Lines with the position, 16 bytes in hex, and the same bytes as ASCII. */
function dump(bytes: Uint8Array, from: number, to: number): string {
  const lines = [];
  for (let at = from; at < Math.min(to, bytes.length); at += 16) {
    const part = bytes.subarray(at, at + 16);
    const ascii = Array.from(part, (b) => (b >= 32 && b < 127 ? String.fromCharCode(b) : ".")).join("");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${hex(part).join(" ").padEnd(47)}  ${ascii}`);
  }
  return lines.join("\n");
}

/** Returns content in the wanted form; undefined if it does not fit it. */
function asWanted(content: Content, view: View): string | undefined {
  if (view === "integer") return asInteger(content) ?? asText(content, view);
  return ((view === "automatic" || view === "JSON") && content.json) || asText(content, view);
}

/** Long content has several parts, because a browser needs seconds to lay out a megabyte. */
export interface Shown {
  parts: number;
  /** The parts are lines of hex. */
  dump?: boolean;
  part: (n: number) => string;
  /** The content for the clipboard: text with its hidden characters, or else hex. */
  all: () => string;
}

const partCharacters = 100_000;
const partBytes = 32 * 1024;

/** Shows content in full. Content that does not fit the wanted form is shown in hex. */
export function show(content: Content, view: View): Shown {
  const plain = asWanted(content, view);
  const partsOf = (length: number, step: number) => Math.max(1, Math.ceil(length / step));
  const { bytes } = content;
  if (plain === undefined) return { dump: true, parts: partsOf(bytes.length, partBytes), part: (n) => dump(bytes, n * partBytes, (n + 1) * partBytes), all: () => hex(bytes).join(" ") };
  const text = view !== "text" && isNested(plain) ? indent(plain) : plain;
  // A part does not begin with the second half of a character.
  const start = (n: number) => n * partCharacters + (/[\udc00-\udfff]/.test(text.charAt(n * partCharacters)) ? 1 : 0);
  return { parts: partsOf(text.length, partCharacters), part: (n) => visibleLines(text.slice(start(n), start(n + 1))), all: () => text };
}

/** Returns content as JSON if it is short enough for colours and folding. */
export function shortJSON(content: Content, view: View): string | undefined {
  const text = view === "text" ? undefined : asWanted(content, view);
  if (!text || text.length > 3 * partCharacters) return undefined;
  return isNested(text) || (text === content.json && isJSON(text)) ? text : undefined;
}

/** Shows the beginning of content on one line. Three dots stand for the rest. */
export function line(content: Content, view: View): string {
  const text = asWanted(content, view);
  if (text === undefined) return hex(content.bytes.subarray(0, 100)).join(" ") + (content.bytes.length > 100 ? " …" : "") || "(empty)";
  return visibleLines(text.slice(0, 300)).replace(/\s+/g, " ") + (text.length > 300 ? "…" : "") || "(empty)";
}

/** Lets the browser save a file. */
export function save(name: string, parts: BlobPart[]) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
}
