import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { groupLink, subjectLink, topicLink } from "./address";
import { useLoaded } from "./api";
import { Dialog } from "./dialog";
import { count, counted, visible } from "./format";
import { Icon, type IconName } from "./icon";
import "./palette.css";
import { type Needs, useRefusals } from "./permissions";
import type { GroupList, TopicList } from "./types";

/** A place to which the palette leads. An action only opens its dialog, which asks as always. */
export interface Place {
  title: string;
  kind: string;
  icon: IconName;
  href: string;
  /** The actions of a topic, group or subject: their names, and what they add to its address. */
  actions?: Record<string, string>;
}

const action = (title: string, href: string): Place => ({ title, href, kind: "Action", icon: "action" });

const generalActions = [action("Create a topic", "#/topics?action=create"), action("Register a schema", "#/schemas?action=register")];

const topicActions = {
  "Send a record to": "?send=new",
  "Watch new records of": "?live=true",
  "Change the settings of": "/settings",
  "Add partitions to": "/partitions?action=add",
  "Empty the topic": "/settings?action=empty",
  "Delete the topic": "/settings?action=delete",
};
const groupActions = { "Reset the offsets of": "?action=reset", "Delete the group": "?action=delete" };
const subjectActions = { "Register a version of": "?action=register" };

/** The operations of the actions. The palette leaves out those that the user may carry out on no resource. */
const operations: Record<string, Needs["operation"]> = {
  "Create a topic": "CreateTopic",
  "Register a schema": "WriteRegistry",
  "Send a record to": "SendRecord",
  "Change the settings of": "AlterTopic",
  "Add partitions to": "AddPartitions",
  "Empty the topic": "EmptyTopic",
  "Delete the topic": "DeleteTopic",
  "Reset the offsets of": "ResetOffsets",
  "Delete the group": "DeleteGroup",
  "Register a version of": "WriteRegistry",
};

const mostShown = 40;
const worstRank = 4;

/** How well a name has the text: it is the text, begins with it, has a word that begins with it, or has it elsewhere. */
function rank(name: string, text: string): number {
  const at = name.indexOf(text);
  if (at < 0) return worstRank;
  if (at === 0) return name === text ? 0 : 1;
  return /[a-z\d]/.test(name.charAt(at - 1)) ? 3 : 2;
}

/** A name that is one of the words is the best. Otherwise the worst of the words that it has decides. */
function rankOfWords(name: string, words: string[]): number {
  const found = words.filter((word) => name.includes(word));
  if (found.length === 0) return worstRank;
  if (found.includes(name)) return 0;
  return Math.min(rank(name, found.join(" ")), Math.max(...found.map((word) => rank(name, word))));
}

const noRanks = () => Array.from({ length: worstRank + 1 }, (): Place[] => []);

/** Returns the best places that have all words of the text, then such actions, and the number of all that have them. */
function find(places: Place[], typed: string): { shown: Place[]; total: number } {
  const text = typed.trim().toLowerCase();
  const words = text.split(/\s+/);
  const [ranks, actions] = [noRanks(), noRanks()];
  const namesAction = (verb: string, word: string) => ` ${verb.toLowerCase()}`.includes(` ${word}`);
  let total = 0;
  for (const place of places) {
    const name = place.title.toLowerCase();
    const missing = words.filter((word) => !name.includes(word));
    if (missing.every((word) => place.kind.toLowerCase().startsWith(word))) {
      ranks[text ? rankOfWords(name, words) : 0]?.push(place);
      total++;
    }
    for (const verb in text ? place.actions : {}) {
      if (!missing.every((word) => namesAction(verb, word))) continue;
      const ranked = actions[rankOfWords(name, words)] ?? [];
      if (ranked.length < mostShown) ranked.push(action(`${verb} ${place.title}`, place.href + place.actions?.[verb]));
      total++;
    }
  }
  return { shown: [...ranks.flat(), ...actions.flat()].slice(0, mostShown), total };
}

const apple = /Mac|iPhone|iPad/.test(navigator.userAgent);

/** The button that opens the palette. Ctrl-K and Cmd-K do so, too, unless another dialog is open. */
export function PaletteButton(props: { pages: Place[] }) {
  const [open, setOpen] = useState(false);
  useEffect(() => {
    const pressed = (e: KeyboardEvent) => {
      if (!(e.ctrlKey || e.metaKey) || e.shiftKey || e.key?.toLowerCase() !== "k") return;
      e.preventDefault();
      if (!document.querySelector("dialog[open]")) setOpen(true);
    };
    addEventListener("keydown", pressed);
    return () => removeEventListener("keydown", pressed);
  }, []);
  return (
    <>
      <button class="jump" aria-haspopup="dialog" aria-keyshortcuts="Control+K Meta+K" onClick={() => setOpen(true)}>
        <Icon name="search" /> <span class="wordy">Go to…</span> <kbd aria-hidden="true">{apple ? "⌘ K" : "Ctrl K"}</kbd>
      </button>
      {open && (
        <Dialog title="Go to" class="palette" onClose={() => setOpen(false)}>
          {(close) => <Palette pages={props.pages} close={close} />}
        </Dialog>
      )}
    </>
  );
}

