/**
 * AES-256-GCM (NIST SP 800-38D) for data at rest, with a 32-byte key, a 12-byte nonce and a 16-byte
 * tag after the ciphertext. The caller supplies the nonce and must never reuse one with the same
 * key, which would break the encryption. Not suited to individual messages, where creating the
 * cipher costs more than encrypting.
 */
import { createCipheriv, createDecipheriv, type KeyObject } from 'node:crypto';
import { assert } from '../../../core/kernel/assert.ts';

const ALGORITHM = 'aes-256-gcm';
const TAG_BYTES = 16;

/** For many short texts, a `KeyObject` saves converting the key each time. */
type Key = Uint8Array | KeyObject;

/**
 * Encrypts `plain` and returns the ciphertext followed by the tag. `associated` is authenticated
 * but not included. Throws `InvariantError` if the key or nonce has the wrong length.
 */
export function sealAtRest(
  key: Key,
  nonce: Uint8Array,
  associated: Uint8Array,
  plain: Uint8Array,
): Uint8Array {
  assertKeyAndNonce(key, nonce);
  const cipher = createCipheriv(ALGORITHM, key, nonce, { authTagLength: TAG_BYTES }).setAAD(
    associated,
  );
  return new Uint8Array(Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()]));
}

/**
 * Decrypts the output of `sealAtRest`. Returns null, and no partial plaintext, if authentication
 * fails.
 */
export function openAtRest(
  key: Key,
  nonce: Uint8Array,
  associated: Uint8Array,
  sealed: Uint8Array,
): Uint8Array | null {
  assertKeyAndNonce(key, nonce);
  if (sealed.length < TAG_BYTES) return null;
  const end = sealed.length - TAG_BYTES;
  const decipher = createDecipheriv(ALGORITHM, key, nonce, { authTagLength: TAG_BYTES }).setAAD(
    associated,
  );
  decipher.setAuthTag(sealed.subarray(end));
  const plain = decipher.update(sealed.subarray(0, end));
  try {
    decipher.final();
  } catch {
    return null;
  }
  return new Uint8Array(plain);
}

function assertKeyAndNonce(key: Key, nonce: Uint8Array): void {
  const bytes = key instanceof Uint8Array ? key.length : key.symmetricKeySize;
  assert(bytes === 32, `a key at rest has 32 bytes, not ${bytes}`);
  assert(nonce.length === 12, `a nonce at rest has 12 bytes, not ${nonce.length}`);
}
