/**
 * Protects the parallel branches that Skein infers (those outside `ctx.map`) from taking each other's results and idempotency keys.
 * I/O outside steps can make them start their operations in another order than in an earlier run. The guard then delays results and
 * new operations until the branches can be told apart, and fails the run if they cannot.
 *
 * `OperationOrder` marks an operation `isAfterIo` if it follows such I/O, `isUncertain` if only its name identifies it, and
 * `isUnsteady` if its branch may be working on other values than before. `BranchInputs` compares those values with stored hashes.
 */
import { NonDeterminismError } from '../../../../core/kernel/index.ts';
import { BranchInputs, type Swap } from '../inference.ts';
import {
  COMPENSATIONS,
  type EndedEntry,
  isNumbered,
  ITEMS,
  type LoggedOperation,
  namesakeKey,
  type StepLog,
} from '../core/index.ts';
import type { ExecutionOptions, RunEnd, StartedOperation } from './execution-types.ts';
import { asFinal } from '../failures.ts';
import { HOLD_BACK_MS, type HoldBackTimers } from './hold-back.ts';
import { isUnordered, type PlacedOperation } from './operation-order.ts';
import { describeOperation, hasEffect } from './started-operation.ts';

interface GuardedRun {
  readonly log: StepLog;
  readonly isOver: boolean;
  begin(started: StartedOperation): void;
  hold<T>(promise: Promise<T>): Promise<T>;
}

export class BranchGuard {
  readonly #run: GuardedRun;
  readonly #options: ExecutionOptions;
  readonly #timers: HoldBackTimers;
  readonly #stop: (end: RunEnd) => void;
  /** Detects swapped parallel branches. Created only for a handler with parallel I/O outside steps. */
  #inputs: BranchInputs | undefined;
  /** New steps and calls whose start is delayed until the stored operations have been checked for swapped inputs. */
  readonly #heldBack: StartedOperation[] = [];
  /** The open operations that have no `Promise.all` branch label, so that only their name identifies them. */
  readonly #unlabelled = new Set<StartedOperation>();

  constructor(run: GuardedRun, options: ExecutionOptions, timers: HoldBackTimers, stop: (end: RunEnd) => void) {
    this.#run = run;
    this.#options = options;
    this.#timers = timers;
    this.#stop = stop;
  }

  get hasDelayed(): boolean {
    return this.#heldBack.length > 0;
  }

