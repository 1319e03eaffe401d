import { describe, expect, test } from 'vitest';
import { isOnCall, nextOnCall } from './on-call.ts';

const at = (text: string): number => Date.parse(text);
/** In Berlin, winter. */
const person = (from: number, to: number, days = [1, 2, 3, 4, 5]) => ({
  windows: [{ days, from: from * 60, to: to * 60 }],
  offset_min: 60,
});

describe('on-call windows', () => {
  test('use local time and end at the stated time', () => {
    const office = person(9, 17);
    expect(isOnCall(office, at('2026-12-18T08:00:00Z'))).toBe(true); // Friday, 9:00 there
    expect(isOnCall(office, at('2026-12-18T07:59:00Z'))).toBe(false);
    expect(isOnCall(office, at('2026-12-18T16:00:00Z'))).toBe(false);
    expect(isOnCall(office, at('2026-12-19T10:00:00Z'))).toBe(false);
    expect(nextOnCall(office, at('2026-12-18T16:00:00Z'))).toBe(at('2026-12-21T08:00:00Z'));
    expect(nextOnCall(office, at('2026-12-18T01:00:00Z'))).toBe(at('2026-12-18T08:00:00Z'));
  });

  test('can span midnight', () => {
    const night = person(22, 6, [5]);
    expect(isOnCall(night, at('2026-12-18T21:30:00Z'))).toBe(true);
    expect(isOnCall(night, at('2026-12-19T04:59:00Z'))).toBe(true);
    expect(isOnCall(night, at('2026-12-19T05:00:00Z'))).toBe(false);
    expect(isOnCall(night, at('2026-12-18T04:00:00Z'))).toBe(false);
    expect(nextOnCall(night, at('2026-12-18T22:00:00Z'))).toBe(at('2026-12-25T21:00:00Z'));
    expect(nextOnCall({ windows: [], offset_min: 0 }, 0)).toBe(Infinity);
  });
});
