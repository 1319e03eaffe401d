/**
 * Finds the tests that were flaky before a change. The baseline saw each test pass only once, so a
 * failure that is about to count against a change is first looked for on the baseline's own tree.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks, TreeOfRun } from './checker.ts';
import { narrowToTests } from './selection/narrow-tests.ts';
import { withRunnerCommand } from './selection/runner-command.ts';
import { failureNames, testsInState, type Verdict, type VerdictWithSpec } from './verdicts.ts';

/**
 * Returns those failures of `after` that also occur without the change: tests (`check: test`), or
 * the check if it names none. `baseline` has the verdicts of all checks, under their current names.
 */
export async function findOldFlakes(
  checks: Checks,
  payload: TreeOfRun & Pick<work.CheckPayload, 'baseOnDemand'>,
  { baseline, after }: { readonly baseline: readonly VerdictWithSpec[]; readonly after: Verdict },
  io: ActivityIo,
): Promise<string[]> {
  const before = baseline.find(({ check }) => check === after.check);
  // A base on demand has run because of this failure.
  if (before?.tree === undefined || payload.baseOnDemand !== undefined) return [];

  const tests = testsInState(after, 'fail').filter((test) => before.tests?.[test] === 'pass');
  const isUnnamed = before.status === 'green' && before.tests === null;
  const suspects = isUnnamed ? failureNames(after) : tests.map((test) => `${after.check}: ${test}`);
  if (suspects.length === 0) return [];

  const target = { ...payload, tree: before.tree };
  const run = async (check: work.CheckSpec): Promise<string[]> => {
    const own = { ...check, name: after.check };
    const specs = baseline.map((verdict) =>
      verdict === before ? own : { ...verdict.spec, name: verdict.check },
    );
    const request = {
      checks: specs,
      wants: (spec: work.CheckSpec) => spec === own,
      serial: true,
      again: true,
    };
    const { results } = await checks.measure(target, request, io);
    return results.flatMap(({ verdict }) =>
      verdict.status === 'red' ? failureNames(verdict) : [],
    );
  };

  const failing = {
    ...before,
    tests: Object.fromEntries(tests.map((test) => [test, 'fail' as const])),
  };
  const narrowed = narrowToTests(await withRunnerCommand(before.spec, target, io), failing, 'fail');
  // A test may fail alone because it needs the others, so only the whole check can excuse it.
  if (narrowed !== null && (await run(narrowed)).length === 0) return [];
  const failed = await run(before.spec);
  return suspects.filter((name) => failed.includes(name));
}
