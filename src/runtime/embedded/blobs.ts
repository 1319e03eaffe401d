/**
 * Stores blobs as files named by their SHA-256 hash, so identical content is stored once. Files are
 * written atomically. They are encrypted if the parent of the blob directory holds an encryption
 * key (`DataKey`).
 */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { mkdir, readFile, utimes } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { errorMessage, StorageError } from '../../core/kernel/errors.ts';
import type { BlobRef } from '../../core/ports/index.ts';
import { syncPath, writeAtomic } from './atomic-file.ts';
import { DataKey, loadDataKey } from './store/encryption.ts';

/** Content-addressed storage for values that are too large for a record. */
export interface Blobs {
  /**
   * Resolves once the blob is durable. On failure, rejects with a `StorageError` and leaves no
   * partial file. `user` is the hash of the end user whose data it is. A store that several
   * processes share records it, so that an erasure can find the blob.
   */
  put(content: Uint8Array | string, user?: string): Promise<BlobRef>;
  /**
   * Rejects with a `StorageError` whose code is `blob-missing` or `blob-damaged`, or `storage` if
   * reading failed.
   */
  get(ref: BlobRef): Promise<Buffer>;
}

/**
 * Blobs up to this size are read synchronously, which is faster than the four thread pool round
 * trips of an async read.
 */
const SYNC_BYTES_MAX = 256 * 1024;

/**
 * A blob directory with this name is a cache of blobs that are stored elsewhere. Its files are
 * encrypted with a key that exists only in this process's memory, so files left by a crash are
 * unreadable.
 */
export const BLOB_CACHE = 'blob-cache';
let cacheKey: DataKey | null = null;

export const blobPath = (directory: string, sha256: string): string =>
  join(directory, sha256.slice(0, 2), sha256.slice(2));

/**
 * Returns a blob store in `directory`. Only the owner may read its files: they contain payloads,
 * diffs and program output.
 */
export function fileBlobs(directory: string): Blobs {
  return {
    async put(content) {
      const bytes = typeof content === 'string' ? Buffer.from(content, 'utf8') : content;
      const sha256 = sha256Hex(bytes);
      try {
        await write(blobPath(directory, sha256), bytes, encryptionKeyFor(directory));
      } catch (error) {
        throw new StorageError(
          `cannot store ${bytes.length} bytes in ${directory}: ${errorMessage(error)}`,
          { cause: error },
        );
      }
      return { sha256, bytes: bytes.length };
    },
    async get(ref) {
      if (ref.bytes <= SYNC_BYTES_MAX) return readBlobSync(directory, ref);
      const path = blobPath(directory, ref.sha256);
      return decryptAndVerify(
        directory,
        ref,
        await readFile(path).catch((error: unknown) => throwReadError(path, error)),
      );
    },
  };
}

/** Synchronous version of `Blobs.get`. */
export function readBlobSync(directory: string, ref: BlobRef): Buffer {
  const path = blobPath(directory, ref.sha256);
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
  } catch (error) {
    throwReadError(path, error);
  }
  return decryptAndVerify(directory, ref, bytes);
}

function encryptionKeyFor(directory: string): DataKey | null {
  return basename(directory) === BLOB_CACHE
    ? (cacheKey ??= new DataKey(randomBytes(32)))
    : loadDataKey(dirname(directory));
}

function decryptAndVerify(directory: string, ref: BlobRef, stored: Buffer): Buffer {
  const bytes = encryptionKeyFor(directory)?.open(stored) ?? stored;
  const found = sha256Hex(bytes);
  if (found === ref.sha256) return bytes;
  throw new StorageError(
    `blob ${blobPath(directory, ref.sha256)} is corrupt: its bytes hash to ${found}; restore it from a backup`,
    {
      code: 'blob-damaged',
    },
  );
}

function throwReadError(path: string, cause: unknown): never {
  if ((cause as NodeJS.ErrnoException).code === 'ENOENT') {
    throw new StorageError(`blob ${path} is missing: restore it from a backup`, {
      code: 'blob-missing',
      cause,
    });
  }
  throw new StorageError(`blob ${path} cannot be read: ${errorMessage(cause)}`, { cause });
}

/**
 * Writes a blob unless an intact copy exists. An existing file is touched, so that garbage
 * collection sees the recent use.
 */
async function write(target: string, bytes: Uint8Array, key: DataKey | null): Promise<void> {
  const folder = dirname(target);
  const existing = await utimes(target, new Date(), new Date())
    .then(() => readFile(target))
    .catch(() => null);
  if (existing === null || !(key?.open(existing) ?? existing).equals(bytes)) {
    await mkdir(folder, { recursive: true, mode: 0o700 });
    await writeAtomic(target, key?.seal(bytes) ?? bytes, { flush: true, mode: 0o600 });
  }
  if (process.platform === 'win32') return; // Windows cannot open a directory to sync it
  // Sync even for an existing file: the process that created it or its directories may not have
  // flushed them yet.
  await Promise.all([folder, dirname(folder), dirname(dirname(folder))].map(syncPath));
}

function sha256Hex(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex');
}
