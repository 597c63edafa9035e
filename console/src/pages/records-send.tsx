import { useRef, useState } from "preact/hooks";
import { type ApiError, ask, items, withQuery } from "../api";
import { asText, decode, fromHex, hex } from "../bytes";
import { useCommand } from "../cluster";
import { Dialog } from "../dialog";
import { count, quote, visible, visibleLines } from "../format";
import { Command, Failure, RiskConsent } from "../parts";
import type { Outcome, Sent, StoredRecord, TopicDetail } from "../types";
import { recordsPath } from "./records-load";
import { copyRisk } from "./records-txn";

const forms = ["text", "hex", "none"] as const;

/** A key or value as the user writes it. */
interface Part {
  form: (typeof forms)[number];
  text: string;
}

/** A record that is not sent yet. */
export interface Draft {
  partition: string;
  key: Part;
  value: Part;
  headers: { name: string; value: Part }[];
  /** The outcome of the original's transaction, if that is not committed. */
  transaction?: Outcome;
}

const emptyText: Part = { form: "text", text: "" };
export const emptyDraft: Draft = { partition: "", key: emptyText, value: emptyText, headers: [] };

/** A larger record would make the form slow. It can only be sent again as it is. */
const maxDraftBytes = 100_000;

/** Returns a stored record as a draft with exactly its bytes; undefined if it is too large, or if a part is cut. */
export function draftOf(r: StoredRecord): Draft | undefined {
  const size = items(r.headers).reduce((sum, h) => sum + h.key.length + h.value_bytes, r.key_bytes + r.value_bytes);
  if (size > maxDraftBytes) return undefined;
  let whole = items(r.headers).length === r.header_count && items(r.headers).every((h) => visible(h.key) === h.key && !h.key.includes("\ufffd"));
  const part = (base64: string | null, length: number, harmless: (text: string) => string): Part => {
    if (base64 === null) return { form: "none", text: "" };
    const content = decode(base64, length);
    whole &&= !content.cut;
    // A field changes the ends of lines, and an empty key as text means none.
    const text = asText(content, "automatic");
    return text && harmless(text) === text ? { form: "text", text } : { form: "hex", text: hex(content.bytes).join(" ") };
  };
  const draft = {
    partition: `${r.partition}`,
    transaction: r.transaction,
    key: part(r.key, r.key_bytes, visible),
    value: part(r.value, r.value_bytes, visibleLines),
    headers: items(r.headers).map((h) => ({ name: h.key, value: part(h.value, h.value_bytes, visible) })),
  };
  return whole ? draft : undefined;
}

/** Returns the object that both the node and 'chronik produce --input json' read. It throws if a part is not valid. */
function objectOf(draft: Draft): string {
  const fields = (name: string, title: string, part: Part) => {
    if (part.form !== "hex") return { [name]: part.form === "text" ? part.text : null };
    const content = fromHex(part.text);
    if (!content) throw new Error(`${title} is not hex: want two digits for each byte, such as 00 ff.`);
    return { [`${name}_base64`]: btoa(Array.from(content, (b) => String.fromCharCode(b)).join("")) };
  };
  const key = draft.key.form === "text" && draft.key.text === "" ? {} : fields("key", "The key", draft.key);
  const headers = draft.headers.map((h, i) => ({ key: h.name, ...fields("value", `The value of header ${i + 1}`, h.value) }));
  // The escapes of visible are those of JSON.
  return visible(JSON.stringify({ ...key, ...fields("value", "The value", draft.value), ...(headers.length > 0 && { headers }) }));
}

export const sentText = (sent: Sent): string => `Sent to partition ${sent.partition}, offset ${count(sent.offset)}.`;

