/**
 * The durable steps of one call to a coding agent: an agent of a fleet that carries out a task by
 * driving a run in a local repository (the `Workplace`). The handler alternates `deliverStep` and
 * `workStep` until the call has a result, its "verdict".
 *
 * Each step inspects the run and the git remote to see what is left to do, so it can be repeated
 * after a failure at any point, also on another node. A plain error, as thrown by `orRetry`, is
 * retried with backoff. A `NonRetryableError`, as thrown by `orFail`, is not.
 *
 * A *session* is one stretch of a run, from its start or resumption until it stops. The stored flag
 * `awaitsBudget` tells the next step to resume a run that has stopped with work left, instead of
 * taking its outcome as the verdict. The *supervisor* is an optional caller that follows tickets,
 * such as `skein watch`. Costs are in millionths of a dollar, unless named `usd`.
 */
import { work } from '../../features/runs/contracts/index.ts';
import { NonRetryableError, withoutStaffText } from '../../features/fleet/engine/index.ts';
import { notionalPriceNotes } from '../../features/runs/plan/notional-prices.ts';
import { noteCall, updateCaller } from '../../features/runs/caller.ts';
import { Notifier } from '../../features/runs/delivery/notifications.ts';
import { type LiveRun, type RunView, usageLimitWait } from '../../features/runs/index.ts';
import { callHost } from '../../runtime/embedded/index.ts';
import { retireOutdatedRun } from './changed-settings.ts';
import type { CodingVerdict } from './contract.ts';
import { followRemote, pushAndStoreVerdict, withBranch } from './delivery.ts';
import { ProviderWait } from './provider-wait.ts';
import { nextSession } from './sessions.ts';
import type { CurrentRun, TaskCall } from './task-call.ts';
import {
  newState,
  spendBetween,
  storedDecisions,
  totalCost,
  withCost,
  withNewRun,
} from './task-state.ts';
import { formatDollars, emptyVerdict, hasWorkLeft, isInterrupted } from './verdict.ts';
import { orRetry } from './workplace.ts';

const KILL_MS = 3000;
/**
 * A session that has to wait longer than this for a usage limit is ended, so that other tasks can
 * use its slot and budget.
 */
const LIMIT_WAIT_MS_MAX = 30_000;
/**
 * The same for a provider's failure. With less time left, ending the session could interrupt its
 * next attempt.
 */
const PROVIDER_WAIT_MS_MAX = 2000;

/** What `workStep` has to reserve. */
type Due = { readonly usd: number } | { readonly isFree: true };
/** What the fleet's budgets have granted to a step. */
type Reservation = Awaited<ReturnType<TaskCall['meter']['reservation']>>;

/**
 * Returns the verdict if no work is due, after pushing the result if the request names a branch.
 * Otherwise returns the amount to reserve for `work`. Starts no agent.
 */
export function deliverStep(call: TaskCall): Promise<CodingVerdict | Due> {
  return call.step(async () => {
    const chars = call.request.reply?.text.length ?? 0;
    if (chars > work.REPLY_CHARS_MAX) {
      throw new NonRetryableError(
        `the reply has ${chars} characters; the limit is ${work.REPLY_CHARS_MAX}`,
      );
    }

    // `workStep` returns the time to sleep until.
    if ((await new ProviderWait(call).admit()) !== null) return { isFree: true };
    let { currentRun, pushed } = await followRemote(call);
    if (await retireOutdatedRun(call, currentRun)) {
      ({ currentRun, pushed } = await followRemote(call));
    }
    if (currentRun !== null && (await approveHeld(call, currentRun))) {
      ({ currentRun, pushed } = await followRemote(call));
    }

    const session = await nextSession(call, currentRun, pushed);
    if (session === null) {
      if (currentRun === null) return withBranch(call, call.state.verdict!);
      const verdict = await pushAndStoreVerdict(call, currentRun, pushed);
      if (verdict.isOverBudget !== true) return verdict;
      return {
        ...verdict,
        message: [verdict.message, ...notionalPriceNotes(currentRun.view.run.spec)].join('; '),
      };
    }

    if (session.isMerge === true) return { isFree: true };
    const { costMax, agents } = await call.runRequest();
    const requested = agents.map(({ name, spec }) => ({
      name,
      kind: 'preset' as const,
      argv: spec.split(' '),
    }));
    call.progress.expectAdmission(
      notionalPriceNotes(currentRun?.view.run.spec ?? { agents: requested }).join(''),
    );
    return { usd: Math.max(0, costMax - totalCost(call.state)) / 1e6 };
  });
}

