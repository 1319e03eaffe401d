/**
 * Compacts the operation logs of a memory scope, and encodes the compacted prefix of a log.
 *
 * An operation changes fields of one record (a memory). Each field change is an item, which is live
 * until a later operation supersedes it. A set of one operation's items is a bit mask. A `LocalDot`
 * identifies an operation, or the record that it created. An operation refers to other logs by
 * number, through its own log's table of referenced logs (`log.logs`).
 *
 * An operation is stable once every replica has it. Of the stable operations, only those with a
 * live item need to be kept. They are called rows, and `log.kept` lists their sequence numbers. A
 * row has lost its neighbours, so the log's hash chain can no longer verify it. Rows are therefore
 * read only from the host's own store or from a peer's snapshot (see `compaction-merge.ts`).
 *
 *   before   ○ ● ○ ○ ● ○ ○ ┊ ● ○ ●      ● live    ○ superseded
 *   after      ●     ●     ┊ ● ○ ●      ┊ compaction point (`log.base`): stable, and at the end of a signed batch
 *
 * The last operation before the point is always kept (without its payload if superseded), because
 * later timestamps are relative to it. No compacted operation may refer to an uncompacted
 * operation. If one does, its log's compaction point moves back before it.
 *
 * The encoding:
 *
 *   compacted log   author · epoch · length · chain · signature · referenced logs · rows
 *   row             sequence · mask · ms · count · 8 bytes of the chain · erased flag · length · header and payload
 */
import { assert } from '../../../../core/kernel/index.ts';
import { LargeMap } from '../../../../core/structures/large-map.ts';
import { makeDot, type LocalDot } from './live-record.ts';
import { ByteReader, type ByteWriter } from './byte-codec.ts';
import { type Log, type SignedHead, type KeptRows, SIGNATURE_BYTES, addUsage } from './log.ts';
import {
  AUTHOR_BYTES,
  EPOCH_MAX,
  KINDS,
  type LogName,
  OperationReader,
  SEQUENCE_MAX,
} from './operation.ts';
import type { Scope } from '../scopes/scope.ts';

/** The mask that covers all items of an operation. */
const ALL = 0xffff_ffff;

/**
 * One incremental compaction. It reads a limited number of operations per step, and changes no log
 * until it has read all of them.
 */
export class Compaction {
  readonly #scope: Scope;
  /**
   * The new compaction point of each log. It includes the signature at that point, because a
   * concurrent write may make the log discard that signature.
   */
  readonly #points: Map<Log, SignedHead> = new Map();
  /** By operation, the mask of its items that compacted operations supersede. */
  #supersededMasks: LargeMap<LocalDot, number> = new LargeMap();
  readonly #operation = new OperationReader();
  /** For each deleted record, the operation that deleted it (its tombstone). */
  readonly #deleted: Map<LocalDot, LocalDot> = new Map();
  readonly #isSoleReplica: boolean;
  /** The number of operations that are eligible for compaction, in all logs. */
  readonly eligible: number;
  /** The number of operations that were dropped or turned into rows. */
  dropped = 0;
  readonly #work: Generator<void, void>;

