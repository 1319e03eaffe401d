/** Decides what a follow-up inherits from the committed work on its task, so that both are judged as one change. */
import type { work } from '../../../../core/contracts/index.ts';
import { isDiscredited } from './completion.ts';

/** Describes the landed work of a task and its follow-ups, given in order. The task itself must have landed. */
export function workSoFar(tasks: readonly work.TaskRecord[]): work.EarlierWork {
  const landed = tasks.filter(({ state }) => state === 'landed');
  return landed.reduce(withRound, landed[0]!.spec.continues ?? firstRound(landed[0]!));
}

function withRound(before: work.EarlierWork, task: work.TaskRecord): work.EarlierWork {
  const { evidence, verifiedBy = [], accepted = [] } = task;
  if (isPlainMerge(task)) return before;
  const result = evidence?.reproduction;
  const attempt = task.attempts.findLast(({ outcome }) => outcome === 'landed') ?? {};
  // A person has overruled the reproduction, or it passed for the wrong reason. A later change alters neither.
  const isVoid = accepted.some(({ kind }) => kind === 'reproduction') || isDiscredited(attempt, { review: accepted });
  return {
    ...(isVoid ? withoutTests(before, 'an earlier change was accepted although the reproduction did not confirm it') : before),
    verifiedBy,
    ...(evidence && { label: evidence.label }),
    ...(result?.status === 'passes' && evidence?.label !== 'confirmed' && { wasHeld: true }),
  };
}

/** Whether the task is a merge that says nothing new about the work, because nobody had to edit it. */
export function isPlainMerge({ merge, evidence }: work.TaskRecord): boolean {
  return merge !== undefined && evidence === undefined;
}

/** Replaces the reproduction by the reason why it is `missing`, and keeps its requirements. */
export function withoutTests(earlier: work.EarlierWork, missing: string): work.EarlierWork {
  if (earlier.reproduction === undefined || 'missing' in earlier.reproduction) return earlier;
  const { author, requirements } = earlier.reproduction;
  return { ...earlier, reproduction: { author, missing, ...(requirements && { requirements }) } };
}

function firstRound({ spec, commit, reproduction, evidence }: work.TaskRecord): work.EarlierWork {
  const start = { task: spec.id, commit: commit! };
  if (reproduction === undefined) return start;
  if ('missing' in reproduction) return { ...start, reproduction };
  const { failsAt, ...tests } = reproduction;
  const { detail = '', notRunByChecks } = evidence?.reproduction ?? {};
  const kept = {
    ...tests,
    writtenFor: failsAt?.tree ?? `${commit}^`,
    leftOutBecause: detail,
    ...(notRunByChecks && { notRunByChecks }),
  };
  return { ...start, reproduction: kept };
}
