import { useState } from "preact/hooks";
import { Action, type ActionProps } from "../action";
import { items, withQuery } from "../api";
import { useCommand } from "../cluster";
import { counted, visible } from "../format";
import { Badge, Check, Choice, type Column, Copyable, Field, Section, Table } from "../parts";
import type { ACL, ChangedACLs, CreatedUser, DeletedUser, NewPassword } from "../types";
import { Warnings } from "./settings";

export const aclColumns: Column<ACL>[] = [
  { title: "Principal", cell: (a) => visible(a.principal), order: (a) => a.principal, width: "name" },
  { title: "Access", cell: (a) => <Badge tone={a.permission === "Allow" ? "good" : "bad"}>{a.permission}</Badge>, order: (a) => a.permission },
  { title: "Operation", cell: (a) => a.operation, order: (a) => a.operation },
  { title: "Resource", cell: (a) => `${a.resource} ${visible(a.name)}`, order: (a) => a.resource + a.name, width: "name" },
  { title: "Applies to", cell: names },
  { title: "From", cell: (a) => (a.host === "*" ? "anywhere" : visible(a.host)), width: "name" },
];

/** The names for which an ACL holds. */
function names(a: ACL): string {
  if (a.pattern === "Prefixed") return "names with this prefix";
  return a.name === "*" ? "all names" : "this exact name";
}

const AclTable = (props: { acls: ACL[] | null; empty: string }) => (
  <Table label="Changed ACLs" columns={aclColumns} rows={props.acls} rowKey={(a) => JSON.stringify(a)} empty={props.empty} />
);

const preview = ({ acls, existing, warnings }: ChangedACLs) => (
  <>
    <Warnings sentences={items(warnings)} />
    <AclTable acls={acls} empty="Nothing changes." />
    {existing && <p>The cluster has {existing.length === items(acls).length ? "all" : existing.length} of them already.</p>}
  </>
);

const passwordPreview = <p>The node generates the password. It is shown only once.</p>;

const showPassword = ({ password }: { password?: string }) => (
  <>
    <p>Copy the password now. The cluster stores only what checks it.</p>
    <Copyable text={password ?? ""} label="Copy the password" />
  </>
);

const userPath = (user: string, action: string) => `/v1/users/${encodeURIComponent(user)}/${action}`;

/** The question before a user gets a new password. */
export const newPassword = (user: string, command: ReturnType<typeof useCommand>): ActionProps<NewPassword> => ({
  label: "Set a new password",
  title: `Give ${visible(user)} a new password?`,
  text: "The old password stops working at once. Open connections stay open, but the user's sessions in this console end.",
  path: userPath(user, "password"),
  command: command(["user", "password"], [user]),
  preview: () => passwordPreview,
  result: showPassword,
  done: "The password is changed.",
});

/** The question before a user is deleted. */
export const deletion = (user: string, command: ReturnType<typeof useCommand>): ActionProps<DeletedUser> => ({
  label: "Delete",
  title: `Delete the user ${visible(user)}?`,
  text: "Its connections are closed. The ACLs that allow it something are deleted, too. Those that deny stay.",
  path: userPath(user, "delete"),
  command: command(["user", "delete"], [user]),
  preview: (plan) => <AclTable acls={plan.deleted_acls} empty="No ACL allows the user anything." />,
  confirm: user,
  done: ({ warning }) => `The user is deleted.${warning ? ` Warning: ${visible(warning)}.` : ""}`,
});

