/** Limits the time that trying a change's faults may take. Elapsed time stands in for CPU time, as it does in a check's duration. */
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';

export const OUT_OF_TIME = 'the time budget ran out';
export const SETUP_TOO_SLOW = 'the setup command may not fit the time budget; use --evidence full';

/** Enough for a checkout and one run of the tests. */
const QUICK_FACTOR = 1.5;
/** Fixed costs, such as starting git, would leave no time for checks that take a fraction of a second. */
const QUICK_MS_MIN = 3000;
const FULL_FACTOR = 30;
const FULL_MS_MIN = 120_000;
const FULL_MS_MAX = 1_800_000;

export class TimeBudget {
  readonly depth: 'quick' | 'full';
  readonly #limitMs: number;
  #startedAt: number | null = null;

  /** `checksMs` is the duration of one run of the checks. At depth `quick`, the time that verification took (`spentMs`) counts. */
  constructor(depth: 'quick' | 'full', checksMs: number, spentMs: number) {
    this.depth = depth;
    this.#limitMs =
      depth === 'quick'
        ? Math.max(QUICK_MS_MIN, QUICK_FACTOR * checksMs - spentMs)
        : Math.min(FULL_MS_MAX, Math.max(FULL_MS_MIN, FULL_FACTOR * checksMs));
  }

  /** The time until commands are cut off. */
  get leftMs(): number {
    return this.#limitMs - (this.#startedAt === null ? 0 : performance.now() - this.#startedAt);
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
