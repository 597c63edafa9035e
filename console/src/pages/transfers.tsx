import { useContext } from "preact/hooks";
import { Action } from "../action";
import { topicLink } from "../address";
import { items, useLoaded } from "../api";
import { Cluster, useCommand } from "../cluster";
import { bytes, count, counted, duration, rate, visible } from "../format";
import { Badge, type Column, Failure, Meter, PageHeading, Pending, Section, Table } from "../parts";
import type { Blocked, Change, Move, MoveProgress, Moves, NodeOverview, Overview, Plan, Rebalance, ReplicaBackfill, Transfer } from "../types";
import { failedFirst, firstNodeColumns, nodeTone } from "./nodes";

const transferColumns: Column<Transfer>[] = [
  { title: "Partition", cell: (t) => visible(t.group), width: "name" },
  { title: "To", cell: (t) => `node ${t.target_node}` },
  { title: "From", cell: (t) => t.from?.map((f) => f.source).join(", ") || `node ${t.source_node}` },
  { title: "Progress", cell: (t) => <Progress done={t.bytes_done} total={t.bytes_total} /> },
  { title: "Rate", cell: (t) => rate(t.bytes_per_second), number: true },
  { title: "Time left", cell: (t) => (t.seconds_left > 0 ? duration(t.seconds_left) : "–"), number: true },
];

const backfillColumns: Column<ReplicaBackfill>[] = [
  { title: "Partition", cell: (b) => <a href={`${topicLink(b.topic)}/partitions`}>{visible(`${b.topic}-${b.partition}`)}</a>, width: "name" },
  { title: "To", cell: (b) => `node ${b.node}` },
  { title: "Remaining", cell: (b) => bytes(b.missing_bytes ?? -1), number: true },
];

function Progress(props: { done: number; total: number }) {
  const text = `${bytes(props.done)} of ${bytes(props.total)}`;
  return (
    <span class="measure">
      <Meter value={props.done} max={props.total} label={text} /> <span aria-hidden="true">{text}</span>
    </span>
  );
}

function NodeReturn({ node: { node, state, return: r, backfill } }: { node: NodeOverview }) {
  const replicas = r && `${count(r.replicas_done)} of ${counted(r.replicas_total, "replica")}`;
  return (
    <p class="node-return">
      <strong>Node {node}</strong>
      {replicas && (
        <span class="measure">
          <Meter value={r.replicas_done} max={r.replicas_total} label={replicas} /> <span aria-hidden="true">{replicas}</span>
        </span>
      )}
      {r && r.bytes_total > 0 && <Progress done={r.bytes_done} total={r.bytes_total} />}
      {backfill && <Badge tone="warning">{`${state === "up" ? "backfills" : "has yet to backfill"} ${counted(backfill.replicas, "replica")}`}</Badge>}
      {r && r.seconds_left > 0 && <Badge tone="plain">{`about ${duration(r.seconds_left)} left`}</Badge>}
      {!!r?.stalled_seconds && <Badge tone="warning">{`no progress for ${duration(r.stalled_seconds)}`}</Badge>}
    </p>
  );
}

const returningNodes = (overview: Overview) => items(overview.nodes).filter((n) => n.return || n.backfill);

export const isRecovering = (overview: Overview) => overview.returning.replicas > 0 || items(overview.returning.transfers).length > 0 || returningNodes(overview).length > 0;

