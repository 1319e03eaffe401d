/**
 * Notices when people have rewritten a task's branch or its base, and decides what remains of the task. The remote is the truth:
 * a run that contains removed commits is discarded, so that no later push can bring them back.
 *
 * `pushed` is the newest commit of the task's branch on the remote, or null if there is no such branch.
 */
import type { RunView } from '../../features/run/index.ts';
import type { CodingVerdict } from './contract.ts';
import type { Remote, Tip } from './remote.ts';
import { type TaskState, totalCost, withNewRun } from './task-state.ts';
import { emptyVerdict } from './verdict.ts';

const PATHS_NAMED = 20;
const REWRITTEN = 'The branch was rewritten after this description was written, so it describes an earlier commit.';

/** Why a task's run is discarded, and what becomes of the work in it that was not pushed. */
export interface Discard {
  /** One sentence for people and the ledger. */
  readonly reason: string;
  /** What later agents are told. */
  readonly note: string;
  /** Whether an agent does that work again. */
  readonly isRedone: boolean;
  /** Whether the branch no longer has the commits that the last verdict describes. */
  readonly isRewrite: boolean;
}

/** The newest commit that the task has seen on the remote branch, or null. */
export function lastSeen({ seen, pushed }: TaskState, branch: string): string | null {
  if (seen?.branch === branch) return seen.commit;
  return pushed?.branch === branch ? pushed.commit : null;
}

/** Returns a `Discard` if commits that the branch had are gone from it, and otherwise null. */
export async function findRewrite(
  remote: Remote,
  state: TaskState,
  view: RunView | null,
  { branch, pushed }: { readonly branch: string; readonly pushed: string | null },
): Promise<Discard | null> {
  const seen = lastSeen(state, branch);
  const pushing = state.seen?.branch === branch ? state.seen.pushing : undefined;
  // The outcome of an interrupted push is unknown. It counts as done unless the remote is unchanged and git did not record it.
  const latest = pushing !== undefined && (pushed !== seen || (await remote.tracked(branch)) === pushing) ? pushing : seen;
  if (latest === null || (pushed !== null && (await remote.contains(pushed, latest)))) return null;
  if (pushed === null) {
    const reason = `the branch ${branch} was deleted`;
    return { reason, note: 'The earlier work on this task was deleted on purpose.', isRedone: false, isRewrite: true };
  }
  const paths = await remote.deletedPaths(latest, pushed);
  const more = paths.length > PATHS_NAMED ? ` and ${paths.length - PATHS_NAMED} more` : '';
  const names = paths.slice(0, PATHS_NAMED).map((path) => JSON.stringify(path));
  const removed = paths.length === 0 ? '' : ` It removed ${names.join(', ')}${more}.`;
  return {
    reason: `the branch ${branch} was rewritten`,
    note: `A person replaced the earlier commits of this task with a force push.${removed} Do not bring back what they removed or changed.`,
    isRedone: await hasUnpushedWork(remote, state, view, latest),
    isRewrite: true,
  };
}

/** Returns a `Discard` if pushing the run's branch would bring back commits that were removed from the base. */
export async function findRemovedBase(
  remote: Remote,
  state: TaskState,
  view: RunView,
  { base, pushed }: { readonly base: Tip; readonly pushed: string | null },
): Promise<Discard | null> {
  for (const { branch, commit } of state.bases ?? []) {
    if (branch !== base.branch || (await remote.contains(base.commit, commit))) continue;
    if (!(await remote.contains(view.run.tip, commit)) || (pushed !== null && (await remote.contains(pushed, commit)))) continue;
    return {
      reason: `the base ${branch} was rewritten`,
      note: '',
      isRedone: await hasUnpushedWork(remote, state, view, pushed),
      isRewrite: false,
    };
  }
  return null;
}

/**
 * The state of a task whose run is discarded. Unless the work is redone, its verdict describes the remote branch as it is.
 * `hasWork` is false if that branch is missing or has nothing but the base.
 */
export function afterDiscard(
  state: TaskState,
  { reason, note, isRedone, isRewrite }: Discard,
  { branch, pushed, hasWork }: { readonly branch: string; readonly pushed: string | null; readonly hasWork: boolean },
): TaskState {
  const { pushed: own, summary: before, ...fresh } = withNewRun(state, null);
  const commit = hasWork ? pushed : null;
  const isOwn = own?.branch === branch && own.commit === commit;
  const description = before?.description.startsWith(REWRITTEN)
    ? before.description
    : `${REWRITTEN}\n\n${before?.description ?? ''}`;
  const summary = isRewrite ? { description, completion: 'rewritten by a person', confirmed: false } : before;
  const isUnchecked = !isOwn || (own.isUnchecked ?? state.hasPushes === true);
  const next: TaskState = {
    ...fresh,
    ...(commit === null ? { hasPushes: undefined } : { pushed: { branch, commit, isUnchecked } }),
    summary,
    ...(commit === null || isOwn ? {} : { hasPushes: true }),
    seen: { branch, commit: pushed },
    notes: [...new Set([...(state.notes ?? []), note])].filter((text) => text !== ''),
  };
  if (isRedone) return next;
  const verdict: CodingVerdict = {
    ...emptyVerdict(totalCost(next)),
    ...(commit === null ? {} : { ...summary, isUnchecked }),
    ...(next.hasPushes && { hasPushes: true }),
    ...remainingState(state.verdict, commit, reason, isRewrite),
    commit,
  };
  return { ...next, verdict };
}

/** Adds a commit of a base that the task's work now contains. Earlier ones that it does not contain are kept. */
export async function withBase(remote: Remote, state: TaskState, base: Tip): Promise<TaskState> {
  const bases: Tip[] = [];
  for (const earlier of state.bases ?? []) if (!(await remote.contains(base.commit, earlier.commit))) bases.push(earlier);
  return { ...state, bases: [...bases, base] };
}

/** After a rewrite, a question or a request that was not fulfilled still needs a person. */
function remainingState(
  before: CodingVerdict | null,
  commit: string | null,
  reason: string,
  isRewrite: boolean,
): Pick<CodingVerdict, 'state' | 'message'> {
  if (commit === null) return { state: 'not-done', message: `${reason}, and no work on the task remains` };
  if (!isRewrite || before === null || before.state === 'landed') return { state: 'landed', message: '' };
  if (before.state === 'needs-input') return { state: 'needs-input', message: before.message };
  return { state: 'not-done', message: `${reason}, so the unfinished change was discarded` };
}

/** Whether an agent was working, or had finished, on something that `head` does not contain. Merges do not count. */
async function hasUnpushedWork(remote: Remote, state: TaskState, view: RunView | null, head: string | null): Promise<boolean> {
  if (state.verdict !== null && state.verdict.state !== 'landed') return false;
  if (view === null) return state.verdict === null && (state.mergesInto === undefined || state.recent.length > 0);
  for (const { merge, state: taskState, commit, attempts, messages = [] } of view.tasks) {
    const isPlaceholder = state.mergesInto !== undefined && attempts.length === 0 && messages.length === 0;
    if (merge !== undefined || isPlaceholder) continue;
    if (taskState !== 'landed' || head === null || !(await remote.contains(head, commit!))) return true;
  }
  return false;
}
