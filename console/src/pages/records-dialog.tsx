import type { ComponentChildren } from "preact";
import { useMemo, useState } from "preact/hooks";
import { Action } from "../action";
import { filterBy, subjectLink } from "../address";
import { items, withQuery } from "../api";
import { type View, decode, possibleInteger, save, shortJSON, show, views } from "../bytes";
import { useCommand } from "../cluster";
import { Dialog } from "../dialog";
import { bytes, count, exactTime, visible, zone } from "../format";
import { CopyButton, JsonView } from "../json-view";
import { Badge, Choice, Command, Failure } from "../parts";
import { Guarded } from "../permissions";
import type { Decoded, Records, Sent, StoredRecord } from "../types";
import { type Draft, draftOf } from "./records-draft";
import { recordLink, recordsPath, registryFlags, useAnswer } from "./records-load";
import { sentText } from "./records-send";
import { hasDate, schemaNamedBy } from "./records-table";
import { OutcomeNote, copyRisk, placeOf } from "./records-txn";

/** The most that the node returns of a key or value. */
const wholeBytes = 64 << 20;

/** The record that the address names. */
export interface OpenRecord {
  topic: string;
  partition: number;
  offset: number;
  /** It is undefined while it loads, and if the offset has no record. */
  record?: StoredRecord;
  close: () => void;
}

interface RecordProps {
  topic: string;
  /** The partition and the offset, as the address has them. */
  place: string;
  /** The records of the page. Their parts may be cut, so the dialog loads the whole record. */
  list: StoredRecord[];
  view: View;
  about?: (open: OpenRecord) => ComponentChildren;
  onSent: () => void;
  /** Is called with a copy of the record that the user wants to change. */
  onChange: (draft: Draft) => void;
}

/** Opens another record, or none. The group in the address belongs to the record that was open. */
const open = (place: string) => (filterBy("group", ""), filterBy("record", place));

export function RecordDialog(props: RecordProps) {
  const { topic, place, list } = props;
  const [view, setView] = useState(props.view);
  const [, partition = -1, offset = -1] = /^(\d{1,9}):(\d{1,15})$/.exec(place)?.map(Number) ?? [];
  const path = withQuery<"SearchRecords">(recordsPath(topic), { partition, from: String(offset), limit: 1, max_bytes: wholeBytes, decode: true });
  const { data, error } = useAnswer<Records>(offset < 0 ? undefined : path);
  const [first] = items(data?.records);
  const whole = first?.offset === offset ? first : undefined;
  const index = list.findIndex((r) => placeOf(r) === place);
  const record = whole ?? list[index];
  const step = (label: string, to?: StoredRecord) => (
    <button class="ghost small" aria-disabled={!to} onClick={() => to && open(placeOf(to))}>
      {label}
    </button>
  );
  return (
    <Dialog wide title={offset < 0 ? "No such record" : `Partition ${partition}, offset ${count(offset)}`} onClose={() => open("")}>
      {(close) => (
        <>
          <div class="record-head">
            <span class="quiet">{record && (hasDate(record) ? `${exactTime(new Date(record.time))} ${zone}` : `Timestamp ${record.timestamp_ms}`)}</span>
            {offset >= 0 && <CopyButton label="Copy the link" caption="Copy the link" text={() => location.origin + location.pathname + recordLink(topic, partition, offset)} />}
            {index >= 0 && step("Previous", list[index - 1])}
            {index >= 0 && step("Next", list[index + 1])}
          </div>
          {offset < 0 && <p class="failure">The address has record={visible(place)}. It needs a partition and an offset, such as record=0:42.</p>}
          <Failure error={error} />
          {data && !whole && <Missing answer={data} />}
          <OutcomeNote outcome={record?.transaction} />
          {offset >= 0 && props.about?.({ topic, partition, offset, record: whole, close })}
          <div key={place} class="record-parts">
            {record && <Parts topic={topic} record={record} view={view} />}
          </div>
          <footer class="record">
            {record && <Choice label="Shown as" value={view} options={views} set={setView} />}
            {whole && <Sending {...props} record={whole} onChange={(draft) => (close(), props.onChange(draft))} />}
            <button onClick={close}>Close</button>
          </footer>
        </>
      )}
    </Dialog>
  );
}

/** Explains why the answer for an offset does not have its record. */
function Missing({ answer }: { answer: Records }) {
  const [next] = items(answer.records);
  const [unread] = items(answer.errors);
  if (unread) return <Failure error={new Error(`The partition cannot be read now: ${visible(unread.error)}`)} />;
  return (
    <p class="failure caution" role="alert">
      {next ? "This offset has no record. It was deleted, or it marks the end of a transaction. " : "No record was found at this offset or after it. "}
      {items(answer.warnings).map((text) => `${visible(text)} `)}
      {next && (
        <button class="link" onClick={() => filterBy("record", placeOf(next))}>
          Open the next record, at offset {count(next.offset)}
        </button>
      )}
    </p>
  );
}

const printFlags = (r: StoredRecord) => ["--partition", `${r.partition}`, "--offset", `${r.offset}`, "--max", "1", "--json", "--exact-offset"];

