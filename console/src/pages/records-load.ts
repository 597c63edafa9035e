import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, ask, items, withQuery } from "../api";
import type { Doubt, Records, StoredRecord } from "../types";

/** The values of a search in the address. They are also the parameters of its requests. */
export const searchFields = ["partition", "from", "key", "contains", "regex", "field", "header", "live"] as const;
export type Wanted = Record<(typeof searchFields)[number], string>;

/** Reports whether only some records are wanted. */
export const selects = (w: Wanted): boolean => !!(w.key || w.contains || w.regex || w.field || w.header);

/** Reports whether the last records are wanted, with the newest first. */
export const wantsLatest = (w: Wanted): boolean => !selects(w) && (w.from === "" || w.from === "latest");

export const recordsPath = (topic: string) => `/v1/topics/${encodeURIComponent(topic)}/records`;

const pageSize = 50;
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
  doubts: Doubt[];
  /** The sentences that hold for all answers. */
  absent: string[];
  partial: boolean;
  last?: Records;
}

/** Returns the sentences that are true for both parts of a search. Each part may add its own example of a value. */
function stillAbsent(old: string[], now: string[]): string[] {
  const claim = (text: string) => text.split(" One record has ")[0];
  return now.flatMap((text) => old.filter((was) => claim(was) === claim(text)).map((was) => (was === claim(was) ? text : was)));
}

const nothing: Found = { records: [], total: 0, scanned: 0, scannedBytes: 0, skipped: 0, warnings: [], doubts: [], absent: [], partial: false };

function addDoubts(old: Doubt[], added: Doubt[]): Doubt[] {
  const sums = old.map((d) => ({ ...d, records: d.records + (added.find((a) => a.cause === d.cause)?.records ?? 0) }));
  return [...sums, ...added.filter((a) => !old.some((d) => d.cause === a.cause))];
}

function add(old: Found, page: Records, wanted: Wanted): Found {
  // The first answer for the latest records has the newest first. All others have the oldest first.
  const newestFirst = old.last ? items(page.records).toReversed() : items(page.records);
  const records = wanted.live || wantsLatest(wanted) ? [...newestFirst, ...old.records] : [...old.records, ...items(page.records)];
  return {
    records: wanted.live ? records.slice(0, maxLive) : records,
    total: old.total + items(page.records).length,
    scanned: old.scanned + page.scanned,
    scannedBytes: old.scannedBytes + page.scanned_bytes,
    skipped: old.skipped + (page.skipped ?? 0),
    warnings: [...new Set([...old.warnings, ...(page.warnings ?? [])])].slice(0, maxWarnings),
    doubts: addDoubts(old.doubts, page.doubts ?? []),
    absent: old.last ? stillAbsent(old.absent, page.absent ?? []) : (page.absent ?? []),
    partial: old.partial || !!page.partial,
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
    const enough = sum.total + (selects(wanted) ? pageSize : 1);
    while (!end.signal.aborted) {
      let page: Records | undefined;
      try {
        const path = withQuery(recordsPath(topic), { ...wanted, next: sum.last?.next, decode: true, max_bytes: 1000, limit: pageSize });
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
  useEffect(() => {
    again();
    return () => current.current?.abort();
  }, [topic, ...searchFields.map((name) => wanted[name])]);
  const stop = () => {
    current.current?.abort();
    setBusy(false);
  };
  return { found, error, busy, schemas, again, stop, more: () => void load(found) };
}
