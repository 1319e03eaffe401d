/**
 * Encodes, decodes and merges snapshots. Compaction replaces the first `base` operations of a log
 * with a `CompactedLog`, and a snapshot contains the `CompactedLog` of every log of a memory scope.
 * A replica needs a snapshot when it lacks operations that a peer has compacted. The replica merges
 * the snapshot with its own logs (see `compaction-merge.ts`) into a new `Scope`, which is built and
 * stored beside the old one. The old scope stays in use until the new one replaces it.
 *
 * A snapshot has these bytes:
 *   count, then for each compacted log     its byte length and its bytes (see `compaction.ts`)
 *   count, then for each trailer entry     8 bytes and a number
 *
 * A trailer entry holds either a log's id and length, or the checksum of the compacted logs and the
 * marker `CHECKSUM`.
 */
import { concat, equalBytes, hex, type Millis } from '../../../../core/kernel/index.ts';
import {
  initFromCompactedLog,
  type CompactedLog,
  compactedPrefix,
  parseCompactedLog,
  writeCompactedLog,
} from './compaction.ts';
import { verifyCompactedLog, dropsPayload, mergeCompactedLog } from './compaction-merge.ts';
import { ByteReader, ByteWriter } from './byte-codec.ts';
import type { Log } from './log.ts';
import type { LogName } from './operation.ts';
import type { Scope } from '../scopes/scope.ts';

export const PART_BYTES = 65_536; // a part of this size is written or read in half a millisecond
const PIECE_BYTES = 16_384;
const CHECKSUM = 2 ** 40; // marks the checksum entry; no log is this long
/**
 * Decoding and merging are generators that yield the cost of each step, so that the caller can
 * pause between steps. These are the costs of folding an operation, adding a log and storing a log,
 * in units of one folded operation.
 */
const FOLD_COST = 1;
const ADD_LOG_COST = 200;
const STORE_COST = 400;
const NO_BYTES = new Uint8Array(0);

/**
 * Encodes a snapshot lazily, part by part. The scope must not be compacted meanwhile, or the
 * checksum may not match.
 */
export class Snapshot {
  readonly #scope: Scope;
  #pieces: Generator<Uint8Array, void>;
  /** The bytes from `#offset` on that are already encoded. */
  #window: Uint8Array = NO_BYTES;
  #offset = 0;

  constructor(scope: Scope) {
    this.#scope = scope;
    this.#pieces = encodePieces(scope);
  }

