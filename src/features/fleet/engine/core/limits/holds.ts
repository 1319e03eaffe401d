/**
 * Answers the claims (see `claims.ts`) on the accounts that this partition owns. A *hold* is its
 * record of a claim. What fits is decided as in `budgets.ts`: an amount must fit whole, a ceiling
 * needs anything to be left, and ceilings do not delay an operation that reserves nothing.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Effects } from '../tables.ts';
import { type Amount, ZERO } from './budgets.ts';
import { covers, subtractAmount } from './key-budget.ts';

/** Has a `Hold` under the id of its claim. */
export const HOLD_TABLE: TableOf<'hold', Hold> = 'hold';
export const HOLD_TIMER = '#hold ';

/**
 * Nothing is held for a claim that is due, as its handler may be unable to start. After this time
 * the next ones are due.
 */
const DUE_MS = 2_000;

/** What an operation reserves. Without `amount` it only needs the account not to be exhausted. */
export interface Demand {
  readonly amount?: Amount;
  readonly isCeiling?: true;
}

type Answer = 'granted' | 'waiting' | 'due' | 'refused';

/**
 * Between an operation and the partition that owns an account. See `claims.ts`. `cost` is what the
 * sender knows of a call site.
 */
export type ClaimTransfer = {
  readonly is: 'claim';
  readonly claim: string;
  readonly account: string;
  readonly cost?: Amount;
} & (
  | { readonly do: 'ask'; readonly demand: Demand }
  | { readonly do: 'answer'; readonly state: Answer }
  | { readonly do: 'release' }
);

interface Hold {
  readonly claim: string;
  readonly account: string;
  readonly demand: Demand;
  /** The partition of the operation, if that is another one. */
  readonly from?: number;
  readonly isGranted: boolean;
}

export interface OwnedAccounts {
  /**
   * What the account has left, apart from holds, and when that renews. Null if it has no limit.
   * With `isFinal`, nothing can raise it, so a claim that exceeds it is refused.
   */
  balance(
    account: string,
    now: Millis,
  ): { readonly left: Amount; readonly renewsAt: Millis; readonly isFinal?: true } | null;
}

type Send = (to: number | undefined, transfer: ClaimTransfer, now: Millis, out: Effects) => void;

/** What is left beside all holds, and beside those that are not ceilings. */
interface Room {
  readonly left: Amount;
  readonly withoutCeilings: Amount;
}

export class Holds {
  readonly #accounts: OwnedAccounts;
  readonly #send: Send;
  /** By account, and then by claim, the oldest first. */
  readonly #granted = new Map<string, Map<string, Hold>>();
  readonly #waiting = new Map<string, Map<string, Hold>>();

  constructor(accounts: OwnedAccounts, send: Send) {
    this.#accounts = accounts;
    this.#send = send;
  }

  load(hold: Hold): void {
    const holds = hold.isGranted ? this.#granted : this.#waiting;
    holds.set(
      hold.account,
      (holds.get(hold.account) ?? new Map<string, Hold>()).set(hold.claim, hold),
    );
  }

  /**
   * A release that knows no claims may have dropped the end of one. A grant that is repeated is
   * then given back.
   */
  loaded(now: Millis, out: Effects): void {
    for (const holds of this.#granted.values()) {
      for (const hold of holds.values()) this.#answer(hold, 'granted', now, out);
    }
    // The limits may have changed.
    for (const account of this.#waiting.keys()) out.timer(HOLD_TIMER + account, now);
  }

  receive(
    transfer: Extract<ClaimTransfer, { do: 'ask' | 'release' }>,
    from: number | undefined,
    now: Millis,
    out: Effects,
  ): void {
    const { claim, account } = transfer;
    if (transfer.do === 'release') {
      this.#delete(this.#waiting, account, claim, out);
      if (this.#delete(this.#granted, account, claim, out)) this.review(account, now, out);
      return;
    }

    const { demand } = transfer;
    if (this.#canNeverFit(account, demand, now)) {
      return this.#send(
        from,
        { is: 'claim', do: 'answer', claim, account, state: 'refused' },
        now,
        out,
      );
    }
    const isGranted = fits(demand, this.#findRoom(account, now));
    const hold = { claim, account, demand, ...(from !== undefined && { from }), isGranted };
    this.load(hold);
    out.put(HOLD_TABLE, claim, hold);
    this.#answer(hold, isGranted ? 'granted' : 'waiting', now, out);
    if (!isGranted && this.#waiting.get(account)!.size === 1) {
      this.#schedule(account, Infinity, now, out);
    }
  }

  /** Tells as many of the account's waiting claims as fit that they are due. */
  review(account: string, now: Millis, out: Effects): void {
    let room = this.#findRoom(account, now);
    let reviewAt = Infinity;
    for (const hold of this.#waiting.get(account)?.values() ?? []) {
      if (fits(hold.demand, room)) room &&= take(room, hold.demand);
      else if (!this.#canNeverFit(account, hold.demand, now)) continue;
      reviewAt = now + DUE_MS;
      this.#delete(this.#waiting, account, hold.claim, out);
      this.#answer(hold, 'due', now, out);
    }
    if (this.#waiting.has(account)) this.#schedule(account, reviewAt, now, out);
  }

  #canNeverFit(account: string, demand: Demand, now: Millis): boolean {
    const balance = this.#accounts.balance(account, now);
    return (
      balance?.isFinal === true &&
      !fits(demand, { left: balance.left, withoutCeilings: balance.left })
    );
  }

  #schedule(account: string, latest: Millis, now: Millis, out: Effects): void {
    const at = Math.min(latest, this.#accounts.balance(account, now)?.renewsAt ?? Infinity);
    if (at !== Infinity) out.timer(HOLD_TIMER + account, at);
  }

  /** Null if the account has no limit. */
  #findRoom(account: string, now: Millis): Room | null {
    const { left } = this.#accounts.balance(account, now) ?? {};
    if (left === undefined) return null;
    let room: Room = { left, withoutCeilings: left };
    for (const { demand } of this.#granted.get(account)?.values() ?? []) room = take(room, demand);
    return room;
  }

  #answer({ claim, account, from }: Hold, state: Answer, now: Millis, out: Effects): void {
    this.#send(from, { is: 'claim', do: 'answer', claim, account, state }, now, out);
  }

  #delete(
    byAccount: Map<string, Map<string, Hold>>,
    account: string,
    claim: string,
    out: Effects,
  ): boolean {
    const holds = byAccount.get(account);
    if (holds?.delete(claim) !== true) return false;
    if (holds.size === 0) byAccount.delete(account);
    out.put(HOLD_TABLE, claim, null);
    return true;
  }
}

function fits({ amount, isCeiling }: Demand, room: Room | null): boolean {
  if (room === null) return true;
  return amount === undefined
    ? covers(room.withoutCeilings, ZERO)
    : covers(room.left, isCeiling === true ? ZERO : amount);
}

function take({ left, withoutCeilings }: Room, { amount = ZERO, isCeiling }: Demand): Room {
  return {
    left: subtractAmount(left, amount),
    withoutCeilings: isCeiling === true ? withoutCeilings : subtractAmount(withoutCeilings, amount),
  };
}
