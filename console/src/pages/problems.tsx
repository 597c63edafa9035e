import { useContext, useState } from "preact/hooks";
import { groupLink, topicLink } from "../address";
import { items, withQuery } from "../api";
import { Cluster, useAffected } from "../cluster";
import { capitalized, counted, visible } from "../format";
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
  if (client) {
    // A topic lists its writers of invalid records as long as their notes last. The list of all clients forgets them sooner.
    const topic = kind === "invalid_records" && items(topics)[0];
    links.push([`Client ${client.client_id || "without an id"}`, topic ? `${topicLink(topic)}/clients` : withQuery("#/clients", { client_id: client.client_id, user: client.user })]);
  }
  return links;
}

interface Row {
  problem: ShortProblem;
  effects?: ShortProblem[];
  /** The next problem of the same cause. Advice that both have is shown only there. */
  next?: ShortProblem;
}

function Item({ problem, effects = [], next }: Row) {
  const [tone, name] = levels[problem.level] ?? levels.note;
  const links = linksOf(problem).filter(([, href]) => href !== location.hash.split("?")[0]);
  return (
    <li class={next && "continued"}>
      <Badge tone={tone}>{name}</Badge>
      <div>
        <p>{visible(capitalized(problem.text))}</p>
        {problem.advice && problem.advice !== next?.advice && (
          <p class="advice">
            <strong>What to do:</strong> {visible(problem.advice)}
          </p>
        )}
        {links.length > 0 && (
          <p class="links">
            {links.map(([title, href]) => (
              <a key={href} href={href} children={visible(title)} />
            ))}
          </p>
        )}
        {effects.length > 0 && (
          <ul class="effects" aria-label="Effects">
            {effects.map((effect, i) => (
              <Item key={i} problem={effect} />
            ))}
          </ul>
        )}
      </div>
    </li>
  );
}

/**
 * All errors and warnings, and the first notes. More of those would push the rest of the page out of sight.
 * The effects of a cause stand below its last problem.
 */
export function Problems({ problems, causes, firstNotes = 3 }: { problems: ShortProblem[]; causes?: Cause[]; firstNotes?: number }) {
  const [all, setAll] = useState(false);
  if (problems.length === 0) return null;
  const at = (indexes?: number[] | null) => items(indexes).flatMap((i) => problems[i] ?? []);
  const rowsOf = (c: Cause) => at(c.problems).map((problem, i, roots) => ({ problem, next: roots[i + 1], effects: roots[i + 1] ? [] : at(c.effects) }));
  const rows = (causes ?? problems.map((_, i) => ({ problems: [i] }))).flatMap(rowsOf);
  const hidden = all ? [] : rows.filter((r) => r.problem.level === "note" && r.effects.length === 0).slice(firstNotes);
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
