import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type ApiError, ask, items, withQuery } from "../api";
import { useCommand } from "../cluster";
import { InCluster } from "../cluster-name";
import { Dialog } from "../dialog";
import { count, quote, visible, visibleLines } from "../format";
import { beginsLikeJSON, indent, isJSON } from "../json";
import { JsonLine } from "../json-view";
import { Choice, Command, Failure, RiskConsent } from "../parts";
import { Guarded } from "../permissions";
import type { Sent, TopicList } from "../types";
import { type Draft, type Filled, type Form, type Part, fill, objectOf, useFilled } from "./records-draft";
import { recordLink, recordsPath, registryFlags, useAnswer } from "./records-load";
import { copyRisk } from "./records-txn";

export function sentText(sent: Sent): string {
  const places = [sent, ...items(sent.others)].map((place) => `partition ${place.partition}, offset ${count(place.offset)}`);
  return `Sent to ${places.join(", and to ")}.`;
}

/** What has become of the record in the form. */
interface Attempt {
  running?: boolean;
  sent?: Sent;
  error?: Error;
  /** The warnings of the dry run. The next click sends the record anyway. */
  warnings?: string[];
  /** The ticket of the dry run. All requests with it write one record together. */
  ticket?: string;
  /** A request has had no clear answer. */
  unknown?: boolean;
}

/** Takes the next step of an attempt. It stops after a dry run that warns. */
async function advance(last: Attempt, post: (query: { dry_run?: true; ticket?: string }) => Promise<Sent>): Promise<Attempt> {
  let { ticket } = last;
  try {
    if (!ticket) {
      const plan = await post({ dry_run: true });
      ticket = plan.ticket;
      if (plan.warnings) return { ticket, warnings: plan.warnings, unknown: last.unknown };
    }
  } catch (cause) {
    return { error: cause as Error, unknown: last.unknown };
  }

  try {
    return { sent: await post({ ticket }) };
  } catch (cause) {
    const error = cause as ApiError;
    const ticketRefused = error.status === 409;
    return { error, unknown: last.unknown || error.unknown, ticket: ticketRefused ? undefined : ticket };
  }
}

function statusOf(attempt: Attempt): string {
  if (attempt.running) return "Sending…";
  if (attempt.sent) return sentText(attempt.sent);
  if (attempt.unknown) return "The record may have been written.";
  return attempt.warnings ? "Not sent." : "";
}

function labelOf({ unknown, ticket, warnings }: Attempt): string {
  if (warnings || (unknown && !ticket)) return "Send anyway";
  return unknown ? "Try again" : "Send";
}

