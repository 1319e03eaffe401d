import { afterEach, expect, it, vi } from 'vitest';
import { isExploring, TaskRanks } from './task-ranks.ts';

afterEach(() => vi.restoreAllMocks());

function mesh() {
  let now = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  const ranks = new TaskRanks();
  const start = (name, call, ended = new AbortController()) => {
    ranks.addCandidate(name, ended.signal);
    return ranks.track({ name, call }, ended.signal).call(ended.signal);
  };
  const rank = (name, explores = false) =>
    ranks.rank({ name, kind: 'joined', breaker: 'closed', impedanceMs: null }, 0, explores);
  return {
    rank,
    order: (...names) =>
      names
        .map((name) => [name, rank(name)])
        .toSorted((a, b) => a[1] - b[1])
        .map(([name]) => name),
    keepBusy: (name) => void start(name, () => new Promise(() => {})),
    answer: async (name, ms, fails = false) => {
      const ended = new AbortController();
      await start(
        name,
        () => ((now += ms), fails ? Promise.reject(new Error('broken')) : Promise.resolve()),
        ended,
      ).catch(() => {});
      ended.abort();
    },
  };
}

it('ranks an unmeasured member between a fast one and a slow one', async () => {
  const { answer, order } = mesh();
  await answer('fast', 10);
  await answer('slow', 600);
  expect(order('slow', 'new', 'fast')).toEqual(['fast', 'new', 'slow']);
});

it('prefers a slow idle member once the fast one has too much open work', async () => {
  const { answer, keepBusy, order } = mesh();
  await answer('fast', 100);
  await answer('slow', 250);

  keepBusy('fast');
  expect(order('slow', 'fast')).toEqual(['fast', 'slow']);
  keepBusy('fast');
  expect(order('fast', 'slow')).toEqual(['slow', 'fast']);
});

it('does not take a member that fails at once for a fast one', async () => {
  const { answer, order } = mesh();
  await answer('sound', 500);
  await answer('broken', 1, true);
  expect(order('broken', 'sound')).toEqual(['sound', 'broken']);
});

it('ignores the times for one task in ten', async () => {
  const { answer, rank } = mesh();
  await answer('slow', 600);
  const ids = Array.from({ length: 1000 }, (_, i) => i.toString(16).padStart(12, '0'));

  expect(ids.filter(isExploring)).toHaveLength(100);
  expect(rank('slow', true)).toBeLessThan(2);
});
