/**
 * The work before one agent: which message may begin now. In order for each key, within the agent's places, and not while its breaker
 * is open. Soft: rebuilt from the room's items. Keeps no time and starts nothing.
 */
import { PassingMap } from '../../../kernel/index.ts';
import { Bulkhead, type BreakerRules, CircuitBreaker } from '../../../structures/index.ts';
import type { FlowAgent } from './plan.ts';

/** Of what is called by an agent: a model, a venue. One message that nobody can handle uses up its tries before this opens. */
const CALLS: Omit<BreakerRules, 'probeMs'> = {
  windowMs: 10_000,
  buckets: 10,
  failuresMax: null,
  failurePermilleMax: 500,
  volumeMin: 20,
  consecutiveMax: 10,
  openMs: 1_000,
  openMsMax: 30_000,
  probes: 1,
};

const [HALTED_MS, HALTED_MS_MAX] = [500, 5_000]; // each look is two entries of the ledger, and a halt may last for days

/** What a try says about what the agent calls: nothing, where the agent itself gave up or nobody knows how it ended. */
export type Ended = 'worked' | 'failed' | 'unclear' | 'halted';

export class Line {
  readonly agent: FlowAgent;
  /** Keys of items, by what orders them: the first of each may begin. */
  readonly #lanes = new PassingMap<string, string[]>();
  readonly #places: Bulkhead<string>;
  readonly #breaker: CircuitBreaker;
  readonly #permits = new PassingMap<string, number>();
  #isLoading = false;
  #restsUntil = 0;
  /** Since the last try met a halt: how long until one message asks again. 0 = none did. */
  #haltedMs = 0;
  size = 0;

  constructor(agent: FlowAgent) {
    this.agent = agent;
    this.#places = new Bulkhead(() => (this.#isLoading ? Infinity : agent.atOnce), Infinity);
    this.#breaker = new CircuitBreaker({ ...CALLS, probeMs: agent.timeoutMs });
  }

  get running(): number {
    return this.#permits.size;
  }

  /** When to look again though nothing happened; 0 = then something will. */
  restsUntil(now: number): number {
    return this.#restsUntil > now ? this.#restsUntil : 0;
  }

  /** running: it began in an earlier life of the host, and its outcome will come. resting: `again` says when. */
  add(key: string, lane: string, state: 'waiting' | 'running' | 'resting', now: number): void {
    this.size += 1;
    const before = this.#lanes.get(lane);
    if (before !== undefined) return void before.push(key);
    this.#lanes.set(lane, [key]);
    if (state === 'resting') return;
    this.#places.wait(key);
    if (state === 'waiting') return;
    this.#isLoading = true; // it has its place, however many there are now
    this.#places.enter();
    this.#isLoading = false;
    const admitted = this.#breaker.admit(now);
    this.#permits.set(key, admitted.ok ? admitted.permit : 0);
  }

  /** What begins now: it is running from here on. Null: nothing may. */
  begin(now: number): string | null {
    if (this.restsUntil(now) > 0 || (this.#haltedMs > 0 && this.running > 0)) return null;
    const key = this.#places.enter();
    if (key === null) return null;
    const admitted = this.#breaker.admit(now);
    if (admitted.ok) {
      this.#permits.set(key, admitted.permit);
      return key;
    }
    this.#places.leave();
    this.#places.wait(key);
    this.#restsUntil = now + admitted.retryAfterMs;
    return null;
  }

  /** A try is over. After a halt one message goes ahead of the others, ever more seldom while it lasts. */
  end(key: string, how: Ended, now: number): void {
    this.#places.leave();
    const permit = this.#permits.get(key)!;
    this.#permits.delete(key);
    if (how === 'worked' || how === 'failed') this.#breaker.report(permit, how === 'worked', now);
    else this.#breaker.withdraw(permit, now);
    if (this.#haltedMs === 0) this.#restsUntil = 0; // the breaker is asked anew: this may be the try that it waited for
    if (how !== 'halted') this.#haltedMs = 0;
    else if (now >= this.#restsUntil) {
      this.#haltedMs = Math.min(HALTED_MS_MAX, Math.max(HALTED_MS, this.#haltedMs * 2));
      this.#restsUntil = now + this.#haltedMs;
    }
  }

  /** Somebody else does the work from now on, and is not held to what the one before did. */
  changeHands(now: number): void {
    this.#breaker.reset(now);
    if (this.#haltedMs === 0) this.#restsUntil = 0;
  }

  again(key: string): void {
    this.#places.wait(key);
  }

  /** It is over for good: the next one with its key may begin. */
  remove(lane: string): void {
    this.size -= 1;
    const keys = this.#lanes.get(lane)!;
    keys.shift();
    if (keys.length > 0) this.#places.wait(keys[0]!);
    else this.#lanes.delete(lane);
  }
}
