/**
 * SHA-256 tuned for the short inputs of ledgers and memories. The one-shot `hash` avoids an object
 * per digest, and a binary string result takes a third of the time of a Buffer. Unlike libsodium,
 * node:crypto uses the CPU's SHA instructions.
 */
import { hash } from 'node:crypto';
import type { Crypto } from '../../../core/protocol/index.ts';

/**
 * Allocates a separate array by default, because a slice of a pooled Buffer would keep the whole
 * pool alive.
 */
export const sha256: Crypto['hash'] = (bytes, into = new Uint8Array(32)) => {
  digestInto(hash('sha256', bytes, 'binary'), into, 0);
  return into;
};

/** Copies a digest in `binary` string encoding to `into`, starting at `at`. */
export function digestInto(digest: string, into: Uint8Array, at: number): void {
  for (let i = 0; i < 32; i++) into[at + i] = digest.charCodeAt(i);
}
