/**
 * Folds (applies) the operations of a memory scope into its state: for each record, the items that are still live. An item is one
 * field change of an operation, and is live until another valid operation supersedes it. A set of items is a 32-bit mask, and a
 * `LocalDot` identifies an operation, or the record that it created.
 *
 * Only causality decides what is live. Timestamps matter only when concurrent values are read. Operations of different logs may
 * arrive in any order, so a supersession of an operation that has not arrived yet is remembered (in `early`) until it does.
 *
 * A digest of every record is kept in a set-reconciliation sketch, so that two replicas can find their differences even if they
 * compacted their logs differently.
 */
import { LargeMap, RibltSketch } from '../../../core/structures/index.ts';
import type { Backlog } from './backlog.ts';
import type { Log } from './log.ts';
import { KINDS, OperationReader } from './operation.ts';
import { type LocalDot, DOT_LOG, dotOf, LiveRecord, type KeptRecord, type FoldedLog } from './live-record.ts';
const ALL = 0xffff_ffff;
const erased = new OperationReader();

export interface FoldRules {
  readonly logs: readonly Log[];
  /** Whether the key `author` may erase operations signed by the key `target`. */
  readonly mayErase: (author: Uint8Array, target: Uint8Array) => boolean;
  readonly salt: readonly [number, number];
  readonly cells: number;
}

export class Fold {
  sketch: RibltSketch;
  /** Notified of every changed record, so that its entry is derived again. Null if no entries are derived. */
  backlog: Backlog | null = null;
  readonly #rules: FoldRules;
  /** The folded state of each log, by log index. */
  readonly #folded: FoldedLog[];
  readonly #operation = new OperationReader();
  #sketches = true;

  /** `folded` receives the state. It is either the logs themselves, or a separate array for a refold that runs alongside. */
  constructor(rules: FoldRules, folded: FoldedLog[]) {
    this.#rules = rules;
    this.#folded = folded;
    this.sketch = new RibltSketch(rules.cells);
  }

