import { onTestFinished, vi } from 'vitest';

/**
 * Until the test ends, new timers of exactly `fromMs` fire after `toMs`. All other timers stay
 * real, so that this also works beside real servers, whose leases and time limits would not follow
 * a fake clock.
 */
export function shortenTimers(
  method: 'setTimeout' | 'setInterval',
  fromMs: number,
  toMs: number,
): void {
  const start = globalThis[method];
  const shortened = (callback, ms, ...args) => start(callback, ms === fromMs ? toMs : ms, ...args);
  vi.stubGlobal(
    method,
    Object.defineProperties(shortened, Object.getOwnPropertyDescriptors(start)),
  );
  onTestFinished(() => void vi.unstubAllGlobals());
}