/** The running snapshots may be a small part of a rejoin. So their sum appears only if no node reports its own. */
export function Recovery({ overview }: { overview: Overview }) {
  const [r, nodes, backfills] = [overview.returning, returningNodes(overview), items(overview.backfills)];
  const incomplete = nodes.reduce((all, n) => all + (n.backfill?.replicas ?? 0), 0);
  return (
    <Section title="Replica recovery">
      {nodes.map((n) => (
        <NodeReturn key={n.node} node={n} />
      ))}
      {nodes.length === 0 && isRecovering(overview) && (
        <p>
          {counted(r.replicas, "replica")}: {bytes(r.bytes_done)} of {bytes(r.bytes_total)}, {rate(r.bytes_per_second)}
          {r.seconds_left > 0 && `, ${duration(r.seconds_left)} left`}
        </p>
      )}
      {items(r.transfers).length > 0 && <h3 class="recovery">Snapshots</h3>}
      <Table label="Snapshots" columns={transferColumns} rows={items(r.transfers)} rowKey={(t) => `${t.group}>${t.target_node}`} empty={isRecovering(overview) ? null : "No node reports a snapshot transfer or a backfill."} />
      {backfills.length > 0 && <h3 class="recovery">Backfills{incomplete > backfills.length && `: ${count(backfills.length)} of ${count(incomplete)} shown`}</h3>}
      <Table label="Backfills" columns={backfillColumns} rows={backfills} rowKey={(b) => `${b.topic}/${b.partition}>${b.node}`} empty={null} />
    </Section>
  );
}

const place = (nodes: number[] | null, witness?: number) => items(nodes).join(", ") + (witness ? ` (witness ${witness})` : "");

const moveColumns: Column<MoveProgress>[] = [
  { title: "Partition", cell: (m) => visible(m.group), order: (m) => m.group, width: "name" },
  { title: "From nodes", cell: (m) => place(m.from_nodes, m.from_witness) },
  { title: "To nodes", cell: (m) => place(m.to_nodes, m.to_witness) },
  { title: "Progress", cell: (m) => <Progress done={m.bytes_done} total={m.bytes_total} /> },
  {
    title: "Waits for",
    cell: (m) => (
      <>
        {m.stalled && <Badge tone="bad">stalled</Badge>} {visible(m.waits_for)}
      </>
    ),
  },
];

export function TransfersPage() {
  const cluster = useContext(Cluster);
  const { data, error, reload } = useLoaded<Moves>("/v1/cluster/moves", 5);
  if (!data) return <Pending error={error} />;
  return (
    <>
      <PageHeading title="Transfers" about="Snapshots, backfills and reassignments of replicas." actions={<RebalanceAction onDone={reload} />} />
      <Failure error={error} />
      {cluster && <Recovery overview={cluster} />}
      <Section title="Reassignments">
        <Table label="Moves" columns={moveColumns} rows={data.moves} rowKey={(m) => m.group} search={(m) => m.group} empty="No replica moves." />
      </Section>
      <Section title="Nodes">
        <Table label="Nodes" columns={nodeColumns(data, reload)} rows={failedFirst(cluster?.nodes)} rowKey={(n) => n.node} rowTone={nodeTone} empty="The nodes are not known yet." />
      </Section>
    </>
  );
}

const nodeColumns = (moves: Moves, onDone: () => void): Column<NodeOverview>[] => [
  ...firstNodeColumns,
  { title: "Drain progress", cell: (n) => <DrainState node={n} moves={moves} /> },
  { title: "Action", cell: (n) => <DrainAction node={n.node} cancel={items(moves.draining).some((d) => d.node === n.node)} onDone={onDone} /> },
];

function DrainState(props: { node: NodeOverview; moves: Moves }) {
  const draining = items(props.moves.draining).find((d) => d.node === props.node.node);
  if (!draining) return <>–</>;
  if (draining.replicas + draining.leaders === 0) return <Badge tone="good">drained</Badge>;
  return (
    <>
      <Badge tone="warning">{counted(draining.replicas, "replica")} to move</Badge>
      <BlockedList blocked={items(draining.blocked)} />
    </>
  );
}

