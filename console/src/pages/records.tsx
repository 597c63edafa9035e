import { useLayoutEffect, useState } from "preact/hooks";
import { filterBy, search, useQuery } from "../address";
import { items } from "../api";
import { type View, decode, line, views } from "../bytes";
import { useCommand } from "../cluster";
import { bytes, count, counted, dateAndClock, percent, position, shownPosition, visible } from "../format";
import { type Column, Command, Failure, PositionHelp, Section, Table } from "../parts";
import type { Decoded, StoredRecord, TopicDetail } from "../types";
import { RecordDialog, ViewChoice, registryFlags, hasDate } from "./records-dialog";
import { type Found, type Wanted, maxLive, searchFields, selects, useRecords, wantsLatest } from "./records-load";
import { type Draft, SendDialog, emptyDraft } from "./records-send";
import { OutcomeBadge, placeOf, useOutcomes } from "./records-txn";
import "./records.css";

export function RecordsView({ topic }: { topic: TopicDetail }) {
  const wanted = Object.fromEntries(searchFields.map((name) => [name, useQuery(name)])) as Wanted;
  const chosen = useQuery("as");
  const view = views.find((v) => v === chosen) ?? "automatic";
  const [opened, setOpened] = useState<StoredRecord>();
  const [draft, setDraft] = useState<Draft>();
  const { found, error, busy, schemas, more, again, stop } = useRecords(topic.topic, wanted);
  const { last } = found;
  const records = useOutcomes(topic.topic, found.records);
  const warnings = [...found.warnings, ...found.doubts.map((d) => `${d.cause}: ${count(d.records)}. The first is at offset ${d.offset} of partition ${d.partition}.`)];
  const command = useCommand();
  const sent = () => !busy && last?.end && more();
  const goOn = last?.end && !wanted.live ? "Look for new ones" : "Continue";
  const mayHaveSchemas = schemas || (selects(wanted) && found.scanned === 0);
  return (
    <Section title="Records" aside={<button onClick={() => setDraft(emptyDraft)}>Send a record</button>}>
      <Search topic={topic} wanted={wanted} onSame={again} view={view} />
      {(wanted.live || !wantsLatest(wanted)) && <Command line={command(["consume"], [topic.topic], [...flagsOf(wanted), ...registryFlags(mayHaveSchemas)])} />}
      <Failure error={error} />
      {last?.errors?.map((e) => (
        <p key={e.partition} class="failure">
          Partition {e.partition} cannot be read now: {visible(e.error)}
        </p>
      ))}
      {warnings.length > 0 && (
        <div class="failure doubt" role="log" aria-label="Warnings" tabIndex={0}>
          {warnings.map((text) => (
            <p key={text}>{visible(text)}</p>
          ))}
        </div>
      )}
      <div class="row progress">
        {(busy || last || !error) && <button onClick={busy ? stop : more}>{busy ? "Stop" : goOn}</button>}
        <span role="status">{status(found, wanted, busy)}</span>
        <Progress found={found} wanted={wanted} />
      </div>
      <Table label="Records" columns={columns(view, setOpened)} rows={records} rowKey={placeOf} empty={emptyText(found, wanted, busy)} />
      {records.length > 10 && !wanted.live && !last?.end && (
        <p>
          <button onClick={() => !busy && more()}>Continue</button>
        </p>
      )}
      {opened && <RecordDialog key={placeOf(opened)} topic={topic.topic} record={opened} view={view} onSent={sent} onChange={setDraft} close={() => setOpened(undefined)} />}
      {draft && <SendDialog topic={topic} draft={draft} onSent={sent} close={() => setDraft(undefined)} />}
    </Section>
  );
}

/** The flags with which 'chronik consume' finds the same records. */
function flagsOf(wanted: Wanted): string[] {
  const from = wanted.from === "" || wanted.from === "latest" ? "earliest" : wanted.from;
  const conditions = (["partition", "key", "contains", "regex", "field", "header"] as const).filter((name) => wanted[name]);
  return [...(wanted.live ? [] : ["--from", from, "--exit-at-end"]), ...conditions.flatMap((name) => [`--${name}`, wanted[name]])];
}

/** The text in place of an empty list. It names the part of the conditions that no record has. */
function emptyText({ last, scanned, absent, partial }: Found, wanted: Wanted, busy: boolean): string {
  const reason = scanned > 0 ? visible(absent[0] ?? "") : "";
  if (wanted.live) return reason && `So far: ${reason}`;
  if (!last?.end || busy || partial) return "";
  return last.errors ? "No record of the other partitions matches." : `No record matches. ${reason}`;
}

/** The text that screen readers announce. It leaves out the numbers that change with each request. */
function status({ records, total, last, partial }: Found, wanted: Wanted, busy: boolean): string {
  if (!last) return busy ? "Searching…" : "";
  if (wanted.live) return `${busy ? "Watching" : "Stopped"}: ${counted(total, "new record")}.`;
  if (busy) return `Searching… ${count(records.length)} found.`;
  return `${count(records.length)} shown${partial ? ", which are only a part" : last.end ? ", up to the end" : ""}.`;
}

