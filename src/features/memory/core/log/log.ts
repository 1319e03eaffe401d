/**
 * The append-only operation log of one author (a signing key) in one epoch of one memory scope.
 * Each operation is hashed onto the previous one and the head is signed, so one signature covers a
 * whole batch and everything before it. A log contains only verified or locally written operations.
 *
 *   chain(0) = H("skein memory log 1" scope author epoch)      chain(i+1) = H(chain(i) header(i) H(payload(i)))
 *
 * An operation creates or changes one record (a memory). Each of its field changes is an item,
 * which is live until a later operation supersedes it. The payload has the values. The chain covers
 * only a payload's hash, so an erased payload can be "stripped": replaced by that hash. Operations
 * are kept in parallel typed arrays, indexed by row. Rows equal sequence numbers until the log is
 * compacted.
 *
 * An author starts a new epoch whenever it opens the scope. Otherwise, a restore from a backup
 * could reuse sequence numbers and fork the log: sign two different operations at one position. A
 * forked log is frozen, which means that it is ignored from the fork on.
 */
import { assert, concat, equalBytes, hex, utf8 } from '../../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import type { FoldedLog, KeptRecord } from './live-record.ts';
import type { GroupKeys } from '../sharing/group-keys.ts';
import { ByteReader, type ByteWriter } from './byte-codec.ts';
import {
  AUTHOR_BYTES,
  EPOCH_MAX,
  KINDS,
  type LogName,
  OperationReader,
  SEQUENCE_MAX,
} from './operation.ts';

export const SIGNATURE_BYTES = 64;
// The approximate spacing of retained signatures, and so the smallest unit in which a log is sent.
const MARK_BYTES = 16_384;
const REFERENCES_MAX = 65_536; // other logs that one log may refer to

/**
 * A signed head, at which a segment may end. It covers the first `length` operations, which hash to
 * `chain`.
 */
export interface SignedHead {
  readonly length: number;
  readonly chain: Uint8Array;
  readonly signature: Uint8Array;
}

/**
 * A signed range of a log, as sent and stored. `bytes` has the headers and payloads, with a 32-byte
 * hash for each stripped payload.
 */
export interface Segment {
  readonly name: LogName;
  readonly from: number;
  readonly count: number;
  /** The sequence numbers whose payloads are stripped, in ascending order. */
  readonly stripped: readonly number[];
  readonly bytes: Uint8Array;
  readonly signature: Uint8Array;
}

/**
 * The operations that a compaction keeps: their sequence numbers, and the masks of their live
 * items.
 */
export interface KeptRows {
  readonly kept: Uint32Array;
  readonly masks: Uint32Array;
  /** Kept operations whose payloads are dropped, because they have no live items. */
  readonly bare: ReadonlySet<number>;
  /** How many other logs the compacted operations referred to for the first time. */
  readonly names: number;
}

export interface Appended {
  /** The logs that the new operations refer to for the first time, in order. */
  readonly names: readonly LogName[];
  /** The sequence numbers of the new erase operations. */
  readonly erases: readonly number[];
}

export type LogRefusal = 'bytes' | 'signature' | 'full' | 'gap' | 'frozen' | 'quota';

/** How much of its quota an author uses in a scope. */
export interface Usage {
  operations: number;
  bytes: number;
  /**
   * How many logs the author referred to that were unknown at the time. Each is charged to its
   * quota, because it takes RAM.
   */
  invented: number;
}

export function addUsage(usage: Usage, operations: number, bytes: number): void {
  usage.operations += operations;
  usage.bytes += bytes;
}

