/**
 * Setting and listing schedules at run time: the methods of a fleet and of its clients.
 * `requests.ts` answers them.
 */
import { randomUUID } from 'node:crypto';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRule,
} from '../../../core/kernel/index.ts';
import { type Contract, userKey } from '../../../core/protocol/index.ts';
import type { AsyncHandlers } from '../../../platform/ask.ts';
import { loginName } from '../engine/approvals/approval-signature.ts';
import { acceptPayload } from '../engine/storage/payloads.ts';
import {
  PAGE_MAX,
  type SchedulePage,
  type ScheduleQuery,
  type ScheduleStatus,
} from './schedule-pages.ts';
import { type Schedule, SCHEDULE_RULES } from './schedules.ts';
import type { ScheduleAction, ScheduleAddress, ScheduleChange } from './stored-schedules.ts';

const NAME_CHARS_MAX = 200;

/** The options of `setSchedule`. */
export interface SetScheduleOptions<T = unknown, I = never> extends Pick<
  Schedule,
  'cron' | 'timeZone' | 'catchUp' | 'overlap'
> {
  /** Identifies the schedule, in at most 200 characters. Each end user has their own names. */
  readonly name: string;
  /** The contract of the message: one that `send` accepts. */
  readonly contract: Contract<T, unknown, I>;
  /** The data of every tick, as JSON. If it names an end user, the schedule is theirs. */
  readonly data: NoInfer<T | I>;
}

/**
 * The methods for schedules that a running fleet, its clients and their `forUser` have. Only
 * `setSchedule` waits during a halt.
 */
export interface ScheduleControl {
  /** All schedules, ordered by user and name. */
  schedules(): Promise<readonly ScheduleStatus[]>;
  /**
   * Creates or replaces a schedule, and resolves once that is durable. A paused schedule stays
   * paused.
   *
   * @throws InvalidOptionError for a bad expression or time zone, or a contract that the fleet does
   *   not accept.
   * @example
   * await app.forUser('ann').setSchedule({ name: 'digest', cron: '0 9 * * *', contract: Digest, data: { topic: 'news' } });
   */
  setSchedule<T, I = never>(schedule: SetScheduleOptions<T, I>): Promise<void>;
  /**
   * Stops the ticks of a schedule, also of a defined one, until it is resumed. False if there is
   * none with this name.
   */
  pauseSchedule(name: string): Promise<boolean>;
  /** Continues a paused schedule from the present. False if there is none with this name. */
  resumeSchedule(name: string): Promise<boolean>;
  /**
   * Deletes a schedule. The ticks that it has sent are still handled. False if there is none with
   * this name.
   *
   * @throws InvalidOptionError for one of the definition's `schedules`.
   */
  deleteSchedule(name: string): Promise<boolean>;
}

export interface ScheduleRequests {
  schedules(request: ScheduleQuery): SchedulePage;
  /** `by` names the author of a pause, a resumption or a deletion, for the ledger. */
  schedule(
    request: ScheduleAddress & { change: ScheduleChange; token: string; by?: string },
  ): boolean;
}

const aName: OptionRule = is.rule(
  `a string of 1 to ${NAME_CHARS_MAX} characters`,
  (value) =>
    typeof value === 'string' &&
    value !== '' &&
    value.length <= NAME_CHARS_MAX &&
    value.isWellFormed(),
);
const someJson: OptionRule = is.rule(
  'JSON, not a function',
  (value) => typeof value !== 'function',
);

/** With `userId`, the methods reach only that end user's schedules. */
export function scheduleControl(
  fleet: AsyncHandlers<ScheduleRequests>,
  userId?: string,
): ScheduleControl {
  const user = userId === undefined ? undefined : userKey(userId);
  const change = async (action: ScheduleAction, name: string): Promise<boolean> => {
    checkArgument(`${action}Schedule`, 'name', name, aName);
    // The fleet's own schedule comes first.
    const {
      total,
      items: [found],
    } = await fleet.schedules({ name, user, limit: 1 });
    if (found === undefined) return false;
    if (found.user !== undefined && total > 1) {
      throw new InvalidOptionError(
        `${action}Schedule: ${total} users have a schedule called ${name}: choose one with forUser`,
      );
    }
    const existed = await fleet.schedule({
      name,
      user: found.user,
      change: { do: action },
      token: randomUUID(),
      by: loginName(),
    });
    // A client repeats a slow request, and the repeat of a deletion finds nothing.
    return existed || action === 'delete';
  };
  return {
    async schedules() {
      const all: ScheduleStatus[] = [];
      for (let isLast = false; !isLast;) {
        const { items } = await fleet.schedules({ user, after: all.at(-1), limit: PAGE_MAX });
        all.push(...items.map((item) => ({ ...item })));
        isLast = items.length < PAGE_MAX;
      }
      return all;
    },
    async setSchedule(schedule) {
      checkOptions('setSchedule', schedule, {
        ...SCHEDULE_RULES,
        name: is.required(aName),
        data: is.required(someJson),
      });
      const { name, cron, timeZone = 'UTC', catchUp = 'latest', overlap, contract } = schedule;
      const data = acceptPayload(schedule.data, `the data of the schedule ${name}`);
      const settings = {
        cron,
        timeZone,
        catchUp,
        ...(overlap === 'skip' && { overlap }),
        type: contract.type,
        data,
      };
      await fleet.schedule({ name, user, change: { do: 'set', settings }, token: randomUUID() });
    },
    pauseSchedule: (name) => change('pause', name),
    resumeSchedule: (name) => change('resume', name),
    deleteSchedule: (name) => change('delete', name),
  };
}
