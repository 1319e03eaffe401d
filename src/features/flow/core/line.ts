/**
 * The queue of one agent: which item may start now. It keeps the order for each key, the agent's concurrency and rate limit, and its
 * circuit breaker. It is rebuilt from the items, keeps no time and starts nothing.
 */
import { PassingMap } from '../../../kernel/index.ts';
import { type BreakerRules, CircuitBreaker } from '../../../structures/index.ts';
import type { FlowAgent } from './plan.ts';
import type { Rate } from './rate.ts';

const PROBE_MS_MAX = 3_600_000; // an agent without a timeout still gets another probe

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

/**
 * The concurrency and rate limits that a partition shares with others. It is the actor's only input that is not a message, and
 * decides only when a handler starts. After a refusal its owner sends the actor a message once it is worth asking again.
 */
export interface SharedLimits {
  /** Takes a slot for one more handler, and a unit of the rate unless the attempt `isResumed`. */
  take(agent: FlowAgent, running: number, isResumed: boolean, now: number): boolean;
  /** The actor has started all that it can for now. */
  settle(agent: FlowAgent, running: number, now: number): void;
}

export class Line {
  readonly agent: FlowAgent;
  rate: Rate | null = null;
  /** Keys of items, by ordering key: the first of each may start. */
  readonly #lanes = new PassingMap<string, string[]>();
  readonly #ready = new KeyQueue();
  /** Attempts that continue after a wait. They go first, and the rate limit has counted them already. */
  readonly #resumed = new KeyQueue();
  readonly #breaker: CircuitBreaker;
  readonly #shared: SharedLimits | undefined;
  readonly #permits = new PassingMap<string, number>();
  #restsUntil = 0;
  #limitedUntil = 0;
  /** Since the last attempt met a halt: how long until one message asks again. 0 = none did. */
  #haltedMs = 0;
  size = 0;
  /** Items that wait for a timer, a signal, a call or an approval. They do not fill the queue. */
  suspended = 0;

  constructor(agent: FlowAgent, shared?: SharedLimits) {
    this.agent = agent;
    this.#shared = shared;
    this.#breaker = new CircuitBreaker({ ...CALLS, probeMs: Math.min(agent.timeoutMs, PROBE_MS_MAX) });
  }

  get running(): number {
    return this.#permits.size;
  }

  /** Whether producers should wait: the queue is full, and it can shrink without them. */
  get isCongested(): boolean {
    return this.size - this.suspended >= this.agent.waitingMax && this.running + this.#ready.size + this.#resumed.size > 0;
  }

  isRunning(key: string): boolean {
    return this.#permits.has(key);
  }

  first(lane: string): string | undefined {
    return this.#lanes.get(lane)?.[0];
  }

  /** The end of a pause after a halt or failures; 0 if there is none. */
  restsUntil(now: number): number {
    return this.#restsUntil > now ? this.#restsUntil : 0;
  }

  /** When to call `begin` again although nothing has happened; 0 if there is no need. */
  wakesAt(now: number): number {
    return this.restsUntil(now) || (this.#limitedUntil > now ? this.#limitedUntil : 0);
  }

  /** running: an earlier process started it, and its outcome will come. resting: it waits for `again`, `resume` or `admit`. */
  add(key: string, lane: string, state: 'waiting' | 'running' | 'resting', now: number): void {
    this.size += 1;
    const before = this.#lanes.get(lane);
    if (before === undefined) this.#lanes.set(lane, [key]);
    else before.push(key);
    if (state === 'waiting' && before === undefined) this.#ready.push(key);
    if (state !== 'running') return;
    const admitted = this.#breaker.admit(now);
    this.#permits.set(key, admitted.ok ? admitted.permit : 0);
  }

  /** The item that starts now, or null. */
  begin(now: number): string | null {
    const queue = this.#resumed.size > 0 ? this.#resumed : this.#ready;
    if (queue.size === 0 || !this.admit(queue.first, now, queue === this.#resumed)) return null;
    return queue.shift();
  }

  /** Starts this item if the limits allow. */
  admit(key: string, now: number, isResumed: boolean): boolean {
    if (this.running >= (this.#haltedMs > 0 ? 1 : this.agent.atOnce) || this.restsUntil(now) > 0) return false;
    if (!isResumed && now < this.#limitedUntil) return false;
    const admitted = this.#breaker.admit(now);
    if (!admitted.ok) {
      this.#restsUntil = now + admitted.retryAfterMs;
      return false;
    }
    if (this.#shared?.take(this.agent, this.running, isResumed, now) === false) {
      this.#breaker.withdraw(admitted.permit, now);
      return false;
    }
    const waitMs = isResumed ? 0 : (this.rate?.take(now) ?? 0);
    if (waitMs === 0) this.#permits.set(key, admitted.permit);
    else {
      this.#breaker.withdraw(admitted.permit, now);
      this.#limitedUntil = now + waitMs;
    }
    return waitMs === 0;
  }

  /** A run is over. After a halt one message goes ahead of the others, ever more seldom while it lasts. */
  end(key: string, how: Ended, now: number): void {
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

  /** Another version does the work from now on, and the failures of the one before do not count against it. */
  changeHands(now: number): void {
    this.#breaker.reset(now);
    if (this.#haltedMs === 0) this.#restsUntil = 0;
  }

  again(key: string): void {
    this.#ready.push(key);
  }

  resume(key: string): void {
    this.#resumed.push(key);
  }

  /** Takes an item that is not running out of the items that are about to start. */
  withdraw(key: string): void {
    this.#ready.delete(key);
    this.#resumed.delete(key);
  }

  /** The item is finished: the next one with its ordering key may start. */
  remove(lane: string, key?: string): void {
    this.size -= 1;
    const keys = this.#lanes.get(lane)!;
    if (key !== undefined && key !== keys[0]) return void keys.splice(keys.indexOf(key), 1);
    keys.shift();
    if (keys.length === 0) this.#lanes.delete(lane);
    else if (!this.isRunning(keys[0]!)) this.#ready.push(keys[0]!);
  }
}

/** First in, first out, in constant time at any length. */
class KeyQueue {
  #keys: string[] = [];
  #head = 0;

  get size(): number {
    return this.#keys.length - this.#head;
  }

  get first(): string {
    return this.#keys[this.#head]!;
  }

  push(key: string): void {
    this.#keys.push(key);
  }

  shift(): string {
    const key = this.#keys[this.#head++]!;
    if (this.#head * 2 >= this.#keys.length) {
      this.#keys = this.#keys.slice(this.#head);
      this.#head = 0;
    }
    return key;
  }

  delete(key: string): void {
    const at = this.#keys.indexOf(key, this.#head);
    if (at === this.#head) this.shift();
    else if (at >= 0) this.#keys.splice(at, 1);
  }
}
