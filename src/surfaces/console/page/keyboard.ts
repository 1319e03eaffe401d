/**
 * The console's keyboard shortcuts. They are disabled while the user types in a field or a dialog
 * is open.
 */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Store } from './store.ts';

const CHORD_MS = 3000;

interface Shortcut {
  /** A `KeyboardEvent.key`, or `g` and a letter: `g r`. */
  readonly keys: string;
  readonly title: string;
  readonly run: () => void;
}

export const shortcuts = new Store<readonly Shortcut[]>([]);

/** Registers a shortcut. It is active, and listed in the help, while the component is mounted. */
export function useShortcut(keys: string, title: string, run: () => void): void {
  const latest = useRef(run);
  latest.current = run;
  useLayoutEffect(() => {
    const shortcut = { keys, title, run: () => latest.current() };
    shortcuts.set([...shortcuts.value, shortcut]);
    return () => shortcuts.set(shortcuts.value.filter((other) => other !== shortcut));
  }, [keys, title]);
}

/** Moves the focus among the elements of the view that have `data-row`. */
export function moveRow(by: 1 | -1): void {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  const row = rows[at === -1 ? 0 : at + by];
  if (row === undefined) return;
  row.tabIndex = -1;
  (row.querySelector<HTMLElement>('a[href]') ?? row).focus();
}

/**
 * When `g` was pressed. A key that follows within `CHORD_MS` completes a two-key shortcut such as
 * `g r`.
 */
let chordAt = -Infinity;
document.addEventListener('keydown', (event) => {
  const { key, timeStamp } = event;
  const target = event.target as HTMLElement;
  if (
    event.defaultPrevented ||
    event.ctrlKey ||
    event.metaKey ||
    event.altKey ||
    document.querySelector('dialog[open]')
  ) {
    return;
  }
  if (target.matches('input:not([type=checkbox],[type=radio]), textarea, select')) {
    if (key !== 'Escape') return;
    event.preventDefault(); // Escape would otherwise clear a search field
    return document.querySelector('main')?.focus({ preventScroll: true });
  }
  const arrow =
    target.closest('[data-row]') === null ? undefined : { ArrowDown: 'j', ArrowUp: 'k' }[key];
  const keys = timeStamp - chordAt < CHORD_MS ? `g ${key}` : (arrow ?? key);
  chordAt = key === 'g' ? timeStamp : -Infinity;
  const shortcut = shortcuts.value.findLast((one) => one.keys === keys);
  if (shortcut === undefined) return;
  event.preventDefault();
  shortcut.run();
});
