/**
 * Computes the ticks of a schedule: the times that its cron expression matches, in milliseconds
 * since the epoch.
 */
import { Cron } from 'croner';
import { InvalidOptionError } from '../../../core/kernel/index.ts';

/** A tick that is less late than this is sent regardless of `catchUp`. */
const ON_TIME_MS = 60_000;
const TICKS_PER_MESSAGE = 100;
/** A smaller step back of the clock is not worth a warning. */
const CLOCK_NOISE_MS = 1_000;
/**
 * As in cron(8): if the clock is set back by more than this, it counts as a correction and the
 * schedule follows the new time. After a smaller step back, no tick is repeated.
 */
export const CORRECTION_MS: number = 3 * 3_600_000;

export type CatchUp = 'latest' | 'all' | 'none';
export type Overlap = 'allow' | 'skip';

export interface RecurrenceOptions {
  readonly cron: string;
  readonly timeZone?: string;
  readonly catchUp?: CatchUp;
  readonly overlap?: Overlap;
}

interface Advance {
  /** The ticks to send, oldest first. */
  readonly ticks: readonly number[];
  /** The time to store with them. */
  readonly after: number;
  readonly hasMore: boolean;
  /** Whether ticks are skipped, because they were sent when the clock was ahead. */
  readonly isWaiting: boolean;
}

export class Recurrence {
  readonly cron: string;
  readonly timeZone: string;
  readonly catchUp: CatchUp;
  readonly overlap: Overlap;
  /** A schedule whose pattern changes starts from the present. */
  readonly pattern: string;
  readonly #cron: Cron;

  /** Throws `InvalidOptionError` for a bad expression or time zone. */
  constructor(
    owner: string,
    { cron, timeZone = 'UTC', catchUp = 'latest', overlap = 'allow' }: RecurrenceOptions,
  ) {
    if (catchUp === 'all' && overlap === 'skip') {
      throw new InvalidOptionError(
        `${owner}: overlap: 'skip' would drop the ticks that catchUp: 'all' sends. To handle every tick in turn, remove "overlap" and give the agent order: 'all'`,
      );
    }
    // The croner library would read text with a colon as a single date, so reject it.
    const checked = cron.includes(':')
      ? { valid: false, message: 'it has a colon' }
      : Cron.validate(cron, { timezone: timeZone });
    if (!checked.valid) {
      throw new InvalidOptionError(
        `${owner}: the schedule "${cron}" in the time zone ${timeZone} is invalid: ${checked.message}`,
      );
    }
    this.cron = cron;
    this.timeZone = timeZone;
    this.catchUp = catchUp;
    this.overlap = overlap;
    this.pattern = `${cron} ${timeZone}`;
    this.#cron = new Cron(cron, { timezone: timeZone, fixedTimeRule: 'no-wildcard' });
    if (this.next(0) === null) {
      throw new InvalidOptionError(`${owner}: the schedule "${cron}" matches no date`);
    }
  }

  /** The first tick later than `after`, or null if there is none. */
  next(after: number): number | null {
    return this.#cron.nextRun(new Date(after))?.getTime() ?? null;
  }

  /**
   * The ticks since `stored`, the time up to which they have been sent. That is null for a schedule
   * that is new or has changed. `reported` is the time of the timer, and `handled` that of the
   * handler.
   */
  advance(stored: number | null, reported: number, handled: number): Advance {
    // A stored or reported time that is far in the future is from before a correction of the clock,
    // and is ignored. Without a stored time there are no ticks to catch up.
    const trusted = reported - handled > CORRECTION_MS ? handled : reported;
    const after = stored === null || stored - handled > CORRECTION_MS ? trusted : stored;
    const clock = Math.max(trusted, handled);
    const now = Math.max(clock, after);

    const ticks = this.due(after, now);
    const hasMore = ticks.length === TICKS_PER_MESSAGE;
    const isWaiting = after - clock > CLOCK_NOISE_MS && (this.next(clock) ?? Infinity) <= after;
    return { ticks, after: hasMore ? ticks.at(-1)! : now, hasMore, isWaiting };
  }

  /**
   * The ticks later than `after` and up to `now` that are to be sent, oldest first. At most
   * `TICKS_PER_MESSAGE`.
   */
  due(after: number, now: number): number[] {
    const from = this.catchUp === 'all' ? after : Math.max(after, now - ON_TIME_MS);
    const ticks: number[] = [];
    for (
      let tick = this.next(from);
      tick !== null && tick <= now && ticks.length < TICKS_PER_MESSAGE;
      tick = this.next(tick)
    ) {
      ticks.push(tick);
    }
    if (ticks.length > 0 || this.catchUp !== 'latest') return ticks;
    const latest = this.#cron.previousRuns(1, new Date(now))[0]?.getTime() ?? after;
    return latest > after ? [latest] : [];
  }
}
