import { useState } from "preact/hooks";
import { Opener } from "../action";
import { filterBy, topicLink } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { count, visible } from "../format";
import { LagChart, lagColumn, timeLag, timeLagColumn } from "../lag";
import { Badge, type Column, LoadState, PageHeading, Section, Stat, Stats, Table, type Tone } from "../parts";
import { Guarded } from "../permissions";
import type { Committed, GroupDetail, GroupKind, GroupState, GroupTopic, Member } from "../types";
import { BlockedDeadLettersNotice, DeadLetterList, RedriveStateNotice } from "./dead-letters";
import { DeleteGroupDialog, ResetDialog, offset, resetPartition } from "./group-actions";
import { Rebalances, RemovedNotice } from "./group-events";
import { DeleteOffsets, PartitionLag, StateNotices, groupLag } from "./group-states";
import { HoldupNotices, StuckNotices, WaitingRecord } from "./group-stuck";
import { AffectedBadge } from "./problems";
import { Jobs, Locks, queueColumns } from "./queue";
import { GroupSettings } from "./settings";

const tones: Record<GroupState, Tone> = {
  Stable: "good",
  Empty: "plain",
  PreparingRebalance: "warning",
  CompletingRebalance: "warning",
  Assigning: "warning",
  Reconciling: "warning",
  NotReady: "bad",
  Dead: "bad",
};

export const State = (props: { state: GroupState }) => <Badge tone={tones[props.state] ?? "warning"}>{props.state}</Badge>;

/** Returns sorted numbers as ranges: "0–3, 7". */
function ranges(numbers: number[]): string {
  const firsts = numbers.filter((n, i) => numbers[i - 1] !== n - 1);
  const lasts = numbers.filter((n, i) => numbers[i + 1] !== n + 1);
  return firsts.map((first, i) => (first === lasts[i] ? first : `${first}–${lasts[i]}`)).join(", ");
}

const shownTopics = 5;

function Partitions(props: { of?: Member["assignment"] }) {
  const topics = Object.entries(props.of ?? {});
  if (topics.length === 0) return <>–</>;
  return (
    <div>
      {topics.slice(0, shownTopics).map(([topic, numbers]) => (
        <div key={topic}>
          {visible(topic)}: {ranges(items(numbers))}
        </div>
      ))}
      {topics.length > shownTopics && <div class="quiet">and {count(topics.length - shownTopics)} more</div>}
    </div>
  );
}

const Target = ({ of }: { of: Member }) =>
  JSON.stringify(of.target) === JSON.stringify(of.assignment) ? <span class="quiet">reached</span> : <Partitions of={of.target} />;

function TargetTasks({ of: { tasks } }: { of: Member }) {
  if (JSON.stringify([tasks?.active, tasks?.standby]) === JSON.stringify([tasks?.target_active, tasks?.target_standby])) return <span class="quiet">reached</span>;
  return (
    <div>
      active <Partitions of={tasks?.target_active} /> standby <Partitions of={tasks?.target_standby} />
    </div>
  );
}

const taskColumns: Column<Member>[] = [
  { title: "Active tasks", cell: (m) => <Partitions of={m.tasks?.active} />, width: "name" },
  { title: "Standby tasks", cell: (m) => <Partitions of={m.tasks?.standby} />, width: "name" },
  { title: "Target", cell: (m) => <TargetTasks of={m} />, width: "name" },
];

function memberColumns(kind: GroupKind): Column<Member>[] {
  const columns: Column<Member>[] = [
    { title: "Client", cell: (m) => `${visible(m.client_id) || "–"}${m.classic ? " (classic protocol)" : ""}`, width: "name" },
    { title: "Address", cell: (m) => visible(m.host), width: "name" },
    { title: "Partitions", cell: (m) => count(m.partitions), number: true },
    { title: "Assignment", cell: (m) => <Partitions of={m.assignment} />, width: "name" },
  ];
  if (kind === "consumer") columns.push({ title: "Target", cell: (m) => <Target of={m} />, width: "name" });
  if (kind === "streams") columns.push(...taskColumns);
  if (kind !== "classic") columns.push({ title: "Epoch", cell: (m) => (m.epoch === awayEpoch ? "away" : m.epoch), number: true });
  columns.push({ title: "Member", cell: (m) => <span class="quiet">{visible(m.instance_id || m.member)}</span>, width: "name" });
  return columns;
}

/** The epoch of a static member that has stopped and may return. */
const awayEpoch = -2;

const topicColumns: Column<GroupTopic>[] = [
  {
    title: "Topic",
    cell: (t) => (
      <>
        <a href={topicLink(t.topic)}>{visible(t.topic)}</a> <AffectedBadge topic={t.topic} />
      </>
    ),
    order: (t) => t.topic,
    width: "name",
  },
  { title: "Partitions", cell: (t) => count(t.partitions), order: (t) => t.partitions, number: true },
  { title: "Members", cell: (t) => count(t.members), order: (t) => t.members, number: true },
  lagColumn<GroupTopic>(),
  timeLagColumn<GroupTopic>(),
];

