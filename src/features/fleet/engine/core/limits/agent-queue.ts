/**
 * The queue of one agent, which decides which item may start next. It enforces the order within
 * each *lane* (the items with one ordering key), priorities, the agent's concurrency and rate
 * limit, and its circuit breaker. It holds only the keys of items, and is rebuilt from the stored
 * items on load. It neither sets timers nor starts handlers itself.
 *
 * - A *run* is one call of the handler, and occupies one concurrency slot.
 * - The breaker gives each run a *permit*, which is handed back with the outcome. While the breaker
 *   is open, it lets single runs through as *probes*. The `perKey` limits have permits of their
 *   own, which appear here only as `hasPermit`.
 * - *Compensations* are the undo steps of a cancelled item.
 */
import { HighChurnMap } from '../../../../../core/kernel/index.ts';
import { AgentCircuit, NO_PERMIT } from './breaker.ts';
import type { FlowAgent } from '../plan.ts';
import type { RateAllowance } from './rate.ts';

// The pause before retrying during a halt: each try writes two ledger entries, and a halt may last
// for days.
const HALTED_MS = 500;
const HALTED_MS_MAX = 5_000;

/**
 * How a run ended, for the circuit breaker. `unclear` does not show whether the agent's
 * dependencies are healthy, as when the handler threw a non-retryable error or the outcome is
 * unknown.
 */
export type RunHealth = 'worked' | 'failed' | 'unclear' | 'halted';

/**
 * The concurrency and rate limits that a partition shares with the other partitions of a cluster.
 * The actor calls them directly instead of by message. That is safe because they affect only when a
 * handler starts, and not what it does. After a refusal, the implementation sends the actor a
 * message when it should ask again.
 */
export interface SharedLimits {
  /**
   * Takes a slot for one more handler, and returns whether it got one. It also counts against the
   * rate limit, unless the attempt `isResumed`. Higher priorities get slots first.
   */
  take(
    agent: FlowAgent,
    running: number,
    isResumed: boolean,
    now: number,
    priority: number,
  ): boolean;
  /** Called when the actor has started all the handlers that it can for now. */
  settle(agent: FlowAgent, running: number, now: number): void;
}

export class AgentQueue {
  readonly agent: FlowAgent;
  readonly breaker: AgentCircuit;
  rate: RateAllowance | null = null;
  /** The keys of the items, by lane. Only the first of each lane may start. */
  readonly #lanes = new HighChurnMap<string, string[]>();
  /** The priority of each item whose priority is not 0. */
  readonly #priorities = new Map<string, number>();
  readonly #ready = new KeyQueue(this.#priorities);
  /**
   * Attempts that continue after a wait. They go before new attempts, and the rate limit has
   * counted them already.
   */
  readonly #resumed = new KeyQueue(this.#priorities);
  /** Cancelled items that run their compensations. They go before all others. */
  readonly #compensations = new KeyQueue(this.#priorities);
  /** The number of failed attempts of each item in `#ready` that has any. */
  readonly #failures = new Map<string, number>();
  readonly #shared: SharedLimits | undefined;
  /** The circuit breaker's permit of each running item. */
  readonly #permits = new HighChurnMap<string, number>();
  #pausedUntil = 0;
  /** The time until which the rate limit allows no new attempt. */
  #limitedUntil = 0;
  /**
   * While a halt blocks the agent: the length of the pause before one message is tried again.
   * Otherwise 0.
   */
  #haltedMs = 0;
  /** Whether the shared limits refused the last request. */
  #isLimitedByNode = false;
  size = 0;
  /**
   * The number of items that wait for a timer, a signal, a call or an approval. They do not count
   * towards a full queue.
   */
  suspended = 0;
  /** The number of suspended items that wait for a budget. */
  overBudget = 0;
  /** The number of running items with a step whose earlier attempt has not stopped. */
  overrun = 0;
  /** Whether an exhausted budget paused the agent when handlers were last started. */
  isOverBudget = false;
  /** Whether the agent is a shard that has retired. See `retirements.ts`. */
  isRetired = false;

  constructor(agent: FlowAgent, shared?: SharedLimits) {
    this.agent = agent;
    this.#shared = shared;
    this.breaker = new AgentCircuit(agent);
  }

  get running(): number {
    return this.#permits.size;
  }

