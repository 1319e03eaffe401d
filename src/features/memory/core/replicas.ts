/**
 * What follows from other hosts holding a scope too: how many of them have something by now, what may be cut because all have it,
 * how who comes later begins, and what is known of and given by nobody.
 *
 * Durable: how long logs were when this host and another one were equal (`held`), so that two places that only meet now and then cut
 * too. The rest is soft: after a crash replicas compare anew.
 */
import { memory } from '../../../core/contracts/index.ts';
import { base64, fromBase64, hex, type Millis } from '../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../core/ports/index.ts';
import { isLocal, mayHold, mayRead } from './access.ts';
import type { MemoryConfig } from './config.ts';
import { Cut } from './cut.ts';
import { dotOfId } from './engram.ts';
import { DOT_LOG } from './live-record.ts';
import { isRepaired, repairForks } from './fork-repair.ts';
import { ByteReader, withWriter } from './lanes.ts';
import type { Log } from './log.ts';
import { type Handling, type Heard, no, on, type Part, type Turn } from './part.ts';
import type { Scopes } from './scopes.ts';
import type { SyncResult } from './session.ts';
import { placed } from './placement.ts';
import { SNAPSHOT_TABLE, SnapshotTransfers, type Transfer } from './snapshot-transfers.ts';
import type { Syncs } from './syncs.ts';

const SOON: Millis = 20;
const PATIENCE: Millis = 30_000;
const CUT_MIN = 1024; // operations that are worth cutting
const CUT_MAX = 256; // at once, and a log at least: what stays of them is copied and stored in one turn
const CUT_STEP = 400; // read in well under a millisecond
const DAY: Millis = 86_400_000;
const HEADS_MAX = 4000; // of one message
const TOLD_MAX = 16; // scopes whose heads are told in one turn, or fewer with many replicas
/** By host and scope. */
const HELD_TABLE = 'held';
const HELD_BYTES_MAX = 180_000; // in base 64 below what a record may have; whoever has more logs meets his peers often

interface Claim {
  readonly peer: string;
  readonly scope: string;
  /** The log, as the ids of its memories begin. */
  readonly log: string;
  readonly length: number;
  readonly since: Millis;
  /** Syncs with him that ended since, and did not bring it. */
  barren: number;
}
const BARREN_MAX = 2; // one may have ended while he was still hearing of it himself

/** What keeps somebody from being believed or taken, for who answers for this host. */
export interface Trouble {
  /** withheld: a peer says that he has it, and does not give it. over-quota: an author wrote more than is taken. forked: he signed two histories. */
  readonly kind: 'withheld' | 'over-quota' | 'forked';
  readonly scope: string;
  /** The peer, or the author as an agent or a key. */
  readonly who: string;
  readonly what: string;
}

/** Somebody waits until so many hosts are as far as this one was. */
interface Barrier {
  readonly scope: string;
  readonly since: Millis;
  readonly needed: number;
  readonly of: number;
  readonly hosts: Set<string>;
  readonly done: (reached: boolean, held: number, of: number, turn: Turn) => void;
}

export class Replicas implements Part {
  readonly name = 'replica';
  readonly #scopes: Scopes;
  readonly #config: MemoryConfig;
  readonly #syncs: Syncs;
  /** By scope and host: how long the logs were when the two were last equal. */
  readonly #equal: Map<string, Map<string, Uint32Array>> = new Map();
  readonly #barriers: Map<string, Barrier> = new Map();
  /** Null: it begins in a moment. */
  readonly #cuts: Map<string, Cut | null> = new Map();
  /** Scopes that were worth it, and are cut to the end. */
  readonly #cutting: Set<string> = new Set();
  /** How many operations are cut at once, where the usual number of them was not enough. */
  readonly #portions: Map<string, number> = new Map();
  readonly #transfers: SnapshotTransfers;
  /** By peer, scope and log: what he says to have and is not here. */
  readonly #claimed: Map<string, Claim> = new Map();
  /** Troubles that were written down. */
  readonly #said: Set<string> = new Set();
  /** By peer and scope: operations when heads were told last. */
  readonly #told: Map<string, number> = new Map();
  /** Scopes whose heads are still to be told in this round. */
  #toTell: string[] | null = null;
  /** Hosts by scope that logs are cut without. */
  readonly #evicted: Set<string> = new Set();
  readonly #host: string;
  #count = 0;
  #watching = false;

