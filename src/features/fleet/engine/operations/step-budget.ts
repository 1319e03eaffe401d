/**
 * The reservations of one attempt of a step under a budget: its own, or those of the model calls
 * that its function makes. Such a call cannot suspend the step, so it waits in memory while the
 * step's time limits are lifted.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import { backoffMs } from '../../../../core/structures/retry.ts';
import type { CallEstimate, Spend, SpendDetails } from '../core/limits/budgets.ts';
import type { Execution } from '../execution/execution.ts';
import type { RunEnvironment } from '../execution/run-environment.ts';
import { asFinal } from '../failures.ts';

const POLL_MS = 20;
const POLL_MS_MAX = 2_000;
/** Long enough for a simulation to count the fleet as idle. */
const SIMULATED_POLL_MS_MAX = 60_000;

/**
 * Releases a call's reservation. Report its cost first, or pass true to have its estimate charged.
 */
export type SettleCall = (isInterrupted?: boolean) => void;

export class StepBudget {
  readonly id: string;
  /** Whether the step has reported a cost. */
  hasSpent = false;
  /** Called when the step begins or ceases to do nothing but wait for a budget. */
  readonly waitListeners: ((onlyWaits: boolean) => void)[] = [];
  readonly #execution: Execution;
  readonly #environment: RunEnvironment;
  /** The ids of the reservations that are not settled. */
  readonly #open = new Set<string>();
  /** Set while the cost of finished calls is reserved instead of charged. */
  #chargeIncurred: (() => void) | null = null;
  readonly #coversCalls: boolean;
  #calls = 0;
  #waiting = 0;
  #hasEnded = false;
  #restoreHandlerLimit: (() => void) | null = null;

  /**
   * `reserved` is what the step itself has reserved. A `stated` amount covers the calls in it. The
   * `usual` cost of its call site gives way to their own reservations.
   */
  constructor(
    id: string,
    reserved: 'stated' | 'usual' | 'nothing',
    execution: Execution,
    environment: RunEnvironment,
  ) {
    this.id = id;
    this.#execution = execution;
    this.#environment = environment;
    this.#coversCalls = reserved === 'stated';
    if (reserved !== 'nothing') this.#open.add(id);
  }

  /**
   * Waits until the call's reservation is durable. An optional call waits only for other calls, and
   * fails if nothing is left.
   */
  async reserveCall(
    estimate: () => CallEstimate,
    signal: AbortSignal,
    isOptional = false,
  ): Promise<SettleCall> {
    if (this.#hasEnded || this.#coversCalls) return () => {};
    this.#settle(this.id, false);
    const id = `${this.id}.${(this.#calls += 1)}`;
    const amounts = estimate();

    if (!(await this.#tryReserve(id, amounts, isOptional))) {
      this.#chargeIncurred?.();
      this.#waiting += 1;
      this.#updateTimeLimits();
      try {
        await this.#poll(() => this.#tryReserve(id, amounts, isOptional), signal);
      } finally {
        this.#waiting -= 1;
        this.#updateTimeLimits();
      }
    }
    return (isInterrupted = false) => this.#settle(id, isInterrupted);
  }

  /**
   * Reserves the cost of finished calls. `charge` is called before the step waits, or steps could
   * wait for each other forever.
   */
  holdIncurred(amount: Required<Spend>, details: SpendDetails, charge: () => void): void {
    if (this.#hasEnded || this.#coversCalls) return;
    if (this.#waiting > 0 || amount.tokens === 0) return charge();
    this.#chargeIncurred = charge;
    const pending = { id: `${this.id}.0`, expected: amount, details };
    void this.#execution.send({ do: 'reserve', ceiling: amount, pending, isIncurred: true });
  }

  releaseIncurred(): void {
    if (this.#chargeIncurred !== null) {
      void this.#execution.send({ do: 'settle', id: `${this.id}.0` });
    }
    this.#chargeIncurred = null;
  }

  /** Call when the step's function has ended, or has been given up. */
  end(isInterrupted: boolean): void {
    this.#hasEnded = true;
    this.#chargeIncurred?.();
    for (const id of this.#open) {
      this.#settle(id, isInterrupted && !(id === this.id && this.hasSpent));
    }
  }

  async #poll(tryReserve: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    const pauseMsMax =
      this.#environment.flow?.isSimulated === true ? SIMULATED_POLL_MS_MAX : POLL_MS_MAX;
    for (let polls = 0; ; polls++) {
      signal.throwIfAborted();
      if (this.#hasEnded || this.#execution.isOver) {
        throw new Error('the step has ended while its call waited for a budget');
      }

      const { promise, resolve } = Promise.withResolvers<unknown>();
      const cancel = this.#environment.after(backoffMs(polls, POLL_MS, pauseMsMax), () =>
        resolve(null),
      );
      signal.addEventListener('abort', resolve);
      await promise;
      signal.removeEventListener('abort', resolve);
      cancel();

      if (!signal.aborted && (await tryReserve())) return;
    }
  }

  async #tryReserve(
    id: string,
    { ceiling, ...cost }: CallEstimate,
    isOptional: boolean,
  ): Promise<boolean> {
    const flow = this.#environment.flow!;
    if (!(await this.#execution.send({ do: 'reserve', ceiling, pending: { id, ...cost } }))) {
      return false;
    }
    const { isReserved, shortage } = await flow.describeReservation(id);
    const isSkipped = isOptional && shortage !== null;
    const isConfirmed =
      isReserved && !isSkipped && (await flow.confirmReservation?.(ceiling)) !== false;
    if (isConfirmed && !this.#hasEnded) {
      this.#open.add(id);
      this.#updateTimeLimits();
      return true;
    }

    if (isReserved) void this.#execution.send({ do: 'settle', id });
    if (isSkipped) {
      throw asFinal(new SkeinError('over-budget', `the call was skipped, because ${shortage}`));
    }
    return false;
  }

  #settle(id: string, isInterrupted: boolean): void {
    if (!this.#open.delete(id)) return;
    void this.#execution.send({ do: 'settle', id, ...(isInterrupted && { isInterrupted }) });
    this.#updateTimeLimits();
  }

  /** The limits apply while a call of the step is running, because that call may hang. */
  #updateTimeLimits(): void {
    const onlyWaits = this.#waiting > 0 && this.#open.size === 0 && !this.#hasEnded;
    if (onlyWaits === (this.#restoreHandlerLimit !== null)) return;
    this.#restoreHandlerLimit?.();
    this.#restoreHandlerLimit = onlyWaits ? this.#environment.extend(Infinity) : null;
    for (const listener of this.waitListeners) listener(onlyWaits);
  }
}
