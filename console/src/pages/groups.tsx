import { groupLink } from "../address";
import { useLoaded } from "../api";
import { count, counted, visible } from "../format";
import { Trend, growth, useLagHistory, valuesOf } from "../lag";
import { type Column, Failure, Pending, Section, Table } from "../parts";
import type { Group, GroupList } from "../types";
import { State } from "./group";

const groupColumns = (past: (group: string) => (number | null)[]): Column<Group>[] => [
  { title: "Group", cell: (g) => <a href={groupLink(g.group)}>{visible(g.group) || "(empty name)"}</a>, order: (g) => g.group, width: "name" },
  { title: "State", cell: (g) => <State state={g.state} />, order: (g) => g.state },
  { title: "Lag", cell: (g) => (g.lag === undefined ? "unknown" : count(g.lag)), order: (g) => g.lag ?? -1, number: true },
  { title: "Last 5 minutes", cell: (g) => <Trend values={past(g.group)} />, order: (g) => -growth(past(g.group)) },
  { title: "Kind", cell: (g) => g.kind, order: (g) => g.kind },
  { title: "Type", cell: (g) => visible(g.protocol_type) || "–", order: (g) => g.protocol_type, width: "name" },
  { title: "Coordinator", cell: (g) => `node ${g.coordinator}`, order: (g) => g.coordinator },
];

export function GroupsPage() {
  const { data, error } = useLoaded<GroupList>("/v1/groups?lag=true", 15);
  const history = useLagHistory().data;
  if (!data) return <Pending error={error} />;
  return (
    <>
      <h1>Consumer groups</h1>
      <Failure error={error} />
      {data.error && <p class="failure">{visible(data.error)}</p>}
      <Section title={counted(data.groups.length, "group")}>
        <Table label="Consumer groups" columns={groupColumns((group) => valuesOf(history, group))} rows={data.groups} rowKey={(g) => g.group} search={(g) => g.group} empty="There are no consumer groups. A consumer creates its group when it connects." />
      </Section>
    </>
  );
}
