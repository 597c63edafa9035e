import { type ComponentChildren, Fragment } from "preact";
import { useContext, useState } from "preact/hooks";
import { type ActionProps, Question } from "../action";
import { type Loaded, items, useLoaded } from "../api";
import { useCommand } from "../cluster";
import { count, counted, dateAndClock, visible } from "../format";
import { ManualLink } from "../manual";
import { Badge, type Column, LoadState, PageHeading, Pending, Section, Table } from "../parts";
import { Guarded, SignedIn } from "../permissions";
import type { ACL, ACLList, ChangedACLs, Disconnected, Listener, Quota, QuotaList, Refusal, Refusals, Security, Session, Sessions, User, UserList } from "../types";
import { CreateAcls, CreateUser, aclColumns, deletion, newPassword, removal } from "./access";

const quotaColumns: Column<Quota>[] = [
  { title: "User", cell: (q) => named(q.user), order: (q) => q.user ?? "", width: "name" },
  { title: "Client", cell: (q) => named(q.client_id), order: (q) => q.client_id ?? "", width: "name" },
  { title: "Address", cell: (q) => named(q.ip), order: (q) => q.ip ?? "" },
  {
    title: "Limits",
    cell: (q) =>
      Object.entries(q.limits ?? {})
        .map(([name, value]) => `${name} ${count(value)}`)
        .join(", "),
  },
];

const named = (name?: string) => (!name ? "–" : name === "*" ? "each without its own quota" : visible(name));

interface ListProps<Answer, Row> {
  title: string;
  loaded: Loaded<Answer>;
  rows: (answer: Answer) => Row[];
  columns: Column<Row>[];
  search: (row: Row) => string;
  empty: string;
  /** A note about the rows. */
  children?: ComponentChildren;
}

/** A list that is loaded on its own: the user may have the right to see only some of the lists. */
function List<Answer extends object, Row>(props: ListProps<Answer, Row>) {
  const { data, error } = props.loaded;
  const gap = !error && (data as { error?: string } | undefined)?.error;
  return (
    <Section title={props.title}>
      {error || !data ? (
        <Pending error={error} />
      ) : (
        <Table
          label={props.title}
          columns={props.columns}
          rows={props.rows(data)}
          rowKey={(row) => JSON.stringify(row)}
          search={props.search}
          empty={gap ? null : props.empty}
        />
      )}
      {data && !error && props.children}
      {gap && <p class="failure">The list is incomplete: {visible(gap)}</p>}
    </Section>
  );
}

export function SecurityPage() {
  const loaded = useLoaded<Security>("/v1/security", 15);
  const quotas = useLoaded<QuotaList>("/v1/quotas", 15);
  const { data, error } = loaded;
  if (!data) return <Pending error={error} />;
  const noLogins = data.acl_mode === "off" && data.admin_security !== "users";
  return (
    <>
      <PageHeading title="Security" about="Who may connect, and what each user may do." />
      <LoadState loaded={loaded} />
      <Protection security={data} />
      {noLogins ? (
        <Section title="Users and ACLs">
          <p>
            The cluster checks no permissions. See <ManualLink path="docs/operate/security.md#secure-a-running-cluster" />.
          </p>
        </Section>
      ) : (
        <UsersAndAcls />
      )}
      <List title="Quotas" loaded={quotas} rows={(a: QuotaList) => a.quotas} columns={quotaColumns} search={(q) => JSON.stringify(q)} empty="There are no quotas." />
    </>
  );
}

const listenerColumns: Column<Listener>[] = [
  { title: "Listener", cell: (l) => visible(l.name) },
  { title: "Address", cell: (l) => visible(l.address) },
  { title: "Accepts", cell: (l) => <Badge tone={l.accepts.includes("plaintext") ? "warning" : "good"}>{l.accepts}</Badge> },
  { title: "Client certificate", cell: (l) => (l.client_cert === "none" ? "not requested" : l.client_cert) },
];

/** What the values of the settings mean. */
const inWords: Record<"acls" | "admin" | "raft", Record<string, string>> = {
  acls: { off: "not checked", audit: "checked, but refusals are only logged", on: "enforced" },
  admin: { open: "open to anyone who reaches it", users: "requires TLS and authentication" },
  raft: { off: "not used", optional: "used where possible, and plaintext is accepted", required: "required" },
};

