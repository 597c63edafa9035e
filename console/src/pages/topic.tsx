import { topicLink } from "../address";
import { items, useLoaded } from "../api";
import { count, visible, wholeBytes, wholeSize } from "../format";
import { Badge, type Column, Failure, Pending, Section, Table } from "../parts";
import type { Partition, TopicDetail } from "../types";
import { MirrorNote } from "./mirror-parts";
import { RecordsView } from "./records";
import { SettingsView } from "./settings";
import { TakeSnapshots } from "./snapshots";
import { AddPartitions, DeleteTopic } from "./topic-actions";
import { StorageView } from "./topic-storage";

const number = (n: number) => (n < 0 ? "unknown" : count(n));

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
