/**
 * Executes one run (one call) of a handler against its step log, which has the results that earlier runs stored. It matches the
 * handler's operations (steps, sleeps, signal waits and calls) with the log, begins those that are new, and suspends the
 * run when the handler can only wait. `ResultDelivery` settles each operation from its log entry.
 *
 * Each operation has a position `at` in the log. Compensations, the undo functions of `ctx.onAbort`, have positions from
 * `COMPENSATIONS` on. Besides `begun` and `ended`, a logged operation can have these states:
 * - `paused`: it waits for its next attempt or for a budget. It becomes `due` when that wait is over.
 * - `void`: it has to start again.
 * - `dormant`: it is a signal wait that lost a `Promise.race` and gave its signal back.
 *
 * I/O outside steps can make parallel branches start their operations in another order than before. Three helpers deal with
 * parallel code:
 * - `OperationOrder` assigns positions.
 * - `BranchGuard` keeps branches from taking each other's results and idempotency keys.
 * - `SignalWaits` takes signals back from waits that lost a `Promise.race`. Its `graph` records promises to see what is still
 * awaited. `unrecorded` hides this file's own promises from that graph.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { CancelledError } from '../../../../core/kernel/index.ts';
import { BranchGuard } from './branch-guard.ts';
import { reportFailures } from './caught-failures.ts';
import {
  COMPENSATIONS,
  type EndedEntry,
  ITEMS,
  type LoggedOperation,
  type Operation,
  type OperationKind,
  operationIdentity,
  type StepEntry,
  StepLog,
  type StepRequest,
} from '../core/index.ts';
import { ResultDelivery } from './execution-results.ts';
import type { BeginOperation, DecodeEnding, ExecutionOptions, RunEnd, StartedOperation, StepLink } from './execution-types.ts';
import { asFinal } from '../failures.ts';
import { HoldBackTimers } from './hold-back.ts';
import { type MapItem, MapItems } from '../operations/map-items.ts';
import { isUnordered, OperationOrder, type PlacedOperation, type Unordered } from './operation-order.ts';
import { currentBranch, skeinHandlerRoot, unrecorded, SignalWaits } from '../inference.ts';
import { createOperation, describeOperation, hasEffect, mismatchEnd, type OperationRequest } from './started-operation.ts';
import { findAbandoned } from './unawaited.ts';

/** How many of a suspended run's waits are listed in the ledger. */
const AUDITED_WAITS_MAX = 8;
/** The requests with which an operation makes progress. They are dropped once it has lost a race. */
const PROGRESS_REQUESTS: ReadonlySet<StepRequest['do']> = new Set([
  'store',
  'pause',
  'admit',
  'stage',
  'call',
  'start',
  'address',
  'wait',
]);

const scopes = new AsyncLocalStorage<{ readonly execution: Execution; readonly scope: string }>();

export class Execution {
  readonly log: StepLog = new StepLog();
  /** The operations of this run by position, in the order in which they were started. */
  readonly started: Map<number, StartedOperation> = new Map();
  lastStarted: StartedOperation | undefined;
  /** Every operation that the handler has asked for, also after the run has ended. */
  readonly created: StartedOperation[] = [];
  /** The promises of calls that were refused before they started. */
  invalidCalls: Set<unknown> | undefined;
  /** The async methods of the context that have failed before the handler awaited them. */
  failedMethods: { readonly name: string; readonly promise: Promise<unknown> }[] | undefined;
  /** Whether the handler itself has returned or thrown. */
  hasSettled = false;
  /**
   * Whether the handler has done something since it was suspended, so that it must be replayed instead of continued in memory.
   */
  isSpoiled = false;
  /** The number of results that the handler has received. */
  deliveries = 0;
  /** The position of the ordered operation whose result was delivered last, or -1. */
  lastEnded = -1;
  /** The steps that the handler had not waited for when it returned. */
  abandoned: readonly StartedOperation[] = [];
  /** The skipped steps whose idempotency keys `StepRunner` has yet to count, so that no later step gets one of them. */
  skippedSteps: Pick<StartedOperation & LoggedOperation, 'name' | 'branch' | 'owner'>[] | undefined;
  readonly #options: ExecutionOptions;
  #link: StepLink;
  #signal: AbortSignal;
  readonly #awaited = new Set<StartedOperation>();
  /** Operations that wait for their next attempt or for a budget. */
  readonly #paused = new Set<StartedOperation>();
  /**
   * Set by `replay`, which runs the handler only to catch up with the log. Its operations then return stored results and start
   * nothing.
   */
  #replay: { readonly onCaughtUp: () => void; readonly done: () => void; isOver: boolean } | null = null;
  readonly order: OperationOrder = new OperationOrder(this.log, this.started);
  readonly #signals: SignalWaits<StartedOperation>;
  #items: MapItems | undefined;
  readonly #timers: HoldBackTimers;
  readonly #guard: BranchGuard;
  readonly #results: ResultDelivery;
  #openCount = 0;
  /** The number of running steps and other tasks that keep the handler from being suspended. */
  #busyCount = 0;
  #pendingRequests = 0;
  #isTickPending = false;
  #end: RunEnd | null = null;
  #finish: ((end: RunEnd) => void) | null = null;

