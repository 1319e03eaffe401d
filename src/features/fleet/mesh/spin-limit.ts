/**
 * Calls user functions in sequence, and interrupts one that blocks the thread for too long. It uses
 * the timeout of `node:vm`, which can stop synchronous code.
 */
import { createContext, Script } from 'node:vm';

/**
 * Each `vm` timeout starts a watchdog thread, so all calls that start within this time share one.
 */
const SLICE_MS = 250;

let sandbox:
  | { readonly script: Script; readonly context: { run: (() => void) | null } }
  | undefined;

/**
 * Calls `call`, which must not throw, for each item. If a call is interrupted after at least
 * `limitMs`, `onInterrupted` is called for its item and the remaining items continue.
 */
export function forEachWithin<T>(
  items: readonly T[],
  limitMs: number,
  call: (item: T) => void,
  onInterrupted: (item: T) => void,
): void {
  if (limitMs === Infinity) return items.forEach((item) => call(item));
  const { script, context } = (sandbox ??= {
    script: new Script('run()'),
    context: createContext({ run: null }) as never,
  });
  let next = 0;
  let running = -1;
  context.run = (): void => {
    for (
      const until = performance.now() + SLICE_MS;
      next < items.length && performance.now() < until;
      running = -1
    ) {
      call(items[(running = next++)]!);
    }
  };
  while (next < items.length) {
    try {
      script.runInContext(context, { timeout: Math.ceil(limitMs) + SLICE_MS });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      if (running >= 0) onInterrupted(items[running]!);
      running = -1;
    }
  }
  context.run = null;
}
