import { groupLink, subjectLink, topicLink } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { useCommand, useListGap } from "../cluster";
import { bytes, count, counted, visible, wholeBytes, wholeSize } from "../format";
import { lagColumn } from "../lag";
import { Terms } from "../manual";
import { Badge, type Column, Command, Empty, LoadState, PageHeading, Pending, Section, Table, Tabs } from "../parts";
import { Hidden, useRefusal } from "../permissions";
import type { DeadLetterCounts, Group, GroupList, Partition, TopicDetail, TopicSchemas } from "../types";
import { TopicClients } from "./clients";
import { DeadLetterBadge, useDeadLetterCounts } from "./dead-letters";
import { State } from "./group";
import { GroupAtRecord, StuckBadge } from "./group-stuck";
import { MirrorNote } from "./mirror-parts";
import { TopicNotes } from "./problems";
import { RecordsView } from "./records";
import { SettingsView, span } from "./settings";
import { TakeSnapshots } from "./snapshots";
import { Fields, formats } from "./subject-parts";
import { AddPartitions, Removals } from "./topic-actions";
import { ErasuresView } from "./topic-erasures";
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
  const incomplete = items(p.incomplete);
  const away = p.witness?.shortens_isr ? [] : items(p.replicas).filter((node) => !items(p.isr).includes(node) && !incomplete.some((r) => r.node === node));
  return (
    <>
      {items(p.replicas).join(", ")} {p.witness && <Badge tone={p.witness.in_sync ? "plain" : "warning"}>{`witness on node ${p.witness.node}${p.witness.in_sync ? "" : ", not in sync"}`}</Badge>}{" "}
      {away.length > 0 && <Badge tone="warning">not in sync: {away.join(", ")}</Badge>}{" "}
      {incomplete.map((r) => (
        <Badge key={r.node} tone="warning">{`node ${r.node} backfills ${r.missing_bytes ? bytes(r.missing_bytes) : "old records"}`}</Badge>
      ))}
    </>
  );
}

const views: [string, string][] = [
  ["", "Records"],
  ["groups", "Groups"],
  ["clients", "Clients"],
  ["schemas", "Schemas"],
  ["partitions", "Partitions"],
  ["storage", "Storage"],
  ["erasures", "Erasures"],
  ["settings", "Settings"],
];

export function TopicPage({ topic, view }: { topic: string; view: string }) {
  const loaded = useLoaded<TopicDetail>(`/v1/topics/${encodeURIComponent(topic)}`, 15);
  const { data, error, reload } = loaded;
  const tabs = views.map(([name, title]) => ({ title, href: topicLink(topic) + (name && `/${name}`), current: view === name }));
  if (error?.message.includes("TOPIC_AUTHORIZATION_FAILED")) {
    return (
      <>
        <PageHeading title={visible(topic)} parent={{ title: "Topics", href: "#/topics" }} />
        <section>
          <Hidden icon="topic" title="You may not see this topic" noun="topic" />
        </section>
      </>
    );
  }
  return (
    <>
      <PageHeading title={visible(topic)} parent={{ title: "Topics", href: "#/topics" }}>
        {data && <Facts topic={data} />}
      </PageHeading>
      {items(data?.configs).some((c) => c.name === "mirror.source") && <MirrorNote topic={topic} />}
      <Tabs label="Views of the topic" tabs={tabs} />
      <LoadState loaded={loaded} missing="There is no such topic. It may have been deleted." />
      {view === "" && <TopicNotes topic={topic} />}
      {data && view === "" && <RecordsView topic={data} about={(r) => <GroupAtRecord topic={r.topic} partition={r.partition} offset={r.offset} />} />}
      {data && view === "groups" && <Groups topic={topic} />}
      {data && view === "clients" && <TopicClients topic={topic} />}
      {data && view === "schemas" && <Schemas topic={topic} />}
      {data && view === "partitions" && <Partitions topic={data} onDone={reload} />}
      {data && view === "storage" && <StorageView topic={topic} />}
      {data && view === "erasures" && <ErasuresView topic={topic} />}
      {data && view === "settings" && <SettingsView topic={data} onDone={reload} />}
      {data && view === "settings" && !data.internal && <Removals topic={data} onDone={reload} />}
    </>
  );
}

