import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, ask } from "./api";
import { Dialog } from "./dialog";
import { Command, Failure, Field, type Risk, RiskConsent } from "./parts";

export interface ActionProps<Answer> {
  /** The text of the button that opens the dialog. */
  label: string;
  title: string;
  text: string;
  /** The POST request of the action, and the same action as a command line. */
  path: string;
  command: string;
  body?: string;
  /** Shows the answer of a dry run. Without it the action has none. */
  preview?: (answer: Answer) => ComponentChildren;
  /** The text after the action. The answer may have failures. */
  done: string | ((answer: Answer) => string);
  /** Shows the answer of the action in place of the preview. */
  result?: (answer: Answer) => ComponentChildren;
  /** A name that the user must type, for an action that destroys data. */
  confirm?: string;
  /** A risk that the user must accept first. */
  risk?: Risk;
  onDone?: () => void;
  /** Is called when the dialog closes after the action. */
  onClosed?: () => void;
  disabled?: boolean;
}

/**
 * A button for an action that changes something. It asks first, with a preview and the same action as a command.
 * The question stays the same while the page behind it changes.
 */
export function Action<Answer>(props: ActionProps<Answer>) {
  const [asked, setAsked] = useState<ActionProps<Answer>>();
  return (
    <>
      <button disabled={props.disabled} onClick={() => setAsked(asked ?? props)}>
        {props.label}
      </button>
      {asked && <Question {...asked} close={() => setAsked(undefined)} />}
    </>
  );
}

/** The question of an action whose button may leave the page before the answer, such as the button of a table's row. */
export function Question<Answer>(props: ActionProps<Answer> & { close: () => void; children?: ComponentChildren }) {
  const [plan, setPlan] = useState<Answer>();
  const [error, setError] = useState<ApiError>();
  const [state, setState] = useState<"asks" | "runs" | "done">("asks");
  const [outcome, setOutcome] = useState("");
  const [result, setResult] = useState<ComponentChildren>();
  const [typed, setTyped] = useState("");
  const [accepted, setAccepted] = useState(false);
  const { path, body, preview, done, confirm, risk } = props;
  const ready = (!preview || plan !== undefined) && (!confirm || typed.trim() === confirm) && (!risk || accepted);
  useEffect(() => {
    if (!preview) return;
    const dry = `${path}${path.includes("?") ? "&" : "?"}dry_run=true`;
    ask<Answer>(dry, "POST", undefined, body).then(setPlan, setError);
  }, []);
  const run = async () => {
    setState("runs");
    try {
      const answer = await ask<Answer>(path, "POST", undefined, body);
      setError(undefined);
      setResult(props.result?.(answer));
      setOutcome(typeof done === "string" ? done : done(answer));
      setState("done");
      props.onDone?.();
    } catch (cause) {
      setError(cause as ApiError);
      setState("asks");
    }
  };
  return (
    <Dialog title={props.title} onClose={() => (props.close(), state === "done" && props.onClosed?.())}>
      {(close) => (
        <>
          <p>{props.text}</p>
          {state !== "done" && props.children}
          {risk && state !== "done" && <RiskConsent risk={risk} accepted={accepted} set={setAccepted} />}
          <Failure error={error} />
          {result ?? (preview && plan !== undefined && preview(plan))}
          {preview && plan === undefined && !error && <p class="quiet">Loading the preview…</p>}
          <p class="quiet">The same as a command:</p>
          <Command line={props.command} />
          {confirm && state !== "done" && (
            <div class="fields">
              <Field label="Type the name to confirm" value={typed} set={setTyped} />
            </div>
          )}
          {state === "done" ? (
            <footer>
              <span role="status">{outcome}</span>
              <button type="button" onClick={close}>
                Close
              </button>
            </footer>
          ) : (
            <footer>
              <button type="button" autofocus onClick={close}>
                Cancel
              </button>
              <button class="primary" disabled={state === "runs" || !ready} onClick={run}>
                {props.label}
              </button>
            </footer>
          )}
        </>
      )}
    </Dialog>
  );
}
