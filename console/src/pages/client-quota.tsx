import { useState } from "preact/hooks";
import { Question } from "../action";
import { items, withQuery } from "../api";
import { useCommand } from "../cluster";
import { visible } from "../format";
import { Choice, Field } from "../parts";
import type { ChangedQuota, KafkaClient } from "../types";
import { idOf } from "./client-details";
import { Warnings } from "./settings";

interface Target {
  title: string;
  names: { user?: string; client_id?: string; ip?: string };
}

/** The quotas that reach a client, the narrowest first. In a quota, the name * would reach all others, too. */
function targetsOf({ user, client_id, address, pattern, quotas }: KafkaClient): Target[] {
  const hasID = !pattern && client_id !== "" && client_id !== "*";
  const hasUser = user !== "ANONYMOUS" && user !== "*";
  // A quota with a user would hide one that has only the client id.
  const needsUser = user === "ANONYMOUS" && items(quotas).some((q) => q.user);
  const all: (Target | false)[] = [
    hasID && (hasUser || needsUser) && { title: "this client id of this user", names: { user, client_id } },
    hasID && { title: "this client id", names: { client_id } },
    hasUser && { title: "all clients of this user", names: { user } },
    { title: "all clients at this address", names: { ip: address } },
    user === "ANONYMOUS" && { title: "all unauthenticated clients", names: { user } },
  ];
  return all.filter((target) => !!target);
}

const clientLimits = [
  { name: "produce", label: "Produced bytes a second", example: "10MB" },
  { name: "consume", label: "Consumed bytes a second", example: "10MB" },
  { name: "processor", label: "Percent of a core for requests", example: "5" },
];

const addressLimits = [{ name: "connections", label: "New connections a second", example: "10" }];

export function QuotaQuestion({ client, close }: { client: KafkaClient; close: () => void }) {
  const targets = targetsOf(client);
  const [title, setTitle] = useState(targets[0]?.title ?? "");
  const [typed, setTyped] = useState<Record<string, string>>({});
  const command = useCommand();
  const names = targets.find((target) => target.title === title)?.names ?? {};
  const fields = names.ip ? addressLimits : clientLimits;
  const limits = fields.map(({ name }) => [name, typed[name]?.trim() ?? ""] as const).filter(([, value]) => value);
  const values = { ...names, ...Object.fromEntries(limits) };
  const flags = Object.entries(values).flatMap(([name, value]) => [`--${name.replace("_", "-")}`, value]);
  return (
    <Question<ChangedQuota>
      label="Set the quota"
      title={`Limit ${idOf(client)}?`}
      text={`It is user ${visible(client.user)} at ${client.address}. Each node applies the limits by itself, and a client above one is throttled. An empty field changes nothing.`}
      path={withQuery<"SetQuota">("/v1/quotas", values)}
      command={command(["quota", "set"], [], flags)}
      disabled={limits.length === 0}
      preview={(plan) => <Warnings sentences={items(plan.warnings)} />}
      done="The quota is set. The page Security lists it."
      close={close}
    >
      <div class="fields stacked">
        <Choice label="For" value={title} set={setTitle} options={targets.map((target) => target.title)} />
        {fields.map(({ name, label, example }) => (
          <Field key={name} label={label} placeholder={`such as ${example}`} value={typed[name] ?? ""} set={(value) => setTyped({ ...typed, [name]: value })} />
        ))}
      </div>
    </Question>
  );
}
