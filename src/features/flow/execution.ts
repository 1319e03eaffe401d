/**
 * One run of a handler against its step log. It matches the handler's operations with the log, ends each from there, and notices when
 * the handler can only wait. Results are handed over one at a time and in log order, with the microtasks drained in between, so that
 * parallel branches start their next operations in the same order in every run.
 */
import { type Json, NonDeterminismError } from '../../core/kernel/index.ts';
import { BranchInputs, type Swap } from './branch-inputs.ts';
import { currentBranch, skeinHandlerRoot } from './call-sites.ts';
import {
  COMPENSATIONS,
  type Ended,
  isNumbered,
  type Operation,
  type OperationKind,
  operationOf,
  type StepEntry,
  StepLog,
  type StepRequest,
  type Suspended,
} from './core/index.ts';
import type { Begin, Decode, ExecutionOptions, Started } from './execution-types.ts';
import { asFinal } from './failures.ts';
import { OperationOrder, type Placed } from './operation-order.ts';
import { unrecorded } from './promise-graph.ts';
import { SignalWaits } from './signal-waits.ts';
import { WaitPromise } from './wait-promise.ts';

const AUDITED_WAITS_MAX = 8;
/** How long stored results are held back while other parts of the handler may still be in I/O outside steps. */
const PATIENCE_MS = { forEarlierResult: 5_000, forNamesake: 1_000 } as const;

/** The connection of a run to its actor. */
export interface StepLink {
  /** Resolves once the request is durable, and after the entries that it caused were received. `chars`: roughly its size. */
  request(request: StepRequest, chars: number): Promise<void>;
  /** False once the actor has been loaded again, or another process may have taken it over. */
  readonly isHeld?: (() => boolean) | undefined;
  /** Calls back once the pending microtasks have run. */
  defer(callback: () => void): void;
  /** Passes each entry of the log to `receive`, in order. Resolves when the stored ones have been passed. */
  follow(receive: (entry: StepEntry) => void): Promise<void> | null;
}

/** How a run ended. `lost`: its requests could not be stored. */
export type RunEnd =
  | { readonly is: 'returned'; readonly value: unknown }
  /** `failed`: the step or call whose failure the handler did not deal with. */
  | { readonly is: 'threw'; readonly error: unknown; readonly failed?: Ended | undefined; readonly isMismatch?: true }
  | { readonly is: 'lost'; readonly error: unknown }
  | { readonly is: 'suspended'; readonly outcome: Omit<Suspended, 'spends'> };

/** Thrown by a `Decode` for a signal with invalid data. The wait starts again. */
export class InvalidSignal extends Error {}

const ignore = (): void => {};
const NO_PARTS: readonly Json[] = [];

export class Execution {
  readonly log: StepLog = new StepLog();
  /** By position, in the order in which they were started. */
  readonly started: Map<number, Started> = new Map();
  lastStarted: Started | undefined;
  /** The handler itself has returned or thrown. */
  hasSettled = false;
  /** The handler has done something since its suspension, so it cannot be continued. */
  isSpoiled = false;
  /** The number of results that the handler has received. */
  deliveries = 0;
  /** The position of the last of them, or -1. */
  lastEnded = -1;
  readonly #options: ExecutionOptions;
  #link: StepLink;
  #signal: AbortSignal;
  readonly #awaited = new Set<Started>();
  /** Operations that wait for their next attempt or for a budget. */
  readonly #paused = new Set<Started>();
  /** Failed steps and calls after which the handler has started nothing. */
  #lastFailures: Ended[] = [];
  /** Set once the handler's operations only return what is stored. */
  #replay: { readonly onCaughtUp: () => void; readonly done: () => void; isOver: boolean } | null = null;
  readonly #order = new OperationOrder(this.log, this.started);
  readonly #signals: SignalWaits;
  /** Only for a handler with parallel I/O outside steps. */
  #inputs: BranchInputs | undefined;
  /** Steps and calls that start once all stored ones have shown their inputs. */
  readonly #heldBack: Started[] = [];
  /** Cancels the timer, or is null once it has ended. */
  readonly #patience = new Map<keyof typeof PATIENCE_MS, (() => void) | null>();
  /** The open operations that only their name identifies. */
  readonly #unlabelled = new Set<Started>();
  #open = 0;
  /** Running steps and other work that keeps the handler from being suspended. */
  #busy = 0;
  #unanswered = 0;
  #isDelivering = false;
  #isTickPending = false;
  #end: RunEnd | null = null;
  #finish: ((end: RunEnd) => void) | null = null;

