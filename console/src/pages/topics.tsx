import { items, useLoaded } from "../api";
import { useCommand } from "../cluster";
import { count, counted, visible, wholeBytes, wholeSize } from "../format";
import { Badge, type Column, Command, Failure, Pending, Section, Table } from "../parts";
import type { Partition, Topic, TopicDetail, TopicList } from "../types";
import { MirrorNote } from "./mirror-parts";
import { RecordsView } from "./records";
import { SettingsView } from "./settings";
import { TakeSnapshots } from "./snapshots";
import { AddPartitions, CreateTopic, DeleteTopic } from "./topic-actions";
import { StorageView } from "./topic-storage";

export const topicLink = (topic: string) => `#/topics/${encodeURIComponent(topic)}`;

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

const partitionColumns: Column<Partition>[] = [
  { title: "Partition", cell: (p) => p.partition, order: (p) => p.partition },
  { title: "Leader", cell: (p) => (p.leader > 0 ? `node ${p.leader}` : <Badge tone="bad">none</Badge>), order: (p) => p.leader },
  { title: "Replicas", cell: (p) => <ReplicaList partition={p} /> },
  { title: "First offset", cell: (p) => number(p.log_start_offset), order: (p) => p.log_start_offset, number: true },
  { title: "End", cell: (p) => number(p.high_watermark), order: (p) => p.high_watermark, number: true },
  { title: "Size", cell: wholeSize, order: wholeBytes, number: true },
];

function ReplicaList({ partition: p }: { partition: Partition }) {
  const away = items(p.replicas).filter((node) => !items(p.isr).includes(node));
  return (
    <>
      {items(p.replicas).join(", ")} {away.length > 0 && <Badge tone="warning">not in sync: {away.join(", ")}</Badge>}
    </>
  );
}

const views: [string, string][] = [
  ["", "Records"],
  ["partitions", "Partitions"],
  ["storage", "Storage"],
  ["settings", "Settings"],
];

export function TopicPage(props: { topic: string; view: string }) {
  const { data, error, reload } = useLoaded<TopicDetail>(`/v1/topics/${encodeURIComponent(props.topic)}`, 15);
  return (
    <>
      <p>
        <a href="#/topics">All topics</a>
      </p>
      <h1>{visible(props.topic)}</h1>
      {items(data?.configs).some((c) => c.name === "mirror.source") && <MirrorNote topic={props.topic} />}
      <nav aria-label="Views of the topic" class="tabs">
        {views.map(([name, title]) => (
          <a key={name} href={topicLink(props.topic) + (name && `/${name}`)} aria-current={props.view === name ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {data ? <Failure error={error} /> : <Pending error={error} />}
      {data && props.view === "" && <RecordsView topic={data} />}
      {data && props.view === "partitions" && <Partitions topic={data} />}
      {data && props.view === "partitions" && !data.internal && <AddPartitions topic={data} onDone={reload} />}
      {data && props.view === "storage" && <StorageView topic={data.topic} />}
      {data && props.view === "settings" && <SettingsView topic={data} onDone={reload} />}
      {data && props.view === "settings" && !data.internal && <DeleteTopic topic={data.topic} />}
    </>
  );
}

function Partitions({ topic }: { topic: TopicDetail }) {
  return (
    <Section title="Partitions" aside={<TakeSnapshots label="Write checkpoints" topic={topic.topic} />}>
      <Table label="Partitions" columns={partitionColumns} rows={topic.partitions} rowKey={(p) => p.partition} empty="There are no partitions." />
    </Section>
  );
}
