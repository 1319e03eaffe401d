/**
 * Builds and parses the binary messages with which two replicas of a memory scope find and exchange
 * missing operations. `sync-session.ts` decides when to send them.
 *
 * A scope has many logs. A log's 8-byte id is held as two integers, `low` and `high`. Its head is
 * its latest signed hash, and a segment is a signed range of it. `base` is its compaction point,
 * `folded` counts its applied operations, and `foldable` its valid ones. A log is frozen if its
 * author signed two histories (a fork), which a fork proof shows.
 *
 * `wants` is a request, and `delta` is its reply. A frontier is a request that lists the signed
 * length of every log. With many logs, replicas instead compare a sketch of the logs' heads: a
 * rateless invertible Bloom lookup table (RIBLT), whose cells decode to the differences.
 *
 *   few logs                                         many logs
 *   A ── frontier ───────────────────────────▶ B    A ── one cell of the sketch ─────────▶ B   if equal, done
 *   A ◀── delta, and what B wants ──────────── B    A ◀── more cells, until they decode ── B
 *   A ── delta ──────────────────────────────▶ B    A ── wants ──▶ B, then as on the left
 *
 *   wants     u8 (1 = also send all unlisted logs) · entries · 8-byte digests of heads whose logs the sender does not know
 *   entry     log id (8 bytes) · signed length * 2, + 1 if frozen · in a frontier, 4 bytes of the head or the fork position
 *   delta     u8 1 · fork proofs · segments
 *
 * An operation can arrive `stripped`, with a hash in place of its payload (its values). Unless the
 * operation was erased (`log.erasing`), the payload counts as withheld, and is requested
 * individually:
 *
 *   wants     u8 2 · positions
 *   delta     u8 2 · positions, each with the length and bytes of its payload
 *   position  sequence * 2, or sequence * 2 + 1 and the log id if the log differs from the previous position's
 */
import { RIBLT_CELL_BYTES } from '../../../../core/structures/riblt.ts';
import { ByteReader, ByteWriter, withWriter } from '../log/byte-codec.ts';
import { type Log, type LogRefusal, readSegment, type Segment, writeSegment } from '../log/log.ts';
import { DOTS_PER_LOG, makeDot } from '../log/live-record.ts';
import { FORK_BYTES_MAX } from '../log/fork-proof.ts';
import type { LogName } from '../log/operation.ts';
import type { Scope } from '../scopes/scope.ts';

// Per reply; the last segment may exceed it, because a segment cannot be split.
export const DELTA_BYTES_MAX = 16_777_216;
const SIGNATURE_WEIGHT = 1024; // verifying a signature takes as long as applying this many bytes
const VERSION = 1;
/** The first byte of a request or reply for individual payloads. */
const PAYLOADS = 2;
const PAYLOADS_BYTES = 49_152; // per reply with individual payloads, which is applied in one turn
/** The flag of a request that also asks for all unlisted logs. */
const ALL = 1;

/**
 * Encodes the replica's frontier as a request, in the same order on every replica. Empty logs (not
 * `headKnown`) are left out. Suits scopes with few logs.
 */
export function frontier(scope: Scope): Uint8Array {
  const logs = scope.logs
    .filter((each) => each.headKnown)
    .toSorted((a, b) => a.low - b.low || a.high - b.high);
  return writeWants({ all: true, logs, digests: [] });
}

/**
 * Encodes the cells [from, to) of the sketch of heads. Two replicas' first cells match only if
 * their heads do, except with probability 2^-96.
 */
export function headCells(scope: Scope, to: number, from = 0): Uint8Array {
  return scope.heads.encode(Math.min(to, scope.heads.cells), from);
}

export type HeadComparison =
  | { readonly ok: true; readonly equal: boolean; readonly wants: Uint8Array }
  /**
   * `more` means that more cells are needed. `frontier` means that the sketch cannot be decoded, so
   * frontiers must be exchanged.
   */
  | { readonly ok: false; readonly reason: 'more' | 'frontier' };

/**
 * Compares a peer's sketch cells with the local heads, and builds the request for the logs that
 * differ.
 */
