/**
 * NaCl-compatible authenticated encryption (X25519-XSalsa20-Poly1305), with a key agreed between
 * two parties or shared by a group. `@noble/ciphers` supplies what node:crypto and the libsodium
 * binding lack. It is loaded on first use, because most programs never need it.
 */
import { createRequire } from 'node:module';
import type { hsalsa, xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { assert } from '../../../core/kernel/index.ts';
import type { Crypto } from '../../../core/protocol/index.ts';
import type { Sodium } from './sodium.ts';

const TAG_BYTES = 16;
// The Salsa20 constant "expand 32-byte k".
const SIGMA = Uint32Array.of(0x61707865, 0x3320646e, 0x79622d32, 0x6b206574);

interface Salsa {
  readonly hsalsa: typeof hsalsa;
  readonly xsalsa20poly1305: typeof xsalsa20poly1305;
}

let loaded: Salsa | null = null;
const salsa = (): Salsa =>
  (loaded ??= createRequire(import.meta.url)('@noble/ciphers/salsa.js') as Salsa);

type Boxes = Pick<Crypto, 'boxKey' | 'seal' | 'unseal'>;

/**
 * Returns the functions that derive a key for two parties (`boxKey`), encrypt (`seal`) and decrypt
 * (`unseal`). `agree` is X25519 key agreement. `sodium` is null if libsodium is unavailable, which
 * does not change the output.
 */
export function boxes(agree: Crypto['agree'], sodium: Sodium | null): Boxes {
  return {
    boxKey(secretKey, publicKey) {
      const shared = agree(secretKey, publicKey);
      if (shared === null) return null;
      const key = new Uint32Array(8);
      salsa().hsalsa(SIGMA, new Uint32Array(shared.slice().buffer), new Uint32Array(4), key);
      return new Uint8Array(key.buffer);
    },
    seal(key, nonce, plain) {
      assertKeyAndNonce(key, nonce);
      if (sodium === null) return salsa().xsalsa20poly1305(key, nonce).encrypt(plain);
      const box = new Uint8Array(plain.length + TAG_BYTES);
      sodium.crypto_secretbox_easy(box, plain, nonce, key);
      return box;
    },
    unseal(key, nonce, box, into) {
      assertKeyAndNonce(key, nonce);
      if (box.length < TAG_BYTES) return null;
      if (sodium !== null) {
        const plain = into ?? new Uint8Array(box.length - TAG_BYTES);
        return sodium.crypto_secretbox_open_easy(plain, box, nonce, key) ? plain : null;
      }
      try {
        return salsa().xsalsa20poly1305(key, nonce).decrypt(box);
      } catch {
        return null; // with valid lengths, the only possible failure is a wrong tag
      }
    },
  };
}

function assertKeyAndNonce(key: Uint8Array, nonce: Uint8Array): void {
  assert(key.length === 32, `the key of a box has 32 bytes, not ${key.length}`);
  assert(nonce.length === 24, `the nonce of a box has 24 bytes, not ${nonce.length}`);
}
