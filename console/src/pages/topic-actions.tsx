import { useState } from "preact/hooks";
import { Opener, Question } from "../action";
import { topicLink } from "../address";
import { items, withQuery } from "../api";
import { useCommand } from "../cluster";
import { count, counted, visible, wholeSize } from "../format";
import { Field, Section } from "../parts";
import type { CreatedTopic, DeletedTopic, Emptied, ExtendedTopic, TopicDetail } from "../types";
import { NewSettings, type Pair, useShortRetention, Warnings } from "./settings";

const shape = (t: CreatedTopic) => `${counted(t.partitions, "partition")} with ${counted(t.replication_factor, "replica")} each`;

/** A flag with its value, or nothing without a value. */
const flag = (name: string, value: string) => (value ? [name, value] : []);

const topicPath = (topic: string, action: string) => `/v1/topics/${encodeURIComponent(topic)}/${action}`;

export const CreateTopic = (props: { onDone: () => void }) => (
  <Opener name="create" needs={{ operation: "CreateTopic" }} label="Create a topic" class="primary">
    {(close) => <CreateTopicDialog close={close} onDone={props.onDone} />}
  </Opener>
);

export function CreateTopicDialog(props: { name?: string; close: () => void; onDone: (topic: string) => void }) {
  const [typed, setName] = useState(props.name ?? "");
  const [partitions, setPartitions] = useState("");
  const [replicas, setReplicas] = useState("");
  const [settings, setSettings] = useState<Pair[]>([]);
  const command = useCommand();
  const topic = typed.trim();
  const filled = settings.filter((pair) => pair.name || pair.value);
  const config = filled.map((pair) => `${pair.name.trim()}=${pair.value.trim()}`);
  const short = useShortRetention(JSON.stringify(config));
  return (
    <Question<CreatedTopic>
      label="Create"
      disabled={!topic || filled.some((pair) => !pair.name || !pair.value)}
      title="Create a topic"
      text="You can add partitions later, but not remove them."
      path={withQuery<"CreateTopic">("/v1/topics", { topic, partitions, replication_factor: replicas, config, ...short.query })}
      command={command(["topic", "create"], [topic], [...flag("--partitions", partitions), ...flag("--replication-factor", replicas), ...config.flatMap((pair) => ["--config", pair]), ...short.flags])}
      refuses={short.refuses}
      preview={(plan) => (
        <>
          <p>The topic gets {shape(plan)}.</p>
          {short.question(plan)}
          <Warnings sentences={items(plan.warnings)} />
        </>
      )}
      result={(t) => (
        <p>
          <a href={topicLink(t.topic)}>{t.topic}</a> has {shape(t)}.
        </p>
      )}
      done="The topic is created."
      onDone={() => props.onDone(topic)}
      close={props.close}
    >
      <div class="fields">
        <Field label="Name" value={typed} set={setName} />
        <Field label="Partitions" value={partitions} set={setPartitions} number placeholder="default" />
        <Field label="Replicas" value={replicas} set={setReplicas} number placeholder="default" />
      </div>
      <NewSettings pairs={settings} set={setSettings} />
    </Question>
  );
}

interface Props {
  topic: TopicDetail;
  onDone: () => void;
}

export const AddPartitions = (props: Props) => (
  <Opener name="add" needs={{ operation: "AddPartitions", topic: props.topic.topic }} label="Add partitions">
    {(close) => <AddDialog {...props} close={close} />}
  </Opener>
);

function AddDialog(props: Props & { close: () => void }) {
  const { topic } = props.topic;
  const [present] = useState(items(props.topic.partitions).length);
  const [wanted, type] = useState(String(present + 1));
  const command = useCommand();
  return (
    <Question<ExtendedTopic>
      label="Add"
      disabled={!(Number(wanted) > present)}
      title={`Add partitions to ${visible(topic)}?`}
      text="This cannot be undone. Most keys then belong to another partition, so new records of a key may be read before its old ones."
      path={withQuery<"AddPartitions">(topicPath(topic, "partitions"), { partitions: wanted })}
      command={command(["topic", "alter"], [topic], ["--partitions", wanted])}
      preview={(plan) => (
        <>
          <p>
            The topic has {counted(present, "partition")}, and will have {count(plan.partitions)}.
          </p>
          <Warnings sentences={[...items(plan.streams_warnings), ...items(plan.job_warnings)]} />
        </>
      )}
      done="The partitions are added."
      onDone={props.onDone}
      close={props.close}
    >
      <div class="fields">
        <Field label="New number" value={wanted} set={type} number />
      </div>
      {!(Number(wanted) > present) && <p class="quiet">The number must be higher than {count(present)}.</p>}
    </Question>
  );
}

