/** Modal dialogs and toast notifications. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Content, Tone, View } from '../format.ts';
import { Store, useStore } from '../store.ts';

const TOAST_MS = 8000;

/**
 * A modal dialog that is open for as long as it is rendered. The browser keeps the focus inside,
 * and Escape calls `onClose`.
 */
export function Dialog(props: {
  readonly title: string;
  readonly onClose: () => void;
  readonly children: Content;
}): View {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    dialog.current!.showModal();
    const first = document.activeElement;
    // If the browser focused a code block, move the focus to the comment field.
    if (first?.closest('.code') != null) dialog.current!.querySelector('textarea')?.focus();
    return () =>
      queueMicrotask(() =>
        (opener?.isConnected === true ? opener : document.querySelector('main'))?.focus({
          preventScroll: true,
        }),
      );
  }, []);
  return (
    <dialog ref={dialog} aria-label={props.title} onClose={props.onClose}>
      <h2>{props.title}</h2>
      {props.children}
    </dialog>
  );
}

/**
 * The dialog that is open at page level, or null. A dialog that is put here stays open even if the
 * row or view that opened it disappears.
 */
export const overlay = new Store<View | null>(null);
const toasts = new Store<readonly { readonly text: Content; readonly tone: Tone }[]>([]);

/**
 * Shows a toast. It disappears by itself, except for a failure, which stays until it is dismissed.
 */
export function toast(text: Content, tone: Tone = 'ok'): void {
  const one = { text, tone };
  toasts.set([...toasts.value.filter((other) => other.text !== text), one]);
  if (tone !== 'bad') setTimeout(() => dismiss(one), TOAST_MS);
}

function dismiss(one: unknown): void {
  toasts.set(toasts.value.filter((other) => other !== one));
}

export function Overlays(): View {
  return (
    <>
      {useStore(overlay)}
      <div class="toasts" role="status">
        {useStore(toasts).map((one) => (
          <div class={`notice tone-${one.tone}`}>
            <span>{one.text}</span>
            <button type="button" aria-label="Dismiss" onClick={() => dismiss(one)}>
              ×
            </button>
          </div>
        ))}
      </div>
    </>
  );
}
