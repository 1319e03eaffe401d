/**
 * How a replica begins that missed operations which others cut: with the cut logs of one that holds the scope, and then with what it has
 * itself and nobody cut. Both ends do it a log at a time: the new scope is put together and stored beside the old one, which is read and
 * written until the new one takes its place.
 *
 *   a snapshot   how many cut logs · each: length of its bytes, and these (`cut`) · how many logs there are · each: 8 bytes, operations
 */
import { concat, hex, type Millis } from '../../../kernel/index.ts';
import { readCut, writeCut } from './cut.ts';
import type { PutLog } from './durable.ts';
import type { EngramScope } from './engram-scope.ts';
import { ByteReader, ByteWriter } from './lanes.ts';
import type { Log } from './log.ts';
import type { Scope } from './scope.ts';

const PIECE_BYTES = 16_384;
/** What a step costs, in operations that are folded. */
const [FOLDED, TAKEN, STORED] = [1, 200, 400];

/** What is given to newcomers: written as far as somebody asked. Worth nothing any more when the scope is cut again. */
export class Snapshot {
  readonly #to: ByteWriter = new ByteWriter();
  readonly #writes: Generator<void, void>;
  #whole = false;

  constructor(scope: Scope) {
    this.#writes = write(this.#to, scope);
  }

  /** Bytes from a place on, and whether these are the last. */
  part(from: number, bytesMax: number): { readonly bytes: Uint8Array; readonly last: boolean } {
    while (!this.#whole && this.#to.at < from + bytesMax) this.#whole = this.#writes.next().done === true;
    const end = Math.min(this.#to.at, from + bytesMax);
    return { bytes: this.#to.bytes.subarray(Math.min(from, end), end), last: this.#whole && end === this.#to.at };
  }
}

function* write(to: ByteWriter, scope: Scope): Generator<void, void> {
  const cut = scope.logs.filter(({ base }) => base > 0);
  to.whole(cut.length);
  for (const log of cut) {
    const one = new ByteWriter();
    writeCut(one, scope, log);
    to.whole(one.at);
    to.raw(one.bytes.subarray(0, one.at));
    yield;
  }
  to.whole(scope.logs.length);
  for (const { first, signed } of scope.logs) {
    to.raw(first.subarray(0, 8));
    to.whole(signed);
  }
}

/** A scope that takes a snapshot as it comes. */
export class Arrival {
  readonly scope: EngramScope;
  /** How many parts came. */
  parts = 0;
  #rest: Uint8Array = new Uint8Array(0);
  #logs: number | null = null;

  constructor(scope: EngramScope) {
    this.scope = scope;
  }

  /** False where these bytes are none. */
  take(part: Uint8Array): boolean {
    this.parts += 1;
    const from = new ByteReader(concat(this.#rest, part));
    this.#logs ??= from.whole();
    for (let at = from.at; ; at = from.at) {
      this.#rest = from.bytes.subarray(at);
      if (this.#logs === 0) return true;
      const bytes = from.raw(from.whole());
      if (from.bad) return true; // the rest of it comes with the next part
      if (readCut(new ByteReader(bytes), this.scope.scope) === null) return false;
      this.#logs -= 1;
    }
  }

  /** Folds what came, adds what only `older` has, and stores it. False where the bytes were no snapshot, or `older` cut what the other
   *  replica never had. Yields what each step costs; after the last one nothing is missing. */
  *finish(older: Scope | null, now: Millis, put: PutLog): Generator<number, boolean> {
    const { scope, logs } = this.scope;
    const lengths = new Map<string, number>();
    const from = new ByteReader(this.#rest);
    for (let left = from.whole(); left > 0 && !from.bad; left--) lengths.set(hex(from.raw(8)), from.whole());
    if (this.#logs !== 0 || from.bad || from.at !== from.end) return false;
    const has = ({ tag }: Log): number => lengths.get(tag) ?? 0;
    if (older?.logs.some((log) => log.base > has(log)) === true) return false;
    for (scope.foldAgain(); scope.refold(1);) yield FOLDED;
    const refused = new Set<Log>();
    for (let more = true; more;) {
      more = false;
      for (const log of older?.logs ?? []) {
        const start = Math.max(log.base, scope.log(log.name)?.length ?? 0);
        if (start >= log.signed || refused.has(log)) continue;
        for (const segment of log.segments(start, PIECE_BYTES)) if (!scope.take(segment, now, true).ok) refused.add(log);
        more = true;
        yield TAKEN;
      }
      for (; scope.changed.size > 0; yield STORED) logs.save(put, 1);
    }
    return true;
  }
}
