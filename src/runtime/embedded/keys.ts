/**
 * A host's signing keys, all derived from one seed in `identity.seed` in the host's directory. The
 * seed is generated once, is readable only by its owner, and is never printed, sent or rewritten.
 * The host's name and current key are in the realm's membership log. If the seed is lost or
 * exposed, the host needs a new one and must be admitted again.
 *
 * The file has 44 bytes: "SKS", the version 1, the 32-byte seed, and a checksum. The checksum is
 * the first 8 bytes of the SHA-256 of everything before it.
 */
import { randomFillSync } from 'node:crypto';
import {
  closeSync,
  fstatSync,
  fsyncSync,
  linkSync,
  mkdirSync,
  openSync,
  readSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { concat, equalBytes } from '../../core/kernel/index.ts';
import type { Keys } from '../../core/ports/index.ts';
import { KeysError } from '../../core/ports/keys.ts';
import type { Crypto, KeyRing } from '../../core/protocol/index.ts';
import { HostKeys } from '../../core/protocol/identity/host-keys.ts';
import { syncPathSync } from './atomic-file.ts';

const MAGIC = Uint8Array.of(0x53, 0x4b, 0x53, 1); // "SKS", layout 1
const SEED_END = 36;
const FILE_BYTES = 44;

export interface KeysOptions {
  /** The host's directory. If missing, it is created with access for its owner only. */
  readonly directory: string;
  /** The host's address, in the form `host:<realm>/<id>`. */
  readonly host: string;
  /**
   * The public keys of the realm's members. The caller keeps it up to date from the membership log.
   */
  readonly ring: KeyRing;
  readonly crypto: Crypto;
}

/**
 * Returns the keys with which a host signs, rotates its signing key and verifies the signatures of
 * others. Throws `KeysError` if the seed file is readable by other users, is corrupt, or cannot be
 * read or written.
 */
export function openKeys({ directory, host, ring, crypto }: KeysOptions): Keys {
  const seed = openSeed(join(directory, 'identity.seed'), host, crypto);
  const keys = new HostKeys(host, seed, ring, crypto);
  seed.fill(0);
  return {
    host,
    signer: (member, now) => keys.signer(member, now),
    rotationDue: (member, now) => keys.rotationDue(member, now),
    rotate: (member, now) => keys.rotate(member, now),
    verify: (id, context, signed, signature, at) => keys.verify(id, context, signed, signature, at),
    close: () => keys.wipe(),
  };
}

/**
 * Returns the 32-byte seed in this file, generating it if the file is missing. The caller must wipe
 * the bytes.
 */
export function openSeed(path: string, owner: string, crypto: Crypto): Uint8Array {
  let bytes: Uint8Array;
  try {
    bytes = readSeed(path) ?? generateSeed(path, crypto);
  } catch (error) {
    if (error instanceof KeysError) throw error;
    throw new KeysError(
      'unavailable',
      `cannot read or create ${path}, the key seed of ${owner}: ${(error as Error).message}`,
      error,
    );
  }
  const seed = parseSeed(bytes, crypto);
  if (seed !== null) return seed;
  throw new KeysError(
    'damaged',
    `the key seed ${path} is corrupt: restore it from a backup, or delete it and admit ${owner} again`,
  );
}

/** Returns the seed in a seed file's content, or null if that is corrupt. Wipes `bytes`. */
export function parseSeed(bytes: Uint8Array, crypto: Crypto): Uint8Array | null {
  const isValid =
    bytes.length === FILE_BYTES &&
    isSeedFile(bytes) &&
    equalBytes(bytes.subarray(SEED_END), checksum(bytes, crypto));
  const seed = Uint8Array.from(bytes.subarray(4, SEED_END));
  bytes.fill(0);
  return isValid ? seed : null;
}

/** Whether a file's content starts like a seed file. */
export function isSeedFile(content: Uint8Array): boolean {
  return equalBytes(content.subarray(0, MAGIC.length), MAGIC);
}

/** Returns null if the file does not exist. */
function readSeed(path: string): Uint8Array | null {
  let file: number;
  try {
    file = openSync(path, 'r');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
  try {
    const found = fstatSync(file);
    if (!found.isFile()) throw new Error('it is not a regular file');
    const { mode } = found;
    if (process.platform !== 'win32' && (mode & 0o077) !== 0) {
      throw new KeysError(
        'exposed',
        `${path} is accessible to other users (mode ${(mode & 0o777).toString(8)}): run chmod 600 on it, and replace the key if it may have been read`,
      );
    }
    // One extra byte, to detect a file that is too long.
    const bytes = new Uint8Array(FILE_BYTES + 1);
    return bytes.subarray(0, readSync(file, bytes));
  } finally {
    closeSync(file);
  }
}

/**
 * Creates the seed file atomically, by writing a temporary file and hard-linking it into place. If
 * two hosts race, both use the seed that was linked first.
 */
function generateSeed(path: string, primitives: Crypto): Uint8Array {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const bytes = new Uint8Array(FILE_BYTES);
  bytes.set(MAGIC);
  randomFillSync(bytes, 4, 32);
  bytes.set(checksum(bytes, primitives), SEED_END);
  const draft = `${path}.${process.pid}`;
  rmSync(draft, { force: true }); // left by a dead process with the same pid
  const file = openSync(draft, 'wx', 0o600);
  try {
    writeSync(file, bytes);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
  try {
    linkSync(draft, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    bytes.fill(0);
    return readSeed(path)!;
  } finally {
    rmSync(draft, { force: true });
  }
  syncPathSync(dirname(path));
  return bytes;
}

function checksum(bytes: Uint8Array, primitives: Crypto): Uint8Array {
  return primitives.hash(concat(MAGIC, bytes.subarray(4, SEED_END))).slice(0, 8);
}
