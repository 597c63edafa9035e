import { useState } from "preact/hooks";
import { topicLink } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { command, count, counted, duration, visible } from "../format";
import { Terms } from "../manual";
import { Badge, type Column, Command, LoadState, Section, Table } from "../parts";
import type { Mirror, MirrorPartition, MirrorTopic } from "../types";
import { type Choose, MirrorQuestion, TopicButtons, type Wish } from "./mirror-actions";
import { Checklist } from "./mirror-check";
import { behind, Groups, mirrorPath, Notes, Problems, State, Ways } from "./mirror-parts";

export function MirrorTopicPage(props: { mirror: string; topic: string }) {
  const { data, error, at, reload } = useLoaded<Mirror>(withQuery<"GetMirror">(mirrorPath(props.mirror), { topic: props.topic, details: true }), 5);
  const [wish, choose] = useState<Wish>();
  const topic = items(data?.topics)[0];
  return (
    <>
      <p>
        <a href="#/mirrors">All mirrors</a>
      </p>
      <h1>
        {visible(props.topic)} in the mirror {visible(props.mirror)}
      </h1>
      <LoadState loaded={{ data, error, at }} />
      {data && topic && <TopicView mirror={data} topic={topic} choose={choose} />}
      {topic && <Terms in={["cutover", "rollback copy"]} />}
      {wish && <MirrorQuestion wish={wish} close={() => choose(undefined)} onDone={reload} />}
    </>
  );
}

/** The offsets of the source that are known to be missing here. */
const lag = (p: MirrorPartition): number => Math.max(0, p.source_end - Math.max(p.end, p.source_start));

function PartitionNote({ partition: p }: { partition: MirrorPartition }) {
  const state = p.switched ? "switched" : p.in_step ? "caught up" : "not caught up";
  return (
    <div>
      <Badge tone={p.switched || p.in_step ? "good" : "warning"}>{state}</Badge> {p.open_transaction && <Badge tone="plain">open transaction</Badge>} {visible(p.problem ?? "")}
    </div>
  );
}

const partitionColumns: Column<MirrorPartition>[] = [
  { title: "Partition", cell: (p) => p.partition, order: (p) => p.partition },
  { title: "Leader", cell: (p) => (p.node > 0 ? `node ${p.node}` : "–"), order: (p) => p.node },
  { title: "Copied to", cell: (p) => (p.node > 0 || p.switched ? count(p.end) : "unknown"), order: (p) => p.end, number: true },
  { title: "End in the source", cell: (p) => (p.source_end < 0 ? "unknown" : count(p.source_end)), order: (p) => p.source_end, number: true },
  { title: "Seen", cell: (p) => (p.switched || p.heard_seconds < 0 ? "–" : `${duration(p.heard_seconds)} ago`), order: (p) => p.heard_seconds, number: true },
  { title: "Lag", cell: (p) => (p.switched || p.source_end < 0 ? "–" : count(lag(p))), order: lag, number: true },
  { title: "State", cell: (p) => <PartitionNote partition={p} />, order: (p) => Number(!!p.switched || p.in_step), width: "name" },
];

function TopicView({ mirror, topic: t, choose }: { mirror: Mirror; topic: MirrorTopic; choose: Choose }) {
  const live = !["promoted", "failed over", "reverting", "reverted"].includes(t.state);
  return (
    <div class="mirror">
      <Problems mirror={mirror} />
      <Section title="Copy" aside={<TopicButtons mirror={mirror.name} topic={t} choose={choose} />}>
        <p class="facts">
          <State state={t.state} /> {live && `The lag is ${counted(t.lag_records, "record")} and ${behind(t)}. `}
          <a href={topicLink(t.topic)}>Show the records</a>
        </p>
        <Notes mirror={mirror.name} topic={t} />
        {t.way_back?.step === "copying" && <Ways mirror={mirror.name} topic={t.topic} ways={["revert"]} />}
        {live && !t.reason && (
          <details>
            <summary>Commands that fail over or copy again</summary>
            <Ways mirror={mirror.name} topic={t.topic} ways={["failover", "recopy"]} />
          </details>
        )}
      </Section>
      {t.late_records > 0 && <LateRecords mirror={mirror} topic={t} />}
      {t.state !== "failed over" && t.state !== "reverted" && (
        <Section title="Migration">
          <Checklist mirror={mirror.name} topic={t.topic} states={t.state} />
        </Section>
      )}
      <Section title="Partitions">
        <Table label="Partitions" columns={partitionColumns} rows={t.details ?? []} rowKey={(p) => p.partition} empty="There are no partitions." />
      </Section>
      <Section title="Consumer groups">
        <Groups label="Consumer groups" groups={items(mirror.groups).filter((g) => items(g.topics).includes(t.topic))} />
      </Section>
    </div>
  );
}

const lateFrom = (p: MirrorPartition): number => p.late_from ?? p.end;

function LateRecords({ mirror, topic: t }: { mirror: Mirror; topic: MirrorTopic }) {
  const source = ["--bootstrap", items(mirror.from)[0] ?? "", "--client", mirror.login ? `${mirror.name}.properties` : "/dev/null"];
  const read = (p: MirrorPartition): string => command(["consume"], [t.topic], [...source, "--partition", String(p.partition), "--offset", String(lateFrom(p)), "--exit-at-end"]);
  const columns: Column<MirrorPartition>[] = [
    { title: "Partition", cell: (p) => p.partition },
    { title: "Records", cell: (p) => count(p.source_end - lateFrom(p)), number: true },
    { title: "Command", cell: (p) => <Command line={read(p)} />, width: "rest" },
  ];
  return (
    <Section title="Late records">
      <p>The source has these records beyond the cutover. They are never copied. The commands read them there. Their --client names the client properties file for the source, or /dev/null if it needs none.</p>
      <Table label="Late records" columns={columns} rows={(t.details ?? []).filter((p) => p.source_end > lateFrom(p))} rowKey={(p) => p.partition} empty="" />
    </Section>
  );
}
