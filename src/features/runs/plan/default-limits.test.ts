import { expect, it } from 'vitest';
import type { work } from '../contracts/index.ts';
import {
  defaultConcurrency,
  mergeAllowances,
  raisedLimits,
  NO_ALLOWANCES,
} from './default-limits.ts';

const limits = (over: Partial<work.Limits> = {}): work.Limits => ({
  agentsMax: 2,
  checksMax: 1,
  attemptsMax: 3,
  wallTime: 600_000,
  costMax: null,
  all: { cost: 20, tokens: 100 },
  each: { memory: 4 },
  agents: [{ name: 'claude', atOnce: 2 }],
  ...over,
});

it('a limit counts as raised if it is higher or removed, and an explicit cost cap replaces the default', () => {
  expect(raisedLimits(limits(), limits())).toEqual([]);
  expect(raisedLimits(limits(), limits({ agentsMax: 1, each: { memory: 3, files: 9 } }))).toEqual(
    [],
  );
  const capped = (costMax: number): work.Limits => ({
    ...limits({ costMax }),
    ...mergeAllowances(limits(), NO_ALLOWANCES, costMax),
  });
  const raised = { what: 'costMax', from: 20, to: 30 };
  expect([capped(10), capped(30)].map((after) => raisedLimits(limits(), after))).toEqual([
    [],
    [raised],
  ]);
  for (const more of [
    { agentsMax: 3 },
    { each: { memory: 5 } },
    { each: {} },
    { agents: [{ name: 'claude', atOnce: 3 }] },
  ]) {
    expect(raisedLimits(limits(), limits(more)), JSON.stringify(more)).toHaveLength(1);
  }
});

it.each([
  ['a laptop', 8, 16, { agentsMax: 8, checksMax: 4 }],
  ['a small laptop', 2, 8, { agentsMax: 4, checksMax: 1 }],
  ['a small container on a large machine', 64, 2, { agentsMax: 1, checksMax: 32 }],
  ['a tiny container', 1, 0.5, { agentsMax: 1, checksMax: 1 }],
])('sizes the fleet of %s', (_, cores, gibibytes, wanted) => {
  expect(defaultConcurrency(cores, 0.8 * gibibytes * 2 ** 30)).toEqual(wanted);
});
