import { expect, it } from 'vitest';
import { checkOnCall, nextOnCall } from './on-call-hours.ts';

it.each([
  ['mon-fri 9:00-17:00', 'Europe/Berlin', '2027-01-08T15:59Z', '2027-01-08T15:59Z'],
  ['mon-fri 9:00-17:00', 'Europe/Berlin', '2027-01-08T16:00Z', '2027-01-11T08:00Z'],
  // Summer time starts in between.
  ['Mon-Fri 9 - 17', 'Europe/Berlin', '2027-03-26T17:00Z', '2027-03-29T07:00Z'],
  // And skips this shift.
  ['sun 2:10-2:20', 'Europe/Berlin', '2027-03-27T12:00Z', '2027-04-04T00:10Z'],
  ['sat 22-6', 'UTC', '2027-01-10T05:59Z', '2027-01-10T05:59Z'],
  ['fri-mon 0-24, wed 10:05-11', 'Asia/Kathmandu', '2027-01-12T00:00Z', '2027-01-13T04:20Z'],
  ['always', 'UTC', '2027-01-10T05:59Z', '2027-01-10T05:59Z'],
])(
  'with the hours %s in %s, at %s a person is next on call at %s',
  (hours, timeZone, now, next) => {
    expect(new Date(nextOnCall({ hours, timeZone }, Date.parse(now)))).toEqual(new Date(next));
  },
);

it.each([
  '',
  'weekdays',
  'mon 9',
  'mon 9-9',
  'mon 9:60-10',
  'mon 9-25',
  'mon,tue 9-17',
  'mom 9-17',
])('refuses the hours "%s"', (hours) => {
  expect(() => checkOnCall('person ann', { hours, timeZone: 'UTC' })).toThrow('mon-fri 9:00-17:00');
});

it.each([undefined, 'Berlin'])('refuses the time zone %s', (timeZone) => {
  expect(() => checkOnCall('person ann', { hours: 'always', timeZone })).toThrow('IANA');
});
