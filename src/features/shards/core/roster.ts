/**
 * Who is in the fleet, as this shard hears it: everybody's last heartbeat, and how well each did what this shard gave him. Soft: after
 * a restart it is there again within a heartbeat. Who is silent for a lease is gone; no clock of another host is ever asked.
 */
import type { fleet, memory } from '../../../core/contracts/index.ts';
import { type Millis, sha256Hex } from '../../../core/kernel/index.ts';
import { CapabilityMatcher } from '../../../core/structures/index.ts';
import { Reputation } from '../../memory/trust/index.ts';

export const SHARDS_MAX = 128; // each hears each: beyond it heartbeats alone are 32,000 messages a second
const QUIET_BEATS = 3; // stretched heartbeats that an idle shard may miss
const NAMES_MAX = 8 * SHARDS_MAX;

export interface Peer {
  /** `host:<realm>/<host>` */
  readonly address: string;
  readonly view: fleet.ShardView;
  readonly heardAt: Millis;
}

/** Everybody begins at two thirds; what was done is forgotten by a tenth each hour, so that who was repaired is asked again. */
const RULES: Extract<memory.TrustRules, { model: 'reputation' }> = {
  model: 'reputation',
  initial: 666,
  decay: 900,
  boost: 20,
  penalty: 150,
  bucket: 3_600_000,
};

export class Roster {
  readonly #peers = new Map<string, Peer>();
  /** Also of those who are gone, for what is said of them. */
  readonly #names = new Map<string, string>();
  /** Idle shards that owe a sign of life, and since when. Their heartbeats are too rare to tell in time that they died. */
  readonly #expected = new Map<string, Millis>();
  readonly #record = new Reputation();
  readonly #me: string;
  readonly #leaseMs: Millis;

  constructor(me: string, leaseMs: Millis) {
    this.#me = me;
    this.#leaseMs = leaseMs;
  }

  /** False: the fleet is full, and this one is not in it. */
  hear(address: string, view: fleet.ShardView, now: Millis): boolean {
    if (!this.#peers.has(address) && this.#peers.size >= SHARDS_MAX) return false;
    this.confirm(address);
    this.#names.set(address, view.name);
    if (this.#names.size > NAMES_MAX) this.#names.delete(this.#names.keys().next().value!);
    if (view.status === 'ended') this.#peers.delete(address);
    else this.#peers.set(address, { address, view, heardAt: now });
    return true;
  }

  /** From now on this shard is gone unless it is heard within a lease. */
  expect(address: string, now: Millis): void {
    const isQuiet = address !== this.#me && (this.#peers.get(address)?.view.quiet_ms ?? 0) > 0;
    if (isQuiet && !this.#expected.has(address)) this.#expected.set(address, now);
  }

  /** A message came from this shard. */
  confirm(address: string): void {
    this.#expected.delete(address);
  }

  get expected(): readonly string[] {
    return [...this.#expected.keys()];
  }

  get size(): number {
    return this.#peers.size;
  }

  some(test: (view: fleet.ShardView) => boolean): boolean {
    for (const { view } of this.#peers.values()) if (test(view)) return true;
    return false;
  }

  /** Takes out who was silent for a lease, and names them. */
  expire(now: Millis): readonly Peer[] {
    const gone = [...this.#peers.values()].filter(({ address, view, heardAt }) => {
      const dueAt = Math.min(heardAt + QUIET_BEATS * (view.quiet_ms ?? 0), this.#expected.get(address) ?? Infinity);
      return now - dueAt >= this.#leaseMs;
    });
    for (const { address } of gone) {
      this.#peers.delete(address);
      this.#expected.delete(address);
    }
    return gone;
  }

  get(address: string): Peer | undefined {
    return this.#peers.get(address);
  }

  /** By address, so that all who know the same come to the same. */
  all(): readonly Peer[] {
    return [...this.#peers.values()].toSorted((a, b) => (a.address < b.address ? -1 : 1));
  }

  nameOf(address: string): string {
    return this.#names.get(address) ?? address;
  }

  judge(piece: string, address: string, holds: boolean, now: Millis): void {
    this.#record.set(piece, { rater: this.#me, author: address, claim: piece, scope: '', holds, at: now });
  }

  /** In thousandths, of those who differ from `unknown`. */
  scores(now: Millis): { readonly of: ReadonlyMap<string, number>; readonly unknown: number } {
    return { of: this.#record.scores(RULES, now), unknown: RULES.initial };
  }
}

/** Best first: by the first eight labels of `scope` in their order, then by cost, then by a draw that depends only on the request. */
export function rankBids<B extends { readonly address: string; readonly scope: fleet.Scope; readonly cost: number }>(
  request: string,
  bids: readonly B[],
  scope: fleet.Scope,
): B[] {
  const drawn = bids
    .map((bid) => ({ bid, lot: sha256Hex(`${request} ${bid.address}`) }))
    .toSorted((a, b) => (a.lot < b.lot ? -1 : 1));
  const matcher = new CapabilityMatcher(drawn.length);
  for (const [n, { bid }] of drawn.entries()) matcher.describe(n, [], bid.scope);
  const prefer = Object.entries(scope)
    .slice(0, 8)
    .map(([attribute, value]) => ({ attribute, value }));
  const costs = drawn.map(({ bid }) => bid.cost);
  return matcher.match({ needs: [], prefer, limit: drawn.length }, costs).map((n) => drawn[n]!.bid);
}

/** Whether it would offer. */
export function canDo(view: fleet.ShardView, capability: string): boolean {
  return view.paused === undefined && hasHandler(view, capability);
}

/** Whether it would offer, now or after its pause. */
export function hasHandler({ capabilities, status }: fleet.ShardView, capability: string): boolean {
  return capabilities.includes(capability) && status !== 'retiring' && status !== 'ended';
}
