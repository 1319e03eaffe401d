/**
 * Allocates the model servers' KV cache among requests (`ask`) that have to wait for it. There are
 * two mechanisms, and both use the credits that each client has (credits.ts). A Fisher market, in
 * which clients spend their credits on the cache of each server, sets each waiting client's share
 * of the admitted tokens. A second-price auction lets an urgent request pay credits to skip the
 * queue.
 */
import type { inference } from '../contracts/index.ts';
import { secondPrice } from './auction.ts';
import { Credits } from './credits.ts';
import { clearMarket } from './fisher-market.ts';

// The minimum price in credits; without it, skipping the queue would be free for a sole bidder.
const RESERVE_PRICE = 5;
/** How close to the exact equilibrium the iteration must get. */
const GAP_MAX = 1e-3;
const ROUNDS_MAX = 200;
// Bounds buyers × servers × rounds, so that computing one equilibrium takes about a millisecond.
const ENTRIES_MAX = 50_000;

/**
 * The request at the head of one queue, as a buyer in the market. A client may have several queues,
 * which split its credits.
 */
export interface Demand {
  readonly ask: inference.InferenceRequest;
  /** The value to this request of one token on each server, or 0 where it cannot run. */
  readonly values: readonly number[];
}

export interface Sale<A> {
  readonly ask: A;
  readonly price: number;
}

export class KvMarket<A extends inference.InferenceRequest> {
  readonly #credits = new Credits();
  /** Waiting requests with a bid, oldest first. */
  readonly #bidding = new Set<A>();
  /**
   * False after a sale, until a request has been admitted in fair order, so that bidders cannot
   * starve the others.
   */
  #isAuctionOpen = true;

  enter(ask: A): void {
    if ((ask.bid ?? 0) > 0) this.#bidding.add(ask);
  }

  leave(ask: A): void {
    this.#bidding.delete(ask);
  }

  /**
   * Returns the request that may skip the queue and its price, or null. `settle` charges the price
   * once the request is admitted.
   */
  auction(now: number): Sale<A> | null {
    if (!this.#isAuctionOpen) return null;
    const bids = [...this.#bidding].map((ask) => ({
      ask,
      bidder: ask.caller,
      amount: Math.min(ask.bid!, this.#credits.spendable(ask, now)),
    }));
    const result = secondPrice(bids, RESERVE_PRICE);
    return result === null ? null : { ask: result.winner.ask, price: result.price };
  }

  settle({ ask, price }: Sale<A>, now: number): void {
    this.#credits.pay(ask, price, now);
    this.#isAuctionOpen = false;
  }

  reopenAuction(): void {
    this.#isAuctionOpen = true;
  }

  /**
   * Returns the fraction of the cache that `ask` buys at the market equilibrium, counting only
   * servers that some request can use. `ask` must be in `demands`. `supply` is in tokens per
   * server.
   */
  equilibriumShare(
    ask: A,
    demands: readonly Demand[],
    supply: readonly number[],
    now: number,
  ): number {
    const queues = new Map<string, number>();
    for (const { ask: { caller } } of demands) queues.set(caller, (queues.get(caller) ?? 0) + 1); // prettier-ignore
    const buyers = demands.map((demand) => ({
      budget: this.#credits.budget(demand.ask, now) / queues.get(demand.ask.caller)!,
      utilities: demand.values.map((value, server) => value * supply[server]!),
    }));
    const rounds = Math.min(ROUNDS_MAX, Math.ceil(ENTRIES_MAX / (buyers.length * supply.length)));
    const { prices, shares } = clearMarket(buyers, GAP_MAX, rounds);
    const ownShares = shares[demands.findIndex((demand) => demand.ask === ask)]!;
    const bought = supply.reduce((total, tokens, server) => total + tokens * ownShares[server]!, 0);
    return (
      bought /
      supply.reduce((total, tokens, server) => total + (prices[server]! > 0 ? tokens : 0), 0)
    );
  }
}
