/**
 * The index from keys (message ids, correlation ids, idempotency keys, dead letters) to the archive
 * blocks that mention them. An archive block is a compressed batch of old ledger entries or journal
 * rows.
 *
 * One index row per key would dirty one B-tree page per key, because keys are random. Instead, each
 * block adds a single row of (key hash, block id) pairs to the `RECENT` bucket. Once there are 64
 * such rows, their pairs are redistributed over 256 buckets by hash. A lookup reads one bucket and
 * the recent rows. Hashes can collide, so callers must check the results.
 */
import type { DatabaseSync } from 'node:sqlite';
import { canonicalJson } from '../../../../core/kernel/canonical.ts';
import { splitScopedKey } from '../../../../core/kernel/hash.ts';
import { handlerRequests } from '../../../../core/ports/history.ts';
import type { JournalInput } from '../../../../core/ports/index.ts';
import { LEDGER_HEADER_BYTES } from '../../../../core/protocol/ledger.ts';
import { asBuffer } from './history-blocks.ts';

const RECENT = -1;
const RECENT_ROWS_MAX = 64;
const BUCKETS = 256;
const PAIR_BYTES = 8;
const ID_CHARS = 32;
const NO_ID = '0'.repeat(ID_CHARS);

/** Adds every id in the text, meaning every run of exactly 32 hexadecimal digits, to `keys`. */
export function addIds(text: string, keys: Set<string>): void {
  for (const run of text.match(/[0-9a-f]{32,}/g) ?? []) if (run.length === ID_CHARS) keys.add(run);
}

/**
 * Adds the keys that a journaled input mentions. A request from a handler, such as a step's result,
 * has a `key` of the form `<agent>/<message id>`.
 */
export function addInputKeys({ input, causation }: JournalInput, keys: Set<string>): void {
  if (causation !== null) keys.add(causation);
  for (const { key } of handlerRequests(input)) addIds(String(key), keys);
  if (input.kind === 'message') {
    const { id, correlation, causation: cause, idempotencyKey } = input.envelope;
    for (const key of [id, correlation, cause, idempotencyKey]) {
      if (typeof key === 'string') keys.add(key);
    }
    if (typeof idempotencyKey === 'string') keys.add(splitScopedKey(idempotencyKey).key);
    if (input.envelope.type === 'flow.intent.transfer.v1') {
      addTransferKeys(input.envelope.data, keys);
    }
  } else if ('key' in input) {
    addIds(input.key, keys);
  }
}

/**
 * Adds the message ids in a transfer, which is a batch of items from another partition. A call
 * result (`ended`) or a `signal` in it wakes a waiting message, and nothing else in that commit
 * names that message.
 */
function addTransferKeys(data: unknown, keys: Set<string>): void {
  const { transfers = [] } = data as {
    readonly transfers?: readonly Readonly<Record<string, unknown>>[];
  };
  for (const { is, key, id } of transfers) {
    if (is === 'ended' || is === 'signal') addIds(String(key ?? id), keys);
  }
}

/**
 * Adds the keys of ledger entries. Takes the header and body of one entry, or those of many,
 * concatenated.
 */
