import { useRef, useState } from "preact/hooks";
import { Action } from "../action";
import { items, useLoaded, withQuery } from "../api";
import { useCommand } from "../cluster";
import { bytes, duration, visible } from "../format";
import { Badge, type Column, Pending, Section, Table } from "../parts";
import type { AlteredGroup, AlteredTopic, Config, ConfigChange, ConfigList, TopicDetail } from "../types";

/** The value of a setting. Long numbers are also shown in larger units. */
function Value(props: { name: string; value: string }) {
  const n = /^\d+$/.test(props.value) ? Number(props.value) : 0;
  const meaning = props.name.endsWith(".ms") ? duration(n / 1000) : props.name.endsWith(".bytes") ? bytes(n) : "";
  const helps = meaning !== "" && n >= 10_000 && n < 1e15;
  return (
    <>
      {visible(props.value) || "(empty)"} {helps && <span class="quiet">({meaning})</span>}
    </>
  );
}

const isOwn = (c: Config) => c.source === "topic" || c.source === "group";

const columns = (choose: (name: string) => void): Column<Config>[] => [
  {
    title: "Setting",
    cell: (c) => (
      <button class="link" onClick={() => choose(c.name)}>
        {c.name}
      </button>
    ),
    order: (c) => c.name,
  },
  { title: "Value", cell: (c) => <Value name={c.name} value={c.value} />, width: "name" },
  { title: "Comes from", cell: (c) => (isOwn(c) ? <Badge tone="good">this {c.source}</Badge> : c.source), order: (c) => c.source },
];

/** A topic or a group that has settings. */
type Altered = AlteredTopic | AlteredGroup;

interface Owner {
  kind: "topic" | "group";
  name: string;
}

export function SettingsView(props: { topic: TopicDetail; onDone: () => void }) {
  const { topic, configs, config_error } = props.topic;
  return (
    <>
      {config_error && <p class="failure">{visible(config_error)}</p>}
      <Settings owner={{ kind: "topic", name: topic }} configs={items(configs)} first="retention.ms" onDone={props.onDone} />
    </>
  );
}

/** The settings that hold for a group of this kind. */
export function GroupSettings(props: { group: string; kind: "consumer" | "share" | "streams" }) {
  const { data, error, reload } = useLoaded<ConfigList>(withQuery("/v1/groups/settings", { group: props.group }), 15);
  if (!data) {
    return <Section title="Settings">{error?.status === 403 ? <p class="quiet">{error.message}</p> : <Pending error={error} />}</Section>;
  }
  const configs = data.configs.filter((c) => c.name.startsWith(`${props.kind}.`) || (props.kind === "share" && c.name.startsWith("errors.")));
  const first = props.kind === "share" ? "share.auto.offset.reset" : `${props.kind}.session.timeout.ms`;
  return <Settings owner={{ kind: "group", name: props.group }} configs={configs} first={first} onDone={reload} />;
}

function Settings(props: { owner: Owner; configs: Config[]; first: string; onDone: () => void }) {
  const { owner, configs } = props;
  const own = configs.filter(isOwn);
  const others = configs.filter((c) => !isOwn(c));
  const [chosen, choose] = useState(props.first);
  const field = useRef<HTMLInputElement>(null);
  const config = configs.find((c) => c.name === chosen) ?? configs[0];
  return (
    <>
      {config && <ChangeForm owner={owner} config={config} configs={configs} choose={choose} field={field} onDone={props.onDone} />}
      <Section title="Settings">
        <Table
          label="Settings"
          columns={columns((name) => (choose(name), field.current?.focus()))}
          rows={[...own, ...others]}
          rowKey={(c) => c.name}
          search={(c) => c.name}
          empty="There are no settings."
        />
      </Section>
    </>
  );
}

interface ChangeFormProps {
  owner: Owner;
  config: Config;
  configs: Config[];
  choose: (name: string) => void;
  field: { current: HTMLInputElement | null };
  onDone: () => void;
}

function ChangeForm(props: ChangeFormProps) {
  const { owner, config, configs } = props;
  const { name } = config;
  const [typed, type] = useState<{ name: string; value: string }>();
  const command = useCommand();
  const value = typed?.name === name ? typed.value : config.value;
  const ofTopic = owner.kind === "topic";
  const path = (query: Record<string, string>) =>
    ofTopic ? withQuery(`/v1/topics/${encodeURIComponent(owner.name)}/settings`, query) : withQuery("/v1/groups/settings", { group: owner.name, ...query });
  const done = () => {
    type(undefined);
    props.onDone();
  };
  const preview = (plan: Altered) => <Changes plan={plan} />;
  return (
    <Section title="Change a setting">
      <form class="fields" onSubmit={(e) => e.preventDefault()}>
        <label>
          Setting
          <select value={name} onChange={(e) => props.choose(e.currentTarget.value)}>
            {configs.map((c) => (
              <option key={c.name}>{c.name}</option>
            ))}
          </select>
        </label>
        <label>
          Value
          <input ref={props.field} value={value} onInput={(e) => type({ name, value: e.currentTarget.value })} aria-describedby="setting-help" />
        </label>
        <Action<Altered>
          label="Change"
          disabled={value === config.value}
          title={`Change ${name} of ${visible(owner.name)}?`}
          text={ofTopic ? "The new value holds at once, for all partitions of the topic." : "The new value holds for all members of the group."}
          path={path({ config: `${name}=${value}` })}
          command={command([owner.kind, "alter"], [owner.name], ["--config", `${name}=${value}`])}
          preview={preview}
          done="The setting is changed."
          onDone={done}
        />
        <Action<Altered>
          label="Back to the default"
          disabled={!isOwn(config)}
          title={`Return ${name} of ${visible(owner.name)} to the default?`}
          text={`The ${owner.kind} then has no value of its own.${ofTopic ? " It follows the default of the cluster, also when that changes." : ""}`}
          path={path({ delete_config: name })}
          command={command([owner.kind, "alter"], [owner.name], ["--delete-config", name])}
          preview={preview}
          done="The setting has its default."
          onDone={done}
        />
        <p id="setting-help" class="quiet">
          {config.doc}
        </p>
      </form>
    </Section>
  );
}

const changeColumns: Column<ConfigChange>[] = [
  { title: "Setting", cell: (c) => c.name },
  { title: "Now", cell: (c) => <Value name={c.name} value={c.before} />, width: "name" },
  {
    title: "New",
    cell: (c) => (
      <strong>
        <Value name={c.name} value={c.after} />
      </strong>
    ),
    width: "name",
  },
];

const Changes = ({ plan }: { plan: Altered }) => (
  <Table label="New values" columns={changeColumns} rows={plan.configs} rowKey={(c) => c.name} empty="Nothing changes." />
);
