/**
 * One replica of a memory scope: its signed operation logs, and the state that results from folding
 * (applying) them. The same set of operations gives the same state on every replica, whatever their
 * order and batching.
 *
 * An author is a signing key. It starts a new log, with a new epoch, each time it opens the scope.
 * Logs arrive as segments, which are signed ranges of operations. An operation changes fields of
 * one record (a memory), and each change is an item that is live until it is superseded. An erased
 * operation is "stripped": its payload is replaced by a hash. `terms` is the scope's definition,
 * such as its fields. A sketch is a compact set summary from which two replicas can compute their
 * differences.
 *
 * Invalid input is rejected with a result value instead of an exception. An operation with a future
 * timestamp is held back, with the rest of its log, until its time comes. If an author signed two
 * histories of a log (a fork), the log is frozen where they diverge, and its later operations are
 * ignored.
 *
 * This class has no timers, storage or transport. `reconcile.ts` encodes the logs for sending, and
 * `log-storage.ts` for storage.
 */
import { assert, equalBytes, hex } from '../../../../core/kernel/index.ts';
import type { Crypto } from '../../../../core/protocol/index.ts';
import type { HybridClock } from '../../../../core/structures/index.ts';
import { RibltSketch } from '../../../../core/structures/riblt.ts';
import { DOTS_PER_LOG, makeDot, type LocalDot } from '../log/live-record.ts';
import { Fold, mixHash } from '../log/fold.ts';
import { checkFork, claimedFork, proveFork } from '../log/fork-proof.ts';
import { GroupKeys } from '../sharing/group-keys.ts';
import {
  initialChain,
  Log,
  type LogRefusal,
  type Segment,
  segmentOffsets,
  logTag,
  type Usage,
  addUsage,
} from '../log/log.ts';
import { type LogName, OperationReader } from '../log/operation.ts';
import { scopeHash, type ScopeTerms, termsProblem } from './scope-terms.ts';
import {
  type CustomFold,
  EVERY_FIELD,
  liveItems,
  type RecordView,
  buildRecordView,
} from '../log/record-view.ts';

export const LOGS_MAX = 1_000_000; // enough for 30,000 agents that restart daily for a month
// Rejected logs that are remembered, so that a peer cannot exhaust RAM by inventing authors.
const DECLINED_MAX = 4096;
// Operations applied per step in stepwise mode: about half a millisecond.
const OPERATIONS_PER_STEP = 128;
// A sketch of this size decodes about 5,900 differing logs. A larger one would save nothing over a
// plain list of all logs.
const CELLS = 8192;

/** An operation's id, which is the same on every replica. */
export interface Dot extends LogName {
  readonly sequence: number;
}

export interface ScopeOptions {
  readonly crypto: Crypto;
  /** The host's clock, shared by all its scopes. */
  readonly clock: HybridClock;
  /**
   * Salts the sketches' digests. It must be the same on all replicas and otherwise secret, because
   * the digests are not cryptographic.
   */
  readonly salt: readonly [number, number];
  /** Custom merge functions, by the name that a field's kind gives. */
  readonly folds?: ReadonlyMap<string, CustomFold>;
  /**
   * The size of the set-reconciliation sketches that replicas compare. Use 1 for a scope without
   * replicas.
   */
  readonly cells?: number;
  /**
   * Returns how many operations of a log are valid, which is limited for a former member. By
   * default all are.
   */
  readonly limit?: (name: LogName) => number;
  /**
   * The group keys of an encrypted scope. Without them, the scope can be replicated but not read.
   */
  readonly keys?: GroupKeys;
  /**
   * The limit per author, across all its epochs. It must be the same on every replica. Unlimited by
   * default.
   */
  readonly quota?: Quota;
  /**
   * If true, large amounts of work are left for calls to `refold` and `release`. By default they
   * are done at once.
   */
  readonly stepwise?: boolean;
  /**
   * Random bits, new each time the scope is opened. They go into new epochs, so that two copies of
   * one replica do not write to the same log.
   */
  readonly epochSeed?: number | undefined;
  /** Whether to accept a new log from this author. By default all authors are accepted. */
  readonly admits?: (name: LogName) => boolean;
}