  constructor(link: StepLink, signal: AbortSignal, options: ExecutionOptions) {
    this.#options = options;
    this.#link = link;
    this.#signal = signal;
    this.#signals = new SignalWaits(this, options, () => this.#scheduleTick());
  }

  /** Nothing more is started or delivered. */
  get isOver(): boolean {
    return this.#end !== null;
  }

  /** No step is running, which might depend on the handler going on. */
  get canRestart(): boolean {
    return this.#options.canSuspend && this.#busy === 0;
  }

  get hasPaused(): boolean {
    return this.#paused.size > 0;
  }

  /** Whether the log continues beyond the operations that the handler has started. */
  get isBehindLog(): boolean {
    return this.#order.next < this.log.extent;
  }

  /** Whether the log has results that the handler has not received, of operations that it has not started. */
  get isBehindStored(): boolean {
    return [...this.log.undelivered.keys()].some((at) => at < COMPENSATIONS && !this.started.has(at));
  }

  readonly receive = (entry: StepEntry): void => {
    this.log.add(entry);
    if (this.started.size === 0) return;
    const started = entry.is === 'paused' ? this.started.get(entry.at) : undefined;
    if (started !== undefined) this.#pause(started);
    if (entry.is === 'returned') this.#makeDormant(this.started.get(entry.at));
    if (entry.is === 'due') this.#scheduleTick();
    if (entry.is === 'ended' || entry.is === 'paused') this.#options.onProgress();
    if (entry.is === 'ended' && !this.#isTickPending) this.#deliverNext();
  };

  /** Calls the handler. Never rejects. */
  run(handler: () => unknown): Promise<RunEnd> {
    this.log.loaded();
    this.#order.beginTurn();
    let hasWaited = false;
    for (const { kind, inputs } of this.log.operations.values()) {
      hasWaited ||= kind === 'signal';
      if (inputs !== undefined) this.#inputs ??= new BranchInputs(this.log, this.#options.idempotencyKey);
    }
    return new Promise((resolve) => {
      this.#finish = resolve;
      const settled = (end: RunEnd): void => {
        this.hasSettled = this.isSpoiled = true;
        if (end.is === 'returned' && this.#replay === null) this.#checkAllStarted();
        this.#stop(end);
      };
      const root = (): Promise<void> =>
        skeinHandlerRoot(
          handler,
          (value) => settled({ is: 'returned', value }),
          (error) => settled({ is: 'threw', error, failed: this.#lastFailures[0] }),
        );
      this.#signals.graph.run(root, hasWaited);
      if (this.#signals.graph.isOn) this.#signal.addEventListener('abort', this.#abort, { once: true });
    });
  }

  /** Continues a suspended handler in a new run. Never rejects. */
  resume(link: StepLink, signal: AbortSignal): Promise<RunEnd> {
    [this.#link, this.#signal, this.#end] = [link, signal, null];
    this.#signals.graph.turn(this.#signals.graph.isComplete);
    return new Promise((resolve) => {
      this.#finish = resolve;
      signal.addEventListener('abort', this.#abort, { once: true });
      if (signal.aborted) this.#abort();
      this.#scheduleTick();
    });
  }

  /**
   * Within `run`: calls a handler that gets what is stored and starts nothing. Resolves with how it ended, or with null once it waits
   * for something new. `onCaughtUp` is called when it has received everything.
   */
  replay(handler: () => unknown, onCaughtUp: () => void): Promise<RunEnd | null> {
    return new Promise((resolve) => {
      const end = (how: RunEnd | null): void => {
        if (this.#replay!.isOver) return;
        this.#replay!.isOver = true;
        this.#awaited.clear();
        this.#lastFailures = [];
        onCaughtUp();
        resolve(how);
      };
      this.#replay = { onCaughtUp, done: () => end(null), isOver: false };
      void skeinHandlerRoot(
        handler,
        (value) => (this.#replay!.isOver || this.#checkAllStarted()) && end({ is: 'returned', value }),
        (error) => end({ is: 'threw', error, failed: this.#lastFailures[0] }),
      );
      this.#scheduleTick();
    });
  }

  /**
   * Starts the handler's next operation, or the compensation at the position `compensation`. `begin` is called unless the log has it.
   * `subject`: the function of a step, or the data of a call.
   */
  start(
    kind: OperationKind,
    name: string,
    begin: Begin,
    decode: Decode,
    subject?: unknown,
    branch: string | null = currentBranch(),
    compensation?: number,
  ): Promise<unknown> {
    const started = unrecorded(() => this.#start({ kind, name, begin, decode }, subject, branch, compensation));
    if (kind === 'signal' && this.#end === null && this.#replay === null) this.#signals.add(started);
    return started.promise;
  }

  #start(
    { kind, name, begin, decode }: Pick<Started, 'kind' | 'name' | 'begin' | 'decode'>,
    subject: unknown,
    branch: string | null,
    compensation: number | undefined,
  ): Started {
    const isReplayed = this.#replay !== null && compensation === undefined;
    const placed: Placed =
      compensation === undefined
        ? this.#order.place(kind, name, branch)
        : { at: compensation, kind, name, isAfterIo: false, isUncertain: false };
    const { at, isAfterIo, isUncertain } = placed;
    const logged = this.log.operations.get(at);
    const isStored = logged?.state === 'ended';
    let [resolve, reject]: Started['resolve'][] = [];
    const promise = new (kind === 'step' ? Promise : WaitPromise)((...settlers) => void ([resolve, reject] = settlers));
    promise.catch(ignore); // an operation that the handler never awaits must not end the process
    const started: Started = {
      at,
      kind,
      name,
      ...(placed.branch === undefined ? null : { branch: placed.branch }),
      isUncertain,
      isStored,
      begin,
      decode,
      promise,
      resolve: resolve!,
      reject: reject!,
      state: 'open',
    };
    // V8 allocates a function literal that is assigned to a property in the old generation, where it would keep the whole run alive.
    const onAwait = (): void => this.#await(started);
    if (promise instanceof WaitPromise) promise.onAwait = onAwait;
    if (isReplayed && this.#replay!.isOver) return started;
    if (this.started.size === 0) this.#signal.addEventListener('abort', this.#abort, { once: true });
    this.#open += 1;
    if (this.#signal.aborted) this.#abort();
    if (this.#link.isHeld?.() === false) this.#lose(new Error('the host has reloaded, or its lease has ended'));
    if (this.#end !== null) {
      this.isSpoiled = true;
      return started;
    }
    this.started.set(at, (this.lastStarted = started));
    this.#lastFailures = [];
    this.#signals.noteStart(started, logged);
    if (!this.#isDistinct(started, isAfterIo)) return started;
    if (logged?.inputs !== undefined || (placed.isUnsteady === true && subject !== undefined)) {
      this.#inputs ??= new BranchInputs(this.log, this.#options.idempotencyKey);
      this.#failIfSwapped(started, this.#inputs.check(started, subject));
      if (this.isOver) return started;
    }
    if (logged !== undefined) this.#renewPatience();
    if (logged === undefined || logged.state === 'void') this.#begin(started);
    else if (logged.kind !== kind || logged.name !== name) this.#mismatch(logged, `starts ${describe(started)}`);
    else if (logged.state === 'dormant') this.#makeDormant(started);
    else if (logged.state === 'paused' || logged.state === 'due') this.#pause(started);
    if (logged !== undefined || isReplayed) this.#scheduleTick();
    return started;
  }

  /** The handler is not suspended, and a failed attempt does not end, before the promise has settled. */
  hold<T>(promise: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#busy -= 1;
      this.#changed();
    };
    this.#busy += 1;
    promise.then(release, release);
    return promise;
  }

  /** The run does not end before the request is durable. Resolves with whether it is. */
  send(request: StepRequest, chars = 0): Promise<boolean> {
    const answered = (isDurable: boolean): boolean => {
      this.#unanswered -= 1;
      this.#changed();
      return isDurable;
    };
    this.#unanswered += 1;
    return unrecorded(() => this.#link.request(request, chars)).then(
      () => answered(true),
      (error: unknown) => {
        this.#lose(error);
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
      failed: failed && { ...operationOf(failed), is: 'ended' },
    };
    // A step that has run must not go unnoticed, even if the handler has ended meanwhile.
    if (this.#finish !== null && this.#end?.is === 'threw') this.#end = end;
    this.#stop(end);
  };

  /** Ends the attempt with an error that the handler cannot catch. */
  failAttempt(error: Error): void {
    this.#stop({ is: 'threw', error });
  }

  /** Fails the run if a stored result may belong to another open operation of the same name. */
  #isDistinct(started: Started, isAfterIo: boolean): boolean {
    if (started.kind === 'sleep' || (started.branch !== undefined && !isNumbered(started))) return true;
    if (isAfterIo)
      for (const other of this.#unlabelled) {
        const isNamesake = other.kind === started.kind && other.name === started.name;
        if (!isNamesake || !(other.isUncertain || started.isUncertain) || !(other.isStored || started.isStored)) continue;
        const error = new NonDeterminismError(
          `NonDeterminismError: ${describe(started)} is started in parallel after I/O outside a step, so its stored results cannot be told apart; give each its own name or move that I/O into a step, and start the dead letter again`,
        );
        this.#stop({ is: 'threw', error: asFinal(error), isMismatch: true });
        return false;
      }
    this.#unlabelled.add(started);
    return true;
  }

  /**
   * Workers that share a queue take the same items only if they get their results in the stored order. And a result that only a name
   * identifies waits to see whether a second operation of that name claims it.
   */
  #holdsBack({ at, kind, branch }: Ended, started: Started | undefined): boolean {
    const isHeld = started === undefined ? branch !== undefined && at < COMPENSATIONS : started.isUncertain && started.isStored;
    if (!isHeld || kind === 'sleep') return false;
    return this.#isPatient(started === undefined ? 'forEarlierResult' : 'forNamesake');
  }

  #isPatient(reason: keyof typeof PATIENCE_MS): boolean {
    const giveUp = (): void => {
      this.#patience.set(reason, null);
      this.#scheduleTick();
    };
    if (!this.#patience.has(reason)) this.#patience.set(reason, this.#options.pause(PATIENCE_MS[reason], giveUp));
    return this.#patience.get(reason) !== null;
  }

  #renewPatience(): void {
    const cancel = this.#patience.get('forEarlierResult');
    if (cancel == null) return;
    cancel();
    this.#patience.delete('forEarlierResult');
  }

  #begin(started: Started): void {
    if (this.#replay !== null && started.at < COMPENSATIONS) return;
    const { at, kind, inputs } = started;
    if (kind !== 'sleep' && kind !== 'signal' && at < COMPENSATIONS && this.#inputs?.isIncomplete === true) {
      if (this.#isPatient('forEarlierResult')) return void this.#heldBack.push(started);
      this.#failIfSwapped(started, this.#inputs.checkUnclaimed(started));
      if (this.isOver) return;
    }
    const restarts = kind === 'signal' ? this.#signals.passOn(started.name) : null;
    const logged = this.log.operations.get(at);
    const own = logged?.kind === kind && logged.name === started.name ? logged : undefined;
    const begin = (): Promise<void> => started.begin(operationOf(started), own);
    started.inputs = undefined;
    if (inputs !== undefined) {
      const announced = this.send({ do: 'announce', ...operationOf(started), inputs });
      this.hold(announced.then(() => (this.isOver ? undefined : begin()))).catch(this.fail);
    } else if (restarts !== 'before') this.hold(begin()).catch(this.fail);
    if (restarts !== null) this.#restart(started);
  }

  /** Runs the handler again from the top, so that no trace is left of a signal that it has taken back from a wait. */
  #restart(wait: Operation): void {
    this.isSpoiled = true;
    this.#stop({ is: 'suspended', outcome: { waiting: [operationOf(wait)], seen: -1 } });
  }

  #makeDormant(started: Started | undefined): void {
    if (started === undefined || started.state === 'ended') return;
    started.state = 'dormant';
    this.#awaited.delete(started);
    this.#signals.review(started);
  }

  /** It is not reported as a mismatch, because the plain retry of such a dead letter would repeat the finished steps. */
  #failIfSwapped(started: Started, swap: Swap | null): void {
    if (swap === null) return;
    const problem =
      swap === 'hidden'
        ? 'now starts in another order, and no local variable shows which item each branch has, so stored results could be swapped; name each step by its item'
        : `one branch now has the ${JSON.stringify(swap.variable)} that another had in an earlier run, so stored results would be swapped; take each item from its queue before that I/O`;
    const error = new NonDeterminismError(
      `NonDeterminismError: ${describe(started)} ran in parallel after I/O outside a step, and ${problem}, or move the I/O into a step`,
    );
    this.#stop({ is: 'threw', error: asFinal(error) });
  }

  #pause(started: Started): void {
    if (this.#replay !== null && started.at < COMPENSATIONS) return;
    this.#paused.add(started);
    if (started.kind === 'step') this.#awaited.add(started);
    this.#scheduleTick();
  }

  #checkAllStarted(): boolean {
    for (let at = this.#order.next; at < this.log.extent && this.#end === null; at++) {
      const logged = this.log.operations.get(at);
      if (logged !== undefined && logged.state !== 'void' && !this.started.has(at)) this.#mismatch(logged, 'returns');
    }
    return this.#end === null;
  }

  #mismatch(stored: Operation, instead: string): void {
    const error = new NonDeterminismError(
      `NonDeterminismError: operation ${(stored.at % COMPENSATIONS) + 1} of this message was stored as ${describe(stored)}, but the handler now ${instead}; put the change behind ctx.patched() and retry the dead letter, or it starts again with this code`,
    );
    this.#stop({ is: 'threw', error: asFinal(error), isMismatch: true });
  }

  /** A handler that is not in an operation is left to notice its signal, and keeps its slot until it has. */
  readonly #abort = (): void => {
    this.#signals.graph.turn(false);
    if (this.#open === 0 || this.#end !== null) return;
    this.#lastFailures = [];
    this.#stop({ is: 'threw', error: this.#signal.reason });
  };

  readonly #lose = (error: unknown): void => {
    if (this.#end?.is !== 'threw') this.#end = { is: 'lost', error };
    this.#changed();
  };

  #stop(end: RunEnd): void {
    this.#end ??= end;
    this.#changed();
  }

  #await(started: Started): void {
    if (started.state === 'ended' || this.#replay?.isOver === true) return;
    if (this.#end !== null) return void (this.isSpoiled = true);
    started.awaitedAt ??= this.deliveries;
    if (started.state === 'dormant') return;
    this.#awaited.add(started);
    this.#scheduleTick();
  }

  #changed(): void {
    const [end, finish] = [this.#end, this.#finish];
    if (end === null) return this.#awaited.size > 0 || this.#replay !== null ? this.#scheduleTick() : undefined;
    // Steps that run beside a failure are stored first, so that the next attempt does not repeat them.
    if (finish === null || this.#unanswered > 0 || (end.is !== 'returned' && this.#busy > 0)) return;
    if (end.is === 'threw' && this.#reportFailures()) return;
    this.#finish = null;
    this.isSpoiled ||= this.#signals.needsReplay;
    this.#signals.graph.turn(false);
    for (const cancel of this.#patience.values()) cancel?.();
    this.#patience.clear();
    this.#signal.removeEventListener('abort', this.#abort);
    finish(end);
  }

  /**
   * The next attempt runs the failed steps again, unless the handler has acted on their failure. Failed calls, and steps that must not
   * be retried, start again only if the dead letter is retried.
   */
  #reportFailures(): boolean {
    const failures = this.#lastFailures.splice(0);
    for (const entry of this.log.undelivered.values())
      if (entry.error !== undefined && this.started.has(entry.at)) failures.push(entry);
    this.log.undelivered.clear();
    const positions: number[] = [];
    for (const { at, error } of failures)
      if (error!.kind !== 'step' || error!.isFinal === true || error!.isExhausted === true) positions.push(at);
      else void this.send({ do: 'forget', at });
    if (positions.length > 0) void this.send({ do: 'blame', positions });
    return failures.length > 0;
  }

  #scheduleTick(): void {
    if (this.#isTickPending) return;
    this.#isTickPending = true;
    unrecorded(() => this.#link.defer(this.#tick));
  }

  readonly #tick = (): void => {
    this.#isTickPending = false;
    const outbid = this.#end === null ? this.#signals.endTrial() : null;
    if (outbid !== null) this.#restart(outbid);
    if (this.#deliverNext() || this.#end !== null) return;
    if (this.#replay?.isOver === false) return this.#checkReplay();
    if (this.#heldBack.length > 0 && this.#inputs!.isIncomplete && this.#isPatient('forEarlierResult')) return;
    for (const started of this.#heldBack.splice(0)) if (!this.isOver) this.#begin(started);
    for (const started of this.#replay === null ? this.#signals.wake() : []) {
      this.#awaited.add(started);
      if (!this.isOver) this.#begin(started);
    }
    for (const started of this.#paused) {
      if (this.log.operations.get(started.at)!.state !== 'due') continue;
      this.#paused.delete(started);
      if (started.kind === 'step') this.#awaited.delete(started);
      this.#begin(started);
    }
    if (!this.#options.canSuspend || this.#awaited.size === 0 || this.#busy + this.#unanswered + this.#heldBack.length > 0)
      return;
    const waiting: Operation[] = [];
    for (const { at, kind, name } of this.#awaited) if (waiting.push({ at, kind, name }) === AUDITED_WAITS_MAX) break;
    this.#stop({ is: 'suspended', outcome: { waiting, seen: this.log.length } });
  };

  #checkReplay(): void {
    for (const at of this.log.undelivered.keys()) if (at < COMPENSATIONS) return;
    this.#replay!.onCaughtUp();
    if (this.#open > 0 && this.#busy === 0) this.#replay!.done();
  }

  /** Returns whether the handler has something to continue with. */
  #deliverNext(): boolean {
    if (this.#end !== null || this.#isDelivering) return this.#isDelivering;
    for (const entry of this.log.undelivered.values()) {
      const started = this.started.get(entry.at);
      if (this.#holdsBack(entry, started)) return true;
      if (started === undefined) continue;
      this.log.undelivered.delete(entry.at);
      this.#deliver(started, entry);
      return true;
    }
    return false;
  }

  #deliver(started: Started, entry: Ended): void {
    const settle = (how: Started['resolve'], value: unknown): void => {
      this.#isDelivering = false;
      if (this.#end !== null) return;
      this.#awaited.delete(started);
      this.#scheduleTick();
      if (started.kind === 'signal' && !this.#signals.accept(started, how === started.resolve ? entry : null)) return;
      started.state = 'ended';
      this.lastEnded = started.at;
      this.#open -= 1;
      this.#unlabelled.delete(started);
      this.#order.beginTurn();
      this.#signals.graph.results = this.deliveries += 1;
      if (entry.error !== undefined) this.#lastFailures.push(entry);
      how(value);
    };
    const fail = (error: unknown): void => {
      if (entry.error !== undefined) return settle(started.reject, error);
      // An earlier version of the handler accepted the signal, and has acted on it.
      if (error instanceof InvalidSignal && this.isBehindLog) return settle(started.reject, asFinal(error.cause as Error));
      this.#isDelivering = false;
      if (!(error instanceof InvalidSignal)) return this.fail(error, started);
      if (this.#end !== null) return;
      void this.send({ do: 'forget', at: started.at, discarded: error.message });
      this.#begin(started);
      this.#scheduleTick();
    };
    try {
      const value = started.decode(entry, this.log.operations.get(entry.at)!.parts ?? NO_PARTS);
      if (!(value instanceof Promise)) return settle(started.resolve, value);
      this.#isDelivering = true;
      value.then((loaded) => settle(started.resolve, loaded), fail);
    } catch (error) {
      fail(error);
    }
  }
}

function describe({ kind, name }: Operation): string {
  return kind === 'sleep' ? 'a sleep' : `${kind === 'signal' ? 'waitForSignal' : kind} ${JSON.stringify(name)}`;
}
