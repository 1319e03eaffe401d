import { expect, it } from 'vitest';
import { RateLimits } from './rate-limits.ts';

it("doubles a rate-limited agent's backoff up to a minute, and gives up after ten waits in a row", () => {
  const limits = new RateLimits();
  const waits = [];
  for (
    let now = 0, until = limits.recordRateLimit('a', undefined, now);
    until !== null;
    until = limits.recordRateLimit('a', undefined, now)
  ) {
    waits.push((until - now) / 1000);
    now = until;
  }
  expect(waits).toEqual([2, 4, 8, 16, 32, 60, 60, 60, 60, 60]);
});

it('counts the rate limits of concurrent attempts as one, and resets the backoff after a success', () => {
  const limits = new RateLimits();
  expect(limits.recordRateLimit('a', undefined, 0)).toBe(2000);
  expect(limits.recordRateLimit('a', undefined, 100)).toBe(2100);
  expect(limits.isWaiting('a', 2099)).toBe(true);
  expect(limits.isWaiting('a', 2100)).toBe(false);
  expect(limits.isWaiting('b', 0)).toBe(false);
  limits.recordSuccess('a', 3000);
  expect(limits.recordRateLimit('a', undefined, 3000)).toBe(5000);
});

it('waits as long as the provider asks, unless that is more than five minutes', () => {
  const limits = new RateLimits();
  expect(limits.recordRateLimit('a', 30_000, 0)).toBe(30_000);
  expect(limits.recordRateLimit('b', 3_600_000, 0)).toBeNull();
});
