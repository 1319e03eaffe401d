/**
 * Reserves for operations in accounts that one partition owns: the budget of a key and the
 * `maxCostUsd` of a message, which a handler shares with all the agents that it calls, and the turn
 * of a call site's first step. This is the side of the operation, and `holds.ts` is that of the
 * account.
 *
 * An operation makes one *claim* after the other. If one has to wait, it gives the others back, so
 * that no two operations wait for each other. The owner says when the waiting claim is due, and the
 * operation then starts over.
 */
import type { Millis } from '../../../../../core/kernel/index.ts';
import type { TableOf } from '../../../../../core/ports/index.ts';
import type { Partition } from '../partitions/partition.ts';
import type { Effects } from '../tables.ts';
import { type ClaimTransfer, type Demand, Holds, type OwnedAccounts } from './holds.ts';
import { isSite, SiteCosts } from './site-costs.ts';

/** Has a `Claim` under its id. */
export const CLAIM_TABLE: TableOf<'claim', Claim> = 'claim';

/** `asked` lasts until another partition has answered. */
export type ClaimState = 'asked' | 'granted' | 'waiting' | 'refused';

interface Claim {
  readonly id: string;
  readonly item: string;
  /** The position of the operation. */
  readonly at: number;
  readonly account: string;
  /** The partition that owns the account, if that is another one. */
  readonly owner?: number;
  state: ClaimState;
}

export interface ClaimHost {
  readonly keyAccounts: OwnedAccounts;
  readonly partition: Partition | undefined;
  /** The partition that owns the account, or undefined if that is this one. */
  readonly findOwner: (account: string) => number | undefined;
  /** Whether every partition answers claims. */
  readonly isAnswered: () => boolean;
}

export class Claims {
  readonly holds: Holds;
  readonly sites: SiteCosts = new SiteCosts();
  /** Called when an operation no longer waits for its claim. */
  onDue: () => void = () => {};
  readonly #host: ClaimHost;
  readonly #byId = new Map<string, Claim>();
  /** By item key, and then by position. */
  readonly #byOperation = new Map<string, Map<number, Set<Claim>>>();
  #count = 0;

  constructor(host: ClaimHost) {
    this.#host = host;
    const balance: OwnedAccounts['balance'] = (account, now) =>
      isSite(account) ? this.sites.balance(account) : host.keyAccounts.balance(account, now);
    this.holds = new Holds({ balance }, (to, transfer, now, out) =>
      this.#send(to, transfer, now, out),
    );
  }

  load(claim: Claim): void {
    this.#add({ ...claim });
  }

  /**
   * Call when the items are loaded. A release that knows no claims may have ended their operations.
   */
  loaded(isOpen: (itemKey: string, at: number) => boolean, now: Millis, out: Effects): void {
    for (const claim of this.#byId.values()) {
      if (!isOpen(claim.item, claim.at)) this.#release(claim, now, out);
    }
    this.holds.loaded(now, out);
  }

  /**
   * Claims `demand` for an operation, unless it has a claim in this account already, and returns
   * the claim's state.
   */
  acquire(
    item: string,
    at: number,
    account: string,
    demand: Demand,
    now: Millis,
    out: Effects,
  ): ClaimState {
    const owner = this.#host.findOwner(account);
    let claim = this.#find(item, at).find((one) => one.account === account);
    if (owner !== undefined && (claim?.state ?? 'asked') === 'asked' && !this.#host.isAnswered()) {
      return 'granted';
    }

    if (claim === undefined) {
      // An answer to an earlier claim of the operation may still be on its way, so each has an id
      // of its own.
      const id = `${item}/${at}/${now}.${(this.#count += 1)}`;
      claim = { id, item, at, account, ...(owner !== undefined && { owner }), state: 'asked' };
      this.#add(claim);
      out.put(CLAIM_TABLE, id, { ...claim });
      this.#send(owner, { is: 'claim', do: 'ask', claim: id, account, demand }, now, out);
    }
    return claim.state;
  }

