/**
 * SHA-256 of short things, which is most of what ledgers and memories do. In one call, without an object for each hash, and with a
 * third of the time of asking for a Buffer; with the processor's own instructions, which libsodium does not use.
 */
import { hash } from 'node:crypto';
import type { Crypto } from '../../../core/protocol/index.ts';

/** By default bytes of its own: a piece of a pool would keep the pool for as long as somebody keeps the hash. */
export const sha256: Crypto['hash'] = (bytes, into = new Uint8Array(32)) => {
  digestInto(hash('sha256', bytes, 'binary'), into, 0);
  return into;
};

/** Writes what `hash` answered as `binary`. */
export function digestInto(digest: string, into: Uint8Array, at: number): void {
  for (let i = 0; i < 32; i++) into[at + i] = digest.charCodeAt(i);
}
