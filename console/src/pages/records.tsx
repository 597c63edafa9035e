import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useState } from "preact/hooks";
import { filterBy, search, useQuery } from "../address";
import { items } from "../api";
import { views } from "../bytes";
import { useCommand } from "../cluster";
import { bytes, count, counted, percent, visible } from "../format";
import { Icon } from "../icon";
import { Command, Empty, Failure } from "../parts";
import { Guarded } from "../permissions";
import type { TopicDetail, TopicSchemas } from "../types";
import { type OpenRecord, RecordDialog } from "./records-dialog";
import { type Draft, newDraft, schemasPath } from "./records-draft";
import { useFields } from "./records-fields";
import { type Found, type Wanted, columnsOf, flagsOf, maxLive, orderOf, pageSize, registryFlags, searchFields, selects, useAnswer, useRecords } from "./records-load";
import { SaveDialog } from "./records-save";
import { Chips, Columns, Menu, Options, SearchFault, SearchField, faultOf, withZones } from "./records-search";
import { SendDialog } from "./records-send";
import { RecordTable, Troubles } from "./records-table";
import { useOutcomes } from "./records-txn";
import "./records.css";

/** The records of a topic. about adds something to the open record. */
export function RecordsView(props: { topic: TopicDetail; about?: (open: OpenRecord) => ComponentChildren }) {
  const { topic } = props.topic;
  const wanted = Object.fromEntries(searchFields.map((name) => [name, useQuery(name)])) as Wanted;
  const [chosen, opened, sendsNew] = [useQuery("as"), useQuery("record"), useQuery("send") === "new"];
  const view = views.find((v) => v === chosen) ?? "automatic";
  const [text, setText] = useState(wanted.where);
  // A later effect would overwrite what the user has typed since the search appeared.
  useLayoutEffect(() => setText(wanted.where), [wanted.where]);
  const [copy, setCopy] = useState<Draft>();
  const [saves, setSaves] = useState(false);
  const loaded = useRecords(topic, wanted);
  const { found, error, busy, again } = loaded;
  const records = useOutcomes(topic, found.records);
  const schemas = useAnswer<TopicSchemas>(schemasPath(topic)).data;
  const fields = useFields(schemas, found.records);
  const hasSchemas = loaded.schemas || !!(schemas?.key ?? schemas?.value) || (selects(wanted) && found.scanned === 0);
  const command = useCommand();
  const [fault, faultID] = [faultOf(error), useId()];
  const begin = ({ where = text, ...values }: Partial<Wanted>) =>
    search({ where: withZones(where.trim()), ...values }) || (setText(wanted.where), again());
  const sent = () => !busy && !wanted.live && (orderOf(wanted) === "newest" ? again() : found.last?.end && loaded.more());
  const draft = copy ?? (sendsNew ? newDraft(topic) : undefined);
  const most = wanted.live ? [] : ["--max", `${Math.max(pageSize, records.length)}`];
  return (
    <div class="records-page">
      <div class="records-bar">
        <SearchField text={text} set={setText} fields={fields} fault={fault && faultID} onSearch={(where) => begin({ where })} />
        <button aria-pressed={!!wanted.live} onClick={() => begin({ live: wanted.live ? "" : "true", from: "", before: "", order: "" })}>
          <Icon name="overview" />
          <span>Watch live</span>
        </button>
        <Guarded needs={{ operation: "SendRecord", topic }} class="primary" onClick={() => filterBy("send", "new")}>
          <Icon name="plus" />
          <span>Send a record</span>
        </Guarded>
      </div>
      <Chips wanted={wanted} />
      <div class="records-tools">
        <Progress {...loaded} wanted={wanted} />
        <Menu label="Options" icon="options">{(close) => <Options wanted={wanted} partitions={items(props.topic.partitions).length} view={view} onSearch={(values) => (close(), begin(values))} />}</Menu>
        <Menu label="Columns" icon="columns">{() => <Columns wanted={wanted} fields={fields} />}</Menu>
        <Menu label="Command" icon="command">{() => <Command line={command(["consume"], [topic], [...flagsOf(wanted), ...most, ...registryFlags(hasSchemas)])} />}</Menu>
        <button class="ghost small" onClick={() => setSaves(true)}>
          <Icon name="save" />
          <span>Save</span>
        </button>
      </div>
      {fault ? <SearchFault id={faultID} text={wanted.where} fault={fault} /> : <Failure error={error} />}
      <Troubles found={found} />
      {records.length > 0 && <RecordTable topic={topic} records={records} columns={columnsOf(wanted)} view={view} opened={opened} />}
      {records.length === 0 && <Nothing found={found} wanted={wanted} busy={busy} />}
      <More {...loaded} wanted={wanted} />
      {opened && <RecordDialog topic={topic} place={opened} list={records} view={view} about={props.about} onSent={sent} onChange={setCopy} />}
      {draft && <SendDialog draft={draft} onSent={sent} close={() => (setCopy(undefined), filterBy("send", ""))} />}
      {saves && <SaveDialog topic={topic} wanted={wanted} schemas={hasSchemas} close={() => setSaves(false)} />}
    </div>
  );
}