export function CreateUser(props: { onDone: () => void }) {
  const [typed, setName] = useState("");
  const [superuser, setSuperuser] = useState(false);
  const command = useCommand();
  const user = typed.trim();
  return (
    <Section title="Create a user">
      <form class="fields" onSubmit={(e) => e.preventDefault()}>
        <Field label="Name" value={typed} set={setName} />
        <Check label="Superuser" value={superuser} set={setSuperuser} />
        <Action<CreatedUser>
          needs={{ operation: "CreateUser" }}
          label="Create"
          disabled={!user}
          title={`Create the user ${visible(user)}?`}
          text={superuser ? "A superuser may do everything: no ACL is checked." : "The user has only the permissions that ACLs give it."}
          path={withQuery<"CreateUser">("/v1/users", { user, superuser: superuser || undefined })}
          command={command(["user", "create"], [user], superuser ? ["--superuser"] : [])}
          preview={(plan) => (
            <>
              {passwordPreview}
              <Warnings sentences={items(plan.warnings)} />
            </>
          )}
          result={showPassword}
          done="The user is created."
          onDone={() => (setName(""), setSuperuser(false), props.onDone())}
        />
      </form>
    </Section>
  );
}

/** The operations of each resource, as in internal/security/acl. */
const operations = {
  Topic: ["Read", "Write", "Create", "Delete", "Alter", "Describe", "DescribeConfigs", "AlterConfigs", "All"],
  Group: ["Read", "Delete", "Describe", "DescribeConfigs", "AlterConfigs", "All"],
  Cluster: ["Create", "Alter", "Describe", "ClusterAction", "DescribeConfigs", "AlterConfigs", "IdempotentWrite", "All"],
  TransactionalId: ["Write", "Describe", "All"],
};
type Resource = keyof typeof operations;

/** Each operation on each resource, which is what one command 'chronik acl create' gives. */
interface Grant {
  operations: string[];
  on: [Resource, string][];
}

/** The role of docs/operate/security.md. It lacks Read on groups, because that allows to commit offsets. */
const readOnly: Grant[] = [
  { operations: ["Describe", "DescribeConfigs"], on: [["Cluster", ""], ["Topic", "*"], ["Group", "*"]] },
  { operations: ["Describe"], on: [["TransactionalId", "*"]] },
  { operations: ["Read"], on: [["Topic", "*"]] },
];

interface Access {
  user: string;
  grants: Grant[];
  prefix?: boolean;
  deny?: boolean;
  host?: string;
  /** A star inside a name is meant as an ordinary character. */
  literal?: boolean;
}

const hasStar = (grant: Grant) => grant.on.some(([, name]) => name !== "*" && name.includes("*"));

/** A group of users is named by its principal. */
const isGroup = (user: string) => user.startsWith("Group:");

function queryOf({ user, grants, prefix, deny, host }: Access) {
  const right = grants.flatMap((g) => g.on.flatMap(([resource, name]) => g.operations.map((op) => `${op}:${resource}:${name}`)));
  return { ...(isGroup(user) ? { principal: user } : { user }), right, prefix: prefix || undefined, deny: deny || undefined, host };
}

const resourceFlags = { Topic: "--topic", Group: "--group", TransactionalId: "--transactional-id" };

function flagsOf({ user, prefix, deny, host, literal }: Access, grant: Grant): string[] {
  return [
    ...[isGroup(user) ? "--principal" : "--user", user],
    ...grant.operations.flatMap((op) => ["--operation", op]),
    ...grant.on.flatMap(([resource, name]) => (resource === "Cluster" ? ["--cluster"] : [resourceFlags[resource], name])),
    ...(prefix ? ["--prefix"] : []),
    ...(literal ? ["--literal"] : []),
    ...(deny ? ["--deny"] : []),
    ...(host ? ["--host", host] : []),
  ];
}

const purposes = ["consume", "produce", "read everything, change nothing", "one operation"] as const;

