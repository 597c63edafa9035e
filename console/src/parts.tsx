import type { ComponentChildren } from "preact";
import { useId, useMemo, useState } from "preact/hooks";
import { filterBy, useQuery } from "./address";
import { type ApiError, type Loaded, items } from "./api";
import { clock, count, counted, visibleLines, zone } from "./format";
import { Icon, type IconName } from "./icon";
import { Linked } from "./manual";

interface HeadingProps {
  title: string;
  /** The list to which the page belongs. */
  parent?: { title: string; href: string };
  /** The number of items in the list of the page, and their name in the singular. */
  count?: number;
  noun?: string;
  /** Badges beside the title. */
  children?: ComponentChildren;
  actions?: ComponentChildren;
  /** A line below the title. */
  about?: ComponentChildren;
}

export const PageHeading = (props: HeadingProps) => (
  <div class="heading">
    {props.parent && (
      <a class="parent" href={props.parent.href}>
        {props.parent.title}
      </a>
    )}
    <h1>{props.title}</h1>
    {!!props.count && <Badge tone="plain">{counted(props.count, props.noun ?? "item")}</Badge>}
    {props.children}
    {props.actions && <div class="actions row">{props.actions}</div>}
    {props.about && <p class="about">{props.about}</p>}
  </div>
);

/** A phone has no room for all tabs. */
const showTab = (tab: HTMLElement | null) => tab?.scrollIntoView({ block: "nearest", inline: "nearest" });

/** Links to the views of one thing. */
export const Tabs = (props: { label: string; tabs: { title: string; href: string; current: boolean }[] }) => (
  <nav aria-label={props.label} class="tabs">
    {props.tabs.map((tab) => (
      <a key={tab.href} href={tab.href} aria-current={tab.current ? "page" : undefined} ref={tab.current ? showTab : undefined}>
        {tab.title}
      </a>
    ))}
  </nav>
);

interface EmptyProps {
  icon: IconName;
  title: string;
  /** The next step in words, as a button, and as a command. */
  children?: ComponentChildren;
  action?: ComponentChildren;
  command?: string;
}

/** Stands in place of a list without items. */
export const Empty = (props: EmptyProps) => (
  <div class="empty">
    <Icon name={props.icon} />
    <strong>{props.title}</strong>
    {props.children && <p>{props.children}</p>}
    {props.action}
    {props.command && <Command line={props.command} />}
  </div>
);

/** The main figures of a page, each a Stat. */
export const Stats = (props: { children: ComponentChildren }) => <dl class="stats">{props.children}</dl>;

export const Stat = (props: { label: string; tone?: Tone; note?: ComponentChildren; children: ComponentChildren }) => (
  <div class={props.tone}>
    <dt>{props.label}</dt>
    <dd>
      {props.children} {props.note && <small>{props.note}</small>}
    </dd>
  </div>
);

export function Section(props: { title: string; aside?: ComponentChildren; children: ComponentChildren }) {
  const id = useId();
  return (
    <section aria-labelledby={id}>
      <header>
        <h2 id={id}>{props.title}</h2>
        {props.aside}
      </header>
      {props.children}
    </section>
  );
}

export type Tone = "good" | "warning" | "bad" | "plain" | "info";

export const Badge = (props: { tone: Tone; children: ComponentChildren }) => (
  <span class={`badge ${props.tone}`}>{props.children}</span>
);

export const Failure = (props: { error?: Error }) =>
  props.error ? (
    <p class="failure" role="alert">
      <Linked text={props.error.message} shown={visibleLines} />
    </p>
  ) : null;

/** Says that data is on its way, or why it is not. Data from before a failure stays on the page, and gets its time. */
export function LoadState(props: { loaded: Omit<Loaded<unknown>, "reload">; missing?: string }) {
  const { loaded: { data, error, at }, missing } = props;
  if (data === undefined) return <Pending error={error} missing={missing} />;
  return <Failure error={error && new Error(`${error.message}\nThis is the state of ${at ? clock(at) : "before"}.`)} />;
}

/** Returns the items that share each reason, so that one cause gets one banner. */
export function byReason<Item>(all: Item[] | null | undefined, reason: (item: Item) => string): [string, Item[]][] {
  const found = new Map<string, Item[]>();
  for (const item of items(all)) {
    if (!found.get(reason(item))?.push(item)) found.set(reason(item), [item]);
  }
  return [...found];
}

/** A warning, and the words with which the user accepts it. */
export interface Risk {
  text: string;
  consent: string;
}