/**
 * Runs one session of the run, spending at most what the step has reserved. Normally returns null.
 * If its agent is paused, or a budget's current window had too little left, returns the time at
 * which it can continue. With `isFree`, the step has reserved nothing: git merges and the checks
 * run, and an agent that this needs is left to the next step. Returns a verdict if the supervisor
 * no longer wants the work.
 */
export function workStep(call: TaskCall, isFree: boolean): Promise<number | CodingVerdict | null> {
  return call.step(async () => {
    const provider = new ProviderWait(call);
    const pausedUntil = await provider.admit();
    if (pausedUntil !== null) return pausedUntil;

    const reserved = await call.meter.reservation();
    const costBefore = totalCost(call.state);
    const { currentRun, pushed } = await followRemote(call);
    const session = await nextSession(call, currentRun, pushed);
    if (session === null || (isFree && session.isMerge !== true)) return null;

    // A restart, a halt or a budget may have delayed this step for long.
    const obstacle = isFree
      ? null
      : ((await call.workplace.supervisor?.findObstacle(call.request)) ?? null);
    if (obstacle !== null) {
      return {
        ...emptyVerdict(totalCost(call.state)),
        state: 'not-done',
        message: obstacle,
        isWithdrawn: true,
      };
    }

    const { costMax, costDayMax = null } = await call.runRequest();
    const grantedMax =
      reserved === null ? costMax : Math.min(costMax, costBefore + Math.round(reserved.usd * 1e6));
    const limits = sessionLimits(call, currentRun, { costMax, grantedMax, isFree });
    call.signal.throwIfAborted();

    // A free session stops as soon as it needs an agent. Say so beforehand, so that the next step
    // continues it after a crash too.
    if (isFree) await markToResume(call);
    const attachments = isFree ? [] : (call.request.attachments ?? []);
    if (currentRun !== null) markSupervised(call, currentRun.run);
    const ended = await call.workplace.withAttachments(
      call.state.conversation,
      attachments,
      call.signal,
      async () => {
        // Each session has the fleet's present daily budget, also if that has been removed since
        // the run started.
        const live = await session.start({ ...limits, costDayMax, costDayFrom: 'skein.yaml' });
        return live === null ? null : followSession(call, live, isFree, provider);
      },
    );
    if (ended === null) return null;

    const { view, drainedFor } = ended;
    // `mergesInto` means that the new run exists only for a merge, and `startRun` has stopped it on
    // purpose.
    if (currentRun === null && call.state.mergesInto !== undefined) return null;

    // A short pause may be over by the time that the session has ended.
    const limit = usageLimitWait(view, Date.now()) ?? drainedFor;
    if (limit !== null) {
      await markToResume(call);
      provider.report(view, limit);
      return limit.until;
    }

    if (isInterrupted(view)) {
      throw new Error(`run ${view.run.spec.run} was stopped: ${withoutStaffText(view.run.detail)}`);
    }
    return isFree ? null : pauseForBudget(call, view, reserved, costBefore);
  });
}

/**
 * Converts the task's cost limits to those of its run, by subtracting what its other runs have
 * cost. `costMax` is the configured limit, and `grantedMax` the part that is spent or reserved. A
 * free session may spend nothing more, but shows the configured limit.
 */
function sessionLimits(
  { state: stored }: TaskCall,
  currentRun: CurrentRun | null,
  {
    costMax,
    grantedMax,
    isFree,
  }: Readonly<{ costMax: number; grantedMax: number; isFree: boolean }>,
): { readonly costMax: number; readonly shownCostMax?: number } {
  // For a new run, all runs so far are other runs.
  const state = currentRun === null ? withNewRun(stored, '') : stored;
  const costOfOtherRuns = totalCost(state) - (state.counted[state.runId!]?.cost ?? 0);
  if (isFree) {
    return {
      costMax: currentRun?.view.run.spent ?? 0,
      shownCostMax: Math.max(0, costMax - costOfOtherRuns),
    };
  }
  return { costMax: Math.max(0, grantedMax - costOfOtherRuns) };
}

