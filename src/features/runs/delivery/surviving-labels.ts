/**
 * Decides which labels still hold after `skein land` has rebased a run's commits: those whose tests
 * pass on the new tree.
 */
import type { work } from '../contracts/index.ts';
import type { Blobs } from '../../../runtime/embedded/blobs.ts';
import { usableReproduction } from '../agents/core/turns.ts';
import { readVerdicts, testsInState } from '../checks/io/index.ts';
import { namesOfTest } from '../verdict/core/requirements.ts';

/**
 * `checked` is the result of the checks on that tree. `rerun` runs a reproduction there, and tells
 * whether it passes.
 */
export async function tasksWithSurvivingLabel(
  tasks: readonly work.TaskRecord[],
  checked: work.CheckResult,
  blobs: Blobs,
  rerun: (reproduction: work.Reproduction) => Promise<boolean>,
): Promise<Set<string>> {
  const verdicts = await readVerdicts(blobs, checked.blob);
  const tests = verdicts.flatMap((verdict) => testsInState(verdict, 'pass'));
  const qualified = new Set(
    verdicts.flatMap((verdict) => [
      ...(verdict.status === 'green' ? [verdict.check] : []),
      ...testsInState(verdict, 'pass').map((test) => `${verdict.check}: ${test}`),
    ]),
  );
  const passesAgain = async (
    task: work.TaskRecord,
    result: work.ReproductionResult,
  ): Promise<boolean> => {
    const isInChecks =
      result.detail === '' &&
      result.notRunByChecks === undefined &&
      result.total === result.tests.length;
    if (isInChecks && checked.verdicts.every(({ failed }) => failed === 0)) {
      if (result.tests.every((test) => namesOfTest(test, tests).length > 0)) return true;
    }
    const reproduction = usableReproduction(task);
    return reproduction !== undefined && rerun(reproduction);
  };
  const surviving = new Set<string>();
  for (const task of tasks) {
    const { verifiedBy = [], evidence } = task;
    const result = evidence?.reproduction?.status === 'passes' ? evidence.reproduction : undefined;
    const isVerified =
      verifiedBy.length > 0 &&
      verifiedBy.every((name) => qualified.has(name) || result?.tests.includes(name));
    if (isVerified && (result === undefined || (await passesAgain(task, result)))) {
      surviving.add(task.spec.id);
    }
  }
  return surviving;
}
