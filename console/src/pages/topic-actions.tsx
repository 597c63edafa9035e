import { useState } from "preact/hooks";
import { Action } from "../action";
import { items, withQuery } from "../api";
import { useCommand } from "../cluster";
import { count, counted, visible, wholeSize } from "../format";
import { Field, Section } from "../parts";
import type { CreatedTopic, DeletedTopic, ExtendedTopic, TopicDetail } from "../types";

const shape = (t: CreatedTopic) => `${counted(t.partitions, "partition")} with ${counted(t.replication_factor, "replica")} each`;

/** A flag with its value, or nothing without a value. */
const flag = (name: string, value: string) => (value ? [name, value] : []);

export function CreateTopic(props: { onDone: () => void }) {
  const [typed, setName] = useState("");
  const [partitions, setPartitions] = useState("");
  const [replicas, setReplicas] = useState("");
  const [settings, setSettings] = useState("");
  const command = useCommand();
  const topic = typed.trim();
  const config = settings.split(/\s+/).filter((pair) => pair !== "");
  return (
    <Section title="Create a topic">
      <form class="fields" onSubmit={(e) => e.preventDefault()}>
        <Field label="Name" value={typed} set={setName} />
        <Field label="Partitions" value={partitions} set={setPartitions} number placeholder="default" />
        <Field label="Replicas" value={replicas} set={setReplicas} number placeholder="default" />
        <Field label="Settings" value={settings} set={setSettings} help="new-settings-help" />
        <Action<CreatedTopic>
          label="Create"
          disabled={!topic}
          title={`Create the topic ${visible(topic)}?`}
          text="You can add partitions later, but not remove them."
          path={withQuery("/v1/topics", { topic, partitions, replication_factor: replicas, config })}
          command={command(["topic", "create"], [topic], [...flag("--partitions", partitions), ...flag("--replication-factor", replicas), ...config.flatMap((pair) => ["--config", pair])])}
          preview={(plan) => <p>The topic gets {shape(plan)}.</p>}
          done="The topic is created."
          onDone={() => (setName(""), props.onDone())}
        />
        <p id="new-settings-help" class="quiet">
          Settings are separated by blanks: cleanup.policy=compact retention.ms=7d
        </p>
      </form>
    </Section>
  );
}

export function AddPartitions(props: { topic: TopicDetail; onDone: () => void }) {
  const { topic, partitions } = props.topic;
  const [typed, type] = useState<string>();
  const command = useCommand();
  const wanted = typed ?? String(items(partitions).length + 1);
  return (
    <Section title="Add partitions">
      <form class="fields" onSubmit={(e) => e.preventDefault()}>
        <Field label="New number" value={wanted} set={type} number />
        <Action<ExtendedTopic>
          label="Add"
          disabled={!(Number(wanted) > items(partitions).length)}
          title={`Add partitions to ${visible(topic)}?`}
          text="This cannot be undone. Most keys then belong to another partition, so new records of a key may be read before its old ones."
          path={withQuery(`/v1/topics/${encodeURIComponent(topic)}/partitions`, { partitions: wanted })}
          command={command(["topic", "alter"], [topic], ["--partitions", wanted])}
          preview={(plan) => (
            <p>
              The topic has {counted(items(partitions).length, "partition")}, and will have {count(plan.partitions)}.
            </p>
          )}
          done="The partitions are added."
          onDone={() => (type(undefined), props.onDone())}
        />
      </form>
    </Section>
  );
}

export function DeleteTopic({ topic }: { topic: string }) {
  const command = useCommand();
  return (
    <Section title="Delete the topic">
      <Action<DeletedTopic>
        label="Delete"
        title={`Delete ${visible(topic)} with all records?`}
        text="Only a backup in an object store can bring the records back."
        path={`/v1/topics/${encodeURIComponent(topic)}/delete`}
        command={command(["topic", "delete"], [topic])}
        preview={(t) => (
          <p>
            The topic has {counted(t.partitions, "partition")}. Records: {t.records === undefined || t.records < 0 ? "unknown" : count(t.records)}. Size: {wholeSize(t)}.
          </p>
        )}
        confirm={topic}
        done={(t) => `The topic is deleted.${t.warning ? ` Warning: ${visible(t.warning)}.` : ""}`}
        onClosed={() => location.replace("#/topics")}
      />
    </Section>
  );
}
