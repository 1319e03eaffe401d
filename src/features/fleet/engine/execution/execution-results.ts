/**
 * Delivers the results in the step log to one run of a handler: one at a time and in log order, with the microtasks drained in
 * between, so that parallel branches start their next operations in the same order in every run.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import type { BranchGuard } from './branch-guard.ts';
import { noteFailure } from './caught-failures.ts';
import { COMPENSATIONS, type EndedEntry, type Operation, type StepLog, type StepRequest } from '../core/index.ts';
import type { ExecutionOptions, StartedOperation } from './execution-types.ts';
import { asFinal } from '../failures.ts';
import { isUnordered, type OperationOrder } from './operation-order.ts';
import type { SignalWaits } from '../inference.ts';

/** Thrown when decoding a signal with invalid data. The wait then starts again. */
export class InvalidSignal extends Error {}

const NO_PARTS: readonly Json[] = [];

/** The part of `Execution` that receives results. */
interface ReceivingRun {
  readonly log: StepLog;
  readonly order: OperationOrder;
  readonly started: ReadonlyMap<number, StartedOperation>;
  readonly isOver: boolean;
  readonly isBehindLog: boolean;
  deliveries: number;
  lastEnded: number;
  begin(started: StartedOperation): void;
  close(started: StartedOperation, state: 'ended'): void;
  fail(error: unknown, failed: Operation): void;
  send(request: StepRequest): Promise<boolean>;
  scheduleTick(): void;
}

export class ResultDelivery {
  /**
   * The failed steps and calls that the handler has received since it last started an operation. If it throws now, they are taken
   * as the cause.
   */
  lastFailures: EndedEntry[] = [];
  readonly #run: ReceivingRun;
  readonly #options: ExecutionOptions;
  readonly #guard: BranchGuard;
  readonly #signals: SignalWaits<StartedOperation>;
  readonly #awaited: Set<StartedOperation>;
  #isDelivering = false;

  constructor(
    run: ReceivingRun,
    options: ExecutionOptions,
    guard: BranchGuard,
    signals: SignalWaits<StartedOperation>,
    awaited: Set<StartedOperation>,
  ) {
    this.#run = run;
    this.#options = options;
    this.#guard = guard;
    this.#signals = signals;
    this.#awaited = awaited;
  }

  get isBehindStored(): boolean {
    return [...this.#run.log.undelivered.values()].some(
      (entry) => entry.at < COMPENSATIONS && !this.#run.started.has(entry.at) && !isUnordered(entry),
    );
  }

  /** Whether a handler that may start nothing new has received every stored result that it can reach. */
  get isCaughtUp(): boolean {
    // A new unordered operation cannot run here, so the handler will not reach the results behind it.
    const isBlocked = [...this.#run.started.values()].some((started) => isUnordered(started) && !started.wasStarted);
    for (const entry of this.#run.log.undelivered.values()) {
      if (entry.at < COMPENSATIONS && !isUnordered(entry) && !isBlocked) return false;
    }
    return true;
  }

  get #hasOpenUnordered(): boolean {
    return [...this.#run.started.values()].some((started) => isUnordered(started) && started.state === 'open');
  }

  /** Delivers the next result. Returns whether the handler has received one, or one is about to be delivered. */
  deliverNext(): boolean {
    if (this.#run.isOver || this.#isDelivering) return this.#isDelivering;
    for (const entry of this.#run.log.undelivered.values()) {
      const started = this.#run.started.get(entry.at);
      // The handler reaches the other operations only after the unordered ones, even if it has stored them earlier.
      if (started === undefined && this.#run.order.unordered !== undefined && this.#hasOpenUnordered) continue;
      if (this.#guard.holdsBack(entry, started)) return true;
      if (started === undefined || started.state === 'abandoned') continue;
      this.#run.log.undelivered.delete(entry.at);
      this.#deliver(started, entry);
      return true;
    }
    return false;
  }

  /**
   * Decodes a stored result and settles the operation's promise. A signal with invalid data is discarded, and its wait starts
   * again.
   */
  #deliver(started: StartedOperation, entry: EndedEntry): void {
    const settle = (resolveOrReject: StartedOperation['resolve'], value: unknown): void => {
      this.#isDelivering = false;
      if (this.#run.isOver) return;
      this.#awaited.delete(started);
      this.#run.scheduleTick();
      if (started.state === 'abandoned') return;
      if (started.kind === 'signal' && !this.#signals.accept(started, resolveOrReject === started.resolve ? entry : null)) return;

      this.#run.close(started, 'ended');
      started.ending = entry;
      started.deliveredAt = this.#run.deliveries;
      if (!isUnordered(started)) this.#run.lastEnded = started.at;
      this.#run.order.beginTurn();
      this.#run.deliveries += 1;
      this.#signals.graph.results = this.#run.deliveries;
      if (started.owner !== undefined) started.owner.deliveries = this.#run.deliveries;

      if (entry.error !== undefined) {
        (started.owner?.failures ?? this.lastFailures).push(entry);
        noteFailure(value, entry, this.#run.log);
      }
      if (started.isStored) this.#options.onProgress();
      resolveOrReject(value);
    };

    const fail = (error: unknown): void => {
      if (entry.error !== undefined) return settle(started.reject, error);
      // The log continues after this wait, so an earlier version of the handler accepted the signal and acted on it. The wait
      // cannot start again.
      if (error instanceof InvalidSignal && this.#run.isBehindLog) return settle(started.reject, asFinal(error.cause as Error));

      this.#isDelivering = false;
      if (!(error instanceof InvalidSignal)) return this.#run.fail(error, started);
      if (this.#run.isOver) return;
      void this.#run.send({ do: 'forget', at: started.at, discarded: error.message });
      this.#run.begin(started);
      this.#run.scheduleTick();
    };

    try {
      const value = started.decode(entry, this.#run.log.operations.get(entry.at)!.parts ?? NO_PARTS);
      if (!(value instanceof Promise)) return settle(started.resolve, value);
      this.#isDelivering = true;
      value.then((loaded) => settle(started.resolve, loaded), fail);
    } catch (error) {
      fail(error);
    }
  }
}
