import { useEffect, useMemo, useState } from "preact/hooks";
import { Action } from "../action";
import { ApiError, ask, items, withQuery } from "../api";
import { type View, decode, possibleInteger, show, views } from "../bytes";
import { useCommand } from "../cluster";
import { Dialog } from "../dialog";
import { bytes, count, exactTime, visible, zone } from "../format";
import { Command, Failure } from "../parts";
import type { Decoded, Records, Sent, StoredRecord } from "../types";
import { recordsPath } from "./records-load";
import { type Draft, draftOf, sentText } from "./records-send";
import { OutcomeNote, copyRisk } from "./records-txn";

/** The most that the node returns of a key or value. */
const wholeBytes = 64 << 20;

/** A timestamp after the year 9999 has no date. Usually a producer has sent microseconds then. */
export const hasDate = (r: StoredRecord): boolean => Date.parse(r.time) === r.timestamp_ms;

/** The admin address answers for the schema registry, also on a node without an address for it. */
export const registryFlags = (needed: boolean): string[] => (needed ? ["--registry", `${location.origin}/v1/registry`] : []);

export const ViewChoice = (props: { label: string; view: View; onChange: (view: View) => void }) => (
  <label>
    {props.label}
    <select value={props.view} onChange={(e) => props.onChange(e.currentTarget.value as View)}>
      {views.map((view) => (
        <option key={view}>{view}</option>
      ))}
    </select>
  </label>
);

interface RecordProps {
  topic: string;
  /** Its parts may be cut. The dialog loads the whole record. */
  record: StoredRecord;
  view: View;
  onSent: () => void;
  /** Is called with a copy of the record that the user wants to change. */
  onChange: (draft: Draft) => void;
  close: () => void;
}

export function RecordDialog(props: RecordProps) {
  const [record, setRecord] = useState(props.record);
  const [view, setView] = useState(props.view);
  const [error, setError] = useState<ApiError>();
  const command = useCommand();
  const { topic } = props;
  const { partition, offset } = props.record;
  useEffect(() => {
    const end = new AbortController();
    const path = withQuery(recordsPath(topic), { partition, from: offset, limit: 1, max_bytes: wholeBytes, decode: true });
    ask<Records>(path, "GET", end.signal).then(({ records, errors }) => {
      const [found] = items(records);
      if (found?.offset === offset) setRecord(found);
      else setError(new ApiError(404, errors?.[0]?.error ?? "The record has been deleted in the meantime."));
    }, setError);
    return () => end.abort();
  }, []);
  const outcome = record.transaction;
  const draft = useMemo(() => draftOf(record), [record]);
  const print = ["--partition", `${partition}`, "--offset", `${offset}`, "--max", "1", "--json", "--exact-offset"];
  const send = ["--input", "json", "--partition", `${partition}`, "--timestamp", "now", ...(outcome ? ["--uncommitted"] : [])];
  const file = `${topic}-${partition}-${offset}`;
  return (
    <Dialog wide title={`Partition ${partition}, offset ${count(offset)}`} onClose={props.close}>
      {(close) => (
        <>
          <p class="quiet">{hasDate(record) ? `${exactTime(new Date(record.time))} ${zone}` : `Timestamp ${record.timestamp_ms}`}</p>
          <OutcomeNote outcome={outcome} />
          <Failure error={error} />
          <div class="fields">
            <ViewChoice label="Shown as" view={view} onChange={setView} />
          </div>
          <Content title="Key" missing="none" file={`${file}.key`} content={record.key} length={record.key_bytes} decoded={record.key_decoded} view={view} />
          <Content title="Value" missing="tombstone" file={`${file}.value`} content={record.value} length={record.value_bytes} decoded={record.value_decoded} view={view} />
          {items(record.headers).map((h, i) => (
            <Content key={i} title={`Header ${visible(h.key)}`} missing="null" file={`${file}.header`} content={h.value} length={h.value_bytes} view={view} />
          ))}
          {record.header_count > items(record.headers).length && <p>The record has {count(record.header_count - items(record.headers).length)} further headers.</p>}
          <p class="quiet">This command prints the whole record:</p>
          <Command line={command(["consume"], [topic], [...print, ...registryFlags(!!(record.key_decoded?.json ?? record.value_decoded?.json))])} />
          <footer class="record">
            {draft && <button onClick={() => (close(), props.onChange(draft))}>Change and send</button>}
            <Action<Sent>
              label="Send again"
              title={`Send the record at offset ${count(offset)} again?`}
              text={`Partition ${partition} of ${topic} gets a new record with the same key, value and headers, and the present time. Consumers will process it.`}
              path={withQuery(`${recordsPath(topic)}/again`, { partition, offset, uncommitted: outcome && true })}
              risk={outcome && copyRisk(outcome)}
              command={`${command(["consume"], [topic], print)} | ${command(["produce"], [topic], send)}`}
              done={sentText}
              onDone={props.onSent}
            />
            <button onClick={close}>Close</button>
          </footer>
        </>
      )}
    </Dialog>
  );
}

interface ContentProps {
  title: string;
  /** The word for content that is null. */
  missing: string;
  /** The name under which the bytes are saved. */
  file: string;
  /** In base64. */
  content: string | null;
  length: number;
  decoded?: Decoded;
  view: View;
}

function Content(props: ContentProps) {
  const { title, decoded, view } = props;
  const content = useMemo(() => decode(props.content ?? "", props.length, decoded?.json), [props.content, decoded]);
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
          {decoded?.json && `, schema ${decoded.schema_id}`}
          {integer !== undefined && `, as an integer: ${integer}`}
        </span>
      </h3>
      {decoded?.error && integer === undefined && view !== "integer" && <p class="quiet reason">It cannot be decoded: {visible(decoded.error)}</p>}
      {content.cut && <p class="quiet">These are the first {bytes(content.bytes.length)}.</p>}
      {shown.parts > 1 && (
        <div class="row">
          <button onClick={() => setPart((part + shown.parts - 1) % shown.parts)}>Previous part</button>
          <button onClick={() => setPart((part + 1) % shown.parts)}>Next part</button>
          <button onClick={() => save(content.bytes, props.file)}>Save the bytes</button>
          <span role="status">
            Part {count(part + 1)} of {count(shown.parts)}
          </span>
        </div>
      )}
      <pre key={part} tabIndex={0}>
        {shown.part(part)}
      </pre>
    </>
  );
}

function save(content: Uint8Array<ArrayBuffer>, name: string) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  URL.revokeObjectURL(link.href);
}
