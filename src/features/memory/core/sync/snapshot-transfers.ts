/**
 * Sends snapshots of memory scopes to peers, and fetches and merges theirs. A snapshot has the
 * compacted part of each log of a scope. A replica needs one when a peer has compacted operations
 * that the replica lacks.
 *
 * The receiver requests one part at a time, and requests a lost part again. It stores the parts as
 * they arrive, so that an interrupted transfer resumes, even after a restart. The merge builds a
 * new copy of the scope (its next generation) over several turns, and that copy then replaces the
 * scope.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { base64, fromBase64, hex, type Json, type Millis } from '../../../../core/kernel/index.ts';
import { type TableOf, recordValue } from '../../../../core/ports/tables.ts';
import { mayHold } from '../sharing/access.ts';
import type { Data, MessageTurn, Turn } from '../actor-part.ts';
import type { Quota, Scope } from '../scopes/scope.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';
import { mergeSnapshot, PART_BYTES, readSnapshot, Snapshot } from '../log/snapshot.ts';

export const SNAPSHOT_TABLE: TableOf<'snapshot', StoredPart> = 'snapshot';
const TICK: Millis = 2000; // the timer interval, and the shortest timeout for a part
const WAIT_MAX: Millis = 16_000;
// The timeout for a silent peer, and the delay before a rejected snapshot is fetched again.
const PEER_TIMEOUT_MS: Millis = 30_000;
// How many downloads are tried. A download fails if the peer compacts or erases during it, because
// the parts then do not fit together.
const ATTEMPTS_MAX = 3;
const MERGE_STEP = 400; // the work per turn, in units of one applied operation

/** A snapshot transfer between this host and a peer. */
export interface Transfer {
  readonly peer: string;
  readonly scope: string;
  readonly phase: 'sending' | 'receiving' | 'merging';
  /** The bytes transferred so far. */
  readonly bytes: number;
  /** A counter that increases while the transfer makes progress. */
  readonly steps: number;
}

/**
 * Why a peer's snapshot was rejected, in whole or in part. `who` is the peer, and `what` describes
 * the problem.
 */
export interface SnapshotRejection {
  readonly kind: 'withheld' | 'over-quota' | 'forked';
  readonly scope: string;
  readonly who: string;
  readonly what: string;
}

export interface TransferListener {
  /** The merge of a scope and this peer's snapshot has replaced the scope. */
  onScopeReplaced(peer: string, scope: string, turn: Turn): void;
  /** A transfer no longer keeps the scope from being compacted. */
  released(scope: string, turn: Turn): void;
  /** Reports bytes transferred. */
  carried(peer: string, direction: 'sent' | 'received', bytes: number, turn: Turn): void;
  /** Reports the operations that a fully sent snapshot represents, or that a merge added. */
  counted(peer: string, scope: string, direction: 'sent' | 'received', operations: number): void;
}

interface Upload {
  readonly peer: string;
  readonly scope: string;
  readonly snapshot: Snapshot;
  askedAt: Millis;
  bytes: number;
  steps: number;
  /** Whether the last part has been sent. */
  complete: boolean;
}

interface Download {
  readonly peer: string;
  readonly parts: Uint8Array[];
  readonly attempt: number;
  /**
   * The scope's count of erase operations when the download began. If the count changes, the stored
   * parts may contain erased text.
   */
  readonly erasures: number;
  /** How many parts are in the store. */
  stored: number;
  /**
   * The outstanding request: when it was sent, when the peer last answered, and the retry timeout.
   * Null while the download is paused.
   */
  request: { askedAt: Millis; heardAt: Millis; wait: Millis } | null;
  /** The running merge, once all parts have arrived. */
  merge: {
    readonly steps: Generator<number, void>;
    readonly turn: { at: Turn };
    done: number;
  } | null;
}

interface StoredPart {
  readonly scope: string;
  readonly peer: string;
  readonly part: number;
  readonly bytes: string;
}