const Protection = ({ security: s }: { security: Security }) => (
  <Section title={`Protection of node ${s.node}`}>
    <dl>
      <dt>ACLs</dt>
      <dd>{inWords.acls[s.acl_mode] ?? s.acl_mode}</dd>
      <dt>Admin address</dt>
      <dd>{inWords.admin[s.admin_security] ?? s.admin_security}</dd>
      <dt>TLS between nodes</dt>
      <dd>{inWords.raft[s.raft_tls] ?? s.raft_tls}</dd>
      {items(s.certificates).map((c) => (
        <Fragment key={c.file}>
          <dt>Certificate {visible(c.file)}</dt>
          <dd>{c.error ? visible(c.error) : `valid until ${dateAndClock(new Date(c.expires))}`}</dd>
        </Fragment>
      ))}
    </dl>
    <Table label="Listeners" columns={listenerColumns} rows={s.listeners} rowKey={(l) => l.name} empty="There are no listeners." />
  </Section>
);

const sessionColumns: Column<Session>[] = [
  { title: "User", cell: (s) => visible(s.user), order: (s) => s.user, width: "name" },
  { title: "Login", cell: (s) => visible(s.login ?? "–"), order: (s) => s.login ?? "" },
  { title: "E-mail", cell: (s) => visible(s.email ?? "–"), order: (s) => s.email ?? "" },
  { title: "Until", cell: (s) => dateAndClock(new Date(s.until)), order: (s) => s.until },
];

const refusalColumns: Column<Refusal>[] = [
  { title: "Principal", cell: (r) => visible(r.principal), order: (r) => r.principal, width: "name" },
  { title: "Lacks", cell: (r) => r.operation, order: (r) => r.operation },
  { title: "On", cell: (r) => `${r.resource} ${visible(r.name)}`, order: (r) => r.resource + r.name, width: "name" },
  { title: "For the subject", cell: (r) => visible(r.subject ?? "–"), order: (r) => r.subject ?? "", width: "name" },
  { title: "Result", cell: (r) => <Badge tone={r.enforced ? "bad" : "warning"}>{r.enforced ? "refused" : "only recorded"}</Badge>, order: (r) => (r.enforced ? 0 : 1) },
  { title: "Decided by", cell: (r) => visible(r.by), order: (r) => r.by, width: "name" },
  { title: "From", cell: (r) => visible(r.address), order: (r) => r.address },
  { title: "Count", cell: (r) => count(r.count), order: (r) => r.count, number: true },
  { title: "Last", cell: (r) => dateAndClock(new Date(r.last)), order: (r) => Date.parse(r.last) },
];

/** The list of 'chronik acl denied'. */
function RefusedAccess({ loaded }: { loaded: Loaded<Refusals> }) {
  const silent = items(loaded.data?.silent);
  const since = loaded.data?.since ? `since ${dateAndClock(new Date(loaded.data.since))}` : "since an unknown time";
  const stopsEarly = (r: Refusal) => r.enforced && !r.subject && r.operation === "Describe" && r.resource !== "Cluster";
  return (
    <>
      <List
        title="Refused access"
        loaded={loaded}
        rows={(a: Refusals) => items(a.refusals)}
        columns={refusalColumns}
        search={(r) => [r.principal, r.operation, r.resource, r.name, r.subject, r.address].join(" ")}
        empty={`${silent.length > 0 ? "The nodes that answer" : "The nodes"} have recorded no access that the ACLs still refuse.`}
      >
        <p class="quiet">Refusals are known {since}. A node forgets its own when it restarts, and keeps only the latest.</p>
      </List>
      {silent.length > 0 && <p class="failure">The refusals of node {silent.join(", ")} are unknown.</p>}
      {items(loaded.data?.refusals).some(stopsEarly) && (
        <p class="quiet">Clients ask for Describe first, and stop if it is refused. A producer needs Write and a consumer Read, and both include Describe.</p>
      )}
    </>
  );
}

function disconnectedText({ closed, sessions, namesakes, silent }: Disconnected) {
  const ended = sessions === undefined ? "an unknown number of sessions" : counted(sessions, "session");
  const text = closed === 0 && sessions === 0 ? "No connection or session of this user was found." : `Closed ${counted(closed, "connection")}, and ended ${ended}.`;
  const others = namesakes && `The sessions of ${namesakes.map(visible).join(", ")} go on, although they also have this name.`;
  const gap = items(silent).length > 0 && `Node ${items(silent).join(", ")} did not answer: the user may still be connected there.`;
  return [text, others, gap].filter(Boolean).join(" ");
}

