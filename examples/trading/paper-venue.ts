/**
 * A simulated venue. It keeps its orders in a file of its own, outside the fleet's state, as a real
 * venue would outlive a crash of the desk. Its seed decides which orders it rejects, which it fills
 * by half, and which responses it loses.
 */
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Account, afterTrade, OPENING_ACCOUNT, sizeOf } from './account.ts';
import { parseDecimal, toDecimal } from './decimal.ts';
import { isHedge } from './hedge.ts';
import { seededRandom } from './random.ts';
import type { Venue, VenueOrder, VenueReport } from './venue.ts';

/** Half the bid-ask spread, and the commission, as fractions of the price. */
export const HALF_SPREAD = 0.0002;
export const COMMISSION = 0.0001;

const REJECTED_SHARE = 0.02;
const PARTIAL_SHARE = 0.05;
const LOST_SHARE = 0.02;
const REJECTED: VenueReport = { status: 'rejected', size: '0', price: 0, value: '0', fee: '0' };

/** One line of the file. A repeated order has no report. */
export interface VenueLogLine {
  readonly order: VenueOrder;
  readonly report: VenueReport | null;
}

export class PaperVenue implements Venue {
  readonly #file: string;
  readonly #seed: string;
  readonly #reports = new Map<string, VenueReport>();
  #account: Account | null = null;

  constructor(file: string, seed: string) {
    this.#file = file;
    this.#seed = seed;
  }

  async submit(order: VenueOrder, signal: AbortSignal): Promise<VenueReport> {
    signal.throwIfAborted();
    const account = this.#open();
    const known = this.#reports.get(order.clientOrderId);
    const random = seededRandom(this.#seed, 'venue', order.clientOrderId);
    const report = known ?? fill(order, account, random());
    const line: VenueLogLine = { order, report: known === undefined ? report : null };
    appendFileSync(this.#file, `${JSON.stringify(line)}\n`);
    this.#apply(line);
    if (known === undefined && random() < LOST_SHARE) {
      throw new Error(`the venue did not answer order ${order.clientOrderId}`);
    }
    return report;
  }

  async account(): Promise<Account> {
    return this.#open();
  }

  /** Every request that reached the venue. */
  log(): VenueLogLine[] {
    const lines = existsSync(this.#file) ? readFileSync(this.#file, 'utf8').split('\n') : [];
    return lines.filter((line) => line !== '').map((line): VenueLogLine => JSON.parse(line));
  }

  #open(): Account {
    if (this.#account === null) {
      mkdirSync(dirname(this.#file), { recursive: true });
      for (const line of this.log()) this.#apply(line);
    }
    return (this.#account ??= OPENING_ACCOUNT);
  }

  #apply({ order, report }: VenueLogLine): void {
    if (report === null) return;
    this.#reports.set(order.clientOrderId, report);
    this.#account = afterTrade(this.#account ?? OPENING_ACCOUNT, { ...order, ...report });
  }
}

/** A purchase is cut to the cash, and only a hedge may be sold short. */
function fill(
  { symbol, side, size: wanted, timing, bar }: VenueOrder,
  account: Account,
  draw: number,
): VenueReport {
  const short = side === 'SELL' && parseDecimal(wanted) > parseDecimal(sizeOf(account, symbol));
  if (draw < REJECTED_SHARE || (short && !isHedge(symbol))) return REJECTED;
  const price = bar[timing] * (side === 'BUY' ? 1 + HALF_SPREAD : 1 - HALF_SPREAD);
  const liquid = draw < REJECTED_SHARE + PARTIAL_SHARE ? Number(wanted) / 2 : Infinity;
  const most = Math.min(
    liquid,
    side === 'BUY' ? Number(account.cash) / (price * (1 + COMMISSION)) : Infinity,
  );
  const size = most < Number(wanted) ? toDecimal(most) : wanted;
  if (Number(size) <= 0) return REJECTED;
  const value = Number(size) * price;
  const status = size === wanted ? 'filled' : 'partial';
  return { status, size, price, value: toDecimal(value, 2), fee: toDecimal(value * COMMISSION, 2) };
}
