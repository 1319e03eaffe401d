/**
 * The state of a scope: which items of which operations are live, that is, superseded by no other operation that counts. Causality
 * alone decides it; stamps matter only to who reads concurrent values. Operations come in any order: what supersedes an operation
 * that has not come yet is remembered until it does. Keeps a digest of every record in a sketch, so that two replicas that have
 * compacted their histories differently can still find what they differ in.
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
  /** Whether this author may erase what that one wrote. */
  readonly mayErase: (author: Uint8Array, target: Uint8Array) => boolean;
  readonly salt: readonly [number, number];
  readonly cells: number;
}

export class Fold {
  sketch: RibltSketch;
  /** Hears what was said about which record; null where nobody looks. */
  backlog: Backlog | null = null;
  readonly #rules: FoldRules;
  /** By the number of their log. */
  readonly #folded: FoldedLog[];
  readonly #operation = new OperationReader();
  #sketches = true;

  /** `folded`: the logs themselves, or what is folded beside them. */
  constructor(rules: FoldRules, folded: FoldedLog[]) {
    this.#rules = rules;
    this.#folded = folded;
    this.sketch = new RibltSketch(rules.cells);
  }

  /** Forgets everything: the logs are folded again from where they begin. */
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
   * Folds everything anew, an operation at a time, while the state is read and written as it was; at the end it is the new one. For when
   * something no longer counts that did.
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
    yield* next.#follow(); // what came meanwhile
    for (const log of logs) Object.assign(log, next.#of(log.index));
    this.sketch = next.sketch;
    this.backlog?.noteAll(differ.keys());
  }

  /** As far as the logs are folded, and may be. */
  *#follow(): Generator<void, void> {
    // Until nothing came while it looked through all of them.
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

  /** Folds much at once: each record is sketched when all that is known of it is there. */
  load(fold: () => void): void {
    this.#sketches = false;
    fold();
    this.#sketches = true;
    this.sketch = new RibltSketch(this.#rules.cells);
    for (const dot of this.records()) this.#show(dot, this.record(dot)!);
  }

  /** What was live where the log was cut. */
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

  /** What an operation that was cut supersedes in rows of other logs, which may have been cut before it. */
  #supersede(log: Log, sequence: number): void {
    const recordDot = this.recordOf(dotOf(log.index, sequence)); // which reads it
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
    // The operations that led here from a live one may be gone, and `operationsOf` must still find the rows that this one supersedes.
    const dot = dotOf(log.index, sequence);
    const isBare = supersedes.length > 0 && log.keptMasks[log.row(sequence)] === 0;
    if (record !== null && isBare && record.bare?.includes(dot) !== true) (record.bare ??= []).push(dot);
  }

  /** The log has just been cut. What is live does not change. */
  noteCut(log: Log): void {
    for (const [i, sequence] of log.kept.entries()) {
      if (log.keptMasks[i] !== 0) continue;
      log.read(sequence, this.#operation);
      if (this.#operation.supersedes.length > 0) this.#supersede(log, sequence);
    }
  }

  /** What is known of the record that this dot created, or will create; to be read. */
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

  /** Whether nobody said anything about the record since it was created. */
  isUnchanged(dot: LocalDot): boolean {
    return typeof this.#kept(dot) === 'number';
  }

  /** To be changed. */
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

  /** Of everything that is there or was said about before it came. What is written meanwhile may be among them; where logs are cut
   *  meanwhile, some come twice. */
  *records(): Generator<LocalDot, void> {
    for (const log of this.#rules.logs) {
      const folded = this.#of(log.index);
      for (let at = log.base; at < log.base + folded.records.length; at = Math.max(at + 1, log.base)) {
        if ((folded.records[at - log.base] ?? null) !== null) yield dotOf(log.index, at);
      }
      for (const sequence of folded.early.keys()) yield dotOf(log.index, sequence);
    }
  }

  /** The record that an operation is about. */
  recordOf(dot: LocalDot): LocalDot {
    const log = this.#rules.logs[Math.floor(dot / DOT_LOG)]!;
    log.read(dot % DOT_LOG, this.#operation);
    const { creates, recordLog, recordSeq } = this.#operation;
    return creates ? dot : dotOf(log.logs[recordLog]!, recordSeq);
  }

  /** Everything that was said in a record and is still here: what is live, what that superseded, and so on. */
  operationsOf(record: LocalDot): readonly LocalDot[] {
    const { logs } = this.#rules;
    const { live = [], bare = null } = this.record(record) ?? {};
    const operation = this.#operation;
    const all = new Set<LocalDot>([record, ...live.filter((_, i) => i % 2 === 0), ...(bare ?? [])]);
    for (const dot of all) {
      const log = logs[Math.floor(dot / DOT_LOG)]!;
      const sequence = dot % DOT_LOG;
      const here = sequence < log.length && log.row(sequence) !== -1 && this.recordOf(dot) === record; // which reads it
      if (!here || KINDS[operation.kind] === 'erase') all.delete(dot);
      if (!here) continue;
      const { supersedes } = operation;
      for (let i = 0; i < supersedes.length; i += 3) all.add(dotOf(log.logs[supersedes[i]!]!, supersedes[i + 1]!));
    }
    return [...all];
  }

  /** Nobody will ever speak of this record again, whose tombstone was cut. */
  forget(dot: LocalDot): void {
    const record = this.record(dot)!;
    this.sketch.remove(record.low, record.high);
    this.#keep(dot, null);
  }

  /** Lets the next operation of a log count. */
  next(log: Log): void {
    const folded = this.#of(log.index);
    const sequence = folded.folded;
    const operation = this.#operation;
    log.read(sequence, operation);
    const dot = dotOf(log.index, sequence);
    const recordDot = operation.creates ? dot : dotOf(log.logs[operation.recordLog]!, operation.recordSeq);
    this.backlog?.note(log, sequence, recordDot);
    // Dense up to what is folded; what was written to before it came waits beside it and moves in.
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
      // An operation of another record would lose its payload only where it came first.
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
    // Not live: it was superseded before, or belongs to another record, or is still to come.
    if (dot % DOT_LOG < this.#of(Math.floor(dot / DOT_LOG)).folded) return;
    record.early ??= new Map();
    record.early.set(dot, ((record.early.get(dot) ?? 0) | mask) >>> 0);
  }

  #show(dot: LocalDot, record: LiveRecord): void {
    const { live, early, bare } = record;
    if (live.length === 0) return;
    if (live.length === 2 && live[0] === dot && early === null && bare === null) this.#keep(dot, live[1]!);
    if (!this.#sketches) return;
    this.#digest(record);
    this.sketch.add(record.low, record.high);
  }

  /** Of the live operations and their masks, in any order; a chain value says which operation it is and what it holds. */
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

/** An array that is pushed to takes room for sixteen more, and there are as many of these as records. */
function lived(record: LiveRecord, dot: LocalDot, mask: number): void {
  const { live } = record;
  if (live.length === 0) record.live = [dot, mask];
  else if (live.length === 2) record.live = [live[0]!, live[1]!, dot, mask];
  else live.push(dot, mask);
}

/** The finalizer of MurmurHash3 over two words. */
export function mixed(a: number, b: number): number {
  let h = Math.imul(a ^ (a >>> 16), 0x85ebca6b) ^ b;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
