/**
 * Executes one run (one call) of a handler against its step log, which has the results that earlier
 * runs stored. It matches the handler's operations (steps, sleeps, signal waits and calls) with the
 * log, begins those that are new, and suspends the run when the handler can only wait.
 * `ResultDelivery` settles each operation from its log entry.
 *
 * Each operation has a position `at` in the log. Compensations, the undo functions of
 * `ctx.onAbort`, have positions from `COMPENSATIONS` on. Besides `begun` and `ended`, a logged
 * operation can have these states:
 * - `paused`: it waits for its next attempt or for a budget. It becomes `due` when that wait is
 *   over.
 * - `void`: it has to start again.
 * - `dormant`: it is a signal wait that lost a `Promise.race` and gave its signal back.
 *
 * These helpers deal with parallel code:
 * - `OperationOrder` assigns positions.
 * - `BranchGuard` keeps branches from taking each other's results and idempotency keys.
 * - `SignalWaits` takes signals back from waits that lost a `Promise.race`.
 * - `UnawaitedWork` finishes what the handler has not waited for, and `LostBranches` tells that
 *   from the losers of races.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { CancelledError } from '../../../../core/kernel/index.ts';
import {
  COMPENSATIONS,
  type EndedEntry,
  type LoggedOperation,
  type Operation,
  type OperationKind,
  operationIdentity,
  type StepEntry,
  StepLog,
  type StepRequest,
} from '../core/index.ts';
import { asFinal } from '../failures.ts';
import { type MapItem, MapItems } from '../operations/map-items.ts';
import { BarredWork } from './barred-work.ts';
import { BranchGuard, type Origin } from './branch-guard.ts';
import { afterMicrotasks, currentBranch, endOfMicrotasks, skeinHandlerRoot } from './call-sites.ts';
import { ResultDelivery } from './execution-results.ts';
import type {
  BeginOperation,
  DecodeEnding,
  ExecutionOptions,
  RunEnd,
  StartedOperation,
  StartOptions,
  StepLink,
} from './execution-types.ts';
import { reportFailures } from './failed-operations.ts';
import { HoldBackTimers } from './hold-back.ts';
import { LostBranches } from './lost-branches.ts';
import { checkNamesakes, NAMESAKE_WAIT_MS } from './namesakes.ts';
import { isUnordered, OperationOrder, type Unordered } from './operation-order.ts';
import { usesOf } from './operation-promise.ts';
import { SignalWaits } from './signal-waits.ts';
import { createOperation, describeOperation, hasEffect, mismatchEnd } from './started-operation.ts';
import { UnawaitedWork } from './unawaited.ts';

/** How many of a suspended run's waits are listed in the ledger. */
const AUDITED_WAITS_MAX = 8;
/**
 * The requests with which an operation makes progress. They are dropped once it has lost a race.
 */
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