  /** Resets the state to what the logs' compacted prefixes contain. All later operations must then be folded again. */
  clear(): void {
    this.sketch = new RibltSketch(this.#rules.cells);
    this.backlog?.noteAll(this.records());
    for (const log of this.#rules.logs) Object.assign(log, { folded: log.base, records: [], early: new Map() });
    const cut = new LargeMap<LocalDot, true>();
    for (const log of this.#rules.logs) for (const record of this.#revive(log)) cut.set(record, true);
    for (const log of this.#rules.logs) for (const sequence of log.kept) this.#supersede(log, sequence);
    for (const record of cut.keys()) this.#show(record, this.record(record)!);
  }

  /**
   * Rebuilds the state incrementally and swaps it in at the end. The old state stays readable and writable meanwhile. Used when
   * operations that were already applied become invalid, after a revocation or a fork.
   */
  *again(): Generator<void, void> {
    const { logs } = this.#rules;
    const next = new Fold(this.#rules, []);
    const cut = new LargeMap<LocalDot, true>();
    for (const log of logs) for (const record of next.#revive(log)) yield cut.set(record, true);
    for (const log of logs) for (const sequence of log.kept) yield next.#supersede(log, sequence);
    for (const record of cut.keys()) yield next.#show(record, next.record(record)!);
    yield* next.#follow();
    const differ = new LargeMap<LocalDot, true>();
    for (const fold of [this, next]) {
      for (const dot of fold.records()) {
        if (!alike(this.record(dot), next.record(dot))) differ.set(dot, true);
        yield;
      }
    }
    yield* next.#follow(); // operations that arrived in the meantime
    for (const log of logs) Object.assign(log, next.#of(log.index));
    this.sketch = next.sketch;
    this.backlog?.noteAll(differ.keys());
  }

  /** Folds the valid operations that the current state has already applied, until this fold has caught up. */
  *#follow(): Generator<void, void> {
    // Repeat until a whole pass finds nothing new, because operations arrive between steps.
    for (let more = true; more;) {
      more = false;
      for (const log of this.#rules.logs) {
        for (const own = this.#of(log.index); own.folded < Math.min(log.folded, log.foldable); yield) {
          this.next(log);
          more = true;
        }
      }
    }
  }

  #of(log: number): FoldedLog {
    return (this.#folded[log] ??= { folded: this.#rules.logs[log]!.base, records: [], early: new Map() });
  }

  /** Runs a bulk load with the sketch disabled, and then builds the sketch once from the final records. */
  load(fold: () => void): void {
    this.#sketches = false;
    fold();
    this.#sketches = true;
    this.sketch = new RibltSketch(this.#rules.cells);
    for (const dot of this.records()) this.#show(dot, this.record(dot)!);
  }

  /** Restores the live items of a log's compacted prefix, and yields their records. */
  *#revive(log: Log): Iterable<LocalDot> {
    const operation = this.#operation;
    for (const [i, sequence] of log.kept.entries()) {
      if (log.keptMasks[i] === 0) continue;
      log.read(sequence, operation);
      const dot = dotOf(log.index, sequence);
      const recordDot = operation.creates ? dot : dotOf(log.logs[operation.recordLog]!, operation.recordSeq);
      lived(this.#opened(recordDot), dot, log.keptMasks[i]!);
      yield recordDot;
    }
  }

  /** Applies what a compacted operation supersedes in the rows of other logs, which may have been compacted earlier. */
  #supersede(log: Log, sequence: number): void {
    const recordDot = this.recordOf(dotOf(log.index, sequence)); // also reads the operation into `#operation`
    const record = this.record(recordDot) === null ? null : this.#opened(recordDot);
    const { kind, recordLog, recordSeq, creationMask, supersedes } = this.#operation;
    const { logs, mayErase } = this.#rules;
    const one = (number: number, at: number, mask: number): void => {
      const target = logs[log.logs[number]!]!;
      const erases = KINDS[kind] === 'erase';
      if (record === null || (erases && !mayErase(log.name.author, target.name.author))) return;
      this.#kill(record, dotOf(target.index, at), erases ? ALL : mask);
    };
    if (creationMask !== 0) one(recordLog, recordSeq, creationMask);
    for (let i = 0; i < supersedes.length; i += 3) one(supersedes[i]!, supersedes[i + 1]!, supersedes[i + 2]!);
    // Remember this fully superseded operation. Compaction may have dropped the chain that led to it, and `operationsOf` must
    // still find the rows that it supersedes.
    const dot = dotOf(log.index, sequence);
    const isBare = supersedes.length > 0 && log.keptMasks[log.row(sequence)] === 0;
    if (record !== null && isBare && record.bare?.includes(dot) !== true) (record.bare ??= []).push(dot);
  }

  /** Updates the bookkeeping after a log was compacted. The live items do not change. */
  noteCut(log: Log): void {
    for (const [i, sequence] of log.kept.entries()) {
      if (log.keptMasks[i] !== 0) continue;
      log.read(sequence, this.#operation);
      if (this.#operation.supersedes.length > 0) this.#supersede(log, sequence);
    }
  }

  /** Returns the state of the record that this operation created or will create, or null. Do not modify the result. */
  record(dot: LocalDot): LiveRecord | null {
    const kept = this.#kept(dot);
    if (typeof kept !== 'number') return kept;
    const record = new LiveRecord();
    record.live = [dot, kept];
    this.#digest(record);
    return record;
  }

  has(dot: LocalDot): boolean {
    return this.#kept(dot) !== null;
  }

  /** Whether no operation has changed the record since it was created. */
  isUnchanged(dot: LocalDot): boolean {
    return typeof this.#kept(dot) === 'number';
  }

  /** Returns the record's state for modification, creating it if necessary. */
  #opened(dot: LocalDot): LiveRecord {
    const record = this.record(dot) ?? new LiveRecord();
    this.#keep(dot, record);
    return record;
  }

  #kept(dot: LocalDot): KeptRecord | null {
    const index = Math.floor(dot / DOT_LOG);
    const { records, early } = this.#of(index);
    const sequence = dot % DOT_LOG;
    const at = sequence - this.#rules.logs[index]!.base;
    return at >= 0 && at < records.length ? records[at]! : (early.get(sequence) ?? null);
  }

  /**
   * Yields all records, including those whose creation has not arrived yet. Records written during the iteration may be included,
   * and a compaction during it can yield some twice.
   */
  *records(): Generator<LocalDot, void> {
    for (const log of this.#rules.logs) {
      const folded = this.#of(log.index);
      for (let at = log.base; at < log.base + folded.records.length; at = Math.max(at + 1, log.base)) {
        if ((folded.records[at - log.base] ?? null) !== null) yield dotOf(log.index, at);
      }
      for (const sequence of folded.early.keys()) yield dotOf(log.index, sequence);
    }
  }

  /** Returns the record that an operation applies to. */
  recordOf(dot: LocalDot): LocalDot {
    const log = this.#rules.logs[Math.floor(dot / DOT_LOG)]!;
    log.read(dot % DOT_LOG, this.#operation);
    const { creates, recordLog, recordSeq } = this.#operation;
    return creates ? dot : dotOf(log.logs[recordLog]!, recordSeq);
  }

  /** Returns the record's operations that are still stored: the live ones and, transitively, those that they supersede. */
  operationsOf(record: LocalDot): readonly LocalDot[] {
    const { logs } = this.#rules;
    const { live = [], bare = null } = this.record(record) ?? {};
    const operation = this.#operation;
    const all = new Set<LocalDot>([record, ...live.filter((_, i) => i % 2 === 0), ...(bare ?? [])]);
    for (const dot of all) {
      const log = logs[Math.floor(dot / DOT_LOG)]!;
      const sequence = dot % DOT_LOG;
      // `recordOf` also reads it into `operation`.
      const here = sequence < log.length && log.row(sequence) !== -1 && this.recordOf(dot) === record;
      if (!here || KINDS[operation.kind] === 'erase') all.delete(dot);
      if (!here) continue;
      const { supersedes } = operation;
      for (let i = 0; i < supersedes.length; i += 3) all.add(dotOf(log.logs[supersedes[i]!]!, supersedes[i + 1]!));
    }
    return [...all];
  }

  /** Removes a record whose tombstone was compacted away. Nothing may refer to it again. */
  forget(dot: LocalDot): void {
    const record = this.record(dot)!;
    this.sketch.remove(record.low, record.high);
    this.#keep(dot, null);
  }

  /** Applies the next operation of a log. */
  next(log: Log): void {
    const folded = this.#of(log.index);
    const sequence = folded.folded;
    const operation = this.#operation;
    log.read(sequence, operation);
    const dot = dotOf(log.index, sequence);
    const recordDot = operation.creates ? dot : dotOf(log.logs[operation.recordLog]!, operation.recordSeq);
    this.backlog?.note(log, sequence, recordDot);
    // `records` has a slot for every folded operation. State that arrived for this one ahead of time moves there from `early`.
    folded.records.push(folded.early.get(sequence) ?? null);
    folded.early.delete(sequence);
    const record = this.#opened(recordDot);
    if (record.live.length > 0 && this.#sketches) this.sketch.remove(record.low, record.high);
    const { supersedes } = operation;
    if (KINDS[operation.kind] === 'erase') this.#erase(log, operation, record, recordDot);
    else {
      if (operation.creationMask !== 0) this.#kill(record, recordDot, operation.creationMask);
      for (let i = 0; i < supersedes.length; i += 3) {
        this.#kill(record, dotOf(log.logs[supersedes[i]!]!, supersedes[i + 1]!), supersedes[i + 2]!);
      }
    }
    const { changes } = operation;
    let mask = changes === 32 ? ALL : ((1 << changes) - 1) >>> 0;
    const early = record.early?.get(dot);
    if (early !== undefined) {
      mask = (mask & ~early) >>> 0;
      record.early!.delete(dot);
      if (record.early!.size === 0) record.early = null;
      if (log.erasing.has(sequence) && early === ALL) log.strip(sequence);
    }
    if (mask !== 0) lived(record, dot, mask);
    else if (changes === 0 && KINDS[operation.kind] !== 'erase') (record.bare ??= []).push(dot);
    folded.folded = sequence + 1;
    if (record.live.length > 0) this.#show(recordDot, record);
    else if (record.early === null && record.bare === null) this.#keep(recordDot, null);
  }

  #keep(dot: LocalDot, record: KeptRecord | null): void {
    const index = Math.floor(dot / DOT_LOG);
    const { records, early } = this.#of(index);
    const sequence = dot % DOT_LOG;
    const at = sequence - this.#rules.logs[index]!.base;
    if (at >= 0 && at < records.length) records[at] = record;
    else if (record === null) early.delete(sequence);
    else early.set(sequence, record);
  }

  #erase(log: Log, operation: OperationReader, record: LiveRecord, recordDot: LocalDot): void {
    const { logs, mayErase } = this.#rules;
    const { supersedes } = operation;
    const gone = new Map<Log, number[]>();
    const one = (target: Log, sequence: number): void => {
      if (!mayErase(log.name.author, target.name.author)) return;
      target.erasing.add(sequence);
      this.#kill(record, dotOf(target.index, sequence), ALL);
      if (sequence >= this.#of(target.index).folded || target.row(sequence) === -1) return;
      // Strip only operations of the same record. Otherwise the result would depend on the order of arrival.
      target.read(sequence, erased);
      const of = erased.creates ? dotOf(target.index, sequence) : dotOf(target.logs[erased.recordLog]!, erased.recordSeq);
      if (of !== recordDot) return;
      const sequences = gone.get(target);
      if (sequences === undefined) gone.set(target, [sequence]);
      else sequences.push(sequence);
    };
    if (operation.creationMask !== 0) one(logs[Math.floor(recordDot / DOT_LOG)]!, recordDot % DOT_LOG);
    for (let i = 0; i < supersedes.length; i += 3) one(logs[log.logs[supersedes[i]!]!]!, supersedes[i + 1]!);
    for (const [target, sequences] of gone) target.strip(...sequences);
  }

  #kill(record: LiveRecord, dot: LocalDot, mask: number): void {
    const { live } = record;
    for (let i = 0; i < live.length; i += 2) {
      if (live[i] !== dot) continue;
      const left = (live[i + 1]! & ~mask) >>> 0;
      if (left === 0) live.splice(i, 2);
      else live[i + 1] = left;
      return;
    }
    // The target is not live. If it has not been folded yet, remember the mask. Otherwise it is already superseded or belongs to
    // another record.
    if (dot % DOT_LOG < this.#of(Math.floor(dot / DOT_LOG)).folded) return;
    record.early ??= new Map();
    record.early.set(dot, ((record.early.get(dot) ?? 0) | mask) >>> 0);
  }

  /** Adds a record to the sketch, and stores it as a plain mask if only its creation is live. */
  #show(dot: LocalDot, record: LiveRecord): void {
    const { live, early, bare } = record;
    if (live.length === 0) return;
    if (live.length === 2 && live[0] === dot && early === null && bare === null) this.#keep(dot, live[1]!);
    if (!this.#sketches) return;
    this.#digest(record);
    this.sketch.add(record.low, record.high);
  }

  /**
   * Computes an order-independent digest of the live operations and their masks. An operation's hash chain value identifies both
   * it and its content.
   */
  #digest(record: LiveRecord): void {
    const { logs, salt } = this.#rules;
    const { live } = record;
    let [low, high] = [0, 0];
    for (let i = 0; i < live.length; i += 2) {
      const dot = live[i]!;
      const mask = live[i + 1]! | 0;
      const log = logs[Math.floor(dot / DOT_LOG)]!;
      const sequence = dot % DOT_LOG;
      const a = mixed(log.lowAt(sequence) ^ salt[0], Math.imul(mask, 0x9e3779b1) ^ salt[1]);
      low ^= a;
      high ^= mixed(log.highAt(sequence) ^ salt[1], a ^ mask);
    }
    record.low = low;
    record.high = high;
  }
}

function alike(a: LiveRecord | null, b: LiveRecord | null): boolean {
  const [before, after] = [a?.live.length ?? 0, b?.live.length ?? 0];
  return before === after && (before === 0 || (a!.low === b!.low && a!.high === b!.high));
}

/**
 * Adds a live operation. Short arrays are created at their exact size, because `push` reserves about sixteen more slots, and
 * every record has such an array.
 */
function lived(record: LiveRecord, dot: LocalDot, mask: number): void {
  const { live } = record;
  if (live.length === 0) record.live = [dot, mask];
  else if (live.length === 2) record.live = [live[0]!, live[1]!, dot, mask];
  else live.push(dot, mask);
}

/** Mixes two 32-bit integers with the MurmurHash3 finalizer. */
export function mixed(a: number, b: number): number {
  let h = Math.imul(a ^ (a >>> 16), 0x85ebca6b) ^ b;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