export function CreateAcls(props: { users: string[]; onDone: () => void }) {
  const [user, setUser] = useState("");
  const [purpose, setPurpose] = useState<(typeof purposes)[number]>("consume");
  const [chosen, setResource] = useState<Resource>("Topic");
  const [chosenOperation, setOperation] = useState("Describe");
  const [name, setName] = useState("");
  const [second, setSecond] = useState("");
  const [prefix, setPrefix] = useState(false);
  const [deny, setDeny] = useState(false);
  const [literal, setLiteral] = useState(false);
  const [host, setHost] = useState("");
  const command = useCommand();
  const role = purpose === "read everything, change nothing";
  const single = purpose === "one operation";
  const resource = single ? chosen : "Topic";
  const named = !role && resource !== "Cluster";
  const operation = operations[resource].includes(chosenOperation) ? chosenOperation : "Describe";
  const grant: Grant = { operations: [single ? operation : purpose === "consume" ? "Read" : "Write"], on: [[resource, named ? name.trim() : ""]] };
  if (!single && second.trim()) grant.on.push([purpose === "consume" ? "Group" : "TransactionalId", second.trim()]);
  const star = !role && hasStar(grant);
  const access: Access = {
    user: user.trim(),
    grants: role ? readOnly : [grant],
    prefix: named && prefix,
    deny: !role && deny,
    host: host.trim(),
    literal: star && literal,
  };
  return (
    <Section title="Add ACLs">
      <form class="fields" onSubmit={(e) => e.preventDefault()}>
        <Field label="User" value={user} set={setUser} options={props.users} />
        <Choice label="Access" value={purpose} set={(p) => (setPurpose(p), setSecond(""))} options={purposes} />
        {single && <Choice label="Resource" value={resource} set={setResource} options={Object.keys(operations) as Resource[]} />}
        {single && <Choice label="Operation" value={operation} set={setOperation} options={operations[resource]} />}
        {named && <Field label={resource === "TransactionalId" ? "Transactional id" : resource} value={name} set={setName} help="acl-help" />}
        {!role && !single && <Field label={purpose === "consume" ? "Group" : "Transactional id"} value={second} set={setSecond} placeholder="none" />}
        <Field label="From the address" value={host} set={setHost} placeholder="anywhere" />
        {named && <Check label="Names are prefixes" value={prefix} set={setPrefix} />}
        {star && <Check label="The star is literal" value={literal} set={setLiteral} />}
        {!role && <Check label="Deny" value={deny} set={setDeny} />}
        <Action<ChangedACLs>
          needs={{ operation: "CreateACLs" }}
          label="Add"
          disabled={!access.user || (named && !name.trim())}
          title={`${access.deny ? "Deny" : "Allow"} this access for ${visible(access.user)}?`}
          text="The ACLs apply at once, also for open connections. An ACL that denies is stronger than all that allow."
          path={withQuery<"CreateACLs">("/v1/acls", { ...queryOf(access), literal: access.literal || undefined })}
          command={access.grants.map((g) => command(["acl", "create"], [], flagsOf(access, g))).join("\n")}
          preview={preview}
          done="The ACLs are added."
          onDone={() => (setLiteral(false), props.onDone())}
        />
        <p id="acl-help" class="quiet">
          The name * matches every name, the user * every user, and Group:NAME the members of a group. Inside a name,
          a star matches nothing but a star: use a prefix.
        </p>
      </form>
    </Section>
  );
}

/** The question before an ACL is removed. */
export function removal(a: ACL, command: ReturnType<typeof useCommand>): ActionProps<ChangedACLs> {
  const grant: Grant = { operations: [a.operation], on: [[a.resource as Resource, a.name]] };
  // The node removes one prefix User:, so a name that has such a prefix itself needs the principal.
  const user = a.principal.replace(/^User:(?!User:|Group:)/, "");
  const [prefix, deny] = [a.pattern === "Prefixed", a.permission === "Deny"];
  const access: Access = { user, grants: [grant], prefix, deny, host: a.host, literal: hasStar(grant) };
  return {
    label: "Remove",
    title: `Remove this ACL of ${visible(user)}?`,
    text: "The change applies at once, also for open connections.",
    path: withQuery<"RemoveACLs">("/v1/acls/remove", queryOf(access)),
    command: command(["acl", "delete"], [], flagsOf(access, grant)),
    preview,
    done: ({ acls }) => `Removed ${counted(items(acls).length, "ACL")}.`,
  };
}
