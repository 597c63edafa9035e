import { groupLink, topicLink } from "../address";
import { items } from "../api";
import { Dialog } from "../dialog";
import { brief, bytes, count, counted, duration, milliseconds, rate, visible } from "../format";
import { type Column, Table } from "../parts";
import type { ClientRequests, ClientTopic, KafkaClient, Quota } from "../types";

export const idOf = (c: KafkaClient) => visible(c.client_id) || "(no client id)";

/** The first names as links. With more, the nodes do not remember all of them. */
function Links({ names, link, most, more }: { names: string[]; link: (name: string) => string; most: number; more?: boolean }) {
  const rest = names.length > most ? ` and ${names.length - most} more` : "";
  return (
    <span>
      {names.slice(0, most).map((name, i) => [i > 0 && ", ", <a key={name} href={link(name)} children={visible(name)} />])}
      {names.length === 0 && "–"}
      {more ? " and more" : rest}
    </span>
  );
}

export function TopicLinks({ client: c }: { client: KafkaClient }) {
  const names = new Set([...items(c.writes), ...items(c.reads)].map((t) => t.topic));
  return <Links names={[...names]} link={topicLink} most={2} more={c.more_topics} />;
}

export const GroupLinks = ({ client: c }: { client: KafkaClient }) => <Links names={items(c.groups)} link={groupLink} most={8} more={c.more_groups} />;

export const flowColumns: Column<ClientTopic>[] = [
  { title: "Rate", cell: (t) => rate(Math.round(t.bytes.per_second)), order: (t) => t.bytes.per_second, number: true },
  { title: "Records/s", cell: (t) => brief(t.records.per_second), order: (t) => t.records.per_second, number: true },
  { title: "In all", cell: (t) => bytes(t.bytes.total), order: (t) => t.bytes.total, number: true },
  { title: "Idle", cell: (t) => duration(t.idle_seconds), order: (t) => t.idle_seconds, number: true, minor: true },
];

const topicColumns = (title: string): Column<ClientTopic>[] => [{ title, cell: (t) => <a href={topicLink(t.topic)}>{t.topic}</a>, order: (t) => t.topic, width: "name" }, ...flowColumns];

const kindColumns: Column<ClientRequests>[] = [
  { title: "Request", cell: (k) => k.kind, order: (k) => k.kind },
  { title: "Rate", cell: (k) => `${brief(k.requests.per_second)}/s`, order: (k) => k.requests.per_second, number: true },
  { title: "In all", cell: (k) => count(k.requests.total), order: (k) => k.requests.total, number: true },
  { title: "Errors", cell: (k) => count(k.errors.total), order: (k) => k.errors.total, number: true },
  { title: "Last error", cell: (k) => (k.last_error ? `${k.last_error}, ${duration(k.last_error_seconds ?? 0)} ago` : "–"), width: "name" },
];

/** The milliseconds in each second for which busy nodes have queued the client's requests. */
export const queued = (c: KafkaClient) => Math.ceil(c.queued_ms?.per_second ?? 0);

export function quotaText(q: Quota) {
  const limits = Object.entries(q.limits ?? {}).map(([name, rate]) => `${name}=${rate}`);
  const names = [q.user && `user ${q.user}`, q.client_id && `client id ${q.client_id}`, q.ip && `address ${q.ip}`];
  return visible(`${limits.join(", ")} of ${names.filter(Boolean).join(", ")}`);
}

export function ClientDetails({ client: c, close }: { client: KafkaClient; close: () => void }) {
  const facts = [`User ${c.user} at ${c.address}`, c.library, c.rack && `rack ${c.rack}`, `nodes ${items(c.nodes).join(", ")}`, counted(c.throttled.total, "throttled response"), queued(c) > 0 && `queued for ${milliseconds(queued(c))} each second`];
  return (
    <Dialog title={idOf(c)} wide onClose={close}>
      {(close) => (
        <>
          <p>{visible(facts.filter(Boolean).join(" · "))}</p>
          <p>
            Groups: <GroupLinks client={c} />
          </p>
          <p>Quota: {c.quotas ? c.quotas.map(quotaText).join("; ") || "none" : "unknown"}</p>
          <Table label="Requests" columns={kindColumns} rows={items(c.kinds)} rowKey={(k) => k.kind} empty="It has sent no request." />
          <Table label="Written topics" columns={topicColumns("Writes")} rows={items(c.writes)} rowKey={(t) => t.topic} empty={null} />
          <Table label="Read topics" columns={topicColumns("Reads")} rows={items(c.reads)} rowKey={(t) => t.topic} empty={null} />
          {c.more_topics && <p class="quiet">It has used more topics than the nodes remember.</p>}
          <footer>
            <button type="button" autofocus onClick={close}>
              Close
            </button>
          </footer>
        </>
      )}
    </Dialog>
  );
}
