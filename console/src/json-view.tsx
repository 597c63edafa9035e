import { useMemo, useState } from "preact/hooks";
import { count, counted, visible, visibleLines } from "./format";
import { type Json, indent, parse, plain, tokens } from "./json";
import { copyText } from "./parts";
import "./json-view.css";

function kindOf(token: string, next: string): string {
  if (token[0] === '"') return next === ":" ? "name" : "string";
  if ("{}[],:".includes(token)) return "sign";
  return /^[-\d]/.test(token) ? "number" : "word";
}

/** JSON with colours. The text may be any part of it that does not begin within a string. */
export function JsonLine({ text }: { text: string }) {
  const found = [...text.matchAll(tokens)];
  let end = 0;
  const spans = found.map(({ 0: token, index }, i) => {
    const kind = kindOf(token, found[i + 1]?.[0] ?? "");
    const shown = visibleLines(text.slice(end, index + token.length));
    end = index + token.length;
    return kind === "sign" ? shown : <span class={`json-${kind}`}>{shown}</span>;
  });
  return <span class="json-sign">{spans}</span>;
}

/** A button that copies a text. label is its name for screen readers, and the text of the button is caption. */
export function CopyButton(props: { text: () => string; label: string; caption?: string }) {
  const [outcome, setOutcome] = useState("");
  const copy = async () => {
    setOutcome(await copyText(props.text()).then(() => "Copied", () => "The browser refuses"));
    setTimeout(() => setOutcome(""), 2000);
  };
  return (
    <button type="button" class="ghost small" aria-label={outcome || props.label} aria-live="polite" onClick={copy}>
      {outcome || (props.caption ?? "Copy")}
    </button>
  );
}

/** JSON with colours, folding and a button that copies it. Other text is shown as it is. */
export function JsonView({ text, label }: { text: string; label: string }) {
  const top = useMemo(() => parse(text), [text]);
  const unfolded = useMemo(() => firstUnfolded(top), [top]);
  return (
    <div class="json" role="group" aria-label={label}>
      <CopyButton label={`Copy: ${label}`} text={() => (top ? indent(text) : text)} />
      <div class="json-text" tabIndex={0}>
        {top ? <Value key={text} value={top} label={label} unfolded={unfolded} depth={0} /> : visibleLines(text)}
      </div>
    </div>
  );
}

/** The lines that are shown at first, and the children of one value that each click adds. */
const firstLines = 400;
const step = 200;
const maxDepth = 30;

/** Returns the values that begin unfolded. The upper levels come first, so that a large value shows its outline. */
function firstUnfolded(top?: Json): Set<Json> {
  const unfolded = new Set<Json>();
  const waiting = top ? [top] : [];
  for (const value of waiting) {
    const children = value.children?.slice(0, step) ?? [];
    if (waiting.length + children.length > firstLines) continue;
    unfolded.add(value);
    waiting.push(...children);
  }
  return unfolded;
}

function Value(props: { value: Json; label: string; unfolded: Set<Json>; depth: number; comma?: boolean }) {
  const { name, text, children } = props.value;
  const [open, setOpen] = useState(props.unfolded.has(props.value));
  const [limit, setLimit] = useState(step);
  const comma = props.comma ? "," : "";
  const start = name && [<span class="json-name">{visible(name)}</span>, ": "];
  if (!children?.length || props.depth >= maxDepth) {
    return (
      <div>
        {start}
        {props.depth >= maxDepth ? visibleLines(text) : <JsonLine text={text} />}
        {comma}
      </div>
    );
  }
  const end = text.slice(-1) + comma;
  const labelOf = (child: Json, i: number) => (child.name ? visible(plain(child.name)) : `${props.label}[${i}]`);
  return (
    <div>
      <button type="button" class="json-fold" aria-expanded={open} aria-label={props.label || "field without a name"} onClick={() => setOpen(!open)} />
      {start}
      {text[0]}
      {open ? (
        <div class="json-children">
          {children.slice(0, limit).map((child, i) => (
            <Value key={i} value={child} label={labelOf(child, i)} unfolded={props.unfolded} depth={props.depth + 1} comma={i < children.length - 1} />
          ))}
          {children.length > limit && (
            <button type="button" class="link" onClick={() => setLimit(limit + step)}>
              Show more of the other {count(children.length - limit)}
            </button>
          )}
        </div>
      ) : (
        <span class="json-folded" onClick={() => setOpen(true)}>
          {counted(children.length, text[0] === "{" ? "field" : "element")}
        </span>
      )}
      {end}
    </div>
  );
}
