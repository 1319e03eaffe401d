/**
 * The part of the memory actor that tracks how many operations each replica of a scope has, and
 * acts on that:
 *
 * - It lets requests wait until enough replicas have a write (barriers).
 * - It compacts the operations that all replicas have.
 * - It starts snapshot transfers for replicas that lack compacted operations.
 * - It reports withheld operations, exceeded quotas, and forked logs (whose author signed two
 *   histories).
 *
 * Hosts periodically announce their heads, which here means the signed length of each log. A peer
 * that announces operations but never sends them is withholding them. A log's `base` is its
 * compaction point, and `folded` counts its applied operations.
 *
 * The log lengths at the last successful sync with each peer are durable, so that hosts that rarely
 * connect can compact too. Other progress is rebuilt by syncing after a restart.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { base64, fromBase64, hex, type Millis } from '../../../../core/kernel/index.ts';
import type { Effects, StoredRecord } from '../../../../core/ports/index.ts';
import { isUserScope, isInstanceScope, mayHold, mayRead } from '../sharing/access.ts';
import type { MemoryConfig } from '../config.ts';
import { Compaction } from '../log/compaction.ts';
import { parseEntryId } from '../entries/entry-derivation.ts';
import { DOTS_PER_LOG } from '../log/live-record.ts';
import { isRepaired, repairForks } from '../log/fork-repair.ts';
import { ByteReader, withWriter } from '../log/byte-codec.ts';
import type { Log } from '../log/log.ts';
import {
  type MessageHandler,
  type MessageTurn,
  errorAnswer,
  on,
  type MemoryPart,
  type Turn,
} from '../actor-part.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import type { SyncResult } from './sync-session.ts';
import { rankHosts } from './placement.ts';
import { SNAPSHOT_TABLE, SnapshotTransfers, type Transfer } from './snapshot-transfers.ts';
import type { PeerSync } from './peer-sync.ts';

const COMPACTION_DELAY_MS: Millis = 20;
const BARRIER_TIMEOUT_MS: Millis = 30_000;
const COMPACTION_MIN = 1024; // a compaction starts only when this many operations are eligible
// Operations per compaction, although it always covers at least one whole log. Kept small, because
// the operations that remain are copied in a single turn.
const COMPACTION_BATCH = 256;
const COMPACTION_STEP = 400; // operations read per turn, in well under a millisecond
const DAY: Millis = 86_400_000;
const HEADS_MAX = 4000; // log heads per message
// Scopes whose heads are announced per turn, or fewer if they have many replicas.
const ANNOUNCEMENTS_PER_TURN = 16;
/** By peer and scope, the log lengths that the peer is known to have. */
const PEER_LENGTHS_TABLE = 'held';
// Stays below a record's size limit in base64; a longer list is kept only in RAM.
const PEER_LENGTHS_BYTES_MAX = 180_000;

/** A peer's announcement that it has more of a log than this host. */
interface AnnouncedLog {
  readonly peer: string;
  readonly scope: string;
  /** The log's tag: the prefix of its memories' ids. */
  readonly log: string;
  readonly length: number;
  readonly since: Millis;
  /**
   * How many syncs with the peer have ended since the announcement without delivering the
   * operations.
   */
  barren: number;
}
// A peer is reported as withholding after this many syncs without the announced operations. One is
// not enough, because it may have ended before the peer had them.
const EMPTY_SYNCS_MAX = 2;