  constructor(scopes: Scopes, config: MemoryConfig, syncs: Syncs, host: string) {
    this.#host = host;
    this.#scopes = scopes;
    this.#config = config;
    this.#syncs = syncs;
    this.#transfers = new SnapshotTransfers(`${this.name}/snapshot`, scopes, config.quota, {
      replaced: (peer, name, turn) => {
        this.#equal.delete(name); // its logs have other places now
        this.#cuts.delete(name);
        this.#syncs.beginAgain(peer, name, turn);
      },
      released: (name, { now, out }) => this.#cutSoon(name, now, out),
      counted: (peer, name, direction, operations) => syncs.countCompacted(peer, name, direction, operations),
      carried: (peer, direction, bytes, { out }) => syncs.count(peer, direction, bytes, out),
    });
    syncs.reconnected = (peer) => this.#transfers.reconnected(peer);
    syncs.ended = (peer, result, turn) => this.#ended(peer, result, turn);
  }

  get handles(): readonly Handling[] {
    return [
      on(memory.SnapshotIntent, (data, heard) => this.#transfers.give(data, heard)),
      on(memory.SnapshotEvent, (data, heard) => this.#transfers.take(data, heard)),
      on(memory.HeadsState, (data, heard) => this.#compareHeads(data, heard)),
      on(memory.AwaitIntent, (data, heard) => this.#await(data, heard)),
    ];
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table === 'scope') {
      out.timer(`${this.name}/heads`, now + this.#config.syncEvery);
      this.#cutSoon(key, now, out);
    } else if (table === SNAPSHOT_TABLE) this.#transfers.load(value);
    else if (table === HELD_TABLE) {
      const [host = '', name = ''] = key.split(' ');
      const logs = this.#scopes.get(name)?.scope.logs ?? [];
      const lengths = new Map<string, number>();
      const from = new ByteReader(fromBase64(value as string) ?? new Uint8Array(0));
      while (from.at < from.end) lengths.set(hex(from.raw(8)), from.whole());
      this.#equalOf(name).set(
        host,
        Uint32Array.from(logs, ({ tag }) => lengths.get(tag) ?? 0),
      );
    }
  }

  /** Whether logs are being cut or put in place of others, or will be in a moment. */
  get busy(): boolean {
    return this.#cuts.size > 0 || this.merging;
  }

  /** Whether a snapshot is being merged: readers do not see all of it yet, and the store still holds the logs that it replaces. */
  get merging(): boolean {
    return this.#transfers.merging;
  }

  transfers(): readonly Transfer[] {
    return this.#transfers.list();
  }

  /** The scope was replaced, and not by a peer's snapshot. */
  replaced(name: string, turn: Turn): void {
    this.#equal.delete(name);
    this.#cuts.delete(name);
    for (const peer of this.#syncs.peersOf(name)) this.#syncs.beginAgain(peer, name, turn);
  }

  /** Something was written or came: old operations may be cut. */
  moved(scope: string, turn: Turn): void {
    const { now, out } = turn;
    this.#transfers.moved(scope, turn);
    this.#repair(scope, turn);
    if (!this.#watching && this.#syncs.peersOf(scope).length > 0) {
      this.#watching = true;
      out.timer(`${this.name}/heads`, now + this.#config.syncEvery);
    }
    this.#cutSoon(scope, now, out);
  }

  #repair(name: string, { now, out }: Turn): void {
    const held = this.#scopes.get(name);
    if (held === null || held.scope.forks.size === 0) return;
    const operations = repairForks(held.scope, this.#scopes.keys, now);
    if (operations > 0) out.audit({ kind: 'decision', body: { memory: 'fork-repaired', scope: name, operations } });
    if (held.scope.changed.size > 0) this.#scopes.use(name, out);
  }

  #cutSoon(scope: string, now: Millis, out: Effects): void {
    if (this.#cuts.has(scope) || !this.#worthCutting(scope)) return;
    this.#cuts.set(scope, null);
    out.timer(`${this.name}/cut/${scope}`, now + SOON);
  }

  #equalOf(scope: string): Map<string, Uint32Array> {
    const hosts = this.#equal.get(scope) ?? new Map<string, Uint32Array>();
    this.#equal.set(scope, hosts);
    return hosts;
  }

  shared(scope: string): boolean {
    return this.#syncs.peersOf(scope).length > 0;
  }

  /** Calls back once so many hosts are as far as this one is now, or `within` is over. `has`: those that are far enough already. */
  barrier(
    scope: string,
    level: memory.ConsistencyLevel,
    within: Millis,
    turn: Turn,
    done: Barrier['done'],
    has: (peer: string) => boolean = () => false,
  ): void {
    const peers = this.#syncs.peersOf(scope);
    const all = peers.length + 1;
    const needed = level === 'one' ? 2 : level === 'quorum' ? Math.floor(all / 2) + 1 : all;
    const hosts = new Set(peers.filter(has));
    if (needed <= hosts.size + 1) return done(true, hosts.size + 1, all, turn);
    const key = `${this.name}/barrier/${(this.#count += 1)}`;
    this.#barriers.set(key, { scope, since: turn.now, needed, of: all, hosts, done });
    turn.out.timer(key, turn.now + within);
    for (const peer of peers) this.#syncs.begin(peer, scope, turn);
  }

  timer(key: string, turn: Turn): void {
    const [, what, ...rest] = key.split('/');
    if (what === 'cut') this.#cut(rest.join('/'), key, turn);
    else if (what === 'snapshot') this.#transfers.timer(key, turn);
    else if (what === 'barrier') {
      const barrier = this.#barriers.get(key);
      this.#barriers.delete(key);
      barrier?.done(false, barrier.hosts.size + 1, barrier.of, turn);
    } else {
      this.#toTell ??= [...this.#scopes.loaded()];
      for (let left = TOLD_MAX; left > 0 && this.#toTell.length > 0;) {
        const name = this.#toTell.pop()!;
        const peers = this.#syncs.peersOf(name);
        this.#tellHeads(peers, name, turn);
        left -= 1 + peers.length / 8;
      }
      if (this.#toTell.length > 0) return turn.out.timer(key, turn.now + 1);
      this.#toTell = null;
      this.#lookForTroubles(turn);
      turn.out.timer(key, turn.now + this.#config.syncEvery);
    }
  }

  #ended(peer: string, { scope: name, outcome, began, lengths, behind }: SyncResult, turn: Turn): void {
    const { out } = turn;
    const scope = this.#scopes.get(name)?.scope;
    if (scope === undefined || outcome === 'refused') return;
    for (const claim of this.#claimed.values()) {
      if (claim.peer === peer && claim.scope === name && began >= claim.since) claim.barren += 1;
    }
    this.#repair(name, turn);
    if (outcome === 'unequal') {
      if (behind) this.#transfers.request(peer, name, turn);
      else this.#tellHeads([peer], name, turn);
      return;
    }
    this.#transfers.equal(peer, name, turn);
    this.#evicted.delete(`${peer} ${name}`);
    this.#hold(peer, name, lengths, turn);
    for (const [key, barrier] of this.#barriers) {
      if (barrier.scope !== name || began < barrier.since) continue;
      barrier.hosts.add(peer);
      if (barrier.hosts.size + 1 < barrier.needed) continue;
      this.#barriers.delete(key);
      out.timer(key, null);
      barrier.done(true, barrier.hosts.size + 1, barrier.of, turn);
    }
  }

  /** The peer has so much of each log. Is kept where it may help to cut something. */
  #hold(peer: string, name: string, lengths: Uint32Array, { now, out }: Turn): void {
    const hosts = this.#equalOf(name);
    const before = hosts.get(peer);
    hosts.set(peer, lengths);
    const known = before?.length === lengths.length && before.every((each, i) => each === lengths[i]);
    if (known || !this.#worthCutting(name)) return;
    withWriter((to) => {
      for (const [i, { first }] of this.#scopes.get(name)!.scope.logs.entries()) {
        if ((lengths[i] ?? 0) === 0) continue;
        to.raw(first.subarray(0, 8));
        to.whole(lengths[i]!);
      }
      if (to.at <= HELD_BYTES_MAX) out.put(HELD_TABLE, `${peer} ${name}`, base64(to.bytes.subarray(0, to.at)));
    });
    this.#cutSoon(name, now, out);
  }

  #await(
    {
      token,
      level,
      within = PATIENCE,
    }: { readonly token: string; readonly level: memory.ConsistencyLevel; readonly within?: Millis },
    heard: Heard,
  ): memory.MemoryAnswer {
    const { speaker, envelope } = heard;
    const scope = this.#scopes.of(token);
    if (scope === null || !mayRead(speaker, scope.name, this.#scopes.settings(scope.name))) {
      return no('not-found', `this host has no memory ${token}`);
    }
    const done: Barrier['done'] = (reached, held, of, { out }) => {
      const to = { audience: envelope.source, subject: envelope.subject, correlation: envelope.id };
      out.send({ contract: memory.ReachedEvent, data: { token, reached, held, of }, ...to });
    };
    const dot = dotOfId(scope.scope, token)!;
    const lengths = this.#equalOf(scope.name);
    const has = (peer: string): boolean => (lengths.get(peer)?.[Math.floor(dot / DOT_LOG)] ?? 0) > dot % DOT_LOG;
    this.barrier(scope.name, level, within, heard, done, has);
    return { ok: true };
  }

  // What all have. Beyond it nobody will ask for an operation again.

  #worthCutting(name: string): boolean {
    const scope = this.#scopes.get(name)?.scope;
    return scope !== undefined && scope.logs.reduce((sum, log) => sum + log.folded - log.base, 0) >= CUT_MIN;
  }

  /** How much of a log every replica holds; whole days only, so that all of them draw the same line. */
  #stable(name: string, turn: Turn): (log: Log) => number {
    const { now } = turn;
    const hosts = this.#awaited(name, turn).map((peer) => this.#equal.get(name)?.get(peer));
    const until = Math.floor((now - this.#config.retention) / DAY) * DAY;
    return (log) => {
      const length = Math.min(log.signed, ...hosts.map((lengths) => lengths?.[log.index] ?? 0));
      if (hosts.length === 0 && this.#config.retention === 0) return length;
      let [from, to] = [log.base, length]; // stamps of a log grow
      while (from < to) {
        const middle = Math.floor((from + to) / 2);
        if (log.stamp(middle).ms < until) from = middle + 1;
        else to = middle;
      }
      return from;
    };
  }

  /**
   * Replicas that have to hold what is cut. Who was away for too long is not among them, but only where most of the others are here, or
   * half of them with the first by name: two halves that wait for each other no more would cut what the other one lacks.
   */
  #awaited(name: string, { now, out }: Turn): readonly string[] {
    const peers = this.#syncs.peersOf(name);
    const here = peers.filter((peer) => this.#syncs.silence(peer, name, now) <= this.#config.evictAfter);
    if (here.length === peers.length) return peers;
    const [present, all] = [here.length + 1, peers.length + 1];
    const first = placed(name, [...peers, this.#host])[0]!;
    if (present * 2 < all || (present * 2 === all && first !== this.#host && !here.includes(first))) return peers;
    for (const host of peers) {
      if (here.includes(host) || this.#evicted.has(`${host} ${name}`)) continue;
      this.#evicted.add(`${host} ${name}`);
      out.audit({ kind: 'decision', body: { memory: 'evicted', scope: name, host } });
    }
    return here;
  }

  #cut(name: string, key: string, turn: Turn): void {
    const { now, out } = turn;
    if (this.#transfers.pins(name)) return void this.#cuts.delete(name);
    const scope = this.#scopes.get(name)?.scope;
    let cut = this.#cuts.get(name) ?? null;
    if (cut === null && scope !== undefined) {
      cut = new Cut(scope, this.#stable(name, turn), { portion: this.#portions.get(name) ?? CUT_MAX, alone: isLocal(name) });
      this.#cuts.set(name, cut);
    }
    if (cut === null || cut.ripe < (this.#cutting.has(name) ? 1 : CUT_MIN)) {
      this.#cutting.delete(name);
      return void this.#cuts.delete(name);
    }
    if (!cut.step(CUT_STEP)) {
      out.timer(key, now + 1);
      return;
    }
    this.#cuts.delete(name);
    // Logs that speak of each other can only be cut together.
    if (cut.dropped > 0) this.#portions.delete(name);
    else this.#portions.set(name, (this.#portions.get(name) ?? CUT_MAX) * 2);
    if (cut.dropped > 0 && cut.dropped < cut.ripe) {
      this.#cutting.add(name);
      this.#cuts.set(name, null);
      out.timer(key, now + SOON);
    }
    out.measure('skein_memory_cut_operations_total', cut.dropped);
    this.#scopes.use(name, out);
  }

  // Heads go from host to host: who gives one peer less than another is found by what the two say.

  #tellHeads(peers: readonly string[], name: string, { out }: Turn): void {
    const scope = this.#scopes.get(name)?.scope;
    const total = scope?.logs.reduce((sum, { signed }) => sum + signed, 0) ?? 0;
    const untold = peers.filter((peer) => this.#told.get(`${peer} ${name}`) !== total);
    if (scope === undefined || untold.length === 0) return;
    const heads = withWriter((to) => {
      for (const log of scope.logs.slice(-HEADS_MAX)) {
        to.raw(log.first.subarray(0, 8));
        to.whole(log.signed);
      }
      return base64(to.bytes.subarray(0, to.at));
    });
    const data = { scope: name, heads };
    for (const peer of untold) {
      this.#told.set(`${peer} ${name}`, total);
      if (heads !== '') out.send({ contract: memory.HeadsState, data, audience: peer, subject: name });
    }
  }

  #compareHeads({ scope: name, heads }: { readonly scope: string; readonly heads: string }, { envelope, now }: Heard): null {
    const scope = this.#scopes.get(name)?.scope;
    const bytes = fromBase64(heads);
    if (scope === undefined || bytes === null || mayHold(envelope.source, name, this.#scopes.settings(name)) !== 'yes')
      return null;
    const from = new ByteReader(bytes);
    const peer = envelope.source;
    while (from.at < from.end) {
      const log = hex(from.raw(8));
      const length = from.whole();
      const key = `${peer} ${name} ${log}`;
      if (from.bad || length <= this.#lengthOf(name, log) || scope.declined.has(log)) continue;
      const known = this.#claimed.get(key);
      if (known !== undefined || this.#claimed.size < HEADS_MAX) {
        this.#claimed.set(key, { peer, scope: name, log, length, since: known?.since ?? now, barren: known?.barren ?? 0 });
      }
    }
    return null;
  }

  #lengthOf(name: string, log: string): number {
    return this.#scopes.get(name)?.scope.logOf(log)?.length ?? 0;
  }

  #lookForTroubles({ out }: Turn): void {
    for (const [key, { scope, log, length }] of this.#claimed) {
      if (this.#lengthOf(scope, log) >= length || this.#scopes.get(scope)?.scope.declined.has(log) === true)
        this.#claimed.delete(key);
    }
    const troubles = this.troubles();
    out.measure('skein_memory_withheld_logs', troubles.filter(({ kind }) => kind === 'withheld').length);
    for (const { kind, scope, who, what } of troubles) {
      const key = `${kind} ${scope} ${who}`;
      if (this.#said.has(key) || this.#said.size >= HEADS_MAX) continue;
      this.#said.add(key);
      out.audit({ kind: 'decision', body: { memory: kind, scope, who, what } });
    }
  }

  troubles(): readonly Trouble[] {
    const found: Trouble[] = [...this.#transfers.refusals()];
    const withheld = new Map<string, number>();
    for (const { peer, scope, log, length, barren } of this.#claimed.values()) {
      // Who was thrown out since has more of his own, and nobody takes it.
      if (barren < BARREN_MAX || this.#transfers.awaits(scope) || mayHold(peer, scope, this.#scopes.settings(scope)) !== 'yes')
        continue;
      const key = `${peer} ${scope}`;
      withheld.set(key, (withheld.get(key) ?? 0) + length - this.#lengthOf(scope, log));
    }
    for (const [key, count] of withheld) {
      const [who = '', scope = ''] = key.split(' ');
      found.push({ kind: 'withheld', scope, who, what: `reports ${count} more operations but has not sent them` });
    }
    for (const name of this.#scopes.loaded()) {
      const scope = this.#scopes.get(name)?.scope;
      if (scope === undefined) continue;
      const over = new Set(
        [...scope.declined.values()].filter(({ reason }) => reason === 'quota').map(({ log }) => hex(log.author)),
      );
      for (const key of over) {
        found.push({
          kind: 'over-quota',
          scope: name,
          who: this.#nameOf(key, name),
          what: 'exceeded its quota: further writes are rejected',
        });
      }
      for (const forked of scope.forks.keys()) {
        if (isRepaired(scope, forked)) continue;
        const { name: log, frozenAt } = forked;
        const what = `signed two histories: operation ${frozenAt} and all later ones are ignored`;
        found.push({ kind: 'forked', scope: name, who: this.#nameOf(hex(log.author), name), what });
      }
    }
    return found;
  }

  /** The host that signs with this key, where it is known. */
  #nameOf(key: string, scope: string): string {
    const { replicas, members } = this.#scopes.settings(scope);
    return [...replicas, ...(members ?? [])].find((each) => each.key === key)?.host ?? `key/${key.slice(0, 16)}`;
  }
}
