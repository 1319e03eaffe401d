/**
 * Handles derived files in the landing queue. The run's `regenerate` command rewrites them when a
 * change is applied to the queue, so the tree that is checked and lands includes them. If the
 * command fails, the change is checked without its output, and is then rejected or held for review.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import { guardChecks, installsOnline, waitsForInstall } from './landing-queue.ts';
import { mayInstallOnline } from '../../verdict/core/review.ts';
import type { QueuedTask } from '../../core/task-states.ts';

export const UNDONE_BY_REGENERATION: work.Violation = {
  rule: 'empty-change',
  detail:
    'the change edits only derived files, and regenerating them undoes it: edit their sources',
};

/**
 * How many characters of the command's output are reported. This leaves most of the failure text
 * for the output of the checks.
 */
const OUTPUT_MAX = 4096;

/**
 * Whether regeneration must wait, because the command may need dependencies that only the check of
 * an earlier change can fetch.
 */
export function mustWaitToRegenerate(
  run: work.RunRecord,
  queue: readonly QueuedTask[],
  task: QueuedTask,
): boolean {
  return (
    run.spec.regenerate !== undefined &&
    !mayInstallOnline(run, null) &&
    waitsForInstall(queue, task)
  );
}

/**
 * Returns the fields that make the `work.compose` activity run the command and screen its output.
 * They include the check commands of ready and queued tasks ("guards").
 */
export function regeneratePayload(
  run: work.RunRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  queue: readonly QueuedTask[],
  task: QueuedTask,
): Pick<work.ComposePayload, 'regenerate' | 'screening'> {
  const { regenerate, setup, sandbox, checks, hold = [] } = run.spec;
  if (regenerate === undefined) return {};
  const all = [...tasks.values()];
  const guards = guardChecks(
    all.filter(({ state, landing }) => state === READY || landing !== null),
  );
  const claims = task.addedBy === undefined ? task.spec.claims : [];
  return {
    regenerate: {
      ...regenerate,
      setup,
      sandbox,
      installOnline: installsOnline(run, all, queue, task),
    },
    screening: { checks, commands: guards.map(({ command }) => command), claims, hold },
  };
}

/**
 * Adds the outcome of regeneration to a check result. If the change broke the command (`byChange`),
 * the result gets a violation. If the command fails without the change too, or screening flagged
 * the regenerated files, the result gets a review reason instead.
 */
export function withRegeneration(
  result: work.CheckResult,
  { regeneration }: work.LandingEntry,
): work.CheckResult {
  if (regeneration?.review !== undefined) {
    return { ...result, review: [...regeneration.review, ...(result.review ?? [])] };
  }
  if (regeneration?.failed === undefined) return result;
  const { cause, output, byChange } = regeneration.failed;
  if (!byChange) {
    const reason = {
      kind: 'regeneration',
      detail: `derived files were not regenerated: ${cause}`,
    } as const;
    return { ...result, review: [reason, ...(result.review ?? [])] };
  }
  const violation = { rule: 'regeneration-failed', detail: cause } as const;
  const parts = [
    failureText({ violations: [violation] }),
    output && `Its output:\n${truncate(output, OUTPUT_MAX, '')}`,
    result.failure,
  ];
  return {
    ...result,
    violations: [violation, ...result.violations],
    failure: parts.filter((part) => part !== '').join('\n\n'),
  };
}