export class SnapshotTransfers {
  readonly #timer: string;
  readonly #scopes: ScopeRegistry;
  readonly #quota: Quota;
  readonly #listener: TransferListener;
  /** By peer and scope. */
  readonly #uploads: Map<string, Upload> = new Map();
  /** By scope. A scope has only one download at a time. */
  readonly #downloads: Map<string, Download> = new Map();
  /**
   * By peer and scope, when the last snapshot was rejected or added nothing. `refusal` is null if
   * it only added nothing.
   */
  readonly #unusedSnapshots: Map<
    string,
    { at: Millis; readonly refusal: SnapshotRejection | null }
  > = new Map();
  #ticking = false;

  /** `timer` is the prefix of this object's timer keys. */
  constructor(timer: string, scopes: ScopeRegistry, quota: Quota, listener: TransferListener) {
    this.#timer = timer;
    this.#scopes = scopes;
    this.#quota = quota;
    this.#listener = listener;
  }

  /** Restores a record of `SNAPSHOT_TABLE`. Records must be passed in key order. */
  load(value: Json): void {
    const { scope, peer, part, bytes } = recordValue(SNAPSHOT_TABLE, value);
    const download = this.#downloads.get(scope) ?? this.#begin(peer, scope, 1);
    download.parts.push(fromBase64(bytes) ?? new Uint8Array(0));
    download.stored = part + 1;
  }

  get merging(): boolean {
    return [...this.#downloads.values()].some(({ merge }) => merge !== null);
  }

  list(): readonly Transfer[] {
    const all = [...this.#uploads.values()].map(({ peer, scope, bytes, steps }): Transfer => {
      return { peer, scope, phase: 'sending', bytes, steps };
    });
    for (const [scope, { peer, parts, request, merge }] of this.#downloads) {
      if (request === null) continue;
      const bytes = parts.reduce((sum, { length }) => sum + length, 0);
      all.push({
        peer,
        scope,
        phase: merge === null ? 'receiving' : 'merging',
        bytes,
        steps: parts.length + (merge?.done ?? 0),
      });
    }
    return all;
  }