/** The size of a topic, and how long it keeps its records. It leaves out what is not known. */
function Facts({ topic }: { topic: TopicDetail }) {
  const partitions = items(topic.partitions);
  const setting = (name: string) => items(topic.configs).find((c) => c.name === name)?.value ?? "";
  const [policy, kept] = [setting("cleanup.policy"), Number(setting("retention.ms"))];
  const facts = [
    counted(partitions.length, "partition"),
    partitions.every((p) => wholeBytes(p) >= 0) && bytes(partitions.reduce((sum, p) => sum + wholeBytes(p), 0)),
    policy.includes("compact") && "compacted",
    policy.includes("delete") && kept >= 0 && `retention ${span(kept)}`,
  ];
  return <span class="topic-facts quiet">{facts.filter(Boolean).join(" · ")}</span>;
}

function Partitions({ topic, onDone }: { topic: TopicDetail; onDone: () => void }) {
  const actions = (
    <div class="choices">
      <TakeSnapshots label="Write checkpoints" topic={topic.topic} />
      {!topic.internal && <AddPartitions topic={topic} onDone={onDone} />}
    </div>
  );
  return (
    <Section title="Partitions" aside={actions}>
      <Table label="Partitions" columns={partitionColumns} rows={topic.partitions} rowKey={(p) => p.partition} empty="There are no partitions." />
      <Terms in={["checkpoint", ...items(topic.partitions).flatMap((p) => [p.witness && "witness", p.incomplete && "backfill"])]} />
    </Section>
  );
}

const groupColumns = (deadLetters?: DeadLetterCounts): Column<Group>[] => [
  {
    title: "Group",
    cell: (g) => (
      <span>
        <a href={groupLink(g.group)}>{visible(g.group) || "(empty name)"}</a> <StuckBadge group={g} />
        <DeadLetterBadge group={g.group} counts={deadLetters} />
      </span>
    ),
    order: (g) => g.group,
    width: "name",
  },
  { title: "State", cell: (g) => <State state={g.state} />, order: (g) => g.state },
  { title: "Kind", cell: (g) => g.kind, order: (g) => g.kind, minor: true },
  lagColumn<Group>("Lag in this topic"),
];

function Groups({ topic }: { topic: string }) {
  const loaded = useLoaded<GroupList>(withQuery<"ListGroups">("/v1/groups", { topic }), 15);
  const { data, error } = loaded;
  const deadLetters = useDeadLetterCounts();
  const command = useCommand();
  const gap = useListGap("__consumer_offsets", data?.error);
  if (!data) return <Pending error={error} />;
  const empty = data.restricted ? (
    <Hidden icon="group" title="No group that you may see reads this topic" noun="consumer group" />
  ) : (
    <Empty icon="group" title="No group reads this topic" children="A group appears here when a consumer subscribes to the topic, or commits an offset on it." />
  );
  return (
    <Section title="Groups that read this topic">
      <LoadState loaded={loaded} />
      {gap && <p class="failure">{visible(gap)}</p>}
      <Table label="Groups" columns={groupColumns(deadLetters)} rows={data.groups} rowKey={(g) => g.group} search={(g) => g.group} empty={gap ? null : empty} />
      <Command line={command(["group", "list"], [], ["--topic", topic])} />
    </Section>
  );
}

function Schemas({ topic }: { topic: string }) {
  const loaded = useLoaded<TopicSchemas>(`/v1/topics/${encodeURIComponent(topic)}/schemas`, 15);
  const { data, error } = loaded;
  const refusal = useRefusal({ operation: "WriteRegistry", subject: `${topic}-value` });
  if (!data) return <Pending error={error} />;
  return (
    <>
      <LoadState loaded={loaded} />
      {items(data.warnings).map((text) => (
        <p key={text} class="failure">
          {visible(text)}
        </p>
      ))}
      {(["value", "key"] as const).map((part) => {
        const [shape, subject] = [data[part], `${topic}-${part}`];
        return (
          <Section key={part} title={part === "key" ? "Keys" : "Values"} aside={!refusal && <a class="button" href={`${subjectLink(subject)}?action=register`} children={shape ? "New version" : "Register a schema"} />}>
            {shape ? (
              <>
                <p>
                  <a href={subjectLink(subject)}>{subject}</a>, version {shape.version}. <span class="quiet">{formats[shape.format]}, id {shape.id}.</span>
                </p>
                <Fields label={`Fields of the ${part}s`} of={shape} />
              </>
            ) : (
              <p class="quiet">{data.warnings ? "The schema is not known." : `There is no subject ${subject}.`}</p>
            )}
          </Section>
        );
      })}
    </>
  );
}
