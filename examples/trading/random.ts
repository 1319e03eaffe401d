/** Seeded random numbers, so that a seed reproduces a whole run. */
import { createHash } from 'node:crypto';

/** Returns a generator of numbers in [0, 1) that depends only on `seed`. The algorithm is sfc32. */
export function seededRandom(...seed: readonly string[]): () => number {
  const digest = createHash('sha256').update(JSON.stringify(seed)).digest();
  let a = digest.readInt32BE(0);
  let b = digest.readInt32BE(4);
  let c = digest.readInt32BE(8);
  let d = digest.readInt32BE(12);
  return () => {
    const next = (a + b + d) | 0;
    d = (d + 1) | 0;
    a = b ^ (b >>> 9);
    b = (c + (c << 3)) | 0;
    c = (((c << 21) | (c >>> 11)) + next) | 0;
    return (next >>> 0) / 2 ** 32;
  };
}