/** A problem with a peer or an author, reported to this host's operator. */
export interface ReplicaProblem {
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

/**
 * A wait until `needed` of the scope's `of` replicas, including this one, have synced with this
 * host since the time `since`.
 */
interface Barrier {
  readonly scope: string;
  readonly since: Millis;
  readonly needed: number;
  readonly of: number;
  readonly hosts: Set<string>;
  readonly done: (reached: boolean, held: number, of: number, turn: Turn) => void;
}

export class Replicas implements MemoryPart {
  readonly name = 'replica';
  readonly #scopes: ScopeRegistry;
  readonly #config: MemoryConfig;
  readonly #syncs: PeerSync;
  /** By scope and peer, the length of each log when the two replicas were last equal. */
  readonly #peerLengths: Map<string, Map<string, Uint32Array>> = new Map();
  readonly #barriers: Map<string, Barrier> = new Map();
  /** Running compactions by scope. Null means that one is scheduled to start. */
  readonly #compactions: Map<string, Compaction | null> = new Map();
  /**
   * Scopes whose compaction has started and continues in further batches, even below
   * `COMPACTION_MIN`.
   */
  readonly #continuing: Set<string> = new Set();
  /** By scope, an enlarged batch size, if the default one allowed no progress. */
  readonly #batchSizes: Map<string, number> = new Map();
  readonly #transfers: SnapshotTransfers;
  /** By peer, scope and log, the announced operations that this host lacks. */
  readonly #announcedByPeers: Map<string, AnnouncedLog> = new Map();
  /** Problems that were already recorded in the ledger. */
  readonly #audited: Set<string> = new Set();
  /** By peer and scope, the total operation count when the heads were last announced. */
  readonly #announcedTotals: Map<string, number> = new Map();
  /** Scopes whose heads are still to be announced in this round. */
  #toAnnounce: string[] | null = null;
  /** Pairs of host and scope for which compaction no longer waits. */
  readonly #evicted: Set<string> = new Set();
  readonly #host: string;
  #barrierCount = 0;
  /**
   * A wait until enough replicas have synced with this host since the time `since`. `needed` and
   * `of` are the required and the total number of replicas, both including this one. `hosts` has
   * the peers that have synced so far.
   */
  #isAnnouncing = false;

