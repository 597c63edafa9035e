import { useContext, useId, useLayoutEffect, useState } from "preact/hooks";
import { Action } from "../action";
import { deadLettersLink, filterBy, groupLink, topicLink, useQuery } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { Cluster, useCommand } from "../cluster";
import { count, counted, dateAndClock, visible } from "../format";
import { Badge, type Column, Command, LoadState, PageHeading, Section, Table } from "../parts";
import type { DeadLetter, DeadLetterCounts, DeadLetters, Retried, RetriedLetter, ShortProblem } from "../types";
import { useFields } from "./records-fields";
import { recordLink } from "./records-load";
import { SearchFault, SearchField, faultOf } from "./records-search";
import { OneLine } from "./records-table";

const Job = ({ of }: { of: DeadLetter }) => (
  <a href={recordLink(of.topic, of.partition, of.offset)}>
    {visible(of.topic)}-{of.partition}, offset {count(of.offset)}
  </a>
);

/** Opens the whole dead-letter record, with its headers. */
function Open({ topic, id }: { topic: string; id: string }) {
  const [partition = 0, offset = 0] = id.split(":").map(Number);
  return <a href={recordLink(topic, partition, offset)} aria-label={`Open the dead-letter record ${id}`} children="Open" />;
}

/** The pending dead-letter records of all share groups. A count reads their topics, so it is rarer than the list of groups. */
export const useDeadLetterCounts = () => useLoaded<DeadLetterCounts>("/v1/groups/dead-letters/counts", 30).data;

/** Marks a group with pending dead-letter records, and leads to them. */
export function DeadLetterBadge({ group, counts }: { group: string; counts?: DeadLetterCounts }) {
  const n = items(counts?.groups).find((one) => one.group === group);
  if (!n) return null;
  return (
    <a class="stuck" href={deadLettersLink(group)} title="Show the pending dead-letter records">
      {n.pending === 0 ? <Badge tone="plain">dead-letter records not counted</Badge> : <Badge tone="warning">{n.more ? `${count(n.pending)}+ dead-letter records` : counted(n.pending, "dead-letter record")}</Badge>}
    </a>
  );
}

/** The problems of the groups that cannot write to their dead-letter topic, for users who may see the cluster's health. */
export const useBlockedDeadLetters = (): ShortProblem[] => items(useContext(Cluster)?.problems).filter((p) => p.kind === "dead_letters_wait");

/** Marks a group that cannot write to its dead-letter topic. It is only a note until a record waits for that. */
export function BlockedDeadLettersBadge({ group }: { group: string }) {
  const problem = useBlockedDeadLetters().find((p) => p.consumer_group === group);
  if (!problem) return null;
  return (
    <a class="stuck" href={groupLink(group)} title={visible(problem.text)}>
      <Badge tone={problem.level === "note" ? "warning" : "bad"}>dead-letter topic unusable</Badge>
    </a>
  );
}

/** The cause and the remedy. The description of a group has them only while records wait. */
export function BlockedDeadLettersNotice({ group }: { group: string }) {
  const problem = useBlockedDeadLetters().find((p) => p.consumer_group === group);
  if (!problem) return null;
  return (
    <p class="notice warning">
      {visible(problem.text)}. <strong>What to do:</strong> {visible(problem.advice ?? "")}
    </p>
  );
}

/** Explains the group whose offsets are the redrive state of a queue. */
export function RedriveStateNotice({ group }: { group: string }) {
  const queue = group.replace(/\.retried$/, "");
  return (
    <p class="notice info">
      This group is the redrive state of the share group <a href={groupLink(queue)}>{visible(queue)}</a>, and needs no consumer. Its offsets track which dead-letter records are redriven or dismissed.
    </p>
  );
}

export const DeadLettersPage = ({ group }: { group: string }) => (
  <>
    <PageHeading title="Failed records" parent={{ title: visible(group), href: groupLink(group) }} />
    <DeadLetterList group={group} alone />
  </>
);

