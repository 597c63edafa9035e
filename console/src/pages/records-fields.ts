import { useMemo } from "preact/hooks";
import { items } from "../api";
import { asText, decode } from "../bytes";
import { type Json, parse, plain } from "../json";
import type { Decoded, SchemaShape, StoredRecord, TopicSchemas } from "../types";

/** A name that a condition or a column can have. */
export interface Known {
  name: string;
  type: string;
  /** Some of its values, as a condition has them. */
  values: Set<string>;
}

const maxNames = 1000;
const maxValues = 20;
const maxDepth = 10;

/** These words have a meaning of their own at the beginning of a name. */
const reserved = /^(key|value|header|partition|offset|time|not|and|or)$/i;

/** Appends a field to a name. The name of the whole value is empty. */
function below(parent: string, field: string): string {
  if (!/^[\p{L}\p{N}_@$-]+$/u.test(field) || /^\d/.test(field)) return `${parent}[${JSON.stringify(field)}]`;
  if (parent) return `${parent}.${field}`;
  return reserved.test(field) ? `value.${field}` : field;
}

const quoted = (text: string) => (/^[\w.:@+-]+$/.test(text) && !/^(and|or|not|null)$/i.test(text) ? text : JSON.stringify(text));

class Names extends Map<string, Known> {
  add(name: string, type: string, value?: string) {
    if (!name || (!this.has(name) && this.size >= maxNames)) return;
    const known = this.get(name) ?? { name, type, values: new Set() };
    this.set(name, known);
    if (value && value.length < 60 && known.values.size < maxValues) known.values.add(value);
  }

  addSchema(top: string, shape?: SchemaShape | null) {
    // The records show which keys a map has.
    for (const field of items(shape?.fields).filter((f) => !f.path.includes("*"))) {
      const name = field.path.replaceAll("[]", "").split(".").filter(Boolean).reduce(below, top);
      this.add(name, field.type);
      for (const symbol of items(field.symbols)) this.add(name, field.type, quoted(symbol));
    }
  }

  addJSON(name: string, { text, children, cut }: Json, depth = 0) {
    if (text[0] === '"') this.add(name, "text", cut ? undefined : quoted(plain(text)));
    else if (!children) this.add(name, /^[-\d]/.test(text) ? "number" : "", cut ? undefined : text);
    else this.add(name, text[0] === "{" ? "object" : "array");
    if (depth < maxDepth) for (const child of items(children)) this.addJSON(child.name ? below(name, plain(child.name)) : name, child, depth + 1);
  }

  addPart(name: string, base64: string | null, length: number, decoded?: Decoded) {
    const content = decode(base64 ?? "", length);
    const text = decoded?.json ?? asText(content, "automatic");
    if (!text) return this.add(name, "");
    const json = name.startsWith("header") ? undefined : (parse(text) ?? parse(text, true));
    if (json) this.addJSON(name, json);
    else this.add(name, "text", quoted(text));
  }
}

/** The names of a record itself. */
const ownNames = { key: "the whole key", value: "the whole value", time: "of the record", partition: "of the record", offset: "of the record" };

/** The parts of a record or a dead-letter record that have fields. */
type Sample = Pick<StoredRecord, "key" | "key_bytes" | "key_decoded" | "value" | "value_bytes" | "value_decoded"> & Partial<Pick<StoredRecord, "headers">>;

/** Returns the names in the schemas of a topic, and in the records that the page has shown. */
export function useFields(schemas: TopicSchemas | undefined, records: Sample[]): Known[] {
  const { names, seen } = useMemo(() => {
    const names = new Names();
    names.addSchema("", schemas?.value);
    names.addSchema("key", schemas?.key);
    for (const [name, type] of Object.entries(ownNames)) names.add(name, type);
    names.add("time", "", "now-1h");
    return { names, seen: new WeakSet<Sample>() };
  }, [schemas]);
  return useMemo(() => {
    for (const r of records.filter((r) => !seen.has(r))) {
      seen.add(r);
      names.addPart("", r.value, r.value_bytes, r.value_decoded);
      names.addPart("key", r.key, r.key_bytes, r.key_decoded);
      for (const h of items(r.headers)) names.addPart(below("header", h.key), h.value, h.value_bytes);
    }
    const rank = ({ name }: Known) => (Object.hasOwn(ownNames, name) ? 2 : /^(key|header)[.[]/.test(name) ? 1 : 0);
    return [...names.values()].sort((a, b) => rank(a) - rank(b));
  }, [names, records]);
}

/** A text that can replace the word before the caret. */
export interface Completion {
  text: string;
  note: string;
}

const operators = {
  "=": "is",
  "!=": "is not",
  ">": "is more than",
  ">=": "is at least",
  "<": "is less than",
  "<=": "is at most",
  contains: "has this text",
  matches: "matches a regular expression",
  exists: "is there",
};

const searchWords = /(?:"(?:[^"\\]|\\.)*"?|'[^']*'?|[^\s"'()=<>!])+|[=<>!]+|[()]/g;

/** Returns what may follow the beginning of a search, and the position of the unfinished word that it replaces. */
export function complete(before: string, fields: Known[]): { start: number; options: Completion[] } {
  const words = [...before.matchAll(searchWords)].map((found) => found[0]);
  const typed = /[^\s()=<>]$/.test(before) ? (words.pop() ?? "") : "";
  const last = words.at(-1) ?? "(";
  const field = (name = "") => fields.find((f) => f.name === name.replace(/\[\d+\]/g, ""));
  let all: Completion[] = [];
  if (/^(!?=|[<>]=?|==|contains)$/i.test(last)) all = [...(field(words.at(-2))?.values ?? [])].map((text) => ({ text, note: "" }));
  else if (/^(\(|and|or|not|&&|\|\|)$/i.test(last)) all = fields.map((f) => ({ text: f.name, note: f.type }));
  else if (/^([=<>!]+|contains|matches)$/i.test(words.at(-2) ?? "") || /^(\)|exists)$/i.test(last)) all = ["and", "or"].map((text) => ({ text, note: "" }));
  else if (field(last)) all = Object.entries(operators).map(([text, note]) => ({ text, note }));
  const place = ({ text }: Completion) => text.toLowerCase().indexOf(typed.toLowerCase());
  const options = all.filter((option) => place(option) >= 0).sort((a, b) => Math.sign(place(a)) - Math.sign(place(b)));
  return { start: before.length - typed.length, options: options.length === 1 && options[0]?.text === typed ? [] : options.slice(0, 50) };
}
