import { useRef, useState } from "preact/hooks";
import { filterBy, useQuery } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { useCommand } from "../cluster";
import { brief, count, duration, milliseconds, rate, numbered, visible } from "../format";
import { Badge, Check, Choice, type Column, Command, Empty, Field, LoadState, PageHeading, Pending, Section, Table, byReason } from "../parts";
import { Guarded } from "../permissions";
import type { ApplicationShare, ClientList, ClientTopic, Count, InvalidWriter, KafkaClient, Saturation } from "../types";
import { ClientDetails, GroupLinks, TopicLinks, flowColumns, idOf, queued } from "./client-details";
import { QuotaQuestion } from "./client-quota";

/** The node sorts, because the page gets only the first clients. */
const orders: Record<string, string> = { requests: "requests", in: "bytes in", out: "bytes out", errors: "errors", connections: "connections", new: "new connections", name: "client id" };

const limit = 500;

const keyOf = (c: KafkaClient) => JSON.stringify([c.user, c.address, c.client_id, c.pattern]);

/** A value with a second line. */
const Noted = (props: { note?: string; children: preact.ComponentChildren }) => (
  <span>
    {props.children}
    <br />
    <small class="quiet">{props.note}</small>
  </span>
);

const userColumn: Column<KafkaClient> = { title: "User, address", cell: (c) => <Noted note={c.address}>{visible(c.user)}</Noted>, order: (c) => `${c.user} ${c.address}`, width: "name" };

const connectionsColumn: Column<KafkaClient> = {
  title: "Connections",
  cell: (c) => <Noted note={c.opened.per_second >= 1 ? `${brief(c.opened.per_second)} new/s` : `${count(c.opened.total)} in all`}>{c.connections > 0 ? count(c.connections) : <Badge tone="plain">closed</Badge>}</Noted>,
  order: (c) => c.connections,
  number: true,
};

const bytesColumn = (title: string, of: (c: KafkaClient) => Count): Column<KafkaClient> => ({ title, cell: (c) => (of(c).total > 0 ? rate(Math.round(of(c).per_second)) : "–"), order: (c) => of(c).per_second, number: true });

function Requests({ client: c }: { client: KafkaClient }) {
  const [top] = items(c.kinds);
  const note = top && `${brief(top.requests.total)} ${top.kind}`;
  return (
    <Noted note={note}>
      {c.throttled.per_second > 0 && <Badge tone="warning">throttled</Badge>} {c.requests.per_second > 0 ? `${brief(c.requests.per_second)}/s` : `idle for ${duration(c.idle_seconds)}`}
    </Noted>
  );
}

const columns = (show: (c: KafkaClient) => void, setQuota: (c: KafkaClient) => void): Column<KafkaClient>[] => [
  {
    title: "Client id, library",
    cell: (c) => (
      <Noted note={visible(c.library ?? "")}>
        <button class="link" onClick={() => show(c)} children={idOf(c)} /> {c.pattern && <Badge tone="warning">many ids</Badge>}
      </Noted>
    ),
    order: (c) => c.client_id,
    width: "name",
  },
  userColumn,
  { title: "Topics", cell: (c) => <TopicLinks client={c} />, width: "name", minor: true },
  connectionsColumn,
  bytesColumn("In", (c) => c.bytes_in),
  bytesColumn("Out", (c) => c.bytes_out),
  { title: "Requests", cell: (c) => <Requests client={c} />, order: (c) => c.requests.per_second, number: true },
  { title: "Queued", cell: (c) => (queued(c) > 0 ? `${milliseconds(queued(c))}/s` : "–"), order: queued, number: true, minor: true },
  { title: "Errors", cell: (c) => (c.errors.per_second > 0 ? <Badge tone="bad">{count(c.errors.total)}</Badge> : count(c.errors.total)), order: (c) => c.errors.total, number: true },
  { title: "Action", cell: (c) => !["local", "*", ""].includes(c.address) && <Guarded needs={{ operation: "SetQuota" }} onClick={() => setQuota(c)} children="Quota" /> },
];

/** Says what a list lacks. */
const Gaps = ({ list }: { list: ClientList }) => (
  <>
    {byReason(list.missing, (n) => n.error).map(([error, nodes]) => (
      <p key={error} class="failure">
        The clients of {numbered("node", nodes.map((n) => n.node))} are missing: {visible(error)}
      </p>
    ))}
    {list.matching > limit && (
      <p class="quiet">
        These are the first {limit} of {count(list.matching)} clients.
      </p>
    )}
  </>
);

const resources: Record<string, string> = { cpu: "the CPU", disk: "the disk", replication: "replication to the followers" };

const applicationText = (a: ApplicationShare) => `${a.client_id || "(no client id)"}${a.user === "ANONYMOUS" ? "" : ` of user ${a.user}`} (${Math.round(100 * a.share)} %)`;

/** The nodes that queue requests. It is no warning, because such a cluster serves all its clients. */
const SaturatedNodes = ({ nodes }: { nodes: Saturation[] }) => (
  <>
    {nodes.map((s) => (
      <p key={s.node} class="notice info">
        <strong>Node {s.node} is saturated.</strong> It has queued requests for {duration(s.seconds)}. The busy resource is {resources[s.resource] ?? "not known"}.
        {items(s.applications).length > 0 && ` The largest users are ${visible(items(s.applications).map(applicationText).join(", "))}.`}
        {items(s.background).length > 0 && ` Background work takes part: ${visible(items(s.background).join(", "))}.`}
        {s.limited && " Heavy clients are held back, so that other producers stay fast."}
      </p>
    ))}
  </>
);

