/**
 * The cron schedules of a fleet's definition. A timer outside the fleet only reports the current
 * time. The system agent `skein-schedule` compares it with the stored time of the last report, and
 * emits a message for each tick in between. The messages and the new time are committed together,
 * so no tick is emitted twice.
 */
import { is, type OptionRules } from '../../../core/kernel/index.ts';
import { aContract, type Contract, defineContract, Type } from '../../../core/protocol/index.ts';
import { agent } from '../engine/definition/agent.ts';
import type { OutlinedSchedule } from '../engine/core/index.ts';
import type { Agent, AgentContext } from '../engine/index.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import { runServices } from '../engine/execution/context-services.ts';
import { deriveWorkId, withWork } from '../engine/execution/work-ids.ts';
import { type Overlap, Recurrence } from './recurrence.ts';

/** A message that a fleet sends to its own agents at the times of a cron expression. */
export interface Schedule<T = unknown> {
  /**
   * Five fields, or six with seconds first, such as `0 9 * * MON-FRI`; or a nickname such as
   * `@hourly`.
   */
  readonly cron: string;
  /** An IANA time zone, such as `Europe/Berlin`. Default: `UTC`. */
  readonly timeZone?: string;
  /** The contract of the message. An agent must have it among its `inputs`. */
  readonly contract: Contract<T>;
  /** The data of the message, or a function from the scheduled time to the data. */
  readonly data: NoInfer<T> | ((at: Date) => NoInfer<T>);
  /**
   * Which of the ticks that passed while the fleet was down or halted are sent afterwards: the
   * `latest` (default), `all`, or `none`. A tick that is less than a minute late is always sent.
   */
  readonly catchUp?: 'latest' | 'all' | 'none';
  /**
   * With `skip`, a tick is not sent while the previous one, or a message that it has emitted or
   * called, is unfinished. A dead letter counts as finished. It cannot be combined with
   * `catchUp: 'all'`. Default: `allow`.
   */
  readonly overlap?: 'allow' | 'skip';
  /**
   * Identifies the schedule across restarts. Default: the contract's type, so two schedules of one
   * contract need names.
   */
  readonly name?: string;
}

export const SCHEDULE_RULES: OptionRules<Schedule> = {
  cron: is.required(is.text),
  timeZone: is.text,
  contract: is.required(aContract),
  data: is.required(is.anything),
  catchUp: is.oneOf('latest', 'all', 'none'),
  overlap: is.oneOf('allow', 'skip'),
  name: is.matching(
    /^[\w.-]{1,128}$/,
    'at most 128 letters, digits, dots, hyphens and underscores',
  ),
};

/**
 * The message that reports the current time to a schedule. Send it when the fleet opens, and at
 * each time that `Timetable.next` returns.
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

  /**
   * Throws `InvalidOptionError` for a bad expression or time zone, and `InvalidDataError` for bad
   * data.
   */
  constructor(owner: string, schedule: Schedule) {
    super(owner, schedule);
    const { contract, data, name = contract.type } = schedule;
    this.name = name;
    this.contract = contract;
    const fixed =
      typeof data === 'function'
        ? null
        : acceptPayload(data, `${owner}: the data of the schedule ${name}`, contract);
    this.dataAt =
      typeof data === 'function'
        ? (tick) => (data as (at: Date) => unknown)(new Date(tick))
        : () => fixed;
  }

  get outline(): OutlinedSchedule {
    const { name, cron, timeZone, catchUp, overlap, contract } = this;
    return {
      name,
      cron,
      timeZone,
      catchUp,
      ...(overlap === 'skip' && { overlap }),
      type: contract.type,
    };
  }
}

const WARNED_MAX = 10_000;
/** The reports whose open tick has caused a warning, so that each causes only one. */
const warnedOfOpen = new Set<string>();

export const TIMETABLE_AGENT = 'skein-schedule';

/** The state of a defined schedule, under its name. */
export interface TimetableState {
  readonly pattern: string;
  readonly after: number;
  readonly lastReport?: string;
  readonly paused?: boolean;
}

export const NEW_TIMETABLE: TimetableState = { pattern: '', after: 0 };

export function scheduleAgent(
  fleet: string,
  timetables: readonly Timetable[],
  warn?: (detail: string) => void,
): Agent {
  /** By schedule: the stored time for which the last warning was logged. */
  const warned = new Map<string, number>();
  const outputs = [
    ...new Map(timetables.map(({ contract }) => [contract.type, contract])).values(),
    ClockReport,
  ];
  const options = { inputs: [ClockReport], outputs, state: NEW_TIMETABLE };
  return agent(TIMETABLE_AGENT, options, async (report, ctx) => {
    const timetable = timetables.find(({ name }) => name === report.schedule);
    // The schedule was removed while the report was queued.
    if (timetable === undefined) return ctx.setState(null);
    if (ctx.state.paused === true) return;
    const { pattern } = timetable;
    const stored = ctx.state.pattern === pattern ? ctx.state.after : null;
    const {
      ticks: due,
      after,
      hasMore,
      isWaiting,
    } = timetable.advance(stored, report.now, ctx.now);

    if (isWaiting && warned.get(timetable.name) !== after) {
      warned.set(timetable.name, after);
      const until = new Date(after).toISOString();
      const shown = new Date(ctx.now).toISOString();
      warn?.(
        `the schedule ${timetable.name} waits until ${until}, because the clock was once ahead: it now shows ${shown}, and the ticks in between were already due. To continue now and repeat them, give the schedule a new "name"`,
      );
    }

    const { ticks, lastReport } = await withoutOverlap(
      ctx,
      timetable,
      due,
      ctx.state.lastReport,
      warn,
    );
    for (const tick of ticks) {
      const workId = deriveWorkId('tick', fleet, timetable.name, tick);
      ctx.emit(withWork(timetable.contract, { workId }), timetable.dataAt(tick));
    }
    // Send the report to this agent again, to emit the next batch of ticks.
    if (hasMore) ctx.emit(ClockReport, report);
    ctx.setState({ pattern, after, ...(lastReport !== undefined && { lastReport }) });
  });
}

/**
 * Applies a schedule's `overlap` to the ticks that are due. A tick belongs to the input that
 * reported the time, so `lastReport`, the id of the last report that sent one, tells whether it is
 * still open. Store the returned one with the ticks.
 */
export async function withoutOverlap(
  ctx: Pick<AgentContext, 'message' | 'step'>,
  { name, overlap }: { readonly name: string; readonly overlap?: Overlap },
  due: readonly number[],
  lastReport: string | undefined,
  warn: ((detail: string) => void) | undefined,
): Promise<{ readonly ticks: readonly number[]; readonly lastReport: string | undefined }> {
  if (overlap !== 'skip') return { ticks: due, lastReport: undefined };
  if (due.length === 0) return { ticks: due, lastReport };

  const { hasOpenWork } = runServices(ctx)!;
  if (
    lastReport === undefined ||
    !(await ctx.step('is the last tick open', () => hasOpenWork?.(lastReport) ?? false))
  ) {
    return { ticks: due.slice(-1), lastReport: ctx.message.correlation };
  }
  if (warnedOfOpen.has(lastReport)) return { ticks: [], lastReport };

  if (warnedOfOpen.size === WARNED_MAX) warnedOfOpen.clear();
  warnedOfOpen.add(lastReport);
  // The name of a user's schedule is their data, and stays out of the log.
  const schedule = ctx.message.user === undefined ? `the schedule ${name}` : "a user's schedule";
  warn?.(
    `${schedule} skips its ticks until its last one has ended: see skein explain ${lastReport}`,
  );
  return { ticks: [], lastReport };
}
