// The dialog and the toast, of which there is one each.
import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { mayDiscard } from "../core/draft";
import { api, type Options } from "../core/http";
import { changes } from "../core/load";
import { keptForms } from "../core/recovery";
import { createStore } from "../core/store";
import type { Tone } from "../core/vitals";
import { Button, type Fields, Form } from "./controls";
import { type Content, Notice } from "./layout";

const TOAST_MS = 6000;
/** How long a page is given to load the button that reopens a dialog. */
const REOPEN_MS = 3000;

export const dialog = createStore<{ title: string; content: Content } | undefined>(undefined);
const toast = createStore<{ tone: Tone; title: string } | undefined>(undefined);

/** The dialogs whose requests have not ended. */
const running = createStore<NonNullable<typeof dialog.value>[]>([]);

export const closeDialog = (): void => dialog.set(undefined);
addEventListener("hashchange", closeDialog);

/** Closes the dialog, but asks first if it holds a draft. */
export const dismissDialog = (): void => void (mayDiscard("dialog") && closeDialog());

export function notify(title: string, tone: Tone = "good"): void {
  const shown = { title, tone };
  toast.set(shown);
  setTimeout(() => toast.value === shown && toast.set(undefined), TOAST_MS);
}

export const notifyFailure = (error: Error): void => notify(error.message, "bad");

/** Runs the open dialog's action. If the dialog is closed meanwhile, a toast stays until the action has ended. */
export async function keepVisible<T>(run: () => Promise<T>): Promise<T> {
  const opened = dialog.value;
  if (opened) running.set([...running.value, opened]);
  try {
    return await run();
  } finally {
    running.set(running.value.filter((other) => other !== opened));
  }
}

export function show(title: string, content: Content): void {
  dialog.set({
    title,
    content: (
      <div class="stack">
        {content}
        <div class="row end">
          <Button onClick={closeDialog}>Close</Button>
        </div>
      </div>
    ),
  });
}

/** Asks before `run`. A failure stands in the dialog; a success closes it, unless `run` has opened another. */
export function ask(
  title: string,
  body: Content,
  submit: string,
  run: (fields: Fields) => Promise<unknown>,
  look?: string,
): void {
  const onSubmit = async (fields: Fields): Promise<void> => {
    await keepVisible(() => run(fields)).catch((failure: Error) => {
      if (dialog.value !== asked) notifyFailure(failure);
      throw failure;
    });
    if (dialog.value === asked) closeDialog();
  };
  const content = (
    <Form
      key={title}
      submit={submit}
      look={look}
      onSubmit={onSubmit}
      actions={<Button onClick={closeDialog}>Back</Button>}
    >
      {body}
    </Form>
  );
  const asked = { title, content };
  dialog.set(asked);
}

/** A button for a change that is easily undone. */
export function action(label: string, done: string, path: string, options: Options = { method: "POST" }): VNode {
  const run = (): unknown =>
    api(path, options).then(() => {
      notify(done);
      changes.set(changes.value + 1);
    }, notifyFailure);
  return <Button onClick={run}>{label}</Button>;
}

export const remove = (path: string): Promise<unknown> => api(path, { method: "DELETE" });

export const copyButton = (label: string, text: () => string): VNode => (
  <Button onClick={() => navigator.clipboard.writeText(text()).then(() => notify("Copied"), notifyFailure)}>
    {label}
  </Button>
);

/** The dialog whose input was kept when the session ended. */
let interrupted: typeof dialog.value;

/** Closes the dialog at the end of a session. */
export function interruptDialog(): void {
  interrupted = keptForms().length ? dialog.value : undefined;
  closeDialog();
}

/** Opens that dialog again after a sign-in. After a redirect only its button can, if the page has one. */
export function resumeDialog(): void {
  const keptTitle = (): string | undefined => keptForms().find((typed) => typed.dialog)?.dialog;
  if (interrupted && interrupted.title === keptTitle()) dialog.set(interrupted);
  interrupted = undefined;
  const remind = (): unknown =>
    keptTitle() && notify(`What you typed in “${keptTitle()}” is kept until you open it`, "info");
  if (keptTitle()) setTimeout(remind, REOPEN_MS);
}

export function Overlays(): VNode {
  const [open, message] = [dialog.use(), toast.use()];
  const closed = running.use().filter((other) => other !== open);
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    element.current?.close();
    if (open) element.current?.showModal();
  }, [open]);
  // A browser does not always let a page prevent Escape, so a dialog with a draft is opened again instead.
  const onClose = (): void => {
    if (element.current?.open || !dialog.value) return;
    element.current?.showModal();
    dismissDialog();
  };
  return (
    <>
      <dialog ref={element} aria-labelledby="dialog-title" onClose={onClose}>
        <h2 id="dialog-title">{open?.title}</h2>
        {open?.content}
      </dialog>
      <div class="toast" role="status">
        {closed.map(({ title }, index) => (
          <Notice key={index} tone="info" title={`Still running: ${title.replace(/\?$/, "")}`} />
        ))}
        {message && <Notice {...message} />}
      </div>
    </>
  );
}
