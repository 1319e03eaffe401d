/**
 * Keeps a coding task in step with its remote branch, and builds the call's result, its "verdict".
 * `pushed` is the newest commit of the request's `branch` on the remote, or null.
 */
import { NonRetryableError } from '../../features/fleet/engine/index.ts';
import { DISMISSED } from '../../core/structures/plain-names.ts';
import { readyRounds, selectTasks } from '../../features/runs/index.ts';
import {
  afterDiscard,
  type Discard,
  findDiscard,
  lastSeen,
  withBase,
  withDerivedBases,
} from './branch-history.ts';
import { hasOutdatedChecks } from './changed-settings.ts';
import type { CodingVerdict } from './contract.ts';
import { findInheritedTips, findUnrecordedWork } from './foreign-commits.ts';
import { isUnchecked, pushRebased, pushWork } from './push.ts';
import { afterRebase, findUnstoredRebase } from './rebase.ts';
import type { Tip } from './remote.ts';
import { awaitsItsMerge, isDismissed } from './sessions.ts';
import { diffForReview, readChange } from './stored-change.ts';
import { collectWork } from './stored-work.ts';
import type { CurrentRun, TaskCall } from './task-call.ts';
import { runTaskId, type Summary, summaryOf, totalCost } from './task-state.ts';
import { formatDollars, buildVerdict } from './verdict.ts';
import { orFail } from './workplace.ts';

const RECOVERY: Discard = {
  reason: 'the branch has later work on the task than the stored state',
  note: '',
  isRedone: false,
  isRewrite: false,
};
const RECOVERED: Summary = {
  description:
    'Skein has no record of the latest work on this branch. The commit messages describe it.',
  completion: 'found on the branch',
  confirmed: false,
};

/**
 * Returns the task's run and the newest commit of its branch. First discards the run if it has
 * commits that people have removed from the remote, or if the call asks for that.
 */
export async function followRemote(
  call: TaskCall,
): Promise<{ currentRun: CurrentRun | null; pushed: string | null }> {
  const { branch } = call.request;
  const { remote } = call.workplace;
  const currentRun = await call.findCurrentRun();
  const pushed = await call.remoteTip();
  if (branch === undefined) {
    if (call.request.discard !== undefined) {
      throw new NonRetryableError('"discard" needs a "branch", which has the work to keep');
    }
    return { currentRun, pushed };
  }

  const rebased = await findUnstoredRebase(remote, call.state, branch, pushed);
  if (rebased !== null) {
    await call.save(afterRebase(call.state, branch, rebased));
    return followRemote(call);
  }

  if (call.state.bases === undefined && pushed !== null) {
    await call.save(
      await withDerivedBases(
        remote,
        call.state,
        currentRun?.view ?? null,
        pushed,
        await remote.base(call.signal),
      ),
    );
  }

  const found = await findDiscard(
    remote,
    call.state,
    currentRun?.view ?? null,
    { branch, pushed },
    {
      rejectedBy: call.request.discard?.by,
      fetchBase: () => call.base(),
    },
  );
  const seen = lastSeen(call.state, branch);
  if (found === null && pushed === seen) {
    return {
      currentRun,
      pushed:
        currentRun === null && pushed !== null
          ? await rebaseWithoutRun(call, branch, pushed)
          : pushed,
    };
  }

  // People may have brought the branch up to date themselves.
  const base = pushed === null ? null : await call.base();
  const forkPoint = base === null ? null : await remote.mergeBase(pushed!, base.commit);
  let state =
    forkPoint === null
      ? call.state
      : await withBase(remote, call.state, { ...base!, commit: forkPoint });

  let until: number | null = null;
  if (pushed !== null && base !== null && pushed !== seen) {
    const { bases = [] } = state;
    const inherited =
      seen === null
        ? []
        : await findInheritedTips(remote, { seen, pushed, base, bases }, call.signal);
    state = { ...state, bases: [...bases, ...inherited] };
    until = await findWorkToRecover(call, currentRun, pushed, [base, ...bases, ...inherited]);
    if (until !== null && found?.isRewrite === true && !isRebasedLater(call, until)) until = null;
  }

  const discard = until === null ? found : RECOVERY;
  if (until !== null) state = { ...state, summary: RECOVERED };
  if (discard === null) {
    await call.save({ ...state, seen: { branch, commit: pushed } });
    return { currentRun, pushed };
  }

  const after = afterDiscard(state, discard, {
    branch,
    pushed,
    hasWork: pushed !== null && forkPoint !== pushed,
  });
  const { id: message } = call.ctx.message;
  const recovered = until === null ? {} : { recovered: { message, until } };
  await call.save({ ...after, ...(discard.isRewrite && { rewrittenIn: message }), ...recovered }, [
    {
      note: `the run is discarded, because ${discard.reason}${discard.isRedone ? '; its latest work is done again' : ''}`,
    },
  ]);
  return { currentRun: await call.findCurrentRun(), pushed };
}

