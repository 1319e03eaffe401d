/**
 * Key management: a memory's signing key, the secret that its replicas share, and the keys that
 * encrypt it at rest.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { memory } from '../../core/contracts/index.ts';
import { fromHex } from '../../core/kernel/index.ts';
import { KeyBoxes } from './core/sharing/group-keys.ts';
import type { KeyPair } from '../../core/protocol/index.ts';
import type { SegmentResolver } from '../../runtime/embedded/index.ts';
import { openCrypto } from '../../runtime/embedded/crypto/index.ts';
import { openSeed } from '../../runtime/embedded/keys.ts';
import { deriveMasterKey, SegmentKeys } from '../../runtime/embedded/store/sealed-store.ts';
import type { MemoryOptions } from './options.ts';
import { unlockClusterKey } from './cluster-key.ts';
import { MemoryRefused } from './errors.ts';
import { memoryAddress, memoryHostName, resolvePassphrase, readOrCreate } from './names.ts';
/** The name under which the seed of the signing key is stored in an encrypted memory's key file. */
export const AUTHOR = 'author';

/** The address and keys by which other replicas know a memory. */
export interface MemoryIdentity {
  readonly name: string;
  /** `host:<realm>/<id>` */
  readonly address: string;
  readonly keys: KeyPair;
  /**
   * The public key with which others encrypt a federation's group keys for this memory: 64
   * hexadecimal digits.
   */
  readonly box: string;
  /** A secret that all replicas share. It salts the digests that they compare during a sync. */
  readonly secret: Uint8Array;
}

/** Reads a memory's identity from its files, and creates the keys on first use. */
export async function memoryIdentity(options: MemoryOptions): Promise<MemoryIdentity> {
  const { home, host } = options;
  const name = memoryHostName(options);
  const address = memoryAddress(options);
  const { crypto } = await openCrypto();
  await unlockClusterKey(options);
  const path = join(home, 'memory', ...(host === undefined ? [] : [host]), 'author.seed');
  const open = (): Uint8Array => openSeed(path, `the memory in ${home}`, crypto);
  const encryption = encryptionKeys(options);
  const seed = encryption === null ? open() : encryption.getOrAdd(AUTHOR, open);
  if (encryption !== null && existsSync(path)) shred(path);
  const secret = readOrCreate(join(home, 'memory', 'shared.secret'), () =>
    randomBytes(32).toString('hex'),
  );
  const keys = crypto.keyPair(seed);
  const box = new KeyBoxes(crypto, keys).publicKey;
  return { name, address, keys, box, secret: fromHex(secret) ?? new Uint8Array(32) };
}

/**
 * Overwrites a file with zeros in place and deletes it. Truncating it would free its blocks with
 * their old content.
 */
export function shred(path: string): void {
  writeFileSync(path, new Uint8Array(statSync(path).size), { flag: 'r+', flush: true });
  rmSync(path);
}

/**
 * Adopts another replica's shared secret, so that both compute the same digests. Takes effect when
 * the memory is next opened.
 */
export function shareSecret(home: string, secret: string): void {
  writeFileSync(join(home, 'memory', 'shared.secret'), secret, { mode: 0o600 });
}

/** The at-rest keys of an encrypted memory, or null if it is not encrypted. */
export function encryptionKeys(options: MemoryOptions): SegmentKeys | null {
  const { home } = options;
  const passphrase = resolvePassphrase(options);
  const name = memoryHostName(options);
  const path = join(home, 'memory', `${name}.keys`);
  if (passphrase !== '') {
    return new SegmentKeys({ path, master: deriveMasterKey(passphrase, `memory ${name}`) });
  }
  if (existsSync(path)) {
    throw new MemoryRefused(
      'denied',
      `the memory in ${home} is encrypted: set SKEIN_MEMORY_KEY to its passphrase`,
    );
  }
  return null;
}

/**
 * Returns the name of the encryption key (the *segment*) for a record. There is one encryption key:
 * - per scope in the `log` table, whose record keys start with the scope's 16-digit id;
 * - per log in the table of memories, whose record keys start with the log's 16-digit id;
 * - per table for all other records.
 */
export const encryptionSegment: SegmentResolver = (actor, table, key) =>
  actor === memory.MEMORY_ACTOR && (table === 'log' || table === memory.ENGRAM_TABLE)
    ? `${table} ${key.slice(0, 16)}`
    : `${actor} ${table}`;
