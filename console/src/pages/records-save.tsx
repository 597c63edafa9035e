import { useEffect, useRef, useState } from "preact/hooks";
import { ask, items, withQuery } from "../api";
import { save } from "../bytes";
import { useCommand } from "../cluster";
import { Dialog } from "../dialog";
import { counted } from "../format";
import { Choice, Command, Failure, Field } from "../parts";
import type { Records } from "../types";
import { type Wanted, add, columnsOf, flagsOf, nothing, orderOf, queryOf, recordsPath, registryFlags } from "./records-load";
import { Troubles } from "./records-table";

/** The browser keeps the whole file in its memory. */
const maxCharacters = 200_000_000;
const perRequest = 500;

/** Saves the records of a search. The node writes the text, so that it equals that of 'chronik consume'. */
export function SaveDialog(props: { topic: string; wanted: Wanted; schemas: boolean; close: () => void }) {
  const [format, setFormat] = useState<"JSON lines" | "CSV">("JSON lines");
  const [most, setMost] = useState("10000");
  const [found, setFound] = useState(nothing);
  const [outcome, setOutcome] = useState("");
  const [error, setError] = useState<Error>();
  const running = useRef<AbortController>(undefined);
  useEffect(() => () => running.current?.abort(), []);
  const command = useCommand();
  const wanted = { ...props.wanted, live: "" };
  const csv = format === "CSV";
  const fields = columnsOf(wanted);
  const column = csv && fields.length > 0 ? [...new Set(["partition", "offset", "time", "key", ...fields])] : [];
  const run = async () => {
    if (running.current) return;
    const { signal } = (running.current = new AbortController());
    const type = csv ? "csv" : "jsonl";
    const texts = [];
    let [sum, records, characters] = [nothing, 0, 0];
    setError(undefined);
    try {
      while (!sum.last?.end && records < Number(most) && characters < maxCharacters) {
        setOutcome(`Reading… ${counted(records, "record")} so far.`);
        const query = { ...queryOf(wanted), export: type, column, next: sum.last?.next, limit: Math.min(perRequest, Number(most) - records) };
        const page = await ask<Records>(withQuery<"SearchRecords">(recordsPath(props.topic), query), "GET", signal);
        const [unread] = items(page.errors);
        if (unread) throw new Error(`Partition ${unread.partition} cannot be read now: ${unread.error}`);
        texts.push(page.text ?? "");
        records += page.exported ?? 0;
        characters += page.text?.length ?? 0;
        setFound((sum = add(sum, page, wanted)));
      }
      save(`${props.topic}.${type}`, texts);
      const rest = characters < maxCharacters ? "The search has not reached its end." : "A browser cannot save more, but the command can.";
      setOutcome(`Saved ${counted(records, "record")}. ${sum.last?.end ? "These are all." : rest}`);
    } catch (cause) {
      setError(cause as Error);
      setOutcome("Nothing is saved.");
    }
    running.current = undefined;
  };
  const flags = [...flagsOf(wanted), "--max", most, csv ? "--csv" : "--json", ...column.flatMap((name) => ["--column", name])];
  const sendFlags = ["--input", "json", "--keep-partitions", "--file", `${props.topic}.jsonl`];
  return (
    <Dialog title="Save the records" onClose={props.close}>
      {(close) => (
        <>
          <p>
            The file gets the whole records of this search, the {orderOf(wanted)} first.{" "}
            {csv && "It has the columns of the list. A spreadsheet takes no text in it for a formula."}
          </p>
          <div class="fields">
            <Choice label="Format" value={format} options={["JSON lines", "CSV"]} set={setFormat} />
            <Field label="At most" number value={most} set={setMost} />
          </div>
          {!csv && <p class="quiet">This command sends the file again, to the same partitions and in the original order:</p>}
          {!csv && <Command line={command(["produce"], [props.topic], [...sendFlags, ...registryFlags(props.schemas)])} />}
          <p class="quiet">The same as a command:</p>
          <Command line={command(["consume"], [props.topic], [...flags, ...registryFlags(props.schemas)])} />
          <Troubles found={found} />
          <Failure error={error} />
          <footer class="record">
            <span role="status">{outcome}</span>
            <button onClick={close}>Close</button>
            <button class="primary" disabled={!/^[1-9]\d*$/.test(most)} onClick={run}>
              Save
            </button>
          </footer>
        </>
      )}
    </Dialog>
  );
}
