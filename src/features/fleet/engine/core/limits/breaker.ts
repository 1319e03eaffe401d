/**
 * The circuit breaker of one agent. It opens when attempts keep failing, and then holds back the
 * messages that have failed, so that an outage does not use up their attempts. Messages that have
 * not been tried yet still run, at a limited rate, because the failures may come from a few bad
 * messages. A run (one call of the handler) that starts while the breaker is open is a probe, and
 * its success closes the breaker.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import { CircuitBreaker } from '../../../../../core/structures/breaker.ts';
import type { FlowAgent } from '../plan.ts';

/** The table with a record for each agent whose breaker is open. */
export const BREAKER_TABLE = 'breaker';

const DEFAULTS = { failures: 10, pauseMs: 1_000, maxPauseMs: 30_000 };
// How long to wait for a probe at most, so that an agent without a timeout still gets another one.
const PROBE_MS_MAX = 3_600_000;
const UNTRIED_EVERY_MS = 100;
const UNTRIED_BURST = 10;
/**
 * The permit of a run that the breaker does not count, except that its success closes the breaker.
 */
export const NO_PERMIT = 0;

/** An open circuit breaker. */
export interface BreakerStatus {
  /** When it opened, in milliseconds since the epoch. */
  readonly since: number;
  /** The error of the attempt that opened it. */
  readonly error: string;
}

export class AgentCircuit {
  isOpen = false;
  /** When `admit` has refused a run: the time at which to ask again. */
  waitsUntil: Millis = 0;
  readonly #circuit: CircuitBreaker | null;
  /**
   * Whether a failed probe would make its message a dead letter. Untried messages are then held
   * back like the others.
   */
  readonly #isProbeFatal: boolean;
  #untriedAt = -Infinity;

  constructor({ breaker = {}, timeoutMs, kind, retry }: FlowAgent) {
    const { failures, pauseMs, maxPauseMs } = {
      ...DEFAULTS,
      ...(breaker === false ? {} : breaker),
    };
    const counting = {
      windowMs: 1,
      buckets: 1,
      failuresMax: null,
      failurePermilleMax: null,
      volumeMin: 0,
      consecutiveMax: failures,
    };
    const probing = {
      openMs: pauseMs,
      openMsMax: Math.max(pauseMs, maxPauseMs),
      probes: 1,
      probeMs: Math.min(timeoutMs, PROBE_MS_MAX),
    };
    this.#circuit = breaker === false ? null : new CircuitBreaker({ ...counting, ...probing });
    this.#isProbeFatal = kind === 'once' || retry.triesMax === 1;
  }

  /** Asks to start a run. Returns a permit to pass to `end`, or null if the run has to wait. */
  admit(isUntried: boolean, now: Millis): number | null {
    if (this.isOpen && isUntried && !this.#isProbeFatal) {
      this.waitsUntil = Math.max(
        this.#untriedAt + UNTRIED_EVERY_MS,
        now - (UNTRIED_BURST - 1) * UNTRIED_EVERY_MS,
      );
      if (this.waitsUntil > now) return null;
      this.#untriedAt = this.waitsUntil;
      return NO_PERMIT;
    }
    const admitted = this.#circuit?.admit(now);
    if (admitted?.ok !== false) return admitted?.permit ?? NO_PERMIT;
    this.waitsUntil = now + admitted.retryAfterMs;
    return null;
  }

  /**
   * Reports the end of a run. `hasSucceeded` is null if the outcome does not show whether the agent
   * is healthy.
   */
  end(permit: number, hasSucceeded: boolean | null, now: Millis): void {
    if (this.#circuit === null) return;
    if (hasSucceeded === null) this.#circuit.withdraw(permit, now);
    else if (hasSucceeded && this.isOpen) this.reset(now);
    else this.isOpen = this.#circuit.report(permit, hasSucceeded, now) !== 'closed';
  }

  reset(now: Millis): void {
    this.#circuit?.reset(now);
    this.isOpen = false;
    this.waitsUntil = 0;
  }
}