const filters = { client_id: "Client id", user: "User", address: "Address", topic: "Topic", group: "Group", request: "Request" };

const commonRequests = ["Produce", "Fetch", "Metadata", "OffsetCommit", "InitProducerID", "JoinGroup"];

export function ClientsPage() {
  const values = Object.fromEntries([...Object.keys(filters), "sort"].map((name) => [name, useQuery(name)]));
  const [live, setLive] = useState(true);
  const loaded = useLoaded<ClientList>(withQuery<"ListClients">("/v1/clients", { ...values, limit }), live ? 2 : 0);
  // The old list stays while the user types.
  const last = useRef<ClientList>(undefined);
  const data = (last.current = loaded.data ?? (loaded.error ? undefined : last.current));
  const [shown, show] = useState<KafkaClient>();
  const [limited, setQuota] = useState<KafkaClient>();
  const command = useCommand();
  const flags = Object.entries(values).flatMap(([name, value]) => (value ? [`--${name.replace("_", "-")}`, value] : []));
  const partly = "The nodes that answer have no matching client.";
  const empty = <Empty icon="client" title="No client matches" children="A client is listed from its first connection until ten minutes after its last one." />;
  return (
    <>
      <PageHeading title="Clients" count={data?.matching} noun="client" about="The connections to all nodes, also those that have just closed. Rates are those of about the last ten seconds." />
      <section>
        <div class="fields client-filters">
          {Object.entries(filters).map(([name, label]) => (
            <Field key={name} label={label} value={values[name] ?? ""} set={(value) => filterBy(name, value)} options={name === "request" ? commonRequests : undefined} />
          ))}
          <Choice label="Sort by" value={orders[values.sort ?? ""] ?? "requests"} options={Object.values(orders)} set={(title) => filterBy("sort", Object.keys(orders).find((name) => orders[name] === title) ?? "")} />
          <Check label="Live" value={live} set={setLive} />
        </div>
        <LoadState loaded={{ ...loaded, data }} />
        {data && <Gaps list={data} />}
        <SaturatedNodes nodes={items(data?.saturated)} />
        {data && <Table key={values.sort} label="Clients" columns={columns(show, setQuota)} rows={data.clients} rowKey={keyOf} empty={data.missing ? partly : empty} />}
        <Command line={command(["clients"], [], flags)} />
      </section>
      {shown && <ClientDetails client={items(data?.clients).find((c) => keyOf(c) === keyOf(shown)) ?? shown} close={() => show(undefined)} />}
      {limited && <QuotaQuestion client={limited} close={() => setQuota(undefined)} />}
    </>
  );
}

type TopicClient = KafkaClient & ClientTopic;

const clientLink = (c: KafkaClient) => withQuery("#/clients", { client_id: c.client_id, user: c.user });

const writerColumns: Column<TopicClient>[] = [
  { title: "Client id, library", cell: (c) => <Noted note={visible(c.library ?? "")} children={<a href={clientLink(c)}>{idOf(c)}</a>} />, order: (c) => c.client_id, width: "name" },
  userColumn,
  connectionsColumn,
  ...flowColumns,
];

const refusedColumn: Column<TopicClient> = { title: "Refused records", cell: (c) => count(c.refused ?? 0), order: (c) => c.refused ?? 0, number: true };

const invalidColumns: Column<InvalidWriter>[] = [
  { title: "Client id", cell: (c) => <Noted note={visible(`${c.user} at ${c.address}`)} children={visible(c.client_id) || "(no client id)"} />, order: (c) => c.client_id, width: "name" },
  { title: "Records", cell: (c) => `${count(c.records)} ${c.action}`, order: (c) => c.records, number: true },
  { title: "Last", cell: (c) => `${duration(c.idle_seconds)} ago`, order: (c) => c.idle_seconds, number: true, minor: true },
  { title: "Cause", cell: (c) => visible(c.cause), width: "name" },
];

const readerColumns: Column<TopicClient>[] = [...writerColumns, { title: "Groups", cell: (c) => <GroupLinks client={c} />, width: "name" }];

/** Who writes and who reads a topic. */
export function TopicClients({ topic }: { topic: string }) {
  const loaded = useLoaded<ClientList>(withQuery<"ListClients">("/v1/clients", { topic, limit }), 5);
  const { data, error } = loaded;
  const command = useCommand();
  if (!data) return <Pending error={error} />;
  const none = (role: string) => `${data.missing ? "The nodes that answer have" : "There are"} no recent ${role}.`;
  const rows = (role: "writes" | "reads") => items(data.clients).flatMap((c) => items(c[role]).map((t) => ({ ...c, ...t })));
  return (
    <>
      <LoadState loaded={loaded} />
      <Gaps list={data} />
      <Section title="Writers">
        <Table label="Writers" columns={[...writerColumns, refusedColumn]} rows={rows("writes")} rowKey={keyOf} empty={none("writers")} />
      </Section>
      {data.invalid_writers && (
        <Section title="Invalid records in the last hour">
          <Table label="Writers of invalid records" columns={invalidColumns} rows={data.invalid_writers} rowKey={(c) => JSON.stringify([c.user, c.address, c.client_id, c.action, c.cause])} empty={null} />
        </Section>
      )}
      <Section title="Readers">
        <Table label="Readers" columns={readerColumns} rows={rows("reads")} rowKey={keyOf} empty={none("readers")} />
        <Command line={command(["clients"], [], ["--topic", topic])} />
      </Section>
    </>
  );
}
