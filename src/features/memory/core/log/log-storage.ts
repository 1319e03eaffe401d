/**
 * Stores the operation logs of a memory scope as records of the host, in the transaction of the
 * input that changed them, and loads them again.
 *
 * A segment is a range of one log that ends in its author's signature, and a chunk is a stored
 * segment. Every eight small chunks are merged into one, as in a tiered LSM tree, so a log takes
 * few records and an operation is rewritten only two or three times. A chunk with an erased
 * operation (listed in `log.rewritten`) is rewritten without that payload. Loading verifies the
 * data as if it came from an untrusted peer.
 *
 * A log can have two further kinds of record. Its compacted prefix is what remains of the
 * operations before the compaction point (`log.base`). A fork proof shows that its author signed
 * two different histories, after which the log is frozen.
 *
 *   segment key      scope (16 hex) / log (16 hex) / first sequence (8 hex) . part (2 hex)
 *   fork proof key   scope / log / fork
 *   compacted key    scope / log / cut . part          the compacted prefix of the log
 *   value            base64; data that exceeds one record is split into parts
 */
import {
  assert,
  base64,
  concat,
  fromBase64,
  hex,
  type Json,
  type Millis,
} from '../../../../core/kernel/index.ts';
import { restoreCompactedLog, writeCompactedLog } from './compaction.ts';
import { ByteReader, type ByteWriter, withWriter } from './byte-codec.ts';
import { type Log, readSegment, type Segment, writeSegment } from './log.ts';
import type { Scope } from '../scopes/scope.ts';

/** How many chunks of one level are merged into one of the next. */
const MERGE_FACTOR = 8;
// A chunk this large is not merged again: its signature and record overhead are negligible.
const FULL_BYTES = 32_768;
// The target size of a chunk; loading verifies one signature per chunk.
const RECORD_BYTES = 5 * FULL_BYTES;
const LEVELS = 4; // 8^4 operations of the smallest size fill a record
const PART_BYTES_MAX = 180_000; // stays below a record's 256 KiB in base64
const PARTS_MAX = 256;

export type PutLog = (key: string, value: string | null) => void;

/** A stored segment: the operations [from, to) of a log. */
interface Chunk {
  readonly from: number;
  readonly to: number;
  readonly signature: Uint8Array;
  /** How many times it has been merged, or `LEVELS` if it is full. */
  readonly level: number;
  /** The number of records that it occupies. */
  parts: number;
}

export interface LoadedLogs {
  readonly operations: number;
  /** Keys of records that failed verification. Their content is ignored. */
  readonly damaged: readonly string[];
}

export class ScopeLogs {
  readonly #scope: Scope;
  readonly #prefix: string;
  readonly #chunks: Map<Log, Chunk[]> = new Map();
  /**
   * By log, the stored compaction point and the number of records that the compacted prefix
   * occupies.
   */
  readonly #storedPrefixes: Map<Log, { readonly base: number; readonly parts: number }> = new Map();

  /**
   * `generation` counts how often the scope has been replaced by the result of merging it with a
   * peer's snapshot. Each generation is stored under its own keys.
   */
  constructor(scope: Scope, generation = 0) {
    this.#scope = scope;
    this.#prefix = `${scopeKeyPrefix(hex(scope.hash.subarray(0, 8)), generation)}/`;
  }

  /** The common prefix of this scope's record keys. */
  get prefix(): string {
    return this.#prefix;
  }

  /**
   * Stores what was signed, received, erased or frozen since the last call, for at most `logs`
   * logs. Does nothing if no log changed.
   */
  save(put: PutLog, logs: number = Infinity): void {
    const { changed, forks } = this.#scope;
    let left = logs;
    for (const log of changed) {
      if (left <= 0) return;
      left -= 1;
      changed.delete(log);
      const chunks = this.#chunksFor(log);
      this.#saveCompactedPrefix(log, chunks, put);
      for (const chunk of chunks) {
        if (log.rewritten.size === 0) break;
        const within = [...log.rewritten].filter((each) => each >= chunk.from && each < chunk.to);
        if (within.length > 0) this.#put(log, chunk, put);
        for (const each of within) log.rewritten.delete(each);
      }
      log.rewritten.clear();
      this.#append(log, chunks, put);
      const fork = forks.get(log);
      if (fork !== undefined) put(`${this.#logKey(log)}/fork`, base64(fork));
    }
  }

