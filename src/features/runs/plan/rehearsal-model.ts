/**
 * The assumptions about agents and checks behind a rehearsal, which is a simulation of a run's plan
 * in virtual time.
 */

/** All assumptions of a rehearsal. They are shown with its result. */
export interface RehearsalModel {
  /** The median duration of an attempt at a task without its own estimate, in milliseconds. */
  readonly attemptMs: number;
  /** The ratio of the 90th percentile of an attempt's duration to the median. */
  readonly spread: number;
  /**
   * The fraction of attempts whose change the checks reject (`refusedShare`), and in which the
   * agent fails (`failedShare`).
   */
  readonly refusedShare: number;
  readonly failedShare: number;
  /**
   * The duration in milliseconds of a check that no earlier run has measured (`checkMs`), and of
   * the setup command (`setupMs`).
   */
  readonly checkMs: number;
  readonly setupMs: number;
  /**
   * The range of the agents' declared prices per attempt in micro-units, or null if it is unknown.
   */
  readonly attemptPrice: { readonly low: number; readonly high: number } | null;
  readonly seed: string;
}

export const REHEARSAL_MODEL: RehearsalModel = {
  attemptMs: 5 * 60_000, // the same default as in a plan
  spread: 2.2,
  refusedShare: 0.3, // published agents resolve 50% to 80% of single, well-described tasks
  failedShare: 0.05,
  checkMs: 30_000,
  setupMs: 20_000,
  attemptPrice: null,
  seed: 'rehearsal',
};
