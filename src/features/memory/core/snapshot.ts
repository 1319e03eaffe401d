/**
 * Encodes, decodes and merges snapshots. A snapshot contains the compacted prefixes of all logs of a memory scope. A replica
 * needs one when it lacks operations that a peer has compacted. It merges the snapshot with its own logs (see `cut-merge.ts`)
 * into a new scope, which is built and stored beside the old one. The old scope stays in use until the new one replaces it.
 *
 *   snapshot   number of compacted logs · each: byte length and bytes (see `cut.ts`) · number of entries · entries
 *   entry      8 bytes and a number: a log's id and its length, or a checksum of the compacted logs and `CHECKSUM`
 */
import { concat, equalBytes, hex, type Millis } from '../../../core/kernel/index.ts';
import { beginCut, type CutLog, cutOf, parseCut, writeCut } from './cut.ts';
import { checkCut, dropsPayload, mergeCut } from './cut-merge.ts';
import { ByteReader, ByteWriter } from './lanes.ts';
import type { Log } from './log.ts';
import type { LogName } from './operation.ts';
import type { Scope } from './scope.ts';

export const PART_BYTES = 65_536; // written and read in half a millisecond
const PIECE_BYTES = 16_384;
const CHECKSUM = 2 ** 40; // marks the checksum entry; no log is this long
/** The costs of folding an operation, adding a log and storing a log, in units of one folded operation. */
const [FOLDED, TAKEN, STORED] = [1, 200, 400];
const NOTHING = new Uint8Array(0);

/** Encodes a snapshot lazily, part by part. The scope must not be compacted meanwhile, or the checksum may not match. */
export class Snapshot {
  readonly #scope: Scope;
  #pieces: Generator<Uint8Array, void>;
  /** The bytes from `#offset` on that are already encoded. */
  #window: Uint8Array = NOTHING;
  #offset = 0;

  constructor(scope: Scope) {
    this.#scope = scope;
    this.#pieces = write(scope);
  }

