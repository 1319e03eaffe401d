/**
 * Calendar arithmetic for on-call windows: the weekly periods in which a mesh may ask a person a question. Windows are in local
 * time, given by a fixed UTC offset in minutes. `job-actor.ts` stores the people.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 1_440 * MINUTE_MS;
const THURSDAY = 4; // the weekday of the Unix epoch

type Person = Pick<mesh.OnCall, 'windows' | 'offset_min'>;

export function isOnCall({ windows, offset_min: offset }: Person, now: Millis): boolean {
  const { day, minute } = localDayAndMinute(now, offset);
  return windows.some(({ days, from, to }) => {
    if (from < to) return days.includes(day) && minute >= from && minute < to;
    return (days.includes(day) && minute >= from) || (days.includes((day + 6) % 7) && minute < to);
  });
}

/** Returns the start of the next window after `now`, or Infinity if there is none. */
export function nextOnCall({ windows, offset_min: offset }: Person, now: Millis): Millis {
  const { day } = localDayAndMinute(now, offset);
  const midnight = Math.floor((now + offset * MINUTE_MS) / DAY_MS) * DAY_MS - offset * MINUTE_MS;
  let next = Infinity;
  for (const { days, from } of windows) {
    for (const each of days) {
      for (const week of [0, 7]) {
        const at = midnight + (((each - day + 7) % 7) + week) * DAY_MS + from * MINUTE_MS;
        if (at > now && at < next) next = at;
      }
    }
  }
  return next;
}

function localDayAndMinute(now: Millis, offset: number): { readonly day: number; readonly minute: number } {
  const local = now + offset * MINUTE_MS;
  return { day: (Math.floor(local / DAY_MS) + THURSDAY) % 7, minute: Math.floor((local % DAY_MS) / MINUTE_MS) };
}