  /**
   * Calls `drop` for every stored record, one per step. Used after a new generation has replaced
   * this one.
   */
  *dropAll(drop: (key: string) => void): Generator<void, void> {
    for (const [log, chunks] of this.#chunks) {
      for (const chunk of chunks) {
        for (let part = 0; part < chunk.parts; part++) {
          yield drop(this.#chunkPartKey(log, chunk, part));
        }
      }
    }
    for (const [log, { parts }] of this.#storedPrefixes) {
      for (let part = 0; part < parts; part++) yield drop(this.#compactedPartKey(log, part));
    }
    for (const log of this.#scope.forks.keys()) yield drop(`${this.#logKey(log)}/fork`);
  }

  /**
   * Loads this scope's records and ignores those of other scopes. The records must be sorted by
   * key.
   */
  load(records: Iterable<{ readonly key: string; readonly value: Json }>, now: Millis): LoadedLogs {
    const damaged: string[] = [];
    const forks: (readonly [string, Uint8Array])[] = [];
    const scopeRecords = [...records].filter(({ key }) => key.startsWith(this.#prefix));
    let operations = this.#loadCompactedPrefixes(scopeRecords, damaged);
    const logKeyPrefix = (key: string): string => key.slice(0, this.#prefix.length + 16);
    // Estimate each log's size from its base64 records, so that its buffer can be allocated once.
    const sizes = new Map<string, number>();
    for (const { key, value } of scopeRecords) {
      const bytes = typeof value === 'string' ? value.length * 0.75 : 0;
      sizes.set(logKeyPrefix(key), (sizes.get(logKeyPrefix(key)) ?? 0) + bytes);
    }
    let firstKey = '';
    let parts: Uint8Array[] = [];
    // Joins the parts collected so far into one segment, and applies it. A key that ends in `.00`
    // starts the next segment.
    const loadSegment = (): void => {
      if (firstKey === '') return;
      const from = new ByteReader(parts.length === 1 ? parts[0]! : concat(...parts));
      const segment = readSegment(from);
      const taken =
        segment === null || from.at !== from.end ? null : this.#scope.take(segment, now, true);
      if (taken?.ok !== true) return void damaged.push(firstKey);
      operations += taken.added;
      const log = this.#scope.log(segment!.name)!;
      const chunks = this.#chunksFor(log);
      if (chunks.length === 0) {
        log.preallocate(Math.ceil(sizes.get(logKeyPrefix(firstKey))!) - segment!.bytes.length);
      }
      chunks.push(segmentToChunk(segment!, estimateLevel(segment!), parts.length));
    };
    this.#scope.fold.load(() => {
      for (const { key, value } of scopeRecords) {
        if (key.includes('/cut.')) continue;
        const bytes = (typeof value === 'string' ? fromBase64(value) : null) ?? new Uint8Array(0);
        if (key.endsWith('/fork')) {
          forks.push([key, bytes]);
        } else if (!key.endsWith('.00')) {
          parts.push(bytes);
        } else {
          loadSegment();
          firstKey = key;
          parts = [bytes];
        }
      }
      loadSegment();
    });
    for (const [key, proof] of forks) if (!this.#scope.takeFork(proof, now)) damaged.push(key);
    // Loading flags every log as changed. Keep the flag only where loading has removed erased
    // payloads, so that those logs are stored again without them.
    for (const log of this.#scope.changed) {
      if (log.rewritten.size === 0) this.#scope.changed.delete(log);
    }
    return { operations, damaged };
  }

  /**
   * Loads the compacted prefixes. They must come first, because later operations of any log may
   * refer to operations in them.
   */
  #loadCompactedPrefixes(
    records: Iterable<{ readonly key: string; readonly value: Json }>,
    damaged: string[],
  ): number {
    const parts = new Map<string, Uint8Array[]>();
    for (const { key, value } of records) {
      const at = key.indexOf('/cut.');
      if (at === -1) continue;
      const bytes = (typeof value === 'string' ? fromBase64(value) : null) ?? new Uint8Array(0);
      parts.set(key.slice(0, at), [...(parts.get(key.slice(0, at)) ?? []), bytes]);
    }
    let operations = 0;
    for (const [key, each] of parts) {
      const log = restoreCompactedLog(new ByteReader(concat(...each)), this.#scope);
      if (log === null) damaged.push(`${key}/cut.00`);
      else this.#storedPrefixes.set(log, { base: log.base, parts: each.length });
      operations += log?.kept.length ?? 0;
    }
    if (parts.size > 0) this.#scope.fold.clear();
    return operations;
  }

  /**
   * Stores the log's compacted prefix if it changed, and deletes or trims the chunks that it
   * replaces.
   */
  #saveCompactedPrefix(log: Log, chunks: Chunk[], put: PutLog): void {
    const stored = this.#storedPrefixes.get(log);
    const erased = [...log.rewritten].some((each) => each < log.base);
    if (log.base === (stored?.base ?? 0) && !erased) return;
    for (const chunk of log.base === stored?.base ? [] : chunks.splice(0)) {
      if (chunk.from < log.base) {
        for (let part = 0; part < chunk.parts; part++) {
          put(this.#chunkPartKey(log, chunk, part), null);
        }
      }
      if (chunk.to <= log.base) continue;
      const left = chunk.from < log.base ? { ...chunk, from: log.base, parts: 0 } : chunk;
      if (left !== chunk) this.#put(log, left, put);
      chunks.push(left);
    }
    const parts = putParts(
      (to) => writeCompactedLog(to, this.#scope, log),
      stored?.parts ?? 0,
      (part, value) => put(this.#compactedPartKey(log, part), value),
    );
    this.#storedPrefixes.set(log, { base: log.base, parts });
  }

  /**
   * Stores newly signed operations, merging them with the preceding small chunks once there are
   * enough of those.
   */
  #append(log: Log, chunks: Chunk[], put: PutLog): void {
    let from = chunks.at(-1)?.to ?? log.base;
    if (log.signed === from) return;
    // Find the trailing chunks to merge with the new operations. The first `keptCount` chunks stay
    // as they are. A merge at one level can complete the next level, like a carry in addition.
    let keptCount = chunks.length;
    let level = 0;
    for (let candidateLevel = 0; candidateLevel < LEVELS; candidateLevel++) {
      const start = chunks.findLastIndex((chunk) => chunk.level > candidateLevel) + 1;
      if (keptCount - start + 1 < MERGE_FACTOR) break;
      keptCount = start;
      level = candidateLevel + 1;
    }
    for (const chunk of chunks.splice(keptCount)) {
      for (let part = 0; part < chunk.parts; part++) {
        put(this.#chunkPartKey(log, chunk, part), null);
      }
      from = Math.min(from, chunk.from);
    }
    for (
      let next = log.segment(from, RECORD_BYTES);
      next !== null;
      next = log.segment(from, RECORD_BYTES)
    ) {
      const chunk = segmentToChunk(next, level, 0);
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
      (part, value) => put(this.#chunkPartKey(log, chunk, part), value),
    );
    assert(
      chunk.parts <= PARTS_MAX,
      `a segment of ${segment.bytes.length} bytes is too large to store: sign more often`,
    );
  }

  #chunksFor(log: Log): Chunk[] {
    let chunks = this.#chunks.get(log);
    if (chunks === undefined) this.#chunks.set(log, (chunks = []));
    return chunks;
  }

  #logKey(log: Log): string {
    return this.#prefix + log.tag;
  }

  #compactedPartKey(log: Log, part: number): string {
    return `${this.#logKey(log)}/cut.${part.toString(16).padStart(4, '0')}`;
  }

  #chunkPartKey(log: Log, { from }: Chunk, part: number): string {
    return `${this.#logKey(log)}/${from.toString(16).padStart(8, '0')}.${part.toString(16).padStart(2, '0')}`;
  }
}

/**
 * Splits the output of `write` across records and returns their number. `previousParts` is how many
 * records the data occupied before. Those that are no longer needed are deleted.
 */
function putParts(
  write: (to: ByteWriter) => void,
  previousParts: number,
  put: (part: number, value: string | null) => void,
): number {
  return withWriter((to) => {
    write(to);
    const parts = Math.ceil(to.at / PART_BYTES_MAX);
    for (let part = 0; part < Math.max(parts, previousParts); part++) {
      const bytes = to.bytes.subarray(
        part * PART_BYTES_MAX,
        Math.min(to.at, (part + 1) * PART_BYTES_MAX),
      );
      put(part, part < parts ? base64(bytes) : null);
    }
    return parts;
  });
}

/** Returns the prefix of a scope's record keys, up to the first slash. */
export function scopeKeyPrefix(scopeKey: string, generation: number): string {
  return scopeKey + (generation === 0 ? '' : `.${generation}`);
}

function segmentToChunk(segment: Segment, level: number, parts: number): Chunk {
  const { from, count, bytes, signature } = segment;
  return {
    from,
    to: from + count,
    signature,
    level: bytes.length < FULL_BYTES ? level : LEVELS,
    parts,
  };
}

/** Estimates the merge level of a loaded segment as the base-8 logarithm of its operation count. */
function estimateLevel({ count }: Segment): number {
  return Math.min(LEVELS - 1, Math.floor((31 - Math.clz32(count)) / 3));
}
