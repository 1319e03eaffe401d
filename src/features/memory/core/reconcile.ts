/**
 * Builds and parses the binary payloads with which two replicas of a memory scope find and exchange missing operations.
 * `session.ts` decides when to send them.
 *
 * A frontier lists the signed length of every log. With many logs, replicas instead compare a sketch of the logs' heads: a
 * rateless invertible Bloom lookup table (RIBLT), whose cells decode to the differences. `wants` is a request, and `delta` its
 * reply. A log is frozen if its author signed two histories (a fork).
 *
 *   few logs                                         many logs
 *   A ── frontier ───────────────────────────▶ B    A ── one cell of the sketch ─────────▶ B   if equal, done
 *   A ◀── delta, and what B wants ──────────── B    A ◀── more cells, until they decode ── B
 *   A ── delta ──────────────────────────────▶ B    A ── wants ──▶ B, then as on the left
 *
 *   wants     u8 (1 = also send all unlisted logs) · entries · 8-byte digests of heads whose logs the sender does not know
 *   entry     log id (8 bytes) · signed length * 2, + 1 if frozen · if u8 is 1, 4 bytes of the head or the fork position
 *   delta     u8 1 · fork proofs · segments
 *
 * If the operations are equal but a peer has withheld some payloads, those are requested individually:
 *
 *   wants     u8 2 · positions
 *   delta     u8 2 · positions, each with the length and bytes of its payload
 *   position  sequence * 2, or sequence * 2 + 1 and the log id if the log differs from the previous position's
 */
import { RIBLT_CELL_BYTES } from '../../../core/structures/index.ts';
import { ByteReader, ByteWriter, withWriter } from './lanes.ts';
import { type Log, type LogRefusal, readSegment, type Segment, writeSegment } from './log.ts';
import { DOT_LOG, dotOf } from './live-record.ts';
import { FORK_BYTES_MAX } from './fork.ts';
import type { LogName } from './operation.ts';
import type { Scope } from './scope.ts';

export const DELTA_BYTES_MAX = 16_777_216; // per reply; the last segment may exceed it, because a segment cannot be split
const SIGNATURE_WEIGHT = 1024; // verifying a signature takes as long as applying this many bytes
const VERSION = 1;
/** The first byte of a request or reply for individual payloads. */
const PAYLOADS = 2;
const PAYLOADS_BYTES = 49_152; // per reply with individual payloads, which is applied in one turn
/** The flag of a request that also asks for all unlisted logs. */
const ALL = 1;

/** Encodes the replica's frontier as a request, in the same order on every replica. Suits scopes with few logs. */
export function frontier(scope: Scope): Uint8Array {
  const logs = scope.logs.filter((each) => each.headKnown).toSorted((a, b) => a.low - b.low || a.high - b.high);
  return writeWants({ all: true, logs, digests: [] });
}

/**
 * Encodes the cells [from, to) of the sketch of heads. Two replicas' first cells match only if their heads do, except with
 * probability 2^-96.
 */
export function headCells(scope: Scope, to: number, from = 0): Uint8Array {
  return scope.heads.encode(Math.min(to, scope.heads.cells), from);
}

export type Compared =
  | { readonly ok: true; readonly equal: boolean; readonly wants: Uint8Array }
  /**
   * `more` means that more cells are needed. `frontier` means that the sketch cannot be decoded, so frontiers must be exchanged.
   */
  | { readonly ok: false; readonly reason: 'more' | 'frontier' };

