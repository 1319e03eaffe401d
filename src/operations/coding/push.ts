/** Pushes the work that is ready in a task's run to the task's branch on the remote. */
import { NonRetryableError } from '../../features/fleet/engine/index.ts';
import { updateCaller } from '../../features/runs/caller.ts';
import type { RunView } from '../../features/runs/index.ts';
import { Halts } from '../../platform/index.ts';
import { afterRebase, rebaseOwnCommits } from './rebase.ts';
import { PushRejectedError, type Remote } from './remote.ts';
import type { TaskCall } from './task-call.ts';
import type { TaskState } from './task-state.ts';
import { formatProblem } from './workplace.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

/**
 * The prefixes of the ids of the merges that a task requests: of people's commits, and of the base.
 */
export const PUSHED_MERGE = 'pushed-';
export const UPDATE_MERGE = 'update-';

interface Push {
  readonly view: RunView;
  readonly branch: string;
  /** The newest commit of the remote branch, which the run's branch contains, or null. */
  readonly pushed: string | null;
  readonly mayRebase: boolean;
}

/**
 * Returns the commit that the remote branch has afterwards. After a rebase, the task has no run.
 */
export async function pushWork(
  call: TaskCall,
  { view, branch, pushed, mayRebase }: Push,
): Promise<string> {
  const { remote, places } = call.workplace;
  const { tip, spec } = view.run;
  const commit =
    pushed !== null && (await addsNothing(remote, call.state, tip, pushed)) ? pushed : tip;

  // A halt that covers the run also forbids the push.
  const mayPush = pushed !== commit || mayRebase;
  const problem = mayPush
    ? await new Halts(places).refusal([`run/${spec.run}`, ...(spec.scopes ?? [])])
    : null;
  if (problem !== null) throw new Error(formatProblem(problem));

  updateCaller(places, spec.run, { branch });
  const rebased =
    mayRebase && pushed !== null ? await pushRebased(call, commit, branch, pushed) : null;
  if (rebased !== null) return rebased;

  if (pushed !== commit) await pushCommit(call, commit, branch, pushed);
  await call.save({
    ...call.state,
    pushed: { branch, commit, isUnchecked: isUnchecked(call.state, view) },
    seen: { branch, commit },
  });
  return commit;
}

/**
 * Replaces `pushed` by a copy of `tip` without merges, and returns it. Returns null if that is not
 * needed or not allowed.
 */
export async function pushRebased(
  call: TaskCall,
  tip: string,
  branch: string,
  pushed: string,
): Promise<string | null> {
  const { remote } = call.workplace;
  const commit = await rebaseOwnCommits(remote, call.state, tip, (await call.base()).commit);
  // `findUnstoredRebase` could not recognize a rebase that replaces nothing.
  if (commit === null || (await remote.contains(commit, pushed))) return null;

  await call.save(call.state, [
    { note: `rebasing ${branch}: ${commit} has the same files as ${tip}` },
  ]);
  try {
    await pushCommit(call, commit, branch, pushed);
  } catch (error) {
    if (!(error instanceof NonRetryableError)) throw error;
    await call.save(call.state, [{ note: `${branch} is not rebased: ${error.message}` }]);
    return null;
  }

  await call.save(afterRebase(call.state, branch, commit));
  return commit;
}

async function pushCommit(
  call: TaskCall,
  commit: string,
  branch: string,
  pushed: string | null,
): Promise<void> {
  await call.save({ ...call.state, seen: { branch, commit: pushed, pushing: commit } });
  await call.workplace.remote
    .push(commit, branch, pushed, call.signal)
    .catch(async (error: unknown) => {
      if (error instanceof PushRejectedError || error instanceof NonRetryableError) {
        await call.save({ ...call.state, seen: { branch, commit: pushed } });
      }
      throw error;
    });
}

/**
 * Whether the run's branch has people's commits that were not checked against the base. Merging
 * such commits compares the result only with them, so it accepts a failure that they have
 * introduced.
 */
export function isUnchecked(state: TaskState, { tasks }: RunView): boolean {
  const ids = tasks.flatMap(({ state: taskState, merge }) =>
    taskState === READY && merge !== undefined ? merge.id : [],
  );
  const last = ids.findLast((id) => id.startsWith(PUSHED_MERGE) || id.startsWith(UPDATE_MERGE));
  return last === undefined
    ? (state.startsUnchecked ?? state.hasPushes === true)
    : last.startsWith(PUSHED_MERGE);
}

/**
 * Whether `tip` has only merges beyond `pushed` that change neither its files nor its base. Pushing
 * them would restart CI and could dismiss approvals.
 */
async function addsNothing(
  remote: Remote,
  { bases = [] }: TaskState,
  tip: string,
  pushed: string,
): Promise<boolean> {
  if (tip === pushed) return true;
  if (
    (await remote.tree(tip)) !== (await remote.tree(pushed)) ||
    (await remote.countCommits(tip, pushed)) > 0
  ) {
    return false;
  }
  for (const { commit } of bases) {
    if ((await remote.contains(tip, commit)) && !(await remote.contains(pushed, commit))) {
      return false;
    }
  }
  return true;
}