/**
 * Pauses a task whose session ran out of budget, and returns when the budget renews. Returns null
 * if waiting would not help.
 */
async function pauseForBudget(
  call: TaskCall,
  view: RunView,
  reserved: Reservation,
  costBefore: number,
): Promise<number | null> {
  const { reason } = view.run;
  // Waiting for the budget's next window helps in two cases: this session got something done, or
  // the next window can grant more than this one did. It cannot if this reservation was already the
  // whole budget (`isWhole`).
  const mayProgress =
    totalCost(call.state) > costBefore || (reason === 'budget' && reserved?.isWhole === false);
  const isOutOfBudget =
    (reason === 'budget' || reason === 'limit') && hasWorkLeft(view) && mayProgress;
  if (!isOutOfBudget || reserved?.renewsAt == null) return null;
  await markToResume(call);
  call.progress.report({ is: 'budget', detail: notionalPriceNotes(view.run.spec).join('') });
  return reserved.renewsAt;
}

async function markToResume(call: TaskCall): Promise<void> {
  await call.save({ ...call.state, awaitsBudget: true });
}

export function decisionsVerdict({ state }: TaskCall): CodingVerdict {
  return { ...emptyVerdict(0), readyDecisions: storedDecisions(state) };
}

/** After a cancellation, counts the cost that the stopped step could not report. */
export function settleStep(call: TaskCall): Promise<void> {
  return call.step(async () => {
    for (const { run, id } of call.workplace.runsForConversation(call.state.conversation)) {
      await call.readAndCount(run, id);
    }
  });
}

/**
 * Removes the task's runs and stored state. On request it also deletes the remote branch, unless
 * someone else has pushed to it.
 */
export function forgetStep(call: TaskCall): Promise<CodingVerdict> {
  return call.step(async () => {
    const { remote } = call.workplace;
    const { branch, deleteBranch } = call.request;
    const { pushed, conversation, runId, running } = call.state;

    const wantsDeletion = deleteBranch === true && pushed !== undefined && pushed.branch === branch;
    if (wantsDeletion && (await call.remoteTip()) === pushed.commit) {
      await remote.delete(branch, pushed.commit, call.signal);
    }
    for (const { run, id } of call.workplace.runsForConversation(conversation)) {
      await call.drop(run, id);
    }
    // A supervisor forgets every finished task, without a person's request.
    if (call.workplace.supervisor === undefined) {
      await call.workplace.removeProof(conversation, call.runs);
    }
    if (pushed !== undefined) await remote.untrack(pushed.branch);

    const last = runId === null ? call.state : withCost(call.state, runId, running);
    // The runs leave their records in this clone, which the other nodes cannot read.
    const keptDecisions =
      call.cluster === null || call.workplace.supervisor === undefined
        ? []
        : storedDecisions(call.state);
    const rest =
      keptDecisions.length === 0 ? null : { ...newState(call.ctx.message.id), keptDecisions };
    await call.meter.checkpoint(rest, spendBetween(call.state, last), [
      { note: 'the task was forgotten' },
    ]);
    return emptyVerdict(totalCost(last));
  });
}

/**
 * Counts the part of a lost run's cost that was not counted yet. A lost run is one that stayed on
 * another node when the task started again elsewhere. If the task was forgotten since,
 * `conversation` differs, and the cost is charged without changing the state.
 */
export async function countLostRunStep(call: TaskCall): Promise<CodingVerdict> {
  const { conversation, id, cost, counted } = call.request.lostRun!;
  const notes = [{ note: `a run that was left on another node has cost ${formatDollars(cost)}` }];
  if (conversation !== call.state.conversation) {
    await call.meter.checkpoint(call.ctx.state, { usd: Math.max(0, cost - counted) / 1e6 }, notes);
    return emptyVerdict(cost);
  }
  const state = withCost(call.state, id, cost);
  await call.save(
    { ...state, verdict: state.verdict && { ...state.verdict, costUsd: totalCost(state) / 1e6 } },
    notes,
  );
  return emptyVerdict(cost);
}

