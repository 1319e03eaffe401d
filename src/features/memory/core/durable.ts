/**
 * The operations of a scope as records of its host, written in the transaction of the input that caused them. A record is a
 * signed part of one log; eight small ones are put together as more come, so that a log is a few records however it was written,
 * and an operation is rewritten two or three times in all. What was erased is written again without its payload. Reading
 * verifies every byte as if a stranger had sent it.
 *
 *   key     scope (16 hex) / log (16 hex) / first sequence (8 hex) . part (2 hex)       or  scope / log / fork
 *           scope / log / cut . part                                                  what is left of operations that were cut
 *   value   base 64 of a segment; one that is larger than a record spans several
 */
import { assert, base64, concat, fromBase64, hex, type Json, type Millis } from '../../../core/kernel/index.ts';
import { readCut, writeCut } from './cut.ts';
import { ByteReader, type ByteWriter, withWriter } from './lanes.ts';
import { type Log, readSegment, type Segment, writeSegment } from './log.ts';
import type { Scope } from './scope.ts';

const TOGETHER = 8;
const FULL_BYTES = 32_768; // a signature and a row for so much cost next to nothing
const RECORD_BYTES = 5 * FULL_BYTES; // each is one signature to verify when it is read
const LEVELS = 4; // 8^4 operations of the smallest size fill a record
const PART_BYTES_MAX = 180_000; // in base 64 below the 256 KiB of a record
const PARTS_MAX = 256;

export type PutLog = (key: string, value: string | null) => void;

/** A segment as it was stored. */
interface Chunk {
  readonly from: number;
  readonly to: number;
  readonly signature: Uint8Array;
  /** How often its parts were put together; `LEVELS` where it is full. */
  readonly level: number;
  /** Records that it takes. */
  parts: number;
}

export interface LoadedLogs {
  readonly operations: number;
  /** Keys of what is not as it was written. Nothing of it is believed. */
  readonly damaged: readonly string[];
}

export class ScopeLogs {
  readonly #scope: Scope;
  readonly #prefix: string;
  readonly #chunks: Map<Log, Chunk[]> = new Map();
  /** Where logs were cut that are stored so, and in how many records. */
  readonly #cuts: Map<Log, { readonly base: number; readonly parts: number }> = new Map();

  /** `generation`: how often another replica took the place of this one. */
  constructor(scope: Scope, generation = 0) {
    this.#scope = scope;
    this.#prefix = `${prefixOf(hex(scope.hash.subarray(0, 8)), generation)}/`;
  }

  /** What the keys of its records start with. */
  get prefix(): string {
    return this.#prefix;
  }

  /** Puts what was signed, taken, erased or frozen since the last call, of so many logs; costs nothing when nothing was. */
  save(put: PutLog, logs: number = Infinity): void {
    const { changed, forks } = this.#scope;
    let left = logs;
    for (const log of changed) {
      if (left <= 0) return;
      left -= 1;
      changed.delete(log);
      const chunks = this.#chunksOf(log);
      this.#cut(log, chunks, put);
      for (const chunk of chunks) {
        if (log.rewritten.size === 0) break;
        const within = [...log.rewritten].filter((each) => each >= chunk.from && each < chunk.to);
        if (within.length > 0) this.#put(log, chunk, put);
        for (const each of within) log.rewritten.delete(each);
      }
      log.rewritten.clear();
      this.#append(log, chunks, put);
      const fork = forks.get(log);
      if (fork !== undefined) put(`${this.#keyOf(log)}/fork`, base64(fork));
    }
  }