  constructor(scopes: ScopeRegistry, config: MemoryConfig, syncs: PeerSync, host: string) {
    this.#host = host;
    this.#scopes = scopes;
    this.#config = config;
    this.#syncs = syncs;
    this.#transfers = new SnapshotTransfers(`${this.name}/snapshot`, scopes, config.quota, {
      onScopeReplaced: (peer, name, turn) => {
        // The scope was replaced by a merged copy, which numbers its logs differently.
        this.#peerLengths.delete(name);
        this.#compactions.delete(name);
        this.#syncs.restart(peer, name, turn);
      },
      released: (name, { now, out }) => this.#scheduleCompaction(name, now, out),
      counted: (peer, name, direction, operations) =>
        syncs.countCompacted(peer, name, direction, operations),
      carried: (peer, direction, bytes, { out }) => syncs.countTraffic(peer, direction, bytes, out),
    });
    syncs.reconnected = (peer) => this.#transfers.reconnected(peer);
    syncs.onSyncEnded = (peer, result, turn) => this.#onSyncEnded(peer, result, turn);
  }

  get handles(): readonly MessageHandler[] {
    return [
      on(memory.SnapshotIntent, (data, incoming) => this.#transfers.onPartRequest(data, incoming)),
      on(memory.SnapshotEvent, (data, incoming) => this.#transfers.onPart(data, incoming)),
      on(memory.HeadsState, (data, incoming) => this.#compareHeads(data, incoming)),
      on(memory.AwaitIntent, (data, incoming) => this.#onAwaitRequest(data, incoming)),
    ];
  }

  load({ table, key, value }: StoredRecord, now: Millis, out: Effects): void {
    if (table === 'scope') {
      out.timer(`${this.name}/heads`, now + this.#config.syncEvery);
      this.#scheduleCompaction(key, now, out);
    } else if (table === SNAPSHOT_TABLE) {
      this.#transfers.load(value);
    } else if (table === PEER_LENGTHS_TABLE) {
      const [host = '', name = ''] = key.split(' ');
      const logs = this.#scopes.get(name)?.scope.logs ?? [];
      const lengths = new Map<string, number>();
      const from = new ByteReader(fromBase64(value as string) ?? new Uint8Array(0));
      while (from.at < from.end) lengths.set(hex(from.raw(8)), from.varint());
      this.#peerLengthsFor(name).set(
        host,
        Uint32Array.from(logs, ({ tag }) => lengths.get(tag) ?? 0),
      );
    }
  }

  /** Whether a compaction or a snapshot merge is running or scheduled. */
  get busy(): boolean {
    return this.#compactions.size > 0 || this.merging;
  }

  /**
   * Whether a snapshot is being merged. Readers do not see all of it yet, and the store still has
   * the logs that it replaces.
   */
  get merging(): boolean {
    return this.#transfers.merging;
  }

  transfers(): readonly Transfer[] {
    return this.#transfers.list();
  }

  /** Resets the scope's replication state after a snapshot from a shared store replaced it. */
  onScopeReplaced(name: string, turn: Turn): void {
    this.#peerLengths.delete(name);
    this.#compactions.delete(name);
    for (const peer of this.#syncs.peersFor(name)) this.#syncs.restart(peer, name, turn);
  }

  /**
   * Called when operations were written or received. Repairs forks, and schedules head
   * announcements and compaction.
   */
  onScopeChanged(scope: string, turn: Turn): void {
    const { now, out } = turn;
    this.#transfers.onScopeChanged(scope, turn);
    this.#repairForks(scope, turn);
    if (!this.#isAnnouncing && this.#syncs.peersFor(scope).length > 0) {
      this.#isAnnouncing = true;
      out.timer(`${this.name}/heads`, now + this.#config.syncEvery);
    }
    this.#scheduleCompaction(scope, now, out);
  }

  #repairForks(name: string, { now, out }: Turn): void {
    const entryScope = this.#scopes.get(name);
    if (entryScope === null || entryScope.scope.forks.size === 0) return;
    const operations = repairForks(entryScope.scope, this.#scopes.keys, now);
    if (operations > 0) {
      out.audit({ kind: 'decision', body: { memory: 'fork-repaired', scope: name, operations } });
    }
    if (entryScope.scope.changed.size > 0) this.#scopes.getForWrite(name, out);
  }

  #scheduleCompaction(scope: string, now: Millis, out: Effects): void {
    if (this.#compactions.has(scope) || !this.#isWorthCompacting(scope)) return;
    this.#compactions.set(scope, null);
    out.timer(`${this.name}/cut/${scope}`, now + COMPACTION_DELAY_MS);
  }

  #peerLengthsFor(scope: string): Map<string, Uint32Array> {
    const hosts = this.#peerLengths.get(scope) ?? new Map<string, Uint32Array>();
    this.#peerLengths.set(scope, hosts);
    return hosts;
  }

  hasPeers(scope: string): boolean {
    return this.#syncs.peersFor(scope).length > 0;
  }

  /**
   * Calls `done` once enough replicas for `level` have synced with this one, or after the timeout
   * `within`. Peers for which `isUpToDate` returns true count without a sync.
   */
  barrier(
    scope: string,
    level: memory.ConsistencyLevel,
    within: Millis,
    turn: Turn,
    done: Barrier['done'],
    isUpToDate: (peer: string) => boolean = () => false,
  ): void {
    const peers = this.#syncs.peersFor(scope);
    const all = peers.length + 1;
    // `one` means one other replica besides this one.
    const needed = level === 'one' ? 2 : level === 'quorum' ? Math.floor(all / 2) + 1 : all;
    const hosts = new Set(peers.filter(isUpToDate));
    if (needed <= hosts.size + 1) return done(true, hosts.size + 1, all, turn);
    const key = `${this.name}/barrier/${(this.#barrierCount += 1)}`;
    this.#barriers.set(key, { scope, since: turn.now, needed, of: all, hosts, done });
    turn.out.timer(key, turn.now + within);
    for (const peer of peers) this.#syncs.begin(peer, scope, turn);
  }

  /**
   * Continues a compaction (`cut`) or a snapshot transfer, times out a barrier, or announces heads.
   */
  timer(key: string, turn: Turn): void {
    const [, what, ...rest] = key.split('/');
    if (what === 'cut') {
      this.#compact(rest.join('/'), key, turn);
    } else if (what === 'snapshot') {
      this.#transfers.timer(key, turn);
    } else if (what === 'barrier') {
      const barrier = this.#barriers.get(key);
      this.#barriers.delete(key);
      barrier?.done(false, barrier.hosts.size + 1, barrier.of, turn);
    } else {
      this.#toAnnounce ??= [...this.#scopes.loaded()];
      for (let left = ANNOUNCEMENTS_PER_TURN; left > 0 && this.#toAnnounce.length > 0;) {
        const name = this.#toAnnounce.pop()!;
        const peers = this.#syncs.peersFor(name);
        this.#announceHeads(peers, name, turn);
        left -= 1 + peers.length / 8;
      }
      if (this.#toAnnounce.length > 0) return turn.out.timer(key, turn.now + 1);
      this.#toAnnounce = null;
      this.#reportProblems(turn);
      turn.out.timer(key, turn.now + this.#config.syncEvery);
    }
  }

  /**
   * Handles the result of a sync: requests a snapshot if needed, records the peer's progress and
   * completes barriers.
   */
  #onSyncEnded(
    peer: string,
    { scope: name, outcome, began, lengths, behind }: SyncResult,
    turn: Turn,
  ): void {
    const { out } = turn;
    const scope = this.#scopes.get(name)?.scope;
    if (scope === undefined || outcome === 'refused') return;
    for (const announcement of this.#announcedByPeers.values()) {
      if (
        announcement.peer === peer &&
        announcement.scope === name &&
        began >= announcement.since
      ) {
        announcement.barren += 1;
      }
    }
    this.#repairForks(name, turn);
    if (outcome === 'unequal') {
      // `behind` means that the peer has compacted operations that this replica lacks.
      if (behind) this.#transfers.request(peer, name, turn);
      else this.#announceHeads([peer], name, turn);
      return;
    }
    this.#transfers.onInSync(peer, name, turn);
    this.#evicted.delete(`${peer} ${name}`);
    this.#recordPeerLengths(peer, name, lengths, turn);
    for (const [key, barrier] of this.#barriers) {
      if (barrier.scope !== name || began < barrier.since) continue;
      barrier.hosts.add(peer);
      if (barrier.hosts.size + 1 < barrier.needed) continue;
      this.#barriers.delete(key);
      out.timer(key, null);
      barrier.done(true, barrier.hosts.size + 1, barrier.of, turn);
    }
  }

  /**
   * Records how much of each log the peer has. This is stored only if the scope is large enough to
   * compact.
   */
  #recordPeerLengths(peer: string, name: string, lengths: Uint32Array, { now, out }: Turn): void {
    const hosts = this.#peerLengthsFor(name);
    const before = hosts.get(peer);
    hosts.set(peer, lengths);
    const isUnchanged =
      before?.length === lengths.length && before.every((each, i) => each === lengths[i]);
    if (isUnchanged || !this.#isWorthCompacting(name)) return;
    withWriter((to) => {
      for (const [i, { first }] of this.#scopes.get(name)!.scope.logs.entries()) {
        if ((lengths[i] ?? 0) === 0) continue;
        to.raw(first.subarray(0, 8));
        to.varint(lengths[i]!);
      }
      if (to.at <= PEER_LENGTHS_BYTES_MAX) {
        out.put(PEER_LENGTHS_TABLE, `${peer} ${name}`, base64(to.bytes.subarray(0, to.at)));
      }
    });
    this.#scheduleCompaction(name, now, out);
  }

  /** Replies once enough replicas have the write whose operation id is `token`. */
  #onAwaitRequest(
    {
      token,
      level,
      within = BARRIER_TIMEOUT_MS,
    }: {
      readonly token: string;
      readonly level: memory.ConsistencyLevel;
      readonly within?: Millis;
    },
    incoming: MessageTurn,
  ): memory.MemoryAnswer {
    const { speaker: requester, envelope } = incoming;
    const scope = this.#scopes.findByEntryId(token);
    if (scope === null || !mayRead(requester, scope.name, this.#scopes.settings(scope.name))) {
      return errorAnswer('not-found', `this host has no memory ${token}`);
    }
    const done: Barrier['done'] = (reached, held, of, { out }) => {
      const to = { audience: envelope.source, subject: envelope.subject, correlation: envelope.id };
      out.send({ contract: memory.ReachedEvent, data: { token, reached, held, of }, ...to });
    };
    const dot = parseEntryId(scope.scope, token)!;
    const lengths = this.#peerLengthsFor(scope.name);
    const isUpToDate = (peer: string): boolean =>
      (lengths.get(peer)?.[Math.floor(dot / DOTS_PER_LOG)] ?? 0) > dot % DOTS_PER_LOG;
    this.barrier(scope.name, level, within, incoming, done, isUpToDate);
    return { ok: true };
  }

  /**
   * Whether the scope has enough uncompacted operations. An end user's scope keeps all, because
   * they are its history.
   */
  #isWorthCompacting(name: string): boolean {
    if (isUserScope(name)) return false;
    const scope = this.#scopes.get(name)?.scope;
    return (
      scope !== undefined &&
      scope.logs.reduce((sum, log) => sum + log.folded - log.base, 0) >= COMPACTION_MIN
    );
  }

  /**
   * Returns a function that gives how many operations of a log may be compacted: those that every
   * replica has and that are past the retention period. The cutoff is rounded to whole days, so
   * that all replicas use the same one.
   */
  #compactableLength(name: string, turn: Turn): (log: Log) => number {
    const { now } = turn;
    const hosts = this.#requiredPeers(name, turn).map((peer) =>
      this.#peerLengths.get(name)?.get(peer),
    );
    const until = Math.floor((now - this.#config.retention) / DAY) * DAY;
    return (log) => {
      const length = Math.min(log.signed, ...hosts.map((lengths) => lengths?.[log.index] ?? 0));
      if (hosts.length === 0 && this.#config.retention === 0) return length;
      let from = log.base;
      let to = length; // binary search, since a log's timestamps increase
      while (from < to) {
        const middle = Math.floor((from + to) / 2);
        if (log.stamp(middle).ms < until) from = middle + 1;
        else to = middle;
      }
      return from;
    };
  }

  /**
   * Returns the peers that must have an operation before it is compacted. Peers that have been
   * absent for longer than `evictAfter` are left out, but only if the remaining hosts are a
   * majority. Otherwise both sides of a network partition could compact operations that the other
   * side lacks. With exactly half, the side that has the first host in the order of `rankHosts`
   * counts as the majority.
   */
  #requiredPeers(name: string, { now, out }: Turn): readonly string[] {
    const peers = this.#syncs.peersFor(name);
    const reachable = peers.filter(
      (peer) => this.#syncs.timeSinceInSync(peer, name, now) <= this.#config.evictAfter,
    );
    if (reachable.length === peers.length) return peers;
    const present = reachable.length + 1;
    const all = peers.length + 1;
    const first = rankHosts(name, [...peers, this.#host])[0]!;
    if (
      present * 2 < all ||
      (present * 2 === all && first !== this.#host && !reachable.includes(first))
    ) {
      return peers;
    }
    for (const host of peers) {
      if (reachable.includes(host) || this.#evicted.has(`${host} ${name}`)) continue;
      this.#evicted.add(`${host} ${name}`);
      out.audit({ kind: 'decision', body: { memory: 'evicted', scope: name, host } });
    }
    return reachable;
  }

  /** Starts the scope's compaction or runs its next step, and schedules the next step or batch. */
  #compact(name: string, key: string, turn: Turn): void {
    const { now, out } = turn;
    if (this.#transfers.blocksCompaction(name)) return void this.#compactions.delete(name);
    const scope = this.#scopes.get(name)?.scope;
    let compaction = this.#compactions.get(name) ?? null;
    if (compaction === null && scope !== undefined) {
      compaction = new Compaction(scope, this.#compactableLength(name, turn), {
        portion: this.#batchSizes.get(name) ?? COMPACTION_BATCH,
        alone: isInstanceScope(name),
      });
      this.#compactions.set(name, compaction);
    }
    if (
      compaction === null ||
      compaction.eligible < (this.#continuing.has(name) ? 1 : COMPACTION_MIN)
    ) {
      this.#continuing.delete(name);
      return void this.#compactions.delete(name);
    }
    if (!compaction.step(COMPACTION_STEP)) {
      out.timer(key, now + 1);
      return;
    }
    this.#compactions.delete(name);
    // Logs that refer to each other can only be compacted together, so double the batch size if
    // nothing was dropped.
    if (compaction.dropped > 0) this.#batchSizes.delete(name);
    else this.#batchSizes.set(name, (this.#batchSizes.get(name) ?? COMPACTION_BATCH) * 2);
    if (compaction.dropped > 0 && compaction.dropped < compaction.eligible) {
      this.#continuing.add(name);
      this.#compactions.set(name, null);
      out.timer(key, now + COMPACTION_DELAY_MS);
    }
    out.measure('skein_memory_cut_operations_total', compaction.dropped);
    this.#scopes.getForWrite(name, out);
  }

  // Announces the log lengths to peers, so that they can detect operations that are being withheld
  // from them.

  #announceHeads(peers: readonly string[], name: string, { out }: Turn): void {
    const scope = this.#scopes.get(name)?.scope;
    const total = scope?.logs.reduce((sum, { signed }) => sum + signed, 0) ?? 0;
    const outdated = peers.filter((peer) => this.#announcedTotals.get(`${peer} ${name}`) !== total);
    if (scope === undefined || outdated.length === 0) return;
    const heads = withWriter((to) => {
      for (const log of scope.logs.slice(-HEADS_MAX)) {
        to.raw(log.first.subarray(0, 8));
        to.varint(log.signed);
      }
      return base64(to.bytes.subarray(0, to.at));
    });
    const data = { scope: name, heads };
    for (const peer of outdated) {
      this.#announcedTotals.set(`${peer} ${name}`, total);
      if (heads !== '') {
        out.send({ contract: memory.HeadsState, data, audience: peer, subject: name });
      }
    }
  }

  /**
   * Handles a peer's announcement, and remembers each log of which the peer has more than this
   * host.
   */
  #compareHeads(
    { scope: name, heads }: { readonly scope: string; readonly heads: string },
    { envelope, now }: MessageTurn,
  ): null {
    const scope = this.#scopes.get(name)?.scope;
    const bytes = fromBase64(heads);
    if (
      scope === undefined ||
      bytes === null ||
      mayHold(envelope.source, name, this.#scopes.settings(name)) !== 'yes'
    ) {
      return null;
    }
    const from = new ByteReader(bytes);
    const peer = envelope.source;
    while (from.at < from.end) {
      const log = hex(from.raw(8));
      const length = from.varint();
      const key = `${peer} ${name} ${log}`;
      // `declined` has the logs that this host has rejected itself, which the peer is therefore not
      // withholding.
      if (from.failed || length <= this.#localLength(name, log) || scope.declined.has(log)) {
        continue;
      }
      const known = this.#announcedByPeers.get(key);
      if (known !== undefined || this.#announcedByPeers.size < HEADS_MAX) {
        this.#announcedByPeers.set(key, {
          peer,
          scope: name,
          log,
          length,
          since: known?.since ?? now,
          barren: known?.barren ?? 0,
        });
      }
    }
    return null;
  }

  #localLength(name: string, log: string): number {
    return this.#scopes.get(name)?.scope.logByTag(log)?.length ?? 0;
  }

  #reportProblems({ out }: Turn): void {
    for (const [key, { scope, log, length }] of this.#announcedByPeers) {
      if (
        this.#localLength(scope, log) >= length ||
        this.#scopes.get(scope)?.scope.declined.has(log) === true
      ) {
        this.#announcedByPeers.delete(key);
      }
    }
    const problems = this.problems();
    out.measure(
      'skein_memory_withheld_logs',
      problems.filter(({ kind }) => kind === 'withheld').length,
    );
    for (const { kind, scope, who, what } of problems) {
      const key = `${kind} ${scope} ${who}`;
      if (this.#audited.has(key) || this.#audited.size >= HEADS_MAX) continue;
      this.#audited.add(key);
      out.audit({ kind: 'decision', body: { memory: kind, scope, who, what } });
    }
  }

  problems(): readonly ReplicaProblem[] {
    const found: ReplicaProblem[] = [...this.#transfers.refusals()];
    const withheld = new Map<string, number>();
    for (const { peer, scope, log, length, barren } of this.#announcedByPeers.values()) {
      // Skip a peer that may no longer hold the scope: a revoked peer has later operations of its
      // own that no replica accepts.
      if (
        barren < EMPTY_SYNCS_MAX ||
        this.#transfers.isDownloading(scope) ||
        mayHold(peer, scope, this.#scopes.settings(scope)) !== 'yes'
      ) {
        continue;
      }
      const key = `${peer} ${scope}`;
      withheld.set(key, (withheld.get(key) ?? 0) + length - this.#localLength(scope, log));
    }
    for (const [key, count] of withheld) {
      const [who = '', scope = ''] = key.split(' ');
      found.push({
        kind: 'withheld',
        scope,
        who,
        what: `reports ${count} more operations but has not sent them`,
      });
    }
    for (const name of this.#scopes.loaded()) {
      const scope = this.#scopes.get(name)?.scope;
      if (scope === undefined) continue;
      const overQuotaKeys = new Set(
        [...scope.declined.values()]
          .filter(({ reason }) => reason === 'quota')
          .map(({ log }) => hex(log.author)),
      );
      for (const key of overQuotaKeys) {
        found.push({
          kind: 'over-quota',
          scope: name,
          who: this.#hostNameForKey(key, name),
          what: 'exceeded its quota: further writes are rejected',
        });
      }
      for (const forked of scope.forks.keys()) {
        if (isRepaired(scope, forked)) continue;
        const { name: log, frozenAt } = forked;
        const what = `signed two histories: operation ${frozenAt} and all later ones are ignored`;
        found.push({
          kind: 'forked',
          scope: name,
          who: this.#hostNameForKey(hex(log.author), name),
          what,
        });
      }
    }
    return found;
  }

  /** Returns the address of the host with this key, or `key/<prefix>` if it is unknown. */
  #hostNameForKey(key: string, scope: string): string {
    const { replicas, members } = this.#scopes.settings(scope);
    return (
      [...replicas, ...(members ?? [])].find((each) => each.key === key)?.host ??
      `key/${key.slice(0, 16)}`
    );
  }
}
