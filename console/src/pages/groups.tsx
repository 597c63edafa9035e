import { useState } from "preact/hooks";
import { Action } from "../action";
import { items, useLoaded, withQuery } from "../api";
import { useCommand } from "../cluster";
import { count, counted, position, visible } from "../format";
import { LagChart, Trend, growth, useLagHistory, valuesOf } from "../lag";
import { Badge, Check, type Column, Failure, Pending, PositionHelp, Section, Table, type Tone } from "../parts";
import type { Committed, Group, GroupDetail, GroupKind, GroupList, GroupState, Member, ResetOffset, ResetResult } from "../types";
import { DeadLetterList } from "./dead-letters";
import { Jobs, Locks, queueColumns } from "./queue";
import { GroupSettings } from "./settings";
import { topicLink } from "./topics";

export const groupLink = (group: string) => `#/groups/${encodeURIComponent(group)}`;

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

const State = (props: { state: GroupState }) => <Badge tone={tones[props.state] ?? "warning"}>{props.state}</Badge>;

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

const partitionColumns = (shared: boolean): Column<Committed>[] => [
  { title: "Topic", cell: (p) => <a href={topicLink(p.topic)}>{visible(p.topic)}</a>, order: (p) => p.topic, width: "name" },
  { title: "Partition", cell: (p) => p.partition, order: (p) => p.partition },
  { title: shared ? "Start" : "Committed", cell: (p) => offset(p.committed), order: (p) => p.committed, number: true },
  { title: "End", cell: (p) => offset(p.high_watermark), order: (p) => p.high_watermark, number: true },
  { title: "Lag", cell: (p) => offset(p.lag), order: (p) => p.lag, number: true },
  shared
    ? { title: "Members", cell: (p) => count(p.members), order: (p) => p.members, number: true }
    : { title: "Client", cell: (p) => visible(p.client_id ?? "") || "–", width: "name" },
  ...(shared ? queueColumns : []),
];

const kindTexts: Record<GroupKind, string> = {
  classic: "A classic group: a member assigns the partitions.",
  consumer: "A group of the kind consumer: the cluster assigns the partitions.",
  share: "A share group: all records before a start offset are finished. The lag counts those that are not finished.",
  streams: "A Streams group: the cluster assigns the tasks. They are listed by their subtopologies.",
};

const offset = (n: number) => (n < 0 ? "none" : count(n));

export function GroupPage(props: { group: string }) {
  const { data, error, reload } = useLoaded<GroupDetail>(withQuery("/v1/groups/describe", { group: props.group }), 5);
  return (
    <>
      <p>
        <a href="#/groups">All consumer groups</a>
      </p>
      <h1>{visible(props.group)}</h1>
      {data ? <Failure error={error} /> : <Pending error={error} />}
      {data && (
        <>
          <p class="facts">
            <State state={data.state} /> {counted(items(data.members).length, "member")}, lag {offset(data.lag)}, coordinator: node {data.coordinator}
          </p>
          <p class="facts quiet">
            {kindTexts[data.kind]} {data.protocol && `Assignor: ${visible(data.protocol)}.`}{" "}
            {data.epochs && `Group epoch: ${data.epochs.group}. Target epoch: ${data.epochs.target}.`}
          </p>
          {items(data.problems).map((problem) => (
            <p key={problem} class="failure" role="alert">
              {visible(problem)}
            </p>
          ))}
          {data.kind === "share" && <Jobs group={data} />}
          <LagChart group={data.group} />
          <Section title="Partitions">
            <Table label="Partitions" columns={partitionColumns(data.kind === "share")} rows={data.partitions} rowKey={(p) => `${p.topic}/${p.partition}`} search={(p) => p.topic} empty={`The group has no ${data.kind === "share" ? "start" : "committed"} offsets.`} />
          </Section>
          {data.kind === "share" && <Locks group={data} />}
          <Section title="Members">
            <Table label="Members" columns={memberColumns(data.kind)} rows={data.members} rowKey={(m) => m.member} empty="No consumer is connected." />
          </Section>
          {data.kind === "share" && <DeadLetterList group={data.group} onDone={reload} />}
          <ResetForm group={data} onDone={reload} />
          {data.kind !== "classic" && <GroupSettings group={data.group} kind={data.kind} />}
        </>
      )}
    </>
  );
}

function ResetForm(props: { group: GroupDetail; onDone: () => void }) {
  const { group, kind, partitions, members } = props.group;
  const topics = [...new Set(items(partitions).map((p) => p.topic))];
  const [chosen, setTopic] = useState("");
  const [all, setAll] = useState(false);
  const [typed, setTo] = useState("earliest");
  const to = position(typed);
  const command = useCommand();
  const topic = chosen || topics[0] || "";
  return (
    <Section title="Reset the offsets">
      {items(members).length > 0 && <p>The group has members. Stop its consumers first.</p>}
      <form class="fields" onSubmit={(e) => e.preventDefault()}>
        <Check label="All topics" value={all} set={setAll} />
        <label>
          Topic
          <input list="topics" disabled={all} value={all ? "" : topic} onInput={(e) => setTopic(e.currentTarget.value)} />
          <datalist id="topics">
            {topics.map((name) => (
              <option key={name} value={name} />
            ))}
          </datalist>
        </label>
        <label>
          To
          <input list="places" value={typed} onInput={(e) => setTo(e.currentTarget.value)} aria-describedby="to-help" />
          <datalist id="places">
            <option value="earliest" />
            <option value="latest" />
            <option value="2h" />
          </datalist>
        </label>
        <Action<ResetResult>
          label="Reset"
          disabled={items(members).length > 0 || (!all && !topic) || !to}
          title={`Reset ${visible(group)} on ${all ? "all its topics" : visible(topic)}?`}
          text={kind === "share" ? "The group will deliver all records from the new offsets on, also those that it has finished." : kind === "streams" ? "The application will continue at the new offsets. Its state stores and internal topics keep their records." : "The consumers of the group will continue at the new offsets."}
          path={all ? withQuery("/v1/groups/reset-all", { group, to }) : withQuery("/v1/groups/reset", { group, topic, to })}
          command={command(["group", "reset"], [group], [...(all ? ["--all-topics"] : ["--topic", topic]), "--to", to])}
          preview={(plan) => <Preview plan={plan} />}
          done="The offsets are reset."
          onDone={props.onDone}
        />
        <PositionHelp id="to-help" field="To" />
      </form>
    </Section>
  );
}

const resetColumns: Column<ResetOffset>[] = [
  { title: "Topic", cell: (p) => visible(p.topic), width: "name" },
  { title: "Partition", cell: (p) => p.partition },
  { title: "Now", cell: (p) => offset(p.before), number: true },
  { title: "New", cell: (p) => <strong>{offset(p.after)}</strong>, number: true },
  { title: "Records to read", cell: (p) => count(Math.max(0, p.high_watermark - p.after)), number: true },
];

const Preview = ({ plan }: { plan: ResetResult }) => (
  <Table label="New offsets" columns={resetColumns} rows={plan.partitions} rowKey={(p) => `${p.topic}/${p.partition}`} empty="Nothing changes." />
);
