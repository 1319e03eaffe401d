import { expect, it } from 'vitest';
import { Canary, fleetStep } from './canary.ts';

const PLAN = { version: '2', share: 50, costMax: 100_000 };

/** A partition in which each version has had `count` messages. Both fail on `failed` of them. */
function partition(count: number, failed = 0, plan = PLAN): Canary {
  const canary = new Canary(plan, null, null, 0, true);
  for (let i = 0; i < count; i++) {
    for (const version of [null, '2']) {
      canary.recordAttempt(version, { isFirst: true, isLast: true, ms: i < failed ? null : 1 }, 0);
    }
  }
  return canary;
}

it("a partition does not promote a canary while another partition's result is unknown or inconclusive", () => {
  const { release } = partition(160);
  expect(release.state).toBe('trying');
  expect(fleetStep(PLAN, [release, null])).toBe(null);
  expect(fleetStep(PLAN, [release, partition(20, 10).release])).toBe(null);
  expect(fleetStep(PLAN, [release, partition(0).release])).toMatchObject({ share: 100 });
});

it('a canary is promoted on the combined results of partitions that each have too few messages to decide', () => {
  const { release } = partition(80);
  expect(fleetStep(PLAN, [release])).toBe(null);
  expect(fleetStep(PLAN, [release, release])).toMatchObject({ share: 100 });
});

it("a canary's traffic increase is repeated for a partition that missed it, but never applied twice or after a rollback", () => {
  const plan = { ...PLAN, share: 5 };
  const [ahead, behind] = [partition(0, 0, plan), partition(0, 0, plan)];
  ahead.advance(5, 'fine', 0);
  expect(fleetStep(plan, [behind.release, ahead.release])).toMatchObject({ share: 50 });
  behind.decide('rolled-back', 'worse', 0);
  expect(ahead.advance(5, 'fine', 0)).toBeNull();
  expect(behind.advance(5, 'fine', 0)).toBeNull();
});