  constructor(link: StepLink, signal: AbortSignal, options: ExecutionOptions) {
    this.#options = options;
    this.#link = link;
    this.#signal = signal;
    const scheduleTick = (): void => this.scheduleTick();
    this.#signals = new SignalWaits(this, options, scheduleTick);
    this.#timers = new HoldBackTimers(options.pause, scheduleTick);
    this.#guard = new BranchGuard(this, options, this.#timers, (end) => this.#stop(end));
    this.#results = new ResultDelivery(this, options, this.#guard, this.#signals, this.#awaited);
  }

  /** Whether the run has ended, so that nothing more is started or delivered. */
  get isOver(): boolean {
    return this.#end !== null;
  }

  /**
   * Whether the handler can be run again from the top now. A running step prevents that, because it might depend on the handler
   * continuing.
   */
  get canRestart(): boolean {
    return this.#options.canSuspend && this.#busyCount === 0;
  }

  get canSuspend(): boolean {
    return this.#options.canSuspend;
  }

  /** Makes the operations that start from now on unordered (see `operation-order.ts`), or with undefined ends that. */
  matchByName(which: Unordered | undefined): void {
    this.order.unordered = which;
  }

  /** The scope of the calling code. */
  get scope(): string | undefined {
    const current = scopes.getStore();
    return current?.execution === this ? current.scope : undefined;
  }

  /** Calls `run`, and stores the operations that it starts with this scope. */
  inScope<T>(scope: string, run: () => T): T {
    return scopes.run({ execution: this, scope }, run);
  }