export function SendDialog(props: { topic: TopicDetail; draft: Draft; onSent: () => void; close: () => void }) {
  const [draft, setDraft] = useState(props.draft);
  const [error, setError] = useState<ApiError>();
  const [outcome, setOutcome] = useState("");
  const [accepted, setAccepted] = useState(false);
  // The node's warnings about this draft. The user has seen them, so the next click sends it.
  const [warnings, setWarnings] = useState<string[]>([]);
  const running = useRef(false);
  const adder = useRef<HTMLButtonElement>(null);
  const command = useCommand();
  const { topic, partitions } = props.topic;
  const { partition, headers } = draft;
  const change = (changed: Partial<Draft>) => {
    setDraft({ ...draft, ...changed });
    setOutcome("");
    setWarnings([]);
  };
  const ready = !draft.transaction || accepted;
  let [object, fault] = ["", ""];
  try {
    object = objectOf(draft);
  } catch (cause) {
    fault = (cause as Error).message;
  }
  const send = async () => {
    if (running.current || fault || !ready) return;
    running.current = true;
    setError(undefined);
    setOutcome("Sending…");
    try {
      const post = (dry_run?: true) => ask<Sent>(withQuery(recordsPath(topic), { partition, dry_run }), "POST", undefined, object);
      const doubts = warnings.length > 0 ? undefined : (await post(true)).warnings;
      if (doubts) {
        setWarnings(doubts);
        setOutcome("Not sent.");
      } else {
        setOutcome(sentText(await post()));
        props.onSent();
      }
    } catch (cause) {
      setError(cause as ApiError);
      setOutcome("");
    }
    running.current = false;
  };
  const produce = command(["produce"], [topic], ["--input", "json", ...(partition ? ["--partition", partition] : [])]);
  return (
    <Dialog wide title={`Send a record to ${topic}`} onClose={props.close}>
      {(close) => (
        <>
          <div class="fields send">
            <PartFields label="Key" part={draft.key} placeholder="none" onChange={(key) => change({ key })} />
            <label>
              Partition
              <input type="number" min="0" max={items(partitions).length - 1} placeholder="by key" value={partition} onInput={(e) => change({ partition: e.currentTarget.value })} />
            </label>
          </div>
          <div class="fields send">
            <PartFields label="Value" part={draft.value} lines onChange={(value) => change({ value })} />
          </div>
          {draft.value.form === "none" && <p>A record without a value is a tombstone. It deletes its key from a compacted topic.</p>}
          {headers.map((h, i) => (
            <div key={i} class="fields send">
              <label class="grows">
                {`Name of header ${i + 1}`}
                <input value={h.name} autocapitalize="off" onInput={(e) => change({ headers: headers.with(i, { ...h, name: e.currentTarget.value }) })} />
              </label>
              <PartFields label={`Value of header ${i + 1}`} part={h.value} onChange={(value) => change({ headers: headers.with(i, { ...h, value }) })} />
              <button aria-label={`Remove header ${i + 1}`} onClick={() => (change({ headers: headers.toSpliced(i, 1) }), adder.current?.focus())}>
                Remove
              </button>
            </div>
          ))}
          <button ref={adder} onClick={() => change({ headers: [...headers, { name: "", value: emptyText }] })}>
            Add a header
          </button>
          <p class="quiet">The same as a command:</p>
          {fault ? (
            <p class="failure" role="alert">
              {fault}
            </p>
          ) : (
            <Command line={`printf %s ${quote(object)} | ${produce}`} />
          )}
          {draft.transaction && <RiskConsent risk={copyRisk(draft.transaction)} accepted={accepted} set={setAccepted} />}
          {warnings.map((text) => (
            <p key={text} class="failure doubt" role="alert">
              Warning: {visible(text)}.
            </p>
          ))}
          <Failure error={error} />
          <footer class="record">
            <span role="status">{outcome}</span>
            <button onClick={close}>Close</button>
            <button class="primary" disabled={!!fault || !ready} onClick={send}>
              {warnings.length > 0 ? "Send anyway" : "Send"}
            </button>
          </footer>
        </>
      )}
    </Dialog>
  );
}

function PartFields(props: { label: string; part: Part; placeholder?: string; lines?: boolean; onChange: (part: Part) => void }) {
  const { label, part } = props;
  const field = {
    value: part.form === "none" ? "" : part.text,
    disabled: part.form === "none",
    placeholder: part.form === "text" ? props.placeholder : undefined,
    spellcheck: false,
    onInput: (e: { currentTarget: { value: string } }) => props.onChange({ ...part, text: e.currentTarget.value }),
  };
  return (
    <>
      <label class="grows">
        {label}
        {props.lines ? <textarea rows={6} autocapitalize="off" {...field} /> : <input autocapitalize="off" {...field} />}
      </label>
      <label>
        {`${label} as`}
        <select value={part.form} onChange={(e) => props.onChange({ ...part, form: e.currentTarget.value as Part["form"] })}>
          {forms.map((form) => (
            <option key={form} value={form}>
              {form === "none" && props.lines ? "tombstone" : form}
            </option>
          ))}
        </select>
      </label>
    </>
  );
}