function Progress({ found, wanted }: { found: Found; wanted: Wanted }) {
  const { scanned, last } = found;
  if (!last) return null;
  const notes = [
    selects(wanted) && `Read ${counted(scanned, "record")} with ${bytes(found.scannedBytes)}.`,
    wanted.live && last.left > 0 && `${count(last.left)} are not read yet.`,
    found.skipped > 0 && `${count(found.skipped)} arrived too fast and were left out.`,
    wanted.live && found.total > maxLive && `The newest ${maxLive} are kept.`,
  ];
  const all = scanned + last.left;
  return (
    <>
      {selects(wanted) && !wanted.live && !last.end && (
        <span class="measure">
          <progress aria-label="Progress of the search" value={scanned} max={all} /> {percent(scanned, all)}
        </span>
      )}
      <span class="quiet">{notes.filter(Boolean).join(" ")}</span>
    </>
  );
}

interface SearchProps {
  topic: TopicDetail;
  wanted: Wanted;
  /** Is called instead of a new search if nothing has changed. */
  onSame: () => void;
  view: View;
}

const conditions: [keyof Wanted, string, string][] = [
  ["key", "Key", "any"],
  ["contains", "Text", "anywhere"],
  ["regex", "Regular expression", "(?i)error \\d+"],
  ["field", "Field", "customer.name=Ada"],
  ["header", "Header", "name=value"],
];

function Search(props: SearchProps) {
  const { wanted } = props;
  // A search with a condition cannot begin at the latest records. The node's warning explains that.
  const shown = { ...wanted, from: selects(wanted) && wanted.from === "latest" ? "earliest" : shownPosition(wanted.from) };
  const [form, setForm] = useState(shown);
  // A later effect would overwrite what the user has typed since the search appeared.
  useLayoutEffect(() => setForm(shown), searchFields.map((name) => wanted[name]));
  const field = (name: keyof Wanted) => (e: { currentTarget: { value: string } }) => setForm({ ...form, [name]: e.currentTarget.value });
  const begin = (live: boolean) => {
    if (!search({ ...form, from: live ? "" : position(form.from), live: live ? "true" : "" })) (setForm(shown), props.onSame());
  };
  return (
    <form class="fields search" onSubmit={(e) => (e.preventDefault(), begin(false))}>
      <label>
        Partition
        <input type="number" min="0" max={items(props.topic.partitions).length - 1} placeholder="all" value={form.partition} onInput={field("partition")} />
      </label>
      <label>
        From
        <input list="places" placeholder={selects(form) ? "earliest" : "latest"} value={form.from} onInput={field("from")} aria-describedby="from-help" />
        <datalist id="places">
          <option value="latest" />
          <option value="earliest" />
          <option value="30m" />
          <option value="2h" />
          <option value="1500" />
          <option value={dateAndClock(new Date()).slice(0, 10)} />
        </datalist>
      </label>
      {conditions.map(([name, label, example]) => (
        <label key={name}>
          {label}
          <input placeholder={example} value={form[name]} onInput={field(name)} aria-describedby="conditions-help" autocapitalize="off" spellcheck={false} />
        </label>
      ))}
      <div class="fields">
        <button class="primary">Show</button>
        <button type="button" onClick={() => begin(true)}>
          Watch new records
        </button>
        <ViewChoice label="As" view={props.view} onChange={(view) => filterBy("as", view)} />
      </div>
      <PositionHelp id="from-help" field="From" />
      <p id="conditions-help" class="quiet">
        A record must meet all conditions. Text and expression are searched in key, value and headers. A field is one of a JSON value, or of a value with a schema.
      </p>
    </form>
  );
}

const columns = (view: View, open: (record: StoredRecord) => void): Column<StoredRecord>[] => [
  { title: "Partition", cell: (r) => r.partition },
  {
    title: "Offset",
    cell: (r) => (
      <button class="link" onClick={() => open(r)} aria-label={`Open the record with offset ${r.offset} of partition ${r.partition}`}>
        {count(r.offset)}
      </button>
    ),
    number: true,
  },
  { title: "Time", cell: (r) => (hasDate(r) ? <time dateTime={r.time}>{dateAndClock(new Date(r.time))}</time> : r.timestamp_ms) },
  { title: "Key", cell: (r) => <OneLine missing="none" content={r.key} length={r.key_bytes} decoded={r.key_decoded} view={view} /> },
  { title: "Value", cell: (r) => <ValueAndHeaders record={r} view={view} />, width: "rest" },
  { title: "Size", cell: (r) => bytes(r.key_bytes + r.value_bytes), number: true },
];

function ValueAndHeaders({ record: r, view }: { record: StoredRecord; view: View }) {
  const headers = items(r.headers).map((h) => `${visible(h.key)}=${h.value === null ? "null" : line(decode(h.value, h.value_bytes), view)}`);
  return (
    <div class="record-value">
      <OutcomeBadge outcome={r.transaction} />
      <OneLine missing="tombstone" content={r.value} length={r.value_bytes} decoded={r.value_decoded} view={view} />
      {headers.length > 0 && <code class="line quiet">{headers.join(", ")}</code>}
    </div>
  );
}

const OneLine = (props: { missing: string; content: string | null; length: number; decoded?: Decoded; view: View }) =>
  props.content === null ? <span class="quiet">{props.missing}</span> : <code class="line">{line(decode(props.content, props.length, props.decoded?.json), props.view)}</code>;
