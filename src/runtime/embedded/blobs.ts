/** Blobs as files named by their SHA-256, written beside and renamed into place; the same bytes are stored once. */
import { createHash, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, statSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { BlobRef } from '../../ports/index.ts';

export interface Blobs {
  put(content: Uint8Array | string): Promise<BlobRef>;
  /** Rejects when the blob is missing or its bytes no longer hash to its name. */
  get(ref: BlobRef): Promise<Buffer>;
}

/** Up to this size, reading takes less time than the four round trips to the thread pool that it would need. */
const SYNC_BYTES_MAX = 256 * 1024;

export const blobPath = (directory: string, sha256: string): string => join(directory, sha256.slice(0, 2), sha256.slice(2));

/** Blobs hold diffs and program output, so only their owner may read them. */
export function fileBlobs(directory: string): Blobs {
  const path = (sha256: string): string => blobPath(directory, sha256);
  return {
    async put(content) {
      const bytes = typeof content === 'string' ? Buffer.from(content, 'utf8') : content;
      const sha256 = createHash('sha256').update(bytes).digest('hex');
      const target = path(sha256);
      if (statSync(target, { throwIfNoEntry: false })?.size !== bytes.length) {
        mkdirSync(join(directory, sha256.slice(0, 2)), { recursive: true, mode: 0o700 });
        const beside = `${target}.${randomUUID()}`;
        await writeFile(beside, bytes, { flush: true, mode: 0o600 });
        renameSync(beside, target);
      }
      return { sha256, bytes: bytes.length };
    },
    async get(ref) {
      const bytes = ref.bytes <= SYNC_BYTES_MAX ? readFileSync(path(ref.sha256)) : await readFile(path(ref.sha256));
      const found = createHash('sha256').update(bytes).digest('hex');
      if (found !== ref.sha256) throw new Error(`blob ${ref.sha256} is corrupt: its bytes hash to ${found}`);
      return bytes;
    },
  };
}
