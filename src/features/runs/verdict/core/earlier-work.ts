/**
 * Decides what a follow-up inherits from the committed work on its task, so that both are judged as
 * one change.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { isDiscredited, isFromScreening } from './completion.ts';
import { requirementGap } from './evidence-label.ts';

/**
 * Describes the ready work of a task and its follow-ups, given in order. The task itself must be
 * ready.
 */
export function workSoFar(tasks: readonly work.TaskRecord[]): work.EarlierWork {
  const ready = tasks.filter(({ state }) => state === READY);
  const first = ready[0]!;
  return ready.reduce(
    withRound,
    first.spec.continues ?? {
      task: first.spec.id,
      commit: first.commit!,
      ...ownReproduction(first),
    },
  );
}

function withRound(before: work.EarlierWork, task: work.TaskRecord): work.EarlierWork {
  const { evidence, verifiedBy = [], accepted = [] } = task;
  if (isPlainMerge(task)) return before;

  const result = evidence?.reproduction;
  const attempt = task.attempts.findLast(({ outcome }) => outcome === READY) ?? {};
  // A person has overruled the reproduction, or it passed for the wrong reason. A later change
  // alters neither.
  const isVoid =
    accepted.some(({ kind }) => kind === 'reproduction') ||
    isDiscredited(attempt, { review: accepted });
  // If only the requirements were not shown, a revised reproduction may still confirm the work.
  const wasHeld =
    result?.status === 'passes' &&
    evidence?.label !== 'confirmed' &&
    (requirementGap(result) === null || accepted.some(isFromScreening));
  const current = { ...before, ...ownReproduction(task) };
  return {
    ...(isVoid
      ? withoutTests(
          current,
          'an earlier change was accepted although the reproduction did not confirm it',
        )
      : current),
    verifiedBy,
    ...(evidence && { label: evidence.label }),
    ...(wasHeld && { wasHeld }),
  };
}

/**
 * Whether the task is a merge that says nothing new about the work, because nobody had to edit it.
 */
export function isPlainMerge({ merge, evidence }: work.TaskRecord): boolean {
  return merge !== undefined && evidence === undefined;
}

/** Replaces the reproduction by the reason why it is `missing`, and keeps its requirements. */
export function withoutTests(earlier: work.EarlierWork, missing: string): work.EarlierWork {
  if (earlier.reproduction === undefined || 'missing' in earlier.reproduction) return earlier;
  const { author, requirements } = earlier.reproduction;
  return { ...earlier, reproduction: { author, missing, ...(requirements && { requirements }) } };
}

/** A follow-up has a reproduction of its own only if a reply led to a revision. */
function ownReproduction({
  attempts,
  commit,
  reproduction,
  evidence,
}: work.TaskRecord): Pick<work.EarlierWork, 'reproduction'> {
  if (reproduction === undefined) return {};
  if ('missing' in reproduction) return { reproduction };
  const writtenAt = attempts.findLast(({ outcome }) => outcome === 'reproduced')?.base;
  const { failsAt, ...tests } = reproduction;
  const { detail = '', notRunByChecks, renamed } = evidence?.reproduction ?? {};
  const kept = {
    ...tests,
    writtenFor: failsAt?.tree ?? `${commit}^`,
    ...(writtenAt !== undefined && { writtenAt }),
    leftOutBecause: detail,
    ...(renamed && { renamed }),
    ...(notRunByChecks && { notRunByChecks }),
  };
  return { reproduction: kept };
}