  /** The items of `ctx.map`. Read it only once the handler runs. */
  get items(): MapItems {
    return (this.#items ??= new MapItems(this.log, this.order));
  }

  /** Whether the handler runs only to catch up with the log, so that nothing new may start. */
  get isReplaying(): boolean {
    return this.#replay !== null;
  }

  get hasPaused(): boolean {
    return this.#paused.size > 0;
  }

  /** Whether the log continues beyond the operations that the handler has started. */
  get isBehindLog(): boolean {
    return this.order.next < this.log.extent || this.items.unclaimed.size > 0;
  }

  /** Whether the log has results that the handler has not received, of operations that it has not started. */
  get isBehindStored(): boolean {
    return this.#results.isBehindStored;
  }

  /** Adds an entry to the step log and reacts to it. A `returned` entry means that a wait has given its signal back. */
  readonly receive = (entry: StepEntry): void => {
    this.log.add(entry);
    if (this.started.size === 0) return;
    const started = entry.is === 'paused' ? this.started.get(entry.at) : undefined;
    if (started !== undefined) this.#pause(started);
    if (entry.is === 'returned') this.#makeDormant(this.started.get(entry.at));
    if (entry.is === 'due') this.scheduleTick();
    if (entry.is === 'ended' || entry.is === 'paused') this.#options.onProgress();
    if (entry.is === 'ended' && !this.#isTickPending) this.#results.deliverNext();
  };

  /** Calls the handler, and then `finishWork` if it has returned. Never rejects. */
  run(handler: () => unknown, finishWork?: () => Promise<void> | undefined): Promise<RunEnd> {
    this.log.loaded();
    this.log.values.beginRun();
    this.order.beginTurn();

    let hasWaited = false;
    const raced = new Set([...this.log.operations.values()].flatMap(({ contestants = [] }) => contestants));
    for (const { at, kind, inputs } of this.log.operations.values()) {
      hasWaited ||= kind === 'signal' && at < ITEMS && !raced.has(at);
      if (inputs !== undefined) this.#guard.compareInputs();
    }

    return new Promise((resolve) => {
      this.#finish = resolve;
      const settled = (end: RunEnd): void => {
        this.hasSettled = this.isSpoiled = true;
        if (end.is === 'returned' && this.#replay === null) this.#checkAllStarted();
        if (end.is === 'returned') this.abandoned = findAbandoned(this.started.values(), this.log, this.order.turn);
        this.#stop(end);
      };
      const threw = (error: unknown): void => settled({ is: 'threw', error, failed: this.#results.lastFailures[0] });
      const returned = (value: unknown): void => {
        const work = finishWork?.();
        if (work === undefined) settled({ is: 'returned', value });
        else void work.then(() => settled({ is: 'returned', value }), threw);
      };

      const root = (): Promise<void> => skeinHandlerRoot(handler, returned, threw);
      this.#signals.graph.run(root, hasWaited);
      if (this.#signals.graph.isOn) this.#signal.addEventListener('abort', this.#abort, { once: true });
    });
  }

  /** Continues a suspended handler in a new run. Never rejects. */
  resume(link: StepLink, signal: AbortSignal): Promise<RunEnd> {
    this.#link = link;
    this.#signal = signal;
    this.#end = null;
    this.log.values.beginRun();
    this.#signals.graph.setRecording(this.#signals.graph.isComplete);
    return new Promise((resolve) => {
      this.#finish = resolve;
      signal.addEventListener('abort', this.#abort, { once: true });
      if (signal.aborted) this.#abort();
      this.scheduleTick();
    });
  }

  /**
   * Call within `run`. Replays a handler with only its stored results, starting nothing new. Resolves with how it ended, or with
   * null once it waits for something new. `onCaughtUp` is called when it has received all stored results.
   */
  replay(handler: () => unknown, onCaughtUp: () => void): Promise<RunEnd | null> {
    return new Promise((resolve) => {
      const end = (runEnd: RunEnd | null): void => {
        if (this.#replay!.isOver) return;
        this.#replay!.isOver = true;
        this.#awaited.clear();
        this.#results.lastFailures = [];
        onCaughtUp();
        resolve(runEnd);
      };

      this.#replay = { onCaughtUp, done: () => end(null), isOver: false };
      void skeinHandlerRoot(
        handler,
        (value) => (this.#replay!.isOver || this.#checkAllStarted()) && end({ is: 'returned', value }),
        (error) => end({ is: 'threw', error, failed: this.#results.lastFailures[0] }),
      );
      this.scheduleTick();
    });
  }

  /**
   * Starts the handler's next operation, and returns the promise that the handler awaits.
   * - `begin` performs the operation. It is not called if the log already has the operation.
   * - `subject` is the function of a step or the data of a call. It is checked for swapped inputs.
   * - `position` is set only for a compensation or a race, whose position in the log is fixed.
   */
  start(
    kind: OperationKind,
    name: string,
    begin: BeginOperation,
    decode: DecodeEnding,
    subject?: unknown,
    branch: string | null = this.items.current === undefined ? currentBranch() : null,
    position?: Pick<Operation, 'at' | 'item'>,
  ): Promise<unknown> {
    const started = unrecorded(() => this.#start({ kind, name, begin, decode }, subject, branch, position));
    const isLive = this.#end === null && this.#replay === null;
    if (kind === 'signal' && isLive && started.owner === undefined) this.#signals.add(started);
    return started.promise;
  }

  #start(
    request: OperationRequest,
    subject: unknown,
    branch: string | null,
    position: Pick<Operation, 'at' | 'item'> | undefined,
  ): StartedOperation {
    const { kind, name } = request;
    const isReplayed = this.#replay !== null && (position?.at ?? 0) < COMPENSATIONS;
    const owner = this.items.current;
    let placed: PlacedOperation;
    if (position !== undefined) placed = { ...position, kind, name, isAfterIo: false, isUncertain: false };
    else if (owner === undefined) placed = this.order.place(kind, name, branch);
    else placed = this.items.place(owner, kind, name);

    const { at } = placed;
    const logged = this.log.operations.get(at);
    const started = createOperation(request, placed, logged, owner, this.order.turn, this.#noteAwaited);
    const { scope } = this;
    if (scope !== undefined && at < COMPENSATIONS) Object.assign(started, { scope });
    this.created.push(started);
    if (isReplayed && this.#replay!.isOver) return started;

    if (this.started.size === 0) this.#signal.addEventListener('abort', this.#abort, { once: true });
    this.#openCount += 1;
    if (this.#signal.aborted) this.#abort();
    if (this.#link.isHeld?.() === false) this.#endAsLost(new Error('the host has reloaded, or its lease has ended'));
    if (this.#end !== null) {
      this.isSpoiled = true;
      return started;
    }

    this.started.set(at, (this.lastStarted = started));
    if (owner === undefined) this.#results.lastFailures = [];
    else this.#noteItemStart(owner);
    this.#signals.noteStart(started, logged);

    if (!this.#guard.accepts(started, placed, logged, subject)) return started;
    const difference = this.#options.replayCheck.check(started, logged, subject);
    if (difference !== null) {
      this.fail(difference, started);
      return started;
    }

    if (logged !== undefined) this.#timers.extend('forEarlierResult');
    if (logged === undefined || logged.state === 'void') {
      this.begin(started);
    } else if (logged.kind !== kind || logged.name !== name) {
      this.#stop(mismatchEnd(logged, `starts ${describeOperation(started)}`));
    } else if (logged.state === 'dormant') {
      this.#makeDormant(started);
    } else if (logged.state === 'abandoned') {
      this.close(started, 'abandoned');
    } else if (logged.state === 'paused' || logged.state === 'due') {
      this.#pause(started);
    }
    if (logged !== undefined || isReplayed) this.scheduleTick();
    return started;
  }

  #noteItemStart(item: MapItem): void {
    item.failures = [];
    this.items.countOpen(item, 1);
    this.#timers.reset('forItem');
  }

  /** Call when a map fails. `failures` ended its items, and count as those of the code around it: `parent`, or the handler. */
  adoptFailures(parent: MapItem | undefined, failures: EndedEntry[]): void {
    if (parent === undefined) this.#results.lastFailures = failures;
    else parent.failures = failures;
  }

  /** Call when an item has ended, after which the run may be able to suspend. */
  review(): void {
    this.#finishIfIdle();
  }

  /** Leaves it to `ctx.race` to decide whether a wait has lost. */
  stopInferring(started: StartedOperation): void {
    this.#signals.remove(started);
  }

  /** Ends an operation that has lost a race. Resolves with whether that is durable. */
  abandon(started: StartedOperation, mayRepeat: boolean): Promise<boolean> {
    this.close(started, 'abandoned');
    started.controller?.abort(new CancelledError('the step has lost a race'));
    return this.send({ do: 'abandon', ...operationIdentity(started), ...(mayRepeat && { mayRepeat }) });
  }

  isAbandoned(at: number): boolean {
    return this.started.get(at)?.state === 'abandoned';
  }

  close(started: StartedOperation, state: 'ended' | 'abandoned'): void {
    const wasOpen = started.state === 'open' || started.state === 'dormant';
    started.state = state;
    if (!wasOpen) return;
    this.#openCount -= 1;
    this.#awaited.delete(started);
    this.#paused.delete(started);
    this.#guard.noteClosed(started);
    if (started.owner !== undefined) this.items.countOpen(started.owner, -1);
  }

  /** Marks the operation that has just returned this promise as `isRequest`. */
  markRequest(promise: Promise<unknown>): Promise<unknown> {
    if (this.lastStarted?.promise === promise) this.lastStarted.isRequest = true;
    return promise;
  }

  /** Keeps the handler from being suspended, and a failed attempt from ending, until the promise has settled. */
  hold<T>(promise: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#busyCount -= 1;
      this.#finishIfIdle();
    };
    this.#busyCount += 1;
    promise.then(release, release);
    return promise;
  }

  /** Sends a request to the actor, and keeps the run from ending meanwhile. Resolves with whether the request became durable. */
  send(request: StepRequest, chars = 0): Promise<boolean> {
    if (PROGRESS_REQUESTS.has(request.do) && this.isAbandoned((request as Operation).at)) return Promise.resolve(true);

    const answered = (isDurable: boolean): boolean => {
      this.#pendingRequests -= 1;
      this.#finishIfIdle();
      return isDurable;
    };

    this.#pendingRequests += 1;
    return unrecorded(() => this.#link.request(request, chars)).then(
      () => answered(true),
      (error: unknown) => {
        this.#endAsLost(error);
        return answered(false);
      },
    );
  }

  /** Ends the run with an error that the handler cannot catch, and that no further attempt would avoid. */
  readonly fail = (error: unknown, failed?: Operation): void => {
    if (this.#signal.aborted) return this.#stop({ is: 'threw', error });
    const end: RunEnd = {
      is: 'threw',
      error: asFinal(error as Error),
      failed: failed && { ...operationIdentity(failed), is: 'ended' },
    };
    // The run may have just ended with a retryable error that is not reported yet. Replace that error, because a retry would
    // repeat a step that has already run.
    if (this.#finish !== null && this.#end?.is === 'threw') this.#end = end;
    this.#stop(end);
  };

  /** Ends the run with an error that the handler cannot catch. Unlike `fail`, this allows another attempt. */
  failAttempt(error: Error): void {
    this.#stop({ is: 'threw', error });
  }

  /** Performs an operation that has no stored result. */
  begin(started: StartedOperation): void {
    if (this.#replay !== null && started.at < COMPENSATIONS) return;
    const { at, kind, inputs } = started;
    if (started.state === 'abandoned' || !this.#guard.mayBegin(started)) return;

    const isUnidentified = started.isUncertain && hasEffect(started);
    // A signal wait first takes back matching signals from waits that lost a race. The handler may then have to run again from
    // the top, and `restarts` says whether that happens before or after this wait has begun.
    const restarts = kind === 'signal' ? this.#signals.reclaimSpares(started.name) : null;
    const logged = this.log.operations.get(at);
    const loggedBefore = logged?.kind === kind && logged.name === started.name ? logged : undefined;
    const begin = (): Promise<void> => started.begin(operationIdentity(started), loggedBefore);

    started.inputs = undefined;
    if (inputs !== undefined || (isUnidentified && loggedBefore === undefined)) {
      // Store that the operation starts, with the hashes of its inputs, so that a replay can detect swapped branches.
      const fields = { ...(inputs && { inputs }), ...(started.isParallel && { isParallel: true as const }) };
      const announced = this.send({ do: 'announce', ...operationIdentity(started), ...fields });
      this.hold(announced.then(() => (this.isOver || this.isAbandoned(at) ? undefined : begin()))).catch(this.fail);
    } else if (restarts !== 'before') {
      this.hold(begin()).catch(this.fail);
    }
    if (restarts !== null) this.#restart(started);
  }

  /**
   * Runs the handler again from the top, so that it no longer sees a signal that was taken back from one of its waits. `seen: -1`
   * tells the actor to start that run at once.
   */
  #restart(wait: Operation): void {
    this.isSpoiled = true;
    this.#stop({ is: 'suspended', outcome: { waiting: [operationIdentity(wait)], seen: -1 } });
  }

  #makeDormant(started: StartedOperation | undefined): void {
    if (started === undefined || started.state === 'ended' || started.state === 'abandoned') return;
    started.state = 'dormant';
    this.#awaited.delete(started);
    this.#signals.review(started);
  }

  #pause(started: StartedOperation): void {
    if (started.state === 'abandoned') return;
    if (this.#replay !== null && started.at < COMPENSATIONS) return;
    this.#paused.add(started);
    if (started.kind === 'step') this.#awaited.add(started);
    this.scheduleTick();
  }

  /**
   * Call when the handler returns. Fails the run, and returns false, if the log has an operation that the handler did not start.
   */
  #checkAllStarted(): boolean {
    for (let at = this.order.next; at < this.log.extent && this.#end === null; at++) {
      const logged = this.log.operations.get(at);
      const isExpected = logged !== undefined && logged.state !== 'void' && !isUnordered(logged);
      if (isExpected && !this.started.has(at)) this.#stop(mismatchEnd(logged, 'returns'));
    }
    for (const logged of this.items.unclaimed) if (logged.state !== 'void') this.#stop(mismatchEnd(logged, 'returns'));
    return this.#end === null;
  }

  /**
   * Ends the run on abort if it has an open operation. Otherwise the handler has to notice its abort signal, and keeps its
   * concurrency slot until it does.
   */
  readonly #abort = (): void => {
    this.#signals.graph.setRecording(false);
    if (this.#openCount === 0 || this.#end !== null) return;
    this.#results.lastFailures = [];
    this.#stop({ is: 'threw', error: this.#signal.reason });
  };

  readonly #endAsLost = (error: unknown): void => {
    if (this.#end?.is !== 'threw') this.#end = { is: 'lost', error };
    this.#finishIfIdle();
  };

  #stop(end: RunEnd): void {
    this.#end ??= end;
    this.#finishIfIdle();
  }

  readonly #noteAwaited = (started: StartedOperation): void => {
    if (started.state === 'ended') started.awaitedAt ??= this.deliveries;
    if (started.state === 'ended' || started.state === 'abandoned' || this.#replay?.isOver === true) return;
    if (this.#end !== null) return void (this.isSpoiled = true);
    started.awaitedAt ??= this.deliveries;
    if (started.state === 'dormant') return;
    this.#awaited.add(started);
    this.scheduleTick();
  };

  /**
   * Call after any change of state. If the run has ended and nothing is pending, this resolves the promise of `run` or `resume`.
   */
  #finishIfIdle(): void {
    const end = this.#end;
    const finish = this.#finish;
    if (end === null) return this.#awaited.size > 0 || this.#replay !== null ? this.scheduleTick() : undefined;
    // Wait for steps that run in parallel with a failure, so that they are stored and the next attempt does not repeat them.
    const hasUnfinishedWork = this.#pendingRequests > 0 || (end.is !== 'returned' && this.#busyCount > 0);
    if (finish === null || hasUnfinishedWork) return;
    if (end.is === 'threw' && reportFailures(this, this.#results.lastFailures.splice(0))) return;

    this.#finish = null;
    this.isSpoiled ||= this.#signals.needsReplay;
    this.#signals.graph.setRecording(false);
    this.#timers.clear();
    this.#signal.removeEventListener('abort', this.#abort);
    finish(end);
  }

  scheduleTick(): void {
    if (this.#isTickPending) return;
    this.#isTickPending = true;
    unrecorded(() => this.#link.defer(this.#tick));
  }

  /**
   * Runs after the microtasks have drained. It delivers the next result if there is one. Otherwise it starts the operations that
   * can now continue, and suspends the run if the handler only waits.
   */
  readonly #tick = (): void => {
    this.#isTickPending = false;
    const supersededWait = this.#end === null ? this.#signals.endTrial() : null;
    if (supersededWait !== null) this.#restart(supersededWait);

    if (this.#results.deliverNext() || this.#end !== null) return;
    if (this.#replay?.isOver === false) return this.#checkReplay();
    if (!this.#guard.beginDelayed()) return;

    for (const started of this.#replay === null ? this.#signals.wake() : []) {
      this.#awaited.add(started);
      if (!this.isOver) this.begin(started);
    }

    for (const started of this.#paused) {
      if (this.log.operations.get(started.at)!.state !== 'due') continue;
      this.#paused.delete(started);
      if (started.kind === 'step') this.#awaited.delete(started);
      this.begin(started);
    }

    if (!this.#options.canSuspend || this.#awaited.size === 0) return;
    const isBusy = this.#busyCount + this.#pendingRequests > 0 || this.#guard.hasDelayed;
    if (isBusy) return;
    if (this.items.hasBusyItem && this.#timers.isStillWaiting('forItem')) return;

    const waiting: Operation[] = [];
    for (const { at, kind, name } of this.#awaited) if (waiting.push({ at, kind, name }) === AUDITED_WAITS_MAX) break;
    this.#stop({ is: 'suspended', outcome: { waiting, seen: this.log.length } });
  };

  /** Ends a `replay` once the handler has received all stored results and waits for something new. */
  #checkReplay(): void {
    if (!this.#results.isCaughtUp) return;
    this.#replay!.onCaughtUp();
    if (this.#openCount > 0 && this.#busyCount === 0) this.#replay!.done();
  }
}
