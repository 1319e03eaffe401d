/**
 * Selects the cryptographic backends: libsodium and WebAssembly if available, otherwise node:crypto
 * and pure JavaScript.
 */
import type { Crypto } from '../../../core/protocol/index.ts';
import { plainMac, wasmMac } from './blake3.ts';
import { nativeCrypto } from './native-crypto.ts';
import { nodeCrypto } from './node-crypto.ts';
import { loadSodium } from './sodium.ts';

export { openAtRest, sealAtRest } from './aes-gcm.ts';

export interface OpenedCrypto {
  readonly crypto: Crypto;
  /** The backends in use. `status` reports them, because the fallbacks cost twice the CPU. */
  readonly signatures: 'sodium-native' | 'node:crypto';
  readonly macs: 'hash-wasm' | '@noble/hashes';
}

/**
 * Loads the backends, once at startup. All primitives are then synchronous. Tests use `without` to
 * force a fallback.
 */
export async function openCrypto(
  without: readonly ('sodium-native' | 'hash-wasm')[] = [],
): Promise<OpenedCrypto> {
  const fast = without.includes('hash-wasm') ? null : await wasmMac();
  const sodium = without.includes('sodium-native') ? null : loadSodium();
  const mac = fast ?? (await plainMac());
  return {
    crypto: sodium === null ? nodeCrypto(mac) : nativeCrypto(sodium, mac),
    signatures: sodium === null ? 'node:crypto' : 'sodium-native',
    macs: fast === null ? '@noble/hashes' : 'hash-wasm',
  };
}
