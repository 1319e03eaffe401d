/** Lists schedules in pages, and merges the pages of several partitions. */
import type { OutlinedSchedule } from '../engine/core/index.ts';
import type { CatchUp } from './recurrence.ts';
import type { TimetableState } from './schedules.ts';
import { sharedRecurrence, type StoredSchedule } from './stored-schedules.ts';

/** Keeps a page within the size limit of a request between nodes. */
export const PAGE_MAX = 300;

/** A schedule of a fleet. */
export interface ScheduleStatus {
  /** Its name. Each end user has their own names. */
  readonly name: string;
  /** The end user whom it belongs to, as in `ctx.message.user`. */
  readonly user?: string;
  /** Its cron expression. */
  readonly cron: string;
  /** The time zone of that expression. */
  readonly timeZone: string;
  /** Which missed ticks are sent. */
  readonly catchUp: CatchUp;
  /** Present if it skips a tick while its last one is open. */
  readonly overlap?: 'skip';
  /** The type of the contract that it sends. */
  readonly type: string;
  /** Whether `pauseSchedule` or an operator has stopped it. */
  readonly paused: boolean;
  /**
   * Its next tick in milliseconds since the epoch, which is in the past while it is overdue. Null
   * if it has none or is paused.
   */
  readonly nextAt: number | null;
  /** Whether it is one of the definition's `schedules`, which can be paused but not deleted. */
  readonly defined: boolean;
}

export interface ScheduleQuery {
  readonly name?: string | undefined;
  readonly user?: string | undefined;
  /** A part of the name, user, contract or cron expression. It ignores case. */
  readonly q?: string | undefined;
  /** Only those that send one of these contracts. */
  readonly types?: readonly string[] | undefined;
  /** The last schedule of the previous page. */
  readonly after?: Pick<ScheduleStatus, 'name' | 'user'> | undefined;
  readonly limit: number;
}

export interface SchedulePage<Item = ScheduleStatus> {
  /** The number of schedules on all pages. */
  readonly total: number;
  readonly items: readonly Item[];
}

export function pageOf<Item extends Pick<ScheduleStatus, 'name' | 'user' | 'type' | 'cron'>>(
  all: readonly Item[],
  { name, user, q, types, after, limit }: ScheduleQuery,
): SchedulePage<Item> {
  const wanted = q?.toLowerCase();
  const hasText = (item: Item): boolean =>
    wanted === undefined ||
    [item.name, item.user, item.type, item.cron].some((text) =>
      text?.toLowerCase().includes(wanted),
    );
  const matching = all.filter(
    (item) =>
      (name ?? item.name) === item.name &&
      (user ?? item.user) === item.user &&
      (types?.includes(item.type) ?? true) &&
      hasText(item),
  );
  const later =
    after === undefined ? matching : matching.filter((item) => compare(item, after) > 0);
  return { total: matching.length, items: later.toSorted(compare).slice(0, limit) };
}

export function mergePages(pages: readonly SchedulePage[], limit: number): SchedulePage {
  const items = pages.flatMap((page) => page.items).toSorted(compare);
  return { total: pages.reduce((sum, page) => sum + page.total, 0), items: items.slice(0, limit) };
}

export function storedStatus({
  data: _data,
  lastReport: _lastReport,
  after,
  ...schedule
}: StoredSchedule): ScheduleStatus {
  return {
    ...schedule,
    nextAt: schedule.paused ? null : sharedRecurrence(schedule).next(after),
    defined: false,
  };
}

/**
 * Adds the schedules of the definition to a page of the stored ones. `readState` reads the state of
 * one of them.
 */
export async function withDefined(
  stored: SchedulePage,
  defined: readonly OutlinedSchedule[],
  query: ScheduleQuery,
  readState: (name: string) => Promise<TimetableState | null>,
): Promise<SchedulePage> {
  const { total, items } = pageOf(defined, query);
  const statuses = items.map(async (schedule): Promise<ScheduleStatus> => {
    const paused = (await readState(schedule.name))?.paused === true;
    return {
      ...schedule,
      paused,
      nextAt: paused ? null : sharedRecurrence(schedule).next(Date.now()),
      defined: true,
    };
  });
  return mergePages([{ total, items: await Promise.all(statuses) }, stored], query.limit);
}

/** The fleet's own schedules come first, and then each user's. */
function compare(
  a: Pick<ScheduleStatus, 'name' | 'user'>,
  b: Pick<ScheduleStatus, 'name' | 'user'>,
): number {
  const [left, right] = a.user === b.user ? [a.name, b.name] : [a.user ?? '', b.user ?? ''];
  return left < right ? -1 : left > right ? 1 : 0;
}
