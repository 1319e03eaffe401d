/**
 * Finds the tests that a change has made flaky. A *suspect* is a test (`check: test`), or a check
 * that names none, that failed and then passed with the change, and was not flaky at the baseline.
 * It counts against the change if it fails again with the change, and never without it.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks, EditableCheckout } from './checker.ts';
import { TreeEditor } from './mixed-trees.ts';
import { narrowToTests } from './selection/narrow-tests.ts';
import { withRunnerCommand } from './selection/runner-command.ts';
import { failureNames, type VerdictWithSpec } from './verdicts.ts';

export interface NewFlakes {
  /** See `CheckResult`. */
  readonly suspects: readonly string[];
  readonly review: readonly work.ReviewReason[];
}

/**
 * The most repetitions on each tree. They miss a test that fails one time in three for 2 % and 13 %
 * of changes.
 */
const RUNS_MAX = { narrowed: 10, whole: 5 };

interface Trial {
  readonly whole: work.CheckSpec;
  /** The check restricted to the suspects or their files, or null if it cannot be. */
  narrowed: work.CheckSpec | null;
  suspects: readonly string[];
}

/**
 * `verdicts` are those of all checks with the change, and `unstable` lists what was flaky at the
 * baseline. `collided` lists what failed only while other checks ran.
 */
export async function findNewFlakes(
  checks: Checks,
  payload: work.CheckPayload,
  {
    verdicts,
    unstable,
    collided,
  }: {
    readonly verdicts: readonly VerdictWithSpec[];
    readonly unstable: readonly string[];
    readonly collided: readonly string[];
  },
  io: ActivityIo,
): Promise<NewFlakes> {
  const seen = [
    ...(payload.suspects ?? []),
    ...collided,
    ...verdicts.flatMap(({ flaky = [] }) => flaky),
  ];
  const trials = await planTrials(
    verdicts,
    new Set(seen.filter((name) => !unstable.includes(name))),
    payload,
    io,
  );
  const specs = verdicts.map(({ spec }) => spec);
  const inCheckout = (
    tree: string,
    job: (checkout: EditableCheckout) => Promise<void>,
  ): Promise<void> =>
    checks.withEditableCheckout(
      { ...payload, tree },
      { label: 'flakes', isPrivate: false },
      io,
      job,
    );
  const remaining = (): string[] => trials.flatMap(({ suspects }) => suspects);
  if (trials.length === 0) return { suspects: [], review: [] };

  await inCheckout(payload.tree, async (checkout) => {
    for (const trial of trials) {
      let failed = await repeat(checkout, specs, trial);
      if (failed === null) {
        // A runner may name a test differently when it runs fewer files.
        trial.narrowed = null;
        failed = await repeat(checkout, specs, trial);
      }
      trial.suspects = failed ?? [];
    }
  });

  const before = remaining().length === 0 ? null : await treeBeforeChange(checks, payload, io);
  if (before === null) return { suspects: remaining(), review: [] };

  await inCheckout(before, async (checkout) => {
    for (const trial of trials) {
      const failed = (await repeat(checkout, specs, trial)) ?? [];
      trial.suspects = trial.suspects.filter((name) => !failed.includes(name));
    }
  });

  const suspects = remaining();
  const review = suspects.map((name): work.ReviewReason => ({
    kind: 'flaky-test',
    detail: `${name} fails in some runs with this change, and in none without it`,
  }));
  return { suspects, review };
}

async function planTrials(
  verdicts: readonly VerdictWithSpec[],
  names: ReadonlySet<string>,
  payload: work.CheckPayload,
  io: ActivityIo,
): Promise<Trial[]> {
  const trials: Trial[] = [];
  for (const verdict of names.size === 0 ? [] : verdicts) {
    const { check, spec } = verdict;
    const tests = Object.keys(verdict.tests ?? {}).filter((test) => names.has(`${check}: ${test}`));
    const suspects = tests.map((test) => `${check}: ${test}`);
    if (names.has(check)) {
      trials.push({ whole: spec, narrowed: null, suspects: [check, ...suspects] });
    } else if (tests.length > 0) {
      const failing = {
        ...verdict,
        tests: Object.fromEntries(tests.map((test) => [test, 'fail' as const])),
      };
      trials.push({
        whole: spec,
        narrowed: narrowToTests(await withRunnerCommand(spec, payload, io), failing, 'fail'),
        suspects,
      });
    }
  }
  return trials;
}

/**
 * Returns the suspects that fail at least once, or null if the narrowed check reports none of them.
 */
async function repeat(
  checkout: EditableCheckout,
  specs: readonly work.CheckSpec[],
  trial: Trial,
): Promise<string[] | null> {
  const { whole, narrowed, suspects } = trial;
  const check = narrowed ?? whole;
  const all = specs.map((spec) => (spec === whole ? check : spec));
  const runsMax = narrowed === null ? RUNS_MAX.whole : RUNS_MAX.narrowed;

  const failed = new Set<string>();
  for (let run = 0; run < runsMax && suspects.some((name) => !failed.has(name)); run += 1) {
    const verdict = (await checkout.run(all, (spec) => spec === check))[0]!;
    const hasSuspect = Object.keys(verdict.tests ?? {}).some((test) =>
      suspects.includes(`${verdict.check}: ${test}`),
    );
    if (run === 0 && narrowed !== null && !hasSuspect) return null;
    for (const name of failureNames(verdict)) failed.add(name);
  }
  return suspects.filter((name) => failed.has(name));
}

/** Returns null for a batch of several changes, of which any could be responsible. */
async function treeBeforeChange(
  checks: Checks,
  payload: work.CheckPayload,
  io: ActivityIo,
): Promise<string | null> {
  if (payload.baseOnDemand !== undefined) return payload.baseOnDemand.tree;
  const parent = payload.single?.parent ?? payload.parent;
  return parent === undefined
    ? null
    : (await TreeEditor.open(io, checks.options.places, payload)).readTreeId(parent);
}
