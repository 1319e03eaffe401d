/**
 * SHA-256 of consecutive pieces of one buffer, such as the entries in a ledger row. All digests
 * share one allocation.
 */
import { hash } from 'node:crypto';
import { digestInto } from './sha256.ts';

const DIGEST_BYTES = 32;

/**
 * Piece i starts where piece i - 1 ends, and ends before `ends[i]`. Returns the digests,
 * concatenated.
 */
export function sha256Pieces(bytes: Uint8Array, ends: Uint32Array): Uint8Array {
  return hashPieces(ends.length, (i) => bytes.subarray(i === 0 ? 0 : ends[i - 1], ends[i]));
}

/** The same for pieces of `width` bytes each. */
export function sha256Each(bytes: Uint8Array, width: number): Uint8Array {
  return hashPieces(bytes.length / width, (i) => bytes.subarray(i * width, (i + 1) * width));
}

function hashPieces(count: number, piece: (i: number) => Uint8Array): Uint8Array {
  const digests = new Uint8Array(count * DIGEST_BYTES);
  for (let i = 0; i < count; i++) {
    digestInto(hash('sha256', piece(i), 'binary'), digests, i * DIGEST_BYTES);
  }
  return digests;
}
