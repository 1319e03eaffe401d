/**
 * The queue of one agent: which item may start now. It keeps the order for each key, the agent's concurrency and rate limit, and its
 * circuit breaker. It is rebuilt from the items, keeps no time and starts nothing.
 */
import { PassingMap } from '../../../core/kernel/index.ts';
import { AgentCircuit, NO_PERMIT } from './breaker.ts';
import type { FlowAgent } from './plan.ts';
import type { Rate } from './rate.ts';

const [HALTED_MS, HALTED_MS_MAX] = [500, 5_000]; // each look is two entries of the ledger, and a halt may last for days

/** What a try says about what the agent calls: nothing, where the agent itself gave up or nobody knows how it ended. */
export type Ended = 'worked' | 'failed' | 'unclear' | 'halted';

/**
 * The concurrency and rate limits that a partition shares with others. It is the actor's only input that is not a message, and
 * decides only when a handler starts. After a refusal its owner sends the actor a message once it is worth asking again.
 */
export interface SharedLimits {
  /** Takes a slot for one more handler, and a unit of the rate unless the attempt `isResumed`. Higher priorities get slots first. */
  take(agent: FlowAgent, running: number, isResumed: boolean, now: number, priority: number): boolean;
  /** The actor has started all that it can for now. */
  settle(agent: FlowAgent, running: number, now: number): void;
}

export class Line {
  readonly agent: FlowAgent;
  readonly breaker: AgentCircuit;
  rate: Rate | null = null;
  /** Keys of items, by ordering key: the first of each may start. */
  readonly #lanes = new PassingMap<string, string[]>();
  /** By the key of the item; only those that are not 0. */
  readonly #priorities = new Map<string, number>();
  readonly #ready = new KeyQueue(this.#priorities);
  /** Attempts that continue after a wait. They go first, and the rate limit has counted them already. */
  readonly #resumed = new KeyQueue(this.#priorities);
  /** Cancelled items that run their compensations. They go before all others. */
  readonly #cleanups = new KeyQueue(this.#priorities);
  /** The failed attempts of those in `#ready` that have any. */
  readonly #failures = new Map<string, number>();
  readonly #shared: SharedLimits | undefined;
  readonly #permits = new PassingMap<string, number>();
  #restsUntil = 0;
  #limitedUntil = 0;
  /** Since the last attempt met a halt: how long until one message asks again. 0 = none did. */
  #haltedMs = 0;
  size = 0;
  /** Items that wait for a timer, a signal, a call or an approval. They do not fill the queue. */
  suspended = 0;
  /** Those of them that wait for room in a budget. */
  overBudget = 0;

