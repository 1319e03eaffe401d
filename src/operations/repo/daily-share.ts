/**
 * Decides which daily budget applies to a session of a run, reserves its share, and records what
 * the session spends.
 */
import { runCostLimit } from '../../features/runs/plan/cost-limits.ts';
import type { work } from '../../features/runs/contracts/index.ts';
import {
  isFree,
  type DailyBudgetStore,
  recordRunSpending,
  reserveDailyBudget,
  spentBy,
} from '../../features/runs/plan/daily-budget.ts';
import { notionalPriceNotes } from '../../features/runs/plan/notional-prices.ts';
import type { DailyBudgetOptions, LiveRun, RunView } from '../../features/runs/types.ts';
import type { Outcome } from '../../platform/types.ts';
import { allRunAgents, runsWithStore, type Site, storedRun } from './run-records.ts';

type DailyBudget = Omit<NonNullable<work.Limits['day']>, 'ceiling'>;

const SHARE_MIN = 1_000_000; // 1 USD

/**
 * Reserves a session's share of the daily budget, and returns the limits with that share. `spent`
 * is what the run has cost so far. A refusal suggests a higher budget after the words `again`.
 */
export async function withinDailyBudget(
  site: Site,
  run: string,
  {
    limits: { day: stored, ...limits },
    ...spec
  }: Pick<work.RunSpec, 'agents' | 'reviewer' | 'limits'>,
  spent: number,
  given: DailyBudgetOptions,
  again?: string,
): Promise<Outcome<work.Limits>> {
  const day = chooseBudget(stored, given);
  if (day === undefined) return { ok: true, value: limits };
  const agents = allRunAgents(spec);
  if (isFree(agents)) {
    return { ok: true, value: { ...limits, day: { ...day, ceiling: spent + day.max } } };
  }

  const own = runCostLimit(limits);
  const amount = own === null ? null : Math.max(0, own - spent);
  const least = Math.min(...agents.map(({ attemptPrice }) => attemptPrice ?? 0));
  // A share must pay for the next attempt and its review. No attempt has cost more than the whole
  // run so far.
  const flatPrices = agents.reduce((sum, { attemptPrice }) => sum + (attemptPrice ?? 0), 0);
  const shareMin = day.from === 'default' ? Math.max(SHARE_MIN, flatPrices, spent) : undefined;
  const store = { path: site.places.money, runs: () => readRuns(site) };
  const left = await reserveDailyBudget(store, { run, amount, least, shareMin, again }, day.max);
  if (left.ok) {
    return { ok: true, value: { ...limits, day: { ...day, ceiling: spent + left.value } } };
  }
  return {
    ok: false,
    problem: { ...left.problem, details: [...left.problem.details, ...notionalPriceNotes(spec)] },
  };
}

/**
 * Returns the same run, whose spending is recorded as it grows, so that it still counts if the
 * run's own records are removed.
 */
export function withRecordedSpending(site: Site, live: LiveRun): LiveRun {
  let recorded = 0;
  let hasWarned = false;
  let writing = Promise.resolve();
  const record = (view: RunView, isLive: boolean): Promise<void> => {
    recorded = spentBy(view);
    if (recorded === 0 && view.run.spec.limits.day === undefined) return writing;
    writing = writing
      .then(() => recordRunSpending(site.places.money, view, isLive))
      .catch((error: Error) => {
        if (!hasWarned) {
          process.emitWarning(
            `the spending of run ${live.run} is counted from its records only: ${error.message}`,
          );
        }
        hasWarned = true;
      });
    return writing;
  };

  void record(live.view(), true);
  const unsubscribe = live.onChange((view) => {
    if (spentBy(view) !== recorded) void record(view, true);
  });
  const ended = Promise.allSettled([live.ended]).then(async () => {
    unsubscribe();
    await record(live.view(), false);
    return live.ended;
  });
  ended.catch(() => {}); // a caller need not wait for the end
  return { ...live, ended };
}

/**
 * A budget from skein.yaml, or the default in its place, follows that file. Any other stays until
 * it is given again, and a variable never raises a flag's.
 */
function chooseBudget(
  stored: DailyBudget | undefined,
  { costDayMax = null, costDayFrom: from }: DailyBudgetOptions,
): DailyBudget | undefined {
  const given =
    costDayMax === null ? undefined : { max: costDayMax, ...(from === undefined ? {} : { from }) };
  if (stored === undefined) return given;
  if (followsFile(from)) return followsFile(stored.from) ? given : stored;
  if (given === undefined) return stored;
  return from === 'environment' && stored.from === undefined && stored.max <= given.max
    ? stored
    : given;
}

function followsFile(from: DailyBudget['from']): boolean {
  return from === 'skein.yaml' || from === 'default';
}

async function readRuns(site: Site): ReturnType<DailyBudgetStore['runs']> {
  const stored = await Promise.all(
    (await runsWithStore(site)).map(async (run) => [run, await storedRun(site, run)] as const),
  );
  return stored.flatMap(([run, found]) =>
    found.ok ? { run, view: found.value.view, isLive: found.value.reading.owner !== null } : [],
  );
}