/** A user's own new password would end its session before it could be copied. */
function UserActions(props: { user: string; ask: (action: "password" | "delete") => void }) {
  const { user } = props;
  if (user === useContext(SignedIn).user) return <span class="quiet">you</span>;
  return (
    <div class="choices">
      <Guarded
        needs={{ operation: "SetPassword" }}
        aria-label={visible(`New password for ${user}`)}
        onClick={() => props.ask("password")}
      >
        New password
      </Guarded>
      <Guarded needs={{ operation: "DeleteUser" }} aria-label={visible(`Delete ${user}`)} onClick={() => props.ask("delete")}>
        Delete
      </Guarded>
    </div>
  );
}

function UsersAndAcls() {
  const command = useCommand();
  const users = useLoaded<UserList>("/v1/users", 15);
  const acls = useLoaded<ACLList>("/v1/acls", 15);
  const sessions = useLoaded<Sessions>("/v1/sessions", 15);
  const refusals = useLoaded<Refusals>("/v1/cluster/denied", 15);
  const reloadAcls = () => (acls.reload(), refusals.reload());
  const silent = items(sessions.data?.silent);
  const [leaving, setLeaving] = useState<string>();
  const [changed, setChanged] = useState<{ user: string; action: "password" | "delete" }>();
  const afterChange = { onDone: () => (users.reload(), sessions.reload(), reloadAcls()), close: () => setChanged(undefined) };
  const [asked, setAsked] = useState<ActionProps<ChangedACLs>>();
  const remove: Column<ACL> = {
    title: "Action",
    cell: (a) => (
      <Guarded needs={{ operation: "RemoveACLs" }} aria-label={visible(`Remove ${a.permission} ${a.principal} ${a.operation} ${a.resource} ${a.name}`)} onClick={() => setAsked(removal(a, command))}>
        Remove
      </Guarded>
    ),
  };
  const disconnect: Column<{ user: string }> = {
    title: "Action",
    cell: ({ user }) => (
      <Guarded needs={{ operation: "DisconnectUser" }} onClick={() => setLeaving(user)}>
        Disconnect
      </Guarded>
    ),
  };
  const userColumns: Column<User>[] = [
    { title: "User", cell: (u) => visible(u.user), order: (u) => u.user, width: "name" },
    { title: "Role", cell: (u) => (u.superuser ? <Badge tone="warning">superuser</Badge> : "permissions by ACLs"), order: (u) => (u.superuser ? 0 : 1) },
    {
      title: "Mechanisms",
      cell: (u) => (
        <>
          {items(u.mechanisms).join(", ") || "–"}
          {u.old_password_until && <div class="quiet">The old password is valid until {dateAndClock(new Date(u.old_password_until))}.</div>}
        </>
      ),
    },
    disconnect,
    { title: "Account", cell: ({ user }) => <UserActions user={user} ask={(action) => setChanged({ user, action })} /> },
  ];
  return (
    <>
      <List title="Users" loaded={users} rows={(a: UserList) => a.users} columns={userColumns} search={(u) => u.user} empty="There are no users." />
      <CreateUser onDone={users.reload} />
      <List title="ACLs" loaded={acls} rows={(a: ACLList) => a.acls} columns={[...aclColumns, remove]} search={(a) => `${a.principal} ${a.resource} ${a.name}`} empty="There are no ACLs." />
      <RefusedAccess loaded={refusals} />
      <CreateAcls users={users.data?.users.map((u) => u.user) ?? []} onDone={reloadAcls} />
      <List
        title="Sessions"
        loaded={sessions}
        rows={(a: Sessions) => items(a.sessions)}
        columns={[...sessionColumns, disconnect]}
        search={(s) => [s.user, s.login, s.email].join(" ")}
        empty="No session was found."
      />
      {silent.length > 0 && <p class="failure">The sessions of node {silent.join(", ")} are unknown.</p>}
      {leaving && (
        <Question
          label="Disconnect"
          title={`Close all connections of ${visible(leaving)}?`}
          text="The user's sessions in this console end, too. Its clients may connect again with a valid password or token."
          path={`/v1/users/${encodeURIComponent(leaving)}/disconnect`}
          command={command(["user", "disconnect"], [leaving])}
          done={disconnectedText}
          onDone={sessions.reload}
          close={() => setLeaving(undefined)}
        />
      )}
      {changed?.action === "password" && <Question {...newPassword(changed.user, command)} {...afterChange} />}
      {changed?.action === "delete" && <Question {...deletion(changed.user, command)} {...afterChange} />}
      {asked && <Question {...asked} onDone={reloadAcls} close={() => setAsked(undefined)} />}
    </>
  );
}
