/**
 * Delivers the results in the step log to one run of a handler: one at a time and in log order,
 * with the microtasks drained in between, so that parallel branches start their next operations in
 * the same order in every run.
 */
import type { Json } from '../../../../core/kernel/index.ts';
import { withoutQuotedStaff } from '../../../../migrations/features/fleet/engine/named-rejections.ts';
import { COMPENSATIONS, type EndedEntry, ITEMS } from '../core/index.ts';
import { asFinal } from '../failures.ts';
import { endOfMicrotasks } from './call-sites.ts';
import type { ActiveRun, ExecutionOptions, StartedOperation } from './execution-types.ts';
import { noteFailure } from './failed-operations.ts';
import type { HoldBackTimers } from './hold-back.ts';
import { isUnordered } from './operation-order.ts';
import { usesOf } from './operation-promise.ts';
import type { SignalWaits } from './signal-waits.ts';
import { mismatchEnd } from './started-operation.ts';

/** Thrown when decoding a signal with invalid data. The wait then starts again. */
export class InvalidSignal extends Error {}

const NO_PARTS: readonly Json[] = [];

export class ResultDelivery {
  /**
   * The failed steps and calls that the handler has received since it last started an operation.
   */
  lastFailures: EndedEntry[] = [];
  /**
   * Whether this run has received an error in other words than earlier runs, so that the data of
   * its further operations may differ from what is stored. See `named-rejections.ts`.
   */
  hasRewordedError = false;
  readonly #run: ActiveRun;
  readonly #options: ExecutionOptions;
  readonly #timers: HoldBackTimers;
  readonly #signals: SignalWaits;
  readonly #awaited: Set<StartedOperation>;
  #isDelivering = false;
  /** The number of pending calls of `extendTurn`, and the end of the last one's turn. */
  #extensions = 0;
  #lastExtension: Promise<void> | undefined;

  constructor(
    run: ActiveRun,
    options: ExecutionOptions,
    timers: HoldBackTimers,
    signals: SignalWaits,
    awaited: Set<StartedOperation>,
  ) {
    this.#run = run;
    this.#options = options;
    this.#timers = timers;
    this.#signals = signals;
    this.#awaited = awaited;
  }

  get isBehindStored(): boolean {
    return [...this.#run.log.undelivered.values()].some(
      (entry) =>
        entry.at < COMPENSATIONS && !this.#run.started.has(entry.at) && !isUnordered(entry),
    );
  }

  /**
   * Whether a handler that may start nothing new has received every stored result that it can
   * reach.
   */
  get isCaughtUp(): boolean {
    // A new unordered operation that cannot run here keeps the handler from reaching the results
    // behind it.
    const isBlocked = [...this.#run.started.values()].some(
      (started) =>
        isUnordered(started) && !started.wasStarted && !this.#run.mayBeginInReplay(started),
    );
    for (const entry of this.#run.log.undelivered.values()) {
      if (entry.at < COMPENSATIONS && !isUnordered(entry) && !isBlocked) return false;
    }
    return true;
  }

