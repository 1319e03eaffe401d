/** Calls user functions in a row, and interrupts one that blocks the thread for too long. */
import { createContext, Script } from 'node:vm';

/** One watchdog thread guards all the calls that start within this time. */
const SLICE_MS = 250;

let sandbox: { readonly script: Script; readonly context: { run: (() => void) | null } } | undefined;

/** `call` must not throw. `onInterrupted` is called for an item whose call ran for at least `limitMs`, and the others follow. */
export function forEachWithin<T>(
  items: readonly T[],
  limitMs: number,
  call: (item: T) => void,
  onInterrupted: (item: T) => void,
): void {
  if (limitMs === Infinity) return items.forEach((item) => call(item));
  const { script, context } = (sandbox ??= { script: new Script('run()'), context: createContext({ run: null }) as never });
  let next = 0;
  let running = -1;
  context.run = (): void => {
    for (const until = performance.now() + SLICE_MS; next < items.length && performance.now() < until; running = -1)
      call(items[(running = next++)]!);
  };
  while (next < items.length)
    try {
      script.runInContext(context, { timeout: Math.ceil(limitMs) + SLICE_MS });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error;
      if (running >= 0) onInterrupted(items[running]!);
      running = -1;
    }
  context.run = null;
}
