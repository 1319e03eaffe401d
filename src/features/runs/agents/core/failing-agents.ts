/**
 * A circuit breaker for each agent whose program keeps failing without changing any file, for
 * example after a lost login, with an endpoint that is down, or with a wrong flag. Eight
 * consecutive failures open the breaker. After a cooldown one trial attempt runs, and if that fails
 * too, the run stops. The state is in memory only, so a restart resets it.
 */
import { type BreakerRules, CircuitBreaker } from '../../../../core/structures/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';

const BREAKER_RULES: BreakerRules = {
  windowMs: 60_000,
  buckets: 6,
  failuresMax: null,
  failurePermilleMax: null,
  volumeMin: 1,
  // Counted across tasks; high enough that a few hard tasks do not open the breaker.
  consecutiveMax: 8,
  openMs: 10_000, // about the delay that an overloaded endpoint asks for
  openMsMax: 60_000,
  probes: 1,
  probeMs: 24 * 60 * 60_000, // effectively unlimited, because an attempt has its own timeout
};
/** The run gives up on an agent once its breaker has opened this many times. */
const OPENINGS_MAX = 2;

interface AgentFailures {
  readonly breaker: CircuitBreaker;
  permit: number;
  failures: number;
  /** How many times the breaker has opened. */
  rests: number;
  /** The first line of the latest failure text. */
  said: string;
}

export class FailingAgents {
  readonly #byAgent = new Map<string, AgentFailures>();

  /**
   * Call this just before starting an attempt. Returns null if it may start, the time at which to
   * ask again, or `give up` if the agent is not expected to recover.
   */
  admit(agent: string, now: Millis): Millis | 'give up' | null {
    const state = this.#byAgent.get(agent);
    if (state === undefined) return null;
    if (state.rests >= OPENINGS_MAX) return 'give up';
    const admitted = state.breaker.admit(now);
    if (!admitted.ok) {
      return now + Math.min(Math.max(1, admitted.retryAfterMs), BREAKER_RULES.openMsMax);
    }
    state.permit = admitted.permit;
    return null;
  }

  recordSuccess(agent: string): void {
    this.#byAgent.delete(agent);
  }

  recordFailure(agent: string, message: string, now: Millis): void {
    let state = this.#byAgent.get(agent);
    if (state === undefined) {
      const breaker = new CircuitBreaker(BREAKER_RULES);
      const admitted = breaker.admit(now);
      state = {
        breaker,
        permit: admitted.ok ? admitted.permit : 0,
        failures: 0,
        rests: 0,
        said: '',
      };
      this.#byAgent.set(agent, state);
    }
    state.failures += 1;
    state.said = message.split('\n')[0]!.slice(0, 300);
    const before = state.breaker.state(now);
    if (state.breaker.report(state.permit, false, now) === 'open' && before !== 'open') {
      state.rests += 1;
    }
  }

  /** Describes the failures of an agent, as the reason for stopping the run. */
  describeFailures(agent: string): string {
    const { failures, said } = this.#byAgent.get(agent)!;
    return `agent ${agent} failed ${failures} times in a row and changed nothing: ${said}`;
  }
}