export function compareHeads(scope: Scope, cells: Uint8Array): HeadComparison {
  const decoded = scope.heads.decode(cells);
  if (!decoded.ok) {
    const hasAllCells = cells.length / RIBLT_CELL_BYTES >= scope.heads.cells;
    return { ok: false, reason: decoded.reason === 'more' && !hasAllCells ? 'more' : 'frontier' };
  }
  // The heads that only one side has. In each, `low` is the first half of the log's id, and `high`
  // is a hash of its head.
  const { mine, theirs } = decoded;
  const logs = new Set<Log>();
  for (const [i, low] of mine.low.entries()) {
    for (const each of scope.logsTagged(low)) {
      if (each.headKnown && each.headHigh === mine.high[i]) logs.add(each);
    }
  }
  const digests: (readonly [number, number])[] = [];
  for (const [i, low] of theirs.low.entries()) {
    const tagged = scope.logsTagged(low);
    if (tagged.length === 0) digests.push([low, theirs.high[i]!]);
    for (const each of tagged) logs.add(each);
  }
  const equal = logs.size === 0 && digests.length === 0;
  return { ok: true, equal, wants: writeWants({ all: false, logs: [...logs], digests }) };
}

export type SyncReply =
  | {
      readonly ok: true;
      readonly delta: Uint8Array;
      /** A request for what the peer has and this replica lacks, or null if there is nothing. */
      readonly wants: Uint8Array | null;
      /** Whether the delta is incomplete. The peer should ask again after applying it. */
      readonly more: boolean;
      /**
       * Whether the peer lacks operations that this replica has compacted, and so needs a snapshot.
       */
      readonly needsSnapshot: boolean;
    }
  | { readonly ok: false; readonly reason: 'bytes' };

/**
 * Builds the reply to a peer's request, with about `bytesMax` bytes of operations at most. For each
 * log that the peer lists, it sends what the peer lacks, and asks for what only the peer has. It
 * then sends the unlisted logs that the peer asked for.
 */
export function answerRequest(
  scope: Scope,
  request: Uint8Array,
  bytesMax: number = DELTA_BYTES_MAX,
): SyncReply {
  if (request[0] === PAYLOADS) return answerPayloadRequest(scope, new ByteReader(request, 1));
  const wants = readWants(request);
  if (wants === null) return { ok: false, reason: 'bytes' };
  const proofs: Uint8Array[] = [];
  const segments: Segment[] = [];
  const missing: {
    readonly low: number;
    readonly high: number;
    readonly length: number;
    readonly frozen: boolean;
  }[] = [];
  const listed = new Set<Log>();
  let bytesLeft = Math.min(bytesMax, DELTA_BYTES_MAX);
  let more = false;
  let needsSnapshot = false;
  const send = (log: Log, from: number): void => {
    needsSnapshot ||= from < log.base;
    if (bytesLeft <= 0) {
      more = true;
      return;
    }
    const logSegments = log.segments(Math.max(from, log.base), bytesLeft);
    for (const each of logSegments) {
      segments.push(each);
      bytesLeft -= each.bytes.length;
    }
    const last = logSegments.at(-1);
    if (last !== undefined && last.from + last.count < log.signed) more = true;
  };
  for (const { low, high, length, frozen, headOrForkAt } of wants.entries) {
    const log = scope.logsTagged(low).find((each) => each.high === high);
    if (log === undefined) {
      // Ask for an unknown log only if the peer has some of it, or the two would ask each other
      // forever.
      if (length > 0 || frozen) missing.push({ low, high, length: 0, frozen: false });
      continue;
    }
    if (listed.has(log)) continue; // answer each log once, however often it is listed
    listed.add(log);
    const isFrozenHere = log.frozenAt !== null;
    // Send the fork proof unless the peer has frozen the log at the same position. One side may
    // know of an earlier fork.
    if (isFrozenHere && (!frozen || headOrForkAt !== log.frozenAt)) {
      proofs.push(scope.forks.get(log)!);
    }
    const { signed } = log;
    if (signed > length) {
      send(log, length);
    } else if (signed === length && !isFrozenHere && !frozen) {
      // Equal lengths with different heads mean a fork. Send the whole log, so that the peer can
      // find where. A request without a head lists only logs that are already known to differ.
      const head = headOrForkAt;
      if (head === null || (signed > 0 && head !== log.lowAt(signed - 1))) send(log, 0);
    }
    if (signed < length || (frozen && !isFrozenHere)) {
      missing.push({ low, high, length: signed, frozen: isFrozenHere });
    }
  }
  if (wants.all) {
    for (const log of scope.logs) {
      if (listed.has(log) || !log.headKnown) continue;
      if (log.frozenAt !== null) proofs.push(scope.forks.get(log)!);
      send(log, 0);
    }
  }
  for (const [tag, headHash] of wants.digests) {
    for (const log of scope.logsTagged(tag)) {
      if (!log.headKnown || log.headHigh !== headHash || listed.has(log)) continue;
      listed.add(log);
      if (log.frozenAt !== null) proofs.push(scope.forks.get(log)!);
      send(log, 0);
    }
  }
  const reply = missing.length === 0 ? null : writeEntries(missing);
  return { ok: true, delta: writeDelta(proofs, segments), wants: reply, more, needsSnapshot };
}