export const RiskConsent = (props: { risk: Risk; accepted: boolean; set: (accepted: boolean) => void }) => (
  <div class="failure caution risk" role="alert">
    <p>{props.risk.text}</p>
    <label>
      <input type="checkbox" checked={props.accepted} onChange={(e) => props.set(e.currentTarget.checked)} /> {props.risk.consent}
    </label>
  </div>
);

/** Shows an error, or that data is on its way. missing replaces the text of the status 404. */
export const Pending = ({ error, missing }: { error?: ApiError; missing?: string }) =>
  error ? <Failure error={error.status === 404 && missing ? new Error(missing) : error} /> : <p class="quiet">Loading…</p>;

export function Meter(props: { value: number; max: number; label: string; tone?: Tone }) {
  const share = props.max > 0 ? Math.min(1, props.value / props.max) : 0;
  return (
    <span class={`meter ${props.tone ?? "plain"}`} role="img" aria-label={props.label}>
      <span style={{ width: `${100 * share}%` }} />
    </span>
  );
}

export interface Column<Row> {
  title: string;
  cell: (row: Row) => ComponentChildren;
  /** The value by which the column can be sorted. */
  order?: (row: Row) => string | number;
  number?: boolean;
  /** A name or text of any length, which is broken anywhere; or the column that takes the rest of the width. */
  width?: "name" | "rest";
  /** A phone leaves the column out. */
  minor?: boolean;
}

const classOf = <Row,>(column: Column<Row>) => `${column.number ? "number" : (column.width ?? "")}${column.minor ? " minor" : ""}`;

const pageSize = 100;

interface TableProps<Row> {
  label: string;
  columns: Column<Row>[];
  rows: Row[] | null;
  rowKey: (row: Row) => string | number;
  /** The text in which the filter searches. Without it there is no filter. The filter is in the address of the page. */
  search?: (row: Row) => string;
  /** A sentence, or an Empty. */
  empty: ComponentChildren;
  /** Controls beside the filter. With them, or with true, a short list has its filter, too. */
  tools?: ComponentChildren;
  /** How many rows are shown at first. With fewer, the filter answers a key sooner. */
  firstRows?: number;
  /** Marks a row that needs attention. A cell must say why. */
  rowTone?: (row: Row) => "bad" | "warning" | undefined;
  /** A class for the style of a row. */
  rowClass?: (row: Row) => string;
  /** Where a click on the row leads. For the keyboard, a cell must have the same link. */
  rowLink?: (row: Row) => string;
}

/**
 * A table that can be sorted and filtered. It shows a limited number of rows, so that long lists do not slow the page.
 * On a phone each row is a card. The roles keep it a table for screen readers there.
 */
export function Table<Row>(props: TableProps<Row>) {
  const [sorted, setSorted] = useState<{ column: number; down: boolean }>();
  const filterName = props.label.toLowerCase().replaceAll(" ", "-");
  const filter = useQuery(filterName);
  const [limit, setLimit] = useState(props.firstRows ?? pageSize);
  const all = items(props.rows);
  const ordered = useMemo(() => sort(all, sorted && props.columns[sorted.column]?.order, sorted?.down), [all, sorted, props.columns]);
  const { search } = props;
  const wanted = filter.toLowerCase();
  const rows = search && wanted ? ordered.filter((row) => search(row).toLowerCase().includes(wanted)) : ordered;
  if (all.length === 0 && !props.tools) return typeof props.empty === "string" ? <p class="quiet">{props.empty}</p> : <>{props.empty}</>;
  return (
    <>
      {search && (all.length > 5 || filter || props.tools) && (
        <div class="tools">
          <input type="search" placeholder="Filter" aria-label={`Filter ${props.label}`} value={filter} onInput={(e) => filterBy(filterName, e.currentTarget.value)} />
          {props.tools}
          <span role="status">{filter && `${count(rows.length)} of ${count(all.length)}`}</span>
        </div>
      )}
      <div class="scroll" tabIndex={0} role="region" aria-label={props.label}>
        <table aria-label={props.label} role="table" class="cards">
          <thead role="rowgroup">
            <tr role="row">
              {props.columns.map((column, i) => (
                <ColumnHeading
                  key={column.title}
                  column={column}
                  direction={sorted?.column === i ? (sorted.down ? "descending" : "ascending") : undefined}
                  onSort={() => setSorted({ column: i, down: sorted?.column === i ? !sorted.down : !!column.number })}
                />
              ))}
            </tr>
          </thead>
          <tbody role="rowgroup">
            {rows.slice(0, limit).map((row) => (
              <TableRow key={props.rowKey(row)} row={row} columns={props.columns} tone={[props.rowTone?.(row), props.rowClass?.(row)].filter(Boolean).join(" ")} link={props.rowLink?.(row)} />
            ))}
          </tbody>
        </table>
      </div>
      {rows.length === 0 && <p class="quiet">Nothing matches the filter.</p>}
      {rows.length > limit && (
        <p>
          {count(limit)} of {count(rows.length)} shown. <button onClick={() => setLimit(limit + 5 * pageSize)}>Show more</button>
        </p>
      )}
    </>
  );
}