export function addEntryKeys(
  headers: Uint8Array,
  bodies: Uint8Array | null,
  keys: Set<string>,
): void {
  const bytes = asBuffer(headers);
  for (let at = 0; at + LEDGER_HEADER_BYTES <= bytes.length; at += LEDGER_HEADER_BYTES) {
    // Bytes 56 to 71 of a header are the id of the entry's cause.
    const causation = bytes.toString('hex', at + 56, at + 72);
    if (causation !== NO_ID) keys.add(causation);
  }
  if (bodies === null) return;
  const text = asBuffer(bodies).toString();
  addIds(text, keys);
  for (const letter of text.match(/"letter":"[^"\\]*(?:\\.[^"\\]*)*"/g) ?? []) keys.add(letter);
}

/**
 * Returns the index key for ledger entries about the dead letter `letter`. The key is the JSON
 * fragment that appears in their bodies.
 */
export function letterKey(letter: string): string {
  return `"letter":${canonicalJson(letter)}`;
}

/** Adds a block's keys to the index. Call it inside a transaction. */
export function indexBlock(database: DatabaseSync, block: number, keys: ReadonlySet<string>): void {
  if (keys.size === 0) return;
  const pairs = Buffer.allocUnsafe(keys.size * PAIR_BYTES);
  let at = 0;
  for (const key of keys) {
    at = pairs.writeUInt32LE(block, pairs.writeUInt32LE(hashIndexKey(key), at));
  }
  const insert = database.prepare('INSERT INTO archive_index VALUES (?, ?, ?)');
  insert.run(RECENT, block, pairs);
  const recent = database
    .prepare('SELECT count(*) AS n FROM archive_index WHERE bucket = ?')
    .get(RECENT)!;
  if (Number(recent['n']) < RECENT_ROWS_MAX) return;
  const buckets = Array.from({ length: BUCKETS }, (): number[] => []);
  eachPair(database, RECENT, (hash, id) => buckets[hash % BUCKETS]!.push(hash, id));
  database.prepare('DELETE FROM archive_index WHERE bucket = ?').run(RECENT);
  for (const [bucket, numbers] of buckets.entries()) {
    if (numbers.length > 0) insert.run(bucket, block, encode(numbers));
  }
}

/** Returns the ids of the blocks that may mention one of the keys, in ascending order. */
export function blocksWith(database: DatabaseSync, keys: Iterable<string>): readonly number[] {
  const hashes = new Set(Array.from(keys, hashIndexKey));
  const blocks = new Set<number>();
  for (const bucket of new Set([RECENT, ...Array.from(hashes, (hash) => hash % BUCKETS)])) {
    eachPair(database, bucket, (hash, id) => hashes.has(hash) && blocks.add(id));
  }
  return [...blocks].toSorted((a, b) => a - b);
}

/**
 * Removes the pairs of pruned blocks from one batch of index rows, starting after the rowid
 * `after`. Call it inside a transaction. Returns the last rowid processed, or null if no rows were
 * left.
 */
export function dropDeadPairs(database: DatabaseSync, after: number): number | null {
  const rows = database
    .prepare(
      'SELECT rowid AS row, pairs FROM archive_index WHERE rowid > ? ORDER BY rowid LIMIT 512',
    )
    .all(after);
  const lookUp = database.prepare('SELECT 1 FROM archive WHERE id = ? AND live > 0');
  const [update, remove] = ['UPDATE archive_index SET pairs = ?', 'DELETE FROM archive_index'].map(
    (change) => database.prepare(`${change} WHERE rowid = ?`),
  );
  const isLiveByBlock = new Map<number, boolean>();
  for (const { row, pairs } of rows as unknown as readonly { row: number; pairs: Uint8Array }[]) {
    const livePairs: number[] = [];
    decode(pairs, (hash, id) => {
      if (!isLiveByBlock.has(id)) isLiveByBlock.set(id, lookUp.get(id) !== undefined);
      if (isLiveByBlock.get(id) === true) livePairs.push(hash, id);
    });
    if (livePairs.length === 0) remove!.run(row);
    else if (livePairs.length * 4 < pairs.length) update!.run(encode(livePairs), row);
  }
  return rows.length === 0 ? null : Number(rows.at(-1)!['row']);
}

type OnPair = (hash: number, block: number) => unknown;

function eachPair(database: DatabaseSync, bucket: number, onPair: OnPair): void {
  for (const { pairs } of database
    .prepare('SELECT pairs FROM archive_index WHERE bucket = ?')
    .all(bucket)) {
    decode(pairs as Uint8Array, onPair);
  }
}

function decode(pairs: Uint8Array, onPair: OnPair): void {
  const view = new DataView(pairs.buffer, pairs.byteOffset, pairs.byteLength);
  for (let at = 0; at + PAIR_BYTES <= pairs.length; at += PAIR_BYTES) {
    onPair(view.getUint32(at, true), view.getUint32(at + 4, true));
  }
}

function encode(numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(numbers.length * 4);
  for (let i = 0; i < numbers.length; i++) bytes.writeUInt32LE(numbers[i]!, i * 4);
  return bytes;
}

/**
 * Hashes a key with FNV-1a over its UTF-16 code units. The high half is mixed into the low bits,
 * which select the bucket. The function is part of the stored format, and must not change.
 */
export function hashIndexKey(key: string): number {
  let hash = 0x811c_9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x0100_0193);
  return (hash ^ (hash >>> 16)) >>> 0;
}
