/** Decides which commits of a run go to the user's branch or into a pull request. */
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { RunView } from '../types.ts';
import { dismissedTasks, originalId } from './dismissals.ts';

/** Returns the named tasks with their finished follow-ups and everything that they need, in the order of the run. */
export function withRelatedTasks({ tasks }: RunView, named: readonly string[]): string[] {
  const byId = new Map(tasks.map((task) => [task.spec.id, task]));
  const original = (id: string): string => (byId.has(id) ? originalId(byId.get(id)!) : id);
  const wanted = new Set(named.map(original));
  // A set's iterator also visits the entries that are added during the loop.
  for (const id of wanted) for (const need of byId.get(id)?.spec.needs ?? []) wanted.add(original(need));
  const finished = tasks.flatMap((task) => (task.state === 'landed' && wanted.has(originalId(task)) ? task.spec.id : []));
  return [...new Set([...finished, ...named])];
}

/** The ready tasks of earlier runs that these tasks were built on. */
export function carriedTasks({ run, tasks }: RunView, named: readonly string[]): string[] {
  const originals = new Set(tasks.flatMap((task) => (named.includes(task.spec.id) ? originalId(task) : [])));
  return (run.spec.skipped ?? []).flatMap(({ carried }) =>
    carried?.neededBy.some((one) => originals.has(one)) ? carried.tasks : [],
  );
}

/**
 * Returns the finished tasks that nobody has dismissed, or null if that is all of them. Throws `ProblemError` if none is left, or
 * if one of them needs a dismissed task.
 */
export async function undismissedTasks(repository: string, view: RunView): Promise<string[] | null> {
  const { run } = view.run.spec;
  const dismissed = await dismissedTasks(repository, view);
  const finished = view.tasks.flatMap(({ spec, state }) => (state === 'landed' ? spec.id : []));
  const kept = finished.filter((id) => !dismissed.has(id));
  if (kept.length === finished.length) return null;
  if (kept.length === 0) {
    throw new ProblemError({
      kind: 'refused',
      what: `the finished tasks of run ${run} were dismissed`,
      next: `skein land ${run} ${shellWord(finished[0]!)}`,
    });
  }
  const needed = withRelatedTasks(view, kept).find((id) => dismissed.has(id));
  if (needed === undefined) return kept;
  const what = `other tasks of run ${run} need ${needed}, which was dismissed`;
  throw new ProblemError({ kind: 'refused', what, next: `dismiss those too, or name the tasks: skein land ${run} TASK...` });
}
