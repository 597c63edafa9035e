import { useState } from "preact/hooks";
import { Question } from "../action";
import { search, useQuery } from "../address";
import { items, withQuery } from "../api";
import { useCommand } from "../cluster";
import { count, position, visible } from "../format";
import { Check, Choice, type Column, Field, PositionHelp, Table } from "../parts";
import type { DeletedGroup, GroupDetail, GroupKind, ResetOffset, ResetResult } from "../types";
import { Running } from "./group-skip";
import { Warnings } from "./settings";

export const offset = (n: number) => (n < 0 ? "none" : count(n));

/** Opens the reset of one partition. */
export const resetPartition = (topic: string, partition: number) => search({ action: "reset", topic, partition: String(partition) });

const resetTexts: Partial<Record<GroupKind, string>> = {
  share: "The group will deliver all records from the new offsets on, also those that it has finished.",
  streams: "The application will continue at the new offsets. Its state stores and internal topics keep their records.",
};

const resetColumns: Column<ResetOffset>[] = [
  { title: "Topic", cell: (p) => visible(p.topic), width: "name" },
  { title: "Partition", cell: (p) => p.partition },
  { title: "Now", cell: (p) => offset(p.before), number: true },
  { title: "New", cell: (p) => <strong>{offset(p.after)}</strong>, number: true },
  { title: "Records to read", cell: (p) => count(Math.max(0, p.high_watermark - p.after)), number: true },
];

const ways = ["to a position", "by a number"] as const;

export function ResetDialog(props: { group: GroupDetail; close: () => void; onDone: () => void }) {
  const { group, kind } = props.group;
  const members = items(props.group.members);
  const topics = [...new Set(items(props.group.partitions).map((p) => p.topic))];
  const [topic, setTopic] = useState(useQuery("topic") || topics[0] || "");
  const [typedPartitions, setPartitions] = useState(useQuery("partition"));
  const [all, setAll] = useState(false);
  const [way, setWay] = useState<(typeof ways)[number]>("to a position");
  const [typed, setTo] = useState("earliest");
  const [shift, setShift] = useState("-1");
  const command = useCommand();
  const partitions = all ? "" : typedPartitions.trim().replace(/\s*,\s*/g, ",");
  const shifts = way === "by a number";
  const target = shifts ? shift.trim() : position(typed);
  const query = { group, [shifts ? "shift_by" : "to"]: target };
  const where = all ? ["--all-topics"] : ["--topic", topic, ...(partitions ? ["--partition", partitions] : [])];
  return (
    <Question<ResetResult>
      label="Reset"
      disabled={members.length > 0 || (!all && !topic) || !target || target === "-"}
      title={`Reset ${visible(group)} on ${all ? "all its topics" : visible(topic) || "a topic"}?`}
      text={resetTexts[kind] ?? "The consumers of the group will continue at the new offsets."}
      path={all ? withQuery<"ResetAllOffsets">("/v1/groups/reset-all", query) : withQuery<"ResetOffsets">("/v1/groups/reset", { ...query, topic, partitions })}
      command={command(["group", "reset"], [group], [...where, shifts ? "--shift-by" : "--to", target])}
      preview={(plan) => (
        <>
          <Warnings sentences={items(plan.warnings)} />
          <Table label="New offsets" columns={resetColumns} rows={plan.partitions} rowKey={(p) => `${p.topic}/${p.partition}`} empty="Nothing changes." />
        </>
      )}
      done="The offsets are reset."
      onDone={props.onDone}
      close={props.close}
    >
      <div class="fields">
        <Check label="All topics" value={all} set={setAll} />
        {!all && <Field label="Topic" value={topic} set={setTopic} options={topics} />}
        {!all && <Field label="Partitions" value={typedPartitions} set={setPartitions} placeholder="all, or 0,3" />}
      </div>
      <div class="fields">
        <Choice label="Move" value={way} set={setWay} options={ways} />
        {shifts ? <Field label="By" value={shift} set={setShift} help="to-help" /> : <Field label="To" value={typed} set={setTo} options={["earliest", "latest", "2h"]} help="to-help" />}
      </div>
      {shifts ? (
        <p id="to-help" class="quiet">
          10 leaves out ten offsets in each partition, and -10 reads the last ten again.
        </p>
      ) : (
        <PositionHelp id="to-help" field="To" />
      )}
      {members.length > 0 && <Running members={members} why="Stop its consumers first. The preview appears here when they are gone." />}
    </Question>
  );
}

export function DeleteGroupDialog(props: { group: GroupDetail; close: () => void; onDone: () => void }) {
  const { group, kind } = props.group;
  const members = items(props.group.members);
  const command = useCommand();
  return (
    <Question<DeletedGroup>
      label="Delete"
      disabled={members.length > 0}
      title={`Delete the group ${visible(group)}?`}
      text={`The records stay in their topics. A consumer that joins later begins where ${kind === "share" ? "share.auto.offset.reset" : "its auto.offset.reset"} says.`}
      path={withQuery<"DeleteGroup">("/v1/groups/delete", { group })}
      command={command(["group", "delete"], [group])}
      preview={(plan) => <p>{items(plan.topics).length > 0 ? `The group loses its offsets on ${items(plan.topics).join(", ")}.` : "The group has no offsets."}</p>}
      confirm={visible(group).trim()}
      done="The group is deleted."
      onDone={props.onDone}
      onClosed={() => location.replace("#/groups")}
      close={props.close}
    >
      {members.length > 0 && <Running members={members} why="Stop its consumers first." />}
    </Question>
  );
}
