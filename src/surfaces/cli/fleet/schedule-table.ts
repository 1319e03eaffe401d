/** Renders schedules as a table, for `skein schedules` and `skein status`. */
import type { ScheduleStatus } from '../../../features/fleet/index.ts';
import { type Cell, clean, type Style, table } from '../../shared/terminal.ts';

/**
 * The schedules of one fleet. `prefix` precedes each name, and `more` counts those that are left
 * out.
 */
interface ScheduleGroup {
  readonly prefix: string;
  readonly items: readonly ScheduleStatus[];
  readonly more: number;
}

export function scheduleTable(style: Style, groups: readonly ScheduleGroup[]): string[] {
  const rows = groups.flatMap(({ prefix, items, more }) => {
    const shown = items.map(({ name, user, cron, timeZone, type, paused, nextAt }): Cell[] => [
      { text: clean(`${prefix}${name}${user === undefined ? '' : ` of ${user}`}`) },
      { text: clean(type) },
      { text: clean(`${cron} (${timeZone})`) },
      { text: paused ? 'paused' : nextAt === null ? 'none' : new Date(nextAt).toISOString() },
    ]);
    const rest: Cell = { text: `${prefix}and ${more} more: skein schedules`, tone: 'dim' };
    return more > 0 ? [...shown, [rest]] : shown;
  });
  const head = ['schedules', 'sends', 'cron', 'next tick'].map((text): Cell => ({
    text,
    tone: 'dim',
  }));
  return rows.length === 0 ? [] : table(style, [head, ...rows], [1, 2, 0], 0);
}
