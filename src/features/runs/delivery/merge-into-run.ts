/**
 * Implements `Runs.merge`, which asks a run to merge a commit into its branch. The request goes to
 * the live run, or resumes the run if it has ended.
 */
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { nextStep } from '../../../platform/next-step.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { repositoryAt } from '../workspace/io/repository/git.ts';
import {
  contains,
  mergeBase,
  mergeCommits,
  objectStoreOptions,
  type ObjectOptions,
} from '../workspace/io/repository/merge-commits.ts';
import { resolveCommit } from '../workspace/io/repository/open.ts';
import { keepRef } from '../workspace/io/repository/refs.ts';
import { currentTask, replyRejectionReason } from '../agents/core/conversation.ts';
import { hasMerge } from './core/merges.ts';
import type { LiveRun, Merged, MergeOptions, RunView } from '../types.ts';
import {
  checkedId,
  findTask,
  deliverReply,
  catchProblem,
  type ReplySite,
  TRIES_MAX,
} from './reply-to-task.ts';
import { resolvePersonName } from './signed-commands.ts';

/**
 * Sends the merge as a reply to one of the run's tasks, and repeats until the run's committed state
 * has the request. Does nothing if the run's branch already contains the commit. In the result,
 * `resumed` is the run if this call had to resume it. With `picked`, the request is to put that
 * change on the commit instead.
 */
export function mergeIntoRun(
  site: ReplySite,
  run: string,
  revision: string,
  options: MergeOptions,
  picked?: Required<Pick<work.MergeRequest, 'pick' | 'rejection'>>,
): Promise<Outcome<Merged>> {
  return catchProblem(async () => {
    const { io, repository } = site;
    const commit = await resolveCommit(io, repository, revision);
    if (commit === null) {
      throw new ProblemError({
        kind: 'missing',
        what: `${repository} has no commit ${revision}`,
        next: 'fetch it first',
      });
    }
    const id = checkedId(options.id ?? `merge-${commit}`);
    const by = await resolvePersonName(repository, options.by);

    let resumed: LiveRun | null = null;
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const { view, live }: { view: RunView; live: boolean } =
        resumed === null ? unwrap(await site.read()) : { view: resumed.view(), live: true };
      if (view.tasks.some((task) => hasMerge(task, id))) return { run, resumed };

      const objects = await objectStoreOptions(io, repository);
      const mergeBaseCommit = await mergeBase(io, objects, view.run.tip, commit);
      if (mergeBaseCommit === commit && options.isForced !== true && picked === undefined) {
        return { run, resumed };
      }
      if (mergeBaseCommit === null) {
        throw new ProblemError({
          kind: 'refused',
          what: `${revision} and run ${run} have no commit in common`,
          next: 'in a shallow clone: git fetch --unshallow',
        });
      }

      const replaced = await findReplacedMerge(site, objects, view, commit);
      const merged = await mergeCommits(io, objects, view.run.tip, commit);
      const conflicts = merged.ok ? [] : merged.conflicts;
      const named = options.task === undefined ? undefined : findTask(view, options.task);
      const task = named ?? replaced ?? chooseResolvingTask(view, conflicts);

      // `replaces` asks the task to perform the merge itself, instead of in a follow-up. That
      // applies to the replaced merge task, and to a task whose work is already in the run's base
      // (`isDone`).
      const involvesPick = (picked ?? task.merge?.pick) !== undefined;
      const isReplaced = task === replaced || (task.state === 'open' && involvesPick);
      const merge: NonNullable<work.Reply['merge']> = { commit, ...picked };
      if (isReplaced && task.merge !== undefined) merge.replaces = task.merge.commit;
      else if (options.isDone === true) merge.replaces = commit;

      const reply = { run, task: task.spec.id, id, by, text: '', merge };
      const why = replyRejectionReason(view.run, view.tasks.length, task, reply);
      if (why !== null) {
        throw new ProblemError({ kind: 'refused', what: why, ...nextStep('show-run', run) });
      }

      await keepRef(
        io,
        await repositoryAt(io, repository),
        `refs/skein/${run}/merge.${commit}`,
        commit,
      );
      const opened: LiveRun | null = await deliverReply(site, reply, live);
      resumed ??= opened;
    }

    throw new ProblemError({
      kind: 'refused',
      what: `run ${run} did not take the request`,
      ...nextStep('show-run', run),
    });
  });
}

/**
 * An earlier merge may have been given up (`open`). If the new `commit` contains its commit, the
 * new merge replaces it.
 */
async function findReplacedMerge(
  { io }: ReplySite,
  objects: ObjectOptions,
  { tasks }: RunView,
  commit: string,
): Promise<work.TaskRecord | undefined> {
  const failed = tasks.findLast(({ merge, state }) => merge !== undefined && state === 'open');
  if (failed?.merge === undefined) return undefined;
  return (await contains(io, objects, commit, failed.merge.commit)) ? failed : undefined;
}

/**
 * Chooses the task whose agent should resolve the conflicts, preferring the last ready task that
 * changed a conflicting file. If the chosen task has follow-ups, the newest one is returned.
 */
function chooseResolvingTask(
  { run, tasks }: RunView,
  conflicts: readonly string[],
): work.TaskRecord {
  const current = ({ spec }: work.TaskRecord): work.TaskRecord => currentTask(tasks, spec.id)!;
  const eligible = tasks.filter(
    (task) => replyRejectionReason(run, tasks.length, current(task), { text: '' }) === null,
  );
  const ready = eligible.filter(({ state }) => state === READY);

  const paths = new Set(conflicts);
  const chosen =
    ready.findLast(({ attempts }) => attempts.at(-1)!.files.some(({ path }) => paths.has(path))) ??
    ready.findLast((task) => current(task).state === READY) ??
    ready.at(-1) ??
    tasks.at(-1);
  if (chosen === undefined) {
    throw new ProblemError({
      kind: 'refused',
      what: `run ${run.spec.run} has no task`,
      ...nextStep('show-run', run.spec.run),
    });
  }
  return current(chosen);
}
