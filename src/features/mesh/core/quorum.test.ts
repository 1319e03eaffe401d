import { expect, test } from 'vitest';
import { decideBeforeT, trinaryQuorum } from './quorum.ts';

test('an operation proceeds when enough agents are ready, and reports the share of ready agents as its confidence', () => {
  expect(trinaryQuorum({ invited: 1_000, ready: 960, conflict: 20, transit: 20 })).toMatchObject({
    decision: 'PROCEED',
    confidence: 0.95,
  });
  expect(trinaryQuorum({ invited: 1_000, ready: 950, conflict: 50, transit: 0 }).decision).toBe('PROCEED');
});

test('an operation waits while too many agents have not answered yet, even if enough are ready', () => {
  const rule = { readyMin: 0.8, conflictMax: 0.05, transitMax: 0.1 };
  expect(trinaryQuorum({ invited: 100, ready: 85, conflict: 0, transit: 15 }, rule).decision).toBe('WAIT');
});

test('recommends an action for each way to miss the quorum', () => {
  expect(trinaryQuorum({ invited: 100, ready: 80, conflict: 0, transit: 20 }).decision).toBe('WAIT');
  expect(trinaryQuorum({ invited: 100, ready: 90, conflict: 6, transit: 4 }).decision).toBe('RESOLVE_CONFLICTS');
  expect(trinaryQuorum({ invited: 100, ready: 90, conflict: 0, transit: 0 }).decision).toBe('RETRY');
  expect(trinaryQuorum({ invited: 0, ready: 0, conflict: 0, transit: 0 })).toMatchObject({ decision: 'RETRY', confidence: 0 });
  expect(() => trinaryQuorum({ invited: 1, ready: 1, conflict: 1, transit: 0 })).toThrow('of 1 invited');
});

test('computes the quorum from all invited agents, including those never contacted', () => {
  expect(trinaryQuorum({ invited: 1_000, ready: 780, conflict: 0, transit: 0 }).confidence).toBe(0.78);
});

const before = { now: 1_000, target: 1_400, treeMs: 160, boundMs: 10, slides: 0, slidesMax: 2, readyAt: 1_900 };

test('before the target time, proceeds on a quorum, postpones for late agents and otherwise aborts', () => {
  expect(decideBeforeT({ invited: 100, ready: 96, conflict: 0, transit: 4 }, before).decision).toBe('GO');
  expect(decideBeforeT({ invited: 100, ready: 80, conflict: 0, transit: 20 }, before)).toMatchObject({
    decision: 'SLIDE',
    to: 1_900,
  });
  expect(decideBeforeT({ invited: 100, ready: 80, conflict: 10, transit: 10 }, before).decision).toBe('ABORT');
});

test('postpones the target time a limited number of times, and only while all agents can be notified', () => {
  const late = { invited: 100, ready: 80, conflict: 0, transit: 20 };
  expect(decideBeforeT(late, { ...before, readyAt: 1_200 })).toMatchObject({ decision: 'SLIDE', to: 1_401 });
  expect(decideBeforeT(late, { ...before, now: 1_231 })).toMatchObject({
    decision: 'ABORT',
    why: 'a new target time needs 170 ms to reach every agent, but only 169 ms remain',
  });
  expect(decideBeforeT(late, { ...before, slides: 2 })).toMatchObject({
    decision: 'ABORT',
    why: 'the target time was already moved 2 times',
  });
});
