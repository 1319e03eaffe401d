/** What a rehearsal assumes about agents and checks. */

/** Every assumption; all of it is shown with the result. */
export interface RehearsalModel {
  /** Middle time of an attempt where a task has no estimate of its own, ms. */
  readonly attemptMs: number;
  /** Nine of ten attempts take at most this many times the middle one. */
  readonly spread: number;
  /** Share of attempts whose change the checks refuse, and of those that end without one. */
  readonly refusedShare: number;
  readonly failedShare: number;
  /** Of a check that no earlier run has measured, and of the setup, ms. */
  readonly checkMs: number;
  readonly setupMs: number;
  /** Micro-units of one attempt, from the cheapest to the dearest agent that declares one; null = unknown. */
  readonly attemptPrice: { readonly low: number; readonly high: number } | null;
  readonly seed: string;
}

export const REHEARSAL_MODEL: RehearsalModel = {
  attemptMs: 5 * 60_000, // what a plan assumes too
  spread: 2.2,
  refusedShare: 0.3, // published agents resolve half to four fifths of single, well-described tasks
  failedShare: 0.05,
  checkMs: 30_000,
  setupMs: 20_000,
  attemptPrice: null,
  seed: 'rehearsal',
};
