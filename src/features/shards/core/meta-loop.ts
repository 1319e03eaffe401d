/**
 * The meta-loop: how many shards there are. It runs where the lease of the fleet is held, and knows only what every shard hears, so any
 * other one goes on with it at any moment. It starts nothing itself: it says to a shard that it should, under the token of its lease.
 *
 *   a shard is overloaded, for two seconds     ──▶ it starts one like itself, or one for its busiest role alone
 *   something is critical and everybody who can is busy  ──▶ one of them starts a SWAT shard for it
 *   a replica or SWAT shard has nothing to do, for long  ──▶ it ends
 *
 * What keeps it from flapping: it acts on what lasts, begins at a full shard and ends at an idle one, waits after each act for its effect,
 * and never has more than so many helpers. Soft: a new leader watches before it acts.
 */
import { fleet } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { senderOf } from './duties.ts';
import { canDo, type Peer, type Roster } from './roster.ts';
import type { Turn } from './turn.ts';

export interface GrowthRules {
  /** Work waits at a shard for so long before it gets help. */
  readonly fullMs: Millis;
  /** A helper has nothing to do for so long before it ends. */
  readonly idleMs: Millis;
  /** After help was sent for, until the same shard gets more. */
  readonly coolMs: Millis;
  /** Helpers in the whole fleet; 0: it never grows. */
  readonly helpersMax: number;
}

export const GROWTH: GrowthRules = { fullMs: 2000, idleMs: 10_000, coolMs: 5000, helpersMax: 8 };

export class MetaLoop {
  readonly #me: string;
  readonly #roster: Roster;
  readonly #rules: GrowthRules;
  #token = 0;
  #leads = false;
  /** By shard: since when it is full, or idle. */
  readonly #full = new Map<string, Millis>();
  readonly #idle = new Map<string, Millis>();
  /** Names of helpers that were sent for, and when: most of them are not there yet. */
  readonly #sentFor = new Map<string, { readonly at: Millis; readonly origin: string }>();
  /** By capability: when somebody last called it critical. */
  readonly #critical = new Map<string, Millis>();

  constructor(me: string, roster: Roster, rules: GrowthRules) {
    this.#me = me;
    this.#roster = roster;
    this.#rules = rules;
  }

  /** A word on an older lease comes too late. */
  lead({ token, leads }: fleet.Led): void {
    if (token < this.#token || (token === this.#token && leads)) return;
    this.#token = token;
    this.#leads = leads;
    for (const each of [this.#full, this.#idle, this.#sentFor, this.#critical]) each.clear();
  }

  /** A need that somebody called. */
  hear({ need_type, urgency }: fleet.Needed, now: Millis): void {
    if (this.#leads && urgency === 'critical') this.#critical.set(need_type, now);
  }

  /** Whether it has something to decide that no heartbeat would remind it of. */
  get isPending(): boolean {
    return this.#critical.size > 0;
  }

  beat(turn: Turn): void {
    if (!this.#leads) return;
    const { now } = turn;
    const all = this.#roster.all();
    const { fullMs, idleMs, coolMs } = this.#rules;
    watch(this.#full, all, ({ view }) => view.status === 'overloaded', now);
    watch(this.#idle, all, ({ view }) => isHelper(view) && view.status === 'active' && view.load === 0, now);
    for (const [name, { at }] of this.#sentFor) if (now - at >= coolMs) this.#sentFor.delete(name);
    for (const [capability, at] of this.#critical) {
      const able = all.filter(({ view }) => canDo(view, capability));
      const isBusy = able.length > 0 && able.every(({ view }) => view.load > 0 && view.kind !== 'swat');
      if (isBusy && this.#awaitsHelp(leastLoaded(able))) continue; // nobody calls it critical a second time
      if (isBusy)
        this.#start(
          leastLoaded(able),
          'swat',
          [capability],
          `${capability} is critical, and every shard that handles it is busy`,
          turn,
        );
      if (isBusy || now - at >= fullMs) this.#critical.delete(capability);
    }
    for (const [address, since] of this.#full) {
      if (now - since < fullMs) continue;
      const peer = this.#roster.get(address)!;
      const role = busiestRole(peer.view);
      this.#start(peer, 'replica', role === null ? peer.view.capabilities : [role], `${peer.view.name} is overloaded`, turn);
    }
    for (const [address, since] of this.#idle) {
      if (now - since < idleMs) continue;
      const { view } = this.#roster.get(address)!;
      // Not while those whom it helps are full: the next piece comes to it.
      if ([...this.#full.keys()].some((full) => full === view.origin)) continue;
      this.#steer(address, { reason: `${view.name} was idle for ${idleMs} ms` }, turn);
      this.#idle.set(address, now); // once more if it did not hear it
    }
  }

  #awaitsHelp({ address, view }: Peer): boolean {
    return [...this.#sentFor.values()].some(({ origin }) => origin === (view.origin ?? address));
  }

  #start(peer: Peer, kind: 'swat' | 'replica', capabilities: readonly string[], reason: string, turn: Turn): void {
    // A helper would work beside the holder of a role, which has to be the only one.
    if (peer.view.role !== undefined || this.#awaitsHelp(peer)) return;
    const { address, view } = peer;
    const taken = new Set([...this.#roster.all().map((each) => each.view.name), ...this.#sentFor.keys()]);
    const origin = view.origin ?? address; // a full helper is helped by another one of its origin
    // There are only so many names, and one shard of each: two leaders in a row cannot start more than one may.
    const names = Array.from({ length: this.#rules.helpersMax }, (_, n) => `helper-${n + 1}`);
    const name = names.find((each) => !taken.has(each));
    if (name === undefined) return turn.out.measure('skein_fleet_ungrown_total', 1);
    this.#sentFor.set(name, { at: turn.now, origin });
    const recipient = this.#roster.get(origin) === undefined ? address : origin;
    this.#steer(recipient, { start: { name, kind, capabilities: [...capabilities] }, reason }, turn);
  }

  #steer(recipient: string, said: Pick<fleet.Steered, 'start' | 'reason'>, { out }: Turn): void {
    const data = { sender: senderOf(this.#me), recipient, token: this.#token, ...said };
    out.send({ contract: fleet.SteerIntent, data, audience: recipient, subject: 'steer', priority: 0 });
    out.audit({
      kind: 'decision',
      body: { fleet: said.start === undefined ? 'retire' : 'start', shard: said.start?.name ?? recipient, why: said.reason },
    });
  }
}

/** Not by its kind: a program may call a shard of its own a replica. */
function isHelper({ origin }: fleet.ShardView): boolean {
  return origin !== undefined;
}

/** Since when something holds, for those of whom it holds now. */
function watch(since: Map<string, Millis>, all: readonly Peer[], holds: (peer: Peer) => boolean, now: Millis): void {
  const present = new Set(all.flatMap((peer) => (holds(peer) ? [peer.address] : [])));
  for (const address of since.keys()) if (!present.has(address)) since.delete(address);
  for (const address of present) if (!since.has(address)) since.set(address, now);
}

function leastLoaded(peers: readonly Peer[]): Peer {
  return peers.reduce((best, peer) => (peer.view.load < best.view.load ? peer : best));
}

/** What it should give away when it has several; null: it has one. */
function busiestRole({ capabilities, busy }: fleet.ShardView): string | null {
  if (capabilities.length < 2) return null;
  return capabilities.reduce((best, each) => ((busy[each] ?? 0) > (busy[best] ?? 0) ? each : best));
}
