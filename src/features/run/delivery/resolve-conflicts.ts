/**
 * Resolves merge conflicts for `skein land` and `skein pr`. It asks the run to merge a commit, and waits until that merge has
 * landed or needs a person.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../../core/contracts/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { failure, unwrap } from '../../../platform/problem.ts';
import { currentTask } from '../agents/core/conversation.ts';
import { isBusy, isOver } from '../core/records.ts';
import type { ResolveOptions, RunView } from '../types.ts';
import { mergeIntoRun } from './merge-into-run.ts';
import type { ReplySite } from './reply-to-task.ts';

const POLL_MS = 500;

/**
 * Merges `commit` into the run's branch, and resolves with the run's state afterwards. `what` describes the commit in messages,
 * and `task` is the preferred task for resolving conflicts. Throws `ProblemError`.
 */
export type Resolver = (commit: string, what: string, task?: string) => Promise<RunView>;

export function createConflictResolver(site: ReplySite, run: string, options: ResolveOptions): Resolver {
  return async (commit, what, preferred) => {
    const before = unwrap(await site.read());
    const named = preferred === undefined ? undefined : currentTask(before.view.tasks, preferred);
    const current = named?.cancelledBy === undefined ? named : undefined;
    const task = current?.spec.id;
    // Refuse to merge while an earlier merge waits for a person, or while the preferred task's own work has not landed.
    const blockingTask =
      before.view.tasks.find((one) => one.merge !== undefined && needsPerson(one)) ??
      (current?.state !== 'landed' && current?.merge === undefined ? current : undefined) ??
      // If the run is not live, resuming it would also continue its unfinished tasks, and spend money on them.
      before.view.tasks.find((one) => !before.live && one.merge === undefined && (one.state === 'ready' || isBusy(one)));
    if (blockingTask !== undefined) throw unfinishedTaskError(before.view.run, blockingTask);
    const { resumed } = unwrap(await mergeIntoRun(site, run, commit, { ...options, ...(task === undefined ? {} : { task }) }));
    const mergesCommit = ({ merge, merges = [] }: work.TaskRecord): boolean =>
      [merge, ...merges].some((one) => one?.commit === commit);
    if (resumed !== null || before.live)
      options.onResolve?.(`merging ${what} into run ${run}; an agent resolves any conflict: skein status ${run}`);
    await resumed?.ended;
    for (;;) {
      const { view, live } = unwrap(await site.read());
      const merging = view.tasks.findLast(mergesCommit);
      if (merging === undefined || (merging.state === 'landed' && merging.merge?.commit === commit)) return view;
      if (!live || needsPerson(merging) || (isOver(merging.state) && merging.state !== 'landed'))
        throw unfinishedTaskError(view.run, merging);
      await sleep(POLL_MS);
    }
  };
}

function needsPerson({ state }: work.TaskRecord): boolean {
  return state === 'held' || state === 'needs-input';
}

function unfinishedTaskError(
  { spec: { run }, reason, detail: why }: work.RunRecord,
  { spec, state, detail }: work.TaskRecord,
): Error {
  const name = `task ${spec.id}`;
  const task = `${run} ${shellWord(spec.id)}`;
  if (state === 'held') return failure('refused', `${name} needs review: ${detail}`, `skein review ${task}`);
  if (state === 'needs-input') return failure('refused', `${name} needs input: ${detail}`, `skein reply ${task} -m TEXT`);
  if (isOver(state)) return failure('refused', `${name} is not done: ${detail}`, `skein reply ${task} -m TEXT`);
  const isLimit = reason === 'budget' || reason === 'time' || reason === 'limit' || reason === 'quota';
  return failure(
    isLimit ? 'policy' : 'refused',
    `${name} has not finished${why === '' ? '' : `: ${why}`}`,
    `skein resume ${run}`,
  );
}
