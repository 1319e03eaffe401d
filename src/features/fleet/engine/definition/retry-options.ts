/** The options that agents and steps share for their retries. */
import { is, type OptionRule } from '../../../../core/kernel/index.ts';
import type { RetryPolicy } from '../../../../core/structures/index.ts';

const PAUSE_MS_MAX = 400 * 86_400_000;
// Three centuries: a longer limit counts as none, so that a deadline is always a valid date.
const TIMEOUT_MS_MAX = 1e13;
const INITIAL_MS = 1_000;
const MAX_MS = 60_000;

/**
 * The pauses between attempts. Each is twice as long as the one before, and is shortened at random
 * by up to half.
 */
export interface Backoff {
  /** The first pause, in milliseconds. Default: 1,000. */
  readonly initialMs?: number;
  /** The longest pause, in milliseconds. Default: 60,000, or `initialMs` if that is more. */
  readonly maxMs?: number;
}

export const aLimit: OptionRule = is.rule(
  'a positive integer or Infinity',
  (value) => value === Infinity || (Number.isInteger(value) && (value as number) > 0),
);
export const aTimeLimit: OptionRule = is.rule(
  'a positive number or Infinity',
  (value) => typeof value === 'number' && value > 0,
);
export const aPause: OptionRule = is.integer(1, PAUSE_MS_MAX);
export const somePauses: OptionRule = is.shape<Backoff>({ initialMs: aPause, maxMs: aPause });

/** The retry policy `base`, overridden by the options that were given. */
export function retryPolicy(
  base: RetryPolicy,
  maxAttempts: number | undefined,
  backoff: Backoff | undefined,
): RetryPolicy {
  const triesMax = Math.min(maxAttempts ?? base.triesMax, Number.MAX_SAFE_INTEGER);
  if (backoff === undefined) return { ...base, triesMax };
  const { initialMs = INITIAL_MS, maxMs = Math.max(MAX_MS, initialMs) } = backoff;
  return { baseMs: initialMs, capMs: maxMs, triesMax, hasFloor: true };
}

export function timeLimit(ms: number): number {
  return ms > TIMEOUT_MS_MAX ? Infinity : Math.ceil(ms);
}