  /**
   * Returns the numbered part, which has at most `PART_BYTES` bytes. A request for an earlier part
   * restarts the encoding.
   */
  part(number: number): { readonly bytes: Uint8Array; readonly last: boolean } {
    const from = number * PART_BYTES;
    if (from < this.#offset) {
      this.#pieces = encodePieces(this.#scope);
      this.#window = NO_BYTES;
      this.#offset = 0;
    }
    for (;;) {
      const skippedBytes = Math.min(from - this.#offset, this.#window.length);
      this.#window = this.#window.subarray(skippedBytes);
      this.#offset += skippedBytes;
      if (this.#window.length > PART_BYTES) {
        return { bytes: this.#window.subarray(0, PART_BYTES), last: false };
      }
      const { done, value } = this.#pieces.next();
      if (done === true) return { bytes: this.#window, last: true };
      this.#window = concat(this.#window, value);
    }
  }
}

function* encodePieces(scope: Scope): Generator<Uint8Array, void> {
  // Sort the logs by id (`low` and `high` are its halves), so that the order is the same after a
  // restart and a transfer can resume.
  const compacted = scope.logs
    .filter(({ base }) => base > 0)
    .toSorted((a, b) => a.low - b.low || a.high - b.high);
  let checksum: Uint8Array = new Uint8Array(8);
  yield numberBytes(compacted.length);
  for (const log of compacted) {
    const logWriter = new ByteWriter();
    writeCompactedLog(logWriter, scope, log);
    const bytes = logWriter.bytes.subarray(0, logWriter.at);
    checksum = checksumAfter(checksum, bytes, scope);
    yield concat(numberBytes(bytes.length), bytes);
  }
  const writer = new ByteWriter();
  writer.varint(scope.logs.length + 1);
  for (const { first, signed } of scope.logs) {
    writer.raw(first.subarray(0, 8));
    writer.varint(signed);
  }
  writer.raw(checksum);
  writer.varint(CHECKSUM);
  yield writer.toBytes();
}

/**
 * Decodes a snapshot, or returns null if the parts do not form one or lack its checksum. Yields the
 * cost of each step.
 */
export function* readSnapshot(
  parts: readonly Uint8Array[],
  scope: Scope,
): Generator<number, readonly CompactedLog[] | null> {
  const from = new ByteReader(concatParts(parts));
  const compactedLogs: CompactedLog[] = [];
  let checksum: Uint8Array = new Uint8Array(8);
  for (let remaining = from.varint(); remaining > 0; remaining--) {
    const bytes = from.raw(from.varint());
    const compacted = parseCompactedLog(new ByteReader(bytes), scope);
    if (compacted === null) return null;
    compactedLogs.push(compacted);
    checksum = checksumAfter(checksum, bytes, scope);
    yield compacted.rows.length * FOLD_COST;
  }
  let matches = false;
  for (let remaining = from.varint(); remaining > 0 && !from.failed; remaining--) {
    const bytes = from.raw(8);
    if (from.varint() === CHECKSUM) matches = equalBytes(bytes, checksum);
  }
  return matches && !from.failed && from.at === from.end ? compactedLogs : null;
}

export interface Merged {
  /**
   * `unchanged` means that the snapshot adds nothing. `forged` means that the snapshot contradicts
   * an author's signature.
   */
  readonly outcome: 'merged' | 'unchanged' | 'forged';
  /**
   * Logs for which the peer has a different history than this replica. The merge leaves them
   * unchanged.
   */
  readonly forked: readonly LogName[];
  /** Whether the old scope or the snapshot contains a payload that may have been erased. */
  readonly erased: boolean;
}

/**
 * Merges the replica's current scope (`older`) and a snapshot (`compactedLogs`) into the empty
 * scope `into`:
 * 1. Verifies the snapshot's logs.
 * 2. Merges each with the local log of the same name.
 * 3. Adds the local compacted logs that the snapshot lacks, and folds them all.
 * 4. Copies the uncompacted operations of `older`.
 *
 * `older` may be written between steps, but not compacted. If the outcome is `merged`, `into` is
 * complete at the moment of return. Each call of `store` saves one changed log of `into`.
 */
export function* mergeSnapshot(
  compactedLogs: readonly CompactedLog[],
  older: Scope,
  into: Scope,
  now: Millis,
  store: () => void,
): Generator<number, Merged> {
  const forked: LogName[] = [];
  const mergeResult = (outcome: Merged['outcome'], erased = false): Merged => ({
    outcome,
    forked,
    erased,
  });
  const accepted: CompactedLog[] = [];
  for (const compacted of admittedLogs(compactedLogs, older)) {
    const verdict = verifyCompactedLog(compacted, older);
    if (verdict === 'forged') return mergeResult('forged');
    if (verdict === 'forked') forked.push(compacted.name);
    else accepted.push(compacted);
    yield compacted.rows.length * FOLD_COST;
  }
  // `mark.length` is the number of compacted operations. If every local log is at least that long,
  // nothing is new.
  if (accepted.every(({ name, mark }) => mark.length <= (older.log(name)?.length ?? 0))) {
    return mergeResult('unchanged');
  }
  let erased = false;
  for (const compacted of accepted) {
    const merged = mergeCompactedLog(compacted, older);
    const log = older.log(compacted.name);
    // `stripped` lists the operations whose payload has been replaced by its hash.
    erased ||= log !== null && (dropsPayload(log, merged) || log.stripped.size > 0);
    if (initFromCompactedLog(merged, into) === null) return mergeResult('forged');
    yield ADD_LOG_COST;
  }
  for (const log of older.logs) {
    if (log.base === 0 || (into.log(log.name)?.length ?? 0) > 0) continue;
    initFromCompactedLog(compactedPrefix(older, log), into);
    yield ADD_LOG_COST;
  }
  for (into.startRefold(); into.refold(1);) yield FOLD_COST;
  // Repeat until a whole pass finds nothing to do, so that writes made between steps are copied
  // too.
  for (let busy = true; busy;) {
    busy = false;
    for (const log of older.logs) {
      const start = into.log(log.name)?.length ?? 0;
      if (start >= log.signed) continue;
      if (!copySegments(log, start, into, now)) return mergeResult('forged');
      busy = true;
      yield ADD_LOG_COST;
    }
    if (!busy) for (const proof of older.forks.values()) into.takeFork(proof, now);
    for (; into.changed.size > 0; yield STORE_COST) {
      store();
      busy = true;
    }
  }
  return mergeResult('merged', erased || into.erasures > 0);
}

/**
 * Copies the signed operations of `log` from position `start` on. Returns false if `into` rejects
 * any of them.
 */
function copySegments(log: Log, start: number, into: Scope, now: Millis): boolean {
  return log.segments(start, PIECE_BYTES).every((segment) => into.take(segment, now, true).ok);
}

/**
 * Selects the compacted logs that the scope accepts: logs that it already has, logs that its
 * `admits` option allows, and every log that an accepted log refers to (`named`).
 */
function admittedLogs(
  compactedLogs: readonly CompactedLog[],
  scope: Scope,
): ReadonlySet<CompactedLog> {
  const logKey = ({ author, epoch }: LogName): string => `${hex(author)}/${epoch}`;
  const byName = new Map(compactedLogs.map((compacted) => [logKey(compacted.name), compacted]));
  const all = new Set(
    compactedLogs.filter(
      ({ name }) => scope.log(name) !== null || scope.options.admits?.(name) !== false,
    ),
  );
  for (const { named } of all) {
    for (const name of named) {
      const compacted = byName.get(logKey(name));
      if (compacted !== undefined) all.add(compacted);
    }
  }
  return all;
}

function checksumAfter(checksum: Uint8Array, bytes: Uint8Array, { options }: Scope): Uint8Array {
  return options.crypto.hash(concat(checksum, bytes)).slice(0, 8);
}

function numberBytes(value: number): Uint8Array {
  const writer = new ByteWriter();
  writer.varint(value);
  return writer.toBytes();
}

/** Like `concat`, for more parts than a call can have arguments. */
function concatParts(parts: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter();
  writer.reserve(parts.reduce((sum, { length }) => sum + length, 0));
  for (const part of parts) writer.raw(part);
  return writer.bytes.subarray(0, writer.at);
}
