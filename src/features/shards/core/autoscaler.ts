/**
 * Autoscaling for a group of shards. It adds "helpers": extra shards that take over capabilities of an existing shard, their
 * `origin`.
 *
 * Every shard has an autoscaler, but only the leader's acts. The leader is the shard that holds the leader lease. The inputs are
 * broadcasts that every shard receives, such as each peer's last heartbeat (`view`), so any shard can take over at any time. The
 * autoscaler starts nothing itself, but sends orders that carry the lease's fencing token:
 *
 *   a shard is overloaded for two seconds                  ──▶ it starts a `replica` helper for its busiest capability
 *   a request is critical and all capable shards are busy  ──▶ one of them starts an emergency (`swat`) helper
 *   a helper has been idle for long                        ──▶ it retires
 *
 * To avoid flapping, it acts only on lasting conditions, scales up at overload but down only at idleness, cools down after each
 * action, and limits the number of helpers. Nothing is stored, so a new leader observes before it acts.
 */
import { fleet } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { shardActorAddress } from './duties.ts';
import { canDo, type Peer, type Roster } from './roster.ts';
import type { Turn } from './turn.ts';

export interface GrowthRules {
  /** How long a shard must be overloaded before it gets a helper. */
  readonly fullMs: Millis;
  /** How long a helper must be idle before it retires. */
  readonly idleMs: Millis;
  /** The cooldown after a helper was requested, before the same shard can get another. */
  readonly coolMs: Millis;
  /** The most helpers in the whole fleet. 0 turns autoscaling off. */
  readonly helpersMax: number;
}

export const GROWTH: GrowthRules = { fullMs: 2000, idleMs: 10_000, coolMs: 5000, helpersMax: 8 };

export class Autoscaler {
  readonly #ownAddress: string;
  readonly #roster: Roster;
  readonly #rules: GrowthRules;
  #token = 0;
  #isLeader = false;
  /** When each overloaded shard became overloaded, by address. `#idleSince` is the same for idle helpers. */
  readonly #overloadedSince = new Map<string, Millis>();
  readonly #idleSince = new Map<string, Millis>();
  /** The helpers requested during the cooldown, by name. They may not have started yet. */
  readonly #requested = new Map<string, { readonly at: Millis; readonly origin: string }>();
  /** By capability: when the last critical request for it was seen. */
  readonly #critical = new Map<string, Millis>();

  constructor(me: string, roster: Roster, rules: GrowthRules) {
    this.#ownAddress = me;
    this.#roster = roster;
    this.#rules = rules;
  }