/**
 * Approves the held change if the call names it, and returns whether it did. The checks run again,
 * but no agent starts.
 */
async function approveHeld(call: TaskCall, { run, view }: CurrentRun): Promise<boolean> {
  const { approve } = call.request;
  const task = view.tasks.find(({ state }) => state === 'held');
  if (
    approve === undefined ||
    isInterrupted(view) ||
    task?.attempts.at(-1)!.change!.startsWith(approve.change) !== true
  ) {
    return false;
  }

  const { approval } = call.state;
  const { id: message } = call.ctx.message;
  // `step` counts the activities of the run's task. If it has advanced since this same message
  // approved the change, the change is held again for new reasons, which the approval does not
  // cover.
  if (approval?.message === message && approval.step !== task.step) return false;

  await call.save({
    ...call.state,
    approval: { message, step: task.step },
    verdict: null,
    change: undefined,
  });
  noteCall(call.workplace.places, run, message);
  const kill = (): unknown =>
    callHost(call.workplace.places.hostFile(run), { verb: 'kill' }, KILL_MS);
  orRetry(
    await call.stopOnAbort(
      kill,
      call.runs.review(run, { task: task.spec.id, decision: 'approve', ...approve }),
    ),
  );
  return true;
}

/** Nobody would resume a supervised run that a provider has stopped. */
function markSupervised({ workplace }: TaskCall, run: string): void {
  if (workplace.supervisor !== undefined) {
    updateCaller(workplace.places, run, { waitsForProvider: true });
  }
}

/**
 * Waits for the end of a session, and commits its costs and attempts as they occur. `drainedFor` is
 * the pause that ended it.
 */
async function followSession(
  call: TaskCall,
  live: LiveRun,
  awaitsBudget: boolean,
  provider: ProviderWait,
): Promise<{ readonly view: RunView; readonly drainedFor: ReturnType<typeof usageLimitWait> }> {
  const ended = call.stopOnAbort(() => live.kill(), live.ended);
  let recording = Promise.resolve();
  const record = (task: () => Promise<void>): void =>
    void (recording = recording.then(task).catch(() => live.kill()));
  record(async () => {
    markSupervised(call, live.run); // a new run is still at its baseline checks
    await call.save(
      { ...call.state, call: call.callRecord(), verdict: null, change: undefined, awaitsBudget },
      [{ note: `working in run ${live.run} of ${call.runs.repository}` }],
    );
    noteCall(call.workplace.places, live.run, call.ctx.message.id);
  });

  const target = process.env['SKEIN_NOTIFY'] ?? '';
  const notifier = target === '' ? null : new Notifier(call.runs.repository, live.run, target);
  let drainedFor: ReturnType<typeof usageLimitWait> = null;
  const unsubscribe = live.onChange((view) => {
    const limit = usageLimitWait(view, Date.now());
    const progress = provider.report(view, limit);
    call.progress.warnOnce(progress, Object.values(view.run.priceNotes ?? {}));
    const waitMsMax = progress.is === 'usage-limit' ? LIMIT_WAIT_MS_MAX : PROVIDER_WAIT_MS_MAX;
    if (limit !== null && limit.until - Date.now() > waitMsMax) {
      drainedFor = limit;
      live.drain();
    }
    notifier?.update(view);
    record(() => call.recordProgress(view, view.run.spent));
  });

  await ended.catch(() => {}).finally(unsubscribe);
  await recording;
  const view = await ended;
  await call.recordProgress(view, view.run.spent);

  notifier?.update(view);
  const failures = (await notifier?.close()) ?? [];

  // Record only the ids of memories and not their text, because a ledger cannot be erased.
  const { remembered = [], notes = [] } = view.memory ?? {};
  const lines = [
    ...remembered.map(({ id, author }) => `remembered ${id} by ${author}`),
    ...notes,
    ...failures,
  ];
  lines.push(...Object.values(view.run.priceNotes ?? {}));
  for (const { state, via } of notifier?.sent ?? []) {
    lines.push(`sent a ${state} notification by ${via}`);
  }
  await call.save(
    call.state,
    lines.map((note) => ({ note })),
  );
  return { view, drainedFor };
}