  /**
   * - `stable` returns how many operations of a log every replica has.
   * - `portion` is roughly how many operations to compact, oldest logs first.
   * - `alone` means that no other replica can refer to the scope's records, so tombstones can be
   *   dropped too.
   */
  constructor(
    scope: Scope,
    stable: (log: Log) => number,
    {
      portion = Infinity,
      alone = false,
    }: { readonly portion?: number; readonly alone?: boolean } = {},
  ) {
    this.#scope = scope;
    this.#isSoleReplica = alone;
    for (const log of scope.logs) this.#setPoint(log, stable(log));
    this.eligible = this.size;
    let left = this.eligible > portion ? portion : Infinity;
    const dated =
      left === Infinity
        ? []
        : [...this.#points].map(([log, { length }]) => ({
            log,
            length,
            ms: log.stamp(length - 1).ms,
          }));
    for (const { log, length } of dated.toSorted((a, b) => a.ms - b.ms)) {
      if (left <= 0) this.#points.delete(log);
      left -= length - log.base;
    }
    this.#work = this.#run();
  }

  /** The number of operations that this compaction would drop or turn into rows. */
  get size(): number {
    let size = 0;
    for (const [log, { length }] of this.#points) size += length - log.base;
    return size;
  }

  /** Processes up to this many operations. Returns true when the compaction has finished. */
  step(operations: number): boolean {
    for (let left = operations; left > 0; left--) if (this.#work.next().done === true) return true;
    return false;
  }

  *#run(): Generator<void, void> {
    while (!(yield* this.#collectSuperseded())) {
      this.#supersededMasks = new LargeMap();
      this.#deleted.clear();
    }
    for (const [record, dot] of this.#deleted) this.#dropTombstone(record, dot);
    const rows = new Map<Log, KeptRows>();
    for (const [log, { length }] of this.#points) {
      rows.set(log, yield* this.#selectRows(log, length));
    }
    // Give up if some of these operations became invalid in the meantime, because their author was
    // revoked or signed two histories of a log. `foldable` counts a log's valid operations, and
    // `refolding` means that the state still has to be rebuilt. The next compaction takes the
    // change into account.
    const isStillValid = [...this.#points].every(
      ([{ foldable, folded }, { length }]) => length <= Math.min(foldable, folded),
    );
    if (!isStillValid || this.#scope.refolding) return;
    this.dropped = this.size;
    for (const [log, mark] of this.#points) log.compact(mark, rows.get(log)!);
    for (const log of this.#points.keys()) this.#scope.fold.onCompacted(log);
  }

  /**
   * Sets the log's compaction point to its last signature (`log.marks`) at or before `length`. The
   * point never passes the operations applied so far (`folded`) or a fork in the log (`frozenAt`).
   */
  #setPoint(log: Log, length: number): void {
    const limit = Math.min(length, log.folded, log.frozenAt ?? length);
    const end = log.marks.findLast((each) => each.length <= limit);
    if (end !== undefined && end.length > log.base) this.#points.set(log, end);
    else this.#points.delete(log);
  }

  /**
   * Collects what the operations to be compacted supersede. If one refers to an operation that is
   * not being compacted, moves its log's compaction point back and returns false, so that the
   * caller starts again.
   */
  *#collectSuperseded(): Generator<void, boolean> {
    for (const [log, { length }] of this.#points) {
      for (const sequence of log.kept) yield void this.#recordSuperseded(log, sequence);
      for (let sequence = log.base; sequence < length; sequence++) {
        yield;
        if (this.#recordSuperseded(log, sequence)) continue;
        this.#setPoint(log, sequence);
        return false;
      }
    }
    return true;
  }

  /**
   * Records what one operation supersedes. Returns false if it refers to an operation beyond a
   * compaction point.
   */
  #recordSuperseded(log: Log, sequence: number): boolean {
    const operation = this.#operation;
    log.read(sequence, operation);
    const { logs } = this.#scope;
    const superseded: (readonly [LocalDot, number])[] = [];
    // Triples of log number, sequence and the mask of the superseded items. The first triple is the
    // operation that created the record, and is skipped if none of its items is superseded.
    const targets = [
      operation.recordLog,
      operation.recordSeq,
      operation.creationMask,
      ...operation.supersedes,
    ];
    for (let i = operation.creationMask === 0 ? 3 : 0; i < targets.length; i += 3) {
      const target = logs[log.logs[targets[i]!]!]!;
      if (targets[i + 1]! >= (this.#points.get(target)?.length ?? target.base)) return false;
      const erases = KINDS[operation.kind] === 'erase';
      if (erases && !this.#scope.mayErase(log.name.author, target.name.author)) continue;
      superseded.push([makeDot(target.index, targets[i + 1]!), erases ? ALL : targets[i + 2]!]);
    }
    if (this.#isSoleReplica && KINDS[operation.kind] === 'delete') {
      this.#deleted.set(
        makeDot(log.logs[operation.recordLog]!, operation.recordSeq),
        makeDot(log.index, sequence),
      );
    }
    for (const [dot, mask] of superseded) {
      this.#supersededMasks.set(dot, ((this.#supersededMasks.get(dot) ?? 0) | mask) >>> 0);
    }
    return true;
  }

  /**
   * Drops a deleted record entirely if only its tombstone `dot` is still live. The record's `live`
   * list is flat: `[dot, mask, ...]`.
   */
  #dropTombstone(record: LocalDot, dot: LocalDot): void {
    const live = this.#scope.fold.record(record)?.live;
    if (live?.length !== 2 || live[0] !== dot) return;
    this.#supersededMasks.set(dot, ALL);
    this.#scope.fold.forget(record);
  }

  /**
   * Whether the operation in `#operation` supersedes a row that an earlier compaction kept, in a
   * log that this compaction does not change.
   */
  #supersedesOldRow(log: Log): boolean {
    const { recordLog, recordSeq, creationMask, supersedes } = this.#operation;
    const isRow = (number: number, sequence: number): boolean => {
      const target = this.#scope.logs[log.logs[number]!]!;
      return sequence < target.base && !this.#points.has(target) && target.row(sequence) !== -1;
    };
    if (creationMask !== 0 && isRow(recordLog, recordSeq)) return true;
    for (let i = 0; i < supersedes.length; i += 3) {
      if (isRow(supersedes[i]!, supersedes[i + 1]!)) return true;
    }
    return false;
  }

  /** Selects the operations to keep as rows, each with the mask of its live items. */
  *#selectRows(log: Log, end: number): Generator<void, KeptRows> {
    const kept: number[] = [];
    const masks: number[] = [];
    // The kept operations that have no live items, and so lose their payloads.
    const bare = new Set<number>();
    // How many other logs the compacted operations refer to for the first time.
    let names = 0;
    const keep = (sequence: number, items: number): void => {
      const dot = makeDot(log.index, sequence);
      const mask = (items & ~(this.#supersededMasks.get(dot) ?? 0)) >>> 0;
      // An operation without live items is dropped, with three exceptions:
      // - It created a record that is still live, and so has the creation time.
      // - It supersedes a row of an earlier compaction, which must stay superseded.
      // - It is the last one before the compaction point.
      const createsLiveRecord =
        this.#operation.creates && (this.#scope.fold.record(dot)?.live.length ?? 0) > 0;
      if (
        mask === 0 &&
        !createsLiveRecord &&
        !this.#supersedesOldRow(log) &&
        sequence !== end - 1
      ) {
        return;
      }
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

/** An operation that is kept in the compacted prefix of a log. */
export interface CompactedRow {
  readonly sequence: number;
  /** The bit mask of its items that no compacted operation supersedes. */
  readonly mask: number;
  /** `ms` and `count` are its hybrid logical timestamp. */
  readonly ms: number;
  readonly count: number;
  /** `low` and `high` are the first eight bytes of the hash chain after this operation. */
  readonly low: number;
  readonly high: number;
  /** Whether the payload is replaced by its hash. */
  readonly stripped: boolean;
  /** Header and payload. */
  readonly bytes: Uint8Array;
}

/** The compacted prefix of a log, independent of any scope. */
export interface CompactedLog {
  readonly name: LogName;
  /** The author's signature at the compaction point. */
  readonly mark: SignedHead;
  /** The logs that the compacted operations referred to, in order of first reference. */
  readonly named: readonly LogName[];
  /** In ascending order. Always includes the last operation before the compaction point. */
  readonly rows: readonly CompactedRow[];
}

/** Returns an operation of the log as a row. The row shares the log's buffer. */
export function operationAsRow(log: Log, sequence: number, mask: number): CompactedRow {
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

/** Returns the compacted prefix of a log. The result is valid until the log changes. */
export function compactedPrefix(scope: Scope, log: Log): CompactedLog {
  const [mark] = log.marks;
  assert(log.base > 0 && mark?.length === log.base, 'the log has not been compacted');
  return {
    name: log.name,
    mark,
    named: log.logs.slice(1, log.keptNames + 1).map((index) => scope.logs[index]!.name),
    rows: Array.from(log.kept, (sequence, i) => operationAsRow(log, sequence, log.keptMasks[i]!)),
  };
}

/** Encodes the compacted prefix of a log. */
export function writeCompactedLog(writer: ByteWriter, scope: Scope, log: Log): void {
  const { name, mark, named, rows } = compactedPrefix(scope, log);
  writer.raw(name.author);
  for (const number of [name.epoch, mark.length]) writer.varint(number);
  writer.raw(mark.chain);
  writer.raw(mark.signature);
  writer.varint(named.length);
  for (const { author, epoch } of named) {
    writer.raw(author);
    writer.varint(epoch);
  }
  writer.varint(rows.length);
  let last = 0;
  for (const { sequence, mask, ms, count, low, high, stripped, bytes } of rows) {
    for (const number of [sequence - last, mask, ms, count, low >>> 0, high >>> 0]) {
      writer.varint(number);
    }
    last = sequence;
    writer.byte(stripped ? 1 : 0);
    writer.varint(bytes.length);
    writer.raw(bytes);
  }
}

/**
 * Restores a compacted prefix from the host's own store. The caller must restore the prefixes of
 * all logs first, then call `scope.fold.clear()` to build the state from them, and only then load
 * the later operations.
 */
export function restoreCompactedLog(reader: ByteReader, scope: Scope): Log | null {
  const compacted = parseCompactedLog(reader, scope);
  return compacted === null ? null : initFromCompactedLog(compacted, scope);
}

/**
 * Decodes a compacted prefix, or returns null if it is malformed for this scope. The rows share the
 * reader's buffer.
 */
export function parseCompactedLog(input: ByteReader, { keys }: Scope): CompactedLog | null {
  const author = input.raw(AUTHOR_BYTES).slice();
  const epoch = input.varint();
  const base = input.varint();
  const chain = input.raw(32).slice();
  const signature = input.raw(SIGNATURE_BYTES).slice();
  const referencedLogCount = input.varint();
  if (
    input.failed ||
    epoch > EPOCH_MAX ||
    base === 0 ||
    base > SEQUENCE_MAX ||
    referencedLogCount > input.end - input.at
  ) {
    return null;
  }
  const named = Array.from({ length: referencedLogCount }, () => ({
    author: input.raw(AUTHOR_BYTES).slice(),
    epoch: input.varint(),
  }));
  const length = input.varint();
  if (
    input.failed ||
    length === 0 ||
    length > input.end - input.at ||
    named.some((each) => each.epoch > EPOCH_MAX)
  ) {
    return null;
  }
  const rows: CompactedRow[] = [];
  const operation = new OperationReader();
  let sequence = 0;
  while (rows.length < length) {
    const delta = input.varint();
    sequence += delta;
    if ((rows.length > 0 && delta === 0) || sequence >= base) return null;
    const mask = input.varint() >>> 0;
    const ms = input.varint();
    const count = input.varint();
    const low = input.varint() | 0;
    const high = input.varint() | 0;
    const stripped = input.byte() === 1;
    const bytes = input.raw(input.varint());
    const reader = new ByteReader(bytes);
    if (
      input.failed ||
      !operation.readHeader(reader, 0, -1, Infinity) ||
      !refersToKnownLogs(operation, referencedLogCount)
    ) {
      return null;
    }
    if (
      stripped
        ? bytes.length - reader.at !== 32
        : !operation.skipPayload(reader) || reader.at !== bytes.length
    ) {
      return null;
    }
    if (operation.sealed !== (keys !== null && operation.payloadLength > 0)) return null;
    if (operation.sealed && !stripped) keys!.used.add(operation.key);
    rows.push({ sequence, mask, ms, count, low, high, stripped, bytes });
  }
  return sequence === base - 1
    ? { name: { author, epoch }, mark: { length: base, chain, signature }, named, rows }
    : null;
}

/**
 * Whether an operation refers only to its own log and to the first `referencedLogCount` entries in
 * its log's table of referenced logs.
 */
function refersToKnownLogs(
  { recordLog, supersedes, sources }: OperationReader,
  referencedLogCount: number,
): boolean {
  for (let i = 0; i < supersedes.length; i += 3) {
    if (supersedes[i]! > referencedLogCount) return false;
  }
  for (let i = 0; i < sources.length; i += 2) if (sources[i]! > referencedLogCount) return false;
  return recordLog <= referencedLogCount;
}

/**
 * Initializes an empty log from a compacted prefix. Returns null if the log is not empty, or the
 * author did not sign this length and chain. The rows are not verified here.
 */
export function initFromCompactedLog(
  { name, mark, named, rows }: CompactedLog,
  scope: Scope,
): Log | null {
  const log = scope.ensure(name);
  if (log.length > 0 || !log.startAtCompaction(mark, rows.at(-1)!)) return null;
  const { length } = rows;
  const size = rows.reduce((sum, { bytes }) => sum + bytes.length, 0);
  log.bytes = new Uint8Array(size);
  // One array for each field of the rows, with room for eight more operations. `starts` also has
  // the end of the last one.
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
  addUsage(log.usage, length, size);
  // Rebuild the table of referenced logs in its original order, because the rows' headers refer to
  // logs by their position in it.
  for (const each of named) {
    const { index } = scope.ensure(each);
    const number = log.logs.push(index) - 1;
    if (!log.numbers.has(index)) log.numbers.set(index, number);
  }
  scope.updateHead(log);
  return log;
}
