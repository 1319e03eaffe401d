/**
 * Cutting logs: what every member holds and what is superseded need not be kept. Of the operations before a frontier that all
 * acknowledged, only those with something live stay, as rows without their neighbours. What they say can then no longer be checked by the chain,
 * so it is taken from the own store, or from a peer's snapshot (`cut-merge`).
 *
 *   log    ○ ● ○ ○ ● ○ ○ ┊ ● ○ ●      ● live    ┊ stable, and a signature ends there
 *   cut      ●     ●     ┊ ● ○ ●      the last one before the line stays too, without its words: the next ones count from its stamp
 *
 * The frontier has to be closed: nothing before it speaks of something behind it. Else the operation that does, and what follows it
 * in its log, stays.
 *
 *   a cut log   author · epoch · length · chain · signature · logs that it names · rows, each: sequence · mask · ms · count · 8 bytes
 *               of the chain · whether its payload was erased · length · header and payload
 */
import { assert } from '../../../core/kernel/index.ts';
import { LargeMap } from '../../../core/structures/index.ts';
import { dotOf, type LocalDot } from './live-record.ts';
import { ByteReader, type ByteWriter } from './lanes.ts';
import { type Log, type Mark, type Rows, SIGNATURE_BYTES, use } from './log.ts';
import { AUTHOR_BYTES, EPOCH_MAX, KINDS, type LogName, OperationReader, SEQUENCE_MAX } from './operation.ts';
import type { Scope } from './scope.ts';

const ALL = 0xffff_ffff;

/** One cut, in steps: reads so many operations at a time, and changes nothing before it read all of them. */
export class Cut {
  readonly #scope: Scope;
  /** Signatures to cut at; what is written meanwhile may make the log forget them. */
  readonly #ends: Map<Log, Mark> = new Map();
  #dead: LargeMap<LocalDot, number> = new LargeMap();
  readonly #operation = new OperationReader();
  /** Deletes, by the record that is gone. */
  readonly #deleted: Map<LocalDot, LocalDot> = new Map();
  readonly #alone: boolean;
  /** Operations that could go, in all logs. */
  readonly ripe: number;
  /** Operations that went or became rows. */
  dropped = 0;
  readonly #work: Generator<void, void>;

