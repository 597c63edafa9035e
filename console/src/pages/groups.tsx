import { useMemo } from "preact/hooks";
import { groupLink } from "../address";
import { items, useLoaded } from "../api";
import { useCommand, useListGap } from "../cluster";
import { count, sum, visible } from "../format";
import { Trend, growth, lagColumn, timeLagColumn, useLagHistory, valuesOf } from "../lag";
import { Badge, type Column, Empty, LoadState, PageHeading, Table } from "../parts";
import { Hidden } from "../permissions";
import type { DeadLetterCounts, Group, GroupKind, GroupList, LagHistory } from "../types";
import { BlockedDeadLettersBadge, DeadLetterBadge, useBlockedDeadLetters, useDeadLetterCounts } from "./dead-letters";
import { State } from "./group";
import { StuckBadge } from "./group-stuck";
import { AffectedBadge } from "./problems";

const kinds: Record<GroupKind, string> = { classic: "Classic", consumer: "Consumer", share: "Share", streams: "Streams" };

/** Other programs than consumers use classic groups, too. Kafka Connect is one. */
const protocolOf = (g: Group) => (g.kind === "classic" && !["", "consumer"].includes(g.protocol_type) ? ` (${visible(g.protocol_type)})` : "");

const kindOf = (g: Group) => (g.redrive_state ? "Redrive state" : (kinds[g.kind] ?? g.kind) + protocolOf(g));

/** A group without members stands still, too, but that may be intended. */
const toneOf = (g: Group) => (g.stuck && g.stuck.cause !== "no_members" ? "bad" : undefined);

const Name = ({ group: g, deadLetters }: { group: Group; deadLetters?: DeadLetterCounts }) => (
  <>
    <a href={groupLink(g.group)}>{visible(g.group) || "(empty name)"}</a>{" "}
    <StuckBadge group={g} />
    {!!g.beyond_end && <Badge tone="bad">beyond the end</Badge>}
    <BlockedDeadLettersBadge group={g.group} /> <DeadLetterBadge group={g.group} counts={deadLetters} />
  </>
);

const shownTopics = 3;

/** The topics with the highest lag. The lag of a single one is that of the group. */
function Topics({ group: g }: { group: Group }) {
  if (!g.topics) return <>{g.members === undefined ? "unknown" : "–"}</>;
  const topics = [...g.topics].sort((a, b) => (b.lag ?? Number.MAX_VALUE) - (a.lag ?? Number.MAX_VALUE));
  return (
    <div>
      {topics.slice(0, shownTopics).map((t) => (
        <div key={t.topic}>
          {visible(t.topic)} {topics.length > 1 && <span class="quiet">lag {sum(t.lag, t.lag_is_partial)}</span>} <AffectedBadge topic={t.topic} />
        </div>
      ))}
      {topics.length > shownTopics && <div class="quiet">and {count(topics.length - shownTopics)} more</div>}
    </div>
  );
}

const columnsOf = (history?: LagHistory, deadLetters?: DeadLetterCounts): Column<Group>[] => [
  { title: "Group", cell: (g) => <Name group={g} deadLetters={deadLetters} />, order: (g) => g.group, width: "name" },
  { title: "State", cell: (g) => <State state={g.state} />, order: (g) => g.state },
  lagColumn<Group>(),
  timeLagColumn<Group>(),
  { title: "Last 5 minutes", cell: (g) => <Trend values={valuesOf(history, g.group)} tone={toneOf(g)} />, order: (g) => -growth(valuesOf(history, g.group)) },
  { title: "Members", cell: (g) => sum(g.members), order: (g) => g.members ?? -1, number: true },
  { title: "Topics", cell: (g) => <Topics group={g} />, width: "name" },
  { title: "Kind", cell: (g) => <span class="quiet">{kindOf(g)}</span>, order: kindOf },
];

function NoGroups({ restricted }: { restricted?: boolean }) {
  const command = useCommand();
  if (restricted) return <Hidden icon="group" title="There is no consumer group that you may see" noun="consumer group" />;
  return (
    <Empty icon="group" title="There are no consumer groups" command={command(["consume"], ["my-topic"], ["--group", "my-group"])}>
      A consumer creates its group when it connects. This command reads a topic as a member of a new group.
    </Empty>
  );
}

export function GroupsPage() {
  const { data, error, at } = useLoaded<GroupList>("/v1/groups?lag=true", 15);
  const gap = useListGap("__consumer_offsets", data?.error);
  const history = useLagHistory().data;
  const deadLetters = useDeadLetterCounts();
  const blocked = useBlockedDeadLetters().map((p) => p.consumer_group);
  const columns = useMemo(() => columnsOf(history, deadLetters), [history, deadLetters]);
  const rows = useMemo(() => {
    // The list shows its first rows only, so the marked groups come first.
    const marked = new Set(items(deadLetters?.groups).flatMap((n) => (n.pending > 0 ? [n.group] : [])));
    const rank = (g: Group) => (toneOf(g) || blocked.includes(g.group) ? 0 : marked.has(g.group) ? 1 : 2);
    return data && [...data.groups].sort((a, b) => rank(a) - rank(b));
  }, [data, deadLetters, JSON.stringify(blocked)]);
  return (
    <>
      <PageHeading title="Consumer groups" count={rows?.length} noun="group" />
      <LoadState loaded={{ data, error, at }} />
      {gap && <p class="failure">{visible(gap)}</p>}
      {rows && (rows.length > 0 || !gap) && (
        <section>
          <Table label="Consumer groups" columns={columns} rows={rows} rowKey={(g) => g.group} firstRows={30} rowLink={(g) => groupLink(g.group)} rowTone={toneOf} search={(g) => g.group} tools={rows.length > 0} empty={<NoGroups restricted={data?.restricted} />} />
        </section>
      )}
    </>
  );
}
