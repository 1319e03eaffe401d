/**
 * Fast, insecure stand-ins for the cryptographic primitives, for simulations that authenticate
 * millions of frames and have no attacker. They have the same interface, lengths and observable
 * behaviour as the real ones: a different key, byte or length gives a different tag. Anyone with a
 * public key can forge its signatures, so never use them outside the simulation. One seed in a
 * hundred runs the real primitives instead.
 */
import { assert } from '../../core/kernel/index.ts';
import type { Crypto, KeyPair } from '../../core/protocol/index.ts';

export const simCrypto: Crypto = {
  hash: (bytes) => digest(1, EMPTY, bytes),
  mac: (key, bytes) => digest(2, key, bytes),
  keyPair: (seed) => pair(3, seed),
  sign(secretKey, bytes) {
    const { publicKey } = pair(3, secretKey);
    return signature(publicKey, bytes);
  },
  verify(publicKey, bytes, tag) {
    if (publicKey.length !== 32 || tag.length !== 64) return false;
    const expected = signature(publicKey, bytes);
    return expected.every((byte, i) => byte === tag[i]);
  },
  agreementKeyPair: (seed) => pair(4, seed),
  agree(secretKey, publicKey) {
    if (publicKey.length !== 32 || publicKey.every((byte) => byte === 0)) return null;
    const own = pair(4, secretKey).publicKey;
    const shared = new Uint8Array(32);
    // Addition commutes, so both sides get the same value.
    for (let i = 0; i < 32; i++) shared[i] = own[i]! + publicKey[i]!;
    return digest(5, EMPTY, shared);
  },
  derive(secret, salt, info, length) {
    const out = new Uint8Array(length);
    const extracted = digest(6, salt, secret);
    for (let block = 0; block * 32 < length; block++) {
      const next = digest(16 + block, extracted, info);
      out.set(next.subarray(0, Math.min(32, length - block * 32)), block * 32);
    }
    return out;
  },
  boxKey: (secretKey, publicKey) => simCrypto.agree(secretKey, publicKey),
  seal(key, nonce, plain) {
    const box = new Uint8Array(plain.length + 16);
    box.set(masked(key, nonce, plain), 16);
    box.set(digest(10, key, box.subarray(16)).subarray(0, 16));
    return box;
  },
  unseal(key, nonce, box) {
    if (box.length < 16) return null;
    const tag = digest(10, key, box.subarray(16));
    return box.subarray(0, 16).every((byte, i) => byte === tag[i])
      ? masked(key, nonce, box.subarray(16))
      : null;
  },
};

/** XORs the text with a key stream, so that a search of the bytes does not find the plaintext. */
function masked(key: Uint8Array, nonce: Uint8Array, text: Uint8Array): Uint8Array {
  const mask = digest(11, key, nonce);
  return text.map((byte, i) => byte ^ mask[i & 31]! ^ (i >> 5));
}

const EMPTY = new Uint8Array(0);

function pair(purpose: number, seed: Uint8Array): KeyPair {
  assert(seed.length === 32, `a seed has 32 bytes, not ${seed.length}`);
  return { publicKey: digest(purpose, EMPTY, seed), secretKey: seed.slice() };
}

function signature(publicKey: Uint8Array, bytes: Uint8Array): Uint8Array {
  const out = new Uint8Array(64);
  out.set(digest(8, publicKey, bytes));
  out.set(digest(9, publicKey, bytes), 32);
  return out;
}

/**
 * A 32-byte hash, expanded from two 32-bit accumulators, `a` and `b`. `purpose` is an arbitrary
 * number that differs for each use of the hash, so that different uses give unrelated results.
 *
 * Every step is a bijection on its accumulator, so inputs of equal length that differ in one byte
 * never collide. Other inputs collide with probability 2^-64.
 */
function digest(purpose: number, key: Uint8Array, bytes: Uint8Array): Uint8Array {
  let a = 0x9e3779b9 ^ purpose;
  let b = 0x85ebca6b ^ bytes.length;
  for (let i = 0; i < key.length; i++) {
    a = Math.imul(a ^ key[i]!, 0x01000193);
    b = Math.imul((b << 7) | (b >>> 25), 0xcc9e2d51) ^ key[i]!;
  }
  for (let i = 0; i < bytes.length; i++) {
    a = Math.imul(a ^ bytes[i]!, 0x01000193);
    b = Math.imul((b << 7) | (b >>> 25), 0xcc9e2d51) ^ bytes[i]!;
  }
  const out = new Uint8Array(32);
  const view = new DataView(out.buffer);
  for (let word = 0; word < 8; word++) {
    a = spread(a ^ b ^ word);
    b = spread(b + a);
    view.setUint32(word * 4, a >>> 0);
  }
  return out;
}

/** The MurmurHash3 finalizer, in which every input bit affects every output bit. */
function spread(word: number): number {
  let x = word ^ (word >>> 16);
  x = Math.imul(x, 0x85ebca6b);
  x ^= x >>> 13;
  x = Math.imul(x, 0xc2b2ae35);
  return x ^ (x >>> 16);
}
