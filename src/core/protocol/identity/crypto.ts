/**
 * The interface to the cryptographic primitives behind identities, frames and the ledger. The
 * runtime supplies native code, a fallback, or a cheap stub for simulation. All operations are
 * synchronous and deterministic, so the caller provides the random seed for a new key.
 */

export interface KeyPair {
  /** 32 bytes. */
  readonly publicKey: Uint8Array;
  /** 32 bytes: the seed. Never logged, never sent. */
  readonly secretKey: Uint8Array;
}

export interface Crypto {
  /**
   * SHA-256, 32 bytes. The implementation may write the result to `into`, a 32-byte scratch buffer
   * that may overlap `bytes`.
   */
  hash(bytes: Uint8Array, into?: Uint8Array): Uint8Array;
  /** The 32-byte BLAKE3 MAC under a 32-byte key. */
  mac(key: Uint8Array, bytes: Uint8Array): Uint8Array;
  /** Ed25519 from a seed of 32 bytes. */
  keyPair(seed: Uint8Array): KeyPair;
  /** Ed25519, 64 bytes. */
  sign(secretKey: Uint8Array, bytes: Uint8Array): Uint8Array;
  /**
   * Strict RFC 8032 verification, which rejects malleable signatures and low-order keys. Never
   * throws.
   */
  verify(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean;
  /** X25519 from a seed of 32 bytes. */
  agreementKeyPair(seed: Uint8Array): KeyPair;
  /** The 32-byte X25519 shared secret, or null if it is all zeros. */
  agree(secretKey: Uint8Array, publicKey: Uint8Array): Uint8Array | null;
  /** HKDF-SHA256 (RFC 5869). */
  derive(secret: Uint8Array, salt: Uint8Array, info: Uint8Array, length: number): Uint8Array;
  /**
   * Precomputes the shared key for all messages between two parties with X25519 and HSalsa20
   * (`crypto_box_beforenm`). Returns null when `agree` does.
   */
  boxKey(secretKey: Uint8Array, publicKey: Uint8Array): Uint8Array | null;
  /**
   * Encrypts with XSalsa20-Poly1305 (`crypto_secretbox`), and returns a 16-byte tag followed by the
   * ciphertext. The 24-byte nonce must never be reused with the same key.
   */
  seal(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array): Uint8Array;
  /**
   * Decrypts, or returns null if authentication fails. The implementation may write the result to
   * `into`, a buffer of the plaintext's length.
   */
  unseal(key: Uint8Array, nonce: Uint8Array, box: Uint8Array, into?: Uint8Array): Uint8Array | null;
}
