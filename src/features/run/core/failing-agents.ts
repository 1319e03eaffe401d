/**
 * Agents whose program keeps failing without having changed anything: a lost login, an endpoint that is down, a wrong flag. After
 * eight in a row it gets a rest, then one attempt decides; the second rest that did not help ends the run. Soft: a restart forgets it.
 */
import { type BreakerRules, CircuitBreaker } from '../../../core/structures/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';

const RULES: BreakerRules = {
  windowMs: 60_000,
  buckets: 6,
  failuresMax: null,
  failurePermilleMax: null,
  volumeMin: 1,
  consecutiveMax: 8, // of different tasks: three tasks that are too hard are no sign of it
  openMs: 10_000, // an overloaded endpoint asks for about as much
  openMsMax: 60_000,
  probes: 1,
  probeMs: 24 * 60 * 60_000, // an attempt has a time limit of its own
};
const RESTS_MAX = 2;

interface Known {
  readonly breaker: CircuitBreaker;
  permit: number;
  failures: number;
  rests: number;
  said: string;
}

export class FailingAgents {
  readonly #known = new Map<string, Known>();

  /** Asked right before an attempt starts: null = start it; else when to ask again, or that there is no use in it. */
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

  words(agent: string): string {
    const { failures, said } = this.#known.get(agent)!;
    return `agent ${agent} failed ${failures} times in a row and changed nothing: ${said}`;
  }
}
