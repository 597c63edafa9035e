import { filterBy, groupLink, search, useQuery } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { count, counted, dateAndClock, duration, visible } from "../format";
import { Badge, Check, type Column, LoadState, PageHeading, Table } from "../parts";
import type { Delayed, DelayedRecords } from "../types";
import { recordLink } from "./records-load";
import { OneLine } from "./records-table";

const reasons: Record<string, string> = { time: "not due yet", backoff: "in backoff", leader_change: "held after a leader change" };

function Reason({ of: r }: { of: Delayed }) {
  return (
    <span>
      {r.blocked_by === undefined ? (
        (reasons[r.reason] ?? r.reason)
      ) : (
        <>
          behind <a href={recordLink(r.topic, r.partition, r.blocked_by)}>offset {count(r.blocked_by)}</a> of its key
        </>
      )}
      {r.failed_attempts > 0 && `, ${counted(r.failed_attempts, "failed attempt")}`} {r.blocks > 0 && <Badge tone="warning">blocks {count(r.blocks)}</Badge>}
    </span>
  );
}

function Due({ of: r }: { of: Delayed }) {
  const seconds = (Date.parse(r.due) - Date.now()) / 1000;
  return (
    <span>
      <time dateTime={r.due}>{dateAndClock(new Date(r.due))}</time> <span class="quiet">{seconds >= 1 ? `in ${duration(seconds)}` : "now"}</span>
    </span>
  );
}

function Part({ of: { content }, name }: { of: Delayed; name: "key" | "value" }) {
  const bytes = content?.[name];
  if (!content || bytes == null) return <span class="quiet">{content ? `no ${name}` : "not read"}</span>;
  return <OneLine content={bytes} length={content[`${name}_bytes`]} decoded={content[`${name}_decoded`]} view="automatic" />;
}

const columns: Column<Delayed>[] = [
  { title: "Due", cell: (r) => <Due of={r} /> },
  { title: "Record", cell: (r) => <a href={recordLink(r.topic, r.partition, r.offset)}>{`${visible(r.topic)}-${r.partition}, offset ${count(r.offset)}`}</a> },
  { title: "Key", cell: (r) => <Part of={r} name="key" /> },
  { title: "Reason", cell: (r) => <Reason of={r} /> },
  { title: "Value", cell: (r) => <Part of={r} name="value" />, width: "rest" },
];

/** The delayed records of a share group. The node sorts them, because the page gets only a few. */
export function DelayedPage({ group }: { group: string }) {
  const [topic, partition, after, blocking] = [useQuery("topic"), useQuery("partition"), useQuery("after"), useQuery("blocking") === "true"];
  const path = withQuery<"ListDelayedRecords">("/v1/groups/delayed", { group, topic, partition: partition ? Number(partition) : undefined, after, blocking: blocking || undefined, decode: true });
  const loaded = useLoaded<DelayedRecords>(path, 15);
  const { data } = loaded;
  const turn = (to: string) => (search({ after: to }), scrollTo(0, 0));
  const empty = after ? "No further record is delayed." : blocking ? "No delayed record blocks another one." : "No record is delayed.";
  return (
    <>
      <PageHeading title="Delayed records" parent={{ title: visible(group), href: groupLink(group) }} count={Math.max(data?.delayed ?? 0, 0)} noun="record" about="The earliest due time is first. With ordering by key, a delayed record blocks the later ones of its key." />
      <section class="letters">
        <div class="fields">
          <Check label="Only records that block their key" value={blocking} set={(on) => (filterBy("after", ""), filterBy("blocking", on ? "true" : ""))} />
          {(topic || partition) && (
            <span>
              Only {[visible(topic), partition && `partition ${visible(partition)}`].filter(Boolean).join(", ")}.{" "}
              <button class="link" onClick={() => search({ topic: "", partition: "", after: "" })} children="Show all partitions" />
            </span>
          )}
        </div>
        <LoadState loaded={loaded} missing="There is no such group. It may have been deleted." />
        {items(data?.warnings).map((text) => (
          <p key={text} class="failure caution" children={visible(text)} />
        ))}
        {data && <Table label="Delayed records" columns={columns} rows={data.records} rowKey={(r) => `${r.topic}/${r.partition}/${r.offset}`} empty={data.warnings ? "No delayed record is known." : empty} />}
        {(after || data?.next) && (
          <div class="fields">
            <button disabled={!after} onClick={() => turn("")} children="First page" />
            <button disabled={!data?.next} onClick={() => turn(data?.next ?? "")} children="Next page" />
          </div>
        )}
      </section>
    </>
  );
}