function DrainAction(props: { node: number; cancel: boolean; onDone: () => void }) {
  const { node, cancel } = props;
  const command = useCommand();
  return (
    <Action<Plan>
      needs={{ operation: "DrainNode" }}
      label={cancel ? "Stop draining" : "Drain"}
      title={cancel ? `Stop draining node ${node}?` : `Drain node ${node}?`}
      text={cancel ? "The node keeps the replicas that it still has, and gets new ones again." : "All replicas and leaderships move to other nodes. The node gets no new ones."}
      path={`/v1/cluster/nodes/${node}/drain${cancel ? "?cancel=true" : ""}`}
      command={command(["cluster", "drain"], [`${node}`], cancel ? ["--cancel"] : [])}
      preview={(plan) => <PlanPreview plan={plan} />}
      done={cancel ? "The node keeps its replicas." : "The replicas begin to move."}
      onDone={props.onDone}
    />
  );
}

const changeColumns: Column<Change>[] = [
  { title: "Partition", cell: (c) => visible(c.group), width: "name" },
  { title: "From nodes", cell: (c) => place(c.from_nodes, c.from_witness) },
  { title: "To nodes", cell: (c) => place(c.to_nodes, c.to_witness) },
  { title: "Data", cell: (c) => bytes(c.bytes), number: true },
];

const PlanPreview = ({ plan }: { plan: Plan }) => (
  <>
    {items(plan.changes).some((c) => items(c.to_nodes).length === 2 && !c.to_witness) && (
      <p>
        <strong>Some partitions will have two replicas and no witness.</strong> They stop when one of their nodes does.
      </p>
    )}
    <Table label="Planned changes" columns={changeColumns} rows={plan.changes} rowKey={(c) => c.group} empty="No replica moves." />
    <BlockedList blocked={items(plan.blocked)} />
  </>
);

/** Partitions that cannot move. Those with the same reason share a line. */
function BlockedList(props: { blocked: Blocked[] }) {
  const reasons = new Map<string, string[]>();
  for (const { group, reason } of props.blocked) reasons.set(reason, [...(reasons.get(reason) ?? []), group]);
  return (
    <ul class="blocked">
      {[...reasons].slice(0, 20).map(([reason, groups]) => (
        <li key={reason}>
          <strong>{counted(groups.length, "partition")} cannot move.</strong> {visible(reason)}.{" "}
          <span class="quiet">
            {groups.slice(0, 5).map(visible).join(", ")}
            {groups.length > 5 && ` and ${groups.length - 5} more`}
          </span>
        </li>
      ))}
    </ul>
  );
}

function RebalanceAction(props: { onDone: () => void }) {
  const command = useCommand();
  return (
    <Action<Rebalance>
      needs={{ operation: "Rebalance" }}
      label="Rebalance"
      title="Spread replicas and leaderships evenly?"
      text="Each replica serves until its successor on the other node has caught up."
      path="/v1/cluster/rebalance"
      command={command(["cluster", "rebalance"])}
      preview={(plan) => <RebalancePreview plan={plan} />}
      done="The first replicas move."
      onDone={props.onDone}
    />
  );
}

const plannedColumns: Column<Move>[] = [
  { title: "Partition", cell: (m) => visible(m.group) + (m.witness ? " (witness)" : ""), width: "name" },
  { title: "From", cell: (m) => (m.from_node ? `node ${m.from_node}` : "–") },
  { title: "To", cell: (m) => (m.to_node ? `node ${m.to_node}` : "–") },
  { title: "Data", cell: (m) => bytes(m.bytes), number: true },
];

const RebalancePreview = ({ plan }: { plan: Rebalance }) => (
  <>
    <Table label="Planned moves" columns={plannedColumns} rows={plan.planned} rowKey={(m) => `${m.group}/${m.from_node}>${m.to_node}`} empty="All nodes have equally many replicas." />
    {(plan.leaders?.length ?? 0) > 0 && <p>{counted(plan.leaders?.length ?? 0, "partition")} will get another leader.</p>}
    {items(plan.unreachable_nodes).length > 0 && <p>These nodes do not answer and are left out: {items(plan.unreachable_nodes).join(", ")}.</p>}
  </>
);
