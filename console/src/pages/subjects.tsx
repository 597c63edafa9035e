import { Fragment } from "preact";
import { useMemo } from "preact/hooks";
import { search, useQuery } from "../address";
import { useLoaded } from "../api";
import { indent } from "../bytes";
import { type DiffLine, diff, fold } from "../diff";
import { command, counted, visible, visibleLines } from "../format";
import { Choice, type Column, Command, Failure, Pending, Section, Table } from "../parts";
import { topicLink } from "./topics";

const registry = "/v1/registry";

/** A version in the form of the registry. */
interface Version {
  version: number;
  id: number;
  schema: string;
  schemaType?: string;
  references?: { name: string; subject: string; version: number }[];
  metadata?: unknown;
  ruleSet?: unknown;
}

export const subjectLink = (subject: string) => `#/schemas/${encodeURIComponent(subject)}`;

const ofTopic = (subject: string) => /^(?::\.[^:]*:)?([\w.-]+)-(key|value)$/.exec(subject);

function Use({ subject }: { subject: string }) {
  const [, topic, part] = ofTopic(subject) ?? [];
  if (!topic) return <>–</>;
  return (
    <span>
      {part}s of <a href={topicLink(topic)}>{topic}</a>
    </span>
  );
}

const columns: Column<string>[] = [
  { title: "Subject", cell: (s) => <a href={subjectLink(s)}>{visible(s)}</a>, order: (s) => s, width: "name" },
  { title: "Describes", cell: (s) => <Use subject={s} />, width: "name" },
];

export function SubjectsPage() {
  const { data, error } = useLoaded<string[]>(`${registry}/subjects`, 15);
  if (!data) return <Pending error={error} />;
  return (
    <>
      <h1>Schemas</h1>
      <Failure error={error} />
      <Section title={counted(data.length, "subject")}>
        <Table label="Subjects" columns={columns} rows={data} rowKey={(s) => s} search={(s) => s} empty="There are no subjects that you may see. Serializers and 'chronik schema register' create them." />
      </Section>
    </>
  );
}

const none = "nothing";

export function SubjectPage({ subject }: { subject: string }) {
  const { data, error } = useLoaded<number[]>(`${registry}/subjects/${encodeURIComponent(subject)}/versions`, 15);
  const config = useLoaded<{ compatibilityLevel: string }>(`${registry}/config/${encodeURIComponent(subject)}?defaultToGlobal=true`, 15).data;
  const versions = data?.map(String).reverse() ?? [];
  const version = useQuery("version") || versions[0] || "";
  const base = useQuery("base") || versions.find((v) => Number(v) < Number(version)) || none;
  return (
    <>
      <p>
        <a href="#/schemas">All subjects</a>
      </p>
      <h1>{visible(subject)}</h1>
      {data ? <Failure error={error} /> : <Pending error={error} />}
      {data && (
        <>
          <p class="facts">
            {counted(versions.length, "version")}
            {config && `, compatibility: ${visible(config.compatibilityLevel)}`}
          </p>
          <div class="fields">
            <Choice label="Version" value={version} options={versions} set={(version) => search({ version, base: "" })} />
            <Choice label="Compare with" value={base} options={[none, ...versions.filter((v) => v !== version)]} set={(base) => search({ version, base })} />
          </div>
          <Versions subject={subject} version={version} base={base === none ? undefined : base} />
        </>
      )}
    </>
  );
}

const useVersion = (subject: string, version: string) =>
  useLoaded<Version>(`${registry}/subjects/${encodeURIComponent(subject)}/versions/${encodeURIComponent(version)}`, 0);

/** The command that prints a version. It asks the admin address, because a node may have no registry.listen. */
const showCommand = (subject: string, version: string, ...flags: string[]) =>
  command(["schema", "show"], [subject], ["--version", version, ...flags, "--registry", location.origin + registry]);

function Versions(props: { subject: string; version: string; base?: string }) {
  const { subject, version, base } = props;
  const { data, error } = useVersion(subject, version);
  const text = useMemo(() => data && visibleLines(layout(data)), [data]);
  if (!data) return <Pending error={error} />;
  return (
    <>
      {base && <Differences subject={subject} base={base} after={data} />}
      <Section title={`Version ${data.version}`}>
        <dl>
          <dt>Id</dt>
          <dd>{data.id}</dd>
          <dt>Format</dt>
          <dd>{visible(data.schemaType ?? "AVRO")}</dd>
          {data.references?.map((r, i) => (
            <Fragment key={i}>
              <dt>Reference {visible(r.name)}</dt>
              <dd>
                <a href={`${subjectLink(r.subject)}?version=${r.version}`}>
                  {visible(r.subject)}, version {r.version}
                </a>
              </dd>
            </Fragment>
          ))}
        </dl>
        <pre tabIndex={0} role="region" aria-label="Schema">
          {text}
        </pre>
        <Command line={showCommand(subject, version, "--text")} />
      </Section>
    </>
  );
}

/** Protobuf has lines already. The registry stores the other formats without blanks. */
const layout = (v: Version): string => (v.schemaType === "PROTOBUF" ? v.schema.trimEnd() : indent(v.schema));

/** Two versions with the same text differ in their references or their data contract. */
function linesOf(v: Version): string[] {
  const references = v.references?.map((r) => `reference ${r.name}: ${r.subject}, version ${r.version}`) ?? [];
  const contract = (["metadata", "ruleSet"] as const).flatMap((name) => (v[name] ? [`${name}: ${JSON.stringify(v[name], null, 2)}`] : []));
  return visibleLines([layout(v), ...references, ...contract].join("\n")).split("\n");
}

/** More lines would slow the page. */
const maxShownLines = 5000;

function Differences(props: { subject: string; base: string; after: Version }) {
  const { subject, base, after } = props;
  const { data, error } = useVersion(subject, base);
  const lines = useMemo(() => (data ? diff(linesOf(data), linesOf(after)) : []), [data, after]);
  const shown = useMemo(() => fold(lines, 4), [lines]);
  const number = (kind: DiffLine["kind"]) => counted(lines.filter((line) => line.kind === kind).length, "line");
  return (
    <Section title={`From version ${base} to version ${after.version}`}>
      {!data && <Pending error={error} />}
      {data && (
        <>
          <p role="status">
            {number("added")} added, {number("removed")} removed.
          </p>
          <pre class="diff" tabIndex={0} role="region" aria-label="Differences">
            {shown.slice(0, maxShownLines).map((line, i) => (
              <Line key={i} line={line} />
            ))}
          </pre>
          {shown.length > maxShownLines && <p>The page leaves out {counted(shown.length - maxShownLines, "more line")}.</p>}
          <Command line={`diff -u <(${showCommand(subject, base)}) <(${showCommand(subject, String(after.version))})`} />
        </>
      )}
    </Section>
  );
}

/** The signs are text, so that screen readers and people who see no colors get them, too. */
function Line({ line }: { line: DiffLine | number }) {
  if (typeof line === "number") return <span class="quiet">{`  … ${counted(line, "equal line")}`}</span>;
  if (line.kind === "added") return <ins>+ {line.text}</ins>;
  return line.kind === "removed" ? <del>− {line.text}</del> : <span>{`  ${line.text}`}</span>;
}
