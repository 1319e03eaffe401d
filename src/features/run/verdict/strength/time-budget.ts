/** Limits the time that measuring a change may take. Elapsed time stands in for CPU time, as it does in a check's duration. */
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';

export const OUT_OF_TIME = 'the time budget ran out';
export const SETUP_TOO_SLOW = 'the setup command may not fit the time budget; use --evidence full';

const QUICK_FACTOR = 2;
const FULL_FACTOR = 30;
const FULL_MS_MIN = 120_000;
const FULL_MS_MAX = 1_800_000;
/**
 * The checkout and the coverage run are not cut off before this. Their fixed costs, such as starting git, may not fit twice the
 * time of checks that take a fraction of a second. Checks of at least half this duration get no extra time.
 */
const COVERAGE_CUTOFF_MS_MIN = 1500;

export class TimeBudget {
  readonly depth: 'quick' | 'full';
  #limitMs: number;
  #cutoffMs: number;
  #startedAt: number | null = null;

  /** `checksMs` is the duration of one run of the checks, and `spentMs` the time that reading the change took. */
  constructor(depth: 'quick' | 'full', checksMs: number, spentMs: number) {
    this.depth = depth;
    const full = Math.min(FULL_MS_MAX, Math.max(FULL_MS_MIN, FULL_FACTOR * checksMs));
    this.#limitMs = (depth === 'quick' ? QUICK_FACTOR * checksMs : full) - spentMs;
    this.#cutoffMs = Math.max(this.#limitMs, COVERAGE_CUTOFF_MS_MIN);
  }

  /** The time until commands are cut off. */
  get leftMs(): number {
    return this.#cutoffMs - (this.#startedAt === null ? 0 : performance.now() - this.#startedAt);
  }

  /** Whether work of this duration fits the whole budget, without the allowance for the coverage run. */
  covers(durationMs: number): boolean {
    return durationMs <= this.#limitMs;
  }

  /** Ends the allowance for the coverage run. */
  startTrials(): void {
    this.#cutoffMs = this.#limitMs;
  }

  /**
   * Returns an `io` whose shell commands end when the budget does. The clock starts with its first process, because a checkout
   * may first wait its turn behind other changes.
   */
  limit(io: ActivityIo): ActivityIo {
    const exec: ActivityIo['exec'] = (argv, options) => {
      this.#startedAt ??= performance.now();
      if (argv[0] !== '/bin/sh') return io.exec(argv, options);
      return io.exec(argv, { ...options, timeoutMs: Math.max(1, Math.min(options.timeoutMs, Math.ceil(this.leftMs))) });
    };
    return { ...io, exec };
  }
}
