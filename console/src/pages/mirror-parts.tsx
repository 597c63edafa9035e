import { items, useLoaded } from "../api";
import { useCommand } from "../cluster";
import { count, counted, duration, visible } from "../format";
import { Badge, type Column, Command, Meter, Table, type Tone } from "../parts";
import type { Cluster, Mirror, MirrorGroup, MirrorState, MirrorTopic } from "../types";

export const mirrorPath = (mirror: string): string => `/v1/mirrors/${encodeURIComponent(mirror)}`;

export const copyLink = (mirror: string, topic: string): string => `#/mirrors/${encodeURIComponent(mirror)}/${encodeURIComponent(topic)}`;

export const tones: Record<MirrorState, Tone> = {
  stopped: "bad",
  promoting: "warning",
  reverting: "warning",
  copying: "plain",
  paused: "warning",
  mirroring: "good",
  "failed over": "plain",
  promoted: "good",
  reverted: "plain",
};

export const State = (props: { state: MirrorState }) => <Badge tone={tones[props.state] ?? "warning"}>{props.state}</Badge>;

/** Makes a sentence of a text of the server. Its first word stays as it is, because it may be a name. */
const sentence = (label: string, text: string): string => `${label}: ${visible(text).replace(/\.$/, "")}.`;

export const Problems = ({ mirror }: { mirror: Mirror }) => (
  <>
    {mirror.problems?.map((text) => (
      <p key={text} class="failure">
        {sentence("Problem", text)}
      </p>
    ))}
  </>
);

/** The note on a topic's own page. The link is missing for users who may not describe the cluster. */
export function MirrorNote(props: { topic: string }) {
  const { data } = useLoaded<Cluster>("/v1/cluster", 0);
  const mirror = items(data?.topics).find((t) => t.topic === props.topic)?.copy?.mirror;
  return (
    <p>
      <Badge tone="plain">mirror</Badge> This topic is a copy from another cluster. {mirror && <a href={copyLink(mirror, props.topic)}>Show it in the mirror {visible(mirror)}</a>}
    </p>
  );
}

const ways = {
  resume: "When the cause is removed in the source, this resumes the mirroring:",
  recopy: "This deletes the records here, and copies the topic again:",
  revert: "This stops the writes here, and gives the topic back to the source:",
  failover: "This ends the mirroring at once, and keeps the topic in this cluster. Records that were not copied are missing:",
};

type Way = keyof typeof ways;

/** The commands that go on after a stop. */
function waysOn(t: MirrorTopic): Way[] {
  if (!t.reason) return [];
  if (t.reason === "deleted") return ["failover"];
  return t.reason === "refused" || t.reason === "damaged" ? ["resume"] : ["recopy", "failover"];
}

export function Ways(props: { mirror: string; topic: string; ways: Way[] }) {
  const command = useCommand();
  return (
    <>
      {props.ways.map((way) => (
        <div key={way}>
          <p class="quiet">{ways[way]}</p>
          <Command line={command(["mirror", way], [props.mirror, props.topic])} />
        </div>
      ))}
    </>
  );
}

/** The facts about a topic that its state does not show. */
export function notesOf(t: MirrorTopic): string[] {
  const notes: string[] = [];
  if (t.problem || t.reason) notes.push(sentence(t.reason ? `Stopped (${visible(t.reason)})` : "Problem", t.problem ?? "no details"));
  else if (t.closing) notes.push("The source still takes writes.");
  if (t.failure) notes.push(sentence("The last promotion failed", t.failure));
  if (t.late_records > 0) notes.push(`${counted(t.late_records, "late record")} only in the source.`);
  const waits = t.state === "reverting" ? "The revert waits" : "The promotion waits";
  return [...notes, ...rollbackNotes(t), ...(t.obstacles ?? []).map((text) => sentence(waits, text))];
}

function rollbackNotes({ way_back: back, state }: MirrorTopic): string[] {
  if (!back) return [];
  if (state === "reverted") return ["The source owns the topic again."];
  if (back.step === "ended") return [sentence("There is no rollback copy", back.failure ?? "its time is over")];
  const notes = [`A rollback is possible until ${new Date(back.until).toLocaleString()}. The source is ${back.lag_seconds.toFixed(1)} s behind.`];
  if (back.problem) notes.push(sentence(back.reason ? "The rollback copy has stopped" : "The rollback copy waits", back.problem));
  if (back.failure) notes.push(sentence("The last revert failed", back.failure));
  return notes;
}

export function Notes(props: { mirror: string; topic: MirrorTopic }) {
  const t = props.topic;
  const notes = notesOf(t);
  if (notes.length === 0 && t.state !== "copying") return null;
  const done = Math.floor(t.percent);
  const left = t.seconds_left ?? 0;
  return (
    <div class="notes">
      {t.state === "copying" && (
        <p>
          <Meter value={done} max={100} label={`${done} % copied`} />
          <span class="measure">
            {done} %{left >= 1 && `, ${duration(left)} left`}
          </span>
        </p>
      )}
      {notes.map((text) => (
        <p key={text}>{text}</p>
      ))}
      <Ways mirror={props.mirror} topic={t.topic} ways={waysOn(t)} />
    </div>
  );
}

export const behind = (t: MirrorTopic): string => (t.lag_seconds < 10 ? `${t.lag_seconds.toFixed(1)} s` : duration(t.lag_seconds));

function groupNotes(g: MirrorGroup): string {
  const notes: string[] = [];
  if (g.waiting) notes.push(`Consumers wait here, because ${visible(g.waiting)}.`);
  else if (g.members_here > 0 && g.members_there > 0) notes.push("Both sides work, and get the same records.");
  if (g.problem) notes.push(sentence("Problem", g.problem));
  return notes.join(" ");
}

const side = (g: MirrorGroup): string => (g.here ? "here" : "source");

const groupColumns: Column<MirrorGroup>[] = [
  { title: "Group", cell: (g) => <a href={`#/groups/${encodeURIComponent(g.group)}`}>{visible(g.group) || "(empty name)"}</a>, order: (g) => g.group, width: "name" },
  { title: "Side", cell: (g) => <Badge tone={g.here ? "good" : "plain"}>{side(g)}</Badge>, order: side },
  { title: "Members here", cell: (g) => count(g.members_here), order: (g) => g.members_here, number: true },
  { title: "In the source", cell: (g) => count(g.members_there), order: (g) => g.members_there, number: true },
  { title: "Note", cell: (g) => groupNotes(g) || null, width: "name" },
];

/** Groups with a note come first, because a long table shows only its beginning. */
export function Groups(props: { label: string; groups: MirrorGroup[] }) {
  const rows = [...props.groups.filter(groupNotes), ...props.groups.filter((g) => !groupNotes(g))];
  return <Table label={props.label} columns={groupColumns} rows={rows} rowKey={(g) => g.group} search={(g) => `${g.group} ${side(g)}`} empty="No consumer group has offsets to follow." />;
}