  part(number: number): { readonly bytes: Uint8Array; readonly last: boolean } {
    const from = number * PART_BYTES;
    if (from < this.#offset) [this.#pieces, this.#window, this.#offset] = [write(this.#scope), NOTHING, 0];
    for (;;) {
      const passed = Math.min(from - this.#offset, this.#window.length);
      this.#window = this.#window.subarray(passed);
      this.#offset += passed;
      if (this.#window.length > PART_BYTES) return { bytes: this.#window.subarray(0, PART_BYTES), last: false };
      const { done, value } = this.#pieces.next();
      if (done === true) return { bytes: this.#window, last: true };
      this.#window = concat(this.#window, value);
    }
  }
}

function* write(scope: Scope): Generator<Uint8Array, void> {
  // Sort the logs, so that the order is the same after a restart and a transfer can resume.
  const cut = scope.logs.filter(({ base }) => base > 0).toSorted((a, b) => a.low - b.low || a.high - b.high);
  let checksum: Uint8Array = new Uint8Array(8);
  yield numberBytes(cut.length);
  for (const log of cut) {
    const one = new ByteWriter();
    writeCut(one, scope, log);
    const bytes = one.bytes.subarray(0, one.at);
    checksum = checksumAfter(checksum, bytes, scope);
    yield concat(numberBytes(bytes.length), bytes);
  }
  const to = new ByteWriter();
  to.whole(scope.logs.length + 1);
  for (const { first, signed } of scope.logs) {
    to.raw(first.subarray(0, 8));
    to.whole(signed);
  }
  to.raw(checksum);
  to.whole(CHECKSUM);
  yield to.taken();
}

/**
 * Decodes a snapshot, or returns null if the parts do not form one. Yields the cost of each step. `resumed` means that the parts
 * came from several transfers, which makes the checksum mandatory. Otherwise it may be absent, because older peers send none.
 */
export function* readSnapshot(
  parts: readonly Uint8Array[],
  scope: Scope,
  resumed: boolean,
): Generator<number, readonly CutLog[] | null> {
  const from = new ByteReader(joined(parts));
  const cuts: CutLog[] = [];
  let checksum: Uint8Array = new Uint8Array(8);
  for (let left = from.whole(); left > 0; left--) {
    const bytes = from.raw(from.whole());
    const cut = parseCut(new ByteReader(bytes), scope);
    if (cut === null) return null;
    cuts.push(cut);
    checksum = checksumAfter(checksum, bytes, scope);
    yield cut.rows.length * FOLDED;
  }
  let matches = !resumed;
  for (let left = from.whole(); left > 0 && !from.bad; left--) {
    const bytes = from.raw(8);
    if (from.whole() === CHECKSUM) matches = equalBytes(bytes, checksum);
  }
  return matches && !from.bad && from.at === from.end ? cuts : null;
}

export interface Merged {
  /** `unchanged` means that the snapshot adds nothing, and `forged` that it contradicts a signature. */
  readonly outcome: 'merged' | 'unchanged' | 'forged';
  /** Logs of which the peer compacted a different history. They are left unchanged. */
  readonly forked: readonly LogName[];
  /** Whether the old scope or the snapshot contains a payload that may have been erased. */
  readonly erased: boolean;
}

/**
 * Fills the empty scope `into` with the merge of `older` and a snapshot, and yields the cost of each step. `older` may be written
 * between steps, but not compacted. If the outcome is `merged`, `into` is complete at the moment of return. `store` saves one
 * changed log of `into`.
 */
export function* mergeSnapshot(
  cuts: readonly CutLog[],
  older: Scope,
  into: Scope,
  now: Millis,
  store: () => void,
): Generator<number, Merged> {
  const forked: LogName[] = [];
  const ended = (outcome: Merged['outcome'], erased = false): Merged => ({ outcome, forked, erased });
  const taken: CutLog[] = [];
  for (const cut of admitted(cuts, older)) {
    const verdict = checkCut(cut, older);
    if (verdict === 'forged') return ended('forged');
    if (verdict === 'forked') forked.push(cut.name);
    else taken.push(cut);
    yield cut.rows.length * FOLDED;
  }
  if (taken.every(({ name, mark }) => mark.length <= (older.log(name)?.length ?? 0))) return ended('unchanged');
  let erased = false;
  for (const cut of taken) {
    const [merged, log] = [mergeCut(cut, older), older.log(cut.name)];
    erased ||= log !== null && (dropsPayload(log, merged) || log.stripped.size > 0);
    if (beginCut(merged, into) === null) return ended('forged');
    yield TAKEN;
  }
  for (const log of older.logs) {
    if (log.base === 0 || (into.log(log.name)?.length ?? 0) > 0) continue;
    beginCut(cutOf(older, log), into);
    yield TAKEN;
  }
  for (into.foldAgain(); into.refold(1);) yield FOLDED;
  // Repeat until a whole pass finds nothing to do, so that writes made between steps are copied too.
  for (let busy = true; busy;) {
    busy = false;
    for (const log of older.logs) {
      const start = into.log(log.name)?.length ?? 0;
      if (start >= log.signed) continue;
      if (!copySegments(log, start, into, now)) return ended('forged');
      busy = true;
      yield TAKEN;
    }
    if (!busy) for (const proof of older.forks.values()) into.takeFork(proof, now);
    for (; into.changed.size > 0; yield STORED) {
      store();
      busy = true;
    }
  }
  return ended('merged', erased || into.erasures > 0);
}

function copySegments(log: Log, start: number, into: Scope, now: Millis): boolean {
  return log.segments(start, PIECE_BYTES).every((segment) => into.take(segment, now, true).ok);
}

/** Selects the compacted logs that the scope accepts: those of known or admitted authors, and those that such logs refer to. */
function admitted(cuts: readonly CutLog[], scope: Scope): ReadonlySet<CutLog> {
  const keyOf = ({ author, epoch }: LogName): string => `${hex(author)}/${epoch}`;
  const byName = new Map(cuts.map((cut) => [keyOf(cut.name), cut]));
  const all = new Set(cuts.filter(({ name }) => scope.log(name) !== null || scope.options.admits?.(name) !== false));
  for (const { named } of all) {
    for (const name of named) {
      const cut = byName.get(keyOf(name));
      if (cut !== undefined) all.add(cut);
    }
  }
  return all;
}

function checksumAfter(checksum: Uint8Array, bytes: Uint8Array, { options }: Scope): Uint8Array {
  return options.crypto.hash(concat(checksum, bytes)).slice(0, 8);
}

function numberBytes(value: number): Uint8Array {
  const to = new ByteWriter();
  to.whole(value);
  return to.taken();
}

/** Like `concat`, for more parts than a call can have arguments. */
function joined(parts: readonly Uint8Array[]): Uint8Array {
  const to = new ByteWriter();
  to.reserve(parts.reduce((sum, { length }) => sum + length, 0));
  for (const part of parts) to.raw(part);
  return to.bytes.subarray(0, to.at);
}
