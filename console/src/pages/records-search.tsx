import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { filterBy, search } from "../address";
import type { ApiError } from "../api";
import { type View, views } from "../bytes";
import { position, readTime, shownPosition, visible } from "../format";
import { Icon, type IconName } from "../icon";
import { Choice, Field, PositionHelp } from "../parts";
import type { WhereError } from "../types";
import { type Completion, type Known, complete } from "./records-fields";
import { type Wanted, columnsOf, oldConditions, orderOf } from "./records-load";

/** Returns the place of the fault if a search cannot be understood. */
export function faultOf(error?: ApiError): WhereError | undefined {
  const fault = error?.details as WhereError | undefined;
  return fault?.position ? fault : undefined;
}

/** An example with a field of this topic. A value that many records have is the best one. */
function exampleOf(fields: Known[]): string {
  const words = fields.filter((f) => f.name !== "time" && f.values.size > 0);
  const field = words.find((f) => f.values.size > 1 && f.values.size < 8 && f.type !== "number") ?? words[0];
  return field ? visible(`${field.name} = ${[...field.values][0]}`) : "status = PAID";
}

const timeWithoutZone = /"(?:[^"\\]|\\.)*"|'[^']*'|((?:^|[\s(])time\s*[<>=!]+\s*)(["']?)(\d{4}-\d\d-\d\d(?:[ T]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)?)\2(?=[\s)]|$)/g;

/** Adds the user's zone to a time. A day stays a day, because it stands for all of its hours. */
function withZone(text: string): string {
  const behind = readTime(text)?.getTimezoneOffset();
  if (behind === undefined) return text;
  const zone = new Date(Math.abs(behind) * 60_000).toISOString().slice(11, 16);
  return text.replace(" ", "T") + (behind > 0 ? "-" : "+") + zone;
}

/** The list shows times in the user's zone, and the node takes a time without a zone for UTC. Text in quotes stays as it is. */
export const withZones = (where: string) => where.replace(timeWithoutZone, (all, before?: string, _?: string, time?: string) => (time ? before + withZone(time) : all));

interface SearchProps {
  text: string;
  set: (text: string) => void;
  fields: Known[];
  /** The id of the message about a fault in the text. */
  fault?: string;
  onSearch: (text: string) => void;
}

/** The search field. It is a combobox that completes names, operators and values. */
export function SearchField({ text, set, fields, fault, onSearch }: SearchProps) {
  const input = useRef<HTMLInputElement>(null);
  const id = useId();
  // The list is open while the caret is known.
  const [caret, setCaret] = useState<number>();
  const [active, setActive] = useState(-1);
  const { start, options } = caret === undefined ? { start: 0, options: [] } : complete(text.slice(0, caret), fields);
  const chosen = options[active];
  const suggest = (at?: number | null) => (setCaret(at ?? undefined), setActive(-1));
  const accept = (option: Completion) => {
    const field = input.current;
    if (!field) return;
    const rest = /^[^\s()=<>!]* ?/.exec(text.slice(caret))?.[0] ?? "";
    field.setRangeText(`${option.text} `, start, (caret ?? 0) + (start === caret ? 0 : rest.length), "end");
    set(field.value);
    suggest(field.selectionStart);
  };
  const press = (e: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (e.isComposing) return;
    if (step && caret === undefined) suggest(input.current?.selectionStart);
    else if (step) setActive(((active + step + options.length + 2) % (options.length + 1)) - 1);
    else if (chosen && (e.key === "Enter" || e.key === "Tab")) accept(chosen);
    else return /^(Escape|ArrowLeft|ArrowRight|Home|End)$/.test(e.key) && suggest();
    e.preventDefault();
  };
  useLayoutEffect(() => void document.getElementById(`${id}-${active}`)?.scrollIntoView({ block: "nearest" }), [active]);
  const example = exampleOf(fields);
  return (
    <form role="search" class="records-search" onSubmit={(e) => (e.preventDefault(), suggest(), onSearch(input.current?.value ?? ""))}>
      <button aria-label="Search">
        <Icon name="search" />
      </button>
      <input
        ref={input}
        role="combobox"
        aria-label="Search the records"
        aria-autocomplete="list"
        aria-expanded={options.length > 0}
        aria-controls={id}
        aria-activedescendant={chosen && `${id}-${active}`}
        aria-invalid={!!fault}
        aria-describedby={fault ?? `${id}-help`}
        placeholder={`Search for text, or ${example}`}
        value={text}
        enterkeyhint="search"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        onInput={(e) => (set(e.currentTarget.value), suggest(e.currentTarget.selectionStart))}
        onClick={(e) => suggest(e.currentTarget.selectionStart)}
        onKeyDown={press}
        onBlur={() => suggest()}
      />
      {text && (
        <button type="button" aria-label="Clear the search" onClick={() => (set(""), onSearch(""), input.current?.focus())}>
          <Icon name="close" />
        </button>
      )}
      <div class="records-popup" hidden={options.length === 0} onMouseDown={(e) => e.preventDefault()}>
        <ul id={id} role="listbox" aria-label="Completions" tabIndex={-1}>
          {options.map((option, i) => (
            <li key={option.text} id={`${id}-${i}`} role="option" aria-selected={i === active} onClick={() => accept(option)}>
              <code>{visible(option.text)}</code> <span class="quiet">{visible(option.note)}</span>
            </li>
          ))}
        </ul>
        <p id={`${id}-help`} class="quiet">
          Enter any text, or conditions such as <code>{example}</code>. Join them with <code>and</code>, <code>or</code> and <code>not</code>.
        </p>
      </div>
    </form>
  );
}

