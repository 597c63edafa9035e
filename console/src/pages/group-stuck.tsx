import { useState } from "preact/hooks";
import { Opener, Question } from "../action";
import { groupLink, topicLink, useQuery } from "../address";
import { items, useLoaded, withQuery } from "../api";
import { useCommand } from "../cluster";
import { count, counted, duration, visible } from "../format";
import { Badge, Check, Failure, Field } from "../parts";
import { Guarded } from "../permissions";
import type { Committed, Group, GroupDetail, Member, Skipped, TopicList } from "../types";
import { recordLink } from "./records-load";
import { CreateTopicDialog } from "./topic-actions";
import "./tasks.css";

/** The sign of a stuck group in a list. It leads to the record. A group without members may be stopped on purpose. */
export function StuckBadge({ group }: { group: Group }) {
  const { stuck } = group;
  if (!stuck) return null;
  const stopped = group.state === "Empty";
  return (
    <a class="stuck" href={recordLink(stuck.topic, stuck.partition, stuck.offset, group.group)} title={`${counted(stuck.partitions, "partition")}. Show the record that waits.`}>
      <Badge tone={stopped ? "plain" : "bad"}>
        {stopped ? "stopped" : "stuck"} for {duration(stuck.seconds)}
      </Badge>
    </a>
  );
}

/** The address of the next record of a group in a partition, if there is one. */
export function waitingLink(group: string, p: Committed): string | undefined {
  const offset = p.waiting?.offset ?? p.committed;
  return offset >= 0 && p.lag > 0 ? recordLink(p.topic, p.partition, offset, group) : undefined;
}

/** The cell of the record that waits. */
export function WaitingRecord({ group, of: p }: { group: string; of: Committed }) {
  const href = waitingLink(group, p);
  if (!href) return <span class="quiet">{p.waiting ? "none" : "–"}</span>;
  return (
    <span title={p.waiting_unknown}>
      <a href={href}>{p.waiting ? `offset ${count(p.waiting.offset)}` : "show"}</a>{" "}
      {p.waiting?.open_transaction && <Badge tone="warning">open transaction</Badge>} {p.stuck && <Badge tone="bad">stuck</Badge>}
    </span>
  );
}

const OpenTransaction = () => (
  <>
    Consumers with read_committed wait there for an <a href="#/transactions">open transaction</a>. A skip does not help.
  </>
);

/** Names the partition that has been stuck for the longest time. */
export function StuckNotice({ group }: { group: GroupDetail }) {
  const stuck = items(group.partitions).filter((p) => p.stuck);
  const [p] = stuck.sort((a, b) => (b.still_seconds ?? 0) - (a.still_seconds ?? 0));
  if (!p) return null;
  const stopped = items(group.members).length === 0;
  const age = p.waiting?.age_seconds ?? -1;
  return (
    <div class={`notice task ${stopped ? "warning" : "bad"}`}>
      <p>
        <strong>
          Partition {p.partition} of {visible(p.topic)} {stopped ? "stands still" : "is stuck"}{stuck.length > 1 && `, and ${count(stuck.length - 1)} more`}.
        </strong>{" "}
        Its offset has not moved for {duration(p.still_seconds ?? 0)}. {age >= 0 && `The record that waits is ${duration(age)} old. `}
        {p.waiting_unknown && `The record is not known: ${visible(p.waiting_unknown)}. `}
        {p.waiting?.open_transaction ? <OpenTransaction /> : stopped && "No consumer is connected: it is stopped, or it fails at each start."}
      </p>
      <a class="button" href={waitingLink(group.group, p)}>
        Show the record
      </a>
    </div>
  );
}

interface Place {
  topic: string;
  partition: number;
  offset: number;
}

/** Tells in an open record where the group of the address stands, and offers to skip the record. */
export function GroupAtRecord(props: Place) {
  const group = useQuery("group");
  return group ? <Standing {...props} group={group} /> : null;
}

function Standing(props: Place & { group: string }) {
  const { group, topic, partition, offset } = props;
  const { data, error, reload } = useLoaded<GroupDetail>(withQuery<"GetGroup">("/v1/groups/describe", { group, topic, partition }), 5);
  const p = items(data?.partitions)[0];
  if (!data) return <Failure error={error} />;
  const w = p?.waiting;
  const here = offset === (w?.offset ?? p?.committed) || offset === w?.aborted_offset;
  const next = p && waitingLink(group, p);
  const dialog = (copy: boolean) => (close: () => void) => <SkipDialog {...props} copy={copy} close={close} onDone={reload} />;
  // The buttons are only hidden, because their dialog must stay open after the skip.
  return (
    <div class={`notice task ${here && p?.stuck ? "bad" : "info"}`}>
      <p>
        <strong>
          <a href={groupLink(group)}>{visible(group)}</a> {here ? "waits at this record." : p && p.committed > offset ? "is past this record." : "does not wait at this record."}
        </strong>{" "}
        {here && !!p?.still_seconds && `It has not moved for ${duration(p.still_seconds)}. `}
        {here && w?.open_transaction && <OpenTransaction />}
        {!here && next && <a href={next}>Show its next record.</a>}
        {here && w?.aborted_offset !== undefined && w.aborted_offset !== offset && (
          <>
            A consumer with read_uncommitted first gets the <a href={recordLink(topic, partition, w.aborted_offset, group)}>aborted record {count(w.aborted_offset)}</a>.
          </>
        )}
      </p>
      <div class={here && !w?.open_transaction && data.kind !== "share" ? "choices" : "choices gone"}>
        <Opener name="copy-and-skip" needs={{ operation: "SkipRecord", group, topic }} label="Copy and skip" children={dialog(true)} />
        <Opener name="skip" needs={{ operation: "SkipRecord", group, topic }} label="Skip" class="primary" children={dialog(false)} />
      </div>
    </div>
  );
}

