/**
 * A halted scope can be resumed in stages, each of which allows a larger share of the usual
 * concurrency. This file decides whether to stay in a stage, go to the next, or halt again. A stage
 * ends when as many activities have finished as it allows at once. The scope is halted again if 1 %
 * or more of them fail, or if the 95th percentile of their durations exceeds an optional objective.
 * The halt log stores the current stage.
 */
const ACTIVITIES_PER_ERROR = 100; // one error in this many halts again

export type StageAnswer = 'stay' | 'next' | 'halt';

export interface StageOptions {
  /**
   * The number of activities that may run at once in this stage, and that must finish before the
   * next.
   */
  readonly places: number;
  /** The objective for the 95th percentile of their durations, or null for none. */
  readonly p95MsMax: number | null;
}

export class ResumeStage {
  readonly #options: StageOptions;
  readonly #durations: number[] = []; // at most `places` entries, after which the stage ends
  #errors = 0;

  constructor(options: StageOptions) {
    this.#options = options;
  }

  /** Records the end of an activity that began in this stage. */
  ended(succeeded: boolean, durationMs: number): StageAnswer {
    const { places, p95MsMax } = this.#options;
    if (!succeeded) this.#errors += 1;
    this.#durations.push(durationMs);
    const count = this.#durations.length;
    if (this.#errors * ACTIVITIES_PER_ERROR >= Math.max(count, places) && this.#errors > 0) {
      return 'halt';
    }
    if (count < Math.max(1, places)) return 'stay';
    const sorted = this.#durations.toSorted((a, b) => a - b);
    return p95MsMax !== null && sorted[Math.ceil(count * 0.95) - 1]! > p95MsMax ? 'halt' : 'next';
  }
}

/**
 * The concurrency for `share` percent of `full`. It is at least one, or the stage would never end.
 */
export function stageConcurrency(share: number, full: number): number {
  return Math.max(1, Math.floor((full * share) / 100));
}
