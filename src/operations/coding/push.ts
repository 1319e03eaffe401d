/** Pushes the work that has landed in a task's run to the task's branch on the remote. */
import { NonRetryableError } from '../../features/flow/index.ts';
import { updateCaller } from '../../features/run/caller.ts';
import type { RunView } from '../../features/run/index.ts';
import { Halts } from '../../platform/index.ts';
import { PushRejectedError, type Remote } from './remote.ts';
import type { TaskState } from './task-state.ts';
import { formatProblem, type Workplace } from './workplace.ts';

/** The prefixes of the ids of the merges that a task requests: of people's commits, and of the base. */
export const PUSHED_MERGE = 'pushed-';
export const UPDATE_MERGE = 'update-';

interface Push {
  readonly workplace: Workplace;
  readonly state: TaskState;
  readonly save: (state: TaskState) => Promise<void>;
  readonly view: RunView;
  readonly branch: string;
  /** The newest commit of the remote branch, which the run's branch contains, or null. */
  readonly pushed: string | null;
  readonly signal: AbortSignal;
}

/** Returns the commit that the remote branch has afterwards. */
export async function pushWork({ workplace, state, save, view, branch, pushed, signal }: Push): Promise<string> {
  const { remote, places } = workplace;
  const { tip, spec } = view.run;
  const commit = pushed !== null && (await addsNothing(remote, state, tip, pushed)) ? pushed : tip;
  // A halt that covers the run also forbids the push.
  const problem = pushed === commit ? null : await new Halts(places).refusal([`run/${spec.run}`, ...(spec.scopes ?? [])]);
  if (problem !== null) throw new Error(formatProblem(problem));
  updateCaller(places, spec.run, { branch });
  if (pushed !== commit) {
    await save({ ...state, seen: { branch, commit: pushed, pushing: commit } });
    await remote.push(commit, branch, pushed, signal).catch(async (error: unknown) => {
      if (error instanceof PushRejectedError || error instanceof NonRetryableError)
        await save({ ...state, seen: { branch, commit: pushed } });
      throw error;
    });
  }
  await save({ ...state, pushed: { branch, commit, isUnchecked: isUnchecked(state, view) }, seen: { branch, commit } });
  return commit;
}

/**
 * Whether the run's branch has people's commits that were not checked against the base. Merging such commits compares the result
 * only with them, so it accepts a failure that they have introduced.
 */
export function isUnchecked(state: TaskState, { tasks }: RunView): boolean {
  const ids = tasks.flatMap(({ state: taskState, merge }) => (taskState === 'landed' && merge !== undefined ? merge.id : []));
  const last = ids.findLast((id) => id.startsWith(PUSHED_MERGE) || id.startsWith(UPDATE_MERGE));
  return last === undefined ? (state.startsUnchecked ?? state.hasPushes === true) : last.startsWith(PUSHED_MERGE);
}

/**
 * Whether `tip` has only merges beyond `pushed` that change neither its files nor its base. Pushing them would restart CI and
 * could dismiss approvals.
 */
async function addsNothing(remote: Remote, { bases = [] }: TaskState, tip: string, pushed: string): Promise<boolean> {
  if (tip === pushed) return true;
  if ((await remote.tree(tip)) !== (await remote.tree(pushed)) || (await remote.countCommits(tip, pushed)) > 0) return false;
  for (const { commit } of bases)
    if ((await remote.contains(tip, commit)) && !(await remote.contains(pushed, commit))) return false;
  return true;
}
