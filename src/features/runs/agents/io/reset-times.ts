/** Reads from a provider's error message how long to wait, or when a usage limit resets. */

const MINUTE = 60_000;
const HOUR = 3_600_000;
const DAY = 86_400_000;
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: MINUTE, h: HOUR, d: DAY };
const AMOUNT =
  /(\d{1,7}(?:\.\d{1,12})?) ?(ms|s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:(?:ou)?rs?)?|d(?:ays?)?)(?![a-z])/gi;
const DELAY = new RegExp(
  `(?:(?:try again|retry|resets?) (?:in|after)|please wait) ~?((?:${AMOUNT.source},? ?(?:and )?){1,4})`,
  'i',
);

/**
 * Extracts a delay in milliseconds from text such as "try again in 1.5s", "resets in 4 days 2
 * hours" or "reset after 2h10m".
 */
export function parseRequestedWaitMs(message: string): number | null {
  const delay = DELAY.exec(message)?.[1];
  if (delay === undefined) return null;
  return [...delay.toLowerCase().matchAll(AMOUNT)].reduce(
    (all, [, amount, unit]) => all + Number(amount) * UNIT_MS[unit === 'ms' ? unit : unit![0]!]!,
    0,
  );
}

/**
 * Unix time in seconds, in the response body of a ChatGPT plan and in the message of Claude Code
 * 1.x.
 */
const UNIX_TIME = /(?:"resets_at": ?|limit reached\|)(\d{10})\b/;
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];
/**
 * Codex prints "try again at 3:45 PM" or "try again at Jan 5th, 2027 3:45 PM" in the local time
 * zone. Claude Code prints "resets 3pm (Europe/Berlin)" or "resets Jan 5 at 3:45pm (UTC)".
 */
const CLOCK_TIME = new RegExp(
  `(?:try again at|resets?(?: at)?) (?:(?<month>${MONTHS.join('|')}) (?<day>\\d\\d?)(?:st|nd|rd|th)?,? (?:(?<year>\\d{4}),? )?(?:at )?)?` +
    `(?<hour>\\d\\d?)(?::(?<minute>\\d\\d))? ?(?<half>[ap])m(?: \\((?<zone>[\\w/+-]{1,64})\\))?`,
  'i',
);

/**
 * Extracts the time of a reset, in milliseconds since the epoch, or returns null if the message
 * names none.
 */
export function parseResetTime(message: string, now: number): number | null {
  const seconds = UNIX_TIME.exec(message)?.[1];
  if (seconds !== undefined) return Number(seconds) * 1000;
  const {
    year,
    month,
    day,
    hour,
    minute = '0',
    half,
    zone,
  } = CLOCK_TIME.exec(message)?.groups ?? {};
  const offsetAt = hour === undefined ? null : zoneOffset(zone);
  if (offsetAt === null) return null;
  const timeOfDay =
    ((Number(hour) % 12) + (half!.toLowerCase() === 'p' ? 12 : 0)) * HOUR + Number(minute) * MINUTE;
  const today = Math.floor((now + offsetAt(now)) / DAY) * DAY;
  const thisYear = new Date(today).getUTCFullYear();
  const dates =
    month === undefined
      ? [today - DAY, today, today + DAY]
      : (year === undefined ? [thisYear, thisYear + 1] : [Number(year)]).map((each) =>
          Date.UTC(each, MONTHS.indexOf(month.toLowerCase()), Number(day)),
        );
  // The seconds are not printed, so the reset is certain only at the end of that minute.
  const times = dates
    .map((date) => date + timeOfDay)
    .map((local) => local - offsetAt(local - offsetAt(local)) + MINUTE);
  // A time that has only just passed means a reset that is late, not one that is a day away.
  return times.find((time) => time > now - HOUR) ?? null;
}

/**
 * Returns a function that gives the zone's offset from UTC in milliseconds at a given time, or null
 * for an unknown zone.
 */
function zoneOffset(timeZone: string | undefined): ((time: number) => number) | null {
  try {
    const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
    return (time) => {
      const [, sign, hours = '0', minutes = '0'] =
        /GMT([+-])(\d\d):(\d\d)/.exec(format.format(time)) ?? [];
      return (sign === '-' ? -1 : 1) * (Number(hours) * HOUR + Number(minutes) * MINUTE);
    };
  } catch {
    return null;
  }
}