/** The actions that destroy records. */
export const Removals = (props: Props) => (
  <Section title="Empty or delete the topic">
    <div class="task">
      <p>Remove all records, and keep the topic with its settings.</p>
      <Opener name="empty" needs={{ operation: "EmptyTopic", topic: props.topic.topic }} label="Empty the topic" class="danger">
        {(close) => <EmptyDialog {...props} close={close} />}
      </Opener>
    </div>
    <div class="task">
      <p>Remove the topic, its records, and the offsets that groups have on it.</p>
      <Opener name="delete" needs={{ operation: "DeleteTopic", topic: props.topic.topic }} label="Delete the topic" class="danger">
        {(close) => <DeleteDialog topic={props.topic.topic} close={close} />}
      </Opener>
    </div>
  </Section>
);

function EmptyDialog(props: Props & { close: () => void }) {
  const { topic, configs } = props.topic;
  const policy = items(configs).find((c) => c.name === "cleanup.policy")?.value ?? "";
  const command = useCommand();
  return (
    <Question<Emptied>
      label="Empty"
      disabled={policy === "compact"}
      title={`Remove all records of ${visible(topic)}?`}
      text="The topic keeps its partitions, settings and schemas, and its offsets go on. A group loses the records that it has not read. Only a backup in an object store can bring them back."
      path={topicPath(topic, "empty")}
      command={command(["topic", "empty"], [topic])}
      preview={(plan) => (
        <>
          <p>
            This removes <strong>{counted(plan.records, "record")}</strong> from {counted(items(plan.partitions).length, "partition")}.
            {policy.includes("compact") && " The topic is compacted, so each key also loses its last value. Consumers get no tombstones for that."}
          </p>
          <Warnings sentences={items(plan.warnings)} />
        </>
      )}
      result={(answer) => (
        <>
          <p>Removed {counted(answer.records, "record")}.</p>
          <Warnings sentences={items(answer.warnings)} />
        </>
      )}
      confirm={topic}
      done="The records are removed."
      onDone={props.onDone}
      close={props.close}
    >
      {policy === "compact" && (
        <p class="notice warning">
          <strong>This topic is only compacted, so it keeps the last record of each key.</strong> To empty it, first set retention.ms and retention.bytes to -1, so that retention deletes
          no old keys. Then <a href={`${topicLink(topic)}/settings?setting=cleanup.policy`}>set cleanup.policy</a> to compact,delete. Set all three back afterwards.
        </p>
      )}
    </Question>
  );
}

function DeleteDialog({ topic, close }: { topic: string; close: () => void }) {
  const command = useCommand();
  return (
    <Question<DeletedTopic>
      label="Delete"
      title={`Delete ${visible(topic)} with all records?`}
      text="Only a backup in an object store can bring the records back."
      path={topicPath(topic, "delete")}
      command={command(["topic", "delete"], [topic])}
      preview={(t) => (
        <>
          <p>
            The topic has {counted(t.partitions, "partition")}. Records: {t.records === undefined || t.records < 0 ? "unknown" : count(t.records)}. Size: {wholeSize(t)}.
          </p>
          {items(t.groups).length > 0 && <p>These groups read it: {items(t.groups).map(visible).join(", ")}.</p>}
          {t.growing && <Warnings sentences={["producers are writing to it, and the deletion also removes what they write until then"]} />}
          {[...items(t.streams_warnings), ...items(t.job_warnings)].map((text) => (
            <p key={text} class="failure caution" role="alert">
              Warning: {visible(text)}.
            </p>
          ))}
        </>
      )}
      confirm={topic}
      done={(t) => `The topic is deleted.${t.warning ? ` Warning: ${visible(t.warning)}.` : ""}`}
      onClosed={() => location.replace("#/topics")}
      close={close}
    />
  );
}
