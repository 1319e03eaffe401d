/**
 * The cryptographic primitives that identity, frames and the ledger are built of. Handed in by the runtime, so that the same
 * protocol runs on native code, on its fallback and on a cheap stub in the simulation. Synchronous and deterministic: whoever
 * needs a fresh key draws the seed itself. Byte lengths are those of the named algorithms.
 */

export interface KeyPair {
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** 32 bytes: the seed. Never logged, never sent. */
  readonly secretKey: Uint8Array;
}

export interface Crypto {
  /** SHA-256, 32 bytes. `into`: 32 bytes that may be used for them, where nobody keeps the answer; they may be a part of `bytes`. */
  hash(bytes: Uint8Array, into?: Uint8Array): Uint8Array;
  /** BLAKE3 keyed with 32 bytes; 32 bytes. */
  mac(key: Uint8Array, bytes: Uint8Array): Uint8Array;
  /** Ed25519 from a seed of 32 bytes. */
  keyPair(seed: Uint8Array): KeyPair;
  /** Ed25519, 64 bytes. */
  sign(secretKey: Uint8Array, bytes: Uint8Array): Uint8Array;
  /** RFC 8032, strict: no malleable signatures, no low-order keys. Never throws, whatever the bytes. */
  verify(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
  /** X25519 from a seed of 32 bytes. */
  agreementKeyPair(seed: Uint8Array): KeyPair;
  /** X25519, 32 bytes; null where the other key gives an all-zero secret. */
  agree(secretKey: Uint8Array, publicKey: Uint8Array): Uint8Array | null;
  /** HKDF-SHA256 (RFC 5869). */
  derive(secret: Uint8Array, salt: Uint8Array, info: Uint8Array, length: number): Uint8Array;
  /** X25519 and HSalsa20 (`crypto_box_beforenm`): the key of all boxes between two, computed once; null as `agree`. */
  boxKey(secretKey: Uint8Array, publicKey: Uint8Array): Uint8Array | null;
  /** XSalsa20-Poly1305 (`crypto_secretbox`): a tag of 16 bytes, then as many as there were. Nonce: 24 bytes, never twice under one key. */
  seal(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array): Uint8Array;
  /** Null where a bit of key, nonce or box is another. `into`: as many bytes as there were, which may be used for them. */
  unseal(key: Uint8Array, nonce: Uint8Array, box: Uint8Array, into?: Uint8Array): Uint8Array | null;
}
