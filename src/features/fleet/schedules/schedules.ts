/**
 * The cron schedules of a fleet's definition. A timer outside the fleet only reports the current
 * time. The system agent `skein-schedule` compares it with the stored time of the last report, and emits a message for each tick
 * in between. The messages and the new time are committed together, so no tick is emitted twice.
 */
import { is, type OptionRules } from '../../../core/kernel/index.ts';
import { aContract, type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { agent } from '../engine/definition/agent.ts';
import type { Agent } from '../engine/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { deriveWorkId, withWork } from '../engine/execution/work-ids.ts';
import { Recurrence } from './recurrence.ts';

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

export const SCHEDULE_RULES: OptionRules<Schedule> = {
  cron: is.required(is.text),
  timeZone: is.text,
  contract: is.required(aContract),
  data: is.required(is.anything),
  catchUp: is.oneOf('latest', 'all', 'none'),
  name: is.matching(/^[\w.-]{1,128}$/, 'at most 128 letters, digits, dots, hyphens and underscores'),
};

/**
 * The message that reports the current time to a schedule. Send it when the fleet opens, and at each time that `Timetable.next`
 * returns.
 */
export const ClockReport: Contract<{ schedule: string; now: number }> = defineContract(
  'skein.intent.schedule.v1',
  Type.Object({ schedule: Type.String(), now: Type.Integer() }),
  { orderingKey: 'schedule' },
);

/** A validated schedule of a fleet's definition. */
export class Timetable extends Recurrence {
  readonly name: string;
  readonly contract: Contract;
  readonly dataAt: (tick: number) => unknown;

  /** Throws `InvalidOptionError` for a bad expression or time zone, and `InvalidDataError` for bad data. */
  constructor(owner: string, schedule: Schedule) {
    super(owner, schedule);
    const { contract, data, name = contract.type } = schedule;
    this.name = name;
    this.contract = contract;
    const fixed = typeof data === 'function' ? null : acceptPayload(data, `${owner}: the data of the schedule ${name}`, contract);
    this.dataAt = typeof data === 'function' ? (tick) => (data as (at: Date) => unknown)(new Date(tick)) : () => fixed;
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
    const { pattern } = timetable;
    const stored = ctx.state.pattern === pattern ? ctx.state.after : null;
    const { ticks, after, hasMore, isWaiting } = timetable.advance(stored, report.now, ctx.now);

    if (isWaiting && warned.get(timetable.name) !== after) {
      warned.set(timetable.name, after);
      const until = new Date(after).toISOString();
      const shown = new Date(ctx.now).toISOString();
      warn?.(
        `the schedule ${timetable.name} waits until ${until}, because the clock was once ahead: it now shows ${shown}, and the ticks in between were already due. To continue now and repeat them, give the schedule a new "name"`,
      );
    }

    for (const tick of ticks) {
      const workId = deriveWorkId('tick', fleet, timetable.name, tick);
      ctx.emit(withWork(timetable.contract, { workId }), timetable.dataAt(tick));
    }
    // Send the report to this agent again, to emit the next batch of ticks.
    if (hasMore) ctx.emit(ClockReport, report);
    ctx.setState({ pattern, after });
  });
}
