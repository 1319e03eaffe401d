/**
 * Derived files in the landing queue. They are regenerated when a change is composed, so the tree that is checked and lands has them.
 * A change on which the command failed is checked without its output, and is then rejected or held.
 */
import type { work } from '../../../../core/contracts/index.ts';
import { clip } from '../record-size.ts';
import { failureText } from './failure-text.ts';
import { guardsOf, installsOnline, waitsForInstall } from './landing-queue.ts';
import { mayInstallOnline } from './review.ts';

export const UNDONE: work.Violation = {
  rule: 'empty-change',
  detail: 'the change edits only derived files, and regenerating them undoes it: edit their sources',
};

/** Leaves most of the failure text to the checks. */
const OUTPUT_MAX = 4096;

/** The command may need dependencies that only the check of an earlier change can fetch. */
export function mustWaitToRegenerate(run: work.RunRecord, queue: readonly work.TaskRecord[], task: work.TaskRecord): boolean {
  return run.spec.regenerate !== undefined && !mayInstallOnline(run, null) && waitsForInstall(queue, task);
}

export function regeneratePayload(
  run: work.RunRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  queue: readonly work.TaskRecord[],
  task: work.TaskRecord,
): Pick<work.ComposePayload, 'regenerate' | 'screening'> {
  const { regenerate, setup, sandbox, checks, hold = [] } = run.spec;
  if (regenerate === undefined) return {};
  const all = [...tasks.values()];
  const guards = guardsOf(all.filter(({ state, landing }) => state === 'landed' || landing !== null));
  const claims = task.addedBy === undefined ? task.spec.claims : [];
  return {
    regenerate: { ...regenerate, setup, sandbox, installOnline: installsOnline(run, all, queue, task) },
    screening: { checks, commands: guards.map(({ command }) => command), claims, hold },
  };
}

/** The result of a check, with a violation if the change broke the command, and reasons for review if it fails anyway or its output gave some. */
export function withRegeneration(result: work.CheckResult, { regeneration }: work.LandingEntry): work.CheckResult {
  if (regeneration?.review !== undefined) return { ...result, review: [...regeneration.review, ...(result.review ?? [])] };
  if (regeneration?.failed === undefined) return result;
  const { cause, output, byChange } = regeneration.failed;
  if (!byChange) {
    const reason = { kind: 'regeneration', detail: `derived files were not regenerated: ${cause}` } as const;
    return { ...result, review: [reason, ...(result.review ?? [])] };
  }
  const violation = { rule: 'regeneration-failed', detail: cause } as const;
  const parts = [failureText({ violations: [violation] }), output && `Its output:\n${clip(output, OUTPUT_MAX)}`, result.failure];
  return { ...result, violations: [violation, ...result.violations], failure: parts.filter((part) => part !== '').join('\n\n') };
}