  isWaiting(item: string, at: number): boolean {
    return this.#find(item, at).some(({ state }) => state === 'waiting');
  }

  /** The account that has refused a claim of the operation. */
  findRefusal(item: string, at: number): string | undefined {
    return this.#find(item, at).find(({ state }) => state === 'refused')?.account;
  }

  /** Gives back the operation's claims, apart from one that waits. */
  release(item: string, at: number, now: Millis, out: Effects): void {
    for (const claim of this.#find(item, at)) {
      if (claim.state !== 'waiting') this.#release(claim, now, out);
    }
  }

  /** Lets other steps be the first of their call sites instead of the item's. */
  releaseSites(item: string, now: Millis, out: Effects): void {
    const claims = this.positions(item).flatMap((at) => this.#find(item, at));
    for (const claim of claims) {
      if (claim.state === 'granted' && isSite(claim.account)) this.#release(claim, now, out);
    }
  }

  /** The positions of the item's operations that have claims. */
  positions(item: string): number[] {
    return [...(this.#byOperation.get(item)?.keys() ?? [])];
  }

  /** Gives back all claims of an item that has ended. */
  remove(item: string, now: Millis, out: Effects): void {
    if (!this.#byOperation.has(item)) return;
    const claims = this.positions(item).flatMap((at) => this.#find(item, at));
    // Those that wait go first, so that the others' room is not offered to them.
    const isGranted = ({ state }: Claim): number => Number(state === 'granted');
    for (const claim of claims.toSorted((a, b) => isGranted(a) - isGranted(b))) {
      this.#release(claim, now, out);
    }
  }

  /** `from` is the partition that sent the transfer, or undefined for this one. */
  receive(transfer: ClaimTransfer, from: number | undefined, now: Millis, out: Effects): void {
    if (transfer.cost !== undefined) this.sites.learn(transfer.account, transfer.cost, out);
    if (transfer.do === 'ask' || transfer.do === 'release') {
      return this.holds.receive(transfer, from, now, out);
    }

    const { claim: id, account, state } = transfer;
    const claim = this.#byId.get(id);
    if (claim === undefined) {
      if (state === 'granted') {
        this.#send(from, { is: 'claim', do: 'release', claim: id, account }, now, out);
      }
    } else if (state === 'due') {
      this.#delete(claim, out);
      this.onDue();
    } else {
      claim.state = state;
      out.put(CLAIM_TABLE, id, { ...claim });
    }
  }

  #find(item: string, at: number): Claim[] {
    return [...(this.#byOperation.get(item)?.get(at) ?? [])];
  }

  #release(claim: Claim, now: Millis, out: Effects): void {
    if (!this.#byId.has(claim.id)) return;
    this.#delete(claim, out);
    this.#send(
      claim.owner,
      { is: 'claim', do: 'release', claim: claim.id, account: claim.account },
      now,
      out,
    );
  }

  #send(to: number | undefined, transfer: ClaimTransfer, now: Millis, out: Effects): void {
    if (to === undefined) return this.receive(transfer, undefined, now, out);
    const cost = this.sites.get(transfer.account);
    this.#host.partition!.streams.send(to, { ...transfer, ...(cost && { cost }) }, out);
  }

  #add(claim: Claim): void {
    const operations = this.#byOperation.get(claim.item) ?? new Map<number, Set<Claim>>();
    operations.set(claim.at, (operations.get(claim.at) ?? new Set<Claim>()).add(claim));
    this.#byOperation.set(claim.item, operations);
    this.#byId.set(claim.id, claim);
  }

  #delete(claim: Claim, out: Effects): void {
    const operations = this.#byOperation.get(claim.item)!;
    const claims = operations.get(claim.at)!;
    claims.delete(claim);
    if (claims.size === 0) operations.delete(claim.at);
    if (operations.size === 0) this.#byOperation.delete(claim.item);
    this.#byId.delete(claim.id);
    out.put(CLAIM_TABLE, claim.id, null);
  }
}