/**
 * Builds a request for one batch of payloads that a peer withheld. Returns null if none are
 * missing.
 */
export function missingPayloads(scope: Scope): Uint8Array | null {
  const writer = new ByteWriter();
  writer.byte(PAYLOADS);
  let last: Log | null = null;
  for (const log of scope.logs) {
    // Skip a log whose valid operations are all applied: it cannot be waiting for payloads.
    if (log.folded >= log.foldable) continue;
    if (writer.at >= PAYLOADS_BYTES) break;
    for (const sequence of log.stripped) {
      if (!log.erasing.has(sequence)) last = writePosition(writer, last, log, sequence);
    }
  }
  return writer.at === 1 ? null : writer.toBytes();
}

function answerPayloadRequest(scope: Scope, request: ByteReader): SyncReply {
  const writer = new ByteWriter();
  writer.byte(PAYLOADS);
  let last: Log | null = null;
  let log: Log | null = null;
  let sequence: number = 0;
  while (request.at < request.end && writer.at < PAYLOADS_BYTES) {
    [log, sequence] = readPosition(scope, log, request);
    if (request.failed) return { ok: false, reason: 'bytes' };
    if (
      log === null ||
      sequence >= log.length ||
      log.row(sequence) === -1 ||
      log.stripped.has(sequence)
    ) {
      continue;
    }
    const bytes = log.payload(sequence);
    last = writePosition(writer, last, log, sequence);
    writer.varint(bytes.length);
    writer.raw(bytes);
  }
  return { ok: true, delta: writer.toBytes(), wants: null, more: false, needsSnapshot: false };
}

function applyPayloads(scope: Scope, from: ByteReader, now: number): DeltaResult {
  let added = 0;
  let log: Log | null = null;
  let sequence: number = 0;
  while (from.at < from.end) {
    [log, sequence] = readPosition(scope, log, from);
    const bytes = from.raw(from.varint());
    if (
      !from.failed &&
      log?.erasing.has(sequence) === false &&
      log.restorePayload(sequence, bytes)
    ) {
      added += 1;
    }
  }
  if (added > 0) scope.release(now);
  return { added, forked: false, refused: [], isMalformed: from.failed };
}

/** Writes an operation's position. `last` is the log of the previous position. */
function writePosition(writer: ByteWriter, last: Log | null, log: Log, sequence: number): Log {
  writer.varint(sequence * 2 + (log === last ? 0 : 1));
  if (log === last) return log;
  writeInt32(writer, log.low);
  writeInt32(writer, log.high);
  return log;
}

function readPosition(scope: Scope, last: Log | null, from: ByteReader): [Log | null, number] {
  const position = from.varint();
  const sequence = Math.floor(position / 2);
  if (position % 2 === 0) return [last, sequence];
  const low = readInt32(from);
  const high = readInt32(from);
  return [scope.logsTagged(low).find((each) => each.high === high) ?? null, sequence];
}

export interface DeltaResult {
  readonly added: number;
  readonly forked: boolean;
  /**
   * Rejected segments. The reasons `signature` and `bytes` (malformed) can also mean that the log
   * has forked: see `requestWholeLogs`.
   */
  readonly refused: readonly {
    readonly log: LogName;
    readonly reason: LogRefusal | 'not-admitted';
  }[];
  /** Whether the delta was malformed, so that the rest of it was not read. */
  readonly isMalformed: boolean;
}

/** Limits on a delta that is applied in one turn. */
export interface DeltaLimits {
  /** The maximum number of segments. Each has a signature to verify. */
  readonly segments: number;
  /** The maximum number of operations per segment. */
  readonly operations: number;
}
const NO_LIMITS: DeltaLimits = { segments: Infinity, operations: Infinity };

/**
 * Applies a delta from an untrusted peer. Each segment is verified and applied atomically. Never
 * throws.
 */