/** Stands in place of an empty list. It names the part of the conditions that no record has. */
function Nothing({ found: { last, scanned, absent }, wanted, busy }: { found: Found; wanted: Wanted; busy: boolean }) {
  const reason = scanned > 0 ? visible(absent[0] ?? "") : "";
  const say = (title: string, text: string) => (
    <div class="card" role="status">
      <Empty icon={selects(wanted) ? "search" : "topic"} title={title}>
        {text}
      </Empty>
    </div>
  );
  if (!last) return null;
  if (wanted.live) return say("New records appear here.", reason && `So far: ${reason}`);
  if (!last.end || busy) return say("No record is found yet.", reason && `So far: ${reason}`);
  if (last.errors) return say("No record was found, but the search is not complete.", reason);
  if (selects(wanted) || wanted.partition || wanted.from || wanted.before) return say("No record matches.", reason);
  return say("This topic has no records.", "Send one, or watch live while a producer writes.");
}

type LoadedProps = ReturnType<typeof useRecords> & { wanted: Wanted };

/** The text that screen readers announce. It leaves out the numbers that change with each request. */
function status({ found: { records, total, last }, wanted, busy }: LoadedProps): string {
  if (!last) return busy ? "Searching…" : "";
  if (wanted.live) return `${busy ? "Watching" : "Stopped"}: ${counted(total, "new record")}.`;
  if (busy) return `Searching… ${count(records.length)} found.`;
  if (last.errors) return `${count(records.length)} shown, but the search is not complete.`;
  return `${count(records.length)} shown${last.end ? ", up to the end" : `, ${orderOf(wanted)} first`}.`;
}

function Progress(props: LoadedProps) {
  const { found, wanted, busy } = props;
  const { scanned, last } = found;
  const left = last?.left ?? 0;
  const notes = [
    last && selects(wanted) && `Read ${counted(scanned, "record")} with ${bytes(found.scannedBytes)}.`,
    wanted.live && left > 0 && `${count(left)} are not read yet.`,
    found.skipped > 0 && `${count(found.skipped)} arrived too fast and were left out.`,
    wanted.live && found.total > maxLive && `The newest ${maxLive} are kept.`,
  ];
  const [label, icon, act] = busy
    ? (["Stop", "pause", props.stop] as const)
    : wanted.live
      ? (["Continue", "play", props.more] as const)
      : (["Refresh", "refresh", props.again] as const);
  return (
    <div class="records-progress">
      <button class="ghost small" aria-label={label} title={label} onClick={act}>
        <Icon name={icon} />
      </button>
      <p>
        <span role="status">{status(props)}</span> <span class="quiet">{notes.filter(Boolean).join(" ")}</span>{" "}
        {selects(wanted) && !wanted.live && last && !last.end && (
          <span class="measure quiet">
            <progress aria-label="Progress of the search" value={scanned} max={scanned + left} /> {percent(scanned, scanned + left)}
          </span>
        )}
      </p>
    </div>
  );
}

/** The button below the list, which loads its next page. */
function More({ found: { last }, wanted, busy, more }: LoadedProps) {
  const newest = orderOf(wanted) === "newest";
  if (!last || wanted.live || (last.end && newest)) return null;
  return (
    <p class="records-more">
      <button aria-disabled={busy} onClick={() => busy || more()}>
        {newest ? "Older records" : last.end ? "Look for new ones" : "Newer records"}
      </button>
    </p>
  );
}