export interface Quota {
  readonly operations: number;
  readonly bytes: number;
}
const NO_QUOTA: Quota = { operations: Infinity, bytes: Infinity };
const LOG_BYTES = 4096; // the RAM that an empty log takes
// Peers accept this multiple of the quota, so that an author at its limit can still erase and
// delete.
const QUOTA_HEADROOM = 1.25;

export type TakeResult =
  | { readonly ok: true; readonly added: number; readonly forked: boolean }
  | { readonly ok: false; readonly reason: LogRefusal | 'not-admitted'; readonly log: LogName };

/** Operations that were received but have not been applied yet. */
export interface HeldOperations {
  readonly log: LogName;
  readonly count: number;
  /**
   * `early` means that the timestamp is in the future, or that the operation waits for the next
   * step. `withheld` means that a payload is missing although no authorized erasure covers it.
   */
  readonly reason: 'early' | 'withheld';
}

export type OpenedScope =
  | { readonly ok: true; readonly scope: Scope }
  | { readonly ok: false; readonly reason: 'terms'; readonly message: string };

export function openScope(terms: ScopeTerms, options: ScopeOptions): OpenedScope {
  const message = termsProblem(terms);
  return message === null
    ? { ok: true, scope: new Scope(terms, options) }
    : { ok: false, reason: 'terms', message };
}

export class Scope {
  readonly terms: ScopeTerms;
  readonly hash: Uint8Array;
  readonly logs: Log[] = [];
  readonly fold: Fold;
  /** A sketch of the logs' heads (their latest signed hashes), which a sync compares. */
  readonly heads: RibltSketch;
  /** By log, the proof of its earliest known fork. */
  readonly forks: Map<Log, Uint8Array> = new Map();
  readonly options: ScopeOptions;
  /** Null if the scope is not encrypted. */
  readonly keys: GroupKeys | null;
  /** Logs with data to store. `ScopeLogs` removes them as it saves. */
  readonly changed: Set<Log> = new Set();
  /** Rejected logs, by tag, with the reason. */
  readonly declined: Map<
    string,
    { readonly log: LogName; readonly reason: 'quota' | 'not-admitted' }
  > = new Map();
  /** How many erase operations were received or written since the scope was loaded. */
  erasures = 0;
  readonly #erasers: ReadonlySet<string>;
  readonly #logsByName: Map<string, Log> = new Map();
  readonly #logsByLowId: Map<number, Log[]> = new Map();
  readonly #waiting: Map<Log, HeldOperations['reason']> = new Map();
  /** Quota usage by author, across all its logs. */
  readonly #usage: Map<string, Usage> = new Map();
  readonly #operation = new OperationReader();
  #refoldSteps: Generator<void, void> | null = null;
  /** Whether the last step ran out of budget before all operations were applied. */
  #hasUnapplied = false;

  constructor(terms: ScopeTerms, options: ScopeOptions) {
    this.terms = terms;
    this.options = options;
    this.keys = terms.sealed === true ? (options.keys ?? new GroupKeys(options.crypto)) : null;
    this.hash = scopeHash(terms, options.crypto);
    this.#erasers = new Set((terms.erasers ?? []).map(hex));
    const mayErase = (author: Uint8Array, target: Uint8Array): boolean =>
      this.mayErase(author, target);
    this.fold = new Fold(
      { logs: this.logs, mayErase, salt: options.salt, cells: options.cells ?? CELLS },
      this.logs,
    );
    this.heads = new RibltSketch(options.cells ?? CELLS);
  }

  /**
   * Reads a record. Returns null if it is deleted or has no live items. `wanted` is a bit mask of
   * the fields to read.
   */
  read(record: LocalDot, wanted: number = EVERY_FIELD): RecordView | null {
    const live = this.fold.record(record);
    return live === null
      ? null
      : buildRecordView(
          liveItems(live, this.logs, wanted),
          this.terms,
          this.options.folds ?? new Map(),
        );
  }

