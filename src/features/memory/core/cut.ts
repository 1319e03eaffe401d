/**
 * Cutting logs: what every member holds and what is superseded need not be kept. Of the operations before a frontier that all
 * acknowledged, only those with something live stay, as rows without their neighbours. What they say can then no longer be checked by the chain,
 * so it is taken from the own store, or from somebody who signs for the whole state (`checkpoint`).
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
import { assert } from '../../../kernel/index.ts';
import { LargeMap } from '../../../structures/index.ts';
import { dotOf, type LocalDot } from './live-record.ts';
import { ByteReader, ByteWriter } from './lanes.ts';
import { type Log, type Mark, type Rows, SIGNATURE_BYTES, use } from './log.ts';
import { AUTHOR_BYTES, EPOCH_MAX, KINDS, OperationReader, SEQUENCE_MAX } from './operation.ts';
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

/** What of a log stands for the operations that were cut. */
export function writeCut(to: ByteWriter, scope: Scope, log: Log): void {
  const [mark] = log.marks;
  assert(log.base > 0 && mark?.length === log.base, 'the log has not been compacted');
  to.raw(log.name.author);
  for (const number of [log.name.epoch, log.base]) to.whole(number);
  to.raw(mark.chain);
  to.raw(mark.signature);
  to.whole(log.keptNames);
  for (const index of log.logs.slice(1, log.keptNames + 1)) {
    const { author, epoch } = scope.logs[index]!.name;
    to.raw(author);
    to.whole(epoch);
  }
  to.whole(log.kept.length);
  let last = 0;
  for (const [row, sequence] of log.kept.entries()) {
    for (const number of [sequence - last, log.keptMasks[row]!, log.ms[row]!, log.counts[row]!]) to.whole(number);
    last = sequence;
    to.whole(log.lows[row]! >>> 0);
    to.whole(log.highs[row]! >>> 0);
    to.byte(log.stripped.has(sequence) ? 1 : 0);
    const bytes = log.bytes.subarray(log.starts[row], log.starts[row + 1]);
    to.whole(bytes.length);
    to.raw(bytes);
  }
}

/**
 * Gives an empty log its beginning. That the author signed this length and chain is checked; what the rows hold is believed, so they
 * come from the own store or are checked against a checkpoint. All cut logs of a scope first, then `fold.clear`, then what follows them.
 */
export function readCut(from: ByteReader, scope: Scope): Log | null {
  const author = from.raw(AUTHOR_BYTES).slice();
  const [epoch, base] = [from.whole(), from.whole()];
  const chain = from.raw(32).slice();
  const signature = from.raw(SIGNATURE_BYTES).slice();
  const names = from.whole();
  if (from.bad || epoch > EPOCH_MAX || base === 0 || base > SEQUENCE_MAX || names > from.end - from.at) return null;
  const named = Array.from({ length: names }, () => ({ author: from.raw(AUTHOR_BYTES).slice(), epoch: from.whole() }));
  const count = from.whole();
  if (from.bad || count === 0 || count > from.end - from.at) return null;
  const [kept, masks] = [new Uint32Array(count), new Uint32Array(count)];
  const rows = { ms: new Float64Array(count + 8), counts: new Uint16Array(count + 8) };
  const chains = { lows: new Int32Array(count + 8), highs: new Int32Array(count + 8) };
  const starts = new Uint32Array(count + 9);
  const bytes = new ByteWriter();
  const stripped: number[] = [];
  const operation = new OperationReader();
  let sequence = 0;
  for (let row = 0; row < count; row++) {
    const by = from.whole();
    sequence += by;
    if ((row > 0 && by === 0) || sequence >= base) return null;
    kept[row] = sequence;
    masks[row] = from.whole();
    rows.ms[row] = from.whole();
    rows.counts[row] = from.whole();
    chains.lows[row] = from.whole() | 0;
    chains.highs[row] = from.whole() | 0;
    const erased = from.byte() === 1;
    const raw = from.raw(from.whole());
    const reader = new ByteReader(raw);
    if (from.bad || !operation.header(reader, 0, -1, Infinity)) return null;
    if (erased) stripped.push(sequence);
    if (erased ? raw.length - reader.at !== 32 : !operation.walk(reader) || reader.at !== raw.length) return null;
    if (operation.sealed !== (scope.keys !== null && operation.payloadLength > 0)) return null;
    if (operation.sealed && !erased) scope.keys!.used.add(operation.key);
    // A name in a header of its own means the same as in the table: numbers were given in the order of the whole log.
    bytes.raw(raw);
    starts[row + 1] = bytes.at;
  }
  if (kept[count - 1] !== base - 1) return null;
  const log = scope.ensure({ author, epoch });
  if (log.length > 0) return null;
  const stamp = { ms: rows.ms[count - 1]!, count: rows.counts[count - 1]! };
  if (!log.begin({ length: base, chain, signature }, stamp)) return null;
  Object.assign(log, { ...rows, ...chains, starts, bytes: bytes.taken(), kept, keptMasks: masks, keptNames: names });
  use(log.usage, count, bytes.at);
  for (const each of stripped) log.stripped.add(each);
  for (const each of stripped) log.erasing.add(each);
  for (const name of named) {
    const { index } = scope.ensure(name);
    const number = log.logs.push(index) - 1;
    if (!log.numbers.has(index)) log.numbers.set(index, number);
  }
  scope.headMoved(log);
  return log;
}