/** Shows a search that cannot be understood, with a mark at the fault. */
export function SearchFault({ id, text, fault }: { id: string; text: string; fault: WhereError }) {
  const part = (from: number, to?: number) => visible([...text].slice(from, to).join(""));
  const [start, end] = [fault.position - 1, fault.position - 1 + fault.length];
  return (
    <div id={id} class="failure records-fault" role="alert">
      <code aria-hidden="true">
        {part(0, start)}
        <mark>{part(start, end) || " "}</mark>
        {part(end)}
      </code>
      <p>{visible(fault.message)}</p>
    </div>
  );
}

/** A small button that opens a panel. Escape closes it, and so does a click or the focus elsewhere. */
export function Menu(props: { label: string; icon: IconName; children: (close: () => void) => ComponentChildren }) {
  const [open, setOpen] = useState(false);
  const menu = useRef<HTMLDivElement>(null);
  const close = () => (setOpen(false), menu.current?.querySelector("button")?.focus());
  useEffect(() => {
    const end = new AbortController();
    const leave = (e: Event) => menu.current?.contains(e.target as Node) || setOpen(false);
    for (const event of ["pointerdown", "focusin"]) addEventListener(event, leave, { signal: end.signal });
    return () => end.abort();
  }, []);
  return (
    <div ref={menu} onKeyDown={(e) => e.key === "Escape" && close()}>
      <button class="ghost small" aria-expanded={open} onClick={() => setOpen(!open)}>
        <Icon name={props.icon} />
        <span>{props.label}</span>
      </button>
      {open && (
        <div class="records-popup records-menu" role="group" aria-label={props.label} tabIndex={-1}>
          {props.children(close)}
        </div>
      )}
    </div>
  );
}

/** The partition, the range and the order of a search, and the way of showing bytes. */
export function Options(props: { wanted: Wanted; partitions: number; view: View; onSearch: (values: Partial<Wanted>) => void }) {
  const { wanted } = props;
  const [form, setForm] = useState({ ...wanted, from: shownPosition(wanted.from), before: shownPosition(wanted.before) });
  const field = (name: keyof Wanted) => ({ value: form[name], set: (value: string) => setForm({ ...form, [name]: value }) });
  const submit = (e: Event) => {
    e.preventDefault();
    const range = { from: position(form.from), before: position(form.before), order: form.before ? "" : form.order };
    props.onSearch({ partition: form.partition, ...range, live: Object.values(range).some(Boolean) ? "" : wanted.live });
  };
  return (
    <form class="fields records-options" onSubmit={submit}>
      <label>
        Partition
        <input type="number" min="0" max={props.partitions - 1} placeholder="all" value={form.partition} onInput={(e) => field("partition").set(e.currentTarget.value)} />
      </label>
      <Choice label="Order" value={`${orderOf(form)} first`} options={form.before ? ["newest first"] : ["newest first", "oldest first"]} set={(order) => field("order").set(order.replace(" first", ""))} />
      <Field label="From" placeholder="earliest" help="range-help" {...field("from")} />
      <Field label="Before" placeholder="latest" help="range-help" {...field("before")} />
      <PositionHelp id="range-help" field="Positions" />
      <Choice label="Shown as" value={props.view} options={views} set={(view) => filterBy("as", view)} />
      <button class="primary">Show</button>
    </form>
  );
}

/** Shows each part of the search that the search field does not show. A click removes it. */
export function Chips({ wanted }: { wanted: Wanted }) {
  const names = (["partition", "from", "before", ...oldConditions] as const).filter((name) => wanted[name]);
  if (names.length === 0) return null;
  return (
    <div class="records-chips">
      {names.map((name) => {
        const text = `${name}: ${visible(name === "from" || name === "before" ? shownPosition(wanted[name]) : wanted[name])}`;
        return (
          <button key={name} class="small" aria-label={`Remove ${text}`} onClick={() => search({ [name]: "" })}>
            <span>{text}</span>
            <Icon name="close" />
          </button>
        );
      })}
    </div>
  );
}

/** Chooses the fields that the list shows in place of the whole value. */
export function Columns({ wanted, fields }: { wanted: Wanted; fields: Known[] }) {
  const [typed, setTyped] = useState("");
  const chosen = columnsOf(wanted);
  const set = (names: string[]) => filterBy("columns", names.join(","));
  const known = fields.map((f) => f.name).filter((name) => !/^(key|time|partition|offset)$/.test(name));
  const names = [...new Set([...known, ...chosen])].filter((name) => name.toLowerCase().includes(typed.trim().toLowerCase()));
  return (
    <form class="records-columns" onSubmit={(e) => (e.preventDefault(), typed.trim() && set([...chosen, typed.trim()]), setTyped(""))}>
      <div class="fields">
        <Field label="Find or add a field" placeholder="items[0].sku" value={typed} set={setTyped} />
      </div>
      <div>
        {names.map((name) => (
          <label key={name}>
            <input type="checkbox" checked={chosen.includes(name)} onChange={(e) => set(e.currentTarget.checked ? [...chosen, name] : chosen.filter((c) => c !== name))} />
            <code>{visible(name)}</code>
          </label>
        ))}
        {names.length === 0 && <p class="quiet">Enter adds this column.</p>}
      </div>
      <button type="button" class="ghost small" onClick={() => set([])}>
        Show the whole value
      </button>
    </form>
  );
}
