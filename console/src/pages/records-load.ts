import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { topicLink } from "../address";
import { type ApiError, adminUrl, ask, items, withQuery } from "../api";
import type { Doubt as Caveat, Records, StoredRecord } from "../types";

/** The conditions of older addresses. The search field has replaced them. */
export const oldConditions = ["key", "contains", "regex", "field", "header"] as const;

/** The values of a search in the address. */
export const searchFields = ["where", "partition", "from", "before", "order", "live", "columns", ...oldConditions] as const;
export type Wanted = Record<(typeof searchFields)[number], string>;

/** Reports whether only some records are wanted. */
export const selects = (w: Wanted): boolean => !!w.where || oldConditions.some((name) => w[name]);

/** The newest records come first, unless the search begins at a position. Only this order can have both ends. */
export const orderOf = (w: Wanted): string => (w.before ? "newest" : w.order || (w.from && w.from !== "latest" ? "oldest" : "newest"));

/** The address has commas between the columns. A name in quotes may have commas, too. */
export const columnsOf = (w: Wanted): string[] => [...new Set(w.columns.match(/(?:"(?:[^"\\]|\\.)*"|[^,])+/g))];

/** The parameters that a request and 'chronik consume' have in common. */
function common(w: Wanted): Record<string, string> {
  const range = !w.live && { from: w.from === "latest" ? "" : w.from, before: w.before };
  return { partition: w.partition, ...range, where: w.where, ...Object.fromEntries(oldConditions.map((name) => [name, w[name]])) };
}

export const queryOf = (w: Wanted) => ({ ...common(w), ...(w.live ? { live: true } : { order: orderOf(w) }), decode: true });

/** The flags with which 'chronik consume' finds the same records. */
export function flagsOf(w: Wanted): string[] {
  const values = common(w);
  const oldest = !w.live && orderOf(w) === "oldest";
  if (oldest) values.from ||= "earliest";
  const flags = Object.entries(values).flatMap(([name, value]) => (value ? [`--${name}`, value] : []));
  return w.live ? flags : [oldest ? "--exit-at-end" : "--newest-first", ...flags];
}

/** The admin address answers for the schema registry, also on a node without an address for it. */
export const registryFlags = (needed: boolean): string[] => (needed ? ["--registry", `${adminUrl}/v1/registry`] : []);

export const recordsPath = (topic: string) => `/v1/topics/${encodeURIComponent(topic)}/records`;

/** The address of an open record. With a group, the record offers what helps that group past it. */
export const recordLink = (topic: string, partition: number, offset: number, group?: string) =>
  `${topicLink(topic)}?record=${partition}:${offset}${group ? `&group=${encodeURIComponent(group)}` : ""}`;

/** Loads a path once. Without a path it loads nothing. */
export function useAnswer<T>(path: string | undefined): { data?: T; error?: ApiError } {
  const [state, setState] = useState<{ path?: string; data?: T; error?: ApiError }>({});
  useEffect(() => {
    if (!path) return;
    const end = new AbortController();
    ask<T>(path, "GET", end.signal).then(
      (data) => setState({ path, data }),
      (error: ApiError) => end.signal.aborted || setState({ path, error }),
    );
    return () => end.abort();
  }, [path]);
  return state.path === path ? state : {};
}

export const pageSize = 50;
/** A live view forgets older records, so that it can stay open for days. */
export const maxLive = 500;
const maxWarnings = 100;
/** The pause between the requests of a live view, in milliseconds. */
const livePause = 1000;

/** The sum of all answers of a search. */
export interface Found {
  records: StoredRecord[];
  /** It includes the records that a live view has forgotten. */
  total: number;
  scanned: number;
  scannedBytes: number;
  skipped: number;
  warnings: string[];
  caveats: Caveat[];
  /** The sentences that hold for all answers. */
  absent: string[];
  last?: Records;
}

/** Returns the sentences that are true for both parts of a search. Each part may add its own example of a value. */
function stillAbsent(old: string[], now: string[]): string[] {
  const claim = (text: string) => text.split(" One record has ")[0];
  return now.flatMap((text) => old.filter((was) => claim(was) === claim(text)).map((was) => (was === claim(was) ? text : was)));
}

export const nothing: Found = { records: [], total: 0, scanned: 0, scannedBytes: 0, skipped: 0, warnings: [], caveats: [], absent: [] };

function addCaveats(old: Caveat[], added: Caveat[]): Caveat[] {
  const sums = old.map((d) => ({ ...d, records: d.records + (added.find((a) => a.cause === d.cause)?.records ?? 0) }));
  return [...sums, ...added.filter((a) => !old.some((d) => d.cause === a.cause))];
}

export function add(old: Found, page: Records, wanted: Wanted): Found {
  const added = items(page.records);
  return {
    records: wanted.live ? [...added.toReversed(), ...old.records].slice(0, maxLive) : [...old.records, ...added],
    total: old.total + added.length,
    scanned: old.scanned + page.scanned,
    scannedBytes: old.scannedBytes + page.scanned_bytes,
    skipped: old.skipped + (page.skipped ?? 0),
    warnings: [...new Set([...old.warnings, ...(page.warnings ?? [])])].slice(0, maxWarnings),
    caveats: addCaveats(old.caveats, page.doubts ?? []),
    absent: old.last ? stillAbsent(old.absent, page.absent ?? []) : (page.absent ?? []),
    last: page,
  };
}

/** Waits for the next request of a live view. A page that is not visible sends none. */
async function pause(signal: AbortSignal) {
  do await new Promise((resume) => setTimeout(resume, livePause));
  while (document.hidden && !signal.aborted);
}

/** A live view goes on after an error that may pass. */
const passes = (error: ApiError) => error.status === 0 || error.status >= 500;

/**
 * Loads records. A search goes on until it has a page of records or is at the end, and a live view until it is stopped.
 * Each request is short, so the node stops its work when the page stops asking.
 */
export function useRecords(topic: string, wanted: Wanted) {
  const [found, setFound] = useState(nothing);
  const [error, setError] = useState<ApiError>();
  const [busy, setBusy] = useState(true);
  // It outlives a search: the command of the next one needs the registry, too.
  const [schemas, setSchemas] = useState(false);
  const current = useRef<AbortController>(undefined);
  const load = async (sum: Found) => {
    current.current?.abort();
    const end = new AbortController();
    current.current = end;
    setFound(sum);
    setBusy(true);
    setError(undefined);
    const enough = sum.total + pageSize;
    while (!end.signal.aborted) {
      let page: Records | undefined;
      try {
        const limit = wanted.live ? pageSize : enough - sum.total;
        const path = withQuery<"SearchRecords">(recordsPath(topic), { ...queryOf(wanted), column: columnsOf(wanted), next: sum.last?.next, max_bytes: 1000, limit });
        page = await ask<Records>(path, "GET", end.signal);
        if (end.signal.aborted) return;
        sum = add(sum, page, wanted);
        setFound(sum);
        setError(undefined);
        if (page.schemas) setSchemas(true);
        if (!wanted.live && (page.end || sum.total >= enough)) break;
      } catch (cause) {
        if (end.signal.aborted) return;
        setError(cause as ApiError);
        if (!wanted.live || !passes(cause as ApiError)) break;
      }
      if (wanted.live && (!page || page.end || items(page.records).length >= pageSize)) await pause(end.signal);
    }
    if (!end.signal.aborted) setBusy(false);
  };
  const again = () => void load(nothing);
  // A later effect would show the records of the last search below the new one.
  useLayoutEffect(() => {
    again();
    return () => current.current?.abort();
  }, [topic, ...searchFields.map((name) => wanted[name])]);
  const stop = () => {
    current.current?.abort();
    setBusy(false);
  };
  return { found, error, busy, schemas, again, stop, more: () => void load(found) };
}