  refusals(): readonly SnapshotRejection[] {
    return [...this.#unusedSnapshots.values()].flatMap(({ refusal }) => refusal ?? []);
  }

  /** Whether a snapshot of the scope is being fetched or merged. */
  isDownloading(name: string): boolean {
    return (this.#downloads.get(name)?.request ?? null) !== null;
  }

  /** Whether the scope must not be compacted now, because its compacted logs are being read. */
  blocksCompaction(name: string): boolean {
    if ((this.#downloads.get(name)?.merge ?? null) !== null) return true;
    return [...this.#uploads.values()].some(({ scope, complete }) => scope === name && !complete);
  }

  /**
   * Starts or resumes a download, because the peer has compacted operations that this replica
   * lacks.
   */
  request(peer: string, name: string, turn: Turn): void {
    const { now } = turn;
    if (
      this.isDownloading(name) ||
      now - (this.#unusedSnapshots.get(`${peer} ${name}`)?.at ?? -Infinity) < PEER_TIMEOUT_MS
    ) {
      return;
    }
    if (this.#downloads.get(name)?.peer !== peer) this.#discard(name, turn);
    this.#resume(name, this.#downloads.get(name) ?? this.#begin(peer, name, 1), turn);
  }

  /**
   * Called when this host and the peer have the same operations, so that neither needs a snapshot.
   */
  onInSync(peer: string, name: string, turn: Turn): void {
    this.#unusedSnapshots.delete(`${peer} ${name}`);
    if (this.#uploads.delete(`${peer} ${name}`)) this.#listener.released(name, turn);
    const download = this.#downloads.get(name);
    if (download?.peer === peer && download.merge === null) this.#discard(name, turn);
  }

  /**
   * Called when the connection to the peer opens or closes. The next sync can then request a
   * snapshot without delay.
   */
  reconnected(peer: string): void {
    for (const download of this.#downloads.values()) {
      if (download.peer === peer && download.merge === null) download.request = null;
    }
    for (const [key, each] of this.#unusedSnapshots) {
      if (key.startsWith(`${peer} `)) each.at = -Infinity;
    }
  }

  /**
   * Called when the scope changes. If a memory was erased since the download began, the stored
   * parts are deleted, because they may contain its text. A running download continues in RAM only.
   */
  onScopeChanged(name: string, turn: Turn): void {
    const download = this.#downloads.get(name);
    if (download === undefined || download.erasures === this.#erasureCount(name)) return;
    if (download.request === null) {
      this.#discard(name, turn);
    } else if (download.stored > 0) {
      this.#deleteStoredParts(name, download, turn);
      this.#scrub(name, turn);
    }
  }

  /** Answers a peer's request for one part. */
  onPartRequest(
    { scope: name, part }: Data<typeof memory.SnapshotIntent>,
    incoming: MessageTurn,
  ): null {
    const peer = incoming.envelope.source;
    const scope = this.#mayHold(peer, name) ? this.#scopes.get(name)?.scope : undefined;
    if (scope === undefined) return null;
    const key = `${peer} ${name}`;
    let upload = this.#uploads.get(key);
    if (upload === undefined || part === 0) {
      const steps = upload?.steps ?? 0;
      upload = {
        peer,
        scope: name,
        snapshot: new Snapshot(scope),
        askedAt: 0,
        bytes: 0,
        steps,
        complete: false,
      };
      this.#uploads.set(key, upload);
    }
    const { bytes, last } = upload.snapshot.part(part);
    upload.askedAt = incoming.now;
    upload.steps += 1;
    if (bytes.length > 0) upload.bytes = part * PART_BYTES + bytes.length;
    // `of` is the number of parts. It is known only at the last part, so until then claim that
    // exactly one more follows.
    const of = part + (last ? 1 : 2);
    const data = { scope: name, part, of, bytes: base64(bytes) };
    incoming.out.send({ contract: memory.SnapshotEvent, data, audience: peer, subject: name });
    this.#listener.carried(peer, 'sent', bytes.length, incoming);
    const completes = last && !upload.complete;
    upload.complete = last;
    if (completes) {
      const operations = scope.logs.reduce((sum, { base }) => sum + base, 0);
      this.#listener.counted(peer, name, 'sent', operations);
      this.#listener.released(name, incoming);
    }
    this.#ensureTimer(incoming);
    return null;
  }

  /** Handles a received part, and then requests the next one or starts the merge. */
  onPart(
    { scope: name, part, of, bytes }: Data<typeof memory.SnapshotEvent>,
    incoming: MessageTurn,
  ): null {
    const { envelope, now, out } = incoming;
    const peer = envelope.source;
    const download = this.#downloads.get(name);
    const piece = fromBase64(bytes);
    if (download?.peer !== peer || download.request === null || download.merge !== null) {
      return null;
    }
    if (part !== download.parts.length || piece === null || !this.#mayHold(peer, name)) return null;
    if (part * PART_BYTES > this.#bytesMax(name)) {
      this.#discard(name, incoming);
      const what = `holds more than the ${this.#bytesMax(name)} bytes that the quota allows for this scope: raise config.quota`;
      this.#recordUnusedSnapshot(peer, name, now, { kind: 'over-quota', what });
      return null;
    }
    this.#listener.carried(peer, 'received', piece.length, incoming);
    download.parts.push(piece);
    download.request.heardAt = now;
    download.request.wait = Math.max(TICK, download.request.wait / 2);
    if (download.parts.length >= of) {
      const turn = { at: incoming };
      download.merge = { steps: this.#merge(name, download, turn), turn, done: 0 };
      out.timer(`${this.#timer}/merge/${name}`, now);
      return null;
    }
    // Store the part for resuming, unless there is a gap before it or a memory has been erased
    // since the download began.
    if (download.stored === part && download.erasures === this.#erasureCount(name)) {
      out.put(SNAPSHOT_TABLE, partKey(name, part), {
        scope: name,
        peer,
        part,
        bytes,
      } satisfies StoredPart);
      download.stored += 1;
    }
    this.#requestPart(name, download, incoming);
    return null;
  }

  /**
   * Continues a merge, or handles the periodic timer: drops idle uploads, and retries or pauses
   * unanswered downloads.
   */
  timer(key: string, turn: Turn): void {
    if (key !== this.#timer) {
      return this.#continueMerge(key.slice(`${this.#timer}/merge/`.length), key, turn);
    }
    this.#ticking = false;
    const { now } = turn;
    for (const [each, { scope, askedAt }] of this.#uploads) {
      if (now - askedAt < PEER_TIMEOUT_MS) continue;
      this.#uploads.delete(each);
      this.#listener.released(scope, turn);
    }
    for (const [name, download] of this.#downloads) {
      const { request, merge } = download;
      if (request === null) continue;
      // During the merge, request a part beyond the end as a keep-alive, so that the peer knows
      // that this host is still working.
      if (merge !== null) {
        this.#requestPart(name, download, turn);
      } else if (now - request.heardAt >= 2 * PEER_TIMEOUT_MS) {
        download.request = null;
      } else if (now - request.askedAt >= request.wait) {
        request.wait = Math.min(WAIT_MAX, request.wait * 2);
        this.#requestPart(name, download, turn);
      }
    }
    if (this.list().length > 0) this.#ensureTimer(turn);
  }

  #ensureTimer({ now, out }: Turn): void {
    if (!this.#ticking) out.timer(this.#timer, now + TICK);
    this.#ticking = true;
  }

  #begin(peer: string, name: string, attempt: number): Download {
    const erasures = this.#erasureCount(name);
    const download = { peer, parts: [], attempt, erasures, stored: 0, request: null, merge: null };
    this.#downloads.set(name, download);
    return download;
  }

  #resume(name: string, download: Download, turn: Turn): void {
    download.request = { askedAt: turn.now, heardAt: turn.now, wait: TICK };
    this.#requestPart(name, download, turn);
    this.#ensureTimer(turn);
  }

  #requestPart(name: string, { peer, parts, request }: Download, { now, out }: Turn): void {
    request!.askedAt = now;
    out.send({
      contract: memory.SnapshotIntent,
      data: { scope: name, part: parts.length },
      audience: peer,
      subject: name,
    });
  }

  #continueMerge(name: string, key: string, turn: Turn): void {
    const merge = this.#downloads.get(name)?.merge ?? null;
    if (merge === null) return;
    merge.turn.at = turn;
    merge.done += 1;
    for (let left = MERGE_STEP; left > 0;) {
      const { done, value } = merge.steps.next();
      if (done === true) return this.#listener.released(name, turn);
      left -= value;
    }
    turn.out.timer(key, turn.now + 1);
  }

  /**
   * Merges a complete download and yields the cost of each step. `turn.at` is the turn in which the
   * current step runs.
   */
  *#merge(name: string, download: Download, turn: { readonly at: Turn }): Generator<number, void> {
    const { peer, parts, attempt } = download;
    const currentScope = this.#scopes.get(name)!.scope;
    const compactedLogs = yield* readSnapshot(parts, currentScope);
    if (compactedLogs === null) {
      this.#discard(name, turn.at);
      if (attempt < ATTEMPTS_MAX) {
        this.#resume(name, this.#begin(peer, name, attempt + 1), turn.at);
      } else {
        this.#recordUnusedSnapshot(peer, name, turn.at.now, {
          kind: 'withheld',
          what: 'sent a damaged snapshot',
        });
      }
      return;
    }
    const next = this.#scopes.createNextGeneration(name);
    const put = (key: string, value: string | null): void => turn.at.out.put('log', key, value);
    const { outcome, forked, erased } = yield* mergeSnapshot(
      compactedLogs,
      currentScope,
      next.scope,
      turn.at.now,
      () => next.logs.save(put, 1),
    );
    if (outcome === 'forged') {
      this.#recordUnusedSnapshot(peer, name, turn.at.now, {
        kind: 'withheld',
        what: 'sent a snapshot that contradicts what its authors signed',
      });
    } else if (forked.length > 0) {
      const what = `compacted another history of ${forked.length} of the logs than this replica holds: they cannot be merged`;
      this.#recordUnusedSnapshot(peer, name, turn.at.now, { kind: 'forked', what });
    } else if (outcome === 'unchanged') {
      this.#recordUnusedSnapshot(peer, name, turn.at.now, null);
    } else {
      this.#unusedSnapshots.delete(`${peer} ${name}`);
    }
    if (outcome !== 'merged') {
      for (const _ of next.logs.dropAll((key) => put(key, null))) yield 2;
      return this.#discard(name, turn.at);
    }
    const before = this.#scopes.replace(name, next, turn.at);
    this.#listener.counted(
      peer,
      name,
      'received',
      operationsIn(next.scope) - operationsIn(currentScope),
    );
    this.#listener.onScopeReplaced(peer, name, turn.at);
    this.#deleteStoredParts(name, download, turn.at);
    // Scrub now as well as below, in case the host stops before the cleanup ends.
    if (erased) this.#scrub(name, turn.at);
    for (const _ of this.#scopes.cleanUpReplaced(before, (table, key, value) =>
      turn.at.out.put(table, key, value),
    )) {
      yield 2;
    }
    if (erased) {
      // Wait until the erased memories' entries are gone too.
      while (next.hasStaleEntries) yield MERGE_STEP;
      this.#scrub(name, turn.at);
    }
    this.#downloads.delete(name);
  }