  /** `stable`: how many operations of a log every member holds. `portion`: with how many it is content, the oldest logs first. `alone`:
   *  no other replica has ever spoken of what is deleted here, so that not even the delete has to stay. */
  constructor(
    scope: Scope,
    stable: (log: Log) => number,
    { portion = Infinity, alone = false }: { readonly portion?: number; readonly alone?: boolean } = {},
  ) {
    this.#scope = scope;
    this.#alone = alone;
    for (const log of scope.logs) this.#limit(log, stable(log));
    this.ripe = this.size;
    let left = this.ripe > portion ? portion : Infinity;
    const dated =
      left === Infinity ? [] : [...this.#ends].map(([log, { length }]) => ({ log, length, ms: log.stamp(length - 1).ms }));
    for (const { log, length } of dated.toSorted((a, b) => a.ms - b.ms)) {
      if (left <= 0) this.#ends.delete(log);
      left -= length - log.base;
    }
    this.#work = this.#run();
  }

  /** Operations that would go or become rows. */
  get size(): number {
    let size = 0;
    for (const [log, { length }] of this.#ends) size += length - log.base;
    return size;
  }

  /** True when it is done. */
  step(operations: number): boolean {
    for (let left = operations; left > 0; left--) if (this.#work.next().done === true) return true;
    return false;
  }

  *#run(): Generator<void, void> {
    while (!(yield* this.#read())) {
      this.#dead = new LargeMap();
      this.#deleted.clear();
    }
    for (const [record, dot] of this.#deleted) this.#bury(record, dot);
    const rows = new Map<Log, Rows>();
    for (const [log, { length }] of this.#ends) rows.set(log, yield* this.#rows(log, length));
    // Somebody was revoked or frozen since: the next cut will know.
    const stands = [...this.#ends].every(([{ foldable, folded }, { length }]) => length <= Math.min(foldable, folded));
    if (!stands || this.#scope.refolding) return;
    this.dropped = this.size;
    for (const [log, mark] of this.#ends) log.cut(mark, rows.get(log)!);
    for (const log of this.#ends.keys()) this.#scope.fold.noteCut(log);
  }

  /** To the last signature that is not behind `length`. */
  #limit(log: Log, length: number): void {
    const most = Math.min(length, log.folded, log.frozenAt ?? length);
    const end = log.marks.findLast((each) => each.length <= most);
    if (end !== undefined && end.length > log.base) this.#ends.set(log, end);
    else this.#ends.delete(log);
  }

  /** What operations in front of the line supersede. False where one speaks of what is not stable: the line of its log is nearer now. */
  *#read(): Generator<void, boolean> {
    for (const [log, { length }] of this.#ends) {
      for (const sequence of log.kept) yield void this.#note(log, sequence);
      for (let sequence = log.base; sequence < length; sequence++) {
        yield;
        if (this.#note(log, sequence)) continue;
        this.#limit(log, sequence);
        return false;
      }
    }
    return true;
  }

  #note(log: Log, sequence: number): boolean {
    const operation = this.#operation;
    log.read(sequence, operation);
    const { logs } = this.#scope;
    const kills: (readonly [LocalDot, number])[] = [];
    const targets = [operation.recordLog, operation.recordSeq, operation.creationMask, ...operation.supersedes];
    for (let i = operation.creationMask === 0 ? 3 : 0; i < targets.length; i += 3) {
      const target = logs[log.logs[targets[i]!]!]!;
      if (targets[i + 1]! >= (this.#ends.get(target)?.length ?? target.base)) return false;
      const erases = KINDS[operation.kind] === 'erase';
      if (erases && !this.#scope.mayErase(log.name.author, target.name.author)) continue;
      kills.push([dotOf(target.index, targets[i + 1]!), erases ? ALL : targets[i + 2]!]);
    }
    if (this.#alone && KINDS[operation.kind] === 'delete') {
      this.#deleted.set(dotOf(log.logs[operation.recordLog]!, operation.recordSeq), dotOf(log.index, sequence));
    }
    for (const [dot, mask] of kills) this.#dead.set(dot, ((this.#dead.get(dot) ?? 0) | mask) >>> 0);
    return true;
  }

  #bury(record: LocalDot, dot: LocalDot): void {
    const live = this.#scope.fold.record(record)?.live;
    if (live?.length !== 2 || live[0] !== dot) return;
    this.#dead.set(dot, ALL);
    this.#scope.fold.forget(record);
  }

  /** Whether the operation at hand supersedes something in the rows of a log that this cut leaves as it is. */
  #holds(log: Log): boolean {
    const { recordLog, recordSeq, creationMask, supersedes } = this.#operation;
    const isRow = (number: number, sequence: number): boolean => {
      const target = this.#scope.logs[log.logs[number]!]!;
      return sequence < target.base && !this.#ends.has(target) && target.row(sequence) !== -1;
    };
    if (creationMask !== 0 && isRow(recordLog, recordSeq)) return true;
    for (let i = 0; i < supersedes.length; i += 3) if (isRow(supersedes[i]!, supersedes[i + 1]!)) return true;
    return false;
  }

  /** Sequences that stay as rows, each with its items that are live. */
  *#rows(log: Log, end: number): Generator<void, Rows> {
    const kept: number[] = [];
    const masks: number[] = [];
    const bare = new Set<number>();
    let names = 0;
    const keep = (sequence: number, items: number): void => {
      const dot = dotOf(log.index, sequence);
      const mask = (items & ~(this.#dead.get(dot) ?? 0)) >>> 0;
      // When a memory began is known from its first operation alone; and what was cut before stays superseded by what names it.
      const begins = this.#operation.creates && (this.#scope.fold.record(dot)?.live.length ?? 0) > 0;
      if (mask === 0 && !begins && !this.#holds(log) && sequence !== end - 1) return;
      if (mask === 0) bare.add(sequence);
      kept.push(sequence);
      masks.push(mask);
    };
    for (const [i, sequence] of log.kept.entries()) {
      log.read(sequence, this.#operation);
      yield keep(sequence, log.keptMasks[i]!);
    }
    for (let sequence = log.base; sequence < end; sequence++) {
      log.read(sequence, this.#operation);
      const { changes } = this.#operation;
      names += this.#operation.names.length;
      yield keep(sequence, changes === 32 ? ALL : ((1 << changes) - 1) >>> 0);
    }
    return { kept: Uint32Array.from(kept), masks: Uint32Array.from(masks), bare, names };
  }
}

/** An operation that stays in front of a cut. */
export interface Row {
  readonly sequence: number;
  /** Its items that no operation in front of the cut supersedes. */
  readonly mask: number;
  readonly ms: number;
  readonly count: number;
  /** The first eight bytes of the chain after it. */
  readonly low: number;
  readonly high: number;
  /** Whether the payload is replaced by its hash. */
  readonly stripped: boolean;
  /** Header and payload. */
  readonly bytes: Uint8Array;
}

/** The compacted part of a log, independent of any scope. */
export interface CutLog {
  readonly name: LogName;
  /** The author's signature at the cut. */
  readonly mark: Mark;
  /** The logs that the compacted operations named, in order. */
  readonly named: readonly LogName[];
  /** Ascending. The last operation in front of the cut is always among them. */
  readonly rows: readonly Row[];
}

/** An operation that the log still holds, as a row. The bytes are a view of the log's. */
export function rowOf(log: Log, sequence: number, mask: number): Row {
  const row = log.row(sequence);
  return {
    sequence,
    mask,
    ms: log.ms[row]!,
    count: log.counts[row]!,
    low: log.lows[row]!,
    high: log.highs[row]!,
    stripped: log.stripped.has(sequence),
    bytes: log.bytes.subarray(log.starts[row], log.starts[row + 1]),
  };
}

/** The compacted part of a log. Valid until the log changes. */
export function cutOf(scope: Scope, log: Log): CutLog {
  const [mark] = log.marks;
  assert(log.base > 0 && mark?.length === log.base, 'the log has not been compacted');
  return {
    name: log.name,
    mark,
    named: log.logs.slice(1, log.keptNames + 1).map((index) => scope.logs[index]!.name),
    rows: Array.from(log.kept, (sequence, i) => rowOf(log, sequence, log.keptMasks[i]!)),
  };
}

/** What of a log stands for the operations that were cut. */
export function writeCut(to: ByteWriter, scope: Scope, log: Log): void {
  const { name, mark, named, rows } = cutOf(scope, log);
  to.raw(name.author);
  for (const number of [name.epoch, mark.length]) to.whole(number);
  to.raw(mark.chain);
  to.raw(mark.signature);
  to.whole(named.length);
  for (const { author, epoch } of named) {
    to.raw(author);
    to.whole(epoch);
  }
  to.whole(rows.length);
  let last = 0;
  for (const { sequence, mask, ms, count, low, high, stripped, bytes } of rows) {
    for (const number of [sequence - last, mask, ms, count, low >>> 0, high >>> 0]) to.whole(number);
    last = sequence;
    to.byte(stripped ? 1 : 0);
    to.whole(bytes.length);
    to.raw(bytes);
  }
}

/** Reads a cut log from the scope's own store. All cut logs first, then `fold.clear`, then what follows them. */
export function readCut(from: ByteReader, scope: Scope): Log | null {
  const cut = parseCut(from, scope);
  return cut === null ? null : beginCut(cut, scope);
}

/** Null where the bytes are not a well-formed cut log of this scope. The rows are views of the reader's bytes. */
export function parseCut(from: ByteReader, { keys }: Scope): CutLog | null {
  const author = from.raw(AUTHOR_BYTES).slice();
  const [epoch, base] = [from.whole(), from.whole()];
  const chain = from.raw(32).slice();
  const signature = from.raw(SIGNATURE_BYTES).slice();
  const names = from.whole();
  if (from.bad || epoch > EPOCH_MAX || base === 0 || base > SEQUENCE_MAX || names > from.end - from.at) return null;
  const named = Array.from({ length: names }, () => ({ author: from.raw(AUTHOR_BYTES).slice(), epoch: from.whole() }));
  const length = from.whole();
  if (from.bad || length === 0 || length > from.end - from.at || named.some((each) => each.epoch > EPOCH_MAX)) return null;
  const rows: Row[] = [];
  const operation = new OperationReader();
  let sequence = 0;
  while (rows.length < length) {
    const by = from.whole();
    sequence += by;
    if ((rows.length > 0 && by === 0) || sequence >= base) return null;
    const [mask, ms, count, low, high] = [from.whole() >>> 0, from.whole(), from.whole(), from.whole() | 0, from.whole() | 0];
    const stripped = from.byte() === 1;
    const bytes = from.raw(from.whole());
    const reader = new ByteReader(bytes);
    if (from.bad || !operation.header(reader, 0, -1, Infinity) || !namesAtMost(operation, names)) return null;
    if (stripped ? bytes.length - reader.at !== 32 : !operation.walk(reader) || reader.at !== bytes.length) return null;
    if (operation.sealed !== (keys !== null && operation.payloadLength > 0)) return null;
    if (operation.sealed && !stripped) keys!.used.add(operation.key);
    rows.push({ sequence, mask, ms, count, low, high, stripped, bytes });
  }
  return sequence === base - 1 ? { name: { author, epoch }, mark: { length: base, chain, signature }, named, rows } : null;
}

/** Whether an operation refers only to its own log and to the first `names` logs that its log named. */
function namesAtMost({ recordLog, supersedes, sources }: OperationReader, names: number): boolean {
  for (let i = 0; i < supersedes.length; i += 3) if (supersedes[i]! > names) return false;
  for (let i = 0; i < sources.length; i += 2) if (sources[i]! > names) return false;
  return recordLog <= names;
}

/** Gives an empty log its beginning. Null unless the author signed this length and chain; the rows are not checked here. */
export function beginCut({ name, mark, named, rows }: CutLog, scope: Scope): Log | null {
  const log = scope.ensure(name);
  if (log.length > 0 || !log.begin(mark, rows.at(-1)!)) return null;
  const { length } = rows;
  const size = rows.reduce((sum, { bytes }) => sum + bytes.length, 0);
  log.bytes = new Uint8Array(size);
  log.starts = new Uint32Array(length + 9);
  log.ms = new Float64Array(length + 8);
  log.counts = new Uint16Array(length + 8);
  log.lows = new Int32Array(length + 8);
  log.highs = new Int32Array(length + 8);
  log.kept = new Uint32Array(length);
  log.keptMasks = new Uint32Array(length);
  log.keptNames = named.length;
  for (const [i, row] of rows.entries()) {
    log.bytes.set(row.bytes, log.starts[i]);
    log.starts[i + 1] = log.starts[i]! + row.bytes.length;
    log.ms[i] = row.ms;
    log.counts[i] = row.count;
    log.lows[i] = row.low;
    log.highs[i] = row.high;
    log.kept[i] = row.sequence;
    log.keptMasks[i] = row.mask;
    if (!row.stripped) continue;
    log.stripped.add(row.sequence);
    log.erasing.add(row.sequence);
  }
  use(log.usage, length, size);
  // A name in a row's header means the same as in this table: numbers were given in the order of the whole log.
  for (const each of named) {
    const { index } = scope.ensure(each);
    const number = log.logs.push(index) - 1;
    if (!log.numbers.has(index)) log.numbers.set(index, number);
  }
  scope.headMoved(log);
  return log;
}
