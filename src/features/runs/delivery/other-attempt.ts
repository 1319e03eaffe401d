/**
 * Lets a person pick the change of another attempt, such as a candidate that lost. It is submitted
 * like their own edits, so it is screened and checked again. A finished task is never changed, so
 * there it becomes a follow-up that swaps the two changes.
 */
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { currentTask } from '../agents/core/conversation.ts';
import type { RunView } from '../types.ts';
import { buildCommit, writeCommit } from '../workspace/io/repository/commits.ts';
import { mergeTrees, runtimeGit } from '../workspace/io/repository/compose.ts';
import { keepRef } from '../workspace/io/repository/refs.ts';
import { repositoryAt } from '../workspace/io/repository/git.ts';
import { changeRef } from '../workspace/io/repository/names.ts';
import type { CheckoutSite, Edits } from './task-checkout.ts';

/** Throws `ProblemError` if the attempt's change cannot replace the task's. */
export async function editsOfAttempt(
  site: CheckoutSite,
  view: RunView,
  id: string,
  attemptNumber: number,
): Promise<Edits> {
  const { run } = view.run.spec;
  const task = view.tasks.find(({ spec }) => spec.id === id)!;
  const current = currentTask(view.tasks, id)!;
  const next = `skein explain ${run} ${shellWord(id)}`;
  const step = { action: 'try-again' } as const;
  const picked = task.attempts.find((attempt) => attempt.fence === attemptNumber);
  if (picked?.change == null) {
    throw new ProblemError({
      kind: 'usage',
      what: `task ${id} has no attempt ${attemptNumber} with a change`,
      next,
      step,
    });
  }
  if (picked.outcome === task.state) {
    throw new ProblemError({
      kind: 'refused',
      what: `task ${id} has the change of attempt ${attemptNumber} already`,
      next,
      step,
    });
  }
  if (current !== task) {
    throw new ProblemError({
      kind: 'refused',
      what: `task ${id} has been continued as ${current.spec.id}`,
      next: `skein reply ${run} ${shellWord(id)} -m TEXT`,
      step: { action: 'reply', run, task: id },
    });
  }
  const edit =
    task.state === READY
      ? await swapOnTip(site, view, task, picked)
      : { change: picked.change, base: picked.base };
  return { edit: { ...edit, step: task.step }, markHandedIn: async () => {} };
}

async function swapOnTip(
  { io, places, repository }: CheckoutSite,
  { run: { spec, tip } }: RunView,
  task: work.TaskRecord,
  picked: work.AttemptRecord,
): Promise<{ readonly change: string; readonly base: string }> {
  const options = await runtimeGit(io, places, { run: spec.run, repository });
  const winner = task.attempts.findLast(({ outcome }) => outcome === READY)!;
  let change = tip;
  // The first step undoes only the winner's own change, so that the reproduction stays.
  for (const step of [
    { base: winner.change!, change: winner.base },
    { base: picked.base, change: picked.change! },
  ]) {
    const merged = await mergeTrees(io, options, { ...step, onto: change });
    if (!merged.ok) {
      const what = `the change of attempt ${picked.fence} conflicts with later work on skein/${spec.run}`;
      throw new ProblemError({
        kind: 'refused',
        what,
        next: `skein reply ${spec.run} ${shellWord(task.spec.id)} -m TEXT`,
        step: { action: 'reply', run: spec.run, task: task.spec.id },
        details: merged.conflicts,
      });
    }
    change = await writeCommit(
      options.objects,
      buildCommit({ tree: merged.tree, parent: tip, message: 'edits\n', author: 'agent', time: 0 }),
    );
  }
  await keepRef(
    io,
    await repositoryAt(io, repository),
    `${changeRef(spec.run, task.spec.id, picked.fence)}-picked`,
    change,
  );
  return { change, base: tip };
}
