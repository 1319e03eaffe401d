/**
 * One shard's view of its peers: each peer's last heartbeat, and its reputation from the requests that this shard assigned to it.
 * A peer that is silent for a lease period counts as gone, measured on the local clock only. An idle peer sends heartbeats less
 * often and gets more time, unless a reply from it is expected. Nothing is stored; heartbeats rebuild the view after a restart.
 */
import type { fleet, memory } from '../../../core/contracts/index.ts';
import { type Millis, sha256Hex } from '../../../core/kernel/index.ts';
import { CapabilityMatcher } from '../../../core/structures/capability-matcher.ts';
import { Reputation } from '../../../core/trust/reputation.ts';

export const SHARDS_MAX = 128; // heartbeats are all-to-all, which is 32,000 messages a second at this size
const QUIET_BEATS = 3; // the number of idle-rate heartbeats that a shard may miss
const NAMES_MAX = 8 * SHARDS_MAX;

export interface Peer {
  /** The peer's address: `host:<realm>/<host>`. */
  readonly address: string;
  /**
   * The peer's last heartbeat, which arrived at `heardAt`. Its `quiet_ms` is the extra delay until the next one, which is above 0
   * if the peer is idle.
   */
  readonly view: fleet.ShardView;
  readonly heardAt: Millis;
}

/**
 * The reputation model, in thousandths. Reputation starts at two thirds, rises with each success (`boost`) and falls with each
 * failure (`penalty`). Past results decay by a tenth each hour (`bucket`), so that a repaired shard gets work again.
 */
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
  /** Names by address. Those of departed shards are kept for error messages. */
  readonly #names = new Map<string, string>();
  /**
   * The idle shards from which a message is expected, each with the time since when. Their heartbeats alone are too rare to
   * reveal a failure in time.
   */
  readonly #expected = new Map<string, Millis>();
  readonly #reputation = new Reputation();
  readonly #me: string;
  readonly #leaseMs: Millis;

  constructor(me: string, leaseMs: Millis) {
    this.#me = me;
    this.#leaseMs = leaseMs;
  }

  /** Records a heartbeat. Returns false if the sender is new and the fleet is full. */
  recordHeartbeat(address: string, view: fleet.ShardView, now: Millis): boolean {
    if (!this.#peers.has(address) && this.#peers.size >= SHARDS_MAX) return false;
    this.confirm(address);
    this.#names.set(address, view.name);
    if (this.#names.size > NAMES_MAX) this.#names.delete(this.#names.keys().next().value!);
    if (view.status === 'ended') this.#peers.delete(address);
    else this.#peers.set(address, { address, view, heardAt: now });
    return true;
  }

  /** Requires an idle shard to send a message within a lease period from now, or count as gone. */
  expect(address: string, now: Millis): void {
    const isQuiet = address !== this.#me && (this.#peers.get(address)?.view.quiet_ms ?? 0) > 0;
    if (isQuiet && !this.#expected.has(address)) this.#expected.set(address, now);
  }

  /** Records that a message came from the shard at `address`, which fulfils an earlier `expect`. */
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

  /** Removes and returns the shards that have been silent for too long. */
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

  /** Returns the peers sorted by address, so that shards with the same view make the same choices. */
  all(): readonly Peer[] {
    return [...this.#peers.values()].toSorted((a, b) => (a.address < b.address ? -1 : 1));
  }

  shardName(address: string): string {
    return this.#names.get(address) ?? address;
  }

  /**
   * Records whether a shard completed an assignment. `Reputation` was made for rating the statements of agents. So the assignment
   * is stored as a statement (`claim`) by that shard, which is true (`holds`) if the work succeeded.
   */
  recordOutcome(assignment: string, address: string, succeeded: boolean, now: Millis): void {
    this.#reputation.set(assignment, {
      rater: this.#me,
      author: address,
      claim: assignment,
      scope: '',
      holds: succeeded,
      at: now,
    });
  }

  /** Returns reputation scores in thousandths. A shard that is not listed in `of` has the score `unknown`. */
  scores(now: Millis): { readonly of: ReadonlyMap<string, number>; readonly unknown: number } {
    return { of: this.#reputation.scores(RULES, now), unknown: RULES.initial };
  }
}

/**
 * Sorts shards' bids for a request, best first. `scope` has the labels that the request prefers, such as a region. The ranking is
 * by:
 * 1. whether the bid matches each of the first eight labels, in order,
 * 2. lower cost,
 * 3. a hash of the request id and the address, which spreads ties evenly.
 */
export function rankBids<B extends { readonly address: string; readonly scope: fleet.Scope; readonly cost: number }>(
  request: string,
  bids: readonly B[],
  scope: fleet.Scope,
): B[] {
  const shuffled = bids
    .map((bid) => ({ bid, lot: sha256Hex(`${request} ${bid.address}`) }))
    .toSorted((a, b) => (a.lot < b.lot ? -1 : 1));
  const matcher = new CapabilityMatcher(shuffled.length);
  for (const [n, { bid }] of shuffled.entries()) matcher.describe(n, [], bid.scope);
  const prefer = Object.entries(scope)
    .slice(0, 8)
    .map(([attribute, value]) => ({ attribute, value }));
  const costs = shuffled.map(({ bid }) => bid.cost);
  return matcher.match({ needs: [], prefer, limit: shuffled.length }, costs).map((n) => shuffled[n]!.bid);
}

/** Whether the shard would make an offer for the capability now. */
export function canDo(view: fleet.ShardView, capability: string): boolean {
  return view.paused === undefined && hasHandler(view, capability);
}

/** Whether the shard would make an offer, now or after its pause. */
export function hasHandler({ capabilities, status }: fleet.ShardView, capability: string): boolean {
  return capabilities.includes(capability) && status !== 'retiring' && status !== 'ended';
}