function SkipDialog(props: Place & { group: string; copy: boolean; close: () => void; onDone: () => void }) {
  const { group, topic, partition, offset } = props;
  const [copies, setCopies] = useState(props.copy);
  const [typed, setTarget] = useState(`${topic}.skipped`);
  const [creates, setCreates] = useState(false);
  const list = useLoaded<TopicList>("/v1/topics", 0);
  const topics = list.data?.topics.filter((t) => !t.internal).map((t) => t.topic);
  const command = useCommand();
  const target = copies ? typed.trim() : "";
  const missing = !!target && !!topics && !topics.includes(target);
  const flags = ["--topic", topic, "--partition", String(partition), "--offset", String(offset), ...(target ? ["--copy-to", target] : []), "--wait", "10m"];
  return (
    <>
      <Question<Skipped>
        label={copies ? "Copy and skip" : "Skip"}
        title={`Skip offset ${count(offset)} for ${visible(group)}?`}
        text="The group will not get this record. It stays in the topic, and other groups still get it."
        path={withQuery<"SkipRecord">("/v1/groups/skip", { group, topic, partition, offset, copy_to: target })}
        command={command(["group", "skip"], [group], flags)}
        disabled={copies && (!target || missing || (!topics && !list.error))}
        preview={(plan) => <SkipPlan plan={plan} />}
        waits={{ while: (plan) => items(plan.members).length > 0, label: "Skip when they have stopped", status: "Waiting for the consumers to stop. Keep this page open." }}
        result={({ copy, after }) => (
          <p>
            {copy && (
              <>
                The copy is at <a href={recordLink(copy.topic, copy.partition, copy.offset)}>offset {count(copy.offset)} of {visible(copy.topic)}</a>.{" "}
              </>
            )}
            Start the consumers of <a href={groupLink(group)}>{visible(group)}</a>, unless they restart by themselves. They continue at offset {count(after)}.
          </p>
        )}
        done="The record is skipped."
        onDone={props.onDone}
        close={props.close}
      >
        <div class="fields">
          <Check label="Copy the record first" value={copies} set={setCopies} />
        </div>
        {copies && (
          <div class="fields">
            <Field label="To the topic" value={typed} set={setTarget} options={topics?.filter((name) => name.includes(target)).slice(0, 50)} />
            {missing && <Guarded needs={{ operation: "CreateTopic", topic: target }} onClick={() => setCreates(true)}>Create this topic</Guarded>}
          </div>
        )}
        {missing && <p class="quiet">There is no topic {visible(target)}. Create it, or name another one.</p>}
      </Question>
      {creates && <CreateTopicDialog name={target} close={() => setCreates(false)} onDone={(name) => (setTarget(name), list.reload())} />}
    </>
  );
}

function SkipPlan({ plan }: { plan: Skipped }) {
  const members = items(plan.members);
  return (
    <>
      <p>
        {plan.copy && (
          <>
            First, <a href={topicLink(plan.copy.topic)}>{visible(plan.copy.topic)}</a> gets a copy with the same key, value and headers.{" "}
          </>
        )}
        The offset in partition {plan.partition} moves from {count(plan.before)} to <strong>{count(plan.after)}</strong>.
      </p>
      {members.length > 0 && (
        <Running members={members} why="A consumer keeps its position in memory, so the offset can only change while the group is empty.">
          <ol>
            <li>Press “Skip when they have stopped”.</li>
            <li>Stop the consumers. If they restart in a loop, a pause of a second may be enough.</li>
            <li>Start them again when this page reports the skip.</li>
          </ol>
        </Running>
      )}
    </>
  );
}

/** Explains why an action needs a group without members. */
export function Running(props: { members: Member[]; why: string; children?: preact.ComponentChildren }) {
  const names = props.members.slice(0, 3).map((m) => `${visible(m.client_id) || "a client"} at ${visible(m.host).replace(/^\//, "")}`);
  return (
    <div class="notice warning running">
      <p>
        <strong>The group still has {counted(props.members.length, "member")}:</strong> {names.join(", ")}
        {props.members.length > names.length && " and others"}. {props.why}
      </p>
      {props.children}
      <p>A consumer that crashes or is killed stays a member until its session ends, usually for 45 seconds.</p>
    </div>
  );
}
