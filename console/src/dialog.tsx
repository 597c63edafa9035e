import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";

interface DialogProps {
  title: string;
  wide?: boolean;
  class?: string;
  /** Is called once, after the dialog has closed and the focus is back at its button. */
  onClose: () => void;
  /** The dialog has a long input. Escape must then be pressed twice. */
  unsaved?: boolean;
  /** The dialog cannot be closed now, because that would not stop its action. */
  busy?: boolean;
  children: (close: () => void) => ComponentChildren;
}

/** A modal dialog that is open as long as it is on the page. */
export function Dialog(props: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const closed = useRef(false);
  const id = useId();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  // The browser's close event comes later. By then, the next dialog may be open.
  const close = () => {
    if (closed.current) return;
    closed.current = true;
    dialog.current?.close();
    props.onClose();
  };
  const [warned, setWarned] = useState(false);
  const press = (e: KeyboardEvent) => {
    const warns = e.key === "Escape" && !!props.unsaved && !warned && !props.busy;
    if (warns || (e.key === "Escape" && props.busy)) e.preventDefault();
    setWarned(warns);
  };
  return (
    <dialog
      ref={dialog}
      closedby={props.busy ? "none" : undefined}
      onClose={close}
      onKeyDown={press}
      aria-labelledby={id}
      class={props.wide ? "wide" : props.class}
    >
      <h2 id={id}>{props.title}</h2>
      {warned && (
        <p class="failure caution unsaved" role="alert">
          Press Escape again to discard your input.
        </p>
      )}
      {props.children(close)}
    </dialog>
  );
}
