import { subjectLink, topicLink } from "../address";
import { useLoaded } from "../api";
import { counted, visible } from "../format";
import { type Column, Failure, Pending, Section, Table } from "../parts";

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
  const { data, error } = useLoaded<string[]>("/v1/registry/subjects", 15);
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
