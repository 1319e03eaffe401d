/**
 * The interface between the desk and a broker or exchange. `PaperVenue` is the only implementation
 * that has been run.
 */
import type { Account } from './account.ts';
import type { Bar } from './contracts.ts';

export interface Venue {
  /**
   * Places an order and resolves once it is final. What is not filled in its session is cancelled.
   *
   * It must be idempotent: for a `clientOrderId` that the venue has seen, however long ago, it
   * places nothing and returns the first report. Throw if the outcome is unknown, for example after
   * a timeout; the desk then repeats the call. A refusal is a report.
   */
  submit(order: VenueOrder, signal: AbortSignal): Promise<VenueReport>;
  /** The venue's own record of cash and positions, for reconciliation. */
  account(): Promise<Account>;
}

export interface VenueOrder {
  readonly clientOrderId: string;
  readonly symbol: string;
  readonly side: 'BUY' | 'SELL';
  /** Decimal text with at most six digits after the point, like every amount here. */
  readonly size: string;
  /** Market-on-open or market-on-close. */
  readonly timing: 'open' | 'close';
  /** The session's prices, for a simulated venue. A real one ignores them. */
  readonly bar: Bar;
}

export interface VenueReport {
  readonly status: 'filled' | 'partial' | 'rejected';
  /** The size that was filled, and its average price. Both are 0 if it was rejected. */
  readonly size: string;
  readonly price: number;
  /** The cash that was paid or received, before the fee. */
  readonly value: string;
  readonly fee: string;
}