export function applyDelta(
  scope: Scope,
  delta: Uint8Array,
  now: number,
  limits: DeltaLimits = NO_LIMITS,
): DeltaResult {
  const from = new ByteReader(delta);
  const refused: { log: LogName; reason: LogRefusal | 'not-admitted' }[] = [];
  let added = 0;
  let forked = false;
  const malformed = { added, forked, refused, isMalformed: true };
  const version = from.byte();
  if (version === PAYLOADS) return applyPayloads(scope, from, now);
  if (version !== VERSION) return malformed;
  const proofs = from.varint();
  for (let i = 0; i < proofs; i++) {
    const length = from.varint();
    const proof = length > FORK_BYTES_MAX ? null : from.raw(length);
    if (proof === null || from.failed) return { ...malformed, forked };
    forked = scope.takeFork(proof, now) || forked;
  }
  const segments = from.varint();
  if (segments > limits.segments) return { ...malformed, forked };
  for (let i = 0; i < segments; i++) {
    const segment = readSegment(from);
    if (segment === null || segment.count > limits.operations) {
      return { added, forked, refused, isMalformed: true };
    }
    const taken = scope.take(segment, now);
    if (!taken.ok) {
      refused.push({ log: taken.log, reason: taken.reason });
    } else {
      added += taken.added;
      forked ||= taken.forked;
    }
  }
  return { added, forked, refused, isMalformed: from.failed || from.at !== from.end };
}

/**
 * Splits a delta into pieces of about `bytesMax` that can be applied one by one. Segments are not
 * split, and there is always at least one piece.
 */
export function splitDelta(
  delta: Uint8Array,
  bytesMax: number,
): { readonly pieces: readonly Uint8Array[]; readonly operations: number } {
  if (delta[0] === PAYLOADS) return { pieces: [delta], operations: 0 };
  const from = new ByteReader(delta, 1);
  const proofs = Array.from({ length: from.varint() }, () => from.raw(from.varint()));
  const pieces: Uint8Array[] = [];
  let segments: Segment[] = [];
  let bytes = 0;
  let operations = 0;
  const endPiece = (): void => {
    pieces.push(writeDelta(proofs.splice(0), segments));
    segments = [];
    bytes = 0;
  };
  for (let left = from.varint(); left > 0; left--) {
    const segment = readSegment(from)!;
    const weight = segment.bytes.length + SIGNATURE_WEIGHT;
    if (bytes > 0 && bytes + weight > bytesMax) endPiece();
    segments.push(segment);
    bytes += weight;
    operations += segment.count;
  }
  if (segments.length > 0 || pieces.length === 0) endPiece();
  return { pieces, operations };
}

/**
 * Builds a request for a peer that has the same log heads but a different state. `cells` is the
 * peer's sketch of its records (the states of its memories). The request asks for:
 * - the rest of each log that is not fully applied here;
 * - the whole of each log that contributes to a differing record, or of every log if the sketch
 *   cannot be decoded.
 *
 * After each log, it yields the number of records examined, so that the caller can pause.
 */
export function* compareStates(scope: Scope, cells: Uint8Array): Generator<number, Uint8Array> {
  const decoded = scope.fold.sketch.decode(cells);
  const differingDigests = new Set<number>(decoded.ok ? decoded.mine.low : []);
  const logs = new Set<Log>();
  for (const log of scope.logs) {
    if (!decoded.ok || log.folded < log.foldable) logs.add(log);
    if (differingDigests.size === 0) continue;
    for (let at = log.base; at < log.base + log.records.length; at++) {
      const record = scope.fold.record(makeDot(log.index, at));
      if (record === null || !differingDigests.has(record.low)) continue;
      // Add the logs whose operations make up the record. Every second number in `live` is a dot,
      // which is an operation's log and position in one number.
      for (let i = 0; i < record.live.length; i += 2) {
        logs.add(scope.logs[Math.floor(record.live[i]! / DOTS_PER_LOG)]!);
      }
    }
    yield log.records.length + 1;
  }
  const from = (log: Log): number => (log.folded < log.foldable ? log.folded : 0);
  return writeEntries(
    [...logs].map((log) => ({
      low: log.low,
      high: log.high,
      length: from(log),
      frozen: log.frozenAt !== null,
    })),
  );
}

/**
 * Builds a request for the whole of each log whose segment failed verification, or returns null if
 * there is none. Either the sender forged the segment, or the log has forked, which the whole log
 * will prove. Send this request only once per exchange, because a forged log would just be rejected
 * again.
 */
