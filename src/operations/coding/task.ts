/**
 * The durable steps of one call to a coding agent: an agent of a fleet that carries out a task by driving a run in a local
 * repository (the `Workplace`). The handler alternates `deliver` and `work` until the call has a result.
 *
 * Each step inspects the run and the git remote to see what is left to do, so it can be repeated after a failure at any point,
 * also on another node. A plain error, as thrown by `orRetry`, is retried with backoff. A `NonRetryableError`, as thrown by
 * `orFail`, is not.
 *
 * Terms in this file:
 * - A "verdict" is the call's result.
 * - `#state` is what the fleet stores for the task (see `task-state.ts`). Its `conversation` is the task's unique id.
 * - To "count" a cost is to charge it to the fleet's budget. `Meter.checkpoint` commits the state, the charge and ledger notes
 * together. Costs are in millionths of a USD, except in fields named `usd` or `costUsd`.
 * - A run's "caller" file links the run to this task.
 * - A parameter named `pushed` is the newest commit of the request's `branch` on the remote, or null.
 */
import { randomUUID } from 'node:crypto';
import { work } from '../../core/contracts/index.ts';
import { InvalidOptionError, type Json } from '../../core/kernel/index.ts';
import { fleetMemories } from '../../features/fleet/memory/context-methods.ts';
import { type AgentContext, type Meter, meters, NonRetryableError } from '../../features/flow/index.ts';
import { noteCall, readCaller, updateCaller } from '../../features/run/caller.ts';
import { learnPending } from '../../features/run/agents/context/learn-pending.ts';
import { Notifier } from '../../features/run/delivery/notifications.ts';
import { type LiveRun, type MergeOptions, type RunView, usageLimitWait } from '../../features/run/index.ts';
import type { Outcome } from '../../platform/index.ts';
import { callHost } from '../../runtime/embedded/index.ts';
import { type Runs, usingMemory } from '../repo/index.ts';
import { attachmentsDirectory } from './attachments.ts';
import { afterDiscard, findDiscard, lastSeen, withBase } from './branch-history.ts';
import type { CodingRequest, CodingVerdict } from './contract.ts';
import { fleetMemory } from './memory.ts';
import type { ProgressReporter } from './progress.ts';
import { isUnchecked, PUSHED_MERGE, pushWork, UPDATE_MERGE } from './push.ts';
import type { Tip } from './remote.ts';
import { diffForReview, readChange } from './stored-change.ts';
import {
  costSoFar,
  newState,
  collectRemarks,
  spendBetween,
  summaryOf,
  type TaskState,
  taskText,
  totalCost,
  withCost,
  withNewRun,
} from './task-state.ts';
import { attemptNotes, formatDollars, emptyVerdict, hasWorkLeft, isInterrupted, buildVerdict } from './verdict.ts';
import { orFail, orRetry, type Workplace } from './workplace.ts';

const MERGES_KEPT = 16;
const KILL_MS = 3000;
/** A session that has to wait longer than this for a usage limit is ended, so that other tasks can use its slot and budget. */
const LIMIT_WAIT_MS_MAX = 30_000;

/** The task's run on this machine: its number, its records, and a `version` that changes whenever the run does. */
interface CurrentRun {
  readonly run: string;
  readonly view: RunView;
  readonly version: string;
}

type Note = Readonly<Record<string, Json>>;
/** Starts a session of the run under these cost limits. Resolves with null if there turns out to be nothing to do. */
type Session = (limits: { readonly costMax: number; readonly costDayMax: number | null }) => Promise<LiveRun | null>;

export class CodingTask {
  readonly #openWorkplace: () => Promise<Workplace>;
  readonly #request: CodingRequest;
  readonly #ctx: AgentContext<null, never>;
  readonly #meter: Meter;
  readonly #progress: ProgressReporter;
  readonly #cluster: { readonly cluster: string } | null;
  #state: TaskState;
  #saving = Promise.resolve();
  // `#step` sets these three fields at the start of each step.
  #workplace!: Workplace;
  #runs!: Runs;
  #signal!: AbortSignal;

