/**
 * Folds (applies) the operations of a memory scope into its state.
 *
 * The state is a set of records, one per memory, each with its live items. An item is one field
 * change of an operation, and is live until another valid operation supersedes it. A set of one
 * operation's items is a 32-bit mask. A `LocalDot` (log index times `DOTS_PER_LOG`, plus sequence
 * number) identifies an operation, or the record that it created.
 *
 * Only causality decides what is live. Timestamps matter only when concurrent values are read.
 * Operations of different logs may arrive in any order.
 *
 * A record:
 * - `live` is a flat list of dot and mask pairs. To save RAM, a record that never changed is stored
 *   as just its mask, a number.
 * - `early` has the masks of operations that were superseded before they arrived.
 * - `bare` lists operations that have no live items but supersede others, so that an erasure can
 *   find those others.
 * - `low` and `high` are its 64-bit digest. All digests are kept in a set-reconciliation sketch, so
 *   that two replicas can find their differences even if they compacted their logs differently.
 *
 * An operation:
 * - `recordLog` and `recordSeq` name the operation that created its record. `creationMask` has the
 *   items of that one which it supersedes.
 * - `supersedes` has the other items that it supersedes, as flat triples: log number (an index into
 *   `log.logs`), sequence and mask.
 *
 * A log:
 * - `base` is its compaction point. Of the earlier operations, only those in `kept` remain. They
 *   are called rows.
 * - `folded` counts its applied operations, and `foldable` its valid ones.
 * - `records` has the records created from `base` up to `folded`, and `early` has the log's other
 *   records.
 */
import { LargeMap } from '../../../../core/structures/large-map.ts';
import { RibltSketch } from '../../../../core/structures/riblt.ts';
import type { Backlog } from '../entries/backlog.ts';
import type { Log } from './log.ts';
import { KINDS, OperationReader } from './operation.ts';
import {
  type LocalDot,
  DOTS_PER_LOG,
  makeDot,
  LiveRecord,
  type KeptRecord,
  type FoldedLog,
} from './live-record.ts';
const ALL = 0xffff_ffff;
const eraseTarget = new OperationReader();

export interface FoldRules {
  readonly logs: readonly Log[];
  /** Whether the key `author` may erase operations signed by the key `target`. */
  readonly mayErase: (author: Uint8Array, target: Uint8Array) => boolean;
  /** Salts the records' digests. */
  readonly salt: readonly [number, number];
  /** The size of the sketch. */
  readonly cells: number;
}

export class Fold {
  sketch: RibltSketch;
  /**
   * Notified of every changed record, so that its entry is derived again. Null if no entries are
   * derived.
   */
  backlog: Backlog | null = null;
  readonly #rules: FoldRules;
  /** The folded state of each log, by log index. */
  readonly #folded: FoldedLog[];
  readonly #operation = new OperationReader();
  #isSketching = true;

  /**
   * The state is written to `folded`, one element for each log. Normally those elements are the
   * logs themselves. `refold` passes a separate array, so that it can build a new state while the
   * old one is in use.
   */
  constructor(rules: FoldRules, folded: FoldedLog[]) {
    this.#rules = rules;
    this.#folded = folded;
    this.sketch = new RibltSketch(rules.cells);
  }

