import { useId, useState } from "preact/hooks";
import { IfPermitted, Question } from "../action";
import { filterBy, useQuery } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { useCommand } from "../cluster";
import { bytes, duration, visible } from "../format";
import { Badge, Check, type Column, Failure, Field, LoadState, Pending, RiskConsent, Section, Table } from "../parts";
import { type Needs, useRefusal } from "../permissions";
import type { AlteredGroup, AlteredTopic, Config, ConfigChange, ConfigList, CreatedTopic, TopicDetail, TopicSetting, TopicSettings } from "../types";

/** A time in milliseconds, without a smaller unit that is zero. */
export const span = (ms: number) => (ms < 1000 ? `${ms} ms` : duration(ms / 1000).replace(/ 0 \w+$/, ""));

/** The value of a setting. Long numbers are also shown in larger units. */
function Value(props: { name: string; value: string }) {
  const n = /^\d+$/.test(props.value) ? Number(props.value) : 0;
  const meaning = n >= 1e15 ? "no limit" : props.name.endsWith(".ms") ? span(n) : props.name.endsWith(".bytes") ? bytes(n) : "";
  return (
    <span>
      {visible(props.value) || "(empty)"} {meaning !== "" && n >= 10_000 && <span class="quiet unit">({meaning})</span>}
    </span>
  );
}

const isOwn = (c: Config) => c.source === "topic" || c.source === "group";

/** The settings that most topics change. They come first. */
const common = ["retention.ms", "retention.bytes", "cleanup.policy", "max.message.bytes", "compression.type", "remote.storage.enable"];

const rank = (name: string) => (common.includes(name) ? common.indexOf(name) : common.length);

/** The values that a field suggests. */
function suggestions(name: string, known?: TopicSetting): string[] | undefined {
  if (name === "cleanup.policy") return [...items(known?.choices), "compact,delete"];
  return known?.choices ?? (name.endsWith("retention.ms") ? ["1h", "1d", "7d", "30d"] : undefined);
}

const Meaning = (props: { id: string; name: string; doc?: string }) => (
  <p id={props.id} class="quiet meaning">
    {props.doc} {props.name.endsWith(".ms") && "You can also write a time such as 30s, 12h or 7d."}
  </p>
);

const useTopicSettings = () => useLoaded<TopicSettings>("/v1/topic-settings", 0);

export interface Pair {
  name: string;
  value: string;
}

/** The fields for the settings of a new topic. */
export function NewSettings(props: { pairs: Pair[]; set: (pairs: Pair[]) => void }) {
  const { data, error } = useTopicSettings();
  const id = useId();
  const all = items(data?.settings);
  const names = all.filter((s) => !s.no_effect).map((s) => s.name);
  names.sort((a, b) => rank(a) - rank(b));
  // The last row is empty, and becomes the next setting.
  const last = props.pairs.at(-1);
  const rows = !last || last.value ? [...props.pairs, { name: "", value: "" }] : props.pairs;
  return (
    <>
      <Failure error={error} />
      {rows.map((pair, i) => {
        const known = all.find((s) => s.name === pair.name.trim());
        const change = (part: Partial<Pair>) => props.set(rows.map((old) => (old === pair ? { ...old, ...part } : old)));
        return (
          <div key={i} class="fields pair">
            <Field label={`Setting ${i + 1}`} value={pair.name} set={(name) => change({ name })} options={names} placeholder="optional" help={id + i} />
            <Field label={`Value ${i + 1}`} value={pair.value} set={(value) => change({ value })} options={suggestions(pair.name, known)} help={id + i} />
            {known && <Meaning id={id + i} name={known.name} doc={known.doc} />}
          </div>
        );
      })}
    </>
  );
}

const columns = (refusal?: string): Column<Config>[] => [
  {
    title: "Setting",
    cell: (c) => (
      <button class="link setting" disabled={!!refusal} title={refusal} onClick={() => filterBy("setting", c.name)}>
        {c.name}
      </button>
    ),
    order: (c) => c.name,
  },
  { title: "Value", cell: (c) => <Value name={c.name} value={c.value} /> },
  { title: "Comes from", cell: (c) => (isOwn(c) ? <Badge tone="info">this {c.source}</Badge> : <span class="quiet">{c.source}</span>), order: (c) => c.source },
  { title: "Meaning", cell: (c) => <div class="quiet meaning">{c.doc}</div>, width: "name", minor: true },
];

/** A topic or a group that has settings. */
type Altered = AlteredTopic | AlteredGroup;

interface Props {
  owner: { kind: "topic" | "group"; name: string };
  configs: Config[];
  known?: TopicSetting[];
  onDone: () => void;
}

export function SettingsView(props: { topic: TopicDetail; onDone: () => void }) {
  const { topic, configs, config_error } = props.topic;
  const { data, error } = useTopicSettings();
  if (config_error) return <p class="failure">{config_error.includes("TOPIC_AUTHORIZATION_FAILED") ? "To see the settings, you need the operation DescribeConfigs on the topic." : visible(config_error)}</p>;
  return (
    <>
      <Failure error={error} />
      <Settings owner={{ kind: "topic", name: topic }} configs={items(configs)} known={items(data?.settings)} onDone={props.onDone} />
    </>
  );
}

