/**
 * Writes and reads ledger segments. A segment is one table row with consecutive entries of a
 * transaction, stored column by column. So an entry costs a copy instead of an insert, and a row's
 * hashes are computed in one batch. Writing also extends the Merkle tree. Older segments are read
 * from compressed blocks in the `archive` table. Verification is in `ledger-check.ts`.
 *
 *   first, count                   the index of the row's first entry, and the number of entries
 *   headers, body_hashes, leaves   96, 32 and 32 bytes per entry; a leaf is the hash of the other two
 *   nodes                          32 bytes per inner tree node that an entry completes
 *   ends                           u32 little endian per entry: where its body ends in `bodies`; top bit set if erased
 *   bodies                         concatenated; an erased body takes no bytes
 *
 * `merkleNodesIn(n)` is the number of inner nodes that the first `n` entries complete, which
 * locates an entry's nodes.
 */
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { LedgerEntry } from '../../../../core/ports/index.ts';
import type { LedgerProofData } from '../../../../core/protocol/index.ts';
import {
  LEDGER_HASH_BYTES,
  LEDGER_HEADER_BYTES,
  LEDGER_LEAF_BYTES,
  ledgerLeafInputs,
} from '../../../../core/protocol/ledger.ts';
import { merkleNodesIn, type MerkleRange } from '../../../../core/structures/merkle.ts';
import { sha256Each, sha256Pieces } from '../../crypto/sha256-many.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import { encryptForStore } from '../encryption.ts';
import { DamagedBlockError } from '../history/history-blocks.ts';
import {
  blockAt,
  ledgerBlocks,
  packSegments,
  readSegments,
  type SegmentRow,
} from './segment-blocks.ts';

/**
 * Bounds how much a proof or an erasure must read. The alternatives 128, 512 and 1,024 cost 8 to
 * 15% more CPU per entry than this value, because of more rows or larger allocations.
 */
export const SEGMENT_ENTRIES_MAX = 256;
const SEGMENT_BODIES_MAX = 1024 * 1024; // bytes per row, which is also the limit for a single body
const ERASED = 0x8000_0000;
const END_BYTES = 4;
const BLOCKS_CACHED = 16; // the proofs of neighbouring entries read the same few blocks

export const SEGMENT_TABLE: string = `
CREATE TABLE segment (
  realm TEXT NOT NULL, host TEXT NOT NULL, first INTEGER NOT NULL, count INTEGER NOT NULL,
  leaves BLOB NOT NULL, nodes BLOB NOT NULL, headers BLOB NOT NULL, body_hashes BLOB NOT NULL,
  ends BLOB NOT NULL, bodies BLOB NOT NULL,
  PRIMARY KEY (realm, host, first)
) STRICT, WITHOUT ROWID;
`;

interface Owner {
  readonly realm: string;
  readonly host: string;
}

/** Consecutive entries, stored column by column. */
export interface EntryBlock {
  readonly count: number;
  /** The length of each body as u32 little endian, or `ERASED`. */
  readonly lengths: Uint8Array;
  readonly headers: Uint8Array;
  readonly bodies: Uint8Array;
}

/**
 * Returns the body of entry `i`. It takes linear time, so use it only for the few entries that are
 * inspected on append.
 */
export function entryBody({ lengths, bodies }: EntryBlock, i: number): Uint8Array {
  const view = new DataView(lengths.buffer, lengths.byteOffset);
  // `% ERASED` gives an erased body the length 0.
  const length = (of: number): number => view.getUint32(of * END_BYTES, true) % ERASED;
  let from = 0;
  for (let before = 0; before < i; before++) from += length(before);
  return bodies.subarray(from, from + length(i));
}

/**
 * Buffers appended entries. When a row is full or flushed, it hashes them, adds them to the Merkle
 * tree and inserts the row.
 */
export class SegmentWriter {
  readonly #database: DatabaseSync;
  readonly #insert: StatementSync;
  readonly #owner: Owner;
  readonly #range: MerkleRange;
  readonly #checkpointEvery: number;
  readonly #onCheckpointDue: (range: MerkleRange) => void;
  readonly #headers = Buffer.allocUnsafeSlow(SEGMENT_ENTRIES_MAX * LEDGER_HEADER_BYTES);
  readonly #ends = Buffer.allocUnsafeSlow(SEGMENT_ENTRIES_MAX * END_BYTES);
  readonly #bodyEnds = new Uint32Array(SEGMENT_ENTRIES_MAX);
  /** Hashes of erased bodies, by the position of their entry in the current row. */
  readonly #erased = new Map<number, Uint8Array>();
  #bodies = Buffer.allocUnsafeSlow(64 * 1024);
  #count = 0;