export class Log implements FoldedLog {
  readonly name: LogName;
  /** This log's position in the scope's list of logs on this replica. */
  readonly index: number;
  /**
   * `low` and `high` are the first eight bytes of `first`, the initial chain value. They identify
   * the log between replicas.
   */
  readonly low: number;
  readonly high: number;
  readonly first: Uint8Array;
  /** The same eight bytes in hexadecimal: the prefix of the ids of the log's records. */
  readonly tag: string;
  length = 0;
  /**
   * The compaction point. Of the earlier operations only those in `kept` remain, with their live
   * items in `keptMasks`.
   */
  base = 0;
  kept: Uint32Array = new Uint32Array(0);
  keptMasks: Uint32Array = new Uint32Array(0);
  /**
   * How many other logs the compacted operations referred to. They are the first entries of `logs`,
   * after the log itself.
   */
  keptNames = 0;
  /**
   * The length up to which the history is settled, because it has been compacted. A fork found
   * later freezes the log no earlier than here.
   */
  agreedLength = 0;
  /** How many operations have been folded (applied) into the scope's state. */
  folded = 0;
  /**
   * The first sequence number for which the author signed two versions, or null. Operations from
   * there on are ignored.
   */
  frozenAt: number | null = null;
  /** The maximum number of valid operations. It is finite if the author was revoked. */
  limit: number = Infinity;
  /** The chain value after the last operation. It is updated in place. */
  chain: Uint8Array;
  bytes: Uint8Array = NO_BYTES;
  /** By row, the offset of each operation in `bytes`, followed by the end of the last one. */
  starts: Uint32Array = new Uint32Array(9);
  /**
   * By row, the hybrid timestamp (`ms`, `counts`) and the first eight bytes of the chain after the
   * operation (`lows`, `highs`).
   */
  ms: Float64Array = new Float64Array(8);
  counts: Uint16Array = new Uint16Array(8);
  lows: Int32Array = new Int32Array(8);
  highs: Int32Array = new Int32Array(8);
  /**
   * An operation refers to other logs by small reference numbers. This maps those numbers to the
   * scope's log indexes, with 0 for the log itself. `numbers` is the inverse.
   */
  readonly logs: number[];
  readonly numbers: Map<number, number>;
  /** The sequence numbers of the operations whose payloads are replaced by hashes. */
  readonly stripped: Set<number> = new Set();
  /**
   * Sequence numbers that an authorized erase operation targets, whether or not they have arrived.
   */
  readonly erasing: Set<number> = new Set();
  /** The signed heads that are retained (marks), in ascending order of length. */
  readonly marks: SignedHead[] = [];
  /**
   * The records that this log's operations created, by sequence number, from `base` up to `folded`.
   * `early` has the records that were created before `base`, and those whose creation has not been
   * applied yet.
   */
  records: (KeptRecord | null)[] = [];
  early: Map<number, KeptRecord> = new Map();
  /**
   * The digest of this log's head that is currently in `Scope.heads`, the summary that replicas
   * compare in a sync. It is valid only if `headKnown` is true.
   */
  headLow = 0;
  headHigh = 0;
  headKnown = false;
  /** Shared with the author's other logs in the scope. */
  usage: Usage = { operations: 0, bytes: 0, invented: 0 };
  /** Sequence numbers whose payloads were stripped or restored since the log was last stored. */
  readonly rewritten: Set<number> = new Set();
  /** The group keys of an encrypted scope, or null if it is unencrypted. */
  readonly keys: GroupKeys | null;
  readonly #changed: Set<Log>;
  readonly #crypto: Crypto;
  readonly #operation = new OperationReader();

  /** The log adds itself to the set `changed` whenever it has data to store. */
  constructor(
    name: LogName,
    index: number,
    scope: Uint8Array,
    primitives: Crypto,
    changed: Set<Log>,
    keys: GroupKeys | null = null,
  ) {
    this.keys = keys;
    this.#changed = changed;
    this.name = name;
    this.index = index;
    this.#crypto = primitives;
    this.first = initialChain(name, scope, primitives);
    this.tag = logTag(this.first);
    this.chain = this.first.slice();
    const view = new DataView(this.first.buffer, this.first.byteOffset);
    this.low = view.getInt32(0);
    this.high = view.getInt32(4);
    this.logs = [index];
    this.numbers = new Map([[index, 0]]);
  }

  /** How many operations a signature covers. Only these can be sent. */
  get signed(): number {
    return this.marks.at(-1)?.length ?? 0;
  }

  /** How many operations may be applied, given any revocation or fork. */
  get foldable(): number {
    return Math.min(this.length, this.limit, this.frozenAt ?? Infinity);
  }

  /** The number of bytes in use in `bytes`. */
  get end(): number {
    return this.starts[this.row(this.length)]!;
  }

