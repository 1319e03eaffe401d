import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { compareStamps, HybridClock, type HybridStamp } from './hybrid-clock.ts';

const AHEAD = 5_000;

describe('a hybrid clock', () => {
  it('follows real time, and counts within a millisecond and while time stands still or goes back', () => {
    const clock = new HybridClock(AHEAD);
    expect([10, 10, 9, 11].map((now) => clock.stamp(now))).toEqual([
      { ms: 10, count: 0 },
      { ms: 10, count: 1 },
      { ms: 10, count: 2 },
      { ms: 11, count: 0 },
    ]);
  });

  it('is greater than what it received, also in the same millisecond and with a full counter', () => {
    const clock = new HybridClock(AHEAD);
    expect(clock.receive({ ms: 20, count: 65_535 }, 20)).toBe(0);
    expect(clock.stamp(20)).toEqual({ ms: 21, count: 0 });
    // The past is always taken, and changes nothing.
    expect(clock.receive({ ms: 3, count: 3 }, 20)).toBe(0);
    expect(clock.last).toEqual({ ms: 21, count: 0 });
  });

  it('does not advance for a timestamp too far in the future, until real time nears it', () => {
    const clock = new HybridClock(AHEAD);
    const future = { ms: 7_000, count: 0 };
    expect(clock.receive(future, 1_000)).toBe(1_000);
    expect(clock.stamp(1_000)).toEqual({ ms: 1_000, count: 0 });
    expect(clock.receive(future, 2_000)).toBe(0);
  });

  it('continues after its own timestamp from before a restart, without running ahead', () => {
    const before = new HybridClock(AHEAD).stamp(100);
    const again = new HybridClock(AHEAD);
    again.receive(before, 100);
    expect(again.stamp(100)).toEqual({ ms: 100, count: 1 });
    expect(again.stamp(101)).toEqual({ ms: 101, count: 0 });
  });

  it('orders cause before effect among clocks that differ, and none runs ahead of the fastest', () => {
    const step = fc.record({ who: fc.nat(2), to: fc.nat(2), after: fc.nat(50) });
    const offsets = fc.tuple(fc.nat(9_000), fc.nat(9_000), fc.nat(9_000));
    let held = 0;
    fc.assert(
      fc.property(offsets, fc.array(step, { maxLength: 80 }), (offset, steps) => {
        const clocks = offset.map(() => new HybridClock(AHEAD));
        const latest: HybridStamp[] = offset.map(() => ({ ms: -1, count: 0 }));
        let time = 0;
        for (const { who, to, after } of steps) {
          time += after;
          const stamp = clocks[who]!.stamp(time + offset[who]!);
          expect(compareStamps(stamp, latest[who]!)).toBeGreaterThan(0);
          latest[who] = stamp;
          const now = time + offset[to]!;
          const wait = clocks[to]!.receive(stamp, now);
          if (wait === 0) {
            if (compareStamps(stamp, latest[to]!) > 0) latest[to] = stamp;
          } else {
            held += 1;
            expect(clocks[to]!.receive(stamp, now + wait - 1)).toBe(1);
          }
          expect(clocks[to]!.last.ms).toBeLessThanOrEqual(Math.max(now + AHEAD, latest[to]!.ms));
          expect(stamp.ms).toBeLessThanOrEqual(time + Math.max(...offset));
        }
      }),
      { seed: 3, numRuns: 200 },
    );
    expect(held).toBeGreaterThan(50);
  });
});
