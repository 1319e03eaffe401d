/**
 * Writes loose git objects directly (see gitformat-loose), because starting git costs far more than
 * writing a small object.
 */
import { createHash, randomUUID } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  existsSync,
  fsync,
  mkdirSync,
  openSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { deflateSync } from 'node:zlib';

export interface LooseObject {
  readonly sha: string;
  /** Header and content. */
  readonly bytes: Buffer;
}

/**
 * Smaller zlib settings. The default tables and buffers take 280 kB per call, and most objects are
 * a few hundred bytes.
 */
const SMALL = { level: 1, windowBits: 12, memLevel: 4, chunkSize: 2048 } as const;
const SMALL_BYTES = 16 * 1024;

const flush = promisify(fsync);

/**
 * Encodes and hashes an object. `like` is any object id from the same repository; its length
 * selects SHA-1 or SHA-256.
 */
export function looseObject(
  type: 'blob' | 'tree' | 'commit',
  content: Buffer,
  like: string,
): LooseObject {
  const bytes = Buffer.concat([Buffer.from(`${type} ${content.length}\0`), content]);
  return {
    sha: createHash(like.length === 64 ? 'sha256' : 'sha1')
      .update(bytes)
      .digest('hex'),
    bytes,
  };
}

/** With `durable` the object is on disk when the promise resolves. */
export async function writeObject(
  objects: string,
  { sha, bytes }: LooseObject,
  durable = true,
): Promise<void> {
  const directory = join(objects, sha.slice(0, 2));
  // In a repository that several users share, new folders and objects get the permissions of the
  // object directory.
  const { mode } = statSync(objects);
  if (!existsSync(directory) && mkdirSync(directory, { recursive: true }) !== undefined) {
    chmodSync(directory, mode & 0o7777);
  }
  // The temporary file has git's own prefix, so that `git prune` removes it if a crash leaves it
  // behind.
  const temporary = join(directory, `tmp_obj_${randomUUID()}`);
  const file = openSync(temporary, 'wx', mode & 0o444);
  try {
    writeFileSync(file, deflateSync(bytes, bytes.length <= SMALL_BYTES ? SMALL : { level: 1 }));
    if (durable) await flush(file);
    renameSync(temporary, join(directory, sha.slice(2)));
  } catch (error) {
    rmSync(temporary, { force: true });
    throw error;
  } finally {
    closeSync(file);
  }
}