  #recordUnusedSnapshot(
    peer: string,
    scope: string,
    at: Millis,
    why: Pick<SnapshotRejection, 'kind' | 'what'> | null,
  ): void {
    this.#unusedSnapshots.set(`${peer} ${scope}`, {
      at,
      refusal: why === null ? null : { ...why, scope, who: peer },
    });
  }

  /**
   * Ends a download and deletes its stored parts, which may contain text that has since been
   * erased.
   */
  #discard(name: string, turn: Turn): void {
    const download = this.#downloads.get(name);
    if (download !== undefined && download.stored > 0) {
      this.#deleteStoredParts(name, download, turn);
      this.#scrub(name, turn);
    }
    this.#downloads.delete(name);
  }

  #deleteStoredParts(name: string, download: Download, { out }: Turn): void {
    for (let part = 0; part < download.stored; part++) {
      out.put(SNAPSHOT_TABLE, partKey(name, part), null);
    }
    download.stored = 0;
  }

  /**
   * Asks for deleted records to be scrubbed from the database files, by writing a record to
   * `ERASED_TABLE`.
   */
  #scrub(name: string, { out }: Turn): void {
    out.put(memory.ERASED_TABLE, hex(this.#scopes.get(name)!.scope.hash.subarray(0, 8)), name);
  }

  #erasureCount(name: string): number {
    return this.#scopes.get(name)?.scope.erasures ?? 0;
  }

  #mayHold(peer: string, name: string): boolean {
    return mayHold(peer, name, this.#scopes.settings(name)) === 'yes';
  }

  /**
   * Returns the maximum size of a snapshot, from the quota per author and the number of authors. A
   * compacted operation takes up to 32 bytes more than the original. The total is doubled because
   * an author may exceed its quota in order to erase.
   */
  #bytesMax(name: string): number {
    const { replicas, authors = [], members, former } = this.#scopes.settings(name);
    const writers = 1 + replicas.length + authors.length + (members?.length ?? 0) + former.length;
    return 2 * writers * (this.#quota.bytes + 32 * this.#quota.operations);
  }
}

function operationsIn({ logs }: Scope): number {
  return logs.reduce((sum, { length }) => sum + length, 0);
}

function partKey(name: string, part: number): string {
  return `${name} ${part.toString(16).padStart(8, '0')}`;
}