function Parts({ topic, record: r, view }: { topic: string; record: StoredRecord; view: View }) {
  const command = useCommand();
  const file = `${topic}-${r.partition}-${r.offset}`;
  const headers = items(r.headers);
  const tombstone = <Badge tone="plain">tombstone</Badge>;
  return (
    <>
      <Content title="Key" missing="no key" file={`${file}.key`} content={r.key} length={r.key_bytes} decoded={r.key_decoded} subject={`${topic}-key`} view={view} />
      <Content title="Value" missing={tombstone} file={`${file}.value`} content={r.value} length={r.value_bytes} decoded={r.value_decoded} subject={`${topic}-value`} view={view} />
      {headers.map((h, i) => (
        <div key={i} class="record-header">
          <Content title={`Header ${visible(h.key)}`} missing="null" file={`${file}.header`} content={h.value} length={h.value_bytes} note={schemaNamedBy(h)} view={view} />
        </div>
      ))}
      {r.header_count > headers.length && <p>The record has {count(r.header_count - headers.length)} further headers.</p>}
      <p class="quiet">This command prints the whole record:</p>
      <Command line={command(["consume"], [topic], [...printFlags(r), ...registryFlags(!!(r.key_decoded?.json ?? r.value_decoded?.json))])} />
    </>
  );
}

function Sending({ topic, record, onSent, onChange }: RecordProps & { record: StoredRecord }) {
  const command = useCommand();
  const draft = useMemo(() => draftOf(topic, record), [record]);
  const { partition, offset, transaction: outcome } = record;
  const send = ["--input", "json", "--partition", `${partition}`, "--timestamp", "now", ...(outcome ? ["--uncommitted"] : [])];
  return (
    <>
      {draft && <Guarded needs={{ operation: "SendRecord" }} onClick={() => onChange(draft)}>Change and send</Guarded>}
      <Action<Sent>
        needs={{ operation: "SendRecordAgain", topic }}
        label="Send again"
        title={`Send the record at offset ${count(offset)} again?`}
        text={`Partition ${partition} of ${topic} gets a new record with the same key, value and headers, and the present time. Consumers will process it.`}
        path={withQuery<"SendRecordAgain">(`${recordsPath(topic)}/again`, { partition, offset, uncommitted: outcome && true })}
        risk={outcome && copyRisk(outcome)}
        preview={(plan) => items(plan.warnings).map((text) => <p key={text} class="failure caution" role="alert" children={visible(text)} />)}
        command={`${command(["consume"], [topic], printFlags(record))} | ${command(["produce"], [topic], send)}`}
        done={sentText}
        onDone={onSent}
      />
    </>
  );
}

/** Links to a version that has the schema, if the user may see one. It prefers the subject of the topic. */
function SchemaLink({ id, subject }: { id: number; subject: string }) {
  const { data } = useAnswer<{ subject: string; version: number }[]>(withQuery(`/v1/registry/schemas/ids/${id}/versions`, { subject }));
  const found = data?.find((v) => v.subject === subject) ?? data?.[0];
  if (!found) return <span class="quiet">schema {id}</span>;
  return (
    <a href={`${subjectLink(found.subject)}?version=${found.version}`}>
      schema {id}: {visible(found.subject)}, version {found.version}
    </a>
  );
}

/** The same for a guid, which has an id in each context that has its schema. */
function GuidLink({ guid, subject }: { guid: string; subject: string }) {
  const { data } = useAnswer<{ context: string; id: number }[]>(`/v1/registry/schemas/guids/${guid}/ids`);
  const found = data?.find((one) => one.context === ".");
  return found ? <SchemaLink id={found.id} subject={subject} /> : <span class="quiet">schema {guid}</span>;
}

interface ContentProps {
  title: string;
  /** Stands for content that is null. */
  missing: ComponentChildren;
  /** The name under which the bytes are saved. */
  file: string;
  /** In base64. */
  content: string | null;
  length: number;
  decoded?: Decoded;
  subject?: string;
  /** Stands behind the size. */
  note?: string;
  view: View;
}

function Content(props: ContentProps) {
  const { title, decoded, view } = props;
  const content = useMemo(() => decode(props.content ?? "", props.length, decoded?.json), [props.content, decoded]);
  const json = useMemo(() => shortJSON(content, view), [content, view]);
  const shown = useMemo(() => show(content, view), [content, view]);
  const [chosen, setPart] = useState(0);
  if (props.content === null) {
    return (
      <h3>
        {title}: <span class="quiet">{props.missing}</span>
      </h3>
    );
  }
  const part = Math.min(chosen, shown.parts - 1);
  const integer = view === "automatic" && !decoded?.json ? possibleInteger(content) : undefined;
  return (
    <>
      <h3>
        {title}{" "}
        <span class="quiet">
          {bytes(props.length)}
          {integer !== undefined && `, as an integer: ${integer}`}
          {props.note && `, ${props.note}`}
        </span>{" "}
        {decoded?.json && props.subject && (decoded.schema_guid ? <GuidLink guid={decoded.schema_guid} subject={props.subject} /> : <SchemaLink id={decoded.schema_id} subject={props.subject} />)}
      </h3>
      {decoded?.error && integer === undefined && view !== "integer" && <p class="quiet reason">It cannot be decoded: {visible(decoded.error)}</p>}
      {content.cut && <p class="quiet">These are the first {bytes(content.bytes.length)}.</p>}
      {!json && shown.parts > 1 && (
        <div class="row">
          <button onClick={() => setPart((part + shown.parts - 1) % shown.parts)}>Previous part</button>
          <button onClick={() => setPart((part + 1) % shown.parts)}>Next part</button>
          <button onClick={() => save(props.file, [content.bytes])}>Save the bytes</button>
          <span role="status">
            Part {count(part + 1)} of {count(shown.parts)}
          </span>
        </div>
      )}
      {json ? (
        <JsonView text={json} label={title} />
      ) : (
        <div class={shown.dump ? "json dump" : "json"}>
          {shown.parts === 1 && !content.cut && <CopyButton label={`Copy: ${title}`} text={shown.all} />}
          <pre key={part} class="json-text" tabIndex={0}>
            {shown.part(part)}
          </pre>
        </div>
      )}
    </>
  );
}
