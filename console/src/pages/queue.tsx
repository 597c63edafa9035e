import { topicLink } from "../address";
import { items } from "../api";
import { count, counted, duration, visible } from "../format";
import { type Column, Section, Table } from "../parts";
import type { Committed, GroupDetail, GroupLock, Queue } from "../types";

const known = (n: number) => (n < 0 ? "unknown" : count(n));

function oldest(q: Queue): string {
  if (q.oldest_seconds < 0) return "unknown";
  return q.waiting + q.in_work === 0 ? "–" : duration(q.oldest_seconds);
}

const numbers: [title: string, field: keyof Queue][] = [
  ["Waiting", "waiting"],
  ["In work", "in_work"],
  ["Retried", "retried"],
  ["Given up", "given_up"],
  ["Unwritten dead letters", "unwritten_dead_letters"],
  ["Oldest job", "oldest_seconds"],
];

const text = (q: Queue, field: keyof Queue) => (field === "oldest_seconds" ? oldest(q) : known(q[field]));

const sumColumns: Column<Queue>[] = numbers.map(([title, field]) => ({ title, cell: (q) => <strong>{text(q, field)}</strong>, number: true }));

/** The columns that a share group adds to its table of partitions. */
export const queueColumns: Column<Committed>[] = numbers.map(([title, field]) => ({
  title: field === "unwritten_dead_letters" ? "Unwritten" : title,
  cell: (p) => (p.queue ? text(p.queue, field) : "–"),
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
    <Section title="Jobs">
      <Table label="Jobs" columns={sumColumns} rows={group.queue ? [group.queue] : []} rowKey={() => 0} empty="The group has not begun to read." />
      {[...unknown].map(([reason, names]) => (
        <p key={reason} class="failure doubt">
          Unknown in {names.slice(0, shownNames).join(", ")}
          {names.length > shownNames && ` and ${counted(names.length - shownNames, "more partition")}`}: {visible(reason)}.
        </p>
      ))}
      {group.queue && <p class="quiet">Retried jobs wait or are in work after a failed delivery. Given-up jobs were rejected or have used up their tries, since the last reset.</p>}
    </Section>
  );
}

const lockColumns: Column<GroupLock>[] = [
  { title: "Topic", cell: (l) => <a href={topicLink(l.topic)}>{visible(l.topic)}</a>, order: (l) => l.topic, width: "name" },
  { title: "Partition", cell: (l) => l.partition, order: (l) => l.partition },
  { title: "Offsets", cell: (l) => count(l.first_offset) + (l.last_offset > l.first_offset ? `–${count(l.last_offset)}` : ""), order: (l) => l.first_offset, number: true },
  { title: "Try", cell: (l) => l.try, order: (l) => l.try, number: true },
  { title: "Held for", cell: (l) => duration(l.held_seconds), order: (l) => l.held_seconds, number: true },
  { title: "Time left", cell: (l) => duration(l.left_seconds), order: (l) => l.left_seconds, number: true },
  { title: "Client", cell: (l) => visible(l.client_id) || "–", order: (l) => l.client_id, width: "name" },
  { title: "Address", cell: (l) => visible(l.host) || "–", order: (l) => l.host, width: "name" },
  { title: "Member", cell: (l) => <span class="quiet">{visible(l.member)}</span>, width: "name" },
];

/** Which member has which jobs, the longest first. */
export function Locks({ group }: { group: GroupDetail }) {
  const unknown = (group.queue?.in_work ?? 0) < 0;
  return (
    <Section title="In work">
      <Table label="In work" columns={lockColumns} rows={items(group.locks)} rowKey={(l) => `${l.topic}/${l.partition}/${l.first_offset}`} search={(l) => `${l.topic} ${l.client_id} ${l.host} ${l.member}`} empty={unknown ? "No job in work is known." : "No member has a job."} />
      {!!group.unlisted_jobs && <p class="quiet">The list is cut: it lacks {counted(group.unlisted_jobs, "job")}.</p>}
    </Section>
  );
}
