/**
 * Position sizing by the fractional Kelly criterion (Thorp, 2006): how much capital to commit,
 * given the mean and variance of past returns. The result is clamped to the *bound*, the range from
 * `min` to `max`. Clamping is the last step and does not depend on anything that was learned.
 */
import { naturalExp } from '../../../core/kernel/math.ts';
import { checkArgument, checkOptions, InvalidOptionError, is } from '../../../core/kernel/index.ts';
import { type Moments, NO_MOMENTS, someMoments, withObservation } from './moments.ts';
import { aValue, MAGNITUDE_MAX } from './numbers.ts';

/** The options of `kellySizer`. */
export interface SizerOptions {
  /** The smallest size. A negative one allows short positions. */
  readonly min: number;
  /** The largest size. */
  readonly max: number;
  /** The share of the full Kelly size, from 0 to 1. Default: 0.5. */
  readonly fraction?: number;
  /**
   * The size before clamping is 0 until this many returns have been learned. At least 2.
   * Default: 20.
   */
  readonly minSamples?: number;
  /**
   * The weight of a return halves after this many later returns. At least 1. Default: nothing is
   * forgotten.
   */
  readonly halfLife?: number;
}

/** The capital and the limits for one call of `Sizer.size`. */
export interface SizeLimits {
  /** The amount that the Kelly fraction is a share of. Default: 1. */
  readonly capital?: number;
  /** Raises the sizer's `min`. It cannot lower it. */
  readonly min?: number;
  /** Lowers the sizer's `max`. It cannot raise it. */
  readonly max?: number;
}

/** The result of `Sizer.size`. */
export interface Sized {
  /** The size to use. It is always within the bound. */
  readonly size: number;
  /** The size before the bound was applied. */
  readonly wanted: number;
  /** Whether the bound changed it. */
  readonly bounded: boolean;
}

/** The JSON state of a sizer. */
export type SizerState = Moments;

/** The result of `kellySizer`. */
export interface Sizer {
  /** The state before anything was learned. */
  readonly initial: SizerState;
  /** Returns the state after one more return per unit of size, such as 0.01 for a gain of 1 %. */
  learn(state: SizerState, returnPerUnit: number): SizerState;
  /**
   * Returns `capital * fraction * mean / variance`, clamped to the bound. Throws if `limits` leave
   * no size within the bound.
   */
  size(state: SizerState, limits?: SizeLimits): Sized;
}

/**
 * Defines a sizer that learns from returns. No return, state or limit makes it give a size outside
 * `min` and `max`.
 *
 * @throws InvalidOptionError if an option is invalid. So do the methods, for an invalid number or
 *   state.
 * @example
 * const sizer = kellySizer({ min: 0, max: 25_000 });
 * const learned = sizer.learn(ctx.state, dailyReturn);
 * ctx.setState(learned);
 * ctx.emit(Order, { dollars: sizer.size(learned, { capital: equity }).size });
 */
export function kellySizer(options: SizerOptions): Sizer {
  checkOptions<SizerOptions>('kellySizer', options, {
    min: is.required(aValue),
    max: is.required(aValue),
    fraction: is.number(0, 1),
    minSamples: is.integer(2),
    halfLife: is.number(1),
  });
  const { min, max, fraction = 0.5, minSamples = 20, halfLife } = options;
  if (min > max) throw new InvalidOptionError(`kellySizer: "min" (${min}) is above "max" (${max})`);
  const decay = halfLife === undefined ? 1 : naturalExp(-Math.LN2 / halfLife);
  return Object.freeze<Sizer>({
    initial: NO_MOMENTS,
    learn(state, returnPerUnit) {
      checkArgument('kellySizer.learn', 'state', state, someMoments);
      checkArgument('kellySizer.learn', 'returnPerUnit', returnPerUnit, aValue);
      return withObservation(state, returnPerUnit, decay);
    },
    size(state, limits = {}) {
      checkArgument('kellySizer.size', 'state', state, someMoments);
      checkOptions<SizeLimits>('kellySizer.size', limits, {
        capital: is.number(0, MAGNITUDE_MAX),
        min: aValue,
        max: aValue,
      });
      const low = Math.max(min, limits.min ?? min);
      const high = Math.min(max, limits.max ?? max);
      if (!(low <= high)) {
        throw new InvalidOptionError(
          `kellySizer.size: no size is at least ${low} and at most ${high}; correct "min" or "max"`,
        );
      }
      const wanted =
        state.count < minSamples
          ? 0
          : toFinite((limits.capital ?? 1) * fraction * kellyFraction(state));
      const size = Math.min(high, Math.max(low, wanted));
      return { size, wanted, bounded: size !== wanted };
    },
  });
}

function kellyFraction({ mean, squares, weight }: Moments): number {
  return mean / (squares / weight);
}

/**
 * Makes a size finite. If the learned returns have zero variance, the Kelly fraction is infinite,
 * or NaN if their mean is 0.
 */
function toFinite(size: number): number {
  return Number.isNaN(size) ? 0 : Math.min(Number.MAX_VALUE, Math.max(-Number.MAX_VALUE, size)) + 0;
}
