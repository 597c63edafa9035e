import { topicLink } from "../address";
import { items } from "../api";
import { counted, dateAndClock, visible } from "../format";
import { type Column, Section, Table } from "../parts";
import type { GroupEvent, GroupEvents } from "../types";

const when = (time: string) => dateAndClock(new Date(time));

export function RemovedNotice(props: { of?: GroupEvents }) {
  return (
    <>
      {items(props.of?.removed_unread).map((r) => (
        <p key={r.topic} class="failure" role="alert">
          {counted(r.records, "record")} of <a href={topicLink(r.topic)}>{visible(r.topic)}</a> were removed before the group read them. This was noticed at {when(r.time)}.
        </p>
      ))}
    </>
  );
}

const columns: Column<GroupEvent>[] = [
  { title: "Time", cell: (e) => when(e.time) },
  { title: "Generation", cell: (e) => e.generation, number: true, minor: true },
  { title: "Client", cell: (e) => visible(e.client_id || e.member || "–"), width: "name" },
  { title: "Address", cell: (e) => visible(e.host || "–"), width: "name", minor: true },
  { title: "Reason", cell: (e) => visible(e.client_reason ? `${e.reason}: ${e.client_reason}` : e.reason), width: "name" },
];

export function Rebalances(props: { of: GroupEvents }) {
  const { shutdown, rebalances } = props.of;
  return (
    <Section title="Last rebalances">
      {shutdown && (
        <p>
          The last shutdown was at {when(shutdown.time)}, after a fatal error of the client {visible(shutdown.client_id ?? "")} at {visible(shutdown.host ?? "")}.
        </p>
      )}
      <Table label="Last rebalances" columns={columns} rows={items(rebalances)} rowKey={(e) => `${e.time}/${e.generation}`} empty="The group's coordinator remembers no rebalance." />
    </Section>
  );
}
