/**
 * Encrypts the values that a memory writes to a shared store, such as Redis. The first byte of a
 * stored value says whether it is encrypted.
 */
import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { StoreCipher } from '../../../runtime/embedded/crypto/store-cipher.ts';
import { deriveMasterKey } from '../../../runtime/embedded/store/sealed-store.ts';
import { MemoryRefused } from '../errors.ts';

const PLAIN = 0;
export const ENCRYPTED = 1;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;

/**
 * Authenticated encryption. `context` identifies the value and is authenticated with it. `open`
 * throws if the key is wrong.
 */
export interface Cipher {
  seal(bytes: Uint8Array, context: string): Uint8Array | Promise<Uint8Array>;
  open(sealed: Uint8Array, context: string): Uint8Array | Promise<Uint8Array>;
}

/**
 * Returns an AES-256-GCM cipher whose key is derived from a memory's passphrase, or null if the
 * passphrase is empty.
 */
export function passphraseCipher(
  name: string,
  passphrase: string = process.env.SKEIN_MEMORY_KEY ?? '',
): Cipher | null {
  if (passphrase === '') return null;
  const key = deriveMasterKey(passphrase, `shared memory ${name}`);
  return {
    seal(bytes, context) {
      const nonce = randomBytes(NONCE_BYTES);
      const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(context));
      return Buffer.concat([nonce, cipher.update(bytes), cipher.final(), cipher.getAuthTag()]);
    },
    open(sealed, context) {
      const cipher = createDecipheriv('aes-256-gcm', key, sealed.subarray(0, NONCE_BYTES), {
        authTagLength: TAG_BYTES,
      });
      cipher.setAAD(Buffer.from(context)).setAuthTag(sealed.subarray(-TAG_BYTES));
      return Buffer.concat([
        cipher.update(sealed.subarray(NONCE_BYTES, -TAG_BYTES)),
        cipher.final(),
      ]);
    },
  };
}

/**
 * The cipher for a memory in a cluster's database. `SKEIN_MEMORY_KEY` takes the place of the
 * fleet's keys.
 */
export function clusterMemoryCipher(fleetId: string, keys: StoreCipher | null): Cipher | null {
  return (
    passphraseCipher(fleetId) ??
    (keys && {
      seal: (bytes) => keys.encryptBytes(bytes),
      open: (bytes) => keys.decryptBytes(bytes),
    })
  );
}

export async function sealValue(
  cipher: Cipher | null,
  bytes: Uint8Array,
  context: string,
): Promise<Uint8Array> {
  return Buffer.concat(
    cipher === null
      ? [Uint8Array.of(PLAIN), bytes]
      : [Uint8Array.of(ENCRYPTED), await cipher.seal(bytes, context)],
  );
}

/**
 * Decodes a stored value into a new buffer, decrypting it if needed. `server` names the store in
 * errors.
 */
export async function openValue(
  cipher: Cipher | null,
  stored: Uint8Array,
  context: string,
  server: string,
): Promise<Uint8Array> {
  if (stored[0] === PLAIN) return new Uint8Array(stored.subarray(1));
  const advice = 'use the same key or SKEIN_MEMORY_KEY as the other replicas';
  if (cipher === null) {
    throw new MemoryRefused('denied', `the memory in ${server} is encrypted: ${advice}`);
  }
  try {
    return new Uint8Array(await cipher.open(stored.subarray(1), context));
  } catch (error) {
    throw new MemoryRefused(
      'denied',
      `the memory in ${server} cannot be decrypted (${errorMessage(error)}): ${advice}`,
    );
  }
}