  /**
   * Records that this shard gained (`leads`) or lost the leader lease with the fencing token `token`. Messages may be late, so
   * one about an older lease is ignored, and so is a gain of a lease that is already known.
   */
  lead({ token, leads }: fleet.Led): void {
    if (token < this.#token || (token === this.#token && leads)) return;
    this.#token = token;
    this.#isLeader = leads;
    for (const each of [this.#overloadedSince, this.#idleSince, this.#requested, this.#critical]) each.clear();
  }

  /** Observes a shard's broadcast that it needs the capability `need_type`, and remembers the request if it is critical. */
  observeNeed({ need_type, urgency }: fleet.Needed, now: Millis): void {
    if (this.#isLeader && urgency === 'critical') this.#critical.set(need_type, now);
  }

  /** Whether a critical request awaits a decision. While one does, the caller must not slow down its calls of `beat`. */
  get isPending(): boolean {
    return this.#critical.size > 0;
  }

  /** Called on every heartbeat timer. Applies the three rules in the header: critical requests, then overload, then idleness. */
  beat(turn: Turn): void {
    if (!this.#isLeader) return;
    const { now } = turn;
    const all = this.#roster.all();
    const { fullMs, idleMs, coolMs } = this.#rules;
    trackSince(this.#overloadedSince, all, ({ view }) => view.status === 'overloaded', now);
    trackSince(this.#idleSince, all, ({ view }) => isHelper(view) && view.status === 'active' && view.load === 0, now);
    for (const [name, { at }] of this.#requested) if (now - at >= coolMs) this.#requested.delete(name);
    for (const [capability, at] of this.#critical) {
      const capable = all.filter(({ view }) => canDo(view, capability));
      // Every capable shard has work, and none of them is already an emergency helper.
      const isBusy = capable.length > 0 && capable.every(({ view }) => view.load > 0 && view.kind !== 'swat');
      // A helper was requested recently. Remember the critical request until the cooldown ends, because it is not broadcast
      // again.
      if (isBusy && this.#isCoolingDown(leastLoaded(capable))) continue;
      if (isBusy) {
        this.#requestHelper(
          leastLoaded(capable),
          'swat',
          [capability],
          `${capability} is critical, and every shard that handles it is busy`,
          turn,
        );
      }
      // Forget the request once it was acted on, or if the shards did not all become busy in time.
      if (isBusy || now - at >= fullMs) this.#critical.delete(capability);
    }
    for (const [address, since] of this.#overloadedSince) {
      if (now - since < fullMs) continue;
      const peer = this.#roster.get(address)!;
      const capability = busiestCapability(peer.view);
      this.#requestHelper(
        peer,
        'replica',
        capability === null ? peer.view.capabilities : [capability],
        `${peer.view.name} is overloaded`,
        turn,
      );
    }
    for (const [address, since] of this.#idleSince) {
      if (now - since < idleMs) continue;
      const { view } = this.#roster.get(address)!;
      // Keep a helper while its origin is overloaded, because the helper will get the next request.
      if ([...this.#overloadedSince.keys()].some((full) => full === view.origin)) continue;
      this.#sendOrder(address, { reason: `${view.name} was idle for ${idleMs} ms` }, turn);
      this.#idleSince.set(address, now); // repeats the order after another idle period, in case it is lost
    }
  }

  /** Whether a helper was requested during the cooldown for this peer or, if the peer is a helper, for its origin. */
  #isCoolingDown({ address, view }: Peer): boolean {
    return [...this.#requested.values()].some(({ origin }) => origin === (view.origin ?? address));
  }

  /** Orders the start of a helper for `peer`, unless the cooldown or the limit on helpers forbids it. */
  #requestHelper(peer: Peer, kind: 'swat' | 'replica', capabilities: readonly string[], reason: string, turn: Turn): void {
    // A shard with a `role` holds an exclusive lease and must be the only one that does its work, so it gets no helper.
    if (peer.view.role !== undefined || this.#isCoolingDown(peer)) return;
    const { address, view } = peer;
    const usedNames = new Set([...this.#roster.all().map((each) => each.view.name), ...this.#requested.keys()]);
    const origin = view.origin ?? address; // an overloaded helper gets a sibling with the same origin
    // Helpers are named from a fixed set, and only one shard can have each name. The limit therefore holds across changes of
    // leader.
    const names = Array.from({ length: this.#rules.helpersMax }, (_, n) => `helper-${n + 1}`);
    const name = names.find((each) => !usedNames.has(each));
    if (name === undefined) return turn.out.measure('skein_fleet_ungrown_total', 1);
    this.#requested.set(name, { at: turn.now, origin });
    // The origin starts the helper. If the origin is gone, the peer does.
    const recipient = this.#roster.get(origin) === undefined ? address : origin;
    this.#sendOrder(recipient, { start: { name, kind, capabilities: [...capabilities] }, reason }, turn);
  }

  #sendOrder(recipient: string, order: Pick<fleet.Steered, 'start' | 'reason'>, { out }: Turn): void {
    const data = { sender: shardActorAddress(this.#ownAddress), recipient, token: this.#token, ...order };
    out.send({ contract: fleet.SteerIntent, data, audience: recipient, subject: 'steer', priority: 0 });
    out.audit({
      kind: 'decision',
      body: { fleet: order.start === undefined ? 'retire' : 'start', shard: order.start?.name ?? recipient, why: order.reason },
    });
  }
}

/** Whether the shard is a helper. Its `kind` cannot tell, because a program may label its own shard a `replica`. */
function isHelper({ origin }: fleet.ShardView): boolean {
  return origin !== undefined;
}

/** Updates `since` to hold, for each peer that meets the condition now, the time at which it began to. */
function trackSince(since: Map<string, Millis>, all: readonly Peer[], condition: (peer: Peer) => boolean, now: Millis): void {
  const present = new Set(all.flatMap((peer) => (condition(peer) ? [peer.address] : [])));
  for (const address of since.keys()) if (!present.has(address)) since.delete(address);
  for (const address of present) if (!since.has(address)) since.set(address, now);
}

function leastLoaded(peers: readonly Peer[]): Peer {
  return peers.reduce((best, peer) => (peer.view.load < best.view.load ? peer : best));
}

/** Returns the capability with the most requests, or null if the shard has only one. */
function busiestCapability({ capabilities, busy }: fleet.ShardView): string | null {
  if (capabilities.length < 2) return null;
  return capabilities.reduce((best, each) => ((busy[each] ?? 0) > (busy[best] ?? 0) ? each : best));
}
