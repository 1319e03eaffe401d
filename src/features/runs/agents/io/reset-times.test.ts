import { expect, it } from 'vitest';
import { parseRequestedWaitMs, parseResetTime } from './reset-times.ts';

it.each([
  ['Please try again in 250ms.', 0.25],
  ['Please retry in 20.5s.', 20.5],
  ['Your quota will reset after 2h10m5s.', 7805],
  ['Try again in ~42 min.', 2520],
  ['or try again in 4 days 20 hours 9 minutes.', 418_140],
  ['Please wait for your limit to reset in 2 hours and 5 minutes', 7500],
  ['Please retry after 2733 seconds.', 2733],
  ['Resets in 3hr 20min.', 12_000],
  ['Please wait 2 minutes before trying again', 120],
  ['Try again in 3 different ways', null],
  ['Try again later.', null],
])('parses the provider\'s message "%s" as a wait of %s s', (message, seconds) => {
  expect(parseRequestedWaitMs(message)).toBe(seconds === null ? null : seconds * 1000);
});

const NOW = Date.parse('2026-12-29T12:00:00Z');

it.each([
  ['resets 3pm (UTC)', '2026-12-29T15:01Z'],
  ['resets 12:30am (Europe/Berlin)', '2026-12-29T23:31Z'],
  ['resets 12pm (America/New_York)', '2026-12-29T17:01Z'],
  ['resets 11:30am (Asia/Calcutta)', '2026-12-30T06:01Z'],
  ['resets 11:50am (UTC)', '2026-12-29T11:51Z'],
  ['resets Jan 2 at 4pm (America/Recife)', '2027-01-02T19:01Z'],
  ['resets Mar 28, 4am (Europe/Berlin)', '2027-03-28T02:01Z'],
  ['Claude AI usage limit reached|1798560000', '2026-12-29T16:00Z'],
  ['{"type":"usage_limit_reached","resets_at":1798560000}', '2026-12-29T16:00Z'],
  ['resets 3pm (Nowhere/Special)', null],
  ['resets soon', null],
])('parses the usage limit\'s reset time in "%s" as %s', (message, time) => {
  expect(parseResetTime(message, NOW)).toBe(time === null ? null : Date.parse(time));
});

it('reads a time without a zone as local time', () => {
  const now = new Date(2026, 11, 29, 12).getTime();
  expect(parseResetTime('Try again at 3:45 PM.', now)).toBe(
    new Date(2026, 11, 29, 15, 46).getTime(),
  );
  expect(parseResetTime('or try again at Jan 2nd, 2027 12:05 AM.', now)).toBe(
    new Date(2027, 0, 2, 0, 6).getTime(),
  );
});