const ORDERED: Origin = { is: 'ordered' };
const ignore = (): void => {};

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
  /**
   * Set if the handler runs in an external worker, so that its promises say nothing about what it
   * awaits.
   */
  isRelayed = false;
  /** Whether the handler itself has returned or thrown. */
  hasSettled = false;
  /**
   * Whether the handler has done something since it was suspended, so that it must be replayed
   * instead of continued in memory.
   */
  isSpoiled = false;
  /** The number of results that the handler has received. */
  deliveries = 0;
  /** The position of the ordered operation whose result was delivered last, or -1. */
  lastEnded = -1;
  /**
   * The skipped steps whose idempotency keys `StepRunner` has yet to count, so that no later step
   * gets one of them.
   */
  skippedSteps: Pick<StartedOperation & LoggedOperation, 'name' | 'branch' | 'owner'>[] | undefined;
  readonly #options: ExecutionOptions;
  #link: StepLink;
  #signal: AbortSignal;
  readonly #awaited = new Set<StartedOperation>();
  /** Operations that wait for their next attempt or for a budget. */
  readonly #paused = new Set<StartedOperation>();
  /**
   * Set by `replay`, which runs the handler only to catch up with the log. Its operations then
   * return stored results and start nothing.
   */
  #replay: {
    readonly onCaughtUp: () => void;
    readonly end: (end: RunEnd | null) => void;
    isOver: boolean;
  } | null = null;
  /** Set once the handler has returned, while the work that it has not awaited may continue. */
  #returned: RunEnd | null = null;
  readonly order: OperationOrder = new OperationOrder(this.log, this.started);
  readonly guard: BranchGuard;
  readonly lostBranches: LostBranches = new LostBranches(this);
  readonly #signals: SignalWaits = new SignalWaits(this);
  #items: MapItems | undefined;
  readonly #timers: HoldBackTimers;
  readonly #results: ResultDelivery;
  #unawaited: UnawaitedWork | undefined;
  #barredWork: BarredWork | undefined;
  /** The new operations of a turn that has delivered a failure. They begin when that turn ends. */
  #afterFailure: StartedOperation[] | null = null;
  /** The operations that have not ended. */
  readonly #open = new Set<StartedOperation>();
  #openUnordered = 0;
  /** Whether the run still expects the operation that the last one started after its suspension. */
  #expectsLateOperation: boolean;
  #mayWake = true;
  #lastRequest: Promise<boolean> | undefined;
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
    this.#expectsLateOperation = options.isWoken;
    this.#timers = new HoldBackTimers(options, () => this.scheduleTick());
    this.guard = new BranchGuard(this, options);
    this.#results = new ResultDelivery(this, options, this.#timers, this.#signals, this.#awaited);
  }

  /** Whether the run has ended, so that nothing more is started or delivered. */
  get isOver(): boolean {
    return this.#end !== null;
  }

  get canSuspend(): boolean {
    return this.#options.canSuspend;
  }

  /**
   * Makes the operations that start from now on unordered (see `operation-order.ts`), or with
   * undefined ends that.
   */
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

  get unawaited(): UnawaitedWork {
    return (this.#unawaited ??= new UnawaitedWork(this));
  }

  get barredWork(): BarredWork {
    return (this.#barredWork ??= new BarredWork());
  }

  get hasReturned(): boolean {
    return this.#returned !== null;
  }

  get hasOpenUnordered(): boolean {
    return this.#openUnordered > 0;
  }

  /** Whether the log continues beyond the operations that the handler has started. */
  get isBehindLog(): boolean {
    return this.order.next < this.log.extent || this.items.unclaimed.size > 0;
  }

  /**
   * Whether the log has results that the handler has not received, of operations that it has not
   * started.
   */
  get isBehindStored(): boolean {
    return this.#results.isBehindStored;
  }

  /**
   * Adds an entry to the step log and reacts to it. A `returned` entry means that a wait has given
   * its signal back.
   */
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

    return new Promise((resolve) => {
      this.#finish = resolve;
      const threw = (error: unknown): void => {
        this.hasSettled = this.isSpoiled = true;
        if (this.#results.lastFailures.length === 0) this.#stopWithError(error);
        else afterMicrotasks(() => this.#stopWithError(error));
      };
      const settled = (value: unknown): void => {
        this.hasSettled = this.isSpoiled = true;
        this.#returned = { is: 'returned', value };
        if (this.#end === null) afterMicrotasks(this.#finishUnawaited);
        else this.#wake();
      };
      const returned = (value: unknown): void => {
        const work = finishWork?.();
        if (work === undefined) settled(value);
        else void work.then(() => settled(value), threw);
      };

      void skeinHandlerRoot(handler, returned, threw);
    });
  }

  /** Continues a suspended handler in a new run. Never rejects. */
  resume(link: StepLink, signal: AbortSignal): Promise<RunEnd> {
    this.#link = link;
    this.#signal = signal;
    this.#end = null;
    this.log.values.beginRun();
    return new Promise((resolve) => {
      this.#finish = resolve;
      signal.addEventListener('abort', this.#abort, { once: true });
      if (signal.aborted) this.#abort();
      this.scheduleTick();
    });
  }

  /**
   * Call within `run`. Replays a handler with only its stored results, starting nothing new.
   * Resolves with how it ended, or with null once it waits for something new. `onCaughtUp` is
   * called when it has received all stored results.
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

      this.#replay = { onCaughtUp, end, isOver: false };
      void skeinHandlerRoot(
        handler,
        (value) => {
          this.#returned = { is: 'returned', value };
          this.scheduleTick();
        },
        (error) => end({ is: 'threw', error, failed: this.#results.lastFailures[0] }),
      );
      this.scheduleTick();
    });
  }

  /**
   * Starts the handler's next operation, and returns the promise that the handler awaits. `begin`
   * performs it, unless the log has it.
   */
  start(
    kind: OperationKind,
    name: string,
    begin: BeginOperation,
    decode: DecodeEnding,
    options: StartOptions = {},
  ): Promise<unknown> {
    const { subject, position, identity } = options;
    const owner = this.items.current;
    const { branch = owner === undefined ? currentBranch() : null } = options;
    if (this.#end !== null) this.#wake();
    if (this.#end?.is === 'returned' && this.#replay === null) {
      this.#options.onLateWork(describeOperation({ kind, name }));
    }

    const isLive = this.#end === null && position === undefined;
    const origin = isLive ? this.guard.findOrigin({ kind, name }, branch, identity) : ORDERED;
    const readHash =
      identity?.isReadOnly === true ? this.guard.hash(identity.derive!()) : undefined;
    let placed: Operation;
    if (position !== undefined) {
      placed = { ...position, kind, name };
    } else if (owner === undefined) {
      placed = this.order.place(kind, name, branch, origin.tag, readHash);
    } else {
      placed = this.items.place(owner, kind, name, origin.tag, readHash);
    }

    const { at } = placed;
    const logged = this.log.operations.get(at);
    const started = createOperation(
      { kind, name, begin, decode },
      placed,
      logged,
      owner,
      this.order.turn,
      this.noteAwaited,
    );
    const { scope } = this;
    if (scope !== undefined && at < COMPENSATIONS) Object.assign(started, { scope });
    if (readHash !== undefined) Object.assign(started, { dataHash: readHash, isReadOnly: true });
    this.created.push(started);
    this.#barredWork?.noteStart(started);

    if (!this.#admit(started) || !this.#isConsistent(started, origin, logged, subject)) {
      return started.promise;
    }
    this.lostBranches.noteStart(started, branch === null, this.#open.size);
    this.#continue(started, logged);
    return started.promise;
  }

  /** Adds a new operation to the run. Returns false if the run is over. */
  #admit(started: StartedOperation): boolean {
    if (this.#replay?.isOver === true && started.at < COMPENSATIONS) return false;

    if (this.started.size === 0) {
      this.#signal.addEventListener('abort', this.#abort, { once: true });
    }
    this.#open.add(started);
    if (isUnordered(started)) this.#openUnordered += 1;
    if (this.#signal.aborted) this.#abort();
    if (this.#link.isHeld?.() === false) {
      this.#endAsLost(new Error('the host has reloaded, or its lease has ended'));
    }
    if (this.#end !== null) {
      this.isSpoiled = true;
      return false;
    }

    this.started.set(started.at, (this.lastStarted = started));
    if (started.owner !== undefined) this.#noteItemStart(started.owner);
    return true;
  }

  /**
   * Fails the run, and returns false, if the operation could be taken for another one or differs
   * from its stored form.
   */
  #isConsistent(
    started: StartedOperation,
    origin: Origin,
    logged: LoggedOperation | undefined,
    subject: unknown,
  ): boolean {
    if (!this.guard.accepts(started, origin, logged)) return false;
    if (started.isUncertain === true && !checkNamesakes(this, started, this.#open)) return false;
    if (!this.#signals.noteStart(started)) return false;

    const comparable = this.#results.hasRewordedError ? undefined : logged;
    const difference = this.#options.replayCheck.check(started, comparable, subject);
    if (difference !== null) {
      this.fail(difference, started);
    } else if (logged !== undefined && logged.state !== 'void') {
      const hasOtherTag = logged.tag !== undefined && logged.tag !== started.tag;
      if (!started.wasStarted) {
        this.stop(mismatchEnd(logged, `starts ${describeOperation(started)}`));
      } else if (hasOtherTag) {
        this.stop(mismatchEnd(logged, 'starts it with another key or input'));
      }
    }
    return this.#end === null;
  }

  /** Brings an operation into the state that the log has for it. */
  #continue(started: StartedOperation, logged: LoggedOperation | undefined): void {
    const isNew = logged === undefined || logged.state === 'void';
    if (started.owner === undefined && !isNew) this.#results.lastFailures = [];
    if (isNew) this.#expectsLateOperation = false;
    if (logged !== undefined) this.#timers.extend('forEarlierResult');

    if (!isNew) {
      if (logged.state === 'dormant') this.#makeDormant(started);
      else if (logged.state === 'abandoned') this.close(started, 'abandoned');
      else if (logged.state === 'paused' || logged.state === 'due') this.#pause(started);
    } else if (
      this.#afterFailure === null &&
      (started.owner !== undefined || this.#results.lastFailures.length === 0)
    ) {
      this.begin(started);
    } else {
      if (this.#afterFailure === null) afterMicrotasks(this.#beginAfterFailure);
      (this.#afterFailure ??= []).push(started);
    }
    if (logged !== undefined || this.#replay !== null || this.#returned !== null) {
      this.scheduleTick();
    }
  }

  /**
   * A concurrency limiter starts its next task while a failure is on its way to ending the handler.
   * That task does not begin, because the retry of the dead letter could then not run the failed
   * step again without repeating it.
   */
  readonly #beginAfterFailure = (): void => {
    const hasThrown = this.hasSettled && this.#returned === null;
    const operations =
      this.#afterFailure?.filter(({ promise }) => !hasThrown || !usesOf(promise).isUsed) ?? [];
    this.#afterFailure = null;
    if (operations.length > 0 && this.#end === null) this.#results.lastFailures = [];
    for (const started of operations) if (this.#end === null) this.begin(started);
  };

  #stopWithError(error: unknown): void {
    this.#beginAfterFailure();
    this.stop({ is: 'threw', error, failed: this.#results.lastFailures[0] });
  }

  /** Ends a run whose handler has returned, unless it has left work behind. */
  readonly #finishUnawaited = (): void => {
    if (this.#end !== null || this.#returned === null) return;
    if (this.#replay !== null) return this.stop(this.#returned);

    this.#beginAfterFailure();
    const mayHaveLeftWork =
      this.#open.size > 0 || this.#items?.hasBusyItem === true || this.#unawaited !== undefined;
    if (mayHaveLeftWork && this.unawaited.review()) return;

    const failures = this.#unawaited?.unusedFailures ?? [];
    if (failures.length === 0) {
      return this.#checkAllStarted() ? this.stop(this.#returned) : undefined;
    }
    // The handler has never seen these failures, so nothing depends on them.
    this.#results.lastFailures = failures.flatMap(({ entry }) => entry ?? []);
    this.#stopWithError(failures[0]!.error);
  };

  /** Fails the message with an error that code which the handler has not awaited did not catch. */
  failUnhandled(error: unknown): void {
    if (this.#replay === null) this.#stopWithError(error);
  }

  /**
   * The handler is still running although it is suspended, because it waited for I/O outside steps.
   * It has to run again.
   */
  #wake(): void {
    if (this.#end?.is !== 'suspended' || !this.#mayWake || !this.order.followsIo) return;
    this.#mayWake = false;
    this.#link.request({ do: 'wake' }, 0).catch(ignore); // the fleet has closed
  }

  #noteItemStart(item: MapItem): void {
    item.failures = [];
    this.items.countOpen(item, 1);
    this.#timers.reset('forItem');
  }

  /**
   * Call when a map fails. `failures` ended its items, and count as those of the code around it:
   * `parent`, or the handler.
   */
  adoptFailures(parent: MapItem | undefined, failures: EndedEntry[]): void {
    if (parent === undefined) this.#results.lastFailures = failures;
    else parent.failures = failures;
  }

  /** Call when an item has ended, after which the run may be able to suspend. */
  review(): void {
    this.#finishIfIdle();
  }

  /** Leaves it to `ctx.race` to decide whether a wait has lost. */
  leaveToRace(started: StartedOperation): void {
    this.#signals.remove(started);
  }

  /** Ends an operation that has lost a race. Resolves with whether that is durable. */
  abandon(started: StartedOperation, mayRepeat: boolean): Promise<boolean> {
    this.close(started, 'abandoned');
    started.controller?.abort(new CancelledError('the step has lost a race'));
    return this.send({
      do: 'abandon',
      ...operationIdentity(started),
      ...(mayRepeat && { mayRepeat }),
    });
  }

  /** Ends an operation that the handler no longer awaits, while other work continues. */
  cancel(started: StartedOperation): void {
    if (started.state !== 'open' && started.state !== 'dormant') return;
    if (hasEffect(started)) return void this.abandon(started, false);
    // Its item stays open, because it does no I/O that the run would have to wait for.
    if (started.owner !== undefined) this.items.countOpen(started.owner, 1);
    this.close(started, 'abandoned');
  }

  isAbandoned(at: number): boolean {
    return this.started.get(at)?.state === 'abandoned';
  }

  close(started: StartedOperation, state: 'ended' | 'abandoned'): void {
    const wasOpen = started.state === 'open' || started.state === 'dormant';
    started.state = state;
    if (!wasOpen) return;
    this.#open.delete(started);
    if (isUnordered(started)) this.#openUnordered -= 1;
    this.#awaited.delete(started);
    this.#paused.delete(started);
    if (started.owner !== undefined) this.items.countOpen(started.owner, -1);
  }

  /**
   * Like `hold`, for Skein's own I/O within the handler's code. See `ResultDelivery.extendTurn`.
   */
  extendTurn<T>(work: Promise<T>): Promise<T> {
    return this.hold(this.#results.extendTurn(work));
  }

  /**
   * Resolves once the requests of the current turn are durable. Never resolves if they are lost,
   * like a result.
   */
  async whenStored(): Promise<void> {
    await this.extendTurn(endOfMicrotasks().then(() => this.#lastRequest));
    if (this.#end !== null) await new Promise(ignore);
  }

  /**
   * Keeps the handler from being suspended, and a failed attempt from ending, until the promise has
   * settled.
   */
  hold<T>(promise: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#busyCount -= 1;
      this.#finishIfIdle();
    };
    this.#busyCount += 1;
    promise.then(release, release);
    return promise;
  }

  /**
   * Sends a request to the actor, and keeps the run from ending meanwhile. Resolves with whether
   * the request became durable.
   */
  send(request: StepRequest, chars = 0): Promise<boolean> {
    if (PROGRESS_REQUESTS.has(request.do) && this.isAbandoned((request as Operation).at)) {
      return Promise.resolve(true);
    }

    const answered = (isDurable: boolean): boolean => {
      this.#pendingRequests -= 1;
      this.#finishIfIdle();
      return isDurable;
    };

    this.#pendingRequests += 1;
    return (this.#lastRequest = this.#link.request(request, chars).then(
      () => answered(true),
      (error: unknown) => {
        this.#endAsLost(error);
        return answered(false);
      },
    ));
  }

  /**
   * Ends the run with an error that the handler cannot catch, and that no further attempt would
   * avoid.
   */
  readonly fail = (error: unknown, failed?: Operation): void => {
    if (this.#signal.aborted) return this.stop({ is: 'threw', error });
    const end: RunEnd = {
      is: 'threw',
      error: asFinal(error as Error),
      failed: failed && { ...operationIdentity(failed), is: 'ended' },
    };
    // The run may have just ended with a retryable error that is not reported yet. Replace that
    // error, because a retry would repeat a step that has already run.
    if (this.#finish !== null && this.#end?.is === 'threw') this.#end = end;
    this.stop(end);
  };

  /**
   * Ends the run with an error that the handler cannot catch. Unlike `fail`, this allows another
   * attempt.
   */
  failAttempt(error: Error): void {
    this.stop({ is: 'threw', error });
  }

  /** Whether an operation runs although the handler only catches up with its log. */
  mayBeginInReplay(started: StartedOperation): boolean {
    return (
      started.at >= COMPENSATIONS ||
      (started.isReadOnly === true && isUnordered(started) && !this.#options.isCheck)
    );
  }

  /** Performs an operation that has no stored result. */
  begin(started: StartedOperation): void {
    if (
      started.state === 'abandoned' ||
      (this.#replay !== null && !this.mayBeginInReplay(started))
    ) {
      return;
    }
    if (this.#barredWork?.postpone(started) === true) return this.scheduleTick();
    const { at, kind, name } = started;
    const logged = this.log.operations.get(at);
    const loggedBefore = logged?.kind === kind && logged.name === name ? logged : undefined;

    let ready: Promise<unknown> | undefined;
    const isUncertain = started.isUncertain === true && hasEffect(started);
    if (isUncertain && started.wasStarted) {
      // An operation of the same name may still start, and this one could have taken its
      // idempotency key.
      ready = new Promise<void>((resolve) => void this.#options.pause(NAMESAKE_WAIT_MS, resolve));
      started.wasStarted = false;
    } else if (started.needsAnnouncing === true || (isUncertain && loggedBefore === undefined)) {
      ready = this.send({ do: 'announce', ...operationIdentity(started) });
      started.needsAnnouncing = false;
    }

    const begin = (): Promise<void> => started.begin(operationIdentity(started), loggedBefore);
    const begun =
      ready?.then(() => (this.isOver || this.isAbandoned(at) ? undefined : begin())) ?? begin();
    this.hold(begun).catch(this.fail);
  }

  #makeDormant(started: StartedOperation | undefined): void {
    if (started === undefined || started.state === 'ended' || started.state === 'abandoned') return;
    started.state = 'dormant';
    this.#awaited.delete(started);
    this.#signals.review(started);
  }

  #pause(started: StartedOperation): void {
    if (started.state === 'abandoned') return;
    if (this.#replay !== null && !this.mayBeginInReplay(started)) return;
    this.#paused.add(started);
    if (started.kind === 'step' && started.awaitedAt !== undefined) this.#awaited.add(started);
    this.scheduleTick();
  }

  /**
   * Call when the handler returns. Fails the run, and returns false, if the log has an operation
   * that the handler did not start.
   */
  #checkAllStarted(): boolean {
    for (let at = this.order.next; at < this.log.extent && this.#end === null; at++) {
      const logged = this.log.operations.get(at);
      const isExpected = logged !== undefined && logged.state !== 'void' && !isUnordered(logged);
      if (isExpected && !this.started.has(at)) this.stop(mismatchEnd(logged, 'returns'));
    }
    for (const logged of this.items.unclaimed) {
      if (logged.state !== 'void') this.stop(mismatchEnd(logged, 'returns'));
    }
    return this.#end === null;
  }

  /**
   * Ends the run on abort if it has an open operation. Otherwise the handler has to notice its
   * abort signal, and keeps its concurrency slot until it does.
   */
  readonly #abort = (): void => {
    if (this.#open.size === 0 || this.#end !== null) return;
    this.#results.lastFailures = [];
    this.stop({ is: 'threw', error: this.#signal.reason });
  };

  readonly #endAsLost = (error: unknown): void => {
    if (this.#end?.is !== 'threw') this.#end = { is: 'lost', error };
    this.#finishIfIdle();
  };

  stop(end: RunEnd): void {
    this.#end ??= end;
    this.#finishIfIdle();
  }

  /**
   * An operation blocks the handler only once it is awaited: a call may be started early, and other
   * work done meanwhile.
   */
  readonly noteAwaited = (started: StartedOperation): void => {
    const isClosed = started.state === 'ended' || started.state === 'abandoned';
    if (!isClosed && this.#end !== null) this.isSpoiled = true;
    started.awaitedAt ??= this.deliveries;
    if (isClosed || this.#end !== null || this.#replay?.isOver === true) return;

    if (started.state === 'dormant') return this.#signals.review(started);
    if (started.kind === 'step' && !this.#paused.has(started)) return;
    this.#awaited.add(started);
    this.scheduleTick();
  };

  /**
   * Call after any change of state. If the run has ended and nothing is pending, this resolves the
   * promise of `run` or `resume`.
   */
  #finishIfIdle(): void {
    const end = this.#end;
    const finish = this.#finish;
    const hasToReview =
      this.#awaited.size > 0 ||
      this.#barredWork?.hasPostponed === true ||
      this.#replay !== null ||
      this.#returned !== null;
    if (end === null) return hasToReview ? this.scheduleTick() : undefined;
    // Wait for steps that run in parallel with a failure, so that they are stored and the next
    // attempt does not repeat them.
    const hasUnfinishedWork =
      this.#pendingRequests > 0 || (end.is !== 'returned' && this.#busyCount > 0);
    if (finish === null || hasUnfinishedWork) return;
    if (end.is === 'threw' && reportFailures(this, this.#results.lastFailures.splice(0))) return;

    this.#finish = null;
    this.#timers.clear();
    this.#signal.removeEventListener('abort', this.#abort);
    finish(end);
  }

  scheduleTick(): void {
    if (this.#isTickPending) return;
    this.#isTickPending = true;
    this.#link.defer(this.#tick);
  }

  /**
   * Runs after the microtasks have drained. It delivers the next result if there is one. Otherwise
   * it starts the operations that can now continue, and suspends the run if the handler only waits.
   */
  readonly #tick = (): void => {
    this.#isTickPending = false;
    if (this.#replay === null) this.#finishUnawaited();
    if (this.#unawaited?.isTracing === true) return;

    if (this.#results.deliverNext() || this.#end !== null) return;
    if (this.#replay?.isOver === false) return this.#checkReplay();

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

    for (const started of this.#barredWork?.takePostponed() ?? []) {
      const error = this.barredWork.findError(started);
      if (error !== undefined) return this.fail(error, started);
      this.begin(started);
    }

    const isBusy =
      this.#busyCount + this.#pendingRequests > 0 || this.#unawaited?.isWatching === true;
    if (this.#options.canSuspend && !isBusy) this.#suspendIfWaiting();
  };

  #suspendIfWaiting(): void {
    const waiting: Operation[] = [];
    for (const started of this.#awaited) {
      const { at, kind, name, promise, wrapper = promise } = started;
      if (this.#returned === null && usesOf(wrapper)!.isLost) this.#awaited.delete(started);
      else if (waiting.push({ at, kind, name }) === AUDITED_WAITS_MAX) break;
    }

    if (
      waiting.length === 0 ||
      (this.items.hasBusyItem && this.#timers.isStillWaiting('forItem'))
    ) {
      return;
    }
    if (this.#expectsLateOperation && this.#timers.isStillWaiting('forLateOperation')) return;
    // If that operation has not come, it was a response to the suspension itself.
    this.#mayWake = !this.#expectsLateOperation;
    this.#expectsLateOperation = false;
    this.stop({ is: 'suspended', outcome: { waiting, seen: this.log.length } });
  }

  /**
   * Ends a `replay` once the handler has received all stored results, and has returned or waits for
   * something new.
   */
  #checkReplay(): void {
    const replay = this.#replay!;
    if (this.#returned !== null) {
      return this.#checkAllStarted() ? replay.end(this.#returned) : undefined;
    }
    if (!this.#results.isCaughtUp) return;
    replay.onCaughtUp();
    if (this.#open.size > 0 && this.#busyCount === 0) replay.end(null);
  }
}
