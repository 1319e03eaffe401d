/**
 * Decides which session of its run a coding task needs next: a start, a resume, a merge or a reply.
 * `pushed` is the newest commit of the request's `branch` on the remote, or null.
 */
import { randomUUID } from 'node:crypto';
import { NonRetryableError } from '../../features/fleet/engine/index.ts';
import {
  dismissedTasks,
  isPerson,
  type LiveRun,
  type MergeOptions,
  type RunView,
  usageLimitWait,
} from '../../features/runs/index.ts';
import { attachmentsDirectory } from './attachments.ts';
import { withBase } from './branch-history.ts';
import { findInherited } from './decisions.ts';
import { isUnchecked, PUSHED_MERGE, UPDATE_MERGE } from './push.ts';
import { restoreReproductionFiles, workToContinue } from './stored-work.ts';
import type { CurrentRun, Note, TaskCall } from './task-call.ts';
import { runTaskId, type TaskState, taskText, withNewRun } from './task-state.ts';
import { hasWorkLeft, isInterrupted } from './verdict.ts';
import { orFail, orRetry } from './workplace.ts';

const MERGES_KEPT = 16;

export interface RunSession {
  /**
   * Starts it under these cost limits. Resolves with null if there turns out to be nothing to do.
   */
  start(limits: {
    readonly costMax: number;
    readonly costDayMax: number | null;
    readonly costDayFrom: 'skein.yaml';
    readonly shownCostMax?: number;
  }): Promise<LiveRun | null>;
  /** True if it begins with a git merge, which costs nothing. */
  readonly isMerge?: boolean;
}

/**
 * Returns the next session that the call needs, or null if there is none. Without a run on this
 * machine, `restart` decides. A dismissed task gets a session only for a person's reply. Otherwise
 * the first of these that applies:
 * 1. Continue an interrupted run.
 * 2. Merge what others pushed to the branch.
 * 3. Merge the base branch, if the call asks for an `update`.
 * 4. Send the reply.
 */
export async function nextSession(
  call: TaskCall,
  currentRun: CurrentRun | null,
  pushed: string | null,
): Promise<RunSession | null> {
  // The work that was found on the branch may already answer this call, which the caller decides.
  if (currentRun === null) {
    return call.state.recovered?.message === call.ctx.message.id ? null : restart(call, pushed);
  }

  const { reply } = call.request;
  const { awaitsBudget, merges } = call.state;
  const { id } = call.ctx.message;
  const mustSend = hasUnsentReply(call);
  const { run, view } = currentRun;
  // A crash may have come between the start of the run and the copying of its tests.
  if (call.state.verdict === null) {
    await restoreReproductionFiles(call.workplace.places, call.state, run);
  }

  const send: RunSession = {
    start: async (limits) => {
      await call.save({ ...call.state, merging: undefined });
      const options = { ...limits, id, by: reply!.by, edits: false };
      const replied = await call.runs.reply(run, view.tasks[0]!.spec.id, reply!.text, options);
      return (await call.unwrapOrRetry(run, replied)).resumed;
    },
  };
  if (await isDismissed(call, view)) {
    return mustSend && (call.request.isSupervised !== true || isPerson(reply!.by)) ? send : null;
  }

  const unchanged = { agentsMax: null, attemptsMax: null, wallTimeMs: null };
  const resume: RunSession = {
    start: async (limits) => orRetry(await call.runs.resume(run, { ...unchanged, ...limits })),
  };

  const isStopped =
    isInterrupted(view) ||
    (awaitsBudget === true && hasWorkLeft(view)) ||
    usageLimitWait(view, Date.now()) !== null;
  const awaitsMerge = awaitsItsMerge(call, view);
  if (isStopped && !awaitsMerge) return mustSend ? send : resume;

  const { remote } = call.workplace;
  const { tip, landed: readyCount } = view.run;
  const isDone =
    awaitsMerge ||
    (call.request.isSupervised === true && (readyCount > 0 || call.state.isContinued === true));
  if (
    pushed !== null &&
    !merges.includes(PUSHED_MERGE + pushed) &&
    !(await remote.contains(tip, pushed))
  ) {
    return {
      isMerge: true,
      start: (limits) =>
        requestMerge(call, run, pushed, { ...limits, id: PUSHED_MERGE + pushed, isDone }),
    };
  }

  if (wantsUpdate(call) && !merges.includes(UPDATE_MERGE + id)) {
    const base = await call.base();
    // People's commits are checked against the base even if it has not moved.
    const isForced =
      isUnchecked(call.state, view) ||
      (isDone && pushed !== null && !(await remote.contains(tip, pushed)));
    const start: RunSession['start'] = async (limits) => {
      await call.save(await withBase(remote, call.state, base));
      return requestMerge(call, run, base.commit, {
        ...limits,
        id: UPDATE_MERGE + id,
        isDone,
        isForced,
      });
    };
    if (isForced || !(await remote.contains(tip, base.commit))) return { isMerge: true, start };
  }

  return mustSend ? send : null;
}