  /**
   * Resets the state to what the logs' compacted prefixes contain. All later operations must then
   * be folded again.
   */
  clear(): void {
    this.sketch = new RibltSketch(this.#rules.cells);
    this.backlog?.enqueueAll(this.records());
    for (const log of this.#rules.logs) {
      Object.assign(log, { folded: log.base, records: [], early: new Map() });
    }
    const compactedRecords = new LargeMap<LocalDot, true>();
    for (const log of this.#rules.logs) {
      for (const record of this.#restoreCompacted(log)) compactedRecords.set(record, true);
    }
    for (const log of this.#rules.logs) {
      for (const sequence of log.kept) this.#applyCompactedSupersessions(log, sequence);
    }
    for (const record of compactedRecords.keys()) this.#commitRecord(record, this.record(record)!);
  }

  /**
   * Rebuilds the state incrementally and swaps it in at the end. The old state stays readable and
   * writable meanwhile. This is needed when operations that were already applied become invalid,
   * because their author was revoked or signed two histories of a log.
   */
  *refold(): Generator<void, void> {
    const { logs } = this.#rules;
    const next = new Fold(this.#rules, []);
    const compactedRecords = new LargeMap<LocalDot, true>();
    for (const log of logs) {
      for (const record of next.#restoreCompacted(log)) yield compactedRecords.set(record, true);
    }
    for (const log of logs) {
      for (const sequence of log.kept) yield next.#applyCompactedSupersessions(log, sequence);
    }
    for (const record of compactedRecords.keys()) {
      yield next.#commitRecord(record, next.record(record)!);
    }
    yield* next.#catchUp();
    const changed = new LargeMap<LocalDot, true>();
    for (const fold of [this, next]) {
      for (const dot of fold.records()) {
        if (!haveSameDigest(this.record(dot), next.record(dot))) changed.set(dot, true);
        yield;
      }
    }
    yield* next.#catchUp(); // operations that arrived in the meantime
    for (const log of logs) Object.assign(log, next.#stateFor(log.index));
    this.sketch = next.sketch;
    this.backlog?.enqueueAll(changed.keys());
  }

  /**
   * Folds operations into this new state until it has every valid operation that the old state has
   * applied.
   */
  *#catchUp(): Generator<void, void> {
    // Repeat until a whole pass finds nothing new, because operations arrive between steps.
    for (let more = true; more;) {
      more = false;
      for (const log of this.#rules.logs) {
        for (
          const state = this.#stateFor(log.index);
          state.folded < Math.min(log.folded, log.foldable);
          yield
        ) {
          this.applyNext(log);
          more = true;
        }
      }
    }
  }

  #stateFor(log: number): FoldedLog {
    return (this.#folded[log] ??= {
      folded: this.#rules.logs[log]!.base,
      records: [],
      early: new Map(),
    });
  }

  /**
   * Runs a bulk load with the sketch disabled, and then builds the sketch once from the final
   * records.
   */
  load(fold: () => void): void {
    this.#isSketching = false;
    fold();
    this.#isSketching = true;
    this.sketch = new RibltSketch(this.#rules.cells);
    for (const dot of this.records()) this.#commitRecord(dot, this.record(dot)!);
  }

  /** Restores the live items of a log's compacted prefix, and yields their records. */
  *#restoreCompacted(log: Log): Iterable<LocalDot> {
    const operation = this.#operation;
    for (const [i, sequence] of log.kept.entries()) {
      if (log.keptMasks[i] === 0) continue;
      log.read(sequence, operation);
      const dot = makeDot(log.index, sequence);
      const recordDot = operation.creates
        ? dot
        : makeDot(log.logs[operation.recordLog]!, operation.recordSeq);
      addLive(this.#mutableRecord(recordDot), dot, log.keptMasks[i]!);
      yield recordDot;
    }
  }

  /**
   * Removes the items that one compacted operation supersedes. The masks of the rows do not always
   * show that already, because the target may be in a log that was compacted earlier.
   */
  #applyCompactedSupersessions(log: Log, sequence: number): void {
    // Also reads the operation into `#operation`.
    const recordDot = this.targetRecord(makeDot(log.index, sequence));
    const record = this.record(recordDot) === null ? null : this.#mutableRecord(recordDot);
    const { kind, recordLog, recordSeq, creationMask, supersedes } = this.#operation;
    const { logs, mayErase } = this.#rules;
    const applyToTarget = (number: number, at: number, mask: number): void => {
      const target = logs[log.logs[number]!]!;
      const erases = KINDS[kind] === 'erase';
      if (record === null || (erases && !mayErase(log.name.author, target.name.author))) return;
      this.#supersedeItems(record, makeDot(target.index, at), erases ? ALL : mask);
    };
    if (creationMask !== 0) applyToTarget(recordLog, recordSeq, creationMask);
    for (let i = 0; i < supersedes.length; i += 3) {
      applyToTarget(supersedes[i]!, supersedes[i + 1]!, supersedes[i + 2]!);
    }
    // If this operation has no live items itself, list it in `record.bare`. An erasure finds a
    // record's operations by following supersessions backwards (`recordOperations`), and compaction
    // may have dropped the ones that led here.
    const dot = makeDot(log.index, sequence);
    const hasNoLiveItems = supersedes.length > 0 && log.keptMasks[log.row(sequence)] === 0;
    if (record !== null && hasNoLiveItems && record.bare?.includes(dot) !== true) {
      (record.bare ??= []).push(dot);
    }
  }

  /** Updates the bookkeeping after a log was compacted. The live items do not change. */
  onCompacted(log: Log): void {
    for (const [i, sequence] of log.kept.entries()) {
      if (log.keptMasks[i] !== 0) continue;
      log.read(sequence, this.#operation);
      if (this.#operation.supersedes.length > 0) this.#applyCompactedSupersessions(log, sequence);
    }
  }

  /**
   * Returns the state of the record that this operation created or will create, or null. Do not
   * modify the result.
   */
  record(dot: LocalDot): LiveRecord | null {
    const kept = this.#stored(dot);
    if (typeof kept !== 'number') return kept;
    const record = new LiveRecord();
    record.live = [dot, kept];
    this.#digest(record);
    return record;
  }

  has(dot: LocalDot): boolean {
    return this.#stored(dot) !== null;
  }

  /** Whether no operation has changed the record since it was created. */
  isUnchanged(dot: LocalDot): boolean {
    return typeof this.#stored(dot) === 'number';
  }

  /** Returns the record's state for modification, creating it if necessary. */
  #mutableRecord(dot: LocalDot): LiveRecord {
    const record = this.record(dot) ?? new LiveRecord();
    this.#store(dot, record);
    return record;
  }

  #stored(dot: LocalDot): KeptRecord | null {
    const index = Math.floor(dot / DOTS_PER_LOG);
    const { records, early } = this.#stateFor(index);
    const sequence = dot % DOTS_PER_LOG;
    const at = sequence - this.#rules.logs[index]!.base;
    return at >= 0 && at < records.length ? records[at]! : (early.get(sequence) ?? null);
  }

  /**
   * Yields all records, including those whose creation has not arrived yet. Records written during
   * the iteration may be included, and a compaction during it can yield some twice.
   */
  *records(): Generator<LocalDot, void> {
    for (const log of this.#rules.logs) {
      const folded = this.#stateFor(log.index);
      for (
        let at = log.base;
        at < log.base + folded.records.length;
        at = Math.max(at + 1, log.base)
      ) {
        if ((folded.records[at - log.base] ?? null) !== null) yield makeDot(log.index, at);
      }
      for (const sequence of folded.early.keys()) yield makeDot(log.index, sequence);
    }
  }

  /** Returns the record that an operation applies to. */
  targetRecord(dot: LocalDot): LocalDot {
    const log = this.#rules.logs[Math.floor(dot / DOTS_PER_LOG)]!;
    log.read(dot % DOTS_PER_LOG, this.#operation);
    const { creates, recordLog, recordSeq } = this.#operation;
    return creates ? dot : makeDot(log.logs[recordLog]!, recordSeq);
  }

  /**
   * Returns the record's operations that are still stored: the live ones and, transitively, those
   * that they supersede.
   */
  recordOperations(record: LocalDot): readonly LocalDot[] {
    const { logs } = this.#rules;
    const { live = [], bare = null } = this.record(record) ?? {};
    const operation = this.#operation;
    const all = new Set<LocalDot>([record, ...live.filter((_, i) => i % 2 === 0), ...(bare ?? [])]);
    for (const dot of all) {
      const log = logs[Math.floor(dot / DOTS_PER_LOG)]!;
      const sequence = dot % DOTS_PER_LOG;
      // `targetRecord` also reads the operation's header into `operation`.
      const isStored =
        sequence < log.length && log.row(sequence) !== -1 && this.targetRecord(dot) === record;
      if (!isStored || KINDS[operation.kind] === 'erase') all.delete(dot);
      if (!isStored) continue;
      const { supersedes } = operation;
      for (let i = 0; i < supersedes.length; i += 3) {
        all.add(makeDot(log.logs[supersedes[i]!]!, supersedes[i + 1]!));
      }
    }
    return [...all];
  }

  /** Removes a record whose tombstone was compacted away. Nothing may refer to it again. */
  forget(dot: LocalDot): void {
    const record = this.record(dot)!;
    this.sketch.remove(record.low, record.high);
    this.#store(dot, null);
  }

  /**
   * Applies the next operation of a log: removes the items that it supersedes, and adds its own
   * items unless an operation that arrived earlier has already superseded them.
   */
  applyNext(log: Log): void {
    const folded = this.#stateFor(log.index);
    const sequence = folded.folded;
    const operation = this.#operation;
    log.read(sequence, operation);
    const dot = makeDot(log.index, sequence);
    const recordDot = operation.creates
      ? dot
      : makeDot(log.logs[operation.recordLog]!, operation.recordSeq);
    this.backlog?.enqueue(log, sequence, recordDot);
    // `records` has a slot for every folded operation. If other operations on this record arrived
    // before its creation, their state moves from `folded.early` into that slot.
    folded.records.push(folded.early.get(sequence) ?? null);
    folded.early.delete(sequence);
    const record = this.#mutableRecord(recordDot);
    if (record.live.length > 0 && this.#isSketching) this.sketch.remove(record.low, record.high);
    const { supersedes } = operation;
    if (KINDS[operation.kind] === 'erase') {
      this.#erase(log, operation, record, recordDot);
    } else {
      if (operation.creationMask !== 0) {
        this.#supersedeItems(record, recordDot, operation.creationMask);
      }
      for (let i = 0; i < supersedes.length; i += 3) {
        this.#supersedeItems(
          record,
          makeDot(log.logs[supersedes[i]!]!, supersedes[i + 1]!),
          supersedes[i + 2]!,
        );
      }
    }
    const { changes } = operation;
    let mask = changes === 32 ? ALL : ((1 << changes) - 1) >>> 0;
    const early = record.early?.get(dot);
    if (early !== undefined) {
      mask = (mask & ~early) >>> 0;
      record.early!.delete(dot);
      if (record.early!.size === 0) record.early = null;
      // Its erasure arrived first, so drop the payload now.
      if (log.erasing.has(sequence) && early === ALL) log.strip(sequence);
    }
    if (mask !== 0) addLive(record, dot, mask);
    else if (changes === 0 && KINDS[operation.kind] !== 'erase') (record.bare ??= []).push(dot);
    folded.folded = sequence + 1;
    if (record.live.length > 0) this.#commitRecord(recordDot, record);
    else if (record.early === null && record.bare === null) this.#store(recordDot, null);
  }

  #store(dot: LocalDot, record: KeptRecord | null): void {
    const index = Math.floor(dot / DOTS_PER_LOG);
    const { records, early } = this.#stateFor(index);
    const sequence = dot % DOTS_PER_LOG;
    const at = sequence - this.#rules.logs[index]!.base;
    if (at >= 0 && at < records.length) records[at] = record;
    else if (record === null) early.delete(sequence);
    else early.set(sequence, record);
  }

  /**
   * Applies an erase operation: supersedes all items of its targets, and strips them (replaces
   * their payloads with hashes).
   */
  #erase(log: Log, operation: OperationReader, record: LiveRecord, recordDot: LocalDot): void {
    const { logs, mayErase } = this.#rules;
    const { supersedes } = operation;
    const toStrip = new Map<Log, number[]>();
    const applyToTarget = (target: Log, sequence: number): void => {
      if (!mayErase(log.name.author, target.name.author)) return;
      target.erasing.add(sequence);
      this.#supersedeItems(record, makeDot(target.index, sequence), ALL);
      if (sequence >= this.#stateFor(target.index).folded || target.row(sequence) === -1) return;
      // Strip only operations of the same record. Otherwise the result would depend on the order of
      // arrival.
      target.read(sequence, eraseTarget);
      const targetRecordDot = eraseTarget.creates
        ? makeDot(target.index, sequence)
        : makeDot(target.logs[eraseTarget.recordLog]!, eraseTarget.recordSeq);
      if (targetRecordDot !== recordDot) return;
      const sequences = toStrip.get(target);
      if (sequences === undefined) toStrip.set(target, [sequence]);
      else sequences.push(sequence);
    };
    if (operation.creationMask !== 0) {
      applyToTarget(logs[Math.floor(recordDot / DOTS_PER_LOG)]!, recordDot % DOTS_PER_LOG);
    }
    for (let i = 0; i < supersedes.length; i += 3) {
      applyToTarget(logs[log.logs[supersedes[i]!]!]!, supersedes[i + 1]!);
    }
    for (const [target, sequences] of toStrip) target.strip(...sequences);
  }

  /** Removes the items in `mask` of the operation `dot` from a record's live items. */
  #supersedeItems(record: LiveRecord, dot: LocalDot, mask: number): void {
    const { live } = record;
    for (let i = 0; i < live.length; i += 2) {
      if (live[i] !== dot) continue;
      const left = (live[i + 1]! & ~mask) >>> 0;
      if (left === 0) live.splice(i, 2);
      else live[i + 1] = left;
      return;
    }
    // The target is not live. If it has not been folded yet, remember the mask until it is. If it
    // has, it is already superseded or belongs to another record.
    if (dot % DOTS_PER_LOG < this.#stateFor(Math.floor(dot / DOTS_PER_LOG)).folded) return;
    record.early ??= new Map();
    record.early.set(dot, ((record.early.get(dot) ?? 0) | mask) >>> 0);
  }

  /** Adds a record to the sketch, and stores it as a plain mask if only its creation is live. */
  #commitRecord(dot: LocalDot, record: LiveRecord): void {
    const { live, early, bare } = record;
    if (live.length === 0) return;
    if (live.length === 2 && live[0] === dot && early === null && bare === null) {
      this.#store(dot, live[1]!);
    }
    if (!this.#isSketching) return;
    this.#digest(record);
    this.sketch.add(record.low, record.high);
  }

  /**
   * Computes an order-independent digest of the live operations and their masks. An operation's
   * hash chain value identifies both it and its content.
   */
  #digest(record: LiveRecord): void {
    const { logs, salt } = this.#rules;
    const { live } = record;
    let low = 0;
    let high = 0;
    for (let i = 0; i < live.length; i += 2) {
      const dot = live[i]!;
      const mask = live[i + 1]! | 0;
      const log = logs[Math.floor(dot / DOTS_PER_LOG)]!;
      const sequence = dot % DOTS_PER_LOG;
      const a = mixHash(log.lowAt(sequence) ^ salt[0], Math.imul(mask, 0x9e3779b1) ^ salt[1]);
      low ^= a;
      high ^= mixHash(log.highAt(sequence) ^ salt[1], a ^ mask);
    }
    record.low = low;
    record.high = high;
  }
}

function haveSameDigest(a: LiveRecord | null, b: LiveRecord | null): boolean {
  const before = a?.live.length ?? 0;
  const after = b?.live.length ?? 0;
  return before === after && (before === 0 || (a!.low === b!.low && a!.high === b!.high));
}

/**
 * Adds a live operation. Short arrays are created at their exact size, because `push` reserves
 * about sixteen more slots, and every record has such an array.
 */
function addLive(record: LiveRecord, dot: LocalDot, mask: number): void {
  const { live } = record;
  if (live.length === 0) record.live = [dot, mask];
  else if (live.length === 2) record.live = [live[0]!, live[1]!, dot, mask];
  else live.push(dot, mask);
}

/** Mixes two 32-bit integers with the MurmurHash3 finalizer. */
export function mixHash(a: number, b: number): number {
  let h = Math.imul(a ^ (a >>> 16), 0x85ebca6b) ^ b;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
