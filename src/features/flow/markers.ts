/** Lets Skein's own features read the markers that `ctx.patched` has stored. Asking `ctx.patched` could store a new one. */
import type { AgentContext } from './context.ts';

/** The markers of each run, by its `ctx.message`. */
export const storedMarkers: WeakMap<object, ReadonlySet<string>> = new WeakMap();

export function hasMarker({ message }: Pick<AgentContext, 'message'>, name: string): boolean {
  return storedMarkers.get(message)?.has(name) === true;
}