export function SendDialog(props: { draft: Draft; onSent: () => void; close: () => void }) {
  const [draft, setDraft] = useState(props.draft);
  const [attempt, setAttempt] = useState<Attempt>({});
  const [accepted, setAccepted] = useState(false);
  const running = useRef(false);
  const troubles = useRef<HTMLDivElement>(null);
  const command = useCommand();
  const [chosePartition, setChosePartition] = useState(false);
  const { topic } = draft;
  const [key, value] = [useFilled(topic, "key", draft.key), useFilled(topic, "value", draft.value)];
  // Another key belongs to another partition than the original.
  const sameKey = key.original ? key.text === key.original.texts[key.form] : key.form === "none" || !key.text;
  // A tombstone goes to all partitions that have its key, which the node finds.
  const partition = (sameKey && value.form !== "none") || chosePartition ? draft.partition : "";
  const change = (changed: Partial<Draft>) => {
    if (running.current) return setDraft((old) => ({ ...old })); // the field gets its old text again
    if (changed.partition !== undefined) setChosePartition(true);
    setDraft((old) => ({ ...old, ...changed }));
    setAttempt({});
  };
  let [object, fault] = ["", ""];
  try {
    object = objectOf(key, value, draft.headers);
  } catch (cause) {
    fault = (cause as Error).message;
  }
  const ready = !fault && !key.loading && !value.loading && (!draft.transaction || accepted);
  const encode = [key.form === "schema" && "key", value.form === "schema" && "value"].filter(Boolean).join();
  const send = async () => {
    if (running.current || !ready || attempt.sent) return;
    running.current = true;
    setAttempt({ ...attempt, running: true, error: undefined });
    const next = await advance(attempt, (query) =>
      ask<Sent>(withQuery<"SendRecord">(recordsPath(topic), { partition, encode, ...query }), "POST", undefined, object),
    );
    setAttempt(next);
    if (next.sent) props.onSent();
  };
  // A click before the page shows the outcome would act on the old attempt.
  useLayoutEffect(() => void (running.current = !!attempt.running), [attempt]);
  useLayoutEffect(() => void ((attempt.error || attempt.warnings) && troubles.current?.scrollIntoView({ block: "center" })), [attempt]);
  const flags = ["--input", "json", ...(encode ? ["--encode", encode] : []), ...(partition ? ["--partition", partition] : []), ...registryFlags(!!encode)];
  return (
    <Dialog wide title={`Send a record to ${topic}`} onClose={props.close} busy={attempt.running} unsaved={draft !== props.draft && !attempt.sent}>
      {(close) => (
        <>
          <div class="record-parts send" onKeyDown={(e) => e.key === "Enter" && (e.ctrlKey || e.metaKey) && !e.repeat && send()}>
            <InCluster />
            <Target draft={{ ...draft, partition }} change={change} />
            <Editor label="Key" part={key} change={(changed) => change({ key: { ...draft.key, ...changed } })} />
            <Editor label="Value" part={value} change={(changed) => change({ value: { ...draft.value, ...changed } })} />
            {value.form === "none" && <p>A record without a value is a tombstone. It deletes its key from a compacted topic.</p>}
            <div ref={troubles}>
              {attempt.warnings?.map((text) => (
                <p key={text} class="failure caution" role="alert">
                  Warning: {visible(text)}.
                </p>
              ))}
              <Failure error={fault ? new Error(fault) : attempt.error} />
              {attempt.unknown && !attempt.running && (
                <p class="failure caution">
                  {attempt.ticket ? "Trying again is safe: the record is written only once." : "Look at the topic first: sending now can write the record twice."}
                </p>
              )}
            </div>
            <Headers headers={draft.headers} set={(headers) => change({ headers })} />
            {draft.transaction && <RiskConsent risk={copyRisk(draft.transaction)} accepted={accepted} set={setAccepted} />}
            {!fault && <p class="quiet">The same as a command:</p>}
            {!fault && <Command line={`printf %s ${quote(object)} | ${command(["produce"], [topic], flags)}`} />}
          </div>
          <footer class="record">
            <span role="status">{statusOf(attempt)}</span>
            {attempt.sent && (
              <a href={recordLink(topic, attempt.sent.partition, attempt.sent.offset)} onClick={close}>
                Open it
              </a>
            )}
            {attempt.sent && <button onClick={() => setAttempt({})}>Send another</button>}
            <button disabled={attempt.running} onClick={close}>
              Close
            </button>
            {/* The second click of a double click must not accept a warning that has just appeared. */}
            <Guarded
              needs={{ operation: "SendRecord", topic }}
              class="primary"
              disabled={!ready}
              aria-disabled={attempt.running || !!attempt.sent}
              onClick={(e) => e.detail > 1 || send()}
            >
              {labelOf(attempt)}
            </Guarded>
          </footer>
        </>
      )}
    </Dialog>
  );
}

function Target({ draft, change }: { draft: Draft; change: (changed: Partial<Draft>) => void }) {
  const { data, error } = useAnswer<TopicList>("/v1/topics");
  const topics = items(data?.topics).filter((t) => !t.internal);
  const partitions = topics.find((t) => t.topic === draft.topic)?.partitions;
  // A message of the topic's schema means nothing in another topic.
  const moved = (part: Part): Part => (part.subject ? part : { ...part, message: undefined });
  const move = (topic: string) => change({ topic, partition: "", key: moved(draft.key), value: moved(draft.value) });
  return (
    <div class="fields target">
      <Choice label="Topic" value={draft.topic} options={[...new Set([...topics.map((t) => t.topic), draft.topic])]} set={move} />
      <label>
        Partition
        <input type="number" min="0" max={partitions && partitions - 1} placeholder="by key" value={draft.partition} onInput={(e) => change({ partition: e.currentTarget.value })} />
      </label>
      {error && <p class="quiet">The other topics are not known: {error.message}</p>}
    </div>
  );
}

const formats: Record<string, string> = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };

function FormChoice(props: { label: string; form: Form; names: Partial<Record<Form, string>>; set: (form: Form) => void }) {
  return (
    <select aria-label={`${props.label} as`} value={props.form} onChange={(e) => props.set(e.currentTarget.value as Form)}>
      {Object.entries(props.names).map(([form, name]) => (
        <option key={form} value={form}>
          {name}
        </option>
      ))}
    </select>
  );
}

/** A longer text gets no colours, because each key would draw them again. */
const maxColoured = 20_000;