/** The dead-letter records of a share group, with the same search as the records of a topic. */
export function DeadLetterList(props: { group: string; alone?: boolean; onDone?: () => void }) {
  const { group } = props;
  const where = useQuery("where");
  const [text, setText] = useState(where);
  useLayoutEffect(() => setText(where), [where]);
  // A search may read the whole topic, so it does not repeat by itself.
  const { data, error, at, reload } = useLoaded<DeadLetters>(withQuery<"ListDeadLetters">("/v1/groups/dead-letters", { group, where, decode: true }), where ? 0 : 15);
  const fields = useFields(undefined, items(data?.letters));
  const [fault, faultID] = [faultOf(error), useId()];
  if (data && !data.topic) return <Section title="Dead-letter records" children={<NoTopic group={group} />} />;
  if (error?.status === 403) return <Section title="Dead-letter records" children={<p class="quiet">{visible(error.message)}</p>} />;
  return (
    <Section title="Dead-letter records" aside={data && <a href={topicLink(data.topic)}>{visible(data.topic)}</a>}>
      <SearchField text={text} set={setText} fields={fields} fault={fault && faultID} onSearch={(next) => (next === where ? reload() : filterBy("where", next))} />
      {fault ? <SearchFault id={faultID} text={where} fault={fault} /> : <LoadState loaded={{ data, error, at }} />}
      {data && <DeadLetterTable data={data} searched={!!where} alone={props.alone} onDone={() => (reload(), props.onDone?.())} />}
    </Section>
  );
}

/** The dead-letter records that are shown at first. More would push the rest of the page out of sight. */
const firstRecords = 10;

/** The dead-letter records, with the actions on those that the user chooses. */
function DeadLetterTable({ data, searched, alone, onDone }: { data: DeadLetters; searched: boolean; alone?: boolean; onDone: () => void }) {
  const { group } = data;
  const [marked, setMarked] = useState<string[]>([]);
  const [all, setAll] = useState(false);
  const command = useCommand();
  const records = items(data.letters);
  const cut = !all && !alone && records.length > firstRecords;
  const chosen = records.map((one) => one.id).filter((id) => marked.includes(id));
  const mark = (id: string, on: boolean) => setMarked((old) => (on ? [...old, id] : old.filter((other) => other !== id)));
  const columns: Column<DeadLetter>[] = [
    {
      title: "Id",
      cell: (one) => (
        <label>
          <input type="checkbox" checked={chosen.includes(one.id)} onChange={(e) => mark(one.id, e.currentTarget.checked)} /> {one.id}
        </label>
      ),
    },
    { title: "Written", cell: (one) => dateAndClock(new Date(one.time)), order: (one) => Date.parse(one.time) },
    { title: "Original record", cell: (one) => <Job of={one} /> },
    { title: "Reason", cell: (one) => (one.rejected ? "rejected" : "out of attempts") + (one.transaction ? ` (transaction ${one.transaction})` : ""), order: (one) => Number(one.rejected) },
    { title: "Attempts", cell: (one) => one.tries, number: true, minor: true },
    { title: "Key", cell: (one) => (one.key === null ? "–" : <OneLine content={one.key} length={one.key_bytes} decoded={one.key_decoded} view="automatic" />) },
    { title: "Value", cell: (one) => (one.value === null ? "–" : <OneLine content={one.value} length={one.value_bytes} decoded={one.value_decoded} view="automatic" />), width: "rest" },
    { title: "Record", cell: (one) => <Open topic={data.topic} id={one.id} /> },
  ];
  const queueOf = (ids?: string[]) => records.find((one) => !ids || one.id === ids[0])?.topic;
  const action = (label: string, verb: "redrive" | "dismiss", ids?: string[]) => (
    <Action<Retried>
      needs={{ operation: "RetryDeadLetters", group, topic: verb === "redrive" ? queueOf(ids) : undefined }}
      label={label}
      disabled={(ids ?? records).length === 0}
      title={`${verb === "redrive" ? "Redrive" : "Dismiss"} ${ids ? counted(ids.length, "dead-letter record") : "all dead-letter records"}?`}
      text={verb === "redrive" ? "Each one becomes a new record in its original partition. Each group that reads the topic gets it again." : "The records leave this list, and are not redriven."}
      path={withQuery<"RetryDeadLetters">("/v1/groups/retry", { group, id: ids, all: ids ? undefined : true, dismiss: verb === "dismiss" || undefined })}
      command={command(["group", verb], [group, ...(ids ?? [])], ids ? [] : ["--all"])}
      preview={(plan) => <Outcome of={plan} />}
      brief={(plan) => ({ more: plan.more, letters: items(plan.letters).map(briefly) })}
      result={(done) => <Outcome of={done} />}
      done={(done) => `${count(items(done.letters).filter((one) => !one.error).length)} of ${counted(items(done.letters).length, "record")} handled.`}
      onDone={onDone}
    />
  );
  return (
    <div class="letters">
      <Notes of={data} more={searched ? "The search has stopped at its limit, so later records may be missing." : "These are only the oldest records."} />
      <Table label="Dead-letter records" columns={cut ? columns.map((c) => ({ ...c, order: undefined })) : columns} rows={cut ? records.slice(0, firstRecords) : records} rowKey={(one) => one.id} empty={searched ? "The search finds no dead-letter record." : "No dead-letter records are pending."} />
      <div class="fields">
        {cut && <button onClick={() => setAll(true)}>Show all {count(records.length)}</button>}
        {action("Redrive", "redrive", chosen)}
        {action("Dismiss", "dismiss", chosen)}
        {searched ? action("Redrive the matches", "redrive", records.map((one) => one.id)) : action("Redrive all", "redrive")}
        {searched ? action("Dismiss the matches", "dismiss", records.map((one) => one.id)) : action("Dismiss all", "dismiss")}
      </div>
    </div>
  );
}

