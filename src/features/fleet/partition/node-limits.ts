/**
 * Shares each agent's concurrency limit (`atOnce`) among the partitions that one cluster node owns, and applies the agent's
 * cluster-wide rate limit. A slot is the right to run one attempt of a handler, and a rate token is the right to start one.
 *
 * A partition calls `take` for each attempt that it wants to start, and then calls `settle`. If it was denied a slot, it waits
 * for its turn. Waiting partitions are woken one at a time, by the priority of their next message, and the woken partition may
 * take all free slots.
 */
import type { FlowAgent, RateLimit, SharedLimits } from '../../flow/core/index.ts';

// A partition may reuse its slots for this long before it yields, so that its short handlers can be committed together.
const SLICE_MS = 50;

/** Obtains rate tokens from the cluster. Resolves with their number, which is at least 1. Never rejects. */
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
  /** When the partition's last turn began. */
  turnAt: number;
  /** The priority of the message that it last requested a slot for. */
  priority: number;
  /** What the partition has been denied since it last called `settle`: a slot, or a slot together with a rate token. */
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

  /**
   * Whether the partition may start an attempt now. `running` is its current number of attempts. A resumed handler (`isResumed`)
   * needs no rate token.
   */
  take(share: Share, running: number, isResumed: boolean, now: number): boolean {
    const needsRate = !isResumed && this.#agent.rateLimit !== undefined;
    const isReusing = running < share.running && !needsRate && now - share.turnAt < SLICE_MS;
    this.#setRunning(share, running);
    const isAvailable = this.#running < this.#agent.atOnce && (!needsRate || this.#granted > 0);
    const next = this.#next();
    const rank = next === undefined ? 0 : share.priority - next.priority;
    // A higher priority than that of the next waiting partition wins, and a lower one loses. At equal priority, the partition
    // must be reusing its own slot, or have the turn, or be first in line.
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

  /** Gives the turn to the next waiting partition if a slot is free. If all of them lack a rate token, requests more tokens. */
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

  /**
   * The waiting partition with the highest priority, ignoring those that lack a rate token. On a tie, the one that is first in
   * line.
   */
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
