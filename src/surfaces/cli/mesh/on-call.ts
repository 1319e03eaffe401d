/** Parses the hours in which a person is on call, such as `mon-fri 9:00-17:00, sat 10-12`. */
const DAYS = ['sun', 'mon', 'tue', 'wed', 'thu', 'fri', 'sat'];

export interface Window {
  /** Days of the week, with 0 for Sunday. */
  readonly days: number[];
  /** Minutes since midnight. */
  readonly from: number;
  readonly to: number;
}

/** Returns null if the text is invalid. `always` covers every minute, and `off` none. */
export function parseOnCallHours(text: string): Window[] | null {
  const normalized = text.trim().toLowerCase();
  if (normalized === 'off') return [];
  if (normalized === 'always') return [{ days: [...DAYS.keys()], from: 0, to: 1_440 }];
  const windows = normalized.split(',').map((part): Window | null => {
    const [, first, last, from, to] = /^\s*(?:([a-z]{3})(?:-([a-z]{3}))?\s+)?([\d:]+)-([\d:]+)\s*$/.exec(part) ?? [];
    const begins = parseMinuteOfDay(from);
    const ends = parseMinuteOfDay(to);
    const days = first === undefined ? [...DAYS.keys()] : dayRange(first, last ?? first);
    return begins === null || ends === null || days === null ? null : { days, from: begins % 1_440, to: ends };
  });
  return windows.every((each) => each !== null) ? windows : null;
}

function dayRange(first: string, last: string): number[] | null {
  const from = DAYS.indexOf(first);
  const to = DAYS.indexOf(last);
  if (from === -1 || to === -1) return null;
  return Array.from({ length: ((to - from + 7) % 7) + 1 }, (_, i) => (from + i) % 7);
}

function parseMinuteOfDay(text = ''): number | null {
  const [, hours, minutes = '0'] = /^(\d{1,2})(?::(\d\d))?$/.exec(text) ?? [];
  const minute = Number(hours) * 60 + Number(minutes);
  return hours === undefined || Number(minutes) > 59 || minute > 1_440 ? null : minute;
}
