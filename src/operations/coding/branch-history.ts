/**
 * Notices when people have rewritten a task's branch or its base, and decides what remains of the
 * task. The remote is the truth: a run that contains removed commits is discarded, so that no later
 * push can bring them back.
 *
 * `pushed` is the newest commit of the task's branch on the remote, or null if there is no such
 * branch.
 */
import type { RunView } from '../../features/runs/index.ts';
import type { CodingVerdict } from './contract.ts';
import { PUSHED_MERGE, UPDATE_MERGE } from './push.ts';
import type { Remote, Tip } from './remote.ts';
import { type TaskState, totalCost, withNewRun } from './task-state.ts';
import { emptyVerdict, isInterrupted } from './verdict.ts';
import { basesInRun } from '../../migrations/operations/coding/unrecorded-bases.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

const PATHS_NAMED = 20;
const REJECTED =
  'A person rejected an earlier change that was not committed. Do not make it again unless a later reply asks for it.';
const REWRITTEN =
  'The branch was rewritten after this description was written, so it describes an earlier commit.';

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
  /** True if a person has to decide whether the work is done again. */
  readonly isUndecided?: boolean;
}

/** The newest commit that the task has seen on the remote branch, or null. */
export function lastSeen({ seen, pushed }: TaskState, branch: string): string | null {
  if (seen?.branch === branch) return seen.commit;
  return pushed?.branch === branch ? pushed.commit : null;
}

/**
 * Returns why the task's run has to be discarded, or null. `view` is null if the run is not on this
 * machine.
 */
export async function findDiscard(
  remote: Remote,
  state: TaskState,
  view: RunView | null,
  at: { readonly branch: string; readonly pushed: string | null },
  {
    rejectedBy,
    fetchBase,
  }: { readonly rejectedBy: string | undefined; readonly fetchBase: () => Promise<Tip> },
): Promise<Discard | null> {
  const { branch, pushed } = at;
  const { runId, verdict } = state;
  const rewrite = await findRewrite(remote, state, view, at);
  if (rewrite !== null) return rewrite;

  if (
    rejectedBy !== undefined &&
    (runId === null ? verdict?.state === 'not-done' : verdict?.state !== 'landed')
  ) {
    return {
      reason: `${rejectedBy} rejected the change`,
      note: REJECTED,
      isRedone: false,
      isRewrite: false,
    };
  }
  const hasNoWork = runId === null && verdict?.commit === null;
  if (pushed !== null && hasNoWork && pushed !== lastSeen(state, branch)) {
    return {
      reason: `the branch ${branch} has commits again`,
      note: '',
      isRedone: false,
      isRewrite: false,
    };
  }

  if (view === null) return null;
  const mayPush = view.run.landed > 0 && view.run.tip !== pushed && !remote.isLocal;
  return (
    (await findPointlessMerge(remote, state, view, at)) ??
    (mayPush ? findRemovedBase(remote, state, view, { base: await fetchBase(), pushed }) : null)
  );
}

