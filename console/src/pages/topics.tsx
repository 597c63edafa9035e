import { topicLink } from "../address";
import { useLoaded } from "../api";
import { useCommand } from "../cluster";
import { count, counted, visible, wholeBytes, wholeSize } from "../format";
import { Badge, type Column, Command, Failure, Pending, Section, Table } from "../parts";
import type { Topic, TopicList } from "../types";
import { CreateTopic } from "./topic-actions";

const number = (n: number) => (n < 0 ? "unknown" : count(n));

const topicColumns: Column<Topic>[] = [
  {
    title: "Topic",
    cell: (t) => (
      <>
        <a href={topicLink(t.topic)}>{visible(t.topic)}</a> {t.internal && <Badge tone="plain">internal</Badge>}
        {t.error && <div class="quiet">{visible(t.error)}</div>}
        {!!t.silent_partitions && <Badge tone="warning">without {counted(t.silent_partitions, "partition")} that does not answer</Badge>}
      </>
    ),
    order: (t) => t.topic,
    width: "name",
  },
  { title: "Partitions", cell: (t) => count(t.partitions), order: (t) => t.partitions, number: true },
  { title: "Replicas", cell: (t) => count(t.replication_factor), order: (t) => t.replication_factor, number: true },
  { title: "Records", cell: (t) => number(t.records ?? -1), order: (t) => t.records ?? -1, number: true },
  { title: "Size", cell: wholeSize, order: wholeBytes, number: true },
];

export function TopicsPage() {
  const { data, error, reload } = useLoaded<TopicList>("/v1/topics", 15);
  const command = useCommand();
  if (!data) return <Pending error={error} />;
  return (
    <>
      <h1>Topics</h1>
      <Failure error={error} />
      <Section title={counted(data.topics.length, "topic")}>
        <Table label="Topics" columns={topicColumns} rows={data.topics} rowKey={(t) => t.topic} search={(t) => t.topic} empty="There are no topics yet. This command creates one:" />
        {data.topics.length === 0 && <Command line={command(["topic", "create"], ["my-topic"])} />}
      </Section>
      <CreateTopic onDone={reload} />
    </>
  );
}