  /** Call before the handler runs, if the log has hashes of inputs. */
  compareInputs(): BranchInputs {
    return (this.#inputs ??= new BranchInputs(this.#run.log, this.#options.idempotencyKey));
  }

  /** Checks an operation that the handler has started. Returns false if the run has failed. */
  accepts(started: StartedOperation, placed: PlacedOperation, logged: LoggedOperation | undefined, subject: unknown): boolean {
    if (!this.#isDistinct(started, placed.isAfterIo)) return false;
    if (logged?.inputs === undefined && (placed.isUnsteady !== true || subject === undefined)) return true;
    this.#failIfSwapped(started, this.compareInputs().check(started, subject));
    return !this.#run.isOver;
  }

  /** Whether an operation may be performed now. If not, it begins later, or the run has failed. */
  mayBegin(started: StartedOperation): boolean {
    if (!hasEffect(started)) return true;

    // An operation of the same name may still start, and this one could have taken its idempotency key.
    if (started.isUncertain && started.wasStarted) {
      this.#beginAfterNamesakes(started);
      return false;
    }

    if (started.at >= ITEMS || this.#inputs?.isIncomplete !== true) return true;
    if (this.#timers.isStillWaiting('forEarlierResult')) {
      this.#heldBack.push(started);
      return false;
    }

    this.#failIfSwapped(started, this.#inputs.checkUnclaimed(started));
    return !this.#run.isOver;
  }

  /** Begins the delayed operations. Returns false if they have to wait longer. */
  beginDelayed(): boolean {
    if (this.hasDelayed && this.#inputs!.isIncomplete && this.#timers.isStillWaiting('forEarlierResult')) return false;
    for (const started of this.#heldBack.splice(0)) if (!this.#run.isOver) this.#run.begin(started);
    return true;
  }

  noteClosed(started: StartedOperation): void {
    this.#unlabelled.delete(started);
  }

  /**
   * Whether to delay the delivery of a stored result. There are two cases:
   * - The result's operation has not started yet. Later results must wait for it, because parallel workers that share a queue
   * only take the same items again if they get their results in the stored order.
   * - Only a name identifies the operation. Its result waits in case a second operation with that name starts.
   */
  holdsBack({ at, kind, branch = '' }: EndedEntry, started: StartedOperation | undefined): boolean {
    if (started === undefined && isUnordered({ branch })) return false;
    const isHeld = started === undefined ? branch !== '' && at < COMPENSATIONS : started.isUncertain && started.isStored;
    if (!isHeld || kind === 'sleep') return false;
    return this.#timers.isStillWaiting(started === undefined ? 'forEarlierResult' : 'forNamesake');
  }

  /** Returns false, and fails the run, if a stored result or an idempotency key may belong to another operation of the same name. */
  #isDistinct(started: StartedOperation, isAfterIo: boolean): boolean {
    if (started.kind === 'sleep') return true;
    const hasOwnBranch = started.branch !== undefined && started.branch !== '*' && !isNumbered(started);
    if (hasOwnBranch) return true;
    if (started.isUncertain && started.wasStarted && this.#run.log.ambiguous.has(namesakeKey(started))) {
      return this.#failAsAmbiguous(started, false);
    }

    if (isAfterIo) {
      for (const other of this.#unlabelled) {
        const hasSameName = other.owner === started.owner && other.kind === started.kind && other.name === started.name;
        if (!hasSameName || !(other.isUncertain || started.isUncertain)) continue;
        if (other.isStored || started.isStored) return this.#failAsAmbiguous(started, true);
        if (!other.isUncertain || !started.isUncertain || !hasEffect(started)) continue;
        if (other.wasStarted || started.wasStarted) return this.#failAsAmbiguous(started, false);
        started.isParallel = true;
      }
    }

    this.#unlabelled.add(started);
    return true;
  }

  /** Without `isMismatch`, a plain retry of the dead letter does not start from the top under new idempotency keys. */
  #failAsAmbiguous(started: StartedOperation, isMismatch: boolean): false {
    const error = new NonDeterminismError(
      `NonDeterminismError: ${describeOperation(started)} is started in parallel after I/O outside a step, so its stored results and idempotency keys cannot be told apart; run the branches with ctx.map, give each its own name or move that I/O into a step, then check what took effect and retry the dead letter with --restart`,
    );
    this.#stop({ is: 'threw', error: asFinal(error), ...(isMismatch && { isMismatch }) });
    return false;
  }

  #beginAfterNamesakes(started: StartedOperation): void {
    const waited = new Promise<void>((resolve) => void this.#options.pause(HOLD_BACK_MS.forNamesake, resolve));
    const begin = (): void => {
      started.wasStarted = false;
      if (!this.#run.isOver) this.#run.begin(started);
    };
    void this.#run.hold(waited.then(begin));
  }

  /**
   * Fails the run if parallel branches have swapped their inputs. This does not set `isMismatch`: a retry of the dead letter
   * would then start from the top and repeat the finished steps.
   */
  #failIfSwapped(started: StartedOperation, swap: Swap | null): void {
    if (swap === null) return;
    const problem =
      swap === 'hidden'
        ? 'now starts in another order, and no local variable shows which item each branch has, so stored results could be swapped; name each step by its item'
        : `one branch now has the ${JSON.stringify(swap.variable)} that another had in an earlier run, so stored results would be swapped; take each item from its queue before that I/O`;
    const error = new NonDeterminismError(
      `NonDeterminismError: ${describeOperation(started)} ran in parallel after I/O outside a step, and ${problem}, or move the I/O into a step`,
    );
    this.#stop({ is: 'threw', error: asFinal(error) });
  }
}