/** Compares a peer's sketch cells with the local heads, and builds the request for the logs that differ. */
export function compareHeads(scope: Scope, cells: Uint8Array): Compared {
  const decoded = scope.heads.decode(cells);
  if (!decoded.ok) {
    const whole = cells.length / RIBLT_CELL_BYTES >= scope.heads.cells;
    return { ok: false, reason: decoded.reason === 'more' && !whole ? 'more' : 'frontier' };
  }
  const { mine, theirs } = decoded;
  const logs = new Set<Log>();
  for (const [i, low] of mine.low.entries()) {
    for (const each of scope.logsTagged(low)) if (each.headKnown && each.headHigh === mine.high[i]) logs.add(each);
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

export type Answer =
  | {
      readonly ok: true;
      readonly delta: Uint8Array;
      /** A request for what the peer has and this replica lacks, or null if there is nothing. */
      readonly wants: Uint8Array | null;
      /** Whether the delta is incomplete. The peer should ask again after applying it. */
      readonly more: boolean;
      /** Whether the peer lacks operations that this replica has compacted, and so needs a snapshot. */
      readonly cut: boolean;
    }
  | { readonly ok: false; readonly reason: 'bytes' };

/** Builds the reply to a peer's request, with about `bytesMax` bytes of operations at most. */
export function answer(scope: Scope, asked: Uint8Array, bytesMax: number = DELTA_BYTES_MAX): Answer {
  if (asked[0] === PAYLOADS) return payloads(scope, new ByteReader(asked, 1));
  const wants = readWants(asked);
  if (wants === null) return { ok: false, reason: 'bytes' };
  const proofs: Uint8Array[] = [];
  const segments: Segment[] = [];
  const missing: { readonly low: number; readonly high: number; readonly length: number; readonly frozen: boolean }[] = [];
  const listed = new Set<Log>();
  let left = Math.min(bytesMax, DELTA_BYTES_MAX);
  let [more, cut] = [false, false];
  const send = (log: Log, from: number): void => {
    cut ||= from < log.base;
    if (left <= 0) {
      more = true;
      return;
    }
    const own = log.segments(Math.max(from, log.base), left);
    for (const each of own) {
      segments.push(each);
      left -= each.bytes.length;
    }
    const last = own.at(-1);
    if (last !== undefined && last.from + last.count < log.signed) more = true;
  };
  for (const { low, high, length, frozen, head } of wants.entries) {
    const log = scope.logsTagged(low).find((each) => each.high === high);
    if (log === undefined) {
      // Ask for an unknown log only if the peer has some of it, or the two would ask each other forever.
      if (length > 0 || frozen) missing.push({ low, high, length: 0, frozen: false });
      continue;
    }
    if (listed.has(log)) continue; // answer each log once, however often it is listed
    listed.add(log);
    const mine = log.frozenAt !== null;
    // Send the fork proof unless the peer has frozen the log at the same position. One side may know of an earlier fork.
    if (mine && (!frozen || head !== log.frozenAt)) proofs.push(scope.forks.get(log)!);
    const { signed } = log;
    if (signed > length) send(log, length);
    else if (signed === length && !mine && !frozen) {
      // With equal lengths but different heads, the log has forked. Send all of it, so that the peer can find where.
      if (head === null || (signed > 0 && head !== log.lowAt(signed - 1))) send(log, 0);
    }
    if (signed < length || (frozen && !mine)) missing.push({ low, high, length: signed, frozen: mine });
  }
  if (wants.all) {
    for (const log of scope.logs) {
      if (listed.has(log) || !log.headKnown) continue;
      if (log.frozenAt !== null) proofs.push(scope.forks.get(log)!);
      send(log, 0);
    }
  }
  for (const [low, high] of wants.digests) {
    for (const log of scope.logsTagged(low)) {
      if (!log.headKnown || log.headHigh !== high || listed.has(log)) continue;
      listed.add(log);
      if (log.frozenAt !== null) proofs.push(scope.forks.get(log)!);
      send(log, 0);
    }
  }
  const reply = missing.length === 0 ? null : writeEntries(missing);
  return { ok: true, delta: writeDelta(proofs, segments), wants: reply, more, cut };
}

/** Builds a request for one batch of payloads that a peer withheld. Returns null if none are missing. */
export function missingPayloads(scope: Scope): Uint8Array | null {
  const to = new ByteWriter();
  to.byte(PAYLOADS);
  let last: Log | null = null;
  for (const log of scope.logs) {
    if (log.folded >= log.foldable) continue; // only a log that is not fully applied can be waiting for payloads
    if (to.at >= PAYLOADS_BYTES) break;
    for (const sequence of log.stripped) if (!log.erasing.has(sequence)) last = writePlace(to, last, log, sequence);
  }
  return to.at === 1 ? null : to.taken();
}

function payloads(scope: Scope, asked: ByteReader): Answer {
  const to = new ByteWriter();
  to.byte(PAYLOADS);
  let [last, log, sequence]: [Log | null, Log | null, number] = [null, null, 0];
  while (asked.at < asked.end && to.at < PAYLOADS_BYTES) {
    [log, sequence] = readPlace(scope, log, asked);
    if (asked.bad) return { ok: false, reason: 'bytes' };
    if (log === null || sequence >= log.length || log.row(sequence) === -1 || log.stripped.has(sequence)) continue;
    const bytes = log.payload(sequence);
    last = writePlace(to, last, log, sequence);
    to.whole(bytes.length);
    to.raw(bytes);
  }
  return { ok: true, delta: to.taken(), wants: null, more: false, cut: false };
}

function takePayloads(scope: Scope, from: ByteReader, now: number): DeltaTaken {
  let added = 0;
  let [log, sequence]: [Log | null, number] = [null, 0];
  while (from.at < from.end) {
    [log, sequence] = readPlace(scope, log, from);
    const bytes = from.raw(from.whole());
    if (!from.bad && log?.erasing.has(sequence) === false && log.fill(sequence, bytes)) added += 1;
  }
  if (added > 0) scope.release(now);
  return { added, forked: false, refused: [], bytes: from.bad };
}

/** Writes an operation's position. `last` is the log of the previous position. */
function writePlace(to: ByteWriter, last: Log | null, log: Log, sequence: number): Log {
  to.whole(sequence * 2 + (log === last ? 0 : 1));
  if (log === last) return log;
  word(to, log.low);
  word(to, log.high);
  return log;
}

function readPlace(scope: Scope, last: Log | null, from: ByteReader): [Log | null, number] {
  const place = from.whole();
  const sequence = Math.floor(place / 2);
  if (place % 2 === 0) return [last, sequence];
  const [low, high] = [readWord(from), readWord(from)];
  return [scope.logsTagged(low).find((each) => each.high === high) ?? null, sequence];
}

export interface DeltaTaken {
  readonly added: number;
  readonly forked: boolean;
  /** Rejected segments. `signature` or `bytes` can also mean that the log has forked: see `askAgain`. */
  readonly refused: readonly { readonly log: LogName; readonly reason: LogRefusal | 'not-admitted' }[];
  /** Whether the delta was malformed, so that the rest of it was not read. */
  readonly bytes: boolean;
}

/** Limits on a delta that is applied in one turn. */
export interface Portion {
  /** The maximum number of segments. Each has a signature to verify. */
  readonly segments: number;
  /** The maximum number of operations per segment. */
  readonly operations: number;
}
const EVERYTHING: Portion = { segments: Infinity, operations: Infinity };

/** Applies a delta from an untrusted peer. Each segment is verified and applied atomically. Never throws. */
export function takeDelta(scope: Scope, delta: Uint8Array, now: number, most: Portion = EVERYTHING): DeltaTaken {
  const from = new ByteReader(delta);
  const refused: { log: LogName; reason: LogRefusal | 'not-admitted' }[] = [];
  let [added, forked] = [0, false];
  const broken = { added, forked, refused, bytes: true };
  const version = from.byte();
  if (version === PAYLOADS) return takePayloads(scope, from, now);
  if (version !== VERSION) return broken;
  const proofs = from.whole();
  for (let i = 0; i < proofs; i++) {
    const length = from.whole();
    const proof = length > FORK_BYTES_MAX ? null : from.raw(length);
    if (proof === null || from.bad) return { ...broken, forked };
    forked = scope.takeFork(proof, now) || forked;
  }
  const segments = from.whole();
  if (segments > most.segments) return { ...broken, forked };
  for (let i = 0; i < segments; i++) {
    const segment = readSegment(from);
    if (segment === null || segment.count > most.operations) return { added, forked, refused, bytes: true };
    const taken = scope.take(segment, now);
    if (!taken.ok) refused.push({ log: taken.log, reason: taken.reason });
    else {
      added += taken.added;
      forked ||= taken.forked;
    }
  }
  return { added, forked, refused, bytes: from.bad || from.at !== from.end };
}

/**
 * Splits a delta into pieces of about `bytesMax` that can be applied one by one. Segments are not split, and there is always at
 * least one piece.
 */
export function cutDelta(
  delta: Uint8Array,
  bytesMax: number,
): { readonly pieces: readonly Uint8Array[]; readonly operations: number } {
  if (delta[0] === PAYLOADS) return { pieces: [delta], operations: 0 };
  const from = new ByteReader(delta, 1);
  const proofs = Array.from({ length: from.whole() }, () => from.raw(from.whole()));
  const pieces: Uint8Array[] = [];
  let [segments, bytes, operations] = [[] as Segment[], 0, 0];
  const cut = (): void => {
    pieces.push(writeDelta(proofs.splice(0), segments));
    [segments, bytes] = [[], 0];
  };
  for (let left = from.whole(); left > 0; left--) {
    const segment = readSegment(from)!;
    const weight = segment.bytes.length + SIGNATURE_WEIGHT;
    if (bytes > 0 && bytes + weight > bytesMax) cut();
    segments.push(segment);
    bytes += weight;
    operations += segment.count;
  }
  if (segments.length > 0 || pieces.length === 0) cut();
  return { pieces, operations };
}

/**
 * Builds a request for a peer whose log heads are equal but whose state differs. It asks for the rest of each log that is not
 * fully applied here, and for all of each log that contributes to a differing record. Yields the number of records examined, once
 * per log.
 */
export function* compareStates(scope: Scope, cells: Uint8Array): Generator<number, Uint8Array> {
  const decoded = scope.fold.sketch.decode(cells);
  const differ = new Set<number>(decoded.ok ? decoded.mine.low : []);
  const logs = new Set<Log>();
  for (const log of scope.logs) {
    if (!decoded.ok || log.folded < log.foldable) logs.add(log);
    if (differ.size === 0) continue;
    for (let at = log.base; at < log.base + log.records.length; at++) {
      const record = scope.fold.record(dotOf(log.index, at));
      if (record === null || !differ.has(record.low)) continue;
      for (let i = 0; i < record.live.length; i += 2) logs.add(scope.logs[Math.floor(record.live[i]! / DOT_LOG)]!);
    }
    yield log.records.length + 1;
  }
  const from = (log: Log): number => (log.folded < log.foldable ? log.folded : 0);
  return writeEntries(
    [...logs].map((log) => ({ low: log.low, high: log.high, length: from(log), frozen: log.frozenAt !== null })),
  );
}

/**
 * Builds a request for the whole of each log whose segment did not continue the local copy, or returns null if there is none.
 * Either the sender forged the data, or the log has forked and the whole log will prove it. Send this only once per exchange,
 * because a forger would fail again.
 */
export function askAgain(scope: Scope, { refused }: DeltaTaken): Uint8Array | null {
  const entries: Entry[] = [];
  for (const { log: name, reason } of refused) {
    const log = reason === 'signature' || reason === 'bytes' ? scope.log(name) : null;
    if (log !== null) entries.push({ low: log.low, high: log.high, length: 0, frozen: log.frozenAt !== null });
  }
  return entries.length === 0 ? null : writeEntries(entries);
}

/** Encodes all signed operations and fork proofs as one delta, from which `takeDelta` can rebuild the scope. */
export function wholeDelta(scope: Scope): Uint8Array {
  const segments = scope.logs.flatMap((each) => each.segments(0, Infinity));
  return writeDelta([...scope.forks.values()], segments);
}

function writeDelta(proofs: readonly Uint8Array[], segments: readonly Segment[]): Uint8Array {
  return withWriter((to) => {
    to.byte(VERSION);
    to.whole(proofs.length);
    for (const proof of proofs) {
      to.whole(proof.length);
      to.raw(proof);
    }
    to.whole(segments.length);
    for (const segment of segments) writeSegment(to, segment);
    return to.taken();
  });
}

interface Entry {
  readonly low: number;
  readonly high: number;
  readonly length: number;
  readonly frozen: boolean;
}

interface Wants {
  readonly all: boolean;
  readonly entries: readonly (Entry & { readonly head: number | null })[];
  readonly digests: readonly (readonly [number, number])[];
}

function writeWants(wants: {
  readonly all: boolean;
  readonly logs: readonly Log[];
  readonly digests: readonly (readonly [number, number])[];
}): Uint8Array {
  return withWriter((to) => {
    to.byte(wants.all ? ALL : 0);
    to.whole(wants.logs.length);
    for (const log of wants.logs) {
      writeEntry(to, { low: log.low, high: log.high, length: log.signed, frozen: log.frozenAt !== null });
      if (wants.all) word(to, log.frozenAt ?? (log.signed === 0 ? 0 : log.lowAt(log.signed - 1)));
    }
    to.whole(wants.digests.length);
    for (const [low, high] of wants.digests) {
      word(to, low);
      word(to, high);
    }
    return to.taken();
  });
}

function writeEntries(entries: readonly Entry[]): Uint8Array {
  return withWriter((to) => {
    to.byte(0);
    to.whole(entries.length);
    for (const each of entries) writeEntry(to, each);
    to.whole(0);
    return to.taken();
  });
}

function writeEntry(to: ByteWriter, { low, high, length, frozen }: Entry): void {
  word(to, low);
  word(to, high);
  to.whole(length * 2 + (frozen ? 1 : 0));
}

function readWants(bytes: Uint8Array): Wants | null {
  const from = new ByteReader(bytes);
  const flags = from.byte();
  const count = from.whole();
  if (flags > ALL || count > from.end - from.at) return null;
  const entries: Wants['entries'][number][] = [];
  for (let i = 0; i < count && !from.bad; i++) {
    const [low, high, length] = [readWord(from), readWord(from), from.whole()];
    const head = flags === ALL ? readWord(from) : null;
    entries.push({ low, high, length: Math.floor(length / 2), frozen: length % 2 === 1, head });
  }
  const digests: (readonly [number, number])[] = [];
  const others = from.whole();
  if (others > from.end - from.at) return null;
  for (let i = 0; i < others && !from.bad; i++) digests.push([readWord(from), readWord(from)]);
  return from.bad || from.at !== from.end ? null : { all: flags === ALL, entries, digests };
}

function word(to: ByteWriter, value: number): void {
  to.byte(value >>> 24);
  to.byte((value >>> 16) & 255);
  to.byte((value >>> 8) & 255);
  to.byte(value & 255);
}

function readWord(from: ByteReader): number {
  return (from.byte() << 24) | (from.byte() << 16) | (from.byte() << 8) | from.byte();
}