export function requestWholeLogs(scope: Scope, { refused }: DeltaResult): Uint8Array | null {
  const entries: LogEntry[] = [];
  for (const { log: name, reason } of refused) {
    const log = reason === 'signature' || reason === 'bytes' ? scope.log(name) : null;
    if (log !== null) {
      entries.push({ low: log.low, high: log.high, length: 0, frozen: log.frozenAt !== null });
    }
  }
  return entries.length === 0 ? null : writeEntries(entries);
}

/**
 * Encodes all signed operations and fork proofs as one delta, from which `applyDelta` can rebuild
 * the scope.
 */
export function wholeDelta(scope: Scope): Uint8Array {
  const segments = scope.logs.flatMap((each) => each.segments(0, Infinity));
  return writeDelta([...scope.forks.values()], segments);
}

function writeDelta(proofs: readonly Uint8Array[], segments: readonly Segment[]): Uint8Array {
  return withWriter((writer) => {
    writer.byte(VERSION);
    writer.varint(proofs.length);
    for (const proof of proofs) {
      writer.varint(proof.length);
      writer.raw(proof);
    }
    writer.varint(segments.length);
    for (const segment of segments) writeSegment(writer, segment);
    return writer.toBytes();
  });
}

interface LogEntry {
  readonly low: number;
  readonly high: number;
  readonly length: number;
  readonly frozen: boolean;
}

interface Wants {
  readonly all: boolean;
  readonly entries: readonly (LogEntry & { readonly headOrForkAt: number | null })[];
  readonly digests: readonly (readonly [number, number])[];
}

function writeWants(wants: {
  readonly all: boolean;
  readonly logs: readonly Log[];
  readonly digests: readonly (readonly [number, number])[];
}): Uint8Array {
  return withWriter((writer) => {
    writer.byte(wants.all ? ALL : 0);
    writer.varint(wants.logs.length);
    for (const log of wants.logs) {
      writeEntry(writer, {
        low: log.low,
        high: log.high,
        length: log.signed,
        frozen: log.frozenAt !== null,
      });
      if (wants.all) {
        writeInt32(writer, log.frozenAt ?? (log.signed === 0 ? 0 : log.lowAt(log.signed - 1)));
      }
    }
    writer.varint(wants.digests.length);
    for (const [low, high] of wants.digests) {
      writeInt32(writer, low);
      writeInt32(writer, high);
    }
    return writer.toBytes();
  });
}

function writeEntries(entries: readonly LogEntry[]): Uint8Array {
  return withWriter((writer) => {
    writer.byte(0);
    writer.varint(entries.length);
    for (const each of entries) writeEntry(writer, each);
    writer.varint(0);
    return writer.toBytes();
  });
}

function writeEntry(writer: ByteWriter, { low, high, length, frozen }: LogEntry): void {
  writeInt32(writer, low);
  writeInt32(writer, high);
  writer.varint(length * 2 + (frozen ? 1 : 0));
}

function readWants(bytes: Uint8Array): Wants | null {
  const from = new ByteReader(bytes);
  const flags = from.byte();
  const count = from.varint();
  if (flags > ALL || count > from.end - from.at) return null;
  const entries: Wants['entries'][number][] = [];
  for (let i = 0; i < count && !from.failed; i++) {
    const low = readInt32(from);
    const high = readInt32(from);
    const length = from.varint();
    const headOrForkAt = flags === ALL ? readInt32(from) : null;
    entries.push({
      low,
      high,
      length: Math.floor(length / 2),
      frozen: length % 2 === 1,
      headOrForkAt,
    });
  }
  const digests: (readonly [number, number])[] = [];
  const digestCount = from.varint();
  if (digestCount > from.end - from.at) return null;
  for (let i = 0; i < digestCount && !from.failed; i++) {
    digests.push([readInt32(from), readInt32(from)]);
  }
  return from.failed || from.at !== from.end ? null : { all: flags === ALL, entries, digests };
}

function writeInt32(writer: ByteWriter, value: number): void {
  writer.byte(value >>> 24);
  writer.byte((value >>> 16) & 255);
  writer.byte((value >>> 8) & 255);
  writer.byte(value & 255);
}

function readInt32(from: ByteReader): number {
  return (from.byte() << 24) | (from.byte() << 16) | (from.byte() << 8) | from.byte();
}
