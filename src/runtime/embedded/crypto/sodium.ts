/**
 * Loads libsodium through the optional package `sodium-native`, and declares the functions that
 * Skein uses, since the package has no types. `loadSodium` returns null if it is unavailable.
 */
import { createRequire } from 'node:module';

export interface Sodium {
  crypto_sign_seed_keypair(publicKey: Uint8Array, secretKey64: Uint8Array, seed: Uint8Array): void;
  crypto_sign_detached(signature: Uint8Array, bytes: Uint8Array, secretKey64: Uint8Array): void;
  crypto_sign_verify_detached(
    signature: Uint8Array,
    bytes: Uint8Array,
    publicKey: Uint8Array,
  ): boolean;
  crypto_scalarmult_base(publicKey: Uint8Array, secretKey: Uint8Array): void;
  /** Throws if the result is the identity element. */
  crypto_scalarmult(shared: Uint8Array, secretKey: Uint8Array, publicKey: Uint8Array): void;
  crypto_secretbox_easy(
    box: Uint8Array,
    plain: Uint8Array,
    nonce: Uint8Array,
    key: Uint8Array,
  ): void;
  crypto_secretbox_open_easy(
    plain: Uint8Array,
    box: Uint8Array,
    nonce: Uint8Array,
    key: Uint8Array,
  ): boolean;
}

export function loadSodium(): Sodium | null {
  try {
    return createRequire(import.meta.url)('sodium-native') as Sodium;
  } catch {
    return null; // not installed, or no binary for this platform
  }
}
