/**
 * Samples from the posteriors of Thompson sampling, with arithmetic that gives the same bits on
 * every engine.
 */
import { naturalLog } from '../../../core/kernel/math.ts';
import type { Random } from '../../../core/kernel/index.ts';

/** Samples Beta(a, b). Both shape parameters must be at least 1. */
export function sampleBeta(random: Random, a: number, b: number): number {
  const x = sampleGamma(random, a);
  return x / (x + sampleGamma(random, b));
}

/** Student's t distribution with at least 2 degrees of freedom. */
export function sampleStudent(random: Random, degrees: number): number {
  return sampleNormal(random) / Math.sqrt((2 * sampleGamma(random, degrees / 2)) / degrees);
}

/** Marsaglia and Tsang, 2000. */
function sampleGamma(random: Random, shape: number): number {
  const d = shape - 1 / 3;
  for (;;) {
    const x = sampleNormal(random);
    const root = 1 + x / Math.sqrt(9 * d);
    if (root <= 0) continue;
    const v = root * root * root;
    if (naturalLog(1 - random.unit()) < (x * x) / 2 + d * (1 - v + naturalLog(v))) return d * v;
  }
}

/** Marsaglia's polar method. */
function sampleNormal(random: Random): number {
  for (;;) {
    const u = 2 * random.unit() - 1;
    const v = 2 * random.unit() - 1;
    const s = u * u + v * v;
    if (s > 0 && s < 1) return u * Math.sqrt((-2 * naturalLog(s)) / s);
  }
}
