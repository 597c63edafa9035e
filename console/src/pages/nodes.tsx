import { useContext } from "preact/hooks";
import { items } from "../api";
import { Cluster } from "../cluster";
import { capitalized, count, since, visible, withInternal } from "../format";
import { Linked, Terms } from "../manual";
import { Badge, type Column, type Tone } from "../parts";
import type { NodeOverview, NodeState } from "../types";

const states: Record<NodeState, Tone> = { up: "good", starting: "warning", unreachable: "bad", unknown: "warning" };

/** The figures of a node that does not report them are 0 in the overview. */
export const reports = (n: NodeOverview) => n.state === "up" || n.state === "starting";

export const nodeTone = (n: NodeOverview) => (n.state === "unreachable" || n.isolated ? "bad" : undefined);

/** 0 is a failed node, and 3 one with nothing to report. */
function rank(n: NodeOverview): number {
  if (nodeTone(n) || n.disk?.state === "full") return 0;
  if (n.state !== "up" || n.sickness || n.disk?.state === "nearly-full") return 1;
  return n.backfill || n.return || n.draining || n.maintenance ? 2 : 3;
}

export const isWell = (n: NodeOverview) => rank(n) === 3;

export const failedFirst = (nodes?: NodeOverview[] | null) => [...items(nodes)].sort((a, b) => rank(a) - rank(b));

const figureColumn = (title: string, figure: (n: NodeOverview) => number): Column<NodeOverview> => ({
  title,
  cell: (n) => (reports(n) ? count(figure(n)) : "unknown"),
  order: (n) => (reports(n) ? figure(n) : -1),
  number: true,
});

function replicasOf(n: NodeOverview): string {
  if (!reports(n)) return "unknown";
  const witnesses = n.witnesses === 1 ? "1 is a witness" : `${count(n.witnesses ?? 0)} are witnesses`;
  return withInternal(n.replicas, n.internal_replicas) + (n.witnesses ? ` (${witnesses})` : "");
}

const termsOf = (n: NodeOverview) => [
  n.witnesses && "witness",
  n.internal_replicas && "internal replica",
  n.backfill && "backfill",
  n.draining && "drain",
  n.maintenance && "in maintenance",
  n.sickness && "degraded",
  n.isolated && "isolated",
];

/** Explains the words in a table of nodes. */
export const NodeTerms = (props: { nodes?: NodeOverview[] | null; also?: string }) => (
  <Terms in={[...items(props.nodes).flatMap(termsOf), props.also]} />
);

/** Each table of nodes begins with these columns. */
export const firstNodeColumns: Column<NodeOverview>[] = [
  { title: "Node", cell: (n) => <strong>Node {n.node}</strong>, order: (n) => n.node, width: "name" },
  { title: "State", cell: (n) => <NodeBadge node={n} />, order: (n) => n.state, width: "name" },
  figureColumn("Leaders", (n) => n.leaders),
  { ...figureColumn("Replicas", (n) => n.replicas), cell: replicasOf },
];

function NodeBadge({ node }: { node: NodeOverview }) {
  const [tone, name]: [Tone, string] = node.isolated ? ["bad", "isolated"] : [states[node.state] ?? "warning", node.state];
  const now = useContext(Cluster)?.time;
  return (
    <>
      <Badge tone={tone}>{name}</Badge> {node.since && now && <span class="since">{since(node.since, new Date(now))}</span>}{" "}
      {node.draining && (node.drained ? <Badge tone="info">drained</Badge> : <Badge tone="warning">draining</Badge>)}{" "}
      {node.backfill && <Badge tone="warning">{node.state === "up" ? "backfilling" : "incomplete"}</Badge>}{" "}
      {node.maintenance && <Badge tone="info">in maintenance</Badge>} <DegradationBadge node={node} />
      {node.reason && <div class="quiet"><Linked text={capitalized(node.reason)} /></div>}
    </>
  );
}

function DegradationBadge({ node: { sickness } }: { node: NodeOverview }) {
  if (!sickness) return null;
  if (sickness.recovery_seconds) return <Badge tone="info">recovering</Badge>;
  return (
    <>
      {sickness.demoted ? <Badge tone="bad">demoted</Badge> : <Badge tone="warning">degraded</Badge>}
      <div class="quiet">{visible(sickness.text)}</div>
    </>
  );
}