  /** Returns an operation's index in the arrays, or -1 if compaction dropped it. */
  row(sequence: number): number {
    const { base, kept } = this;
    if (sequence >= base) return sequence - base + kept.length;
    let from = 0;
    let to = kept.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (kept[middle]! < sequence) from = middle + 1;
      else to = middle;
    }
    return kept[from] === sequence ? from : -1;
  }

  stamp(sequence: number): { readonly ms: number; readonly count: number } {
    if (sequence < 0) return { ms: 0, count: 0 };
    const row = this.row(sequence);
    return { ms: this.ms[row]!, count: this.counts[row]! };
  }

  /**
   * `lowAt` and `highAt` return the first eight bytes of the chain after an operation, as two
   * 32-bit integers.
   */
  lowAt(sequence: number): number {
    return this.lows[this.row(sequence)]!;
  }

  highAt(sequence: number): number {
    return this.highs[this.row(sequence)]!;
  }

  startOffset(sequence: number): number {
    return this.starts[this.row(sequence)]!;
  }

  endOffset(sequence: number): number {
    return this.starts[this.row(sequence) + 1]!;
  }

  /** Reads the header of an operation that is in the log. */
  read(sequence: number, into: OperationReader): void {
    const from = storedReader;
    const row = this.row(sequence);
    from.bytes = this.bytes;
    from.at = this.starts[row]!;
    from.end = this.starts[row + 1]!;
    // A header stores its timestamp relative to the previous operation, which compaction may have
    // dropped. The timestamp decoded for a compacted operation is therefore meaningless, and
    // callers must use `stamp`. The previous count is given as -1 only so that the header passes
    // validation.
    const hasNoPredecessor = sequence === 0 || row < this.kept.length;
    const isValid = into.readHeader(
      from,
      hasNoPredecessor ? 0 : this.ms[row - 1]!,
      hasNoPredecessor ? (sequence === 0 ? 0 : -1) : this.counts[row - 1]!,
      Infinity,
    );
    assert(isValid, `operation ${sequence} of a log is stored but unreadable`);
  }

  /**
   * Positions `into` at the values of the operation that `read` has just read, decrypting them if
   * needed. Returns false if they cannot be decrypted or are malformed.
   */
  values(sequence: number, operation: OperationReader, into: ByteReader): boolean {
    const end = this.endOffset(sequence);
    into.bytes = this.bytes;
    into.at = operation.payload;
    into.end = end;
    if (!operation.sealed || this.stripped.has(sequence)) return true;
    const place = { first: this.first, sequence, ...this.stamp(sequence) };
    const bytes = this.keys?.unseal(place, this.bytes.subarray(operation.payload, end)) ?? null;
    if (bytes === null) return false;
    into.bytes = bytes;
    into.at = 0;
    into.end = bytes.length;
    // Only the ciphertext was verified on arrival, so the plaintext must be validated here.
    const isValid = operation.skipValues(into);
    into.at = 0;
    into.failed = false;
    return isValid;
  }

  /**
   * Appends a local operation whose payload starts at offset `payload`. It cannot be sent until it
   * is signed.
   */
  write(
    operation: Uint8Array,
    payload: number,
    stamp: { readonly ms: number; readonly count: number },
  ): void {
    const { length } = this;
    assert(length < SEQUENCE_MAX, 'the log is full: start a new epoch');
    this.#reserve(1, operation.length);
    this.bytes.set(operation, this.end);
    const hash = this.#crypto.hash(operation.subarray(payload), hashBuffer);
    this.chain = extendChain(this.chain, operation, 0, payload, hash, this.#crypto, this.chain);
    this.#storeRow(length, this.end + operation.length, stamp.ms, stamp.count, this.chain);
    this.length += 1;
  }

  /** Signs all operations written so far. */
  sign(keys: KeyPair): void {
    if (this.signed === this.length) return;
    this.#addSignature(
      this.#crypto.sign(keys.secretKey, this.#headStatement(this.length, this.chain)),
    );
  }

  /**
   * Verifies and appends a segment atomically, skipping the first `skip` operations, which the log
   * already has. Costs one signature check, plus two hashes per operation.
   */
  append(segment: Segment, skip = 0): { readonly refused: LogRefusal } | Appended {
    if (this.frozenAt !== null && this.length >= this.frozenAt) return { refused: 'frozen' };
    const count = segment.count - skip;
    const start = this.end;
    if (this.length + count > SEQUENCE_MAX || start + segment.bytes.length > 0xffff_ffff) {
      return { refused: 'full' };
    }
    this.#reserve(count, segment.bytes.length);
    const at = skip === 0 ? 0 : this.#offsetAfter(segment, skip);
    this.bytes.set(segment.bytes.subarray(at), start);
    const from = new ByteReader(this.bytes, start, start + segment.bytes.length - at);
    let chain: Uint8Array = this.chain.slice();
    let { ms, count: stampCount } = this.stamp(this.length - 1);
    const names: LogName[] = [];
    const operation = this.#operation;
    let nextStripped = segment.stripped.findIndex((each) => each >= this.length);
    const stripped: number[] = [];
    const erases: number[] = [];
    for (let i = 0; i < count; i++) {
      const sequence = this.length + i;
      if (!operation.readHeader(from, ms, stampCount, this.logs.length + names.length)) {
        return { refused: 'bytes' };
      }
      for (const name of operation.names) names.push(name);
      if (KINDS[operation.kind] === 'erase') erases.push(sequence);
      // An encrypted scope rejects plaintext payloads from any author, and an unencrypted scope
      // rejects encrypted ones.
      if (operation.sealed !== (this.keys !== null && operation.payloadLength > 0)) {
        return { refused: 'bytes' };
      }
      let hash: Uint8Array;
      if (nextStripped !== -1 && segment.stripped[nextStripped] === sequence) {
        stripped.push(sequence);
        nextStripped += 1;
        hash = from.raw(32);
        if (from.failed) return { refused: 'bytes' };
      } else {
        if (!operation.skipPayload(from)) return { refused: 'bytes' };
        if (operation.sealed) this.keys!.used.add(operation.key);
        hash = this.#crypto.hash(this.bytes.subarray(operation.payload, from.at), hashBuffer);
      }
      chain = extendChain(
        chain,
        this.bytes,
        operation.start,
        operation.payload,
        hash,
        this.#crypto,
        chain,
      );
      ({ ms, count: stampCount } = operation);
      this.#storeRow(sequence, from.at, ms, stampCount, chain);
    }
    if (from.at !== from.end || this.logs.length + names.length > REFERENCES_MAX) {
      return { refused: 'bytes' };
    }
    const length = this.length + count;
    if (
      !this.#crypto.verify(
        this.name.author,
        this.#headStatement(length, chain, { ms, count: stampCount }),
        segment.signature,
      )
    ) {
      return { refused: 'signature' };
    }
    this.length = length;
    this.chain = chain;
    for (const each of stripped) this.stripped.add(each);
    this.#addSignature(segment.signature.slice());
    return { names, erases };
  }

  /**
   * Returns segments with about `bytesMax` bytes of operations in total, starting at `from`.
   * Several short segments are sent instead of one long one, so that the receiver gets the
   * intermediate signatures. It can compact the log only at a signature.
   */
  segments(from: number, bytesMax: number): readonly Segment[] {
    const segments: Segment[] = [];
    let left = bytesMax;
    for (let at = from; left > 0;) {
      const segment = this.segment(at, MARK_BYTES);
      if (segment === null) break;
      segments.push(segment);
      at += segment.count;
      left -= segment.bytes.length;
    }
    return segments;
  }

  /**
   * Returns the segment from `from` to the last signature within `bytesMax`, or else to the next
   * signature. Returns null if there is none.
   */
  segment(from: number, bytesMax: number): Segment | null {
    let mark: SignedHead | null = null;
    for (let i = firstAfter(this.marks, from); i < this.marks.length; i++) {
      const each = this.marks[i]!;
      if (mark !== null && this.startOffset(each.length) - this.startOffset(from) > bytesMax) break;
      mark = each;
    }
    return mark === null ? null : this.between(from, mark.length, mark.signature);
  }

  /**
   * Returns the operations [from, to) with their current payloads. `signature` must be the one that
   * ends at `to`.
   */
  between(from: number, to: number, signature: Uint8Array): Segment {
    return {
      name: this.name,
      from,
      count: to - from,
      stripped: [...this.stripped]
        .filter((each) => each >= from && each < to)
        .toSorted((a, b) => a - b),
      bytes: this.bytes.subarray(this.startOffset(from), this.startOffset(to)),
      signature,
    };
  }

  /**
   * Recomputes the chain value before an operation from the preceding signature. This is slow, and
   * needed only to prove a fork.
   */
  chainBefore(sequence: number): Uint8Array {
    const mark = this.marks[firstAfter(this.marks, sequence) - 1];
    let chain = mark?.chain ?? this.first;
    for (let i = mark?.length ?? 0; i < sequence; i++) {
      this.read(i, this.#operation);
      chain = extendChain(
        chain,
        this.bytes,
        this.startOffset(i),
        this.#operation.payload,
        this.payloadHash(i),
        this.#crypto,
      );
    }
    return chain;
  }

  /** Returns an operation's payload, or its 32-byte hash if it was stripped. */
  payload(sequence: number): Uint8Array {
    this.read(sequence, this.#operation);
    return this.bytes.subarray(this.#operation.payload, this.endOffset(sequence));
  }

  payloadHash(sequence: number): Uint8Array {
    const bytes = this.payload(sequence);
    return this.stripped.has(sequence) ? bytes.slice() : this.#crypto.hash(bytes);
  }

  /** Replaces payloads with their hashes. Takes O(length) time for any number of them. */
  strip(...sequences: readonly number[]): void {
    const hashes = new Map<number, Uint8Array>();
    // An erasure can target operations that this replica has already compacted away.
    const hasPayload = (each: number): boolean => !this.stripped.has(each) && this.row(each) !== -1;
    for (const each of sequences) if (hasPayload(each)) hashes.set(each, this.payloadHash(each));
    for (const each of hashes.keys()) this.stripped.add(each);
    if (hashes.size > 0) this.#replace(hashes);
  }

  /**
   * Restores a stripped operation's payload. Returns false if it is not stripped or the hash does
   * not match.
   */
  restorePayload(sequence: number, payload: Uint8Array): boolean {
    if (
      !this.stripped.has(sequence) ||
      !equalBytes(this.#crypto.hash(payload), this.payloadHash(sequence))
    ) {
      return false;
    }
    this.stripped.delete(sequence);
    this.#replace(new Map([[sequence, payload]]));
    return true;
  }

  /**
   * Starts an empty log at a compaction point. Returns false if the author's signature on it is
   * invalid.
   */
  startAtCompaction(
    mark: SignedHead,
    stamp: { readonly ms: number; readonly count: number },
  ): boolean {
    const statement = this.#headStatement(mark.length, mark.chain, stamp);
    if (!this.#crypto.verify(this.name.author, statement, mark.signature)) return false;
    this.marks.push(mark);
    Object.assign(this, {
      base: mark.length,
      length: mark.length,
      folded: mark.length,
      agreedLength: mark.length,
      chain: mark.chain.slice(),
    } satisfies Partial<Log>);
    this.#changed.add(this);
    return true;
  }

  /**
   * Drops the operations before `mark`, except those in `kept`. That list must be ascending and
   * include the last operation before `mark`. The arrays are rebuilt: first the kept operations,
   * then all operations after `mark`.
   */
  compact(mark: SignedHead, { kept, masks, bare, names }: KeptRows): void {
    const at = mark.length;
    assert(at <= this.folded, 'a log is cut behind what is folded');
    const hashes = new Map(
      [...bare].flatMap((each) =>
        this.stripped.has(each) ? [] : [[each, this.payloadHash(each)]],
      ),
    );
    const rows = [...kept].map((sequence) => this.row(sequence));
    const from = this.row(at);
    const to = this.row(this.length);
    const starts = rows.map((row) => this.starts[row]!);
    const ends = rows.map((row) => this.starts[row + 1]!);
    const size = ends.reduce((sum, end, i) => sum + end - starts[i]!, 0);
    const count = rows.length + to - from;
    const bytes = new Uint8Array(
      size + hashes.size * 32 + this.starts[to]! - this.starts[from]! + 256,
    );
    const next = {
      starts: new Uint32Array(count + 9),
      ms: new Float64Array(count + 8),
      counts: new Uint16Array(count + 8),
    };
    const chains = { lows: new Int32Array(count + 8), highs: new Int32Array(count + 8) };
    let end = 0;
    for (const [i, row] of rows.entries()) {
      const hash = hashes.get(kept[i]!);
      if (hash !== undefined) this.read(kept[i]!, this.#operation);
      const keptBytes = this.bytes.subarray(
        this.starts[row],
        hash === undefined ? this.starts[row + 1] : this.#operation.payload,
      );
      bytes.set(keptBytes, end);
      end += keptBytes.length;
      if (hash !== undefined) {
        bytes.set(hash, end);
        end += hash.length;
      }
      next.starts[i + 1] = end;
      next.ms[i] = this.ms[row]!;
      next.counts[i] = this.counts[row]!;
      chains.lows[i] = this.lows[row]!;
      chains.highs[i] = this.highs[row]!;
    }
    const shift = end - this.starts[from]!;
    bytes.set(this.bytes.subarray(this.starts[from], this.starts[to]), end);
    for (let row = from; row < to; row++) {
      next.starts[rows.length + row - from + 1] = this.starts[row + 1]! + shift;
    }
    next.ms.set(this.ms.subarray(from, to), rows.length);
    next.counts.set(this.counts.subarray(from, to), rows.length);
    chains.lows.set(this.lows.subarray(from, to), rows.length);
    chains.highs.set(this.highs.subarray(from, to), rows.length);
    end = this.starts[to]! + shift;
    // `records` must start at the new compaction point, so the earlier ones move to `early`.
    for (const [i, record] of this.records.slice(0, at - this.base).entries()) {
      if (record !== null) this.early.set(this.base + i, record);
    }
    this.records = this.records.slice(at - this.base);
    const keptSet = new Set(kept);
    for (const each of hashes.keys()) {
      this.stripped.add(each);
      this.erasing.add(each);
    }
    for (const each of this.stripped) {
      if (each < at && !keptSet.has(each)) this.stripped.delete(each);
    }
    for (const each of this.erasing) if (each < at && !keptSet.has(each)) this.erasing.delete(each);
    this.marks.splice(
      0,
      this.marks.length,
      mark,
      ...this.marks.filter(({ length }) => length > at),
    );
    addUsage(this.usage, count - this.row(this.length), end - this.end);
    Object.assign(this, {
      ...next,
      ...chains,
      bytes,
      kept,
      keptMasks: masks,
      keptNames: this.keptNames + names,
      base: at,
      agreedLength: Math.max(at, this.agreedLength),
    } satisfies Partial<Log>);
    this.#changed.add(this);
  }

  /** Replaces the payloads of several operations in one pass. */
  #replace(payloads: ReadonlyMap<number, Uint8Array>): void {
    this.#changed.add(this);
    const edits = [...payloads].map(([sequence, payload]) => {
      this.rewritten.add(sequence);
      this.read(sequence, this.#operation);
      const row = this.row(sequence);
      return { row, from: this.#operation.payload, to: this.starts[row + 1]!, payload };
    });
    edits.sort((a, b) => a.row - b.row);
    const { end } = this;
    const delta = edits.reduce(
      (sum, { from, to, payload }) => sum + payload.length - (to - from),
      0,
    );
    addUsage(this.usage, 0, delta);
    this.#reserve(0, Math.max(0, delta));
    const start = edits[0]!.from;
    if (moveBuffer.length < end - start) moveBuffer = new Uint8Array(end - start);
    moveBuffer.set(this.bytes.subarray(start, end));
    let at = start;
    const keep = (from: number, to: number): void => {
      this.bytes.set(moveBuffer.subarray(from - start, to - start), at);
      at += to - from;
    };
    const last = this.row(this.length);
    for (const [i, { row, to, payload }] of edits.entries()) {
      const next = edits[i + 1];
      this.bytes.set(payload, at);
      at += payload.length;
      const shift = at - to;
      keep(to, next?.from ?? end);
      for (let each = row + 1; each <= (next?.row ?? last); each++) this.starts[each]! += shift;
    }
    if (delta < 0) this.bytes.fill(0, end + delta, end);
    moveBuffer.fill(0, 0, end - start); // the scratch buffer may contain erased text
  }

  /** Returns the offset in a segment after its first `count` operations. */
  #offsetAfter(segment: Segment, count: number): number {
    return segmentOffsets(segment, this.stamp(segment.from - 1), count)!.at(-1)!;
  }

  #addSignature(signature: Uint8Array): void {
    this.#changed.add(this);
    const before = this.marks.at(-2);
    // The latest signature is always kept. Earlier ones are thinned out to about one per
    // `MARK_BYTES`.
    if (before !== undefined && this.end - this.startOffset(before.length) < MARK_BYTES) {
      this.marks.pop();
    }
    this.marks.push({ length: this.length, chain: this.chain.slice(), signature });
  }

  #headStatement(length: number, chain: Uint8Array, stamp = this.stamp(length - 1)): Uint8Array {
    return headStatement(this.first, length, chain, stamp.ms, stamp.count);
  }

  #storeRow(sequence: number, end: number, ms: number, count: number, chain: Uint8Array): void {
    const row = this.row(sequence);
    this.starts[row + 1] = end;
    this.ms[row] = ms;
    this.counts[row] = count;
    this.lows[row] = (chain[0]! << 24) | (chain[1]! << 16) | (chain[2]! << 8) | chain[3]!;
    this.highs[row] = (chain[4]! << 24) | (chain[5]! << 16) | (chain[6]! << 8) | chain[7]!;
  }

  /**
   * Preallocates space for this many more bytes of operations, to avoid repeated growth while
   * loading.
   */
  preallocate(bytes: number): void {
    this.#reserve(Math.ceil((bytes * this.length) / this.end), bytes);
  }

  #reserve(operations: number, bytes: number): void {
    const needed = this.end + bytes;
    if (needed > this.bytes.length) {
      // Untouched pages cost no physical memory.
      const larger = new Uint8Array(Math.ceil(needed * 1.5));
      larger.set(this.bytes.subarray(0, this.end));
      this.bytes = larger;
    }
    const count = this.row(this.length) + operations;
    if (count > this.ms.length) {
      const capacity = Math.ceil(count * 1.5);
      this.starts = copyInto(new Uint32Array(capacity + 1), this.starts);
      this.ms = copyInto(new Float64Array(capacity), this.ms);
      this.counts = copyInto(new Uint16Array(capacity), this.counts);
      this.lows = copyInto(new Int32Array(capacity), this.lows);
      this.highs = copyInto(new Int32Array(capacity), this.highs);
    }
  }
}

/** Returns the index of the first mark that covers more than `length` operations. */
function firstAfter(marks: readonly SignedHead[], length: number): number {
  let from = 0;
  let to = marks.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (marks[middle]!.length > length) to = middle;
    else from = middle + 1;
  }
  return from;
}

