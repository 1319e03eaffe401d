/**
 * A circuit breaker for each agent whose program keeps failing without changing any file, for example after a lost login, with an
 * endpoint that is down, or with a wrong flag. Eight consecutive failures open the breaker. After a cooldown one trial attempt
 * runs, and if that fails too, the run stops. The state is in memory only, so a restart resets it.
 */
import { type BreakerRules, CircuitBreaker } from '../../../core/structures/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';

const RULES: BreakerRules = {
  windowMs: 60_000,
  buckets: 6,
  failuresMax: null,
  failurePermilleMax: null,
  volumeMin: 1,
  consecutiveMax: 8, // counted across tasks; high enough that a few hard tasks do not open the breaker
  openMs: 10_000, // about the delay that an overloaded endpoint asks for
  openMsMax: 60_000,
  probes: 1,
  probeMs: 24 * 60 * 60_000, // effectively unlimited, because an attempt has its own timeout
};
/** The run gives up on an agent once its breaker has opened this many times. */
const RESTS_MAX = 2;

interface Known {
  readonly breaker: CircuitBreaker;
  permit: number;
  failures: number;
  /** How many times the breaker has opened. */
  rests: number;
  /** The first line of the latest failure text. */
  said: string;
}

export class FailingAgents {
  readonly #known = new Map<string, Known>();

  /**
   * Call this just before starting an attempt. Returns null if it may start, the time at which to ask again, or `give up` if the
   * agent is not expected to recover.
   */
  ask(agent: string, now: Millis): Millis | 'give up' | null {
    const known = this.#known.get(agent);
    if (known === undefined) return null;
    if (known.rests >= RESTS_MAX) return 'give up';
    const admitted = known.breaker.admit(now);
    if (!admitted.ok) return now + Math.min(Math.max(1, admitted.retryAfterMs), RULES.openMsMax);
    known.permit = admitted.permit;
    return null;
  }

  worked(agent: string): void {
    this.#known.delete(agent);
  }

  failed(agent: string, said: string, now: Millis): void {
    let known = this.#known.get(agent);
    if (known === undefined) {
      const breaker = new CircuitBreaker(RULES);
      const admitted = breaker.admit(now);
      known = { breaker, permit: admitted.ok ? admitted.permit : 0, failures: 0, rests: 0, said: '' };
      this.#known.set(agent, known);
    }
    known.failures += 1;
    known.said = said.split('\n')[0]!.slice(0, 300);
    const before = known.breaker.state(now);
    if (known.breaker.report(known.permit, false, now) === 'open' && before !== 'open') known.rests += 1;
  }

  /** Describes the failures of an agent, as the reason for stopping the run. */
  words(agent: string): string {
    const { failures, said } = this.#known.get(agent)!;
    return `agent ${agent} failed ${failures} times in a row and changed nothing: ${said}`;
  }
}