/** Returns a `Discard` if commits that the branch had are gone from it, and otherwise null. */
async function findRewrite(
  remote: Remote,
  state: TaskState,
  view: RunView | null,
  { branch, pushed }: { readonly branch: string; readonly pushed: string | null },
): Promise<Discard | null> {
  const seen = lastSeen(state, branch);
  const pushing = state.seen?.branch === branch ? state.seen.pushing : undefined;
  // An interrupted push counts as done unless the remote is unchanged and git did not record it.
  const isRecorded = pushing !== undefined && (await remote.tracked(branch)) === pushing;
  const latest = pushing !== undefined && (isRecorded || pushed !== seen) ? pushing : seen;
  if (latest === null || (pushed !== null && (await remote.contains(pushed, latest)))) return null;

  const isPushUnconfirmed = latest === pushing && !isRecorded;
  if (
    isPushUnconfirmed &&
    pushed !== null &&
    (seen === null || (await remote.contains(pushed, seen)))
  ) {
    // Either the push never arrived, or a person has replaced it since.
    const reason = `a push to ${branch} was interrupted, and the branch has changed since`;
    return { reason, note: '', isRedone: false, isRewrite: true, isUndecided: true };
  }

  if (pushed === null) {
    const reason = `the branch ${branch} was deleted`;
    return {
      reason,
      note: 'The earlier work on this task was deleted on purpose.',
      isRedone: false,
      isRewrite: true,
    };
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

/**
 * Returns a `Discard` if the run is stuck on a merge that the remote branch has made pointless: a
 * merge of people's own commits, or any merge after which they have pushed. The branch is then
 * taken as it is, and is checked before its pull request is merged.
 */
async function findPointlessMerge(
  remote: Remote,
  state: TaskState,
  view: RunView,
  { branch, pushed }: { readonly branch: string; readonly pushed: string | null },
): Promise<Discard | null> {
  const { merge, state: taskState } = view.tasks.at(-1)!;
  if (merge === undefined || pushed === null || taskState === READY || isInterrupted(view)) {
    return null;
  }
  if (!merge.id.startsWith(PUSHED_MERGE) && pushed === lastSeen(state, branch)) return null;
  if (await hasUnpushedWork(remote, { ...state, verdict: null }, view, pushed)) return null;
  return {
    reason: `people have continued the branch ${branch}`,
    note: '',
    isRedone: false,
    isRewrite: false,
  };
}

/**
 * Returns a `Discard` if pushing the run's branch would bring in commits of a base that the current
 * base lacks.
 */
async function findRemovedBase(
  remote: Remote,
  state: TaskState,
  view: RunView,
  { base, pushed }: { readonly base: Tip; readonly pushed: string | null },
): Promise<Discard | null> {
  for (const { branch, commit } of state.bases ?? []) {
    if (await remote.contains(base.commit, commit)) continue;
    if (
      !(await remote.contains(view.run.tip, commit)) ||
      (pushed !== null && (await remote.contains(pushed, commit)))
    ) {
      continue;
    }
    return {
      reason:
        branch === base.branch
          ? `the base ${branch} was rewritten`
          : `the base is now ${base.branch}`,
      note: '',
      isRedone: await hasUnpushedWork(remote, state, view, pushed),
      isRewrite: false,
    };
  }
  return null;
}

/**
 * The state of a task whose run is discarded. Unless the work is redone, its verdict describes the
 * remote branch as it is. `hasWork` is false if that branch is missing or has nothing but the base.
 */
export function afterDiscard(
  state: TaskState,
  discard: Discard,
  {
    branch,
    pushed,
    hasWork,
  }: { readonly branch: string; readonly pushed: string | null; readonly hasWork: boolean },
): TaskState {
  const { note, isRedone, isRewrite } = discard;
  const { pushed: own, summary: before, ...fresh } = withNewRun(state, null);
  const commit = hasWork ? pushed : null;
  const isOwn = own?.branch === branch && own.commit === commit;
  const description = before?.description.startsWith(REWRITTEN)
    ? before.description
    : `${REWRITTEN}\n\n${before?.description ?? ''}`;
  const summary = isRewrite
    ? { description, completion: 'rewritten by a person', confirmed: false }
    : before;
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
    ...remainingState(state.verdict, commit, discard),
    commit,
  };
  return { ...next, verdict };
}

/**
 * Adds a commit of a base that the task's work now contains. Earlier ones that it does not contain
 * are kept.
 */
export async function withBase(remote: Remote, state: TaskState, base: Tip): Promise<TaskState> {
  const bases: Tip[] = [];
  for (const earlier of state.bases ?? []) {
    if (!(await remote.contains(base.commit, earlier.commit))) bases.push(earlier);
  }
  return { ...state, bases: [...bases, base] };
}

/**
 * Derives `bases` for a task whose branch has commits although its state has none, as when it
 * adopts a branch.
 */
export async function withDerivedBases(
  remote: Remote,
  state: TaskState,
  view: RunView | null,
  pushed: string,
  base: Tip,
): Promise<TaskState> {
  const commits = [
    ...basesInRun(state, view, UPDATE_MERGE),
    await remote.mergeBase(pushed, base.commit),
  ];
  let next: TaskState = { ...state, bases: [] };
  for (const commit of commits) {
    if (commit !== null) next = await withBase(remote, next, { ...base, commit });
  }
  return next;
}

/** After a rewrite, a question or a request that was not fulfilled still needs a person. */
function remainingState(
  before: CodingVerdict | null,
  commit: string | null,
  { reason, isRewrite, isUndecided }: Discard,
): Pick<CodingVerdict, 'state' | 'message'> {
  if (commit === null) {
    return { state: 'not-done', message: `${reason}, and no work on the task remains` };
  }
  if (isUndecided === true) {
    return { state: 'not-done', message: `${reason}, so the latest change was discarded` };
  }
  if (!isRewrite || before === null || before.state === 'landed') {
    return { state: 'landed', message: '' };
  }
  if (before.state === 'needs-input') return { state: 'needs-input', message: before.message };
  return { state: 'not-done', message: `${reason}, so the unfinished change was discarded` };
}

/**
 * Whether an agent was working, or had finished, on something that `head` does not contain. Merges
 * do not count.
 */
async function hasUnpushedWork(
  remote: Remote,
  state: TaskState,
  view: RunView | null,
  head: string | null,
): Promise<boolean> {
  if (state.verdict !== null && state.verdict.state !== 'landed') return false;
  const isMerging =
    state.merging !== undefined || (state.mergesInto !== undefined && state.recent.length === 0);
  if (view === null) return state.verdict === null && !isMerging;
  for (const { merge, state: taskState, commit, attempts, messages = [] } of view.tasks) {
    const isPlaceholder =
      state.mergesInto !== undefined && attempts.length === 0 && messages.length === 0;
    if (merge !== undefined || isPlaceholder) continue;
    if (taskState !== READY || head === null || !(await remote.contains(head, commit!))) {
      return true;
    }
  }
  return false;
}