export async function isDismissed(call: TaskCall, view: RunView): Promise<boolean> {
  return (await dismissedTasks(call.runs.repository, view)).size > 0;
}

/**
 * Whether the run exists only for a merge that was not requested yet. Its task became ready in an
 * earlier run, so no agent starts.
 */
export function awaitsItsMerge(call: TaskCall, { tasks: [first] }: RunView): boolean {
  const isUntouched =
    first!.attempts.length === 0 && first!.merge === undefined && first!.messages === undefined;
  return call.state.mergesInto !== undefined && isUntouched;
}

/**
 * A supervised update lapses if the branch is rewritten during the call, because it was requested
 * for the earlier branch and base.
 */
function wantsUpdate(call: TaskCall): boolean {
  const { update, isSupervised } = call.request;
  return (
    update === true && (isSupervised !== true || call.state.rewrittenIn !== call.ctx.message.id)
  );
}

function hasUnsentReply(call: TaskCall): boolean {
  const { earlier, recent } = call.state;
  return (
    call.request.reply !== undefined &&
    [...earlier, ...recent].every(({ id }) => id !== call.ctx.message.id)
  );
}

/**
 * For a task that has no run on this machine. Returns a session that starts a new run, or null if
 * the stored verdict still answers the call.
 */
async function restart(call: TaskCall, pushed: string | null): Promise<RunSession | null> {
  const { approve, branch, isSupervised } = call.request;
  const { task, title } = call.callRecord().terms;
  const { verdict, recent, merging } = call.state;
  const { remote } = call.workplace;
  const commit = verdict?.commit ?? null;
  // The work that became ready earlier is not on the remote branch, so it has to be done again.
  const isWorkMissing =
    branch !== undefined &&
    commit !== null &&
    (pushed === null || !(await remote.contains(pushed, commit)));
  // The held change is gone with its run, so an approval needs a new run too.
  const isApproved =
    approve !== undefined && verdict?.heldChange?.startsWith(approve.change) === true;
  const needsRun = hasUnsentReply(call) || isWorkMissing || isApproved;

  if (verdict !== null && !needsRun) {
    const isOutdated = async (): Promise<boolean> =>
      (verdict.isUnchecked ?? verdict.hasPushes) === true ||
      !(await remote.contains(commit!, (await call.base()).commit));
    // Nobody else has pushed, and no requested update is due.
    const isCurrent =
      (pushed ?? commit) === commit &&
      !(wantsUpdate(call) && commit !== null && (await isOutdated()));
    const mayMerge =
      verdict.state === 'landed' ||
      (verdict.state === 'needs-input' && isSupervised === true && commit !== null);
    if (isCurrent || !mayMerge) return null;
  }

  if (title === undefined) {
    throw new NonRetryableError(`task ${task} has no run here, and starting one needs a title`);
  }
  // If the ready work only needs other commits merged into it, the new run starts from its commit
  // (`mergesInto`). Without a verdict, the lost run may itself have been such a merge run, whose
  // `mergesInto` still holds if no conversation took place in it.
  const readyCommit =
    verdict === null
      ? (merging ?? (recent.length === 0 ? call.state.mergesInto : undefined))
      : commit!;
  const mergesInto = needsRun || pushed === null ? undefined : readyCommit;
  const notes =
    call.state.noted.length > 0 || call.state.running > 0
      ? [{ note: 'the task starts again, because its run is not on this machine' }]
      : [];
  const state = { ...withNewRun(call.state, randomUUID()), mergesInto };
  return {
    isMerge: mergesInto !== undefined,
    start: (limits) => startRun(call, title, state, notes, pushed, limits.costMax),
  };
}

/**
 * Starts a new run with the state `fresh`. The run starts from the first of these that exists:
 * `mergesInto`, unmerged work on the request's branch, and the base branch.
 */