  /**
   * `log.range` is the Merkle tree to extend. `log.reached` is called whenever the ledger's length
   * is a multiple of `log.every`, so that the caller can sign a checkpoint.
   */
  constructor(
    database: DatabaseSync,
    owner: Owner,
    log: {
      readonly range: MerkleRange;
      readonly every: number;
      readonly reached: (range: MerkleRange) => void;
    },
  ) {
    this.#database = database;
    this.#insert = database.prepare(
      'INSERT INTO main.segment VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)',
    );
    this.#owner = owner;
    this.#range = log.range;
    this.#checkpointEvery = log.every;
    this.#onCheckpointDue = log.reached;
  }

  /** The index of the next entry. */
  get length(): number {
    return this.#range.size + this.#count;
  }

  /** Appends one entry. An erased body is given by its hash. */
  append(header: Uint8Array, body: Uint8Array | { readonly erased: Uint8Array }): void {
    const lengths = Buffer.alloc(END_BYTES);
    const isErased = 'erased' in body;
    if (isErased) this.#erased.set(this.#count, body.erased);
    lengths.writeUInt32LE(isErased ? ERASED : body.length);
    this.appendAll({ count: 1, lengths, headers: header, bodies: isErased ? EMPTY_BYTES : body });
  }

  /**
   * Appends several entries, copying their bytes. Each pass of the outer loop takes as many as fit
   * in the current row. A row ends:
   * - at the limit on entries,
   * - at the limit on body bytes, or
   * - at a multiple of `#checkpointEvery`, so that `#onCheckpointDue` sees the tree at exactly that
   *   size.
   */
  appendAll({ count, lengths, headers, bodies }: EntryBlock): void {
    const view = new DataView(lengths.buffer, lengths.byteOffset);
    let bodiesFrom = 0;
    for (let from = 0; from < count;) {
      const capacity = Math.min(
        SEGMENT_ENTRIES_MAX - this.#count,
        this.#checkpointEvery - (this.length % this.#checkpointEvery),
      );
      const limit = Math.min(from + capacity, count);
      let to = from;
      let end = this.#bodiesEnd;
      for (let at = this.#count; to < limit; to++, at++) {
        const length = view.getUint32(to * END_BYTES, true);
        const isErased = length === ERASED;
        const next = isErased ? end : end + length;
        if (next > SEGMENT_BODIES_MAX && at > 0) break;
        end = next;
        this.#ends.writeUInt32LE(isErased ? end + ERASED : end, at * END_BYTES);
        this.#bodyEnds[at] = end;
      }
      const bodiesTo = bodiesFrom + end - this.#bodiesEnd;
      this.#headers.set(
        headers.subarray(from * LEDGER_HEADER_BYTES, to * LEDGER_HEADER_BYTES),
        this.#count * LEDGER_HEADER_BYTES,
      );
      this.#addBodies(bodies.subarray(bodiesFrom, bodiesTo));
      this.#count += to - from;
      if (to < limit || to - from === capacity) this.flush();
      from = to;
      bodiesFrom = bodiesTo;
    }
  }

  get #bodiesEnd(): number {
    return this.#count === 0 ? 0 : this.#bodyEnds[this.#count - 1]!;
  }

  #addBodies(bodies: Uint8Array): void {
    const end = this.#bodiesEnd + bodies.length;
    if (end > this.#bodies.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(this.#bodies.length * 2, end));
      grown.set(this.#bodies.subarray(0, this.#bodiesEnd));
      this.#bodies = grown;
    }
    this.#bodies.set(bodies, this.#bodiesEnd);
  }

  flush(): void {
    const count = this.#count;
    if (count === 0) return;
    const first = this.#range.size;
    const headers = this.#headers.subarray(0, count * LEDGER_HEADER_BYTES);
    const bodies = this.#bodies.subarray(0, this.#bodiesEnd);
    const bodyHashes = sha256Pieces(bodies, this.#bodyEnds.subarray(0, count));
    for (const [at, hash] of this.#erased) bodyHashes.set(hash, at * LEDGER_HASH_BYTES);
    const leaves = sha256Each(ledgerLeafInputs(headers, bodyHashes), LEDGER_LEAF_BYTES);
    const nodes = this.#range.appendAll(leaves, LEDGER_HASH_BYTES, sha256Each);
    const { realm, host } = this.#owner;
    const ends = this.#ends.subarray(0, count * END_BYTES);
    this.#insert.run(
      realm,
      host,
      first,
      count,
      leaves,
      nodes,
      headers,
      bodyHashes,
      ends,
      encryptForStore(this.#database, bodies),
    );
    this.#erased.clear();
    this.#count = 0;
    if (this.#range.size % this.#checkpointEvery === 0) this.#onCheckpointDue(this.#range);
  }
}

export interface StoredEntry extends LedgerEntry, Owner {
  /** A description of a structural defect in the entry's row, or null. */
  readonly misfit: string | null;
  /**
   * Set if the entry was pruned, so that only its leaf and nodes remain. It may stand for a
   * collapsed subtree.
   */
  readonly pruned?: true;
  /** Set if the body's hash covers its plain text, and the key is not available. */
  readonly isBodyUnchecked?: true;
}

/**
 * Yields every entry in index order, including damaged ones, as views into its row.
 *
 * By default, pruned entries are skipped, and an archive block that cannot be decoded throws. With
 * `forVerifier`, pruned entries are yielded too, and such a block is reported to `onDamage`.
 */
export function* storedEntries(
  database: DatabaseSync,
  forVerifier?: { readonly onDamage: (error: DamagedBlockError) => void },
): Generator<StoredEntry> {
  const owner = hasArchive(database)
    ? (database.prepare('SELECT realm, host FROM host').get() as unknown as Owner | undefined)
    : undefined;
  for (const block of owner !== undefined
    ? ledgerBlocks(database, 0, forVerifier === undefined)
    : []) {
    try {
      for (const row of readSegments(database, block)) {
        if (!row.pruned || forVerifier !== undefined) yield* segmentEntries(row, owner!);
      }
    } catch (error) {
      if (forVerifier === undefined || !(error instanceof DamagedBlockError)) throw error;
      forVerifier.onDamage(error);
    }
  }
  const rows = database.prepare('SELECT * FROM segment ORDER BY realm, host, first').iterate();
  for (const row of rows as unknown as Iterable<SegmentRow & Owner>) {
    yield* segmentEntries(row, row);
  }
}

const EMPTY_BYTES = new Uint8Array(0);

/**
 * Yields the entries of one row. A defect of the row as a whole is attached to its last entry, as
 * `misfit`.
 */
export function* segmentEntries(row: SegmentRow, { realm, host }: Owner): Generator<StoredEntry> {
  if (row.pruned) {
    const prunedFields = {
      realm,
      host,
      header: EMPTY_BYTES,
      bodyHash: EMPTY_BYTES,
      body: null,
      misfit: null,
      pruned: true,
    } as const;
    const end = row.first + row.count;
    for (let index = row.collapsed ? end - 1 : row.first; index < end; index++) {
      yield { ...prunedFields, index, ...proofDataIn(row, index) };
    }
    return;
  }
  const { first } = row;
  const count = Math.min(Math.max(row.count, 1), SEGMENT_ENTRIES_MAX);
  const misfit = findRowDefect(row);
  const hash = (of: Uint8Array, at: number): Uint8Array =>
    of.subarray(at * LEDGER_HASH_BYTES, (at + 1) * LEDGER_HASH_BYTES);
  let bodyFrom = 0;
  let nodesFrom = 0;
  for (let i = 0; i < count; i++) {
    const [bodyTo, erased] = readBodyEnd(row.ends, i);
    const nodesTo = merkleNodesIn(first + i + 1) - merkleNodesIn(first);
    const isBodyConsistent = !erased || bodyTo === bodyFrom;
    yield {
      realm,
      host,
      index: first + i,
      header: row.headers.subarray(i * LEDGER_HEADER_BYTES, (i + 1) * LEDGER_HEADER_BYTES),
      bodyHash: hash(row.body_hashes, i),
      body: erased ? null : row.bodies.subarray(bodyFrom, bodyTo),
      leaf: hash(row.leaves, i),
      nodes: row.nodes.subarray(nodesFrom * LEDGER_HASH_BYTES, nodesTo * LEDGER_HASH_BYTES),
      misfit: isBodyConsistent
        ? i === count - 1
          ? misfit
          : null
        : 'its body is marked as erased but is present',
    };
    bodyFrom = bodyTo;
    nodesFrom = nodesTo;
  }
}

/**
 * Checks the sizes of a row's columns, because no hash would cover bytes that belong to no entry.
 * Returns the defect or null.
 */
function findRowDefect({
  first,
  count,
  leaves,
  nodes,
  headers,
  body_hashes: bodyHashes,
  ends,
  bodies,
}: SegmentRow): string | null {
  if (count < 1 || count > SEGMENT_ENTRIES_MAX) {
    return `its row has ${count} entries, expected 1 to ${SEGMENT_ENTRIES_MAX}`;
  }
  const [end] = readBodyEnd(ends, count - 1);
  const fits =
    leaves.length === count * LEDGER_HASH_BYTES &&
    bodyHashes.length === count * LEDGER_HASH_BYTES &&
    headers.length === count * LEDGER_HEADER_BYTES &&
    ends.length === count * END_BYTES &&
    nodes.length === (merkleNodesIn(first + count) - merkleNodesIn(first)) * LEDGER_HASH_BYTES &&
    bodies.length === end;
  return fits ? null : `its row has the wrong size for ${count} entries`;
}

function readBodyEnd(ends: Uint8Array, i: number): readonly [end: number, erased: boolean] {
  if (ends.length < (i + 1) * END_BYTES) return [0, false];
  const written = new DataView(ends.buffer, ends.byteOffset, ends.byteLength).getUint32(
    i * END_BYTES,
    true,
  );
  return written >= ERASED ? [written - ERASED, true] : [written, false];
}

/** Builds a row from consecutive unpruned entries. */
export function toSegmentRow(entries: readonly LedgerEntry[]): SegmentRow {
  const ends = Buffer.alloc(entries.length * END_BYTES);
  let end = 0;
  for (const [i, { body }] of entries.entries()) {
    end += body?.length ?? 0;
    ends.writeUInt32LE(body === null ? end + ERASED : end, i * END_BYTES);
  }
  const joined = (field: Exclude<keyof LedgerEntry, 'index'>): Uint8Array =>
    Buffer.concat(entries.map((one) => one[field] ?? EMPTY_BYTES));
  return {
    first: entries[0]!.index,
    count: entries.length,
    leaves: joined('leaf'),
    nodes: joined('nodes'),
    headers: joined('header'),
    body_hashes: joined('bodyHash'),
    ends,
    bodies: joined('body'),
  };
}

/** The columns of a row that Merkle proofs need. */
type ProofRow = Pick<SegmentRow, 'first' | 'count' | 'leaves' | 'nodes' | 'collapsed'>;

function containsIndex(
  { first, count }: Pick<SegmentRow, 'first' | 'count'>,
  index: number,
): boolean {
  return index >= first && index < first + count;
}

function proofDataIn(row: ProofRow, index: number): LedgerProofData {
  if (row.collapsed) {
    return index === row.first + row.count - 1
      ? { leaf: row.leaves, nodes: row.nodes }
      : { leaf: EMPTY_BYTES, nodes: EMPTY_BYTES };
  }
  const at = (index - row.first) * LEDGER_HASH_BYTES;
  const before = merkleNodesIn(row.first);
  return {
    leaf: row.leaves.subarray(at, at + LEDGER_HASH_BYTES),
    nodes: row.nodes.subarray(
      (merkleNodesIn(index) - before) * LEDGER_HASH_BYTES,
      (merkleNodesIn(index + 1) - before) * LEDGER_HASH_BYTES,
    ),
  };
}

/**
 * Looks up one host's ledger segments by entry index, in both the `segment` table and the archive.
 */
export class Segments {
  readonly #database: DatabaseSync;
  readonly #owner: Owner;
  readonly #hasArchive: boolean;
  readonly #selectRow: StatementSync;
  readonly #selectHashes: StatementSync;
  readonly #selectRowsAfter: StatementSync;
  readonly #updateBodies: StatementSync;
  /**
   * An LRU cache of decompressed archive blocks, by id. It is used only for leaves and nodes, which
   * stay valid when a block is rewritten. A block that has since taken in a neighbour is read
   * again.
   */
  readonly #blocks = new Map<number, readonly ProofRow[]>();
  #lastRow: ProofRow | null = null;

  constructor(database: DatabaseSync, owner: Owner) {
    const where = 'WHERE realm = ? AND host = ? AND first <= ? ORDER BY first DESC LIMIT 1';
    this.#database = database;
    this.#owner = owner;
    this.#hasArchive = hasArchive(database);
    this.#selectRow = database.prepare(`SELECT * FROM segment ${where}`);
    this.#selectHashes = database.prepare(
      `SELECT first, count, leaves, nodes FROM segment ${where}`,
    );
    this.#selectRowsAfter = database.prepare(
      'SELECT * FROM segment WHERE realm = ? AND host = ? AND first > ? ORDER BY first',
    );
    this.#updateBodies = database.prepare(
      'UPDATE main.segment SET ends = ?, bodies = ? WHERE realm = ? AND host = ? AND first = ?',
    );
  }

  /** Returns the number of entries in the ledger. */
  length(): number {
    const last =
      this.#rowAtOrBefore(this.#selectHashes, Number.MAX_SAFE_INTEGER) ??
      this.#blockRows(Number.MAX_SAFE_INTEGER).at(-1);
    return last === undefined ? 0 : last.first + last.count;
  }

  /**
   * Returns an entry's leaf and nodes for a proof, even if the entry was pruned. Inside a collapsed
   * subtree, both are empty.
   */
  place(index: number): LedgerProofData | null {
    if (this.#lastRow === null || !containsIndex(this.#lastRow, index)) {
      const row =
        this.#rowAtOrBefore(this.#selectHashes, index) ??
        this.#blockRows(index).find((one) => containsIndex(one, index));
      if (row === undefined || !containsIndex(row, index)) return null;
      this.#lastRow = row;
    }
    return proofDataIn(this.#lastRow, index);
  }

  /** Returns copies of at most `max` entries, starting at `index`. Pruned entries are skipped. */
  entries(index: number, max: number): readonly LedgerEntry[] {
    const found: LedgerEntry[] = [];
    for (const row of this.rows(index)) {
      if (row.pruned || row.first + row.count <= index) continue;
      for (const one of segmentEntries(row, this.#owner)) {
        if (one.index < index) continue;
        if (found.length < max) found.push(copyEntry(one));
        if (found.length === max) return found;
      }
    }
    return found;
  }

  /**
   * Yields rows in order, starting at or shortly before an entry. Fully pruned blocks are skipped,
   * as are `skippedBlocks`.
   */
  *rows(index: number, skippedBlocks?: ReadonlySet<number>): Generator<SegmentRow> {
    for (const block of this.#hasArchive ? ledgerBlocks(this.#database, index, true) : []) {
      if (skippedBlocks?.has(block) !== true) yield* readSegments(this.#database, block);
    }
    yield* this.#selectRowsAfter.iterate(
      this.#owner.realm,
      this.#owner.host,
      index - SEGMENT_ENTRIES_MAX,
    ) as unknown as Iterable<SegmentRow>;
  }

  /** Rewrites the rows of these entries without their bodies. Call it inside a transaction. */
  erase(indexes: readonly number[]): void {
    const remaining = new Set(indexes);
    const withoutErasedBodies = (row: SegmentRow): SegmentRow => {
      if (row.pruned) return row;
      const entries = Array.from(segmentEntries(row, this.#owner), (one) =>
        remaining.delete(one.index) ? { ...one, body: null } : one,
      );
      const { ends, bodies } = toSegmentRow(entries);
      return { ...row, ends, bodies };
    };
    for (const index of remaining) {
      const row = this.#rowAtOrBefore(this.#selectRow, index) as SegmentRow | undefined;
      if (row !== undefined) {
        const { ends, bodies } = withoutErasedBodies(row);
        this.#updateBodies.run(
          ends,
          encryptForStore(this.#database, bodies),
          this.#owner.realm,
          this.#owner.host,
          row.first,
        );
        continue;
      }
      const block = this.#hasArchive ? blockAt(this.#database, index) : null;
      if (block === null) continue;
      const { data, bytes } = packSegments(
        readSegments(this.#database, block).map(withoutErasedBodies),
      );
      this.#database
        .prepare('UPDATE archive SET bytes = ?, data = ? WHERE id = ?')
        .run(bytes, encryptForStore(this.#database, data), block);
    }
  }

  #rowAtOrBefore(by: StatementSync, index: number): ProofRow | undefined {
    return by.get(this.#owner.realm, this.#owner.host, index) as unknown as ProofRow | undefined;
  }

  #blockRows(index: number): readonly ProofRow[] {
    const block = this.#hasArchive ? blockAt(this.#database, index) : null;
    if (block === null) return [];
    const cached = this.#blocks.get(block);
    const rows =
      cached?.some((row) => containsIndex(row, index)) === true
        ? cached
        : readSegments(this.#database, block);
    this.#blocks.delete(block);
    this.#blocks.set(block, rows);
    if (this.#blocks.size > BLOCKS_CACHED) this.#blocks.delete(this.#blocks.keys().next().value!);
    return rows;
  }
}

export function copyEntry({
  index,
  header,
  bodyHash,
  body,
  leaf,
  nodes,
}: LedgerEntry): LedgerEntry {
  return {
    index,
    header: header.slice(),
    bodyHash: bodyHash.slice(),
    body: body === null ? null : body.slice(),
    leaf: leaf.slice(),
    nodes: nodes.slice(),
  };
}
