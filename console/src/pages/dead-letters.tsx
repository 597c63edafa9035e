import { useState } from "preact/hooks";
import { Action } from "../action";
import { topicLink } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { decode, line } from "../bytes";
import { useCommand } from "../cluster";
import { count, counted, dateAndClock, visible } from "../format";
import { type Column, Command, Failure, Pending, Section, Table } from "../parts";
import type { DeadLetter, DeadLetters, Retried, RetriedLetter } from "../types";

const Job = ({ of }: { of: DeadLetter }) => (
  <a href={withQuery(topicLink(of.topic), { partition: of.partition, from: of.offset })}>
    {visible(of.topic)}-{of.partition}, offset {count(of.offset)}
  </a>
);

/** The server cuts values, so the last character may be incomplete. */
const beginning = (base64: string | null) => (base64 === null ? "–" : line(decode(base64, Infinity), "automatic"));

/** The dead letters of a share group, with the actions on those that the user chooses. */
export function DeadLetterList(props: { group: string; onDone: () => void }) {
  const { group } = props;
  const { data, error, reload } = useLoaded<DeadLetters>(withQuery<"ListDeadLetters">("/v1/groups/dead-letters", { group }), 15);
  const [marked, setMarked] = useState<string[]>([]);
  const command = useCommand();
  if (!data?.topic) return <Section title="Dead letters">{data ? <NoTopic group={group} /> : <Pending error={error} />}</Section>;
  const letters = items(data.letters);
  const chosen = letters.map((one) => one.id).filter((id) => marked.includes(id));
  const mark = (id: string, on: boolean) => setMarked((old) => (on ? [...old, id] : old.filter((other) => other !== id)));
  const columns: Column<DeadLetter>[] = [
    {
      title: "Letter",
      cell: (one) => (
        <label>
          <input type="checkbox" checked={chosen.includes(one.id)} onChange={(e) => mark(one.id, e.currentTarget.checked)} /> {one.id}
        </label>
      ),
    },
    { title: "Written", cell: (one) => dateAndClock(new Date(one.time)), order: (one) => Date.parse(one.time) },
    { title: "Job", cell: (one) => <Job of={one} />, width: "name" },
    { title: "Reason", cell: (one) => (one.rejected ? "rejected" : "out of tries") + (one.transaction ? ` (transaction ${one.transaction})` : ""), order: (one) => Number(one.rejected) },
    { title: "Tries", cell: (one) => one.tries, number: true },
    { title: "Value", cell: (one) => beginning(one.value), width: "rest" },
  ];
  const action = (label: string, verb: "retry" | "dismiss", ids?: string[]) => (
    <Action<Retried>
      label={label}
      disabled={(ids ?? letters).length === 0}
      title={`${verb === "retry" ? "Send back" : "Dismiss"} ${ids ? counted(ids.length, "dead letter") : "all dead letters"}?`}
      text={verb === "retry" ? "Each job becomes a new record in its partition. Each group that reads the topic gets it again." : "The letters leave this list, and their jobs are not sent."}
      path={withQuery<"RetryDeadLetters">("/v1/groups/retry", { group, id: ids, all: ids ? undefined : true, dismiss: verb === "dismiss" || undefined })}
      command={command(["group", verb], [group, ...(ids ?? [])], ids ? [] : ["--all"])}
      preview={(plan) => <Outcome of={plan} />}
      result={(done) => <Outcome of={done} />}
      done={(done) => `${count(items(done.letters).filter((one) => !one.error).length)} of ${counted(items(done.letters).length, "letter")} handled.`}
      onDone={() => (reload(), props.onDone())}
    />
  );
  return (
    <Section title="Dead letters" aside={<a href={topicLink(data.topic)}>{visible(data.topic)}</a>}>
      <Failure error={error} />
      <Notes of={data} more="These are only the oldest letters." />
      <Table label="Dead letters" columns={columns} rows={letters} rowKey={(one) => one.id} search={(one) => `${one.id} ${one.topic} ${beginning(one.value)}`} empty="No dead letters wait." />
      <div class="fields">
        {action("Send back", "retry", chosen)}
        {action("Dismiss", "dismiss", chosen)}
        {action("Send all back", "retry")}
      </div>
    </Section>
  );
}

function NoTopic({ group }: { group: string }) {
  const command = useCommand();
  const topic = `dlq.${group.replace(/[^\w.-]/g, "_")}`;
  const setting = (text: string) => ["--config", `errors.deadletterqueue.${text}`];
  return (
    <>
      <p>The group has no dead-letter topic, so the jobs that it gives up are only counted. These commands give it one:</p>
      <Command line={command(["topic", "create"], [topic], setting("group.enable=true"))} />
      <Command line={command(["group", "alter"], [group], [...setting(`topic.name=${topic}`), ...setting("copy.record.enable=true")])} />
    </>
  );
}

const Notes = ({ of, more }: { of: DeadLetters | Retried; more: string }) => (
  <>
    {[...items(of.warnings), ...(of.more ? [more] : [])].map((text) => (
      <p key={text}>{visible(text)}</p>
    ))}
  </>
);

const outcomeColumns: Column<RetriedLetter>[] = [
  { title: "Letter", cell: (one) => one.id },
  { title: "Job", cell: (one) => `${visible(one.topic)}-${one.partition}, offset ${count(one.offset)}`, width: "name" },
  { title: "Result", cell: (one) => (one.error ? <strong>{visible(one.error)}</strong> : one.new_offset >= 0 ? `new offset ${count(one.new_offset)}` : "–"), width: "name" },
];

const Outcome = ({ of }: { of: Retried }) => (
  <>
    <Notes of={of} more="These are only the oldest letters. Repeat the action for the others." />
    <Table label="Chosen letters" columns={outcomeColumns} rows={of.letters} rowKey={(one) => one.id} empty="No dead letters wait." />
  </>
);