function NoTopic({ group }: { group: string }) {
  const command = useCommand();
  const topic = `dlq.${group.replace(/[^\w.-]/g, "_")}`;
  const setting = (text: string) => ["--config", `errors.deadletterqueue.${text}`];
  return (
    <>
      <p>The group has no dead-letter topic, so its failed records are only counted. These commands give it one:</p>
      <Command line={command(["topic", "create"], [topic], setting("group.enable=true"))} />
      <Command line={command(["group", "alter"], [group], [...setting(`topic.name=${topic}`), ...setting("copy.record.enable=true")])} />
    </>
  );
}

const Notes = ({ of, more }: { of: DeadLetters | Retried; more: string }) => (
  <>
    {[...items(of.warnings), ...(of.more ? [more] : [])].map((text) => (
      <p key={text}>{visible(text)}</p>
    ))}
  </>
);

const briefly = ({ id, topic, partition, offset, handled, error }: RetriedLetter) => ({
  id, topic, partition, offset, handled, error,
});

const outcomeColumns: Column<RetriedLetter>[] = [
  { title: "Id", cell: (one) => one.id },
  { title: "Original record", cell: (one) => `${visible(one.topic)}-${one.partition}, offset ${count(one.offset)}`, width: "name" },
  { title: "Result", cell: (one) => (one.error ? <strong>{visible(one.error)}</strong> : one.new_offset >= 0 ? `new offset ${count(one.new_offset)}` : "–"), width: "name" },
];

const Outcome = ({ of }: { of: Retried }) => (
  <>
    <Notes of={of} more="These are only the oldest records. Repeat the action for the others." />
    <Table label="Chosen records" columns={outcomeColumns} rows={of.letters} rowKey={(one) => one.id} empty="No dead-letter records are pending." />
  </>
);
