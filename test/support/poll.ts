/**
 * Waits for a state that no event announces. Times are in milliseconds, as in Vitest's own options.
 */
import { clearTimeout, setTimeout } from 'node:timers';
import { setTimeout as sleep } from 'node:timers/promises';
import { vi } from 'vitest';

const INTERVAL_MS = 20;
const TIMEOUT_MS = 60_000;
const WARNING_MS = 50_000;

/**
 * Resolves with the first truthy result, and rejects if `condition` throws. By default, only the
 * test's time limit applies.
 */
export async function until<T>(
  condition: () => T | Promise<T>,
  { what = 'the condition holds', timeout = Infinity, interval = INTERVAL_MS } = {},
): Promise<NonNullable<T>> {
  const deadline = performance.now() + timeout;
  // A test that times out does not say where it was waiting.
  const { stack } = new Error(`still waiting until ${what}`);
  const warning = setTimeout(() => console.error(stack), WARNING_MS).unref();

  try {
    for (;;) {
      const value = await condition();
      if (value) return value;
      if (performance.now() > deadline) {
        throw new Error(`timed out after ${timeout} ms waiting until ${what}`);
      }
      await sleep(interval);
    }
  } finally {
    clearTimeout(warning);
  }
}

/**
 * Resolves with the result of `check` once it stops throwing, or rejects with its last error.
 * Advances fake timers.
 */
export function eventually<T>(
  check: () => T | Promise<T>,
  { timeout = TIMEOUT_MS, interval = INTERVAL_MS } = {},
): Promise<T> {
  return vi.waitFor(check, { timeout, interval });
}
