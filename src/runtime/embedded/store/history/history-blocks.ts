/**
 * The format of an archive block: ledger or journal rows, byte for byte, in one Zstandard frame
 * (RFC 8878). Rows are compressed together because payloads repeat far more across commits than
 * within one.
 *
 *   row   3 f64 numbers, u8 count of cells, then for each cell its u32 length and its bytes; little endian
 */
import type { DatabaseSync } from 'node:sqlite';
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { StoreError } from '../../../../core/ports/store.ts';
import { hasArchive } from '../../../../migrations/runtime/embedded/store-layouts.ts';
import { decryptFromStore } from '../encryption.ts';

/**
 * Values of `archive.kind`. A block contains one of: ledger entries, journal rows that are kept
 * until they are pruned, or journal rows that are kept only up to a size limit (the "window").
 */
export const LEDGER_BLOCK = 0;
export const JOURNAL_BLOCK = 1;
export const WINDOW_BLOCK = 2;

const ROW_HEAD_BYTES = 25;
const CHUNK_BYTES = 256 * 1024;
const WHOLE_BYTES_MAX = 16 << 20;
// Level 3 is used because levels 1 and 2 fail to notice large state that repeats from one commit to
// the next. The window spans the whole block, so that a payload is found however far apart its
// copies are.
const PARAMS = {
  [constants.ZSTD_c_compressionLevel]: 3,
  [constants.ZSTD_c_checksumFlag]: 1,
  [constants.ZSTD_c_windowLog]: 24,
};

/** A table row in generic form: its three numeric columns, and its binary columns as `cells`. */
export interface BlockRow {
  readonly numbers: readonly [number, number, number];
  readonly cells: readonly Uint8Array[];
}

export interface PackedBlock {
  readonly data: Uint8Array;
  /** The size before compression. */
  readonly bytes: number;
}

export function packBlock(rows: readonly BlockRow[]): PackedBlock {
  let bytes = 0;
  for (const { cells } of rows) {
    bytes += cells.reduce((sum, cell) => sum + 4 + cell.length, ROW_HEAD_BYTES);
  }
  const plain = Buffer.allocUnsafe(bytes);
  let at = 0;
  for (const { numbers, cells } of rows) {
    for (const number of numbers) at = plain.writeDoubleLE(number, at);
    at = plain.writeUInt8(cells.length, at);
    for (const cell of cells) {
      at = plain.writeUInt32LE(cell.length, at);
      plain.set(cell, at);
      at += cell.length;
    }
  }
  return { data: zstdCompressSync(plain, { params: PARAMS, chunkSize: CHUNK_BYTES }), bytes };
}

/** Returns no rows for a block that does not exist. Throws `DamagedBlockError`. */
export function readBlock(database: DatabaseSync, id: number): readonly BlockRow[] {
  const found = database.prepare('SELECT bytes, data FROM archive WHERE id = ?').get(id);
  if (found === undefined) return [];
  // Decompress into a single chunk where possible, which avoids a second copy.
  const chunkSize = Math.min(
    Math.max(Number(found['bytes']) || 0, 0) + constants.Z_MIN_CHUNK,
    WHOLE_BYTES_MAX,
  );
  try {
    return unpack(
      zstdDecompressSync(decryptFromStore(database, found['data'] as Uint8Array), { chunkSize }),
    );
  } catch (cause) {
    throw new DamagedBlockError(id, cause);
  }
}

export class DamagedBlockError extends StoreError {
  constructor(id: number, cause: unknown) {
    const what = `history block ${id} cannot be decoded (${cause instanceof Error ? cause.message : String(cause)})`;
    super('corrupt', `${what}: keep the store as evidence, and restore it from a backup`, {
      cause,
    });
  }
}

/** Returns the time before which history was pruned, or 0. */
export function prunedBefore(database: DatabaseSync): number {
  return hasArchive(database)
    ? Number(database.prepare('SELECT cutoff FROM pruning').get()?.['cutoff'] ?? 0)
    : 0;
}

export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

function unpack(plain: Buffer): readonly BlockRow[] {
  const rows: BlockRow[] = [];
  for (let at = 0; at < plain.length;) {
    const numbers = [
      plain.readDoubleLE(at),
      plain.readDoubleLE(at + 8),
      plain.readDoubleLE(at + 16),
    ] as const;
    const count = plain.readUInt8(at + 24);
    at += ROW_HEAD_BYTES;
    const cells: Uint8Array[] = [];
    for (let i = 0; i < count; i++) {
      const length = plain.readUInt32LE(at);
      at += 4 + length;
      if (at > plain.length) throw new RangeError('a cell ends after its block');
      cells.push(new Uint8Array(plain.buffer, plain.byteOffset + at - length, length));
    }
    rows.push({ numbers, cells });
  }
  return rows;
}
