/**
 * The credit budgets with which clients of the model proxy compete for KV cache. A client's budget
 * sets its share of the cache, and pays for its bids to skip the queue. A payment lowers the
 * budget, which then refills at a constant rate.
 */
import type { inference } from '../contracts/index.ts';

type Client = Pick<inference.InferenceRequest, 'caller' | 'weight'>;

const CREDITS_PER_WEIGHT = 100;
const REFILL_MS = 60_000; // from empty to full
// This part of a full budget cannot be bid, so that a client always keeps a share of the cache.
const KEPT_SHARE = 0.1;

export class Credits {
  /** When each budget will be full again, ordered by last payment. A full budget has no entry. */
  readonly #fullAt = new Map<string, number>();

  budget(client: Client, now: number): number {
    const missingMs = Math.max(0, (this.#fullAt.get(client.caller) ?? now) - now);
    return fullBudget(client) * (1 - missingMs / REFILL_MS);
  }

  /** The highest bid that the client can pay. */
  spendable(client: Client, now: number): number {
    return Math.max(0, this.budget(client, now) - KEPT_SHARE * fullBudget(client));
  }

  /** Deducts `price`, which must not exceed `spendable`. */
  pay(client: Client, price: number, now: number): void {
    const from = Math.max(now, this.#fullAt.get(client.caller) ?? now);
    this.#fullAt.delete(client.caller);
    for (const [caller, fullAt] of this.#fullAt) {
      if (fullAt > now) break;
      this.#fullAt.delete(caller);
    }
    this.#fullAt.set(client.caller, from + (price / fullBudget(client)) * REFILL_MS);
  }
}

function fullBudget({ weight = 1 }: Client): number {
  return CREDITS_PER_WEIGHT * weight;
}