  /** Names all that was stored, a record at a time: another replica took the place of this one. */
  *forget(drop: (key: string) => void): Generator<void, void> {
    for (const [log, chunks] of this.#chunks) {
      for (const chunk of chunks) for (let part = 0; part < chunk.parts; part++) yield drop(this.#partOf(log, chunk, part));
    }
    for (const [log, { parts }] of this.#cuts) for (let part = 0; part < parts; part++) yield drop(this.#cutOf(log, part));
    for (const log of this.#scope.forks.keys()) yield drop(`${this.#keyOf(log)}/fork`);
  }

  /** Takes the records of this scope and passes over those of others. They come sorted by key, as a room gets them. */
  load(records: Iterable<{ readonly key: string; readonly value: Json }>, now: Millis): LoadedLogs {
    const damaged: string[] = [];
    const forks: (readonly [string, Uint8Array])[] = [];
    const own = [...records].filter(({ key }) => key.startsWith(this.#prefix));
    let operations = this.#loadCuts(own, damaged);
    const logOf = (key: string): string => key.slice(0, this.#prefix.length + 16);
    const sizes = new Map<string, number>();
    for (const { key, value } of own) {
      const bytes = typeof value === 'string' ? value.length * 0.75 : 0;
      sizes.set(logOf(key), (sizes.get(logOf(key)) ?? 0) + bytes);
    }
    let first = '';
    let parts: Uint8Array[] = [];
    const take = (): void => {
      if (first === '') return;
      const from = new ByteReader(parts.length === 1 ? parts[0]! : concat(...parts));
      const segment = readSegment(from);
      const taken = segment === null || from.at !== from.end ? null : this.#scope.take(segment, now, true);
      if (taken?.ok !== true) return void damaged.push(first);
      operations += taken.added;
      const log = this.#scope.log(segment!.name)!;
      const chunks = this.#chunksOf(log);
      if (chunks.length === 0) log.expect(Math.ceil(sizes.get(logOf(first))!) - segment!.bytes.length);
      chunks.push(chunkOf(segment!, levelOf(segment!), parts.length));
    };
    this.#scope.fold.load(() => {
      for (const { key, value } of own) {
        if (key.includes('/cut.')) continue;
        const bytes = (typeof value === 'string' ? fromBase64(value) : null) ?? new Uint8Array(0);
        if (key.endsWith('/fork')) forks.push([key, bytes]);
        else if (!key.endsWith('.00')) parts.push(bytes);
        else {
          take();
          [first, parts] = [key, [bytes]];
        }
      }
      take();
    });
    for (const [key, proof] of forks) if (!this.#scope.takeFork(proof, now)) damaged.push(key);
    // A log that lost payloads while it loaded is written again: earlier releases ignored erasures by other hosts.
    for (const log of this.#scope.changed) if (log.rewritten.size === 0) this.#scope.changed.delete(log);
    return { operations, damaged };
  }

  /** Cut logs come first: what follows them in any log may speak of what they kept. */
  #loadCuts(records: Iterable<{ readonly key: string; readonly value: Json }>, damaged: string[]): number {
    const parts = new Map<string, Uint8Array[]>();
    for (const { key, value } of records) {
      const at = key.indexOf('/cut.');
      if (at === -1) continue;
      const bytes = (typeof value === 'string' ? fromBase64(value) : null) ?? new Uint8Array(0);
      parts.set(key.slice(0, at), [...(parts.get(key.slice(0, at)) ?? []), bytes]);
    }
    let operations = 0;
    for (const [key, each] of parts) {
      const log = readCut(new ByteReader(concat(...each)), this.#scope);
      if (log === null) damaged.push(`${key}/cut.00`);
      else this.#cuts.set(log, { base: log.base, parts: each.length });
      operations += log?.kept.length ?? 0;
    }
    if (parts.size > 0) this.#scope.fold.clear();
    return operations;
  }

  /** Puts what is left in front of a cut, and takes back what was stored of the log before. */
  #cut(log: Log, chunks: Chunk[], put: PutLog): void {
    const stored = this.#cuts.get(log);
    const erased = [...log.rewritten].some((each) => each < log.base);
    if (log.base === (stored?.base ?? 0) && !erased) return;
    for (const chunk of log.base === stored?.base ? [] : chunks.splice(0)) {
      if (chunk.from < log.base) for (let part = 0; part < chunk.parts; part++) put(this.#partOf(log, chunk, part), null);
      if (chunk.to <= log.base) continue;
      const left = chunk.from < log.base ? { ...chunk, from: log.base, parts: 0 } : chunk;
      if (left !== chunk) this.#put(log, left, put);
      chunks.push(left);
    }
    const parts = putParts(
      (to) => writeCut(to, this.#scope, log),
      stored?.parts ?? 0,
      (part, value) => put(this.#cutOf(log, part), value),
    );
    this.#cuts.set(log, { base: log.base, parts });
  }

  /** Writes what is new, together with the small ones before it where these have become many. */
  #append(log: Log, chunks: Chunk[], put: PutLog): void {
    let from = chunks.at(-1)?.to ?? log.base;
    if (log.signed === from) return;
    let [kept, level] = [chunks.length, 0];
    for (let each = 0; each < LEVELS; each++) {
      const start = chunks.findLastIndex((chunk) => chunk.level > each) + 1;
      if (kept - start + 1 < TOGETHER) break;
      [kept, level] = [start, each + 1];
    }
    for (const chunk of chunks.splice(kept)) {
      for (let part = 0; part < chunk.parts; part++) put(this.#partOf(log, chunk, part), null);
      from = Math.min(from, chunk.from);
    }
    for (let next = log.segment(from, RECORD_BYTES); next !== null; next = log.segment(from, RECORD_BYTES)) {
      const chunk = chunkOf(next, level, 0);
      chunks.push(chunk);
      this.#put(log, chunk, put);
      from = chunk.to;
    }
  }

  #put(log: Log, chunk: Chunk, put: PutLog): void {
    const segment = log.between(chunk.from, chunk.to, chunk.signature);
    chunk.parts = putParts(
      (to) => writeSegment(to, segment),
      chunk.parts,
      (part, value) => put(this.#partOf(log, chunk, part), value),
    );
    assert(chunk.parts <= PARTS_MAX, `a segment of ${segment.bytes.length} bytes is too large to store: sign more often`);
  }

  #chunksOf(log: Log): Chunk[] {
    let chunks = this.#chunks.get(log);
    if (chunks === undefined) this.#chunks.set(log, (chunks = []));
    return chunks;
  }

  #keyOf(log: Log): string {
    return this.#prefix + log.tag;
  }

  #cutOf(log: Log, part: number): string {
    return `${this.#keyOf(log)}/cut.${part.toString(16).padStart(4, '0')}`;
  }

  #partOf(log: Log, { from }: Chunk, part: number): string {
    return `${this.#keyOf(log)}/${from.toString(16).padStart(8, '0')}.${part.toString(16).padStart(2, '0')}`;
  }
}

/** Puts what is written in as many records as it takes, and takes back those that it took `before` and no more. Answers with how many. */
function putParts(write: (to: ByteWriter) => void, before: number, put: (part: number, value: string | null) => void): number {
  return withWriter((to) => {
    write(to);
    const parts = Math.ceil(to.at / PART_BYTES_MAX);
    for (let part = 0; part < Math.max(parts, before); part++) {
      const bytes = to.bytes.subarray(part * PART_BYTES_MAX, Math.min(to.at, (part + 1) * PART_BYTES_MAX));
      put(part, part < parts ? base64(bytes) : null);
    }
    return parts;
  });
}

/** With what the keys of its records begin, up to the first slash. */
export function prefixOf(scopeKey: string, generation: number): string {
  return scopeKey + (generation === 0 ? '' : `.${generation}`);
}

function chunkOf(segment: Segment, level: number, parts: number): Chunk {
  const { from, count, bytes, signature } = segment;
  return { from, to: from + count, signature, level: bytes.length < FULL_BYTES ? level : LEVELS, parts };
}

/** Of what was read: as often as one has to put eight together for so many operations. */
function levelOf({ count }: Segment): number {
  return Math.min(LEVELS - 1, Math.floor((31 - Math.clz32(count)) / 3));
}
