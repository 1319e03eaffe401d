/** Reads a fleet's schedules from what it has committed, whether it runs or not. */
import { canonicalJson } from '../../../core/kernel/index.ts';
import { SCHEDULES_AGENT } from '../engine/core/index.ts';
import type { FleetSource, StoredOutline } from '../inspect/source.ts';
import { listStates, listStatesWithPrefix } from '../inspect/states.ts';
import {
  pageOf,
  type SchedulePage,
  type ScheduleQuery,
  storedStatus,
  withDefined,
} from './schedule-pages.ts';
import { TIMETABLE_AGENT, type TimetableState } from './schedules.ts';
import { scheduleKey, type StoredSchedule } from './stored-schedules.ts';

/** The defined schedules are those of the code that ran last. */
export async function readSchedules(
  source: FleetSource,
  outline: StoredOutline,
  query: ScheduleQuery,
): Promise<SchedulePage> {
  // The keys of a user's schedules have a common start, unless they are so long that they are
  // hashed.
  const { user } = query;
  const lanePrefixes =
    user === undefined ? [''] : [canonicalJson(scheduleKey({ name: '', user })).slice(0, -1), '#'];
  const states = await Promise.all(
    lanePrefixes.map((prefix) => listStatesWithPrefix(source, SCHEDULES_AGENT, prefix)),
  );
  const stored: StoredSchedule[] = [];
  for (const state of states.flat()) stored.push((await state.load()) as StoredSchedule);

  const { total, items } = pageOf(stored, query);
  return withDefined(
    { total, items: items.map(storedStatus) },
    outline.schedules ?? [],
    query,
    async (name) => {
      const [state] = await listStates(source, TIMETABLE_AGENT, name);
      return ((await state?.load()) ?? null) as TimetableState | null;
    },
  );
}