  mayErase(author: Uint8Array, target: Uint8Array): boolean {
    return (
      this.terms.erasers === undefined ||
      equalBytes(author, target) ||
      this.#erasers.has(hex(author))
    );
  }

  toGlobalDot(local: LocalDot): Dot {
    return { ...this.logs[Math.floor(local / DOTS_PER_LOG)]!.name, sequence: local % DOTS_PER_LOG };
  }

  /**
   * Converts an operation id to this replica's numeric form, or returns null if the log is unknown.
   */
  toLocalDot({ author, epoch, sequence }: Dot): LocalDot | null {
    const log = this.log({ author, epoch });
    return log === null ? null : makeDot(log.index, sequence);
  }

  log(name: LogName): Log | null {
    return this.#logsByName.get(logKey(name)) ?? null;
  }

  /** Finds a log by its tag: the 16 hexadecimal digits with which memory ids begin. */
  logByTag(tag: string): Log | null {
    return (
      this.logsTagged(Number.parseInt(tag.slice(0, 8), 16) | 0).find((log) => log.tag === tag) ??
      null
    );
  }

  /**
   * Returns the logs whose eight-byte id starts with these four bytes. There is rarely more than
   * one.
   */
  logsTagged(low: number): readonly Log[] {
    return this.#logsByLowId.get(low) ?? [];
  }