function sort<Row>(rows: Row[], order: Column<Row>["order"], down?: boolean): Row[] {
  if (!order) return rows;
  const keyed = rows.map((row) => ({ row, key: order(row) }));
  keyed.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0) * (down ? -1 : 1));
  return keyed.map(({ row }) => row);
}

function TableRow<Row>({ row, columns, tone, link }: { row: Row; columns: Column<Row>[]; tone?: string; link?: string }) {
  const follow = (e: MouseEvent) => {
    const taken = (e.target as Element).closest("a, button, input, label, dialog") || getSelection()?.toString();
    if (link && !taken) location.hash = link;
  };
  return (
    <tr role="row" class={`${tone ?? ""}${link ? " leads" : ""}`} onClick={link ? follow : undefined}>
      {columns.map((column) => (
        <td key={column.title} role="cell" class={classOf(column)} data-title={column.title}>
          {column.cell(row)}
        </td>
      ))}
    </tr>
  );
}

function ColumnHeading<Row>(props: { column: Column<Row>; direction?: "ascending" | "descending"; onSort: () => void }) {
  const { title, order } = props.column;
  return (
    <th scope="col" role="columnheader" class={classOf(props.column)} aria-sort={props.direction}>
      {order ? <button onClick={props.onSort}>{title}</button> : title}
    </th>
  );
}

/** Explains the values of a field for a position in a topic. */
export const PositionHelp = (props: { id: string; field: string }) => (
  <p id={props.id} class="quiet">
    {props.field}: earliest, latest, an offset (1500), a time in {zone} (2026-12-24 18:00) or an age (30m, 2h, 7d).
  </p>
);

interface ControlProps<Value> {
  label: string;
  value: Value;
  set: (value: Value) => void;
}

/** A field of a form. help is the id of its explanation, and options are suggestions. */
export function Field(props: ControlProps<string> & { number?: boolean; placeholder?: string; help?: string; options?: string[] }) {
  const id = useId();
  return (
    <label>
      {props.label}
      <input
        {...(props.number ? { type: "number", min: 1 } : { list: props.options && id })}
        value={props.value}
        placeholder={props.placeholder}
        aria-describedby={props.help}
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
        onInput={(e) => props.set(e.currentTarget.value)}
      />
      {props.options && (
        <datalist id={id}>
          {props.options.map((option) => (
            <option key={option} value={option} />
          ))}
        </datalist>
      )}
    </label>
  );
}

export const Choice = <Value extends string>(props: ControlProps<Value> & { options: readonly Value[] }) => (
  <label>
    {props.label}
    <select value={props.value} onChange={(e) => props.set(e.currentTarget.value as Value)}>
      {props.options.map((option) => (
        <option key={option}>{option}</option>
      ))}
    </select>
  </label>
);

export const Check = (props: ControlProps<boolean>) => (
  <label class="check">
    {props.label}
    <input type="checkbox" checked={props.value} onChange={(e) => props.set(e.currentTarget.checked)} />
  </label>
);

/** A command line with a button that copies it. */
export const Command = (props: { line: string }) => <Copyable text={props.line} label="Copy" />;

export function Copyable(props: { text: string; label: string }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await copyText(props.text);
    setCopied(true);
    setTimeout(() => setCopied(false), 2000);
  };
  return (
    <div class="command">
      <code>{props.text}</code>
      <button type="button" onClick={copy}>
        {copied ? "Copied" : props.label}
      </button>
    </div>
  );
}

/** Browsers offer the clipboard only to pages with https:// or a loopback address. */
export async function copyText(text: string) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  const area = document.createElement("textarea");
  area.value = text;
  (document.querySelector("dialog[open]") ?? document.body).append(area);
  area.select();
  document.execCommand("copy");
  area.remove();
}