  /**
   * Delivers the next result. Returns whether the handler has received one, or one is about to be
   * delivered.
   */
  deliverNext(): boolean {
    if (this.#isDelivering || this.#extensions > 0) return true;
    if (this.#run.isOver) return false;
    for (const entry of this.#run.log.undelivered.values()) {
      const started = this.#run.started.get(entry.at);
      if (started === undefined ? this.#waitsForStart(entry) : this.#waitsForNamesake(started)) {
        return true;
      }
      if (started === undefined || started.state === 'abandoned') continue;
      this.#run.log.undelivered.delete(entry.at);
      const told = withoutQuotedStaff(entry);
      this.hasRewordedError ||= told !== entry;
      this.#deliver(started, told);
      return true;
    }
    return false;
  }

  /**
   * For Skein's own I/O within the handler's code. No result is delivered meanwhile, and callers
   * continue in the order of their calls. What they start next therefore keeps its order in every
   * run, and does not count as following I/O.
   */
  extendTurn<T>(work: Promise<T>): Promise<T> {
    const { order } = this.#run;
    if (order.followsIo) return work;

    const resume = (): Promise<T> => {
      order.beginTurn();
      this.#extensions -= 1;
      this.#run.scheduleTick();
      return work;
    };
    const resumed = Promise.allSettled([work, this.#lastExtension, endOfMicrotasks()]).then(resume);
    this.#extensions += 1;
    this.#lastExtension = Promise.allSettled([resumed]).then(endOfMicrotasks);
    return resumed;
  }

  /**
   * Later results wait for one whose parallel operation has not started yet, because their order
   * decides what the handler does next.
   */
  #waitsForStart(entry: EndedEntry): boolean {
    const { at, branch = '' } = entry;
    // The handler reaches the other operations only after the unordered ones, even if it has stored
    // them earlier.
    if (branch === '' || isUnordered(entry) || at >= COMPENSATIONS || this.#run.hasOpenUnordered) {
      return false;
    }
    if (this.#timers.isStillWaiting('forEarlierResult')) return true;

    // An item may be waiting for its turn, under a concurrency limit that has changed.
    if (at >= ITEMS) return false;
    this.#run.stop(mismatchEnd(entry, 'does not start it'));
    return true;
  }

  #waitsForNamesake({ isUncertain, isStored, kind }: StartedOperation): boolean {
    return (
      isUncertain === true &&
      isStored &&
      kind !== 'sleep' &&
      this.#timers.isStillWaiting('forNamesake')
    );
  }

  /**
   * Decodes a stored result and settles the operation's promise. A signal with invalid data is
   * discarded, and its wait starts again.
   */
  #deliver(started: StartedOperation, entry: EndedEntry): void {
    const settle = (how: 'resolve' | 'reject', value: unknown): void => {
      this.#isDelivering = false;
      if (this.#run.isOver) return;
      this.#awaited.delete(started);
      this.#run.scheduleTick();
      if (started.state === 'abandoned') return;
      const isRejected = how === 'reject';
      const received =
        started.kind === 'signal' && !isRejected
          ? this.#signals.receive(started, entry, value)
          : { value };
      if (received === null) return;

      this.#run.close(started, 'ended');
      started.ending = entry;
      started.deliveredAt = this.#run.deliveries;
      if (!isUnordered(started)) this.#run.lastEnded = started.at;
      this.#run.order.beginTurn();
      this.#run.deliveries += 1;
      if (started.owner !== undefined) started.owner.deliveries = this.#run.deliveries;

      if (entry.error !== undefined) {
        (started.owner?.failures ?? this.lastFailures).push(entry);
        noteFailure(value, entry, this.#run.log);
      }
      if (started.isStored) this.#options.onProgress();
      if (isRejected) this.#run.unawaited.noteRejection(started.promise, value, entry);
      else usesOf(started.promise).settle('fulfilled');
      this.#run.lostBranches.noteEnd(started);
      started[how](received.value);
    };

    const fail = (error: unknown): void => {
      if (entry.error !== undefined) return settle('reject', error);
      // The log continues after this wait, so an earlier version of the handler accepted the signal
      // and acted on it. The wait cannot start again.
      if (error instanceof InvalidSignal && this.#run.isBehindLog) {
        return settle('reject', asFinal(error.cause as Error));
      }

      this.#isDelivering = false;
      if (!(error instanceof InvalidSignal)) return this.#run.fail(error, started);
      if (this.#run.isOver) return;
      void this.#run.send({ do: 'forget', at: started.at, discarded: error.message });
      this.#run.begin(started);
      this.#run.scheduleTick();
    };

    try {
      const value = started.decode(
        entry,
        this.#run.log.operations.get(entry.at)!.parts ?? NO_PARTS,
      );
      if (!(value instanceof Promise)) return settle('resolve', value);
      this.#isDelivering = true;
      value.then((loaded) => settle('resolve', loaded), fail);
    } catch (error) {
      fail(error);
    }
  }
}
