/**
 * How a member's prepare time depends on the weight of the payload. The time is proportional to
 * (1 + weight / 2) raised to an exponent from 0 (no dependence) to 1, which is fitted for each
 * member and action by ridge regression on the logarithms.
 */
import { naturalExp, naturalLog } from '../../../../../core/kernel/math.ts';
import type { ActRequest } from './types.ts';

const SHARE_PER_UNIT = 0.5;
/** How strongly the exponent is pulled towards its prior, in the units of `squares`. */
const PRIOR_STRENGTH = 0.25;
const DECAY = 0.7;
/**
 * A lead that is too long delays every other member, so a payload's size alone lengthens it by at
 * most this factor.
 */
const SIZE_SCALE_MAX = 8;

export interface Load {
  /** The logarithm of 1 + weight / 2. */
  readonly log: number;
  /**
   * A weight that the caller has stated is believed at first. A size has no effect until one has
   * been measured.
   */
  readonly isStated: boolean;
}

export interface WeightFit {
  /** The `Load.log` to which the member's usual time applies. */
  readonly log: number;
  readonly products: number;
  readonly squares: number;
}

export const NO_LOAD: Load = { log: 0, isStated: false };
export const NO_FIT: WeightFit = { log: 0, products: 0, squares: 0 };

export function toLoad({ weight, sizeKiB = 0 }: Pick<ActRequest, 'weight' | 'sizeKiB'>): Load {
  const units = weight ?? sizeKiB;
  return {
    log: units === 0 ? 0 : naturalLog(1 + SHARE_PER_UNIT * units),
    isStated: weight !== undefined,
  };
}

/** The factor by which a member's usual time changes under this load. */
export function scaleFor(fit: WeightFit, { log, isStated }: Load): number {
  if (log === fit.log) return 1;
  const exponent =
    (fit.products + (isStated ? PRIOR_STRENGTH : 0)) / (fit.squares + PRIOR_STRENGTH);
  const scale = naturalExp(Math.min(1, Math.max(0, exponent)) * (log - fit.log));
  return isStated ? scale : Math.min(scale, SIZE_SCALE_MAX);
}

/** Adds a measurement under this load. The result still refers to the load of `usualMs`. */
export function refit(fit: WeightFit, load: Load, usualMs: number, sampleMs: number): WeightFit {
  if (Number.isNaN(usualMs)) return fit;
  const change = load.log - fit.log;
  return {
    log: fit.log,
    products: DECAY * fit.products + change * naturalLog((sampleMs + 1) / (usualMs + 1)),
    squares: DECAY * fit.squares + change * change,
  };
}