  held(): readonly HeldOperations[] {
    return [...this.#waiting].map(([log, reason]) => ({
      log: log.name,
      count: log.foldable - log.folded,
      reason,
    }));
  }

  /** Returns the logs with operations that are future-dated or wait for the next step. */
  early(): readonly Log[] {
    if (this.#waiting.size === 0) return [];
    return [...this.#waiting].flatMap(([log, reason]) =>
      reason === 'early' && log.folded < log.foldable ? [log] : [],
    );
  }

  /**
   * Verifies and applies a segment atomically. Operations that the replica already has are compared
   * with its own, and a mismatch is a fork, which freezes the log. `stored` means that the segment
   * comes from trusted storage, which skips the admission and quota checks.
   */
  take(segment: Segment, now: number, stored = false): TakeResult {
    const known = this.log(segment.name);
    const maxOperations = stored ? Infinity : this.#step;
    const refused = (reason: LogRefusal | 'not-admitted'): TakeResult => ({
      ok: false,
      reason,
      log: segment.name,
    });
    if (known === null) {
      const { admits = () => true } = this.options;
      if (this.logs.length >= LOGS_MAX) return refused('full');
      if (!stored && !admits(segment.name)) return this.#decline(segment.name, 'not-admitted');
    }
    const log = known ?? this.#createLog(segment.name);
    if (segment.from > log.length) return refused('gap');
    if (segment.from < log.base) {
      return this.#takeAfterCompaction(segment, log, now, stored) ?? refused('bytes');
    }
    const overlap = Math.min(segment.count, log.length - segment.from);
    if (overlap > 0) {
      const forkAt = this.#findDivergence(log, segment, overlap);
      if (forkAt === 'bytes') return refused('bytes');
      if (forkAt !== null) {
        return this.#handleFork(log, segment, forkAt, now) ?? refused('signature');
      }
      if (overlap === segment.count) {
        this.#applyWaiting(now, maxOperations);
        return { ok: true, added: 0, forked: false };
      }
    }
    if (!stored && this.isOverQuota(log, QUOTA_HEADROOM)) {
      return this.#decline(segment.name, 'quota');
    }
    const appended = log.append(segment, overlap);
    if ('refused' in appended) {
      this.#applyWaiting(now, maxOperations); // the overlap may have supplied missing payloads
      return refused(appended.refused);
    }
    this.declined.delete(log.tag);
    addUsage(log.usage, segment.count - overlap, segment.bytes.length);
    if (known === null) this.#addLog(log);
    // Give each log that the segment mentions for the first time its reference number in this log.
    for (const name of appended.names) {
      // A 33-byte reference to an unknown log allocates about 4 kB, so it is charged to the
      // author's quota.
      if (this.log(name) === null) log.usage.invented += 1;
      const { index } = this.ensure(name);
      const number = log.logs.push(index) - 1;
      if (!log.numbers.has(index)) log.numbers.set(index, number);
    }
    for (const sequence of appended.erases) this.#markEraseTargets(log, sequence);
    this.erasures += appended.erases.length;
    this.updateHead(log);
    this.#waiting.set(log, 'early');
    this.#applyWaiting(now, maxOperations);
    return { ok: true, added: segment.count - overlap, forked: false };
  }

  /** Whether the log's author has used its quota, multiplied by `factor`. */
  isOverQuota({ usage }: Log, factor = 1): boolean {
    const { quota = NO_QUOTA } = this.options;
    const bytes = usage.bytes + usage.invented * LOG_BYTES;
    return usage.operations >= quota.operations * factor || bytes >= quota.bytes * factor;
  }

  #decline(log: LogName, reason: 'quota' | 'not-admitted'): TakeResult {
    const tag = logTag(initialChain(log, this.hash, this.options.crypto));
    if (this.declined.size < DECLINED_MAX) this.declined.set(tag, { log, reason });
    return { ok: false, reason, log };
  }

  /**
   * Applies the part of a segment that lies after the log's compaction point, and ignores the rest.
   * Returns null if it is malformed.
   */
  #takeAfterCompaction(
    segment: Segment,
    log: Log,
    now: number,
    stored: boolean,
  ): TakeResult | null {
    const compactedCount = log.base - segment.from;
    if (compactedCount >= segment.count) return { ok: true, added: 0, forked: false };
    // Only the offsets are needed, so the preceding timestamp is a placeholder that passes
    // validation.
    const offsets = segmentOffsets(segment, { ms: 0, count: -1 }, compactedCount);
    if (offsets === null) return null;
    const { count, bytes } = segment;
    return this.take(
      {
        ...segment,
        from: log.base,
        count: count - compactedCount,
        bytes: bytes.subarray(offsets.at(-1)),
      },
      now,
      stored,
    );
  }

  /**
   * Asks `options.limit` again how many operations of each log are valid, after a change of
   * membership. Takes O(logs) time, and starts a refold (a rebuild of the state) if an applied
   * operation became invalid.
   */
  relimit(now: number): void {
    let hasInvalidated = false;
    for (const log of this.logs) {
      log.limit = Math.max(log.base, this.options.limit?.(log.name) ?? Infinity);
      hasInvalidated ||= log.folded > log.foldable;
      this.#waiting.set(log, 'early');
    }
    if (hasInvalidated) this.startRefold();
    this.#applyWaiting(now);
  }

  /**
   * Whether the state is incomplete or includes invalid operations, so that `release` or `refold`
   * has more to do.
   */
  get refolding(): boolean {
    return this.#refoldSteps !== null || this.#hasUnapplied;
  }

  /**
   * Continues a refold for this many operations or records. Returns false if none was in progress.
   */
  refold(steps: number): boolean {
    if (this.#refoldSteps === null) return false;
    for (let left = steps; left > 0 && this.#refoldSteps !== null; left--) {
      if (this.#refoldSteps.next().done === true) this.#refoldSteps = null;
    }
    return true;
  }

  /** Starts a refold, which rebuilds the state from the beginning of every log. */
  startRefold(): void {
    this.#refoldSteps = this.fold.refold();
    // This queues no record. It only sets the backlog's recovery mark, so that all entries are
    // derived again if the host crashes during the refold.
    this.fold.backlog?.enqueueAll([]);
    if (this.options.stepwise !== true) this.refold(Infinity);
  }

  /**
   * Verifies a fork proof and freezes the log. Returns false if the proof is invalid or adds
   * nothing new.
   */
  takeFork(proof: Uint8Array, now: number): boolean {
    const claimed = claimedFork(proof);
    const known = this.log(claimed.name);
    // Ignore the proof if the log is already frozen at or before that point.
    if (
      known !== null &&
      known.frozenAt !== null &&
      known.frozenAt <= Math.max(claimed.at, known.agreedLength)
    ) {
      return false;
    }
    const fork = checkFork(proof, this.hash, this.options.crypto);
    if (
      fork === null ||
      (this.log(fork.name) === null && this.options.admits?.(fork.name) === false)
    ) {
      return false;
    }
    this.#freeze(this.ensure(fork.name), fork.at, proof);
    this.#applyWaiting(now);
    return true;
  }

  /** Applies held operations whose time has come. */
  release(now: number): void {
    this.#applyWaiting(now, this.#step);
  }

  get #step(): number {
    return this.options.stepwise === true ? OPERATIONS_PER_STEP : Infinity;
  }

  /**
   * Returns the log with this name, creating an empty one if needed. Use it only for local or
   * verified names.
   */
  ensure(name: LogName): Log {
    const known = this.log(name);
    if (known !== null) return known;
    const log = this.#createLog(name);
    this.#addLog(log);
    return log;
  }

  #createLog(name: LogName): Log {
    const log = new Log(
      name,
      this.logs.length,
      this.hash,
      this.options.crypto,
      this.changed,
      this.keys,
    );
    const author = hex(name.author);
    log.usage = this.#usage.get(author) ?? log.usage;
    this.#usage.set(author, log.usage);
    return log;
  }

  /**
   * Replaces the log's element in the sketch of heads. An element has two halves: `headLow` is the
   * first half of the log's id, and `headHigh` is a salted hash of the chain value at its signed
   * length. An empty log has no element.
   */
  updateHead(log: Log): void {
    if (log.headKnown) this.heads.remove(log.headLow, log.headHigh);
    const { salt } = this.options;
    const signed = log.signed;
    const frozen = log.frozenAt !== null && signed >= log.frozenAt;
    log.headKnown = signed > 0 || log.frozenAt !== null;
    if (!log.headKnown) return;
    // A frozen log is identified by its fork position alone, so that replicas with different
    // branches compare as equal.
    const headValue = frozen ? ~log.frozenAt! : signed === 0 ? 0 : log.highAt(signed - 1);
    log.headLow = log.low;
    log.headHigh = mixHash(
      headValue ^ salt[0],
      mixHash(signed === 0 || frozen ? log.high : log.lowAt(signed - 1), salt[1]),
    );
    if (!frozen && log.frozenAt !== null) log.headHigh = mixHash(log.headHigh, ~log.frozenAt);
    this.heads.add(log.headLow, log.headHigh);
  }

  #addLog(log: Log): void {
    assert(log.index === this.logs.length, 'a log is kept under the number that it was made with');
    log.limit = this.options.limit?.(log.name) ?? Infinity;
    this.logs.push(log);
    this.#logsByName.set(logKey(log.name), log);
    const tagged = this.#logsByLowId.get(log.low);
    if (tagged === undefined) this.#logsByLowId.set(log.low, [log]);
    else tagged.push(log);
  }

  /**
   * Marks an erase operation's targets as `erasing` as soon as it arrives, before it is applied.
   * Without that mark, a stripped target counts as `withheld` and blocks its log. An erase
   * operation further on in the same log would then never be applied.
   */
  #markEraseTargets(log: Log, sequence: number): void {
    const operation = this.#operation;
    log.read(sequence, operation);
    const markTarget = (target: Log, at: number): void => {
      // A revoked author can erase only its own operations.
      const isAuthorized = sequence < log.limit || equalBytes(log.name.author, target.name.author);
      if (isAuthorized && this.mayErase(log.name.author, target.name.author)) {
        target.erasing.add(at);
      }
    };
    if (operation.creationMask !== 0) {
      markTarget(this.logs[log.logs[operation.recordLog]!]!, operation.recordSeq);
    }
    for (let i = 0; i < operation.supersedes.length; i += 3) {
      markTarget(this.logs[log.logs[operation.supersedes[i]!]!]!, operation.supersedes[i + 1]!);
    }
  }

  /**
   * Applies up to `maxOperations` waiting operations. It repeats while there is progress, because
   * an erase in one log may unblock another.
   */
  #applyWaiting(now: number, maxOperations = Infinity): void {
    let left = maxOperations;
    for (let progressed = true; progressed && left > 0;) {
      progressed = false;
      for (const log of this.#waiting.keys()) {
        const before = log.folded;
        const reason = this.#advance(log, now, left);
        left -= log.folded - before;
        progressed ||= log.folded > before;
        if (reason === null) this.#waiting.delete(log);
        else this.#waiting.set(log, reason);
      }
    }
    this.#hasUnapplied = left <= 0 && this.early().length > 0;
  }

  /**
   * Applies up to `maxOperations` operations of a log. Returns why it stopped, or null if none
   * remain.
   */
  #advance(log: Log, now: number, maxOperations: number): HeldOperations['reason'] | null {
    const { clock } = this.options;
    const end = log.foldable;
    // `clock.receive` returns 0 unless the timestamp is too far in the future. A log's timestamps
    // increase, so if the last one is due, all are.
    const areAllDue = log.folded < end && clock.receive(log.stamp(end - 1), now) === 0;
    for (const until = log.folded + maxOperations; log.folded < end;) {
      const sequence = log.folded;
      if (sequence >= until) return 'early';
      if (!areAllDue && clock.receive(log.stamp(sequence), now) > 0) return 'early';
      if (log.stripped.has(sequence) && !log.erasing.has(sequence)) return 'withheld';
      this.fold.applyNext(log);
    }
    return null;
  }

  /**
   * Returns the first sequence number at which the segment and the log differ, null if they agree,
   * or `bytes` if the segment is malformed. Also restores missing payloads from the segment.
   */
  #findDivergence(log: Log, segment: Segment, overlap: number): number | 'bytes' | null {
    const own = log.bytes.subarray(
      log.startOffset(segment.from),
      log.startOffset(segment.from + overlap),
    );
    if (segment.stripped.length === 0 && equalBytes(own, segment.bytes.subarray(0, own.length))) {
      if (
        ![...log.stripped].some((each) => each >= segment.from && each < segment.from + overlap)
      ) {
        return null;
      }
    }
    const offsets = segmentOffsets(segment, log.stamp(segment.from - 1), overlap);
    if (offsets === null) return 'bytes';
    const stripped = new Set(segment.stripped);
    const operation = this.#operation;
    for (let i = 0; i < overlap; i++) {
      const sequence = segment.from + i;
      log.read(sequence, operation);
      const header = operation.payload - operation.start;
      const theirs = segment.bytes.subarray(offsets[i], offsets[i + 1]);
      const ours = log.bytes.subarray(operation.start, operation.payload);
      if (!equalBytes(ours, theirs.subarray(0, header))) return sequence;
      const payload = theirs.subarray(header);
      const hash = stripped.has(sequence) ? payload : this.options.crypto.hash(payload);
      if (!equalBytes(hash, log.payloadHash(sequence))) return sequence;
      if (!stripped.has(sequence) && !log.erasing.has(sequence)) {
        log.restorePayload(sequence, payload);
      }
    }
    return null;
  }

  #handleFork(log: Log, segment: Segment, at: number, now: number): TakeResult | null {
    const proof = proveFork(log, segment, at, this.options.crypto);
    if (proof === null) return null;
    this.#freeze(log, at, proof);
    this.#applyWaiting(now);
    return { ok: true, added: 0, forked: true };
  }

  #freeze(log: Log, forkAt: number, proof: Uint8Array): void {
    const at = Math.max(forkAt, log.agreedLength);
    if (log.frozenAt !== null && log.frozenAt <= at) return;
    log.frozenAt = at;
    this.forks.set(log, proof);
    this.changed.add(log);
    this.updateHead(log);
    if (log.folded > at) this.startRefold();
  }
}

export function logKey({ author, epoch }: LogName): string {
  return `${hex(author)}/${epoch}`;
}