function copyInto<T extends { set(from: T): void }>(to: T, from: T): T {
  to.set(from);
  return to;
}

// Reused to read stored operations, which are already validated.
const storedReader = new ByteReader(new Uint8Array(0));
const hashBuffer = new Uint8Array(32);
const NO_BYTES = new Uint8Array(0); // shared by the many logs that are referred to but empty
// Scratch space for the bytes that move when a payload changes length.
let moveBuffer = new Uint8Array(0);
let scratch = new Uint8Array(1024);
/** Cached views of `scratch`, by length. Creating one costs about a tenth of a hash. */
let views: Uint8Array[] = [];

/**
 * Returns the chain value after an operation whose header is `bytes[start..payload]`. `into` is an
 * optional output buffer.
 */
export function extendChain(
  chain: Uint8Array,
  bytes: Uint8Array,
  start: number,
  payload: number,
  payloadHash: Uint8Array,
  primitives: Crypto,
  into?: Uint8Array,
): Uint8Array {
  const header = payload - start;
  const length = header + 64;
  if (scratch.length < length) {
    scratch = new Uint8Array(length + 1024);
    views = [];
  }
  scratch.set(chain);
  if (header < 48) for (let i = 0; i < header; i++) scratch[32 + i] = bytes[start + i]!;
  else scratch.set(bytes.subarray(start, payload), 32);
  scratch.set(payloadHash, 32 + header);
  if (length > 256) return primitives.hash(scratch.subarray(0, length), into);
  return primitives.hash((views[length] ??= scratch.subarray(0, length)), into);
}

