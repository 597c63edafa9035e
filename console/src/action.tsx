import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { filterBy, useQuery } from "./address";
import { type ApiError, ask } from "./api";
import { InCluster } from "./cluster-name";
import { Dialog } from "./dialog";
import { Command, Failure, Field, type Risk, RiskConsent } from "./parts";
import { Guarded, type Needs, useRefusal } from "./permissions";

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
  /** The request of the dry run, if it is not the path with dry_run=true. */
  previewPath?: string;
  /** Leaves out the large parts of a preview that the node does not compare when the action carries it. */
  brief?: (plan: Answer) => unknown;
  /** Tells whether the answer of the dry run forbids the action. */
  refuses?: (plan: Answer) => boolean;
  /** An obstacle that may pass. The action repeats its dry run until the obstacle is gone. */
  waits?: { while: (plan: Answer) => boolean; label: string; status: string };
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
  /** The action is not possible, for example because its form is not complete. */
  disabled?: boolean;
  wide?: boolean;
  /** The form has a long input, which one press of Escape must not discard. */
  unsaved?: boolean;
}

/**
 * A button for an action that changes something. It asks first, with a preview and the same action as a command.
 * The question stays the same while the page behind it changes.
 */
export function Action<Answer>(props: ActionProps<Answer> & { needs: Needs }) {
  const [asked, setAsked] = useState<ActionProps<Answer>>();
  return (
    <>
      <Guarded needs={props.needs} disabled={props.disabled} onClick={() => setAsked(asked ?? props)}>
        {props.label}
      </Guarded>
      {asked && <Question {...asked} close={() => setAsked(undefined)} />}
    </>
  );
}

/** A button for a dialog that has an address: the page's own with ?action=NAME. */
export function Opener(props: { name: string; needs: Needs; label: string; class?: string; children: (close: () => void) => ComponentChildren }) {
  const open = useQuery("action") === props.name;
  const close = () => filterBy("action", "");
  return (
    <>
      <Guarded needs={props.needs} class={props.class} onClick={() => filterBy("action", props.name)}>
        {props.label}
      </Guarded>
      {open && <IfPermitted needs={props.needs} title={props.label} close={close} children={props.children(close)} />}
    </>
  );
}

/** A link can open a dialog whose button is disabled. The user then gets the missing permission in its place. */
export function IfPermitted(props: { needs: Needs; title: string; close: () => void; children: ComponentChildren }) {
  const refusal = useRefusal(props.needs);
  if (!refusal) return <>{props.children}</>;
  return (
    <Dialog title={props.title} onClose={props.close}>
      {(close) => (
        <>
          <p role="alert">{refusal}</p>
          <footer>
            <button onClick={close}>Cancel</button>
          </footer>
        </>
      )}
    </Dialog>
  );
}

/** The pauses in milliseconds between a key and the next preview, and between the dry runs of an action that waits. */
const [typingPause, waitingPause] = [200, 500];

/**
 * The question of an action whose button may leave the page before the answer, such as the button of a table's row.
 * Its children may be a form. The preview then follows the form.
 *
 * The action carries its preview, unless it has a body of its own. The node refuses it with a new preview if the old
 * one no longer holds, so it is safe to repeat.
 */