/** The settings that hold for a group of this kind. */
export function GroupSettings(props: { group: string; kind: "consumer" | "share" | "streams" }) {
  const loaded = useLoaded<ConfigList>(withQuery<"GetGroupSettings">("/v1/groups/settings", { group: props.group }), 15);
  const { data, error, reload } = loaded;
  if (!data) {
    return <Section title="Settings">{error?.status === 403 ? <p class="quiet">{error.message}</p> : <Pending error={error} />}</Section>;
  }
  const configs = data.configs.filter((c) => c.name.startsWith(`${props.kind}.`) || (props.kind === "share" && c.name.startsWith("errors.")));
  return (
    <>
      <LoadState loaded={loaded} />
      <Settings owner={{ kind: "group", name: props.group }} configs={configs} onDone={reload} />
    </>
  );
}

function Settings(props: Props) {
  const chosen = useQuery("setting");
  const searches = useQuery("settings") !== "";
  const [all, setAll] = useState(false);
  const { kind, name } = props.owner;
  const needs: Needs = kind === "topic" ? { operation: "AlterTopic", topic: name } : { operation: "AlterGroup", group: name };
  const refusal = useRefusal(needs);
  const config = props.configs.find((c) => c.name === chosen);
  const sorted = [...props.configs].sort((a, b) => Number(isOwn(b)) - Number(isOwn(a)) || rank(a.name) - rank(b.name));
  const rows = props.owner.kind === "group" || all || searches ? sorted : sorted.filter((c) => isOwn(c) || common.includes(c.name));
  return (
    <Section title="Settings" aside={props.owner.kind === "topic" && <button aria-pressed={all} onClick={() => setAll(!all)} children={`Show all ${sorted.length}`} />}>
      <Table label="Settings" columns={columns(refusal)} rows={rows} rowKey={(c) => c.name} search={(c) => `${c.name} ${c.doc}`} empty="There are no settings." />
      {config && (
        <IfPermitted needs={needs} title={`Change ${config.name}`} close={() => filterBy("setting", "")}>
          <ChangeDialog key={chosen} {...props} config={config} />
        </IfPermitted>
      )}
    </Section>
  );
}

function ChangeDialog(props: Props & { config: Config }) {
  const { owner } = props;
  const [config] = useState(props.config);
  const { name } = config;
  const [value, type] = useState(config.value);
  const [resets, setResets] = useState(false);
  const command = useCommand();
  const ofTopic = owner.kind === "topic";
  const query = resets ? { delete_config: name } : { config: `${name}=${value}` };
  const short = useShortRetention(JSON.stringify(query));
  const known = props.known?.find((s) => s.name === name);
  return (
    <Question<Altered>
      label="Change"
      disabled={!resets && value === config.value}
      title={`Change ${name} of ${visible(owner.name)}?`}
      text={resets ? `The ${owner.kind} then has no value of its own. It follows the default, also when that changes.` : ofTopic ? "The new value applies at once, to all partitions of the topic." : "The new value applies to all members of the group."}
      path={ofTopic ? withQuery<"AlterTopic">(`/v1/topics/${encodeURIComponent(owner.name)}/settings`, { ...query, ...short.query }) : withQuery<"AlterGroup">("/v1/groups/settings", { group: owner.name, ...query })}
      command={command([owner.kind, "alter"], [owner.name], resets ? ["--delete-config", name] : ["--config", `${name}=${value}`, ...short.flags])}
      refuses={(plan) => "topic" in plan && short.refuses(plan)}
      preview={(plan) => (
        <>
          <Table label="New values" columns={changeColumns} rows={plan.configs} rowKey={(c) => c.name} empty="Nothing changes." />
          {"topic" in plan && short.question(plan)}
          {"topic" in plan && <Warnings sentences={items(plan.losses)} />}
          <Warnings sentences={items(plan.job_warnings)} />
          {items(plan.configs).map((c) => c.warning && <p key={c.name} class="failure caution" role="alert" children={`${visible(c.warning)}.`} />)}
        </>
      )}
      done={resets ? "The setting has its default." : "The setting is changed."}
      onDone={props.onDone}
      close={() => filterBy("setting", "")}
    >
      <div class="fields">
        {!resets && <Field label="Value" value={value} set={type} options={suggestions(name, known)} help="setting-help" />}
        {isOwn(config) && <Check label="Back to the default" value={resets} set={setResets} />}
      </div>
      <Meaning id="setting-help" name={name} doc={config.doc} />
    </Question>
  );
}

/** The confirmation of a retention that a dry run has found too short. It counts only for these settings. */
export function useShortRetention(settings: string) {
  const [confirmed, confirm] = useState<string>();
  const accepted = confirmed === settings;
  const retentions = (plan: { short_retentions?: string[] }) => items(plan.short_retentions);
  return {
    query: accepted ? { allow_short_retention: true } : {},
    flags: accepted ? ["--allow-short-retention"] : [],
    refuses: (plan: AlteredTopic | CreatedTopic) => retentions(plan).length > 0 && !accepted,
    question: (plan: AlteredTopic | CreatedTopic) =>
      retentions(plan).length > 0 && (
        <RiskConsent
          risk={{ text: visible(`${retentions(plan).join(". ")}.`), consent: "Set such a short retention" }}
          accepted={accepted}
          set={(accepts) => confirm(accepts ? settings : undefined)}
        />
      ),
  };
}

/** Warns of the records and jobs that a change harms, in the words of the command. */
export function Warnings({ sentences }: { sentences: string[] }) {
  if (sentences.length === 0) return null;
  return (
    <p class="failure caution" role="alert">
      {visible(sentences.map((s) => `${startsWithSetting.test(s) ? s : s.charAt(0).toUpperCase() + s.slice(1)}.`).join(" ").replaceAll("?.", "?"))}
    </p>
  );
}

const startsWithSetting = /^[a-z]+[._][a-z]/;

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