/**
 * Returns the offsets of a segment's first `count` operations, followed by the end of the last one.
 * Returns null if they are malformed.
 */
export function segmentOffsets(
  segment: Segment,
  before: { readonly ms: number; readonly count: number },
  count: number,
): readonly number[] | null {
  const from = new ByteReader(segment.bytes);
  const operation = new OperationReader();
  const offsets = [0];
  const stripped = new Set(segment.stripped);
  let { ms, count: stampCount } = before;
  for (let i = 0; i < count; i++) {
    // References to other logs cannot be checked here. They are checked when the segment is
    // appended.
    if (!operation.readHeader(from, ms, stampCount, Infinity)) return null;
    if (stripped.has(segment.from + i)) from.skip(32);
    else if (!operation.skipPayload(from)) return null;
    if (from.failed) return null;
    offsets.push(from.at);
    ({ ms, count: stampCount } = operation);
  }
  return offsets;
}

const LOG_DOMAIN = utf8('skein memory log 1');
const HEAD_DOMAIN = utf8('skein memory head 1');

/** Returns a log's initial chain value. `scope` is the 32-byte hash of the scope's definition. */
export function initialChain(name: LogName, scope: Uint8Array, primitives: Crypto): Uint8Array {
  assert(
    name.author.length === AUTHOR_BYTES,
    `an author is a key of ${AUTHOR_BYTES} bytes, not ${name.author.length}`,
  );
  assert(name.epoch >= 0 && name.epoch <= EPOCH_MAX, `invalid epoch ${name.epoch}`);
  const epoch = new Uint8Array(4);
  new DataView(epoch.buffer).setUint32(0, name.epoch);
  return primitives.hash(concat(LOG_DOMAIN, scope, name.author, epoch));
}

