/**
 * AES-256-GCM under a key that many processes share. Each process derives a subkey from a random
 * salt and uses a counter as the nonce, so the limit on random nonces (NIST SP 800-38D, 8.3) does
 * not apply.
 *
 *   output of `seal`: 16 B salt, 6 B counter, ciphertext, 16 B tag
 */
import { createHmac, createSecretKey, type KeyObject, randomBytes } from 'node:crypto';
import { openAtRest, sealAtRest } from './aes-gcm.ts';

const SALT_BYTES = 16;
const COUNTER_BYTES = 6;
const HEADER_BYTES = SALT_BYTES + COUNTER_BYTES;
const SUBKEYS_MAX = 1024;

export interface OpenedItem {
  readonly plain: Buffer;
  /** Identifies the `StreamKey` instance that encrypted the item (its salt in hex). */
  readonly stream: string;
  /** The item's position among all that this instance has encrypted. */
  readonly counter: number;
}

export class StreamKey {
  readonly #key: Uint8Array;
  readonly #salt = randomBytes(SALT_BYTES);
  readonly #own: KeyObject;
  readonly #subkeys = new Map<string, KeyObject>();
  #counter = 0;

  constructor(key: Uint8Array) {
    this.#key = key;
    this.#own = this.#derive(this.#salt);
  }

  seal(plain: Uint8Array, associated: Uint8Array): Buffer {
    const counter = Buffer.alloc(COUNTER_BYTES);
    counter.writeUIntBE((this.#counter += 1), 0, COUNTER_BYTES);
    return Buffer.concat([
      this.#salt,
      counter,
      sealAtRest(this.#own, counterToNonce(counter), associated, plain),
    ]);
  }

  /**
   * Decrypts an item. Returns null if it was modified, or encrypted with another key or other
   * associated data.
   */
  open(sealed: Buffer, associated: Uint8Array): OpenedItem | null {
    if (sealed.length < HEADER_BYTES) return null;
    const stream = sealed.toString('hex', 0, SALT_BYTES);
    const subkey = this.#subkeys.get(stream) ?? this.#derive(sealed.subarray(0, SALT_BYTES));
    const counter = sealed.subarray(SALT_BYTES, HEADER_BYTES);
    const plain = openAtRest(
      subkey,
      counterToNonce(counter),
      associated,
      sealed.subarray(HEADER_BYTES),
    );
    if (plain === null) return null;
    if (this.#subkeys.size >= SUBKEYS_MAX) this.#subkeys.clear();
    this.#subkeys.set(stream, subkey);
    return { plain: asBuffer(plain), stream, counter: counter.readUIntBE(0, COUNTER_BYTES) };
  }

  #derive(salt: Uint8Array): KeyObject {
    return createSecretKey(createHmac('sha256', this.#key).update(salt).digest());
  }
}

/** Wraps the bytes in a Buffer without copying them. */
export function asBuffer({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

function counterToNonce(counter: Uint8Array): Uint8Array {
  const nonce = new Uint8Array(12);
  nonce.set(counter, 12 - COUNTER_BYTES);
  return nonce;
}