  constructor(agent: FlowAgent, shared?: SharedLimits) {
    this.agent = agent;
    this.#shared = shared;
    this.breaker = new AgentCircuit(agent);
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

  lanes(): string[] {
    return [...this.#lanes.keys()];
  }

  first(lane: string): string | undefined {
    return this.#lanes.get(lane)?.[0];
  }

  /** The end of a pause after a halt; 0 if there is none. */
  restsUntil(now: number): number {
    return this.#restsUntil > now ? this.#restsUntil : 0;
  }

  /** When to call `begin` again although nothing has happened; 0 if there is no need. */
  wakesAt(now: number): number {
    const until = Math.max(this.#limitedUntil, this.#ready.size > 0 ? this.breaker.waitsUntil : 0);
    return this.restsUntil(now) || (until > now ? until : 0);
  }

  /** running: an earlier process started it, and its outcome will come. resting: it waits for `again`, `resume` or `admit`. */
  add(key: string, lane: string, state: 'waiting' | 'running' | 'resting', now: number, priority = 0): void {
    this.size += 1;
    if (priority !== 0) this.#priorities.set(key, priority);
    const before = this.#lanes.get(lane);
    if (before === undefined) this.#lanes.set(lane, [key]);
    else before.push(key);
    if (state === 'waiting' && before === undefined) this.#ready.push(key);
    if (state === 'running') this.#permits.set(key, this.breaker.admit(true, now) ?? NO_PERMIT);
  }

  /** An item that is in no lane yet. */
  countDelayed(by: 1 | -1): void {
    this.size += by;
    this.suspended += by;
  }

  /** The item that starts now, or null. `isHeldBack`: only compensations may start. An item that `hasPermit` refuses is withdrawn. */
  begin(now: number, isHeldBack: boolean, hasPermit?: (key: string) => boolean): string | null {
    if (hasPermit !== undefined && !isHeldBack && this.#cleanups.size === 0) this.#withdrawLimited(now, hasPermit);
    const continuing = this.#cleanups.size > 0 || isHeldBack ? this.#cleanups : this.#resumed;
    if (continuing.size > 0) return this.admit(continuing.first, now, true) ? continuing.shift() : null;
    if (isHeldBack || this.#ready.size === 0 || !this.#hasSlot(now, false)) return null;
    const hasUntried = this.#ready.size > this.#failures.size;
    const permit = this.breaker.admit(hasUntried, now);
    if (permit === null) return null;
    const key = this.#nextReady();
    if (!this.#takeLimits(key, permit, now, false)) return null;
    this.#ready.delete(key);
    this.#failures.delete(key);
    this.#permits.set(key, permit);
    return key;
  }

  /** Starts this item if the limits allow, whatever the breaker says. */
  admit(key: string, now: number, isResumed: boolean): boolean {
    if (!this.#hasSlot(now, isResumed)) return false;
    const permit = this.breaker.isOpen ? NO_PERMIT : this.breaker.admit(true, now)!;
    if (!this.#takeLimits(key, permit, now, isResumed)) return false;
    this.#permits.set(key, permit);
    return true;
  }

  /** A run is over. After a halt one message goes ahead of the others, ever more seldom while it lasts. */
  end(key: string, how: Ended, now: number): void {
    this.breaker.end(this.#permits.get(key)!, how === 'worked' || how === 'failed' ? how === 'worked' : null, now);
    this.#permits.delete(key);
    if (this.#haltedMs === 0) this.#restsUntil = 0;
    if (how !== 'halted') this.#haltedMs = 0;
    else if (now >= this.#restsUntil) {
      this.#haltedMs = Math.min(HALTED_MS_MAX, Math.max(HALTED_MS, this.#haltedMs * 2));
      this.#restsUntil = now + this.#haltedMs;
    }
  }

  /** Another version does the work from now on, and the failures of the one before do not count against it. */
  changeHands(now: number): void {
    this.breaker.reset(now);
  }

  again(key: string, failures = 0): void {
    this.#ready.push(key);
    if (failures > 0) this.#failures.set(key, failures);
  }

  resume(key: string): void {
    this.#resumed.push(key);
  }

  cleanUp(key: string): void {
    this.#cleanups.push(key);
  }

  /** Takes an item that is not running out of the items that are about to start. */
  withdraw(key: string): void {
    this.#ready.delete(key);
    this.#failures.delete(key);
    this.#resumed.delete(key);
    this.#cleanups.delete(key);
  }

  #withdrawLimited(now: number, hasPermit: (key: string) => boolean): void {
    for (let checked = ''; (this.#resumed.size > 0 || this.#ready.size > 0) && this.#hasSlot(now, this.#resumed.size > 0);) {
      // Asking can let another item go first, which has its permit.
      const key = this.#resumed.size > 0 ? this.#resumed.first : this.#nextReady();
      if (key === checked) return;
      if (hasPermit(key)) checked = key;
      else this.withdraw(key);
    }
  }

  #nextReady(): string {
    return this.breaker.isOpen ? this.#chooseProbe(this.#ready.size > this.#failures.size) : this.#ready.first;
  }

  #hasSlot(now: number, isResumed: boolean): boolean {
    if (this.running >= (this.#haltedMs > 0 ? 1 : this.agent.atOnce) || this.restsUntil(now) > 0) return false;
    return isResumed || now >= this.#limitedUntil;
  }

  /** Gives the permit back if a limit refuses. */
  #takeLimits(key: string, permit: number, now: number, isResumed: boolean): boolean {
    const isShared = this.#shared?.take(this.agent, this.running, isResumed, now, this.#priorities.get(key) ?? 0) !== false;
    const waitMs = !isShared || isResumed ? 0 : (this.rate?.take(now) ?? 0);
    if (waitMs > 0) this.#limitedUntil = now + waitMs;
    if (isShared && waitMs === 0) return true;
    this.breaker.end(permit, null, now);
    return false;
  }

  /** The newest untried message, which has the least to do with the failures, or else the one that has failed least. */
  #chooseProbe(hasUntried: boolean): string {
    if (hasUntried) return this.#ready.findLast((key) => !this.#failures.has(key));
    let [best, least] = ['', Infinity];
    for (const [key, failures] of this.#failures) if (failures <= least) [best, least] = [key, failures];
    return best;
  }

  /** The item is finished: the next one with its ordering key may start. */
  remove(lane: string, key?: string): void {
    this.size -= 1;
    if (key !== undefined) this.#priorities.delete(key);
    const keys = this.#lanes.get(lane)!;
    if (key !== undefined && key !== keys[0]) return void keys.splice(keys.indexOf(key), 1);
    keys.shift();
    if (keys.length === 0) this.#lanes.delete(lane);
    else if (!this.isRunning(keys[0]!)) this.#ready.push(keys[0]!);
  }
}

/** The highest priority first, and within one first in, first out. Without priorities it takes constant time at any length. */
class KeyQueue {
  readonly #priorities: ReadonlyMap<string, number>;
  #keys: string[] = [];
  #head = 0;

  constructor(priorities: ReadonlyMap<string, number>) {
    this.#priorities = priorities;
  }

  get size(): number {
    return this.#keys.length - this.#head;
  }

  get first(): string {
    return this.#keys[this.#head]!;
  }

  push(key: string): void {
    const priorities = this.#priorities;
    if (priorities.size === 0) return void this.#keys.push(key);
    let [low, high] = [this.#head, this.#keys.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((priorities.get(this.#keys[middle]!) ?? 0) >= (priorities.get(key) ?? 0)) low = middle + 1;
      else high = middle;
    }
    this.#keys.splice(low, 0, key);
  }

  findLast(matches: (key: string) => boolean): string {
    return this.#keys.findLast(matches)!;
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
