/** Lists schedules in pages, and merges the pages of several partitions. */
import type { CatchUp } from './recurrence.ts';
import type { Timetable } from './schedules.ts';

/** Keeps a page within the size limit of a request between nodes. */
export const PAGE_MAX = 300;

/** A schedule of a running fleet. */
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
  /** Whether `pauseSchedule` has stopped it. */
  readonly paused: boolean;
  /** Its next tick in milliseconds since the epoch, which is in the past while it is overdue. Null if it has none or is paused. */
  readonly nextAt: number | null;
  /** Whether it is one of the definition's `schedules`, which only new code can change. */
  readonly defined: boolean;
}

export interface ScheduleQuery {
  readonly name?: string | undefined;
  readonly user?: string | undefined;
  /** The last schedule of the previous page. */
  readonly after?: Pick<ScheduleStatus, 'name' | 'user'> | undefined;
  readonly limit: number;
}

export interface SchedulePage {
  /** The number of schedules on all pages. */
  readonly total: number;
  readonly items: readonly ScheduleStatus[];
}

export function pageOf(all: readonly ScheduleStatus[], { name, user, after, limit }: ScheduleQuery): SchedulePage {
  const matching = all.filter((item) => (name ?? item.name) === item.name && (user ?? item.user) === item.user);
  const later = after === undefined ? matching : matching.filter((item) => compare(item, after) > 0);
  return { total: matching.length, items: later.toSorted(compare).slice(0, limit) };
}

export function mergePages(pages: readonly SchedulePage[], limit: number): SchedulePage {
  const items = pages.flatMap((page) => page.items).toSorted(compare);
  return { total: pages.reduce((sum, page) => sum + page.total, 0), items: items.slice(0, limit) };
}

/** Adds the schedules of the definition to a page of the stored ones. */
export function withDefined(stored: SchedulePage, timetables: readonly Timetable[], query: ScheduleQuery): SchedulePage {
  const defined = timetables.map((timetable): ScheduleStatus => {
    const { name, cron, timeZone, catchUp, overlap, contract } = timetable;
    const nextAt = timetable.next(Date.now());
    return {
      name,
      cron,
      timeZone,
      catchUp,
      ...(overlap === 'skip' && { overlap }),
      type: contract.type,
      paused: false,
      nextAt,
      defined: true,
    };
  });
  return mergePages([pageOf(defined, query), stored], query.limit);
}

/** The fleet's own schedules come first, and then each user's. */
function compare(a: Pick<ScheduleStatus, 'name' | 'user'>, b: Pick<ScheduleStatus, 'name' | 'user'>): number {
  const [left, right] = a.user === b.user ? [a.name, b.name] : [a.user ?? '', b.user ?? ''];
  return left < right ? -1 : left > right ? 1 : 0;
}
