import { useContext } from "preact/hooks";
import { Action } from "../action";
import { items, useLoaded, withQuery } from "../api";
import { Cluster, useCommand } from "../cluster";
import { ago, count, counted, dateAndClock, duration, visible } from "../format";
import { type Column, Failure, PageHeading, Pending, Section, Table } from "../parts";
import type { Checkpoint, CheckpointList, RestorePointRange, RestorePoints, StoredBackup, TakenCheckpoints } from "../types";
import { BackupState } from "./overview";

/** The newest backup of each existing topic, with the name of the topic as its group. */
function newestOfTopics(backups: StoredBackup[]): StoredBackup[] {
  const newest = new Map<string, StoredBackup>();
  for (const b of backups) {
    const topic = b.group.replace(/-\d+$/, "");
    if (["", "__meta", "__consumer_offsets", "__transaction_state"].includes(topic)) continue;
    const known = newest.get(topic);
    if (!known || Date.parse(b.modified) > Date.parse(known.modified)) newest.set(topic, { ...b, group: topic });
  }
  return [...newest.values()];
}

const topicColumns: Column<StoredBackup>[] = [
  { title: "Topic", cell: (s) => visible(s.group), order: (s) => s.group, width: "name" },
  { title: "Newest backup", cell: (s) => <time dateTime={s.modified}>{ago(s.modified, new Date())}</time>, order: (s) => s.modified },
];

const pointColumns: Column<RestorePointRange>[] = [
  { title: "From", cell: (r) => dateAndClock(new Date(r.from)), order: (r) => r.from },
  { title: "To", cell: (r) => dateAndClock(new Date(r.to)) },
  { title: "Every", cell: (r) => (r.every_seconds > 0 ? duration(r.every_seconds) : "–") },
  { title: "State", cell: (r) => (r.missing_groups > 0 ? "incomplete" : "complete") },
];

function PointsInTime() {
  const { data, error } = useLoaded<RestorePoints>("/v1/snapshots/moments", 0);
  return (
    <Section title="Recovery points">
      {data ? <Table label="Recovery points" columns={pointColumns} rows={data.moments} rowKey={(r) => r.from} empty="There is no recovery point yet." /> : <Pending error={error} />}
    </Section>
  );
}

const localColumns = (onDone: () => void): Column<Checkpoint>[] => [
  { title: "Partition", cell: (s) => visible(s.group), order: (s) => s.group, width: "name" },
  { title: "Index", cell: (s) => count(s.index), order: (s) => s.index, number: true },
  { title: "Role of the node", cell: (s) => (s.leader ? "leader" : "follower"), order: (s) => (s.leader ? 0 : 1) },
  { title: "Action", cell: (s) => <TakeSnapshots label="Write a checkpoint" topic={s.topic} partition={s.partition} group={s.group} onDone={onDone} /> },
];

interface TakeProps {
  label: string;
  /** Without a topic, the nodes write checkpoints of all replicas. */
  topic?: string;
  /** Without a partition, those of all replicas of the topic. */
  partition?: number;
  /** The name of the partition, such as orders-0. */
  group?: string;
  onDone?: () => void;
}

/** Each node writes checkpoints of its replicas, as the command does. */
export function TakeSnapshots(props: TakeProps) {
  const { topic, partition } = props;
  const command = useCommand();
  const what = topic === undefined ? "all partitions" : visible(props.group ?? topic);
  return (
    <Action<TakenCheckpoints>
      needs={{ operation: "TakeCheckpoints" }}
      label={props.label}
      title={`Write ${partition === undefined ? "checkpoints" : "a checkpoint"} of ${what} on all nodes?`}
      text="Each node writes the present state of its replicas to its own disk."
      path={withQuery<"TakeCheckpoints">("/v1/snapshots", { nodes: "all", topic, partition })}
      command={command(["snapshot", "create"], topic === undefined ? [] : [topic], partition === undefined ? [] : ["--partition", `${partition}`])}
      done={outcome}
      onDone={props.onDone}
    />
  );
}

/** The text after the action: how many checkpoints exist now, and the first cause of each kind of failure. */
function outcome({ snapshots, failed_nodes: silent }: TakenCheckpoints): string {
  const failed = items(snapshots).filter((s) => s.error);
  const taken = items(snapshots).length - failed.length;
  const nodes = new Set(items(snapshots).map((s) => s.node)).size;
  const text = [`${counted(taken, "checkpoint")} ${taken === 1 ? "is" : "are"} on the disks of ${counted(nodes, "node")}.`];
  if (failed[0]) text.push(`${counted(failed.length, "checkpoint")} failed. ${visible(failed[0].group)} on node ${failed[0].node}: ${visible(failed[0].error ?? "")}.`);
  for (const { node, error } of items(silent)) text.push(`Node ${node} wrote none: ${visible(error)}.`);
  return text.join(" ");
}

export function SnapshotsPage() {
  const cluster = useContext(Cluster);
  const { data, error, reload } = useLoaded<CheckpointList>("/v1/snapshots", 0);
  return (
    <>
      <PageHeading title="Backups" about="The backup in the object store, and the checkpoints on the disks of the nodes." />
      {cluster && <BackupState overview={cluster} />}
      {data ? <Failure error={error} /> : <Pending error={error} />}
      {data?.archived?.error && <p class="failure">{visible(data.archived.error)}</p>}
      {data?.archived?.url && (
        <Section title="Topics">
          <Table label="Topics with a backup" columns={topicColumns} rows={newestOfTopics(items(data.archived.snapshots))} rowKey={(s) => s.group} search={(s) => s.group} empty="There are no backups yet." />
        </Section>
      )}
      {data?.archived?.url && <PointsInTime />}
      {data && (
        <Section title={`Checkpoints on node ${cluster?.node ?? ""}`} aside={<TakeSnapshots label="Write checkpoints" onDone={reload} />}>
          <Table label="Checkpoints on this node" columns={localColumns(reload)} rows={data.snapshots} rowKey={(s) => s.group} search={(s) => s.group} empty="There are no checkpoints yet." />
        </Section>
      )}
    </>
  );
}
