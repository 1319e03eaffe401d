/**
 * Shares each agent's concurrency limit among the partitions that one cluster node owns, and
 * applies the agent's cluster-wide rate limit. A *slot* is the right to run one attempt of a
 * handler, and a *rate token* is the right to start one.
 *
 * A partition calls `take` for each attempt that it wants to start, and then calls `settle` to end
 * its round of requests. If it was denied a slot, it joins a waiting line. Waiting partitions are
 * woken one at a time, by the priority of their next message. The woken partition has the *turn*:
 * it may take all free slots, until it calls `settle`.
 */
import type { FlowAgent, RateLimit, SharedLimits } from '../engine/core/index.ts';

// A partition may reuse its slots for this long before it yields, so that its short handlers can be
// committed together.
const SLICE_MS = 50;

/**
 * Obtains rate tokens from the cluster. Resolves with their number, which is at least 1. Never
 * rejects.
 */
export type TakeRate = (agent: string, limit: RateLimit) => Promise<number>;

/** The limits as one open partition sees them. */
export interface PartitionLimits extends SharedLimits {
  /** Releases the partition's slots. Call it when the partition closes. */
  leave(): void;
}

/** One partition's use of, and demand for, one agent's limits. */
interface PartitionUsage {
  readonly wake: () => void;
  running: number;
  /** When the partition's last turn began. */
  turnAt: number;
  /** The priority of the message that it last requested a slot for. */
  priority: number;
  /**
   * What the partition has been denied since it last called `settle`: a slot, or a slot together
   * with a rate token.
   */
  refused: 'slot' | 'slot-and-rate' | null;
}

export class NodeLimits {
  readonly #takeRate: TakeRate;
  readonly #agents = new Map<string, AgentLimits>();
  #pause: Promise<unknown> | undefined;

  /** No handler starts before `pausedUntil` has resolved. */
  constructor(takeRate: TakeRate, pausedUntil?: Promise<void>) {
    this.#takeRate = takeRate;
    this.#pause = pausedUntil?.then(() => (this.#pause = undefined));
  }

  /**
   * Registers a partition. `wake` must asynchronously make the partition's actor handle an input,
   * so that it asks for slots again.
   */
  join(wake: () => void): PartitionLimits {
    const usages = new Map<string, PartitionUsage>();
    let hasLeft = false;
    void this.#pause?.then(() => hasLeft || wake());
    const getUsage = ({ name }: FlowAgent): PartitionUsage =>
      usages.get(name) ??
      usages
        .set(name, { wake, running: 0, turnAt: -Infinity, priority: 0, refused: null })
        .get(name)!;
    const getAgentLimits = (agent: FlowAgent): AgentLimits =>
      this.#agents.get(agent.name) ??
      this.#agents.set(agent.name, new AgentLimits(agent, this.#takeRate)).get(agent.name)!;
    return {
      take: (agent, running, isResumed, now, priority) =>
        !hasLeft &&
        this.#pause === undefined &&
        getAgentLimits(agent).take(
          Object.assign(getUsage(agent), { priority }),
          running,
          isResumed,
          now,
        ),
      settle: (agent, running) =>
        void (hasLeft || getAgentLimits(agent).settle(getUsage(agent), running)),
      leave: () => {
        hasLeft = true;
        for (const [name, usage] of usages) {
          this.#agents.get(name)!.settle(Object.assign(usage, { refused: null }), 0);
        }
      },
    };
  }
}

class AgentLimits {
  readonly #agent: FlowAgent;
  readonly #takeRate: TakeRate;
  /**
   * The waiting partitions in the order of their turns, each with whether it also needs a rate
   * limit token.
   */
  readonly #waiting = new Map<PartitionUsage, boolean>();
  #turn: PartitionUsage | null = null;
  #running = 0;
  #rateTokens = 0;
  #isAskingForRate = false;

  constructor(agent: FlowAgent, takeRate: TakeRate) {
    this.#agent = agent;
    this.#takeRate = takeRate;
  }

  /**
   * Whether the partition may start an attempt now. `running` is its current number of attempts. A
   * resumed handler (`isResumed`) needs no rate token.
   */
  take(usage: PartitionUsage, running: number, isResumed: boolean, now: number): boolean {
    const needsRate = !isResumed && this.#agent.rateLimit !== undefined;
    // The partition is reusing a slot if one of its attempts has just ended, and its time slice has
    // not run out.
    const isReusing = running < usage.running && !needsRate && now - usage.turnAt < SLICE_MS;
    this.#setRunning(usage, running);
    const isAvailable =
      this.#running < this.#agent.concurrency && (!needsRate || this.#rateTokens > 0);
    const next = this.#nextWaiting();
    const priorityLead = next === undefined ? 0 : usage.priority - next.priority;
    // A free slot is granted by comparing this partition's priority with that of the next waiting
    // one:
    // - Higher: it gets the slot.
    // - Lower: it is denied.
    // - Equal, or none is waiting: it gets the slot if it is reusing its own, or has the turn. If
    //   no partition has the turn, it also gets the slot when it is first in line or the line is
    //   empty.
    if (
      !isAvailable ||
      priorityLead < 0 ||
      !(priorityLead > 0 || isReusing || (this.#turn ?? next ?? usage) === usage)
    ) {
      usage.refused = needsRate ? 'slot-and-rate' : 'slot';
      return false;
    }
    if (!isReusing) usage.turnAt = now;
    if (needsRate) this.#rateTokens -= 1;
    this.#setRunning(usage, running + 1);
    this.#waiting.delete(usage);
    return true;
  }

  settle(usage: PartitionUsage, running: number): void {
    this.#setRunning(usage, running);
    if (this.#turn === usage) this.#turn = null;
    if (usage.refused === null) this.#waiting.delete(usage);
    else this.#waiting.set(usage, usage.refused === 'slot-and-rate');
    usage.refused = null;
    this.#wakeNext();
  }

  /**
   * Gives the turn to the next waiting partition if a slot is free. If all of them lack a rate
   * token, requests more tokens.
   */
  #wakeNext(): void {
    if (
      this.#turn !== null ||
      this.#waiting.size === 0 ||
      this.#running >= this.#agent.concurrency
    ) {
      return;
    }
    this.#turn = this.#nextWaiting() ?? null;
    this.#turn?.wake();
    if (this.#turn !== null || this.#isAskingForRate) return;
    this.#isAskingForRate = true;
    void this.#takeRate(this.#agent.name, this.#agent.rateLimit!).then((count) => {
      this.#isAskingForRate = false;
      this.#rateTokens += count;
      this.#wakeNext();
    });
  }

  /**
   * The waiting partition with the highest priority, ignoring those that lack a rate token. On a
   * tie, the one that is first in line.
   */
  #nextWaiting(): PartitionUsage | undefined {
    let next: PartitionUsage | undefined;
    for (const [usage, needsRate] of this.#waiting) {
      if ((!needsRate || this.#rateTokens > 0) && usage.priority > (next?.priority ?? -Infinity)) {
        next = usage;
      }
    }
    return next;
  }

  #setRunning(usage: PartitionUsage, running: number): void {
    this.#running += running - usage.running;
    usage.running = running;
  }
}
