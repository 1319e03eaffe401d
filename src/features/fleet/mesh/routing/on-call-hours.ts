/**
 * The weekly hours in which a person is on call, such as `mon-fri 9:00-17:00, sat 10-12`, as local
 * times of a time zone.
 */
import {
  checkArgument,
  checkOptions,
  is,
  type OptionRules,
} from '../../../../core/kernel/index.ts';

const DAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];
const MINUTE_MS = 60_000;
const DAY_MINUTES = 1_440;
const WEEK_MINUTES = 7 * DAY_MINUTES;
/** Clocks are changed on the hour or the half hour, so a step that ends there crosses no change. */
const STEP_MINUTES = 30;
/** A change of clocks can skip a short shift, which then comes a week later. */
const SEARCH_MS = 15 * DAY_MINUTES * MINUTE_MS;
const SHIFT = /^(?:([a-z]{3})(?:-([a-z]{3}))?\s+)?([\d:]+)\s*-\s*([\d:]+)$/;

/** When a person is on call. */
export interface OnCall {
  /**
   * `always`, `off`, or shifts such as `mon-fri 9:00-17:00, sat 10-12`. A shift such as `22-6` ends
   * on the next day.
   */
  readonly hours: string;
  /** The IANA time zone of the hours, such as `Europe/Berlin`. Daylight saving time is followed. */
  readonly timeZone: string;
}

/** In minutes. `start` counts from the beginning of Sunday. */
interface Shift {
  readonly start: number;
  readonly length: number;
}

const RULES: OptionRules<OnCall> = {
  hours: is.rule(
    "always, off, or hours such as 'mon-fri 9:00-17:00, sat 10-12'",
    (hours) => typeof hours === 'string' && hours.length <= 1_000 && parseShifts(hours) !== null,
  ),
  timeZone: is.rule("an IANA time zone such as 'Europe/Berlin'", isTimeZone),
};

/** Validates a user's value, and returns a copy. */
export function checkOnCall(owner: string, onCall: OnCall): OnCall {
  checkArgument(owner, 'onCall', onCall, is.object);
  checkOptions<OnCall>(owner, onCall, RULES);
  const { hours, timeZone } = onCall;
  checkArgument(owner, 'hours', hours, RULES.hours);
  checkArgument(owner, 'timeZone', timeZone, RULES.timeZone);
  return { hours, timeZone };
}

/**
 * The first time from `now` on at which the person is on call, or Infinity. The hours must be
 * valid.
 */
export function nextOnCall({ hours, timeZone }: OnCall, now: number): number {
  const shifts = parseShifts(hours)!;
  if (shifts.length === 0) return Infinity;

  const format = weekFormat(timeZone);
  for (let at = now; at < now + SEARCH_MS;) {
    const minute = minuteOfWeek(format, at);
    if (shifts.some(({ start, length }) => minutesBetween(start, minute) < length)) return at;
    const step = Math.min(
      STEP_MINUTES - (minute % STEP_MINUTES),
      ...shifts.map(({ start }) => minutesBetween(minute, start)),
    );
    at = (Math.floor(at / MINUTE_MS) + step) * MINUTE_MS;
  }
  return Infinity;
}

function parseShifts(text: string): Shift[] | null {
  const normalized = text.trim().toLowerCase();
  if (normalized === 'off') return [];
  if (normalized === 'always') return [{ start: 0, length: WEEK_MINUTES }];

  const shifts: Shift[] = [];
  for (const part of normalized.split(',')) {
    const [, first, last = first, fromText, toText] = SHIFT.exec(part.trim()) ?? [];
    const days = dayRange(first ?? 'sun', last ?? 'sat');
    const from = parseMinuteOfDay(fromText);
    const to = parseMinuteOfDay(toText);
    if (days === null || from === null || to === null || from === to || from === DAY_MINUTES) {
      return null;
    }
    const length = to > from ? to - from : to + DAY_MINUTES - from;
    for (const day of days) shifts.push({ start: day * DAY_MINUTES + from, length });
  }
  return shifts;
}

function dayRange(first: string, last: string): number[] | null {
  const from = DAYS.indexOf(first);
  const to = DAYS.indexOf(last);
  if (from === -1 || to === -1) return null;
  return Array.from({ length: ((to - from + 7) % 7) + 1 }, (_, i) => (from + i) % 7);
}

function parseMinuteOfDay(text = ''): number | null {
  const [, hours, minutes = '0'] = /^(\d{1,2})(?::([0-5]\d))?$/.exec(text) ?? [];
  const minute = Number(hours) * 60 + Number(minutes);
  return minute <= DAY_MINUTES ? minute : null;
}

function minutesBetween(from: number, to: number): number {
  return (to - from + WEEK_MINUTES) % WEEK_MINUTES;
}

function weekFormat(timeZone: string): Intl.DateTimeFormat {
  return new Intl.DateTimeFormat('en-US', {
    timeZone,
    weekday: 'short',
    hour: 'numeric',
    minute: 'numeric',
    hourCycle: 'h23',
  });
}

function minuteOfWeek(format: Intl.DateTimeFormat, at: number): number {
  const {
    weekday = '',
    hour,
    minute,
  } = Object.fromEntries(format.formatToParts(at).map(({ type, value }) => [type, value]));
  return DAYS.indexOf(weekday.toLowerCase()) * DAY_MINUTES + Number(hour) * 60 + Number(minute);
}

function isTimeZone(value: unknown): boolean {
  try {
    return typeof value === 'string' && weekFormat(value).resolvedOptions().timeZone !== '';
  } catch {
    return false;
  }
}