/**
 * Returns the bytes that an author signs: the log's identity, length, last timestamp and chain
 * value.
 */
export function headStatement(
  first: Uint8Array,
  length: number,
  chain: Uint8Array,
  ms: number,
  count: number,
): Uint8Array {
  const numbers = new Uint8Array(14);
  const view = new DataView(numbers.buffer);
  view.setUint32(0, length);
  view.setFloat64(4, ms);
  view.setUint16(12, count);
  return concat(HEAD_DOMAIN, first, numbers, chain);
}

export function writeSegment(
  to: ByteWriter,
  { name, from, count, stripped, bytes, signature }: Segment,
): void {
  to.raw(name.author);
  to.varint(name.epoch);
  to.varint(from);
  to.varint(count);
  to.varint(stripped.length);
  let last = from;
  for (const each of stripped) {
    to.varint(each - last);
    last = each;
  }
  to.varint(bytes.length);
  to.raw(bytes);
  to.raw(signature);
}

export function readSegment(from: ByteReader): Segment | null {
  const author = from.raw(AUTHOR_BYTES).slice();
  const epoch = from.varint();
  const start = from.varint();
  const count = from.varint();
  const strippedCount = from.varint();
  if (from.failed || epoch > EPOCH_MAX || count === 0 || start + count > SEQUENCE_MAX) return null;
  if (strippedCount > count || strippedCount > from.end - from.at) return null;
  const stripped: number[] = [];
  let last = start;
  for (let i = 0; i < strippedCount; i++) {
    const delta = from.varint();
    if (i > 0 && delta === 0) return null;
    last += delta;
    stripped.push(last);
  }
  if (last >= start + count) return null;
  const length = from.varint();
  // An operation takes at least one byte, so a false count cannot force a large allocation.
  if (count > length) return null;
  const bytes = from.raw(length);
  const signature = from.raw(SIGNATURE_BYTES);
  return from.failed
    ? null
    : { name: { author, epoch }, from: start, count, stripped, bytes, signature };
}

/** Returns the log's tag: the 16 hexadecimal digits with which the ids of its records begin. */
export function logTag(first: Uint8Array): string {
  return hex(first.subarray(0, 8));
}
