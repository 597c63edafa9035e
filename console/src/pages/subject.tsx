import { Fragment } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Opener } from "../action";
import { search, subjectLink, topicLink, useQuery } from "../address";
import { useLoaded, withQuery } from "../api";
import { command, counted, visible, visibleLines } from "../format";
import { JsonView } from "../json-view";
import { Choice, Command, Empty, LoadState, PageHeading, Pending, Section } from "../parts";
import type { SchemaShape } from "../types";
import { Diff, Fields, type Version, formats, layout, ofTopic, registry, registryFlag, subjectPath } from "./subject-parts";
import { NextVersionDialog, RegisterDialog } from "./subject-register";

/** The address of the schema with an id. The topic chooses among several subjects that have it. */
export const schemaLink = (id: number, topic?: string) => withQuery(`#/schemas/${id}`, { by: "id", topic });

const parent = { title: "Schemas", href: "#/schemas" };

export const SubjectPage = ({ subject }: { subject: string }) => (useQuery("by") === "id" ? <SchemaByID id={subject} /> : <Subject subject={subject} />);

/** Goes on to a version that has the schema. */
function SchemaByID({ id }: { id: string }) {
  const topic = useQuery("topic");
  const { data, error } = useLoaded<{ subject: string; version: number }[]>(`${registry}/schemas/ids/${encodeURIComponent(id)}/versions`, 0);
  const place = data?.find((p) => ofTopic(p.subject)[0] === topic) ?? data?.[0];
  useEffect(() => place && location.replace(`${subjectLink(place.subject)}?version=${place.version}`), [place]);
  return (
    <>
      <PageHeading title={`Schema ${visible(id)}`} parent={parent} />
      {data && !place ? <p>No subject that you may see has this schema. Its versions may be deleted.</p> : <Pending error={error} />}
    </>
  );
}

const none = "nothing";

const levels: Record<string, string> = {
  BACKWARD: "Consumers with a new version must be able to read the records of",
  FORWARD: "The records of a new version must be readable for consumers with",
  FULL: "A new version must read the records of, and be readable for,",
};

function levelText(level: string): string {
  const [direction = "", transitive] = level.split("_");
  return levels[direction] ? `${levels[direction]} ${transitive ? "all earlier versions" : "the version before it"}.` : "New versions are not compared with earlier ones.";
}

function Subject({ subject }: { subject: string }) {
  const { data, error, at, reload } = useLoaded<number[]>(`${registry}${subjectPath(subject)}/versions`, 15);
  const level = useLoaded<{ compatibilityLevel: string }>(`${registry}/config/${encodeURIComponent(subject)}?defaultToGlobal=true`, 15).data?.compatibilityLevel;
  const versions = data?.map(String).reverse() ?? [];
  const version = useQuery("version") || versions[0] || "";
  const base = useQuery("base") || versions.find((v) => Number(v) < Number(version)) || none;
  const [topic, part] = ofTopic(subject);
  const isNew = !data && error?.status === 404;
  const register = (data || isNew) && (
    <Opener name="register" needs={{ operation: "WriteRegistry", subject }} label={isNew ? "Register a schema" : "New version"} class="primary">
      {(close) => <Register subject={subject} isNew={isNew} close={close} onDone={reload} />}
    </Opener>
  );
  return (
    <>
      <PageHeading title={visible(subject)} parent={parent} actions={register} />
      {isNew ? <Empty icon="schema" title="This subject has no schema" children="Register its first version." /> : <LoadState loaded={{ data, error, at }} />}
      {data && (
        <>
          <p>
            {topic && (
              <>
                It describes the {part}s of <a href={topicLink(topic)}>{topic}</a>.{" "}
              </>
            )}
            {counted(versions.length, "version")}
            {level && `, compatibility: ${visible(level)}`}. {level && <span class="quiet">{levelText(level)}</span>}
          </p>
          <div class="fields versions">
            <Choice label="Version" value={version} options={versions} set={(version) => search({ version, base: "" })} />
            <Choice label="Compare with" value={base} options={[none, ...versions.filter((v) => v !== version)]} set={(base) => search({ version, base })} />
          </div>
          <Versions subject={subject} version={version} base={base === none ? undefined : base} />
        </>
      )}
    </>
  );
}

/** The dialog stays the same when the first version has made the subject. */
function Register(props: { subject: string; isNew: boolean; close: () => void; onDone: () => void }) {
  const [isNew] = useState(props.isNew);
  return isNew ? <RegisterDialog {...props} /> : <NextVersionDialog {...props} />;
}

const versionPath = (subject: string, version: string) => `${subjectPath(subject)}/versions/${encodeURIComponent(version)}`;

const showCommand = (subject: string, version: string, ...flags: string[]) => command(["schema", "describe"], [subject], ["--version", version, ...flags, ...registryFlag]);

function Versions(props: { subject: string; version: string; base?: string }) {
  const { subject, version, base } = props;
  const { data, error } = useLoaded<Version>(registry + versionPath(subject, version), 0);
  if (!data) return <Pending error={error} />;
  return (
    <>
      <FieldList key={version} {...props} />
      {base && <Differences subject={subject} base={base} after={data} />}
      <Section title={`Version ${data.version}`}>
        <dl>
          <dt>Id</dt>
          <dd>{data.id}</dd>
          <dt>Format</dt>
          <dd>{formats[data.schemaType ?? "AVRO"]}</dd>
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
        {data.schemaType === "PROTOBUF" ? <pre tabIndex={0} role="region" aria-label="Schema" children={visibleLines(layout(data))} /> : <JsonView text={data.schema} label="Schema" />}
        <Command line={showCommand(subject, version, "--text")} />
      </Section>
    </>
  );
}

function FieldList({ subject, version, base }: { subject: string; version: string; base?: string }) {
  const [message, setMessage] = useState("");
  const useShape = (v: string) => useLoaded<SchemaShape>(withQuery<"GetSchemaFields">(`/v1${versionPath(subject, v)}/fields`, { message }), 0);
  const { data, error } = useShape(version);
  const before = useShape(base ?? version).data;
  const messages = data?.messages ?? [];
  return (
    <Section title="Fields" aside={messages.length > 1 && <div class="fields" children={<Choice label="Message" value={data?.message ?? ""} options={messages} set={setMessage} />} />}>
      {data ? <Fields label="Fields" of={data} before={before?.message === data.message ? before : undefined} /> : <Pending error={error} />}
    </Section>
  );
}

function Differences({ subject, base, after }: { subject: string; base: string; after: Version }) {
  const { data, error } = useLoaded<Version>(registry + versionPath(subject, base), 0);
  return (
    <Section title={`From version ${base} to version ${after.version}`}>
      {data ? <Diff before={data} after={after} /> : <Pending error={error} />}
      {data && <Command line={`diff -u <(${showCommand(subject, base)}) <(${showCommand(subject, String(after.version))})`} />}
    </Section>
  );
}
