import { useState } from "preact/hooks";
import { items, useLoaded } from "../api";
import { useCommand } from "../cluster";
import { count, counted, rate, visible } from "../format";
import { Terms } from "../manual";
import { Badge, type Column, Command, Empty, LoadState, PageHeading, Pending, Section, Table } from "../parts";
import type { Mirror, MirrorList, MirrorState, MirrorTopic, SkippedTopic } from "../types";
import { type Choose, MirrorButtons, MirrorQuestion, TopicButtons, type Wish } from "./mirror-actions";
import { Checklist } from "./mirror-check";
import { behind, copyLink, Groups, Notes, notesOf, Problems, State, tones } from "./mirror-parts";

/** The states that need a look come first. */
const mirrorStates = Object.keys(tones) as MirrorState[];

export function MirrorsPage() {
  const { data, error, at, reload } = useLoaded<MirrorList>("/v1/mirrors", 5);
  const [wish, choose] = useState<Wish>();
  const command = useCommand();
  if (!data) return <Pending error={error} />;
  return (
    <>
      <PageHeading title="Mirrors" about="Topics and groups that are copied from another cluster." />
      <LoadState loaded={{ data, error, at }} />
      {items(data.mirrors).length === 0 && (
        <section>
          <Empty icon="mirror" title="There is no mirror" command={command(["mirror", "create"], ["old"], ["--from", "kafka1:9092"])}>
            A mirror copies the topics of another Kafka or Chronik cluster. This command creates one.
          </Empty>
        </section>
      )}
      {items(data.mirrors).map((mirror) => (
        <MirrorView key={mirror.name} mirror={mirror} choose={choose} />
      ))}
      {items(data.mirrors).length > 0 && <Terms in={["cutover", "rollback copy"]} />}
      {wish && <MirrorQuestion wish={wish} close={() => choose(undefined)} onDone={reload} />}
    </>
  );
}

const skippedColumns: Column<SkippedTopic>[] = [
  { title: "Topic", cell: (s) => visible(s.topic), order: (s) => s.topic, width: "name" },
  { title: "Reason", cell: (s) => visible(s.reason), order: (s) => s.reason, width: "name" },
];

function MirrorView({ mirror, choose }: { mirror: Mirror; choose: Choose }) {
  const { groups, skipped = [] } = mirror;
  const name = visible(mirror.name);
  const here = items(groups).filter((g) => g.here).length;
  return (
    <div class="mirror">
      <Section title={name} aside={<MirrorButtons mirror={mirror} choose={choose} />}>
        <Problems mirror={mirror} />
        <Facts mirror={mirror} />
        <Topics mirror={mirror} choose={choose} />
        {skipped.length > 0 && (
          <>
            <h3>{counted(skipped.length, "topic")} that cannot be copied</h3>
            <Table label={`Skipped topics of ${name}`} columns={skippedColumns} rows={skipped} rowKey={(s) => s.topic} search={(s) => `${s.topic} ${s.reason}`} empty="" />
          </>
        )}
        {items(mirror.topics).some((t) => !t.switched) && (
          <>
            <h3>Migration</h3>
            <Checklist mirror={mirror.name} states={mirrorStates.filter((state) => items(mirror.topics).some((t) => t.state === state)).join()} />
          </>
        )}
        <h3>
          Consumer groups: {count(here)} here, {count(items(groups).length - here)} in the source
        </h3>
        <Groups label={`Consumer groups of ${name}`} groups={items(groups)} />
        <OtherCommands mirror={mirror.name} />
      </Section>
    </div>
  );
}

const listed = (names: string[]): string => visible(names.join(", "));

const Facts = ({ mirror: m }: { mirror: Mirror }) => (
  <dl>
    <dt>Source</dt>
    <dd>{listed(items(m.from))}</dd>
    <dt>Software</dt>
    <dd>{visible(m.software ?? "") || "unknown"}</dd>
    <dt>Selected topics</dt>
    <dd>
      {listed(items(m.include)) || "none"}
      {items(m.exclude).length > 0 && ` without ${listed(items(m.exclude))}`}
    </dd>
    <dt>Rate</dt>
    <dd>
      {rate(m.bytes_per_second)} {m.max_rate > 0 && <span class="quiet">(a first copy gets {rate(m.max_rate)} at most)</span>}
    </dd>
    <dt>Forwarding</dt>
    <dd>{m.forward ? "on: writes to this cluster are sent to the source" : "off"}</dd>
  </dl>
);

const topicColumns = (mirror: string, choose: Choose): Column<MirrorTopic>[] => [
  { title: "Topic", cell: (t) => <a href={copyLink(mirror, t.topic)}>{visible(t.topic)}</a>, order: (t) => t.topic, width: "name" },
  { title: "State", cell: (t) => <State state={t.state} />, order: (t) => mirrorStates.indexOf(t.state) },
  { title: "Partitions", cell: (t) => count(t.partitions), order: (t) => t.partitions, number: true },
  { title: "Lag", cell: (t) => (t.switched ? "–" : count(t.lag_records)), order: (t) => t.lag_records, number: true },
  { title: "Behind", cell: (t) => (t.switched ? "–" : behind(t)), order: (t) => t.lag_seconds, number: true },
  { title: "Note", cell: (t) => <Notes mirror={mirror} topic={t} />, width: "name" },
  { title: "Actions", cell: (t) => <TopicButtons mirror={mirror} topic={t} choose={choose} /> },
];

/** Topics with a note come first, then the others by their state, because a long table shows only its beginning. */
function byUrgency(topics: MirrorTopic[]): MirrorTopic[] {
  const rank = (t: MirrorTopic): number => mirrorStates.indexOf(t.state) + (notesOf(t).length > 0 ? 0 : mirrorStates.length);
  return topics
    .map((topic) => ({ topic, rank: rank(topic) }))
    .sort((a, b) => a.rank - b.rank)
    .map((ranked) => ranked.topic);
}

function Topics({ mirror, choose }: { mirror: Mirror; choose: Choose }) {
  const { name, topics } = mirror;
  const partitions = items(topics).reduce((sum, t) => sum + t.partitions, 0);
  const states = mirrorStates.map((state) => ({ state, n: items(topics).filter((t) => t.state === state).length })).filter(({ n }) => n > 0);
  return (
    <>
      <h3>
        {counted(items(topics).length, "topic")}, {counted(partitions, "partition")}
      </h3>
      <p class="row states">
        {states.map(({ state, n }) => (
          <Badge key={state} tone={tones[state]}>
            {count(n)} {state}
          </Badge>
        ))}
      </p>
      <Table label={`Topics of ${visible(name)}`} columns={topicColumns(name, choose)} rows={byUrgency(items(topics))} rowKey={(t) => t.topic} search={(t) => `${t.topic} ${t.state}`} empty="The mirror copies no topic yet." />
    </>
  );
}

/** These actions can lose records, so they have no button. */
function OtherCommands(props: { mirror: string }) {
  const command = useCommand();
  return (
    <details>
      <summary>Commands that fail over, copy again or delete</summary>
      <p>If the source is lost, this takes all topics over at once. Records that were not copied are missing:</p>
      <Command line={command(["mirror", "failover"], [props.mirror], ["--all"])} />
      <p>This deletes the records of all stopped topics here, and copies them again:</p>
      <Command line={command(["mirror", "recopy"], [props.mirror], ["--all"])} />
      <p>This deletes the mirror. Its topics stay, and take writes from then on, as after a failover:</p>
      <Command line={command(["mirror", "delete"], [props.mirror])} />
    </details>
  );
}
