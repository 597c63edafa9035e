import { deadLettersLink, delayedLink, topicLink } from "../address";
import { items, withQuery } from "../api";
import { count, counted, duration, visible } from "../format";
import { type Column, Section, Stat, Stats, Table } from "../parts";
import type { Committed, GroupDetail, GroupLock, Queue } from "../types";

const known = (n: number) => (n < 0 ? "unknown" : count(n));

function oldest(q: Queue): string {
  if (q.oldest_seconds < 0) return "unknown";
  return q.waiting + q.in_work + q.oldest_seconds === 0 ? "–" : duration(q.oldest_seconds);
}

const numbers: [title: string, field: keyof Queue][] = [
  ["Waiting", "waiting"],
  ["Delayed", "delayed"],
  ["Running", "in_work"],
  ["Retried", "retried"],
  ["Failed", "given_up"],
  ["Unwritten dead-letter records", "unwritten_dead_letters"],
  ["Oldest record", "oldest_seconds"],
];

const text = (q: Queue, field: keyof Queue) => (field === "oldest_seconds" ? oldest(q) : known(q[field]));

/** A number that leads to its records, unless there are none. */
const Linked = ({ n, href, what }: { n: number; href: string; what: string }) => (n === 0 ? <>0</> : <a href={href} title={`Show the ${what}`} children={known(n)} />);

const Totals = ({ group, of: q, members }: { group: string; of: Queue; members: number }) => (
  <Stats>
    <Stat label="Waiting" note="due, and not running">
      {known(q.waiting)}
    </Stat>
    <Stat label="Delayed" note={q.due_behind_key > 0 ? `${count(q.due_behind_key)} due, but behind their key` : "not due, or in backoff"}>
      <Linked n={q.delayed} href={delayedLink(group)} what="delayed records" />
    </Stat>
    <Stat label="Running" note={counted(members, "member")}>
      {known(q.in_work)}
    </Stat>
    <Stat label="Failed" tone={q.given_up > 0 ? "warning" : undefined} note="since the last reset">
      <Linked n={q.given_up} href={deadLettersLink(group)} what="dead-letter records" />
    </Stat>
    <Stat label="Oldest record" note={q.retried > 0 && `${counted(q.retried, "record")} with a failed attempt`}>
      {oldest(q)}
    </Stat>
  </Stats>
);

/** Explains a time lag that grows although no record waits for a worker. */
const BehindKey = ({ group, n }: { group: string; n: number }) => (
  <p class="notice info">
    {counted(n, "due record")} {n === 1 ? "waits" : "wait"} behind a delayed record of the same key. Such records count in the time lag.{" "}
    <a href={withQuery(delayedLink(group), { blocking: true })}>Show the records that block their key</a>
  </p>
);

/** The columns that a share group adds to its table of partitions. */
export const queueColumns = (group: string): Column<Committed>[] =>
  numbers.map(([title, field]) => ({
    title: field === "unwritten_dead_letters" ? "Unwritten" : title,
    cell: ({ queue, topic, partition }) => {
      if (!queue) return "–";
      return field === "delayed" ? <Linked n={queue.delayed} href={withQuery(delayedLink(group), { topic, partition })} what="delayed records" /> : text(queue, field);
    },
    order: (p) => p.queue?.[field] ?? -1,
    number: true,
  }));

const shownNames = 3;

/** The jobs of a share group in all partitions, and the reasons why numbers are unknown. */
export function Jobs({ group }: { group: GroupDetail }) {
  const unknown = new Map<string, string[]>();
  for (const { topic, partition, queue_unknown: reason } of items(group.partitions)) {
    if (reason) unknown.set(reason, [...(unknown.get(reason) ?? []), `${topic}-${partition}`]);
  }
  return (
    <>
      {group.queue ? <Totals group={group.group} of={group.queue} members={items(group.members).length} /> : <p class="notice info">The group has not begun to read.</p>}
      {group.queue && group.queue.due_behind_key > 0 && <BehindKey group={group.group} n={group.queue.due_behind_key} />}
      {[...unknown].map(([reason, names]) => (
        <p key={reason} class="failure caution">
          Unknown in {names.slice(0, shownNames).join(", ")}
          {names.length > shownNames && ` and ${counted(names.length - shownNames, "more partition")}`}: {visible(reason)}.
        </p>
      ))}
    </>
  );
}

const lockColumns: Column<GroupLock>[] = [
  { title: "Topic", cell: (l) => <a href={topicLink(l.topic)}>{visible(l.topic)}</a>, order: (l) => l.topic, width: "name" },
  { title: "Partition", cell: (l) => l.partition, order: (l) => l.partition },
  { title: "Offsets", cell: (l) => count(l.first_offset) + (l.last_offset > l.first_offset ? `–${count(l.last_offset)}` : ""), order: (l) => l.first_offset, number: true },
  { title: "Attempt", cell: (l) => l.try, order: (l) => l.try, number: true },
  { title: "Locked for", cell: (l) => duration(l.held_seconds), order: (l) => l.held_seconds, number: true },
  { title: "Time left", cell: (l) => duration(l.left_seconds), order: (l) => l.left_seconds, number: true },
  { title: "Client", cell: (l) => visible(l.client_id) || "–", order: (l) => l.client_id, width: "name" },
  { title: "Address", cell: (l) => visible(l.host) || "–", order: (l) => l.host, width: "name" },
  { title: "Member", cell: (l) => <span class="quiet">{visible(l.member)}</span>, width: "name" },
];

/** Which member has which jobs, the longest first. */
export function Locks({ group }: { group: GroupDetail }) {
  const unknown = (group.queue?.in_work ?? 0) < 0;
  return (
    <Section title="Running">
      <Table label="Running" columns={lockColumns} rows={items(group.locks)} rowKey={(l) => `${l.topic}/${l.partition}/${l.first_offset}`} search={(l) => `${l.topic} ${l.client_id} ${l.host} ${l.member}`} empty={unknown ? "No record is known to be in flight." : "No member has acquired a record."} />
      {!!group.unlisted_jobs && <p class="quiet">The list is cut: it lacks {counted(group.unlisted_jobs, "record")}.</p>}
    </Section>
  );
}