  /**
   * Whether upstream agents should pause. The queue must be full, and must have items that run or
   * are ready to, so that pausing lets it drain.
   */
  get isCongested(): boolean {
    return (
      this.size - this.suspended >= this.agent.waitingMax &&
      this.running + this.#ready.size + this.#resumed.size > 0
    );
  }

  get isHalted(): boolean {
    return this.#haltedMs > 0;
  }

  /** Whether items are ready and none runs, although no limit of the queue explains that. */
  get isIdleWithWork(): boolean {
    const isLimited =
      this.#isLimitedByNode || this.agent.rateLimit !== undefined || this.breaker.isOpen;
    return (
      !isLimited &&
      this.running === 0 &&
      this.#ready.size + this.#resumed.size + this.#compensations.size > 0
    );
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

  /** The end of the current pause after a halt, or 0 if there is none. */
  pausedUntil(now: number): number {
    return this.#pausedUntil > now ? this.#pausedUntil : 0;
  }

  /** When to call `begin` again even if nothing happens, or 0 if there is no need. */
  wakesAt(now: number): number {
    const pausedUntil = this.pausedUntil(now);
    if (pausedUntil !== 0) return pausedUntil;

    const probeAt = this.#ready.size > 0 ? this.breaker.waitsUntil : 0;
    const until = Math.max(this.#limitedUntil, probeAt);
    return until > now ? until : 0;
  }

  /**
   * Adds an item. A `running` item was started by an earlier process, and its outcome is still to
   * come. A `resting` item does not start until `requeue`, `resume` or `admit` is called for it.
   */
  add(
    key: string,
    lane: string,
    state: 'waiting' | 'running' | 'resting',
    now: number,
    priority = 0,
  ): void {
    this.size += 1;
    if (priority !== 0) this.#priorities.set(key, priority);
    const before = this.#lanes.get(lane);
    if (before === undefined) this.#lanes.set(lane, [key]);
    else before.push(key);
    if (state === 'waiting' && before === undefined) this.#ready.push(key);
    if (state === 'running') this.#permits.set(key, this.breaker.admit(true, now) ?? NO_PERMIT);
  }

  /** Counts or uncounts a delayed item, which is in no lane yet. */
  countDelayed(by: 1 | -1): void {
    this.size += by;
    this.suspended += by;
  }

  /**
   * Takes a slot for the next item and returns its key, or null if none may start. Compensations
   * come first, then resumed attempts, and then new attempts.
   * - With `isHeldBack`, only compensations may start.
   * - `hasPermit` checks the agent's `perKey` limits. An item that it refuses is taken out of the
   *   ready items.
   */
  begin(now: number, isHeldBack: boolean, hasPermit?: (key: string) => boolean): string | null {
    if (hasPermit !== undefined && !isHeldBack && this.#compensations.size === 0) {
      this.#withdrawLimited(now, hasPermit);
    }

    const continuing =
      this.#compensations.size > 0 || isHeldBack ? this.#compensations : this.#resumed;
    if (continuing.size > 0) {
      return this.admit(continuing.first, now, true) ? continuing.shift() : null;
    }

    if (isHeldBack || this.#ready.size === 0 || !this.#hasSlot(now, false)) return null;
    const permit = this.breaker.admit(this.#hasUntried, now);
    if (permit === null) return null;
    const key = this.#nextReady();
    if (!this.#takeLimits(key, permit, now, false)) return null;

    this.#ready.delete(key);
    this.#failures.delete(key);
    this.#permits.set(key, permit);
    return key;
  }

  /** Takes a slot for this item if the limits allow, even if the circuit breaker is open. */
  admit(key: string, now: number, isResumed: boolean): boolean {
    if (!this.#hasSlot(now, isResumed)) return false;
    const permit = this.breaker.isOpen ? NO_PERMIT : this.breaker.admit(true, now)!;
    if (!this.#takeLimits(key, permit, now, isResumed)) return false;
    this.#permits.set(key, permit);
    return true;
  }

  /**
   * Frees the slot of a run. After a halt only one message at a time tries again, with exponential
   * backoff.
   */
  end(key: string, health: RunHealth, now: number): void {
    const isConclusive = health === 'worked' || health === 'failed';
    this.breaker.end(this.#permits.get(key)!, isConclusive ? health === 'worked' : null, now);
    this.#permits.delete(key);

    if (this.#haltedMs === 0) this.#pausedUntil = 0;
    if (health !== 'halted') {
      this.#haltedMs = 0;
    } else if (now >= this.#pausedUntil) {
      this.#haltedMs = Math.min(HALTED_MS_MAX, Math.max(HALTED_MS, this.#haltedMs * 2));
      this.#pausedUntil = now + this.#haltedMs;
    }
  }

  /**
   * Call when another version of the handler takes over. The failures of the previous version must
   * not count against it.
   */
  onVersionChange(now: number): void {
    this.breaker.reset(now);
  }

  requeue(key: string, failures = 0): void {
    this.#ready.push(key);
    if (failures > 0) this.#failures.set(key, failures);
  }

  resume(key: string): void {
    this.#resumed.push(key);
  }

  queueCompensation(key: string): void {
    this.#compensations.push(key);
  }

  /** Removes an item that is not running from the items that are ready to start. */
  withdraw(key: string): void {
    this.#ready.delete(key);
    this.#failures.delete(key);
    this.#resumed.delete(key);
    this.#compensations.delete(key);
  }

  #withdrawLimited(now: number, hasPermit: (key: string) => boolean): void {
    // The items of a shard with instances ask even while all slots are taken, so that the next slot
    // goes to the best of them.
    const spare = Number(this.agent.instances !== undefined);

    // Requesting a per-key permit can put another item, which already has one, ahead of this item.
    // So check the head of the queue again, until it stays the same.
    let checked = '';
    while (this.#resumed.size + this.#ready.size > 0) {
      const isResumed = this.#resumed.size > 0;
      if (!this.#hasSlot(now, isResumed, spare)) return;
      const key = isResumed ? this.#resumed.first : this.#nextReady();
      if (key === checked) return;
      if (hasPermit(key)) checked = key;
      else this.withdraw(key);
    }
  }

  /** Whether some ready item has not failed yet. */
  get #hasUntried(): boolean {
    return this.#ready.size > this.#failures.size;
  }

  #nextReady(): string {
    return this.breaker.isOpen ? this.#chooseProbe() : this.#ready.first;
  }

  #hasSlot(now: number, isResumed: boolean, spare = 0): boolean {
    const slots = this.isHalted ? 1 : this.agent.concurrency + spare;
    if (this.running >= slots || this.pausedUntil(now) > 0) return false;
    return isResumed || now >= this.#limitedUntil;
  }

  /**
   * Applies the shared limits and the rate limit. If one refuses, the circuit breaker's permit is
   * returned.
   */
  #takeLimits(key: string, permit: number, now: number, isResumed: boolean): boolean {
    const priority = this.#priorities.get(key) ?? 0;
    const isAllowedByNode =
      this.#shared?.take(this.agent, this.running, isResumed, now, priority) !== false;
    this.#isLimitedByNode = !isAllowedByNode;

    const waitMs = !isAllowedByNode || isResumed ? 0 : (this.rate?.take(now) ?? 0);
    if (waitMs > 0) this.#limitedUntil = now + waitMs;
    if (isAllowedByNode && waitMs === 0) return true;

    this.breaker.end(permit, null, now);
    return false;
  }

  /**
   * Chooses the item to try while the breaker is open. It prefers the newest item that has not
   * failed yet, which is least likely to share the cause of the failures. Otherwise it takes the
   * item with the fewest failures.
   */
  #chooseProbe(): string {
    if (this.#hasUntried) return this.#ready.findLast((key) => !this.#failures.has(key));

    let best = '';
    let least = Infinity;
    for (const [key, failures] of this.#failures) {
      if (failures <= least) {
        best = key;
        least = failures;
      }
    }
    return best;
  }

  /** Removes a finished item, so that the next item of its lane may start. */
  remove(lane: string, key?: string): void {
    this.size -= 1;
    if (key !== undefined) this.#priorities.delete(key);
    const keys = this.#lanes.get(lane)!;
    if (key !== undefined && key !== keys[0]) return void keys.splice(keys.indexOf(key), 1);

    keys.shift();
    const next = keys[0];
    if (next === undefined) this.#lanes.delete(lane);
    else if (!this.isRunning(next)) this.#ready.push(next);
  }
}

/**
 * A queue of item keys: the highest priority first, and FIFO within one priority. Without
 * priorities, `push` and `shift` take amortized constant time.
 */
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

    const priority = priorities.get(key) ?? 0;
    let low = this.#head;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const middlePriority = priorities.get(this.#keys[middle]!) ?? 0;
      if (middlePriority >= priority) low = middle + 1;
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
