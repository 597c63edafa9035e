import { visible } from "./format";

const manualPath = /(docs\/[a-z0-9/-]+\.md(?:#[a-z0-9-]+)?)/;

/** A link into the manual, which the node serves. Its title is the heading or the page that the path names. */
export function ManualLink({ path, label = "" }: { path: string; label?: string }) {
  const name = path.replace(/\.md$/, "").replace(/.*[/#]/, "").replaceAll("-", " ").replace("raft", "Raft");
  return <a href={path} target="_blank" children={label + name.replace(/^./, (c) => c.toUpperCase())} />;
}

/** A text of a node, with links in place of the paths of the manual. shown makes the rest safe to read. */
export const Linked = ({ text, shown = visible }: { text: string; shown?: (text: string) => string }) => (
  <>{text.split(manualPath).map((part, i) => (i % 2 ? <ManualLink key={i} path={part} /> : shown(part)))}</>
);

/** The words that a user of Kafka does not know, with the meanings of docs/internals/glossary.md and the manual. */
const glossary = [
  {
    term: "Witness",
    used: /witness/i,
    meaning: "The further voter of a partition with an even replication factor. It keeps only the newest records, " +
      "so it is not a copy.",
    path: "docs/operate/sizing.md#two-or-three-replicas",
  },
  {
    term: "Snapshot",
    used: /\bsnapshots?\b(?!\.\w)/i,
    meaning: "The state that a replica sends to one that is new, was down for long, or has lost its disk.",
    path: "docs/reference/placement.md#replica-transfers",
  },
  {
    term: "Backfill",
    used: /backfill/i,
    meaning: "A replica fetches the old records that it lacks. Until then it is incomplete: it votes and stores new " +
      "records, but is not a copy.",
    path: "docs/reference/node-recovery.md#incomplete-replicas",
  },
  {
    term: "Checkpoint",
    used: /checkpoint/i,
    meaning: "The state of a replica on its own disk, at an index of its Raft log. A restart replays only the later " +
      "writes. It is not a backup.",
    path: "docs/start/how-it-works.md#a-restart",
  },
  {
    term: "Recovery point",
    used: /recovery point/i,
    meaning: "A time at which all nodes have captured their partitions for the object store. You can restore the " +
      "state of that time.",
    path: "docs/operate/backups.md#point-in-time-recovery",
  },
  {
    term: "Drill",
    used: /\bdrill/i,
    meaning: "A trial restore that checks the backup, and leaves the cluster as it is.",
    path: "docs/operate/backups.md#run-a-restore-drill",
  },
  {
    term: "Drain",
    used: /\bdrain/i,
    meaning: "A draining node gives its replicas and leaderships to the others. Without any, it is drained.",
    path: "docs/operate/maintenance.md#drain-a-node",
  },
  {
    term: "Maintenance",
    used: /in maintenance/i,
    meaning: "An operator keeps the leaderships away from the node. Its replicas stay.",
    path: "docs/operate/maintenance.md#maintenance-mode",
  },
  {
    term: "Degraded",
    used: /degraded|demoted/i,
    meaning: "The node runs, but its disk, network or process is slow. A demoted one has given up its leaderships.",
    path: "docs/operate/monitoring.md#degraded-nodes",
  },
  {
    term: "Isolated",
    used: /isolated/i,
    meaning: "The node runs, but reaches no other node.",
    path: "docs/reference/health.md#network-partitions",
  },
  {
    term: "Internal",
    used: /internal replica/i,
    meaning: "A replica of the cluster's metadata, of consumer offsets or of transactions.",
    path: "docs/reference/placement.md#replicas-of-internal-state",
  },
  {
    term: "Offsets",
    used: /number of offsets/i,
    meaning: "The distance from the first offset to the end. After compaction or transactions, there are fewer " +
      "records.",
  },
  {
    term: "Cutover",
    used: /cutover/i,
    meaning: "From then on, a mirrored partition takes the writes of clients.",
    path: "docs/reference/mirrors.md",
  },
  {
    term: "Rollback copy",
    used: /rollback copy/i,
    meaning: "The copy of a promoted topic's new records and offsets to its source.",
    path: "docs/reference/mirrors.md",
  },
];

/** Explains the terms that occur in the texts. It stands below the part of a page that shows them. */
export function Terms(props: { in: unknown[] }) {
  const text = props.in.filter((one) => typeof one === "string").join("\n");
  const terms = glossary.filter(({ used }) => used.test(text));
  if (terms.length === 0) return null;
  return (
    <ul class="terms quiet small" aria-label="Terms">
      {terms.map(({ term, meaning, path }) => (
        <li key={term}>
          <dfn>{term}:</dfn> {meaning} {path && <ManualLink path={path} />}
        </li>
      ))}
    </ul>
  );
}
