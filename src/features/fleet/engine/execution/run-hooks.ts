/** Lets Skein's own features read a run's markers, and finish their work when its handler returns. */
import type { AgentContext } from '../definition/context.ts';
import { executions } from './run-log.ts';

/** Whether `ctx.patched` has stored the marker. Asking `ctx.patched` could store a new one. */
export function hasMarker({ message }: Pick<AgentContext, 'message'>, name: string): boolean {
  return executions.get(message)?.log.patches.has(name) === true;
}

/**
 * By the `ctx.message` of a run. The function returns undefined if nothing is left to do. Otherwise the handler's return waits for
 * its promise, and a rejection counts as the handler's own error.
 */
export const beforeReturn: WeakMap<object, () => Promise<void> | undefined> = new WeakMap();

/** By `ctx.message`: a task that completes the message's data before the handler is called. It may use steps. */
export const inputPreparers: WeakMap<object, () => Promise<unknown>> = new WeakMap();
