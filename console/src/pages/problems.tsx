import { Fragment } from "preact";
import { useContext, useState } from "preact/hooks";
import { groupLink, topicLink } from "../address";
import { items, withQuery } from "../api";
import { Cluster, useAffected } from "../cluster";
import { capitalized, counted, visible } from "../format";
import { Linked, ManualLink, Terms } from "../manual";
import { Badge, type Tone } from "../parts";
import type { Cause, Level, ShortProblem } from "../types";

const levels: Record<Level, [Tone, string]> = {
  error: ["bad", "Error"],
  warning: ["warning", "Warning"],
  note: ["plain", "Note"],
};

/** The titles and addresses of the things that a problem concerns. */
function linksOf({ kind, topics, consumer_group: group, client, group_count: partitions }: ShortProblem): [string, string][] {
  const links = items(topics).map((topic): [string, string] => [`Topic ${topic}`, topicLink(topic) + (partitions > 0 && !group ? "/partitions" : "")]);
  if (group) links.unshift([`Group ${group}`, groupLink(group)]);
  if (["draining", "moving", "stalled"].includes(kind)) links.push(["Transfers", "#/transfers"]);
  if (client) {
    // A topic lists its writers of invalid records as long as their notes last. The list of all clients forgets them sooner.
    const topic = kind === "invalid_records" && items(topics)[0];
    links.push([`Client ${client.client_id || "without an id"}`, topic ? `${topicLink(topic)}/clients` : withQuery("#/clients", { client_id: client.client_id, user: client.user })]);
  }
  return links;
}

/** Only the leading problem of a cause has a title above its advice, so that it is clear where to begin. */
function Advice({ problem: { advice, steps }, leads }: { problem: ShortProblem; leads?: boolean }) {
  if (!advice) return null;
  return (
    <div class="advice">
      {leads && <strong>What to do: </strong>}
      {steps ? <ol children={steps.map((step) => <li key={step} children={<Linked text={`${capitalized(step)}.`} />} />)} /> : <Linked text={leads ? advice : capitalized(advice)} />}
    </div>
  );
}

/** Problems of one kind. Advice that several have in a row is shown once, after the last. */
const Texts = ({ problems, leads }: { problems: ShortProblem[]; leads?: boolean }) => (
  <>
    {problems.map((problem, i) => (
      <Fragment key={i}>
        <p children={<Linked text={capitalized(problem.text)} />} />
        {problem.advice !== problems[i + 1]?.advice && <Advice problem={problem} leads={leads} />}
      </Fragment>
    ))}
  </>
);

/** One cause. It begins with the fault, or with an effect that is worse. */
interface Row {
  leading: ShortProblem[];
  faults: ShortProblem[];
  effects: ShortProblem[];
  runbook?: string;
}

function Item({ leading, faults, effects, runbook }: Row) {
  const [tone, name] = levels[leading[0]?.level ?? "note"] ?? levels.note;
  const links = new Map([...leading, ...faults, ...effects].flatMap(linksOf).filter(([, href]) => href !== location.hash.split("?")[0]));
  const related = (title: string, problems: ShortProblem[]) =>
    problems.length > 0 && (
      <>
        <dt>{title}</dt>
        <dd children={<Texts problems={problems} />} />
      </>
    );
  return (
    <li>
      <Badge tone={tone}>{name}</Badge>
      <div>
        <Texts problems={leading} leads />
        {(runbook || links.size > 0) && (
          <p class="links">
            {runbook && <strong class="runbook" children={<ManualLink path={runbook} label="Runbook: " />} />}
            {[...links].map(([title, href]) => (
              <a key={href} href={href} children={visible(title)} />
            ))}
          </p>
        )}
        {faults.length + effects.length > 0 && (
          <dl class="related">
            {related("Cause", faults)}
            {related(`${faults.length > 0 ? "Other effect" : "Effect"}${effects.length > 1 ? "s" : ""}`, effects)}
          </dl>
        )}
        <Terms in={[...leading, ...faults, ...effects].map((problem) => problem.text)} />
      </div>
    </li>
  );
}

/** All errors and warnings, and the first notes. More of those would push the rest of the page out of sight. */
export function Problems({ problems, causes, firstNotes = 3 }: { problems: ShortProblem[]; causes?: Cause[]; firstNotes?: number }) {
  const [all, setAll] = useState(false);
  if (problems.length === 0) return null;
  const at = (indexes?: number[] | null) => items(indexes).flatMap((i) => problems[i] ?? []);
  const rowOf = ({ first, problems: faults, effects, runbook }: Cause): Row =>
    effects?.includes(first)
      ? { leading: at([first]), faults: at(faults), effects: at(effects.filter((i) => i !== first)), runbook }
      : { leading: at(faults), faults: [], effects: at(effects), runbook };
  const rows = (causes ?? problems.map((_, i) => ({ first: i, problems: [i] }))).map(rowOf);
  const hidden = all ? [] : rows.filter((r) => r.leading[0]?.level === "note" && r.effects.length === 0).slice(firstNotes);
  return (
    <ul class="problems">
      {rows.map((row, i) => !hidden.includes(row) && <Item key={i} {...row} />)}
      {hidden.length > 0 && (
        <li>
          <button class="link" onClick={() => setAll(true)} children={`Show ${counted(hidden.length, "more note")}`} />
        </li>
      )}
    </ul>
  );
}

/** Marks a topic that an error concerns, for users who may see the cluster's health. */
export function AffectedBadge({ topic }: { topic: string }) {
  if (!useAffected(topic)) return null;
  return <Badge tone="bad">clients affected</Badge>;
}

/** The notes about the clients of a topic, for users who may see the cluster's health. */
export function TopicNotes({ topic }: { topic: string }) {
  const notes = items(useContext(Cluster)?.problems).filter((p) => p.client && items(p.topics).includes(topic));
  if (notes.length === 0) return null;
  return <section class="topic-notes" aria-label="Notes about this topic" children={<Problems problems={notes} firstNotes={1} />} />;
}
