/**
 * Cron schedules. A tick is one of the times that a cron expression matches. A timer outside the fleet only reports the current
 * time. The system agent `skein-schedule` compares it with the stored time of the last report, and emits a message for each tick
 * in between. The messages and the new time are committed together, so no tick is emitted twice.
 */
import { Cron } from 'croner';
import { InvalidOptionError, is, type OptionRule } from '../../../core/kernel/index.ts';
import { aContract, type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { agent } from '../../flow/open.ts';
import type { Agent } from '../../flow/index.ts';
import { acceptPayload } from '../../flow/storage/payloads.ts';
import { deriveWorkId, withWork } from '../../flow/execution/work-ids.ts';

/** A tick that is less late than this is sent regardless of `catchUp`. */
const ON_TIME_MS = 60_000;
const TICKS_PER_MESSAGE = 100;
/** A smaller step back of the clock is not worth a warning. */
const CLOCK_NOISE_MS = 1_000;
/**
 * As in cron(8): if the clock is set back by more than this, it counts as a correction and the schedule follows the new time.
 * After a smaller step back, no tick is repeated.
 */
export const CORRECTION_MS: number = 3 * 3_600_000;

/** A message that a fleet sends to its own agents at the times of a cron expression. */
export interface Schedule<T = unknown> {
  /** Five fields, or six with seconds first, such as `0 9 * * MON-FRI`; or a nickname such as `@hourly`. */
  readonly cron: string;
  /** An IANA time zone, such as `Europe/Berlin`. Default: `UTC`. */
  readonly timeZone?: string;
  /** The contract of the message. An agent must have it among its `inputs`. */
  readonly contract: Contract<T>;
  /** The data of the message, or a function from the scheduled time to the data. */
  readonly data: NoInfer<T> | ((at: Date) => NoInfer<T>);
  /**
   * Which of the ticks that passed while the fleet was down or halted are sent afterwards: the `latest` (default), `all`, or
   * `none`. A tick that is less than a minute late is always sent.
   */
  readonly catchUp?: 'latest' | 'all' | 'none';
  /** Identifies the schedule across restarts. Default: the contract's type, so two schedules of one contract need names. */
  readonly name?: string;
}

export const aSchedule: OptionRule = is.shape<Schedule>({
  cron: is.required(is.text),
  timeZone: is.text,
  contract: is.required(aContract),
  data: is.required(is.anything),
  catchUp: is.oneOf('latest', 'all', 'none'),
  name: is.matching(/^[\w.-]{1,128}$/, 'at most 128 letters, digits, dots, hyphens and underscores'),
});

/**
 * The message that reports the current time to a schedule. Send it when the fleet opens, and at each time that `Timetable.next`
 * returns.
 */
export const ClockReport: Contract<{ schedule: string; now: number }> = defineContract(
  'skein.intent.schedule.v1',
  Type.Object({ schedule: Type.String(), now: Type.Integer() }),
  { orderingKey: 'schedule' },
);

/** A validated schedule. Times are milliseconds since the epoch. */
export class Timetable {
  readonly name: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly contract: Contract;
  readonly dataAt: (tick: number) => unknown;
  readonly #catchUp: NonNullable<Schedule['catchUp']>;
  readonly #pattern: Cron;

  /** Throws `InvalidOptionError` for a bad expression or time zone, and `InvalidDataError` for bad data. */
  constructor(owner: string, { cron, timeZone = 'UTC', contract, data, catchUp = 'latest', name = contract.type }: Schedule) {
    // The croner library would read text with a colon as a single date, so reject it.
    const checked = cron.includes(':')
      ? { valid: false, message: 'it has a colon' }
      : Cron.validate(cron, { timezone: timeZone });
    if (!checked.valid) {
      throw new InvalidOptionError(
        `${owner}: the schedule "${cron}" in the time zone ${timeZone} is invalid: ${checked.message}`,
      );
    }
    this.name = name;
    this.cron = cron;
    this.timeZone = timeZone;
    this.contract = contract;
    this.#catchUp = catchUp;
    this.#pattern = new Cron(cron, { timezone: timeZone, fixedTimeRule: 'no-wildcard' });
    if (this.next(0) === null) throw new InvalidOptionError(`${owner}: the schedule "${cron}" matches no date`);
    const fixed = typeof data === 'function' ? null : acceptPayload(data, `${owner}: the data of the schedule ${name}`, contract);
    this.dataAt = typeof data === 'function' ? (tick) => (data as (at: Date) => unknown)(new Date(tick)) : () => fixed;
  }

  /** The first tick later than `after`, or null if there is none. */
  next(after: number): number | null {
    return this.#pattern.nextRun(new Date(after))?.getTime() ?? null;
  }

  /** The ticks later than `after` and up to `now` that are to be sent, oldest first. At most `TICKS_PER_MESSAGE`. */
  due(after: number, now: number): number[] {
    const from = this.#catchUp === 'all' ? after : Math.max(after, now - ON_TIME_MS);
    const ticks: number[] = [];
    for (let tick = this.next(from); tick !== null && tick <= now && ticks.length < TICKS_PER_MESSAGE; tick = this.next(tick)) {
      ticks.push(tick);
    }
    if (ticks.length > 0 || this.#catchUp !== 'latest') return ticks;
    const latest = this.#pattern.previousRuns(1, new Date(now))[0]?.getTime() ?? after;
    return latest > after ? [latest] : [];
  }
}

export function scheduleAgent(fleet: string, timetables: readonly Timetable[], warn?: (detail: string) => void): Agent {
  /** By schedule: the stored time for which the last warning was logged. */
  const warned = new Map<string, number>();
  const outputs = [...new Map(timetables.map(({ contract }) => [contract.type, contract])).values(), ClockReport];
  const options = { inputs: [ClockReport], outputs, state: { pattern: '', after: 0 } };
  return agent('skein-schedule', options, (report, ctx) => {
    const timetable = timetables.find(({ name }) => name === report.schedule);
    if (timetable === undefined) return ctx.setState(null); // the schedule was removed while the report was queued
    const pattern = `${timetable.cron} ${timetable.timeZone}`;
    // The stored `after` is the time up to which ticks have been emitted. If that time or the report's is far in the future, the
    // clock has been corrected, and that time is ignored. A schedule that is new, has changed or follows a correction starts from
    // the reported time, so it has no ticks to catch up.
    const isCorrected = ctx.state.after - ctx.now > CORRECTION_MS;
    const reported = report.now - ctx.now > CORRECTION_MS ? ctx.now : report.now;
    const after = ctx.state.pattern === pattern && !isCorrected ? ctx.state.after : reported;
    const now = Math.max(reported, ctx.now, after);
    const clock = Math.max(reported, ctx.now);
    const isWaiting = after - clock > CLOCK_NOISE_MS && (timetable.next(clock) ?? Infinity) <= after;
    if (isWaiting && warned.get(timetable.name) !== after) {
      warned.set(timetable.name, after);
      const until = new Date(after).toISOString();
      const shown = new Date(clock).toISOString();
      warn?.(
        `the schedule ${timetable.name} waits until ${until}, because the clock was once ahead: it now shows ${shown}, and the ticks in between were already due. To continue now and repeat them, give the schedule a new "name"`,
      );
    }
    const ticks = timetable.due(after, now);
    for (const tick of ticks) {
      const workId = deriveWorkId('tick', fleet, timetable.name, tick);
      ctx.emit(withWork(timetable.contract, { workId }), timetable.dataAt(tick));
    }
    const hasMore = ticks.length === TICKS_PER_MESSAGE;
    // Send the report to this agent again, to emit the next batch of ticks.
    if (hasMore) ctx.emit(ClockReport, report);
    ctx.setState({ pattern, after: hasMore ? ticks.at(-1)! : now });
  });
}
