import { useContext, useEffect, useMemo, useRef } from "preact/hooks";
import { subjectLink, topicLink } from "../address";
import { type Loaded, items, useLoaded } from "../api";
import { Cluster, useCommand } from "../cluster";
import { brief, count, counted, sum, visible, wholeBytes, wholeSize } from "../format";
import { Terms } from "../manual";
import { Badge, type Column, Empty, LoadState, PageHeading, Table } from "../parts";
import { Hidden } from "../permissions";
import { Spark, type Values } from "../spark";
import { type Newest, formatOf, useSubjects } from "../subjects";
import type { Topic, TopicList } from "../types";
import { AffectedBadge } from "./problems";
import { CreateTopic } from "./topic-actions";

/** The records per second of a topic between the answers that the page has got. */
interface Activity {
  /** When the last answer came, in milliseconds. */
  at: number;
  /** It is undefined if that answer lacked a partition. */
  written?: number;
  rates: Values;
}

const keptRates = 30;

/** Returns the activity by the ids of the topics. The second answer is asked for early, so that the first rates come soon. */
function useActivity({ data, reload }: Loaded<TopicList>): Map<string, Activity> {
  const before = useRef(new Map<string, Activity>());
  useEffect(() => {
    if (!data) return;
    const timer = setTimeout(reload, 2000);
    return () => clearTimeout(timer);
  }, [!data]);
  return useMemo(() => {
    const at = performance.now();
    const next = (t: Topic): Activity => {
      const old = before.current.get(t.id);
      const written = t.silent_partitions ? undefined : t.written;
      const rate = old?.written === undefined || written === undefined ? null : (1000 * Math.max(0, written - old.written)) / (at - old.at);
      return { at, written, rates: old ? [...old.rates, rate].slice(-keptRates) : [] };
    };
    before.current = new Map(data?.topics.map((t) => [t.id, next(t)]));
    return before.current;
  }, [data]);
}

function Rate({ rates = [] }: { rates?: Values }) {
  const last = rates.at(-1) ?? null;
  return (
    <span class={last ? "trend" : "trend quiet"}>
      <Spark values={rates.length === 1 ? [last, last] : rates} tone={rates.some(Boolean) ? undefined : "plain"} />
      {last === null ? "–" : last === 0 ? "idle" : `${brief(Math.max(0.1, Math.round(10 * last) / 10))}/s`}
    </span>
  );
}

const Name = ({ topic: t }: { topic: Topic }) => (
  <>
    <a href={topicLink(t.topic)}>{visible(t.topic)}</a> {t.internal && <Badge tone="plain">internal</Badge>}
    <AffectedBadge topic={t.topic} /> {!!t.offline_partitions && <Badge tone="bad">{counted(t.offline_partitions, "partition")} offline</Badge>}{" "}
    {!!t.under_replicated_partitions && <Badge tone="warning">{count(t.under_replicated_partitions)} under-replicated</Badge>}{" "}
    {!!t.silent_partitions && t.silent_partitions !== t.offline_partitions && <Badge tone="warning">no response from {counted(t.silent_partitions, "partition")}</Badge>}
    {t.error && <div class="quiet">{visible(t.error)}</div>}
  </>
);

function columnsOf(activity: Map<string, Activity>, newest: Map<string, Newest | undefined>): Column<Topic>[] {
  const subject = (t: Topic) => [`${t.topic}-value`, `${t.topic}-key`].find((name) => newest.has(name));
  const format = (name: string) => (formatOf(newest.get(name)) ?? "Schema") + (name.endsWith("-key") ? " (key)" : "");
  const schema = (name?: string) =>
    name && (
      <a class="badge info" href={subjectLink(name)} aria-label={`${format(name)}: ${name}`}>
        {format(name)}
      </a>
    );
  return [
    { title: "Topic", cell: (t) => <Name topic={t} />, order: (t) => t.topic, width: "name" },
    { title: "New records", cell: (t) => <Rate rates={activity.get(t.id)?.rates} />, order: (t) => -(activity.get(t.id)?.rates.at(-1) ?? 0), minor: true },
    { title: "Schema", cell: (t) => schema(subject(t)), order: (t) => (subject(t) ? 0 : 1) },
    { title: "Partitions", cell: (t) => count(t.partitions), order: (t) => t.partitions, number: true, minor: true },
    { title: "Replicas", cell: (t) => count(t.replication_factor), order: (t) => t.replication_factor, number: true, minor: true },
    { title: "Offsets", cell: (t) => sum(t.records, !!t.silent_partitions), order: (t) => t.records ?? -1, number: true },
    { title: "Size", cell: (t) => sum(wholeBytes(t), !!t.silent_partitions, () => wholeSize(t)), order: wholeBytes, number: true },
  ];
}

/** These topics come last. The registry's topic _schemas is not marked as internal. */
const ofTheSystem = (t: Topic) => t.internal || t.topic.startsWith("_");

function NoTopics({ restricted }: { restricted?: boolean }) {
  const command = useCommand();
  if (restricted) return <Hidden icon="topic" title="There is no topic that you may see" noun="topic" />;
  return (
    <Empty icon="topic" title="There are no topics yet" command={command(["topic", "create"], ["my-topic"])}>
      A topic keeps records in the order in which they arrive. Create the first one on this page, or with this command.
    </Empty>
  );
}

export function TopicsPage() {
  const loaded = useLoaded<TopicList>("/v1/topics", 10);
  const { data, reload } = loaded;
  const activity = useActivity(loaded);
  const subjects = useSubjects();
  const columns = useMemo(() => columnsOf(activity, subjects.newest), [activity, subjects.newest]);
  const names = items(useContext(Cluster)?.affected_topics);
  const affected = useMemo(() => new Set(names), [names]);
  const toneOf = (t: Topic) => (t.offline_partitions || affected.has(t.topic) ? "bad" : undefined);
  // The list shows its first rows only, so the marked topics come first.
  const rank = (t: Topic) => 2 * (toneOf(t) ? 0 : t.under_replicated_partitions ? 1 : 2) + Number(ofTheSystem(t));
  const rows = useMemo(() => data && [...data.topics].sort((a, b) => rank(a) - rank(b)), [data, affected]);
  return (
    <>
      <PageHeading title="Topics" count={rows?.length} noun="topic" actions={<CreateTopic onDone={reload} />} />
      <LoadState loaded={loaded} />
      {data?.error && <p class="failure">{visible(data.error)}</p>}
      {rows && (
        <section>
          <Table
            label="Topics"
            columns={columns}
            rows={rows}
            rowKey={(t) => t.topic}
            firstRows={30}
            rowLink={(t) => topicLink(t.topic)}
            rowTone={toneOf}
            search={(t) => t.topic}
            tools={rows.length > 0}
            empty={data?.error ? null : <NoTopics restricted={data?.restricted} />}
          />
          <Terms in={[rows.length > 0 && "number of offsets"]} />
          {subjects.error && <p class="quiet small">The schemas are not known: {subjects.error.message}</p>}
        </section>
      )}
    </>
  );
}
