import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";

interface DialogProps {
  title: string;
  wide?: boolean;
  class?: string;
  /** Is called once, after the dialog has closed and the focus is back at its button. */
  onClose: () => void;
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
  return (
    <dialog ref={dialog} onClose={close} aria-labelledby={id} class={props.wide ? "wide" : props.class}>
      <h2 id={id}>{props.title}</h2>
      {props.children(close)}
    </dialog>
  );
}
