/** Lets Skein's own features read a run's markers, and finish their work when its handler returns. */
import type { AgentContext } from './context.ts';

/** The markers that `ctx.patched` has stored, by the run's `ctx.message`. Asking `ctx.patched` could store a new one. */
export const storedMarkers: WeakMap<object, ReadonlySet<string>> = new WeakMap();

export function hasMarker({ message }: Pick<AgentContext, 'message'>, name: string): boolean {
  return storedMarkers.get(message)?.has(name) === true;
}

/**
 * By the `ctx.message` of a run. The function returns undefined if nothing is left to do. Otherwise the handler's return waits for
 * its promise, and a rejection counts as the handler's own error.
 */
export const beforeReturn: WeakMap<object, () => Promise<void> | undefined> = new WeakMap();
