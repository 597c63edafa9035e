import type { Onset } from "./types";

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });

export const count = (n: number): string => whole.format(n);

/** A number with its noun: "1 node", "3 nodes". */
export const counted = (n: number, noun: string): string => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;

/** "partition 3", "partitions 0, 1, 2", or the first ten with the number of the others. */
export function numbered(noun: string, numbers: number[]): string {
  const more = numbers.length - 10;
  return `${noun}${numbers.length === 1 ? "" : "s"} ${[...numbers].sort((a, b) => a - b).slice(0, 10).join(", ")}${more > 0 ? ` and ${count(more)} more` : ""}`;
}

/** A sum that may lack a part. What is known of it says nothing if it is 0. */
export function sum(known: number | undefined, isPartial?: boolean, format: (n: number) => string = count): string {
  if (known === undefined || known < 0 || (isPartial && known === 0)) return "unknown";
  return isPartial ? `at least ${format(known)}` : format(known);
}

/** Begins a text of a node with a capital letter, unless its first word is a name such as that of a setting. */
export const capitalized = (text: string): string => text.replace(/^[a-z](?=[a-z]* )/, (c) => c.toUpperCase());

/** The key that sorts the version of a release by its numbers. As text, 0.10 would come before 0.9. */
export const versionOrder = (version: string): string => version.replace(/\d+/g, (digits) => digits.padStart(10, "0"));

function scaled(n: number, units: string[], step: number): string {
  let unit = 0;
  while (Math.abs(n) >= step && unit < units.length - 1) {
    n /= step;
    unit++;
  }
  return `${short.format(n)}${units[unit]}`;
}

export const bytes = (n: number): string => (n < 0 ? "unknown" : scaled(n, [" B", " KB", " MB", " GB", " TB", " PB"], 1000));

/** The records of a topic or partition, on the disk and in the object store. */
interface Stored {
  /** It is absent or -1 if it is unknown. */
  size_bytes?: number;
  cold_bytes?: number;
}

export const wholeBytes = (s: Stored): number => (s.size_bytes ?? -1) + (s.cold_bytes ?? 0);

export const wholeSize = (s: Stored): string => (s.cold_bytes ? `${bytes(wholeBytes(s))} (${bytes(s.size_bytes ?? -1)} on disk)` : bytes(s.size_bytes ?? -1));

/** A price in US dollars. Small ones get more digits. */
export function dollars(price: number): string {
  if (price === 0 || price >= 0.1) return `$${price.toFixed(2)}`;
  return price < 0.0001 ? "less than $0.0001" : `$${price.toFixed(4)}`;
}

export const rate = (n: number): string => `${bytes(n)}/s`;

export const brief = (n: number): string => scaled(n, ["", "k", "M", "G"], 1000);

export const milliseconds = (n: number): string => (n >= 1000 ? `${short.format(n / 1000)} s` : `${short.format(n)} ms`);

export function duration(seconds: number): string {
  const s = Math.round(seconds);
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  if (s < 86_400) return `${Math.floor(s / 3600)} h ${Math.floor((s % 3600) / 60)} min`;
  return `${Math.floor(s / 86_400)} d ${Math.floor((s % 86_400) / 3600)} h`;
}

export const ago = (time: string, now: Date): string =>
  `${duration(Math.max(0, (now.getTime() - Date.parse(time)) / 1000))} ago`;

/** The time of day in the zone of the browser. */
export const clock = (time: Date): string => time.toTimeString().slice(0, 8);

export const dateAndClock = (time: Date): string => `${time.toLocaleDateString("sv")} ${clock(time)}`;

/** "since 14:02 (4 min)". The time has the date unless that is the day of now, which is a time of the cluster. */
export function since({ time, or_earlier: isBound }: Onset, now: Date): string {
  const began = new Date(time);
  const at = dateAndClock(began).slice(0, -3).replace(dateAndClock(now).slice(0, 11), "");
  const lasted = duration(Math.max(0, (now.getTime() - began.getTime()) / 1000)).replace(/ min \d+ s$/, " min");
  const unbroken = `(${isBound ? "at least " : ""}${lasted})`.replaceAll(" ", "\u00a0");
  return `since ${at}${isBound ? " or earlier" : ""} ${unbroken}`;
}

/** A number of partitions or replicas. Internal ones are never part of another figure, so they stand apart. */
export const withInternal = (all: number, internal = 0): string => count(all - internal) + (internal ? ` + ${count(internal)} internal` : "");

/** The zone of all times that the console shows and reads. */
export const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;

const localTime = /^(\d{4})-(\d\d)-(\d\d)(?:[T ]([01]\d|2[0-3]):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,9}))?)?)?$/;
const timeWithZone = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/;

/** Reads a time as the console shows it and as the commands accept it. Other text gives undefined. */
export function readTime(text: string): Date | undefined {
  if (timeWithZone.test(text)) {
    const time = new Date(text);
    return Number.isNaN(time.getTime()) ? undefined : time;
  }
  const found = localTime.exec(text.replace(` ${zone}`, ""));
  if (!found) return undefined;
  const [year = 0, month = 0, day = 0, hours, minutes, seconds] = found.slice(1, 7).map((part) => Number(part ?? 0));
  const time = new Date(year, month - 1, day, hours, minutes, seconds, Number((found[7] ?? "").padEnd(3, "0").slice(0, 3)));
  return time.getMonth() === month - 1 && time.getDate() === day ? time : undefined;
}

/** A position in a topic for the API and for commands. A time gets a zone, and an offset loses the commas of the tables. */
export function position(text: string): string {
  const wanted = text.trim();
  if (/^\d{1,3}(,\d{3})+$/.test(wanted)) return wanted.replaceAll(",", "");
  return readTime(wanted)?.toISOString().replace(".000Z", "Z") ?? wanted;
}

/** The position as the console shows it. */
export function shownPosition(position: string): string {
  const time = readTime(position);
  return time ? exactTime(time) : position;
}

/** A time with its milliseconds, if it has any. */
export function exactTime(time: Date): string {
  const ms = time.getMilliseconds();
  return dateAndClock(time) + (ms > 0 ? `.${String(ms).padStart(3, "0")}` : "");
}

export const percent = (part: number, all: number): string => (all > 0 ? `${Math.floor((100 * part) / all)} %` : "–");

// Control characters, and characters that change the direction of the text around them.
const hidden = /[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g;

const code = (c: string): string => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Text from users with visible control characters. */
export const visible = (text: string): string => text.replace(hidden, code);

/** Like visible, but lines and tabs stay. */
export const visibleLines = (text: string): string => text.replace(hidden, (c) => (c === "\n" || c === "\t" ? c : code(c)));

/** Quotes an argument for a shell, so that it is one word without hidden characters. */
export function quote(argument: string): string {
  if (/^[\w.,:/@=+-]+$/.test(argument)) return argument;
  if (visible(argument) === argument) return `'${argument.replaceAll("'", `'\\''`)}'`;
  return `$'${visible(argument.replace(/[\\']/g, "\\$&"))}'`;
}

/** A command line of chronik. Names that begin with a dash come last, after "--". */
export function command(words: string[], names: string[], flags: string[]): string {
  const dashed = names.some((name) => name.startsWith("-"));
  const line = dashed ? [...words, ...flags, "--", ...names] : [...words, ...names, ...flags];
  return ["chronik", ...line].map(quote).join(" ");
}