const partitionColumns = (group: string, shared: boolean): Column<Committed>[] => [
  { title: "Topic", cell: (p) => <a href={topicLink(p.topic)}>{visible(p.topic)}</a>, order: (p) => p.topic, width: "name" },
  { title: "Partition", cell: (p) => p.partition, order: (p) => p.partition },
  { title: shared ? "Start" : "Committed", cell: (p) => offset(p.committed), order: (p) => p.committed, number: true },
  { title: "End", cell: (p) => offset(p.high_watermark), order: (p) => p.high_watermark, number: true, minor: true },
  { title: "Lag", cell: (p) => <PartitionLag of={p} />, order: (p) => p.lag, number: true },
  timeLagColumn<Committed>(),
  ...(shared
    ? [{ title: "Members", cell: (p: Committed) => count(p.members), order: (p: Committed) => p.members, number: true }, ...queueColumns(group)]
    : consumerColumns(group)),
  {
    title: "Action",
    cell: (p) => (
      <Guarded needs={{ operation: "ResetOffsets", group, topic: p.topic }} class="small ghost" aria-label={`Reset partition ${p.partition} of ${p.topic}`} onClick={() => resetPartition(p.topic, p.partition)}>
        Reset…
      </Guarded>
    ),
  },
];

const consumerColumns = (group: string): Column<Committed>[] => [
  { title: "Next record", cell: (p) => <WaitingRecord group={group} of={p} />, order: (p) => -(p.lag_seconds ?? -1) },
  { title: "Client", cell: (p) => visible(p.client_id ?? "") || "–", width: "name", minor: true },
];

const kindTexts: Record<GroupKind, string> = {
  classic: "A classic group: a member assigns the partitions.",
  consumer: "A group of the kind consumer: the cluster assigns the partitions.",
  share: "A share group: all records before a start offset are finished. The lag counts those that are not finished.",
  streams: "A Streams group: the cluster assigns the tasks. They are listed by their subtopologies.",
};

export function GroupPage(props: { group: string }) {
  const { data, error, at, reload } = useLoaded<GroupDetail>(withQuery<"GetGroup">("/v1/groups/describe", { group: props.group }), 5);
  const [deleted, setDeleted] = useState(false);
  const actions = data && (
    <>
      <Opener name="reset" needs={{ operation: "ResetOffsets", group: props.group }} label="Reset the offsets">
        {(close) => <ResetDialog group={data} close={() => (close(), filterBy("topic", ""), filterBy("partition", ""))} onDone={reload} />}
      </Opener>
      <DeleteOffsets group={data} onDone={reload} />
      <Opener name="delete" needs={{ operation: "DeleteGroup", group: props.group }} label="Delete" class="danger">
        {(close) => <DeleteGroupDialog group={data} close={close} onDone={() => setDeleted(true)} />}
      </Opener>
    </>
  );
  return (
    <>
      <PageHeading title={visible(props.group)} parent={{ title: "Groups", href: "#/groups" }} actions={actions}>
        {data && <State state={data.state} />}
      </PageHeading>
      {!deleted && <LoadState loaded={{ data, error, at }} missing="There is no such group. It may have been deleted." />}
      {!deleted && data && <Details data={data} reload={reload} />}
    </>
  );
}

function Details({ data, reload }: { data: GroupDetail; reload: () => void }) {
  const shared = data.kind === "share";
  const partitions = [...items(data.partitions)].sort((a, b) => Number(!!b.stuck) - Number(!!a.stuck));
  return (
    <>
      <RemovedNotice of={data.events} />
      {items(data.problems).map((problem) => (
        <p key={problem} class="failure" role="alert">
          {visible(problem)}
        </p>
      ))}
      {shared && !data.queue?.unwritten_dead_letters && <BlockedDeadLettersNotice group={data.group} />}
      <StateNotices group={data} />
      <StuckNotices group={data} onDone={reload} />
      <HoldupNotices group={data} />
      {partitions.some((p) => p.redrive_state) && <RedriveStateNotice group={data.group} />}
      {shared && <Jobs group={data} />}
      {shared && <DeadLetterList group={data.group} onDone={reload} />}
      {!shared && (
        <Stats>
          <Stat label="Lag">{groupLag(data)}</Stat>
          <Stat label="Time lag">{timeLag(data)}</Stat>
          <Stat label="Members">{count(items(data.members).length)}</Stat>
          <Stat label="Partitions">{count(partitions.length)}</Stat>
        </Stats>
      )}
      {data.topics && (
        <Section title="Topics">
          <Table label="Topics" columns={topicColumns} rows={data.topics} rowKey={(t) => t.topic} firstRows={10} empty={null} />
        </Section>
      )}
      <Section title="Partitions">
        <Table label="Partitions" columns={partitionColumns(data.group, shared)} rows={partitions} rowKey={(p) => `${p.topic}/${p.partition}`} rowTone={(p) => (p.stuck ? "bad" : undefined)} search={partitions.length > 20 ? (p) => p.topic : undefined} empty={`The group has no ${shared ? "start" : "committed"} offsets.`} />
      </Section>
      <LagChart group={data.group} shared={shared} />
      {shared && <Locks group={data} />}
      <Section title="Members">
        <p class="quiet">
          {kindTexts[data.kind]} Coordinator: node {data.coordinator}. {data.protocol && `Assignor: ${visible(data.protocol)}.`}{" "}
          {data.epochs && `Group epoch: ${data.epochs.group}. Target epoch: ${data.epochs.target}.`}
        </p>
        <Table label="Members" columns={memberColumns(data.kind)} rows={data.members} rowKey={(m) => m.member} empty="No consumer is connected." />
      </Section>
      {data.events && <Rebalances of={data.events} />}
      {data.kind !== "classic" && <GroupSettings group={data.group} kind={data.kind} />}
    </>
  );
}