/**
 * Carries out an update that has nothing to merge, and so starts no run. Returns the newest commit
 * of the branch.
 */
async function rebaseWithoutRun(call: TaskCall, branch: string, pushed: string): Promise<string> {
  const { rebase, update } = call.request;
  if (rebase !== true || update !== true || call.state.verdict?.commit !== pushed) return pushed;
  const isCurrent = await call.workplace.remote.contains(pushed, (await call.base()).commit);
  return isCurrent ? ((await pushRebased(call, pushed, branch, pushed)) ?? pushed) : pushed;
}

/**
 * Whether a rewritten branch has work from after the stored state. Skein has then rebased it, and
 * the state was restored.
 */
function isRebasedLater({ request, state }: TaskCall, workedAt: number): boolean {
  return (
    request.rebase === true &&
    state.seen?.pushing === undefined &&
    workedAt > (state.call?.at ?? Infinity)
  );
}

/**
 * The time of the task's own work on the branch that its state does not know, or null. No agent is
 * paid to do it again.
 */
async function findWorkToRecover(
  { state, request, workplace }: TaskCall,
  currentRun: CurrentRun | null,
  pushed: string,
  bases: readonly Tip[],
): Promise<number | null> {
  const { supervisor, remote } = workplace;
  if (supervisor === undefined) return null;
  const { seen, pushed: own, verdict, call: lastCall } = state;
  const known = [
    seen?.commit,
    seen?.pushing,
    own?.commit,
    verdict?.commit,
    currentRun?.view.run.tip,
  ].flatMap((one) => one ?? []);
  const id = runTaskId(request.task);
  // A reply to ready work becomes a task with an id such as `ticket-1.2`.
  const isOwn = (task: string): boolean => id === null || task.split('.', 1)[0] === id;
  const until = await findUnrecordedWork(
    remote,
    pushed,
    [...known, ...bases.map(({ commit }) => commit)],
    isOwn,
  );
  if (until === null) return null;
  // An older commit is one that a person has put back. Commit times have whole seconds.
  return (
    lastCall === undefined ? await supervisor.adoptsBranch(request) : until + 1000 > lastCall.at
  )
    ? until
    : null;
}

/** Adds what is known of the remote branch to a verdict. */
export function withBranch(call: TaskCall, verdict: CodingVerdict): CodingVerdict {
  const { branch } = call.request;
  const { bases = [], recovered } = call.state;
  const recovery =
    recovered?.message === call.ctx.message.id ? { recoveredUntil: recovered.until } : {};
  return branch === undefined
    ? verdict
    : { ...verdict, branchHead: lastSeen(call.state, branch), bases, ...recovery };
}

