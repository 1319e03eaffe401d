/**
 * The part of the memory actor that tracks how far each replica of a scope has got, and acts on it:
 *
 * - It lets requests wait until enough replicas have a write (barriers).
 * - It compacts the operations that all replicas have.
 * - It starts snapshot transfers for replicas that lack compacted operations.
 * - It reports withheld operations, exceeded quotas and forked logs.
 *
 * The log lengths at the last successful sync with each peer are durable, so that hosts that rarely connect can compact too.
 * Other progress is rebuilt by syncing after a restart.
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
const CUT_MIN = 1024; // a compaction starts only when this many operations are eligible
const CUT_MAX = 256; // operations per compaction, but at least one log; the kept ones are copied and stored in one turn
const CUT_STEP = 400; // operations read per turn, in well under a millisecond
const DAY: Millis = 86_400_000;
const HEADS_MAX = 4000; // log heads per message
const TOLD_MAX = 16; // scopes whose heads are announced per turn, or fewer if they have many replicas
/** By peer and scope, the log lengths that the peer is known to have. */
const HELD_TABLE = 'held';
const HELD_BYTES_MAX = 180_000; // stays below a record's size limit in base64; a longer list is kept only in RAM

/** A peer's announcement that it has more of a log than this host. */
interface Claim {
  readonly peer: string;
  readonly scope: string;
  /** The log's tag: the prefix of its memories' ids. */
  readonly log: string;
  readonly length: number;
  readonly since: Millis;
  /** How many syncs with the peer have ended since the announcement without delivering the operations. */
  barren: number;
}
const BARREN_MAX = 2; // such syncs before the peer is reported; one may have ended before it had the operations itself

/** A problem with a peer or an author, reported to this host's operator. */
export interface Trouble {
  /**
   * - `withheld`: a peer announces operations but does not send them.
   * - `over-quota`: an author wrote more than the quota allows.
   * - `forked`: an author signed two histories of one log.
   */
  readonly kind: 'withheld' | 'over-quota' | 'forked';
  readonly scope: string;
  /** The peer's address, or the author's host or key. `what` describes the problem. */
  readonly who: string;
  readonly what: string;
}

/** A wait until `needed` of the scope's `of` replicas, including this one, have synced with this host since the time `since`. */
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
  /** By scope and peer, the length of each log when the two replicas were last equal. */
  readonly #equal: Map<string, Map<string, Uint32Array>> = new Map();
  readonly #barriers: Map<string, Barrier> = new Map();
  /** Running compactions by scope. Null means that one is scheduled to start. */
  readonly #cuts: Map<string, Cut | null> = new Map();
  /** Scopes whose compaction has started and continues in further batches, even below `CUT_MIN`. */
  readonly #cutting: Set<string> = new Set();
  /** By scope, an enlarged batch size, if the default one allowed no progress. */
  readonly #portions: Map<string, number> = new Map();
  readonly #transfers: SnapshotTransfers;
  /** By peer, scope and log, the announced operations that this host lacks. */
  readonly #claimed: Map<string, Claim> = new Map();
  /** Problems that were already recorded in the ledger. */
  readonly #said: Set<string> = new Set();
  /** By peer and scope, the total operation count when the heads were last announced. */
  readonly #told: Map<string, number> = new Map();
  /** Scopes whose heads are still to be announced in this round. */
  #toTell: string[] | null = null;
  /** Pairs of host and scope for which compaction no longer waits. */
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
        this.#equal.delete(name); // the new scope has different log indexes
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

  /** Whether a compaction or a snapshot merge is running or scheduled. */
  get busy(): boolean {
    return this.#cuts.size > 0 || this.merging;
  }

  /** Whether a snapshot is being merged. Readers do not see all of it yet, and the store still has the logs that it replaces. */
  get merging(): boolean {
    return this.#transfers.merging;
  }

  transfers(): readonly Transfer[] {
    return this.#transfers.list();
  }

  /** Resets the scope's replication state after a snapshot from a shared store replaced it. */
  replaced(name: string, turn: Turn): void {
    this.#equal.delete(name);
    this.#cuts.delete(name);
    for (const peer of this.#syncs.peersOf(name)) this.#syncs.beginAgain(peer, name, turn);
  }

  /** Called when operations were written or received. Repairs forks, and schedules head announcements and compaction. */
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

  /**
   * Calls `done` once enough replicas for `level` have synced with this one, or after the timeout `within`. `has` selects peers
   * that need no further sync.
   */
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

  /** Handles the result of a sync: requests a snapshot if needed, records the peer's progress and completes barriers. */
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

  /** Records how much of each log the peer has. This is stored only if the scope is large enough to compact. */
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

  // Whether the scope has enough uncompacted operations to try a compaction.

  #worthCutting(name: string): boolean {
    const scope = this.#scopes.get(name)?.scope;
    return scope !== undefined && scope.logs.reduce((sum, log) => sum + log.folded - log.base, 0) >= CUT_MIN;
  }

  /**
   * Returns a function that gives how many operations of a log may be compacted: those that every replica has and that are past
   * the retention period. The cutoff is rounded to whole days, so that all replicas use the same one.
   */
  #stable(name: string, turn: Turn): (log: Log) => number {
    const { now } = turn;
    const hosts = this.#awaited(name, turn).map((peer) => this.#equal.get(name)?.get(peer));
    const until = Math.floor((now - this.#config.retention) / DAY) * DAY;
    return (log) => {
      const length = Math.min(log.signed, ...hosts.map((lengths) => lengths?.[log.index] ?? 0));
      if (hosts.length === 0 && this.#config.retention === 0) return length;
      let [from, to] = [log.base, length]; // binary search, since a log's timestamps increase
      while (from < to) {
        const middle = Math.floor((from + to) / 2);
        if (log.stamp(middle).ms < until) from = middle + 1;
        else to = middle;
      }
      return from;
    };
  }

  /**
   * Returns the peers that must have an operation before it is compacted. Peers absent for longer than `evictAfter` are left out,
   * but only if a majority is present, or exactly half including the top-ranked host. Otherwise both sides of a partition could
   * compact what the other lacks.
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
    // Logs that refer to each other can only be compacted together, so double the batch size if nothing was dropped.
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

  // Announces the log lengths to peers, so that they can detect operations that are being withheld from them.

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
      // Ignore a revoked peer: it has later operations of its own that no replica accepts.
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

  /** Returns the address of the host with this key, or `key/<prefix>` if it is unknown. */
  #nameOf(key: string, scope: string): string {
    const { replicas, members } = this.#scopes.settings(scope);
    return [...replicas, ...(members ?? [])].find((each) => each.key === key)?.host ?? `key/${key.slice(0, 16)}`;
  }
}
