/**
 * Stores the reservation of each paid call from before it starts until it is settled. One that its
 * run never settles, because of a crash, a shutdown or a timeout, is charged as an estimate.
 * `Budgets` decides what fits.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Effects } from '../tables.ts';
import type { Budgets, Slot, Spend, SpendDetails } from './budgets.ts';

/** Has a `StoredReservation` under `<item key>/<id>`. */
export const RESERVATION_TABLE: TableOf<'reservation', StoredReservation> = 'reservation';

/** How many charged estimates are remembered, in case their steps still report. */
const CHARGED_MAX = 10_000;

/** What to charge for a call that is never settled. */
export interface PendingCost {
  /**
   * Identifies an attempt of a step within its item. A call inside that attempt has
   * `<attempt>.<number>`.
   */
  readonly id: string;
  readonly expected: Spend;
  readonly details: SpendDetails;
}

interface StoredReservation extends PendingCost {
  readonly slot: Slot;
  readonly amount: Spend;
}

type ChargeEstimate = (
  itemKey: string,
  spend: Spend,
  details: SpendDetails,
  now: Millis,
  out: Effects,
) => void;

export class Reservations {
  readonly #budgets: Budgets;
  readonly #charge: ChargeEstimate;
  /** By item key, and then by id. */
  readonly #open = new Map<string, Map<string, StoredReservation>>();
  /**
   * By `<item key>/<attempt>`: the part of a charged estimate that the attempt has not reported
   * since.
   */
  readonly #charged = new Map<string, Spend>();
  /** The items whose runs were ended by a release that does not know these records. */
  #orphans: string[] = [];

  constructor(budgets: Budgets, charge: ChargeEstimate) {
    this.#budgets = budgets;
    this.#charge = charge;
  }

  load(key: string, value: StoredReservation): void {
    this.#add(key.slice(0, key.lastIndexOf('/')), value);
  }

  /**
   * Call after the budgets are loaded. The amounts stay reserved until the outcomes of the
   * interrupted runs arrive.
   */
  loaded(isRunning: (itemKey: string) => boolean, out: Effects): void {
    for (const [itemKey, open] of this.#open) {
      for (const { slot, amount } of open.values()) {
        this.#budgets.holdForCall(itemKey, slot, amount, out);
      }
    }
    this.#orphans = [...this.#open.keys()].filter((itemKey) => !isRunning(itemKey));
  }

  chargeOrphans(now: Millis, out: Effects): void {
    while (this.#orphans.length > 0) this.chargeAll(this.#orphans.pop()!, now, out);
  }

  has(itemKey: string, id: string): boolean {
    return this.#open.get(itemKey)?.has(id) === true;
  }

  store(itemKey: string, reservation: StoredReservation, out: Effects): void {
    this.#add(itemKey, reservation);
    out.put(RESERVATION_TABLE, `${itemKey}/${reservation.id}`, reservation);
  }

  /**
   * Notes what an attempt reports, and returns the part that an estimate has not covered already.
   */
  report(itemKey: string, attempt: string, spend: Spend, out: Effects): Spend {
    const open = this.#open.get(itemKey)?.get(attempt);
    if (open !== undefined) {
      this.store(itemKey, { ...open, expected: subtractSpend(open.expected, spend) }, out);
    }

    const key = `${itemKey}/${attempt}`;
    const charged = this.#charged.get(key);
    if (charged === undefined) return spend;
    this.#charged.set(key, subtractSpend(charged, spend));
    return subtractSpend(spend, charged);
  }

  /**
   * Releases a reservation, and charges its estimate if the call was interrupted before it could
   * report its cost.
   */
  settle(itemKey: string, id: string, isInterrupted: boolean, now: Millis, out: Effects): void {
    const open = this.#open.get(itemKey);
    const reservation = open?.get(id);
    if (open === undefined || reservation === undefined) return;
    open.delete(id);
    if (open.size === 0) this.#open.delete(itemKey);
    out.put(RESERVATION_TABLE, `${itemKey}/${id}`, null);
    this.#budgets.release(itemKey, reservation.slot, out);

    const { tokens = 0, usd = 0 } = reservation.expected;
    if (!isInterrupted || tokens + usd === 0) return;
    const key = `${itemKey}/${id.split('.')[0]}`;
    const before = this.#charged.get(key);
    this.#charged.set(key, {
      tokens: tokens + (before?.tokens ?? 0),
      usd: usd + (before?.usd ?? 0),
    });
    if (this.#charged.size > CHARGED_MAX) this.#charged.delete(this.#charged.keys().next().value!);
    this.#charge(itemKey, { tokens, usd }, { ...reservation.details, isEstimate: true }, now, out);
  }

  /** Call when the item's run has ended. */
  chargeAll(itemKey: string, now: Millis, out: Effects): void {
    for (const id of this.#open.get(itemKey)?.keys() ?? []) {
      this.settle(itemKey, id, true, now, out);
    }
  }

  #add(itemKey: string, reservation: StoredReservation): void {
    this.#open.set(
      itemKey,
      (this.#open.get(itemKey) ?? new Map<string, StoredReservation>()).set(
        reservation.id,
        reservation,
      ),
    );
  }
}

function subtractSpend({ tokens = 0, usd = 0 }: Spend, amount: Spend): Spend {
  return {
    tokens: Math.max(0, tokens - (amount.tokens ?? 0)),
    usd: Math.max(0, usd - (amount.usd ?? 0)),
  };
}
