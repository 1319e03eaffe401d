/**
 * Shares each agent's concurrency limit among the partitions that one cluster node owns, and starts attempts at the rate that the
 * cluster grants. Partitions that were denied a slot take turns, ordered by the priority of their next message: one at a time is
 * woken, and may take all free slots.
 */
import type { FlowAgent, RateLimit, SharedLimits } from '../../flow/core/index.ts';

const SLICE_MS = 50; // a partition may reuse its slots for this long, so that short handlers still share their commits

/** Resolves with a number of attempts that may start now, at least 1. Never rejects. */
export type TakeRate = (agent: string, limit: RateLimit) => Promise<number>;

/** The limits as one open partition sees them. */
export interface PartitionLimits extends SharedLimits {
  /** Releases the partition's slots. Call it when the partition closes. */
  leave(): void;
}

/** One partition's use of, and demand for, one agent's limits. */
interface Share {
  readonly wake: () => void;
  running: number;
  /** When its last turn began. */
  turnAt: number;
  /** The priority of the message that it last requested a slot for. */
  priority: number;
  /** What it has been denied since its last `settle`, which ends a round of requests. */
  refused: 'slot' | 'slot-and-rate' | null;
}

export class NodeLimits {
  readonly #takeRate: TakeRate;
  readonly #agents = new Map<string, AgentLimits>();

  constructor(takeRate: TakeRate) {
    this.#takeRate = takeRate;
  }

  /**
   * Registers a partition. `wake` must asynchronously make the partition's actor handle an input, so that it asks for slots
   * again.
   */
  join(wake: () => void): PartitionLimits {
    const shares = new Map<string, Share>();
    let hasLeft = false;
    const getShare = ({ name }: FlowAgent): Share =>
      shares.get(name) ?? shares.set(name, { wake, running: 0, turnAt: -Infinity, priority: 0, refused: null }).get(name)!;
    const getAgentLimits = (agent: FlowAgent): AgentLimits =>
      this.#agents.get(agent.name) ?? this.#agents.set(agent.name, new AgentLimits(agent, this.#takeRate)).get(agent.name)!;
    return {
      take: (agent, running, isResumed, now, priority) =>
        !hasLeft && getAgentLimits(agent).take(Object.assign(getShare(agent), { priority }), running, isResumed, now),
      settle: (agent, running) => void (hasLeft || getAgentLimits(agent).settle(getShare(agent), running)),
      leave: () => {
        hasLeft = true;
        for (const [name, share] of shares) this.#agents.get(name)!.settle(Object.assign(share, { refused: null }), 0);
      },
    };
  }
}

class AgentLimits {
  readonly #agent: FlowAgent;
  readonly #takeRate: TakeRate;
  /** The waiting partitions in the order of their turns, each with whether it also needs a rate limit token. */
  readonly #waiting = new Map<Share, boolean>();
  #turn: Share | null = null;
  #running = 0;
  #granted = 0;
  #isAskingForRate = false;

  constructor(agent: FlowAgent, takeRate: TakeRate) {
    this.#agent = agent;
    this.#takeRate = takeRate;
  }

  take(share: Share, running: number, isResumed: boolean, now: number): boolean {
    const needsRate = !isResumed && this.#agent.rateLimit !== undefined;
    const isReusing = running < share.running && !needsRate && now - share.turnAt < SLICE_MS;
    this.#setRunning(share, running);
    const isAvailable = this.#running < this.#agent.atOnce && (!needsRate || this.#granted > 0);
    const next = this.#next();
    const rank = next === undefined ? 0 : share.priority - next.priority;
    if (!isAvailable || rank < 0 || !(rank > 0 || isReusing || (this.#turn ?? next ?? share) === share)) {
      share.refused = needsRate ? 'slot-and-rate' : 'slot';
      return false;
    }
    if (!isReusing) share.turnAt = now;
    if (needsRate) this.#granted -= 1;
    this.#setRunning(share, running + 1);
    this.#waiting.delete(share);
    return true;
  }

  settle(share: Share, running: number): void {
    this.#setRunning(share, running);
    if (this.#turn === share) this.#turn = null;
    if (share.refused === null) this.#waiting.delete(share);
    else this.#waiting.set(share, share.refused === 'slot-and-rate');
    share.refused = null;
    this.#wakeNext();
  }

  #wakeNext(): void {
    if (this.#turn !== null || this.#waiting.size === 0 || this.#running >= this.#agent.atOnce) return;
    this.#turn = this.#next() ?? null;
    this.#turn?.wake();
    if (this.#turn !== null || this.#isAskingForRate) return;
    this.#isAskingForRate = true;
    void this.#takeRate(this.#agent.name, this.#agent.rateLimit!).then((count) => {
      this.#isAskingForRate = false;
      this.#granted += count;
      this.#wakeNext();
    });
  }

  /** Of the waiting partitions that a free slot would help, the first with the highest priority. */
  #next(): Share | undefined {
    let next: Share | undefined;
    for (const [share, needsRate] of this.#waiting)
      if ((!needsRate || this.#granted > 0) && share.priority > (next?.priority ?? -Infinity)) next = share;
    return next;
  }

  #setRunning(share: Share, running: number): void {
    this.#running += running - share.running;
    share.running = running;
  }
}
