import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { NO_TIME_LIMIT_MS } from '../../../core/kernel/duration.ts';
import {
  isFree,
  type DailyBudgetStore,
  rememberSpent,
  reserveDailyBudget,
  budgetUseByRun,
} from './daily-budget.ts';
import type { RunView } from '../types.ts';

const HOUR = 3_600_000;
const USD = 1e6;
let path = '';
beforeEach(() => (path = join(temporaryDirectory('money'), 'money.db')));

/** A run with these attempts, `hours` ago each. */
function view(
  costMax: number | null,
  ...attempts: readonly { cost: number; hours: number }[]
): RunView {
  const ended = attempts.map(({ cost, hours }) => ({
    cost: cost * USD,
    endedAt: Date.now() - hours * HOUR,
  }));
  const spent = ended.reduce((sum, { cost }) => sum + cost, 0);
  const limits = { costMax: costMax === null ? null : costMax * USD, all: { cost: 20 * USD } };
  return {
    run: {
      spent,
      endedAt: Math.max(0, ...ended.map(({ endedAt }) => endedAt)),
      sittings: 1,
      spec: { agents: [{ attemptPrice: null }], limits },
    },
    tasks: [{ attempts: ended }],
  } as unknown as RunView;
}

async function share(
  run: string,
  amount: number | null,
  max: number,
  runs: Awaited<ReturnType<DailyBudgetStore['runs']>> = [],
) {
  const wanted = { run, amount: amount === null ? null : amount * USD, least: 1 };
  const got = await reserveDailyBudget({ path, runs: async () => runs }, wanted, max * USD);
  return got.ok ? Math.min(amount ?? Infinity, got.value / USD) : got.problem;
}

it('gives a run the budget that other runs have neither spent within 24 hours nor reserved', async () => {
  const runs = [
    { run: '1', view: view(9, { cost: 3, hours: 25 }, { cost: 2, hours: 1 }), isLive: false },
    { run: '2', view: view(5, { cost: 1, hours: 2 }), isLive: true },
  ];
  expect(await share('3', null, 10, runs)).toBe(10 - 2 - 5);
  expect(await share('4', 1, 10, runs)).toMatchObject({
    kind: 'policy',
    what: 'the daily budget of 10.00 USD is spent or reserved',
    details: [
      'run 1 has spent 2.00 USD',
      'run 2 has spent 1.00 USD, and has reserved 4.00 USD more',
      'run 3 has spent 0.00 USD, and has reserved 3.00 USD more',
      expect.stringMatching(/^the oldest spending leaves the 24-hour window at \d\d:\d\d$/),
    ],
  });
});

it.each([
  ['a reviewer', { spent: 4 * USD }, { attempts: [] }],
  [
    'a change that is still queued',
    { spent: 4 * USD },
    { attempts: [{ cost: 4 * USD, endedAt: null }] },
  ],
  [
    'an agent whose run was killed',
    { endedAt: null },
    { state: 'working', metered: { cost: 4 * USD }, attempts: [] },
  ],
])(
  'the cost of %s reduces the daily budget of other runs for 24 hours, and not afterwards',
  async (_what, run, task) => {
    const after = (hours: number) => {
      const at = Date.now() - hours * HOUR;
      const seen = {
        run: { ...view(5).run, endedAt: at, deadline: at, ...run },
        tasks: [task],
      } as unknown as RunView;
      return [{ run: '1', view: seen, isLive: false }];
    };
    expect(await share('2', null, 5, after(1))).toBe(1);
    expect(await share('2', null, 5, after(25))).toBe(5);
  },
);

it('does not allocate the same budget to runs that start simultaneously', async () => {
  const got = await Promise.all(['1', '2', '3', '4'].map((run) => share(run, 4, 10)));
  expect(got.map((one) => (typeof one === 'number' ? one : 0)).toSorted((a, b) => a - b)).toEqual([
    0, 2, 4, 4,
  ]);
});

it("counts the spending of a deleted run and the run's own earlier spending", async () => {
  const before = view(null, { cost: 6, hours: 1 });
  await rememberSpent(path, '1', before);
  expect(await share('2', null, 10)).toBe(4);
  const again = [{ run: '2', view: view(null, { cost: 3, hours: 1 }), isLive: false }];
  expect(await share('2', null, 10, again)).toBe(1);
});

it('the daily budget never delays a run whose agents cost nothing', () => {
  const agents = (...prices: (number | null)[]) =>
    prices.map((attemptPrice) => ({ attemptPrice })) as Parameters<typeof isFree>[0];
  expect(isFree(agents(0, 0))).toBe(true);
  expect(isFree(agents(0, null))).toBe(false);
  expect(isFree(agents(1))).toBe(false);
});

it('counts a deleted run separately from a new run that reuses its number', async () => {
  await rememberSpent(path, '1', view(null, { cost: 6, hours: 2 }));
  const next = view(null, { cost: 3, hours: 1 });
  expect(await share('2', null, 10, [{ run: '1', view: next, isLive: false }])).toBe(1);
  await rememberSpent(path, '1', next);
  expect(await share('2', null, 10)).toBe(1);
});

it('deleting a run does not free what it spent within 24 hours', async () => {
  await rememberSpent(path, '1', view(null, { cost: 1, hours: 23 }, { cost: 6, hours: 1 }));
  vi.setSystemTime(Date.now() + 2 * HOUR);
  onTestFinished(() => void vi.useRealTimers());
  expect(await share('2', null, 10)).toBeLessThanOrEqual(4);
});

it('does not allocate the same budget to runs resumed simultaneously, and frees it after their sessions', async () => {
  const stopped = view(9, { cost: 1, hours: 1 });
  const runs = ['1', '2'].map((run) => ({ run, view: stopped, isLive: false }));
  expect(await share('1', 6, 10, runs)).toBe(6);
  expect(await share('2', 6, 10, runs)).toBe(2);
  const later = runs.map((each) => ({
    ...each,
    view: { ...stopped, run: { ...stopped.run, sittings: 2 } },
  }));
  expect(await share('3', null, 10, later)).toBe(8);
});

it('stops counting a killed run without a time limit a day after its last attempt', () => {
  const spec = { agents: [{ timeout: HOUR }], limits: { wallTime: NO_TIME_LIMIT_MS } };
  const killed = {
    run: { spent: USD, endedAt: null, deadline: NO_TIME_LIMIT_MS, spec },
    tasks: [{ attempts: [{ cost: null, startedAt: 5 * HOUR, endedAt: null }] }],
  } as unknown as RunView;
  expect([29, 31].map((hours) => budgetUseByRun(killed, false, hours * HOUR).spent)).toEqual([
    USD,
    0,
  ]);
});
