/** Decides which lifted halts make a session of a run start its agents in stages. */
import type { work } from '../contracts/index.ts';

/**
 * Returns the time since which the run has had the unfinished work that its previous session left,
 * or null if that session ended by itself. A halt that was lifted before this time cannot have
 * stopped that work.
 */
export function unfinishedSince(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
): number | null {
  const { reason, held = [], endedAt } = run;
  const wasCutShort =
    endedAt === null ||
    reason === 'killed' ||
    reason === 'drained' ||
    (reason !== 'done' && held.length > 0);
  if (!wasCutShort) return null;

  let firstInterrupted = Infinity;
  let lastStarted = run.startedAt;
  for (const { state, attempts } of tasks) {
    const lastEnded = attempts.findLastIndex(
      ({ outcome }) => outcome !== 'interrupted' && outcome !== 'running',
    );
    if (state !== 'failed') {
      firstInterrupted = Math.min(firstInterrupted, attempts[lastEnded + 1]?.startedAt ?? Infinity);
    }
    lastStarted = Math.max(lastStarted, attempts.at(-1)?.startedAt ?? 0);
  }
  return Math.min(firstInterrupted, lastStarted);
}
