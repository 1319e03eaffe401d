/** Tracks a quantile of latencies, one sample at a time. */

/**
 * Returns how far one sample moves an estimate of the tau-quantile: slightly down if the sample was
 * at most the estimate (`isCovered`), otherwise up.
 */
export function quantileStep(tau: number, isCovered: boolean, step: number): number {
  return step * (isCovered ? tau - 1 : tau);
}

/** Clamps a log ratio to `times` doublings in either direction. */
export function clampLog(value: number, times: number): number {
  const limit = times * Math.LN2;
  return Math.max(-limit, Math.min(limit, value));
}