async function startRun(
  call: TaskCall,
  title: string,
  fresh: TaskState,
  notes: readonly Note[],
  pushed: string | null,
  costMax: number,
): Promise<LiveRun> {
  const { reply } = call.request;
  const { task, attributes = {}, text: instructions = '' } = call.callRecord().terms;
  const { conversation, runId, mergesInto } = fresh;
  const { remote, places } = call.workplace;

  const base = await call.base();
  const from =
    mergesInto ?? (pushed === null || (await remote.contains(base.commit, pushed)) ? null : pushed);
  const isForeign = from !== null && from !== fresh.pushed?.commit;
  const state: TaskState = {
    ...(from === null ? await withBase(remote, fresh, base) : fresh),
    ...(isForeign ? { hasPushes: true } : {}),
    earlier: hasUnsentReply(call)
      ? [...fresh.earlier, { id: call.ctx.message.id, ...reply! }]
      : fresh.earlier,
    call: call.callRecord(),
    settings: call.workplace.settings?.versions,
    isContinued: from !== null,
    work: from === null ? undefined : workToContinue(fresh),
    startsUnchecked:
      isForeign || (from !== null && (fresh.pushed!.isUnchecked ?? fresh.hasPushes === true)),
  };

  const text = taskText(instructions, state);
  // People's commits may have broken a check. That must not keep the agent from repairing it;
  // `update` judges the result.
  const allowed =
    state.startsUnchecked === true
      ? { allow: [...(attributes.allow ?? []), 'unusable-check'] }
      : {};
  const inherited = await findInherited(call, state, from ?? base.commit);
  const id = runTaskId(task) === null ? {} : { id: task };

  const hasCommittedWork = from !== null && fresh.pushed !== undefined;
  const isFollowUp = hasCommittedWork && mergesInto === undefined && state.earlier.length > 0;
  const isLaterRound = isFollowUp || mergesInto !== undefined || state.work !== undefined;
  const forkPoint = isLaterRound ? await remote.mergeBase(from!, base.commit) : null;
  const continues =
    forkPoint === null ? undefined : { ...state.work?.earlier, commit: from!, base: forkPoint };
  const lastReply = state.earlier.findLast((remark) => remark.id !== undefined);
  const hasReply = lastReply !== undefined && isPerson(lastReply.by);

  const tasks = [
    {
      ...id,
      title,
      text,
      attributes: { ...attributes, ...allowed },
      inherited,
      isFollowUp,
      hasReply,
      continues,
    },
  ];
  const start = {
    base: { ...base, commit: from ?? base.commit },
    attachments: attachmentsDirectory(places, conversation),
  };
  const prepared = orFail(
    await call.runs.prepare({
      ...(await call.runRequest()),
      ...start,
      tasks,
      costMax,
      costDayFrom: 'skein.yaml',
      rerun: true,
    }),
  );
  if (prepared.refusal !== undefined) orFail({ ok: false, problem: prepared.refusal });

  await call.save(state, notes);
  call.signal.throwIfAborted();
  const kept = call.workplace.supervisor === undefined ? {} : { keepsDecisions: true as const };
  const live = orRetry(
    await call.runs.start(prepared, {
      caller: {
        agent: call.workplace.name,
        task,
        conversation,
        id: runId!,
        ...call.cluster,
        ...kept,
      },
    }),
  );

  // A run that exists only for a merge stops after the baseline checks. The next session performs
  // the merge.
  if (mergesInto !== undefined) live.drain();
  await restoreReproductionFiles(places, state, live.run).catch(async (error: unknown) => {
    live.kill();
    await live.ended;
    throw error;
  });
  return live;
}

async function requestMerge(
  call: TaskCall,
  run: string,
  commit: string,
  options: MergeOptions & { readonly id: string },
): Promise<LiveRun | null> {
  const { verdict, merging } = call.state;
  const isSettled =
    verdict?.state === 'landed' || (verdict?.state === 'needs-input' && options.isDone === true);
  await call.save({
    ...call.state,
    merging: isSettled ? (verdict.commit ?? undefined) : merging,
    ...(options.id.startsWith(PUSHED_MERGE) && { hasPushes: true }),
  });

  const { resumed } = await call.unwrapOrRetry(
    run,
    await call.runs.merge(run, commit, { ...options, by: call.workplace.name }),
  );
  // If the process crashes before this is stored, the merge is requested again, and the run
  // recognizes the duplicate by its id.
  const state = { ...call.state, merges: [...call.state.merges, options.id].slice(-MERGES_KEPT) };
  if (resumed === null) await call.save(state);
  // Saved by `followSession`, which must attach to the session without delay.
  else call.state = state;
  return resumed;
}
