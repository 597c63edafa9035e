import { useMemo, useRef, useState } from "preact/hooks";
import { Opener, Question } from "../action";
import { subjectLink } from "../address";
import { items, useLoaded } from "../api";
import { Dialog } from "../dialog";
import { command, quote, visible } from "../format";
import { compact, isJSON } from "../json";
import { Choice, Field, Pending } from "../parts";
import { Diff, type Schema, type Version, formats, layout, registry, registryFlag, subjectPath } from "./subject-parts";

export const NewSubject = (props: { onDone: () => void }) => (
  <Opener name="register" needs={{ operation: "WriteRegistry" }} label="Register a schema" class="primary">
    {(close) => <RegisterDialog close={close} onDone={props.onDone} />}
  </Opener>
);

interface Props {
  subject?: string;
  close: () => void;
  onDone: () => void;
}

/** The dialog for the next version of a subject. It begins with the latest one. */
export function NextVersionDialog(props: Props & { subject: string }) {
  const { data, error } = useLoaded<Version>(`${registry}${subjectPath(props.subject)}/versions/latest`, 0);
  if (data) return <RegisterDialog {...props} latest={data} />;
  return error ? <Dialog title="Register a new version" onClose={props.close} children={() => <Pending error={error} />} /> : null;
}

/** The answer of a check, or that of a registration. */
interface Verdict {
  is_compatible?: boolean;
  messages?: string[];
  /** The version that has this schema already. */
  existing_version?: number;
  id?: number;
}

const examples: Record<string, string> = {
  AVRO: '{\n  "type": "record",\n  "name": "Order",\n  "fields": [{ "name": "id", "type": "long" }]\n}',
  PROTOBUF: 'syntax = "proto3";\n\nmessage Order {\n  int64 id = 1;\n}',
  JSON: '{\n  "type": "object",\n  "properties": { "id": { "type": "integer" } },\n  "additionalProperties": false\n}',
};

export function RegisterDialog(props: Props & { latest?: Version }) {
  const { latest } = props;
  const [typed, setSubject] = useState("");
  const [schemaType, setType] = useState(latest?.schemaType ?? "AVRO");
  const [first] = useState(latest ? layout(latest) : "");
  const [text, setText] = useState(first);
  const [imports, setImports] = useState(items(latest?.references).map((r) => `${r.name}=${r.subject}:${r.version}`).join("\n"));
  const [importing, setImporting] = useState(imports !== "");
  const subject = props.subject ?? typed.trim();
  const lines = imports.split("\n").flatMap((line) => line.trim() || []);
  const parsed = lines.map((line) => /^([^=]+)=(.+):(\d+)$/.exec(line));
  const draft = useMemo((): Schema => {
    const references = parsed.flatMap((found) => (found ? { name: found[1] ?? "", subject: found[2] ?? "", version: Number(found[3]) } : []));
    return { schema: text, schemaType, references };
  }, [text, schemaType, imports]);
  const before = useMemo(() => latest && { ...latest, metadata: undefined, ruleSet: undefined }, [latest]);
  // The answer of a registration does not say whether its version is new, but that of the last check does.
  const existing = useRef<number>(undefined);
  const sentence = (verdict: Verdict) => {
    existing.current = verdict.existing_version;
    if (existing.current) return `The subject has this schema already, as version ${existing.current}.`;
    return verdict.is_compatible ? "The subject accepts this schema." : "The schema is not compatible.";
  };
  const wrongImport = lines[parsed.indexOf(null)];
  const path = `${subjectPath(subject)}/versions`;
  const flags = ["--format", schemaType.toLowerCase(), ...lines.flatMap((line) => ["--reference", line]), ...registryFlag];
  const line = (verb: string) => command(["schema", verb], [subject, "-"], flags);
  return (
    <Question<Verdict>
      wide
      unsaved={text !== first}
      label="Register"
      disabled={!subject || !text.trim() || wrongImport !== undefined}
      title={latest ? `Register a new version of ${visible(subject)}` : props.subject ? `Register ${visible(subject)}` : "Register a schema"}
      text={props.subject ? "The registry checks the schema while you type. Nothing is stored until you press Register." : "The subject for the values of a topic is TOPIC-value, and that for its keys is TOPIC-key. If the subject exists, the schema becomes its next version."}
      path={registry + path}
      previewPath={`${registry}/chronik/dry-run${path}?verbose=true`}
      body={JSON.stringify(draft)}
      command={`printf %s ${quote(isJSON(text) ? compact(text) : text)} | ${line("register")}`}
      refuses={(verdict) => !verdict.is_compatible}
      preview={(verdict) => (
        <>
          <div class={`notice verdict ${verdict.is_compatible ? "good" : "bad"}`} role="status">
            <strong>{sentence(verdict)}</strong>
            {!verdict.is_compatible && (
              <ul>
                {items(verdict.messages).map((reason, i) => (
                  <li key={i}>{visible(reason)}</li>
                ))}
              </ul>
            )}
          </div>
          {before && text !== first && <Diff before={before} after={draft} />}
        </>
      )}
      result={({ id }) => <p>The schema has the id {id}.</p>}
      done={() => (existing.current ? `No new version: version ${existing.current} has this schema.` : "The schema is registered.")}
      onDone={props.onDone}
      onClosed={() => (location.hash = subjectLink(subject))}
      close={props.close}
    >
      <div class="fields">
        {!props.subject && <Field label="Subject" value={typed} set={setSubject} placeholder="orders-value" />}
        <Choice label="Format" value={formats[schemaType] ?? ""} options={Object.values(formats)} set={(name) => setType(Object.keys(formats).find((key) => formats[key] === name) ?? "AVRO")} />
        {!importing && <button onClick={() => setImporting(true)}>Add references</button>}
      </div>
      <label class="schema-text">
        Schema
        <textarea rows={12} autofocus={!!props.subject} value={text} placeholder={examples[schemaType]} spellcheck={false} autocapitalize="none" onInput={(e) => setText(e.currentTarget.value)} />
      </label>
      {importing && (
        <label class="schema-text">
          References, one on each line
          <textarea rows={2} value={imports} placeholder="shop.Address=address-value:1" spellcheck={false} onInput={(e) => setImports(e.currentTarget.value)} />
        </label>
      )}
      {wrongImport !== undefined && <p class="failure">“{visible(wrongImport)}” does not have the form NAME=SUBJECT:VERSION.</p>}
    </Question>
  );
}
