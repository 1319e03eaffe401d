/**
 * A host goes on for two seconds after the holder of the record last read it, never longer,
 * whatever clocks and network do.
 */
import { describe, expect, it } from 'vitest';
import { LEASE_LIFE } from '../../../src/core/protocol/index.ts';
import { correctHandler, simulateLeases, type BroadcastHandler } from './leases.ts';

const SEEDS = Number(process.env['SKEIN_HALT_SEEDS'] ?? 60);

describe('a halt lease from another machine', () => {
  it('expires within two seconds of the halt record being read, under any clock or network fault', () => {
    const told = Array.from({ length: SEEDS }, (_, seed) => simulateLeases(seed, correctHandler));
    expect(Math.max(...told.map(({ longestMs }) => longestMs))).toBeLessThanOrEqual(LEASE_LIFE);
    expect(Math.min(...told.map(({ held }) => held))).toBeGreaterThan(0.7);
  });

  it('would last too long if a host trusted a bad clock or counted from the time of receipt', () => {
    const trustsBadClock: BroadcastHandler = (keeper, word, _bound, now, monotonic) =>
      keeper.onBroadcast(word, 0, now, monotonic);
    const countsFromReceipt: BroadcastHandler = (keeper, word, _bound, now, monotonic) =>
      keeper.onBroadcast({ ...word, readAt: now }, 0, now, monotonic);
    for (const planted of [trustsBadClock, countsFromReceipt]) {
      expect(
        Math.max(
          ...Array.from({ length: 5 }, (_, seed) => simulateLeases(seed, planted).longestMs),
        ),
      ).toBeGreaterThan(LEASE_LIFE + 500);
    }
  });
});
