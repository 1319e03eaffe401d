/**
 * The key that signs the checkpoints of a store or a witness. It is kept in two files beside the
 * database. `host.key` has the seed (the Ed25519 private key), readable only by its owner.
 * `host.pub` has one public key per line, including those of earlier seeds. Anyone who can read the
 * seed can sign a rewritten history, and only a checkpoint saved elsewhere can reveal that.
 */
import {
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  randomBytes,
  sign,
  verify,
} from 'node:crypto';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { StoreError } from '../../../../core/ports/store.ts';
import type { NoteKey, NoteSigner } from '../../../../core/protocol/index.ts';
import { noteKey, parseNoteKey } from '../../../../core/protocol/checkpoint.ts';
import { sha256 } from '../../crypto/sha256.ts';

/** The DER prefixes that turn a raw Ed25519 seed or public key into a form that Node can import. */
const SEED_TO_PKCS8 = Buffer.from('302e020100300506032b657004220420', 'hex');

/**
 * Importing a key costs over half as much as verifying with it, and the same keys sign again and
 * again.
 */
const importedKeys = new Map<string, KeyObject>();
const IMPORTED_KEYS_MAX = 4_096;

/**
 * Loads or creates the signing key beside the database at the path `store`, and returns a signer
 * for checkpoints (signed "notes"). `name` appears in its signatures. Set `witness` for a signer
 * that countersigns.
 */
export function signerBeside(store: string, name: string, witness = false): NoteSigner {
  const file = join(dirname(store), 'host.key');
  const seed = readSeed(file) ?? createSeed(file);
  const secret = createPrivateKey({
    key: Buffer.concat([SEED_TO_PKCS8, seed]),
    format: 'der',
    type: 'pkcs8',
  });
  const publicKey = new Uint8Array(
    createPublicKey(secret).export({ format: 'der', type: 'spki' }).subarray(-32),
  );
  const signer = {
    name,
    publicKey,
    ...(witness ? { witness } : {}),
    sign: (bytes: Uint8Array) => new Uint8Array(sign(null, bytes, secret)),
  };
  const line = noteKey(signer, sha256);
  const known = readPublicKeyFile(store);
  if (!known.split('\n').includes(line)) {
    appendFileSync(join(dirname(store), 'host.pub'), `${line}\n`, { flush: true });
  }
  return signer;
}

/** Parses public keys, one per line. Other lines are skipped. */
export function readKeys(text: string): readonly NoteKey[] {
  return text.split('\n').flatMap((line) => parseNoteKey(line, sha256) ?? []);
}

/** Returns the public keys stored beside this database. */
export function keysBeside(store: string): readonly NoteKey[] {
  return readKeys(readPublicKeyFile(store));
}

/** Returns the text of `host.pub`, or an empty string if it does not exist. */
export function readPublicKeyFile(store: string): string {
  try {
    return readFileSync(join(dirname(store), 'host.pub'), 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return '';
    throw error;
  }
}

export function verifySignature(
  publicKey: Uint8Array,
  bytes: Uint8Array,
  signature: Uint8Array,
): boolean {
  if (signature.length !== 64 || publicKey.length !== 32) return false;
  const x = Buffer.from(publicKey).toString('base64url');
  // A JWK, because OpenSSL is slower to decode DER.
  const key =
    importedKeys.get(x) ??
    createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
  if (importedKeys.set(x, key).size > IMPORTED_KEYS_MAX) {
    importedKeys.delete(importedKeys.keys().next().value!);
  }
  return verify(null, bytes, key, signature);
}

function readSeed(file: string): Buffer | null {
  let text: string;
  try {
    text = readFileSync(file, 'utf8').trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
  if (/^[0-9a-f]{64}$/.test(text)) return Buffer.from(text, 'hex');
  throw new StoreError(
    'failed',
    `${file} is not a key (64 hexadecimal digits): restore it, or move it away to sign with a new one`,
  );
}

function createSeed(file: string): Buffer {
  const seed = randomBytes(32);
  writeFileSync(file, `${seed.toString('hex')}\n`, { mode: 0o600, flag: 'wx', flush: true });
  return seed;
}
