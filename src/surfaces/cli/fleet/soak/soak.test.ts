import { describe, expect, it } from 'vitest';
import { InputTracker } from './input-tracker.ts';
import { judgeGrowth } from './growth.ts';

const STEADY = { restarts: 0, heapBytes: 50e6, handles: 40, backlog: 0, running: 0, suspended: 0 };
const samples = (change, length = 60) =>
  Array.from({ length }, (_, i) => ({ ...STEADY, seconds: i, inputs: 10 * i, ...change(i) }));
const growing = (change) =>
  judgeGrowth(samples(change)).trends.flatMap((trend) => (trend.growing ? [trend.measure] : []));

describe('a resource leak in a soak test', () => {
  it('is found in memory, handles and backlog, also under a sawtooth', () => {
    expect(growing((i) => ({ heapBytes: 50e6 + i * 1e5 + (i % 5) * 9e6 }))).toEqual(['memory']);
    expect(growing((i) => ({ handles: 40 + i }))).toEqual(['handles']);
    expect(growing((i) => ({ backlog: 3 * i }))).toEqual(['backlog']);
  });

  it('is not found in warm-up, a single step, a cache that fills, a sawtooth or handlers that wait', () => {
    for (const extra of [
      (i) => Math.min(i, 20) * 1e6,
      (i) => (i > 40 ? 3e7 : 0),
      (i) => Math.min(i, 38) * 1e6,
      (i) => (i % 7) * 9e6,
    ]) {
      expect(growing((i) => ({ heapBytes: 50e6 + extra(i) }))).toEqual([]);
    }
    expect(growing((i) => ({ heapBytes: 50e6 + i * 1e5, suspended: 20 * i }))).toEqual([]);
  });

  it('is not judged if there are too few samples, seconds or inputs since the last restart', () => {
    const runs = [
      [],
      samples(() => ({}), 15),
      samples((i) => ({ seconds: i / 10 })),
      samples((i) => ({ inputs: i })),
      samples((i) => ({ restarts: Number(i > 50) })),
    ];
    expect(runs.map((run) => judgeGrowth(run))).toEqual(runs.map(() => null));
  });
});

describe('the message accounting of a soak test', () => {
  it('resends unaccepted messages after a kill, and awaits accepted ones', () => {
    const accounts = new InputTracker();
    for (const now of [0, 1]) accounts.next(now);
    accounts.receive({ is: 'accepted', input: 1, id: 'a' }, 2);
    expect(accounts.afterRestart(9)).toEqual([
      { do: 'await', input: 1, id: 'a', ageMs: 9 },
      { do: 'send', input: 2 },
      { do: 'send', input: 1 },
    ]);
    accounts.receive({ is: 'accepted', input: 1, id: 'a' }, 10);
    accounts.receive({ is: 'ended', input: 1, how: 'completed' }, 11);
    expect(accounts).toMatchObject({
      open: 1,
      unaccepted: 1,
      latencies: [],
      counts: { completed: 1, doubled: 0 },
    });
  });

  it('counts duplicate ids, duplicate completions and completions missing from the store', () => {
    const accounts = new InputTracker();
    accounts.next(0);
    accounts.receive({ is: 'accepted', input: 1, id: 'a' }, 0);
    accounts.afterRestart(0);
    accounts.receive({ is: 'accepted', input: 1, id: 'b' }, 0);
    for (const agent of ['pack', 'bill', 'pack']) {
      accounts.receive({ is: 'committed', agent, id: 'a' }, 0);
    }
    accounts.reconcile(accounts.committed, { done: Object.entries({ pack: 1, bill: 0 }) });
    expect(accounts.counts.doubled).toBe(2);
    expect(accounts.forgotten).toBe(1);
  });
});