/** Pushes the ready work if the call names a branch, then stores and returns the verdict. */
export async function pushAndStoreVerdict(
  call: TaskCall,
  { run, view, version }: CurrentRun,
  pushed: string | null,
): Promise<CodingVerdict> {
  const { branch } = call.request;
  const { tip, landed: readyCount } = view.run;
  const { summary, isContinued } = call.state;
  // A run that has only merged says nothing about the work, which an earlier run did.
  const isOnlyMerged = isContinued === true && readyRounds(view.tasks).length === 0;
  const built = buildVerdict(view, (await call.runRequest()).costMax, call.state);
  const isSetAside = await isDismissed(call, view);
  const outcome = {
    ...built,
    ...(isOnlyMerged && summary),
    ...(built.decisionRecord && { decisionRecord: built.decisionRecord }),
    ...(awaitsItsMerge(call, view) && { state: 'landed' as const, message: '' }),
    ...(isSetAside && { state: 'not-done' as const, message: DISMISSED, heldChange: null }),
  };
  const work = await collectWork(call.workplace.places, call.state, view);

  let commit = readyCount > 0 || isContinued === true ? tip : null;
  const { isBranchDeliverable } = await selectTasks(call.runs.repository, view, {
    named: [],
    destination: pushed ?? undefined,
  });
  if (branch !== undefined && (isSetAside || !isBranchDeliverable)) {
    // A person has dismissed the work, or has sent it back before it was pushed.
    commit = commit === null ? null : (call.state.pushed?.commit ?? null);
  } else if (
    branch !== undefined &&
    commit !== null &&
    pushed !== null &&
    !(await call.workplace.remote.contains(tip, pushed))
  ) {
    // Others have pushed commits that the run has not merged yet, so push nothing and report the
    // commit that was last pushed. The verdict says why the merge is not ready.
    commit = call.state.pushed?.commit ?? null;
    if (outcome.state === 'landed') {
      throw new NonRetryableError(`run ${run} could not merge ${pushed} from ${branch}`);
    }
  } else if (branch !== undefined && commit !== null) {
    const { rebase, update } = call.request;
    const mayRebase =
      rebase === true &&
      (outcome.state === 'landed' || (outcome.state === 'needs-input' && update === true));
    // A rebase gives up the run, so after a crash only the state describes the work.
    if (mayRebase && call.state.verdict?.version !== version) {
      await call.save({ ...call.state, summary: summaryOf(outcome), work, verdict: null });
    }
    commit = await pushWork(call, { view, branch, pushed, mayRebase });
  }

  const isRebased = call.state.runId === null;
  const cost = totalCost(call.state);
  const before = call.state.verdict;
  const isUnchanged = before?.version === version && before.commit === commit;
  const change = isUnchanged ? call.state.change : await readChange(call.runs.repository, view);
  const verdict = withBranch(call, {
    ...outcome,
    ...(call.state.hasPushes === true && { hasPushes: true, isUnchecked: false }),
    ...((isUnchecked(call.state, view) || hasOutdatedChecks(call)) && { isUnchecked: true }),
    ...(outcome.state === 'held' && change !== undefined && { heldDiff: diffForReview(change) }),
    commit,
    costUsd: cost / 1e6,
    version,
    ...(isRebased && { run: '', version: '' }),
  });
  if (isUnchanged) return verdict;

  // A new verdict is noted in the fleet's ledger, with the Merkle root of the run's ledger.
  const { root, sound } = orFail(await call.runs.verify(run));
  const note = `run ${run}: ${verdict.state}${commit === null ? '' : ` at ${commit}`}, ${formatDollars(cost)} in all; its ledger ${sound ? 'has the root' : 'does not verify, with the root'} ${root}`;

  const kept = {
    awaitsBudget: false,
    merging: undefined,
    summary: commit === null ? undefined : summaryOf({ ...outcome, ...(isOnlyMerged && summary) }),
    work: commit === null ? undefined : work,
    mergesInto: awaitsItsMerge(call, view) ? call.state.mergesInto : undefined,
  };
  await call.save({ ...call.state, ...kept, call: call.callRecord(), verdict, change }, [
    { note, run, verdict: verdict.state, commit, cost, root },
  ]);
  if (isRebased) await call.findCurrentRun(); // removes the run that was given up
  return verdict;
}