/** Returns all places that the user may see, and a sentence for each list that is missing. */
function usePlaces(pages: Place[]) {
  const topics = useLoaded<TopicList>("/v1/topics", 0);
  const groups = useLoaded<GroupList>("/v1/groups", 0);
  const subjects = useLoaded<string[]>("/v1/registry/subjects", 0);
  const refused = useRefusals({});
  const may = (action: string) => !refused[operations[action] ?? ""];
  const [ofTopics, ofGroups, ofSubjects] = [topicActions, groupActions, subjectActions].map((all) => Object.fromEntries(Object.entries(all).filter(([action]) => may(action))));
  const places = useMemo(
    (): Place[] => [
      ...generalActions.filter((place) => may(place.title)),
      ...pages,
      ...(topics.data?.topics ?? []).map((t): Place => ({ title: t.topic, kind: "Topic", icon: "topic", href: topicLink(t.topic), actions: t.internal ? undefined : ofTopics })),
      ...(groups.data?.groups ?? []).map((g): Place => ({ title: visible(g.group), kind: "Group", icon: "group", href: groupLink(g.group), actions: ofGroups })),
      ...(subjects.data ?? []).map((s): Place => ({ title: visible(s), kind: "Schema", icon: "schema", href: subjectLink(s), actions: ofSubjects })),
    ],
    [topics.data, groups.data, subjects.data, Object.keys(refused).join()],
  );
  const errors = { Topics: topics.error?.message ?? topics.data?.error, Groups: groups.error?.message ?? groups.data?.error, Schemas: subjects.error?.message };
  const missing = Object.entries(errors).flatMap(([name, error]) => (error ? [`${name} are missing: ${visible(error)}`] : []));
  return { places, missing, loading: [topics, groups, subjects].some((list) => !list.data && !list.error) };
}

function Palette(props: { pages: Place[]; close: () => void }) {
  const { places, missing, loading } = usePlaces(props.pages);
  const [text, setText] = useState("");
  const [chosen, choose] = useState<string>();
  const { shown, total } = useMemo(() => find(places, text), [places, text]);
  const active = Math.max(0, shown.findIndex((place) => place.href === chosen));
  const list = useRef<HTMLUListElement>(null);
  useEffect(() => void list.current?.children[active]?.scrollIntoView({ block: "nearest" }), [active, text]);
  const go = (place?: Place) => {
    if (!place) return;
    props.close();
    location.hash = place.href;
  };
  const pressed = (e: KeyboardEvent) => {
    const step = e.key === "ArrowDown" ? 1 : e.key === "ArrowUp" ? -1 : 0;
    if (e.isComposing || (step === 0 && e.key !== "Enter")) return;
    e.preventDefault();
    if (step === 0) go(shown[active]);
    else choose(shown.at((active + step) % shown.length)?.href);
  };
  return (
    <>
      <input
        role="combobox"
        aria-label="Topic, group, schema, page or action"
        aria-controls="places"
        aria-expanded={shown.length > 0}
        aria-autocomplete="list"
        aria-activedescendant={shown[active] && `place-${shown[active].href}`}
        placeholder="Topic, group, schema, page or action"
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        value={text}
        onInput={(e) => (setText(e.currentTarget.value), choose(undefined))}
        onKeyDown={pressed}
      />
      <ul ref={list} id="places" role="listbox" aria-label="Results" tabIndex={-1}>
        {shown.map((place, i) => (
          <li key={place.href} id={`place-${place.href}`} role="option" aria-selected={i === active} onClick={() => go(place)}>
            <Icon name={place.icon} /> <span>{place.title}</span> <small>{place.kind}</small>
          </li>
        ))}
      </ul>
      {missing.map((sentence) => (
        <p key={sentence} class="failure" role="alert">
          {sentence}
        </p>
      ))}
      <footer>
        <span role="status">{loading ? "Loading…" : total === 0 ? "Nothing has this name." : (total > shown.length ? `${count(shown.length)} of ` : "") + counted(total, "result")}</span>
        <span class="keys" aria-hidden="true">
          <kbd>↑</kbd> <kbd>↓</kbd> choose <kbd>Enter</kbd> open
        </span>
        <button class="small" onClick={props.close}>
          Close
        </button>
      </footer>
    </>
  );
}