/** The field of the key or the value. Its text is transparent, and lies above a copy with colours. */
function Editor({ label, part, change }: { label: "Key" | "Value"; part: Filled; change: (changed: Part) => void }) {
  const id = useId();
  const { form, text, shape } = part;
  const names = { schema: `JSON as ${formats[shape?.format ?? ""] ?? "a schema says"}`, text: "text", hex: "hex", none: label === "Key" ? "no key" : "tombstone" };
  const coloured = (form === "schema" || beginsLikeJSON(text)) && text.length < maxColoured && visibleLines(text) === text;
  return (
    <>
      <div class="editor-head">
        <label for={id}>{label}</label>
        {form === "text" && coloured && isJSON(text) && indent(text) !== text && (
          <button class="ghost small" onClick={() => change({ text: indent(text) })}>
            Indent
          </button>
        )}
        {form === "schema" && <SchemaChoice label={label} part={part} change={change} />}
        <FormChoice label={label} form={form} names={names} set={(form) => change({ form })} />
      </div>
      {form !== "none" && (
        <div class={`editor of-${label.toLowerCase()}${coloured ? " coloured" : ""}`}>
          <div aria-hidden="true">
            {coloured ? <JsonLine text={text} /> : text}
            {`${coloured ? text.slice(text.trimEnd().length) : ""} `}
          </div>
          <textarea
            id={id}
            rows={1}
            autofocus={label === "Value"}
            value={text}
            placeholder={label === "Key" && form === "text" ? "no key" : undefined}
            autocapitalize="off"
            spellcheck={false}
            onInput={(e) => change({ text: e.currentTarget.value })}
          />
        </div>
      )}
      {part.warnings.map((text) => (
        <p key={text} class="quiet reason">
          {visible(text)}
        </p>
      ))}
    </>
  );
}

/** Chooses the subject, whose newest version is used, and the message of Protobuf. */
function SchemaChoice({ label, part, change }: { label: string; part: Filled; change: (changed: Part) => void }) {
  const subjects = useAnswer<string[]>("/v1/registry/subjects").data;
  const { shape, subject = "" } = part;
  const copied = part.original?.schemaID;
  const first = copied === undefined ? (subject ? "the topic's subject" : (shape?.subject ?? "choose a subject")) : `schema ${copied}, as the record`;
  // The list stays while a chosen message loads, so that it keeps the focus.
  const known = useRef<string[]>([]);
  if (!part.loading || !part.message) known.current = items(shape?.messages);
  // The original's bytes name their message.
  const messages = copied === undefined || subject ? known.current : [];
  return (
    <>
      {shape?.example && part.text !== shape.example && (
        <button class="ghost small" onClick={() => change({ text: shape.example })}>
          Use the example
        </button>
      )}
      {shape?.version && <span class="quiet">version {shape.version}</span>}
      <select aria-label={`Subject of the ${label.toLowerCase()}`} value={subject} onChange={(e) => change({ form: "schema", subject: e.currentTarget.value || undefined, message: undefined })}>
        <option value="">{visible(first)}</option>
        {items(subjects)
          .filter((name) => name !== first)
          .map((name) => (
            <option key={name} value={name}>
              {visible(name)}
            </option>
          ))}
      </select>
      {messages.length > 1 && (
        <select aria-label={`Message of the ${label.toLowerCase()}`} value={part.message ?? shape?.message} onChange={(e) => change({ form: "schema", message: e.currentTarget.value })}>
          {messages.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      )}
    </>
  );
}

function Headers({ headers, set }: { headers: Draft["headers"]; set: (headers: Draft["headers"]) => void }) {
  const adder = useRef<HTMLButtonElement>(null);
  const typing = { autocapitalize: "off", spellcheck: false } as const;
  return (
    <>
      {headers.length > 0 && <h3>Headers</h3>}
      {headers.map((h, i) => {
        const { form, text } = fill(h.value);
        const change = (changed: Part) => set(headers.with(i, { ...h, value: { ...h.value, ...changed } }));
        const label = `Value of header ${i + 1}`;
        return (
          <div key={i} class="send-header">
            <input aria-label={`Name of header ${i + 1}`} placeholder="name" value={h.name} {...typing} onInput={(e) => set(headers.with(i, { ...h, name: e.currentTarget.value }))} />
            <input aria-label={label} placeholder="value" value={form === "none" ? "" : text} disabled={form === "none"} {...typing} onInput={(e) => change({ text: e.currentTarget.value })} />
            <FormChoice label={label} form={form} names={{ text: "text", hex: "hex", none: "null" }} set={(form) => change({ form })} />
            <button class="ghost small" aria-label={`Remove header ${i + 1}`} onClick={() => (set(headers.toSpliced(i, 1)), adder.current?.focus())}>
              Remove
            </button>
          </div>
        );
      })}
      <p>
        <button ref={adder} onClick={() => set([...headers, { name: "", value: {} }])}>
          Add a header
        </button>
      </p>
    </>
  );
}
