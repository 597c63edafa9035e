import { useMemo } from "preact/hooks";
import { subjectLink, topicLink } from "../address";
import { command, count, visible } from "../format";
import { Badge, type Column, Empty, LoadState, PageHeading, Table } from "../parts";
import { type Newest, formatOf, mostVersions, useSubjects } from "../subjects";
import { ofTopic, registryFlag } from "./subject-parts";
import { NewSubject } from "./subject-register";

function Use({ subject }: { subject: string }) {
  const [topic, part] = ofTopic(subject);
  if (!topic) return <span class="quiet">–</span>;
  return (
    <span class="quiet">
      {part}s of <a href={topicLink(topic)}>{topic}</a>
    </span>
  );
}

const columnsOf = (newest: Map<string, Newest | undefined>): Column<string>[] => [
  { title: "Subject", cell: (s) => <a href={subjectLink(s)}>{visible(s)}</a>, order: (s) => s, width: "name" },
  { title: "Format", cell: (s) => newest.get(s) && <Badge tone="info">{formatOf(newest.get(s))}</Badge>, order: (s) => formatOf(newest.get(s)) ?? "" },
  { title: "Newest version", cell: (s) => newest.get(s)?.version, order: (s) => newest.get(s)?.version ?? 0, number: true },
  { title: "Id", cell: (s) => newest.get(s)?.id, order: (s) => newest.get(s)?.id ?? 0, number: true },
  { title: "Describes", cell: (s) => <Use subject={s} />, width: "name" },
];

const NoSubjects = () => (
  <Empty icon="schema" title="There are no subjects that you may see" command={command(["schema", "register"], ["orders-value", "order.avsc"], registryFlag)}>
    A serializer registers its schema when it sends its first record. You can also register one here, or with this command.
  </Empty>
);

export function SubjectsPage() {
  const { names, newest, error, at, reload } = useSubjects();
  const columns = useMemo(() => columnsOf(newest), [newest]);
  return (
    <>
      <PageHeading title="Schemas" count={names?.length} noun="subject" actions={<NewSubject onDone={reload} />} />
      <LoadState loaded={{ data: names, error, at }} />
      {names && (
        <section>
          <Table label="Subjects" columns={columns} rows={names} rowKey={(s) => s} firstRows={30} rowLink={subjectLink} search={(s) => s} tools={names.length > 0} empty={<NoSubjects />} />
          {names.length > mostVersions && <p class="quiet small">Only the first {count(mostVersions)} subjects show their format and version here.</p>}
        </section>
      )}
    </>
  );
}