export function Question<Answer>(props: ActionProps<Answer> & { close: () => void; children?: ComponentChildren }) {
  const { path, body, preview, done, confirm, risk, waits, disabled } = props;
  const withFlag = (name: string) => `${path}${path.includes("?") ? "&" : "?"}${name}=true`;
  const dry = props.previewPath ?? withFlag("dry_run");
  const request = JSON.stringify([dry, body, disabled]);
  const [{ plan, error, of }, setKnown] = useState<{ plan?: Answer; error?: ApiError; of?: string }>({});
  const [state, setState] = useState<"asks" | "waits" | "runs" | "done">("asks");
  const [outcome, setOutcome] = useState("");
  const [result, setResult] = useState<ComponentChildren>();
  const [typed, setTyped] = useState("");
  const [accepted, setAccepted] = useState(false);
  // Whether the last request without an answer is the one that the button sends now, or another one.
  const [unanswered, setUnanswered] = useState<"same" | "other">();
  const left = useRef(false);
  const running = useRef(false);
  const stopPreview = useRef(() => {});
  const planned = !preview || (of === request && plan !== undefined && !props.refuses?.(plan));
  const ready = planned && !disabled && (!confirm || typed.trim() === confirm) && (!risk || accepted);
  const blocked = plan !== undefined && waits?.while(plan);
  useEffect(() => () => void (left.current = true), []);
  useLayoutEffect(() => setUnanswered((was) => was && "other"), [request, path]);
  // A later effect could begin its dry run after a quick click on the action.
  useLayoutEffect(() => {
    if (!preview || state !== "asks") return;
    if (disabled) return setKnown({});
    const end = new AbortController();
    const load = () =>
      ask<Answer>(dry, "POST", end.signal, body).then(
        (plan) => end.signal.aborted || setKnown({ plan, of: request }),
        (error) => end.signal.aborted || setKnown({ error, of: request }),
      );
    const timer = setTimeout(load, of ? typingPause : 0);
    stopPreview.current = () => (clearTimeout(timer), end.abort());
    return stopPreview.current;
  }, [request]);
  const send = () =>
    plan === undefined || body !== undefined
      ? ask<Answer>(path, "POST", undefined, body)
      : ask<Answer>(withFlag("previewed"), "POST", undefined, JSON.stringify(props.brief?.(plan) ?? plan));
  const fail = (error: ApiError) => {
    setState("asks");
    if (error.unknown) setUnanswered("same");
    if (error.status !== 412) return setKnown((known) => ({ ...known, error }));
    setUnanswered((was) => was && "other");
    setKnown({ plan: (error.details as { preview: Answer }).preview, error, of });
    setTyped("");
    setAccepted(false);
  };
  const run = async () => {
    if (running.current) return; // a second click can come before the button is disabled
    running.current = true;
    stopPreview.current(); // a dry run after the action would fail
    try {
      setKnown({ plan, of });
      for (let now = plan; now !== undefined && waits?.while(now); ) {
        setState("waits");
        await new Promise((resume) => setTimeout(resume, waitingPause));
        now = await ask<Answer>(dry, "POST", undefined, body);
        if (left.current) return;
        setKnown({ plan: now, of });
      }
      setState("runs");
      const answer = await send();
      setResult(props.result?.(answer));
      setOutcome(typeof done === "string" ? done : done(answer));
      setState("done");
      props.onDone?.();
    } catch (cause) {
      running.current = false;
      fail(cause as ApiError);
    }
  };
  const enter = (e: KeyboardEvent) => {
    if (e.key !== "Enter" || e.isComposing || !(e.target instanceof HTMLInputElement) || state !== "asks" || !ready) return;
    e.preventDefault();
    void run();
  };
  const asksName = !!confirm && planned && !disabled && state !== "done";
  const name = useRef<HTMLDivElement>(null);
  useEffect(() => name.current?.querySelector("input")?.focus(), [asksName]);
  return (
    <Dialog
      title={props.title}
      wide={props.wide}
      unsaved={props.unsaved && state !== "done"}
      busy={state === "runs"}
      onClose={() => ((left.current = true), props.close(), state === "done" && props.onClosed?.())}
    >
      {(close) => (
        <>
          <InCluster />
          <p>{props.text}</p>
          {state !== "done" && props.children && (
            <fieldset class="question" disabled={state !== "asks"} onKeyDown={enter}>
              {props.children}
            </fieldset>
          )}
          {risk && state !== "done" && <RiskConsent risk={risk} accepted={accepted} set={setAccepted} />}
          {unanswered && state !== "done" && (
            <p class="failure caution" role="alert">
              <strong>The outcome is unknown.</strong> The cluster may have carried out an earlier request of this dialog.{" "}
              {unanswered === "same" ? "It is safe to send it again." : "What you confirm now is a further action."}
            </p>
          )}
          <Failure error={error} />
          {result ?? (preview && plan !== undefined && preview(plan))}
          {preview && !disabled && !of && <p class="quiet">Loading the preview…</p>}
          {!disabled && (
            <>
              <p class="quiet">The same as a command:</p>
              <Command line={props.command} />
            </>
          )}
          {asksName && (
            <div ref={name} class="fields" onKeyDown={enter}>
              <Field label="Type the name to confirm" value={typed} set={setTyped} />
            </div>
          )}
          <footer>
            <span role="status">{state === "waits" ? waits?.status : outcome}</span>
            <button type="button" autofocus={!props.children} disabled={state === "runs"} onClick={close}>
              {state === "done" || unanswered ? "Close" : "Cancel"}
            </button>
            {state !== "done" && (
              <button class={confirm ? "primary danger" : "primary"} disabled={state !== "asks" || !ready} onClick={run}>
                {blocked ? waits?.label : props.label}
              </button>
            )}
          </footer>
        </>
      )}
    </Dialog>
  );
}
