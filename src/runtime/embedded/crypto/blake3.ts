/**
 * Keyed BLAKE3, the MAC of every frame in a session between hosts. It uses `hash-wasm`, or
 * `@noble/hashes` where WebAssembly is unavailable. One WebAssembly hasher serves all keys, because
 * it rereads the key from our buffer on every `init`. A self-test checks that the installed package
 * behaves this way. The last key stays in the hasher's memory until the next one replaces it.
 */
import { createRequire } from 'node:module';
import { assert, fromHex, hex, utf8 } from '../../../core/kernel/index.ts';

/** Takes a 32-byte key and returns a 32-byte tag. */
export type Mac = (key: Uint8Array, bytes: Uint8Array) => Uint8Array;

interface Hasher {
  init(): Hasher;
  update(bytes: Uint8Array): Hasher;
  digest(format: 'binary'): Uint8Array;
}

interface HashWasm {
  createBLAKE3(bits: number, key: Uint8Array): Promise<Hasher>;
}

// From the published BLAKE3 test vectors: the key, and the expected tag by input length. Input
// bytes count up from 0.
const KEY = utf8('whats the Elvish word for friend');
const TEST_VECTORS: readonly (readonly [length: number, tag: string])[] = [
  [0, '92b2b75604ed3c761f9d6f62392c8a9227ad0ea3f09573e783f1498a4ed60d26'],
  [1, '6d7878dfff2f485635d39013278ae14f1454b8c0a3a2d34bc1ab38228a80c95b'],
];

/**
 * Compiles the WebAssembly implementation. Returns null if it cannot run or fails the self-test.
 */
export async function wasmMac(): Promise<Mac | null> {
  try {
    const current = new Uint8Array(32);
    const hasher = await loadHashWasm().createBLAKE3(256, current);
    const mac: Mac = (key, bytes) => {
      assert(key.length === 32, `a BLAKE3 key has 32 bytes, not ${key.length}`);
      current.set(key);
      return hasher.init().update(bytes).digest('binary');
    };
    return passesSelfTest(mac) ? mac : null;
  } catch {
    return null;
  }
}

/**
 * The published package has a copy of the BLAKE3 file of `hash-wasm` (22 kB of 1.8 MB), which the
 * build writes.
 */
function loadHashWasm(): HashWasm {
  const require = createRequire(import.meta.url);
  try {
    return require('../../../blake3-wasm.cjs') as HashWasm;
  } catch {
    return require('hash-wasm/dist/blake3.umd.min.js') as HashWasm;
  }
}

/**
 * The pure JavaScript fallback. It is imported lazily, because it would add several milliseconds to
 * every startup.
 */
export async function plainMac(): Promise<Mac> {
  const { blake3 } = await import('@noble/hashes/blake3.js');
  return (key, bytes) => {
    assert(key.length === 32, `a BLAKE3 key has 32 bytes, not ${key.length}`);
    return blake3(bytes, { key });
  };
}

function passesSelfTest(mac: Mac): boolean {
  return TEST_VECTORS.every(([length, tag]) => {
    const input = Uint8Array.from({ length }, (_, i) => i);
    // Uses another key first, to prove that the key is reread.
    const other = hex(mac(fromHex(tag)!, input));
    return hex(mac(KEY, input)) === tag && other !== tag;
  });
}
