/**
 * Implements the `Crypto` interface on libsodium, which signs 1.6 to 2 times as fast as
 * node:crypto. The expanded form of a secret key is cached for as long as the key itself is
 * referenced. HKDF, which the binding lacks, and SHA-256, where it is slower, come from
 * node:crypto.
 */
import { assert } from '../../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../../core/protocol/index.ts';
import type { Mac } from './blake3.ts';
import { boxes } from './boxes.ts';
import { hkdf } from './hkdf.ts';
import { sha256 } from './sha256.ts';
import type { Sodium } from './sodium.ts';

/**
 * `mac` is keyed BLAKE3 from `blake3.ts`. A secret key of the wrong length fails an assertion. A
 * public key or signature of the wrong length is untrusted input, and yields null or false.
 */
export function nativeCrypto(sodium: Sodium, mac: Mac): Crypto {
  /**
   * libsodium signs with a 64-byte key (seed plus public key). Recomputing it would double the cost
   * of a signature.
   */
  const expanded = new WeakMap<Uint8Array, Uint8Array>();
  const expand = (seed: Uint8Array): Uint8Array => {
    const known = expanded.get(seed);
    if (known !== undefined && sameSeed(known, seed)) return known;
    const secretKey64 = new Uint8Array(64);
    sodium.crypto_sign_seed_keypair(new Uint8Array(32), secretKey64, seed);
    expanded.set(seed, secretKey64);
    return secretKey64;
  };
  const agree: Crypto['agree'] = (secretKey, publicKey) => {
    assert(secretKey.length === 32, `an X25519 secret has 32 bytes, not ${secretKey.length}`);
    if (publicKey.length !== 32) return null;
    const shared = new Uint8Array(32);
    try {
      sodium.crypto_scalarmult(shared, secretKey, publicKey);
    } catch {
      return null; // with valid lengths, the only possible failure is a low-order point
    }
    return shared;
  };
  return {
    ...boxes(agree, sodium),
    hash: sha256,
    mac,
    keyPair(seed): KeyPair {
      assert(seed.length === 32, `an Ed25519 seed has 32 bytes, not ${seed.length}`);
      const secretKey = seed.slice();
      return { publicKey: expand(secretKey).slice(32), secretKey };
    },
    sign(secretKey, bytes) {
      assert(secretKey.length === 32, `an Ed25519 seed has 32 bytes, not ${secretKey.length}`);
      const signature = new Uint8Array(64);
      sodium.crypto_sign_detached(signature, bytes, expand(secretKey));
      return signature;
    },
    verify(publicKey, bytes, signature) {
      if (publicKey.length !== 32 || signature.length !== 64) return false;
      return sodium.crypto_sign_verify_detached(signature, bytes, publicKey);
    },
    agreementKeyPair(seed): KeyPair {
      assert(seed.length === 32, `an X25519 seed has 32 bytes, not ${seed.length}`);
      const publicKey = new Uint8Array(32);
      sodium.crypto_scalarmult_base(publicKey, seed);
      return { publicKey, secretKey: seed.slice() };
    },
    agree,
    derive: hkdf,
  };
}

/**
 * Whether a cached key still belongs to `seed`, compared in constant time. A seed that was wiped in
 * place no longer matches, so it cannot keep signing through the cache.
 */
function sameSeed(secretKey64: Uint8Array, seed: Uint8Array): boolean {
  let difference = 0;
  for (let i = 0; i < 32; i++) difference |= secretKey64[i]! ^ seed[i]!;
  return difference === 0;
}
