import { useEffect, useRef, useState } from "preact/hooks";
import { ask, items, withQuery } from "../api";
import { Badge, type Risk } from "../parts";
import type { Outcome, Records, StoredRecord } from "../types";
import { recordsPath } from "./records-load";

const outcomes: Record<Outcome, { label: string; text: string }> = {
  aborted: { label: "aborted", text: "The transaction of this record was aborted. Consumers with read_committed never get it." },
  open: { label: "open transaction", text: "The transaction of this record is open. Consumers with read_committed get it only after a commit." },
  unknown: { label: "outcome unknown", text: "The outcome of the transaction of this record is not known. It may have been aborted." },
};

export const OutcomeBadge = ({ outcome }: { outcome?: Outcome }) =>
  outcome ? <Badge tone={outcome === "aborted" ? "bad" : "warning"}>{outcomes[outcome].label}</Badge> : null;

export const OutcomeNote = ({ outcome }: { outcome?: Outcome }) => (outcome ? <p class="failure caution">{outcomes[outcome].text}</p> : null);

/** The warning before a copy of such a record is sent. */
export const copyRisk = (outcome: Outcome): Risk => ({
  text: `${outcomes[outcome].text} A copy has no transaction, so all consumers get it.`,
  consent: "Send it although it is not committed",
});

export const placeOf = (r: StoredRecord): string => `${r.partition}:${r.offset}`;

const isUndecided = (r: StoredRecord) => r.transaction === "open" || r.transaction === "unknown";

/** The pause between two rounds of questions about open transactions, in milliseconds, and the requests of one round. */
const pause = 2000;
const requestsPerRound = 4;

/** Returns the records with the present outcomes of their transactions. It asks for those that had not ended. */
export function useOutcomes(topic: string, records: StoredRecord[]): StoredRecord[] {
  const [ended, setEnded] = useState(new Map<string, Outcome | undefined>());
  const shown = records.map((r) => (isUndecided(r) && ended.has(placeOf(r)) ? { ...r, transaction: ended.get(placeOf(r)) } : r));
  const latest = useRef(shown);
  latest.current = shown;
  useEffect(() => {
    const end = new AbortController();
    // The records of this set had their question. When all had one, the first ones get the next.
    const asked = new Set<string>();
    const round = async () => {
      const open = latest.current.filter(isUndecided).sort((a, b) => a.offset - b.offset);
      if (open.every((r) => asked.has(placeOf(r)))) asked.clear();
      for (let i = 0; i < requestsPerRound; i++) {
        const first = open.find((r) => !asked.has(placeOf(r)));
        if (!first) return;
        asked.add(placeOf(first));
        const last = open.findLast((r) => r.partition === first.partition && r.offset < first.offset + 500) ?? first;
        const query = { partition: first.partition, from: String(first.offset), limit: last.offset - first.offset + 1, max_bytes: 0 };
        const answer = await ask<Records>(withQuery<"SearchRecords">(recordsPath(topic), query), "GET", end.signal);
        for (const r of items(answer.records)) asked.add(placeOf(r));
        const news = items(answer.records).filter((r) => r.transaction !== "unknown").map((r) => [placeOf(r), r.transaction] as const);
        const places = new Set(latest.current.map(placeOf));
        setEnded((old) => new Map([...old, ...news].filter(([place]) => places.has(place))));
      }
    };
    const watch = async () => {
      while (!end.signal.aborted) {
        await new Promise((resume) => setTimeout(resume, pause));
        // After an error the marks stay, and the next round asks again.
        if (!document.hidden && !end.signal.aborted) await round().catch(() => {});
      }
    };
    void watch();
    return () => (end.abort(), setEnded(new Map()));
  }, [topic]);
  return shown;
}