  constructor(
    open: () => Promise<Workplace>,
    request: CodingRequest,
    ctx: AgentContext<null, never>,
    progress: ProgressReporter,
  ) {
    [this.#openWorkplace, this.#request, this.#ctx, this.#meter] = [open, request, ctx, meters.get(ctx)!];
    this.#progress = progress;
    this.#state = (ctx.state as TaskState | null) ?? newState(ctx.message.id);
    const cluster = fleetMemories.get(ctx)?.cluster;
    this.#cluster = cluster === undefined ? null : { cluster };
  }

  /**
   * Returns the verdict if no work is due, after pushing the result if the request names a branch. Otherwise returns the amount
   * to reserve for `work`. Starts no agent.
   */
  deliver(): Promise<CodingVerdict | { readonly usd: number }> {
    return this.#step(async () => {
      const chars = this.#request.reply?.text.length ?? 0;
      if (chars > work.REPLY_CHARS_MAX)
        throw new NonRetryableError(`the reply has ${chars} characters; the limit is ${work.REPLY_CHARS_MAX}`);
      this.#progress.report({ is: 'working' });
      let { currentRun, pushed } = await this.#followRemote();
      if (currentRun !== null && (await this.#approve(currentRun))) ({ currentRun, pushed } = await this.#followRemote());
      if ((await this.#nextSession(currentRun, pushed)) === null)
        return currentRun === null ? this.#withBranch(this.#state.verdict!) : this.#pushAndStoreVerdict(currentRun, pushed);
      const { attachments } = this.#request;
      if (attachments !== undefined) await this.#workplace.attach(this.#state.conversation, attachments, this.#signal);
      const { costMax } = await this.#runRequest();
      this.#progress.expectAdmission();
      return { usd: Math.max(0, costMax - totalCost(this.#state)) / 1e6 };
    });
  }

  /**
   * Runs one session of the run, spending at most what the step has reserved. Normally returns null. If the session met a usage
   * limit, or a budget's current window had too little left, returns the time at which it can continue.
   */
  work(): Promise<number | null> {
    return this.#step(async () => {
      this.#progress.report({ is: 'working' });
      const [reserved, before] = [await this.#meter.reservation(), totalCost(this.#state)];
      const { currentRun, pushed } = await this.#followRemote();
      const session = await this.#nextSession(currentRun, pushed);
      if (session === null) return null;
      const { costMax, costDayMax = null } = await this.#runRequest();
      const taskMax = reserved === null ? costMax : Math.min(costMax, before + Math.round(reserved.usd * 1e6));
      // The run's cost limit is the task's limit minus what its other runs have cost. If a new run starts, that is all runs so
      // far.
      const state = currentRun === null ? withNewRun(this.#state, '') : this.#state;
      const costOfOtherRuns = totalCost(state) - (state.counted[state.runId!]?.cost ?? 0);
      this.#signal.throwIfAborted();
      const live = await session({ costMax: Math.max(0, taskMax - costOfOtherRuns), costDayMax });
      if (live === null) return null;
      const view = await this.#followSession(live);
      const { reason, detail } = view.run;
      // `mergesInto` means that the new run exists only for a merge, and `#start` has stopped it on purpose.
      if (currentRun === null && this.#state.mergesInto !== undefined) return null;
      const limit = usageLimitWait(view, Date.now());
      if (limit !== null) {
        await this.#save({ ...this.#state, awaitsBudget: true });
        this.#progress.report({ is: 'usage-limit', ...limit });
        return limit.until;
      }
      if (isInterrupted(view)) throw new Error(`run ${live.run} was stopped: ${detail}`);
      // Waiting for the budget's next window helps in two cases: this session got something done, or the next window can grant
      // more than this one did. It cannot if this reservation was already the whole budget (`isWhole`).
      const mayProgress = totalCost(this.#state) > before || (reason === 'budget' && reserved?.isWhole === false);
      const isOutOfBudget = (reason === 'budget' || reason === 'limit') && hasWorkLeft(view) && mayProgress;
      if (!isOutOfBudget || reserved?.renewsAt == null) return null;
      await this.#save({ ...this.#state, awaitsBudget: true });
      this.#progress.report({ is: 'budget' });
      return reserved.renewsAt;
    });
  }

  /** After a cancellation, counts the cost that the stopped step could not report. */
  settle(): Promise<void> {
    return this.#step(async () => {
      for (const { run, id } of this.#workplace.runsForConversation(this.#state.conversation)) await this.#readAndCount(run, id);
    });
  }

  /**
   * Removes the task's runs and stored state. On request it also deletes the remote branch, unless someone else has pushed to it.
   */
  forget(): Promise<CodingVerdict> {
    return this.#step(async () => {
      const { remote } = this.#workplace;
      const { branch, deleteBranch } = this.#request;
      const { pushed, conversation, runId, running } = this.#state;
      if (
        deleteBranch === true &&
        pushed !== undefined &&
        pushed.branch === branch &&
        (await this.#remoteTip()) === pushed.commit
      )
        await remote.delete(branch, pushed.commit, this.#signal);
      for (const { run, id } of this.#workplace.runsForConversation(conversation)) await this.#drop(run, id);
      if (pushed !== undefined) await remote.untrack(pushed.branch);
      await this.#workplace.attach(conversation, [], this.#signal);
      const last = runId === null ? this.#state : withCost(this.#state, runId, running);
      await this.#meter.checkpoint(null, spendBetween(this.#state, last), [{ note: 'the task was forgotten' }]);
      return emptyVerdict(totalCost(last));
    });
  }

  /**
   * Counts the part of a lost run's cost that was not counted yet. A lost run is one that stayed on another node when the task
   * started again elsewhere. If the task was forgotten since, `conversation` differs, and the cost is charged without changing
   * the state.
   */
  async countLostRun(): Promise<CodingVerdict> {
    const { conversation, id, cost, counted } = this.#request.lostRun!;
    const notes = [{ note: `a run that was left on another node has cost ${formatDollars(cost)}` }];
    if (conversation !== this.#state.conversation) {
      await this.#meter.checkpoint(this.#ctx.state, { usd: Math.max(0, cost - counted) / 1e6 }, notes);
      return emptyVerdict(cost);
    }
    const state = withCost(this.#state, id, cost);
    await this.#save({ ...state, verdict: state.verdict && { ...state.verdict, costUsd: totalCost(state) / 1e6 } }, notes);
    return emptyVerdict(cost);
  }

  /** Runs the body of a step, after any earlier step of the same task has ended. */
  async #step<T>(body: () => Promise<T>): Promise<T> {
    const { signal, runtime } = this.#ctx;
    if (!this.#meter.isReal)
      throw new NonRetryableError('a coding agent spends real money, so it does not run in a simulation or a fuzz test');
    const workplace = await this.#openWorkplace();
    return workplace.runExclusive(this.#request.task, runtime, (closed) => {
      [this.#workplace, this.#signal] = [workplace, AbortSignal.any([signal, closed])];
      this.#signal.throwIfAborted();
      const memory = fleetMemory(this.#ctx, this.#signal);
      this.#runs = memory === null ? workplace.runs : usingMemory(workplace.runs, memory);
      return body().catch((error: unknown) => {
        // These errors come from an invalid `request` option, so a retry would not help.
        const isFinal = error instanceof InvalidOptionError || (error instanceof TypeError && error.cause === undefined);
        throw isFinal ? new NonRetryableError(error.message, { cause: error }) : error;
      });
    });
  }

  /**
   * Returns the task's current run, or null if it is not on this machine. Also removes the task's runs here that a later run has
   * replaced or that never started.
   */
  async #findCurrentRun(): Promise<CurrentRun | null> {
    let currentRun: CurrentRun | null = null;
    for (const { run, id } of this.#workplace.runsForConversation(this.#state.conversation)) {
      const version = this.#workplace.runVersion(run);
      const view = id === this.#state.runId ? await this.#readAndCount(run, id) : null;
      if (view === null) await this.#drop(run, id);
      else currentRun = { run, view, version };
    }
    return currentRun;
  }

  /**
   * Reads the run with the number `run` and the unique id `id`, and counts its cost. Returns null if the run never got to store
   * its records.
   */
  async #readAndCount(run: string, id: string): Promise<RunView | null> {
    const read = await this.#runs.read(run);
    // The run never started: it has no records (`refused`), or a crash left its store without tables. In the second case its
    // caller file lists no `calls`.
    if (!read.ok && (read.problem.kind === 'refused' || readCaller(this.#workplace.places, run)?.calls === undefined))
      return null;
    const { view, state } = orFail(read);
    if (state === 'live') throw new Error(`run ${run} is running in another process`);
    if (id === this.#state.runId) await this.#recordProgress(view, costSoFar(view));
    else await this.#save(withCost(this.#state, id, costSoFar(view), view));
    // Store the memories that a crash, `skein approve` or `skein reject` left pending. Any that fail stay pending for the next
    // call.
    const memory = fleetMemory(this.#ctx, this.#signal);
    if (memory !== null) await learnPending(this.#workplace.places, run, memory).catch(() => {});
    return view;
  }

  async #drop(run: string, id: string): Promise<void> {
    await this.#readAndCount(run, id).catch((error: unknown) => {
      if (!(error instanceof NonRetryableError)) throw error; // a run that cannot be read can still be removed
    });
    await this.#workplace.drop(run, this.#runs);
  }

  /** The newest commit of the call's branch on the remote, or null. */
  async #remoteTip(): Promise<string | null> {
    const { branch } = this.#request;
    return branch === undefined ? null : this.#workplace.remote.pushed(branch, this.#signal);
  }

  /** Fetches the base of this task. */
  #base(): Promise<Tip> {
    return this.#workplace.remote.base(this.#signal, this.#request.base ?? this.#state.call?.terms.base);
  }

  #runRequest(): ReturnType<Workplace['request']> {
    return this.#workplace.request(this.#request.maxCostUsd ?? this.#state.call?.terms.maxCostUsd);
  }

  /**
   * Returns the task's run and the newest commit of its branch. First discards the run if it has commits that people have removed
   * from the remote, or if the call asks for that.
   */
  async #followRemote(): Promise<{ currentRun: CurrentRun | null; pushed: string | null }> {
    const { branch } = this.#request;
    const { remote } = this.#workplace;
    const [currentRun, pushed] = [await this.#findCurrentRun(), await this.#remoteTip()];
    if (branch === undefined) {
      if (this.#request.discard !== undefined)
        throw new NonRetryableError('"discard" needs a "branch", which has the work to keep');
      return { currentRun, pushed };
    }
    const discard = await findDiscard(
      remote,
      this.#state,
      currentRun?.view ?? null,
      { branch, pushed },
      {
        rejectedBy: this.#request.discard?.by,
        fetchBase: () => this.#base(),
      },
    );
    if (discard === null && pushed === lastSeen(this.#state, branch)) return { currentRun, pushed };
    // People may have brought the branch up to date themselves.
    const base = pushed === null ? null : await this.#base();
    const forkPoint = base === null ? null : await remote.mergeBase(pushed!, base.commit);
    const state = forkPoint === null ? this.#state : await withBase(remote, this.#state, { ...base!, commit: forkPoint });
    if (discard === null) {
      await this.#save({ ...state, seen: { branch, commit: pushed } });
      return { currentRun, pushed };
    }
    await this.#save(afterDiscard(state, discard, { branch, pushed, hasWork: pushed !== null && forkPoint !== pushed }), [
      { note: `the run is discarded, because ${discard.reason}${discard.isRedone ? '; its latest work is done again' : ''}` },
    ]);
    return { currentRun: await this.#findCurrentRun(), pushed };
  }

  /** Adds what is known of the remote branch to a verdict. */
  #withBranch(verdict: CodingVerdict): CodingVerdict {
    const [{ branch }, { bases = [] }] = [this.#request, this.#state];
    return branch === undefined ? verdict : { ...verdict, branchHead: lastSeen(this.#state, branch), bases };
  }

  /**
   * Returns the next session that the call needs, or null if there is none. Without a run on this machine, `#restart` decides.
   * Otherwise the first of these that applies:
   * 1. Continue an interrupted run.
   * 2. Merge what others pushed to the branch.
   * 3. Merge the base branch, if the call asks for an `update`.
   * 4. Send the reply.
   */
  async #nextSession(currentRun: CurrentRun | null, pushed: string | null): Promise<Session | null> {
    if (currentRun === null) return this.#restart(pushed);
    const { reply, update } = this.#request;
    const { awaitsBudget, merges } = this.#state;
    const { id } = this.#ctx.message;
    const hasUnsentReply = this.#hasUnsentReply();
    const { run, view } = currentRun;
    const send: Session = async (limits) => {
      const options = { ...limits, id, by: reply!.by, edits: false };
      const replied = await this.#runs.reply(run, view.tasks[0]!.spec.id, reply!.text, options);
      return (await this.#unwrapOrRetry(run, replied)).resumed;
    };
    const unchanged = { agentsMax: null, attemptsMax: null, wallTimeMs: null };
    const resume: Session = async (limits) => orRetry(await this.#runs.resume(run, { ...unchanged, ...limits }));
    const isStopped =
      isInterrupted(view) || (awaitsBudget === true && hasWorkLeft(view)) || usageLimitWait(view, Date.now()) !== null;
    const isDone = this.#awaitsItsMerge(view);
    if (isStopped && !isDone) return hasUnsentReply ? send : resume;
    const { remote } = this.#workplace;
    const { tip, landed } = view.run;
    const lacksPushes = pushed !== null && !(await remote.contains(tip, pushed));
    if (lacksPushes && !merges.includes(PUSHED_MERGE + pushed))
      return (limits) => this.#merge(run, pushed, { ...limits, id: PUSHED_MERGE + pushed, isDone });
    if (update === true && !merges.includes(UPDATE_MERGE + id)) {
      const base = await this.#base();
      // People's commits need a merge even if the base has not moved: to be checked against it, or to get past a question.
      const isForced = lacksPushes || isUnchecked(this.#state, view);
      const options = { id: UPDATE_MERGE + id, isDone: landed > 0 || this.#state.isContinued === true, isForced };
      if (isForced || !(await remote.contains(tip, base.commit)))
        return async (limits) => {
          await this.#save(await withBase(remote, this.#state, base));
          return this.#merge(run, base.commit, { ...limits, ...options });
        };
    }
    return hasUnsentReply ? send : null;
  }

  /** Whether the run exists only for a merge that was not requested yet. Its task landed in an earlier run, so no agent starts. */
  #awaitsItsMerge({ tasks: [first] }: RunView): boolean {
    const isUntouched = first!.attempts.length === 0 && first!.merge === undefined && first!.messages === undefined;
    return this.#state.mergesInto !== undefined && isUntouched;
  }

  #hasUnsentReply(): boolean {
    const { earlier, recent } = this.#state;
    return this.#request.reply !== undefined && [...earlier, ...recent].every(({ id }) => id !== this.#ctx.message.id);
  }

  /**
   * For a task that has no run on this machine. Returns a session that starts a new run, or null if the stored verdict still
   * answers the call.
   */
  async #restart(pushed: string | null): Promise<Session | null> {
    const { task, title, update, approve, branch } = this.#request;
    const { verdict, recent } = this.#state;
    const { remote } = this.#workplace;
    const commit = verdict?.commit ?? null;
    // The work that landed earlier is not on the remote branch, so it has to be done again.
    const isWorkMissing =
      branch !== undefined && commit !== null && (pushed === null || !(await remote.contains(pushed, commit)));
    // The held change is gone with its run, so an approval needs a new run too.
    const isApproved = approve !== undefined && verdict?.heldChange?.startsWith(approve.change) === true;
    const needsRun = this.#hasUnsentReply() || isWorkMissing || isApproved;
    if (verdict !== null && !needsRun) {
      const isOutdated = async (): Promise<boolean> =>
        (verdict.isUnchecked ?? verdict.hasPushes) === true || !(await remote.contains(commit!, (await this.#base()).commit));
      // Nobody else has pushed, and no requested update is due.
      const isCurrent = (pushed ?? commit) === commit && !(update === true && commit !== null && (await isOutdated()));
      const mayMerge = verdict.state === 'landed' || (verdict.state === 'needs-input' && update === true && commit !== null);
      if (isCurrent || !mayMerge) return null;
    }
    if (title === undefined) throw new NonRetryableError(`task ${task} has no run here, and starting one needs a title`);
    // If the landed work only needs other commits merged into it, the new run starts from its commit (`mergesInto`). Without a
    // verdict, the lost run may itself have been such a merge run, whose `mergesInto` still holds if no conversation took place
    // in it.
    const landed = verdict === null ? (recent.length === 0 ? this.#state.mergesInto : undefined) : commit!;
    const mergesInto = needsRun || pushed === null ? undefined : landed;
    const notes =
      this.#state.noted.length > 0 || this.#state.running > 0
        ? [{ note: 'the task starts again, because its run is not on this machine' }]
        : [];
    const state = { ...withNewRun(this.#state, randomUUID()), mergesInto };
    return (limits) => this.#start(title, state, notes, pushed, limits.costMax);
  }

  /**
   * Starts a new run with the state `fresh`. The run starts from the first of these that exists: `mergesInto`, unmerged work on
   * the request's branch, and the base branch.
   */
  async #start(
    title: string,
    fresh: TaskState,
    notes: readonly Note[],
    pushed: string | null,
    costMax: number,
  ): Promise<LiveRun> {
    const { task, attributes = {}, reply } = this.#request;
    const { conversation, runId, mergesInto } = fresh;
    const { remote, places } = this.#workplace;
    const base = await this.#base();
    const from = mergesInto ?? (pushed === null || (await remote.contains(base.commit, pushed)) ? null : pushed);
    const isForeign = from !== null && from !== fresh.pushed?.commit;
    const state: TaskState = {
      ...(from === null ? await withBase(remote, fresh, base) : fresh),
      ...(isForeign ? { hasPushes: true } : {}),
      earlier: this.#hasUnsentReply() ? [...fresh.earlier, { id: this.#ctx.message.id, ...reply! }] : fresh.earlier,
      call: this.#callRecord(),
      isContinued: from !== null,
      startsUnchecked: isForeign || (from !== null && (fresh.pushed!.isUnchecked ?? fresh.hasPushes === true)),
    };
    const text = taskText(this.#request, state);
    const tasks = [{ ...(/^[a-z][a-z0-9-]{0,39}$/.test(task) ? { id: task } : {}), title, text, attributes }];
    const start = { base: { ...base, commit: from ?? base.commit }, attachments: attachmentsDirectory(places, conversation) };
    const request = { ...(await this.#runRequest()), ...start, tasks, costMax };
    // People's commits may have broken a check. That must not keep the agent from repairing it; `update` judges the result.
    const allowed = state.startsUnchecked === true ? { allow: [...(request.allow ?? []), 'unusable-check' as const] } : {};
    const prepared = orFail(await this.#runs.prepare({ ...request, ...allowed }));
    await this.#save(state, notes);
    this.#signal.throwIfAborted();
    const live = orRetry(
      await this.#runs.start(prepared, {
        caller: { agent: this.#workplace.name, task, conversation, id: runId!, ...this.#cluster },
      }),
    );
    // A run that exists only for a merge stops after the baseline checks. The next session performs the merge.
    if (mergesInto !== undefined) live.drain();
    return live;
  }

  async #merge(run: string, commit: string, options: MergeOptions & { readonly id: string }): Promise<LiveRun | null> {
    if (options.id.startsWith(PUSHED_MERGE)) await this.#save({ ...this.#state, hasPushes: true });
    const { resumed } = await this.#unwrapOrRetry(
      run,
      await this.#runs.merge(run, commit, { ...options, by: this.#workplace.name }),
    );
    // If the process crashes before this is stored, the merge is requested again, and the run recognizes the duplicate by its id.
    const state = { ...this.#state, merges: [...this.#state.merges, options.id].slice(-MERGES_KEPT) };
    if (resumed === null) await this.#save(state);
    else this.#state = state; // saved by `#followSession`, which must attach to the session without delay
    return resumed;
  }

  /** Approves the held change if the call names it, and returns whether it did. The checks run again, but no agent starts. */
  async #approve({ run, view }: CurrentRun): Promise<boolean> {
    const { approve } = this.#request;
    const task = view.tasks.find(({ state }) => state === 'held');
    if (approve === undefined || isInterrupted(view) || task?.attempts.at(-1)!.change!.startsWith(approve.change) !== true)
      return false;
    const [{ approval }, { id: message }] = [this.#state, this.#ctx.message];
    // `step` counts the activities of the run's task. If it has advanced since this same message approved the change, the change
    // is held again for new reasons, which the approval does not cover.
    if (approval?.message === message && approval.step !== task.step) return false;
    await this.#save({ ...this.#state, approval: { message, step: task.step }, verdict: null, change: undefined });
    noteCall(this.#workplace.places, run, message);
    const kill = (): unknown => callHost(this.#workplace.places.hostFile(run), { verb: 'kill' }, KILL_MS);
    orRetry(await this.#stopOnAbort(kill, this.#runs.review(run, { task: task.spec.id, decision: 'approve', ...approve })));
    return true;
  }

  /** Waits for the end of a session, and commits its costs and attempts as they occur. */
  async #followSession(live: LiveRun): Promise<RunView> {
    const ended = this.#stopOnAbort(() => live.kill(), live.ended);
    let recording = Promise.resolve();
    const record = (task: () => Promise<void>): void => void (recording = recording.then(task).catch(() => live.kill()));
    record(async () => {
      await this.#save({ ...this.#state, call: this.#callRecord(), verdict: null, change: undefined, awaitsBudget: false }, [
        { note: `working in run ${live.run} of ${this.#runs.repository}` },
      ]);
      noteCall(this.#workplace.places, live.run, this.#ctx.message.id);
    });
    const target = process.env['SKEIN_NOTIFY'] ?? '';
    const notifier = target === '' ? null : new Notifier(this.#runs.repository, live.run, target);
    const unsubscribe = live.onChange((view) => {
      const limit = usageLimitWait(view, Date.now());
      if (limit !== null && limit.until - Date.now() > LIMIT_WAIT_MS_MAX) live.drain();
      this.#progress.report(limit === null ? { is: 'working' } : { is: 'usage-limit', ...limit });
      notifier?.update(view);
      record(() => this.#recordProgress(view, view.run.spent));
    });
    await ended.catch(() => {}).finally(unsubscribe);
    await recording;
    const view = await ended;
    await this.#recordProgress(view, view.run.spent);
    notifier?.update(view);
    const failures = (await notifier?.close()) ?? [];
    // Record only the ids of memories and not their text, because a ledger cannot be erased.
    const { remembered = [], notes = [] } = view.memory ?? {};
    const lines = [...remembered.map(({ id, author }) => `remembered ${id} by ${author}`), ...notes, ...failures];
    for (const { state, via } of notifier?.sent ?? []) lines.push(`sent a ${state} notification by ${via}`);
    await this.#save(
      this.#state,
      lines.map((note) => ({ note })),
    );
    return view;
  }

  /** Waits for `working`, and calls `stop` if the step is aborted meanwhile. */
  async #stopOnAbort<T>(stop: () => unknown, working: Promise<T>): Promise<T> {
    const signal = this.#signal;
    if (signal.aborted) stop();
    signal.addEventListener('abort', stop);
    return working.finally(() => signal.removeEventListener('abort', stop));
  }

  /** Pushes the landed work if the call names a branch, then stores and returns the verdict. */
  async #pushAndStoreVerdict({ run, view, version }: CurrentRun, pushed: string | null): Promise<CodingVerdict> {
    const { branch } = this.#request;
    const { tip, landed } = view.run;
    const { summary, isContinued } = this.#state;
    // A run that has only merged says nothing about the work, which an earlier run did.
    const isOnlyMerged =
      isContinued === true && view.tasks.every(({ state, merge }) => state !== 'landed' || merge !== undefined);
    const outcome = {
      ...buildVerdict(view),
      ...(isOnlyMerged && summary),
      ...(this.#awaitsItsMerge(view) && { state: 'landed' as const, message: '' }),
    };
    let commit = landed > 0 || isContinued === true ? tip : null;
    if (branch !== undefined && commit !== null && pushed !== null && !(await this.#workplace.remote.contains(tip, pushed))) {
      // Others have pushed commits that the run has not merged yet, so push nothing and report the commit that was last pushed.
      // The verdict says why the merge has not landed.
      commit = this.#state.pushed?.commit ?? null;
      if (outcome.state === 'landed') throw new NonRetryableError(`run ${run} could not merge ${pushed} from ${branch}`);
    } else if (branch !== undefined && commit !== null) {
      const save = (state: TaskState): Promise<void> => this.#save(state);
      commit = await pushWork({
        workplace: this.#workplace,
        state: this.#state,
        save,
        view,
        branch,
        pushed,
        signal: this.#signal,
      });
    }
    const [cost, before] = [totalCost(this.#state), this.#state.verdict];
    const restarted = cost > view.run.spent ? `\nWith the runs before this one, the task has cost ${formatDollars(cost)}.\n` : '';
    const isUnchanged = before?.version === version && before.commit === commit;
    const change = isUnchanged ? this.#state.change : await readChange(this.#runs.repository, view);
    const verdict = this.#withBranch({
      ...outcome,
      ...(this.#state.hasPushes === true && { hasPushes: true, isUnchecked: isUnchecked(this.#state, view) }),
      ...(outcome.state === 'held' && change !== undefined && { heldDiff: diffForReview(change) }),
      description: outcome.description + restarted,
      commit,
      costUsd: cost / 1e6,
      version,
    });
    if (isUnchanged) return verdict;
    // A new verdict is noted in the fleet's ledger, with the Merkle root of the run's ledger.
    const { root, sound } = orFail(await this.#runs.verify(run));
    const note = `run ${run}: ${verdict.state}${commit === null ? '' : ` at ${commit}`}, ${formatDollars(cost)} in all; its ledger ${sound ? 'has the root' : 'does not verify, with the root'} ${root}`;
    const kept = {
      summary: commit === null ? undefined : summaryOf(outcome),
      mergesInto: this.#awaitsItsMerge(view) ? this.#state.mergesInto : undefined,
    };
    await this.#save({ ...this.#state, ...kept, call: this.#callRecord(), verdict, change }, [
      { note, run, verdict: verdict.state, commit, cost, root },
    ]);
    return verdict;
  }

  /**
   * The request fields (`terms`) and the end user of this call. They are stored so that a person's later reply can be sent with
   * the same values.
   */
  #callRecord(): NonNullable<TaskState['call']> {
    const { task, title, text, attributes, branch, base, maxCostUsd } = { ...this.#state.call?.terms, ...this.#request };
    const { correlation, user = this.#state.call?.user } = this.#ctx.message;
    const terms = {
      task,
      ...(title && { title }),
      ...(text && { text }),
      ...(attributes && { attributes }),
      ...(branch && { branch }),
      ...(base && { base }),
      ...(maxCostUsd === undefined ? {} : { maxCostUsd }),
    };
    return { terms, ...(user && { user }), correlation, at: Date.now() };
  }

  /**
   * Unwraps the outcome of a request to a run. The problem kinds `policy` and `missing` have temporary causes (a halt, a daily
   * budget, a full disk or another process), so they are retried. Any other refusal is final, and is thrown after the run's cost
   * is counted.
   */
  async #unwrapOrRetry<T>(run: string, outcome: Outcome<T>): Promise<T> {
    if (outcome.ok || outcome.problem.kind === 'policy' || outcome.problem.kind === 'missing') return orRetry(outcome);
    await this.#readAndCount(run, this.#state.runId!);
    return orFail(outcome);
  }

  /** Stores the current run's cost and conversation, and writes a ledger note for each attempt that has none yet. */
  async #recordProgress(view: RunView, cost: number): Promise<void> {
    const { runId, noted } = this.#state;
    const fresh = [...attemptNotes(view)].filter(([key]) => !noted.includes(key));
    const state = {
      ...withCost(this.#state, runId!, cost, view),
      running: costSoFar(view),
      recent: collectRemarks(view),
      noted: [...noted, ...fresh.map(([key]) => key)],
    };
    await this.#save(
      state,
      fresh.map(([, note]) => ({ note })),
    );
    const counted = Math.max(state.running, state.counted[runId!]?.cost ?? 0);
    if (this.#cluster !== null) updateCaller(this.#workplace.places, view.run.spec.run, { ...this.#cluster, counted });
  }

  async #save(state: TaskState, notes: readonly Note[] = []): Promise<void> {
    if (notes.length === 0 && JSON.stringify(state) === JSON.stringify(this.#state)) return;
    // A checkpoint that failed may still have been stored, so a further one could count the same cost twice. They are therefore
    // chained, and none runs after a failure.
    await (this.#saving = this.#saving.then(() => this.#meter.checkpoint(state, spendBetween(this.#state, state), notes)));
    this.#state = state;
  }
}
