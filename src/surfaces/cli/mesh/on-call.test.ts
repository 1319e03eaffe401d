import { expect, test } from 'vitest';
import { parseOnCallHours } from './on-call.ts';

test('parses on-call windows in everyday notation', () => {
  expect(parseOnCallHours('mon-fri 9:00-17:30, sat 10-12')).toEqual([
    { days: [1, 2, 3, 4, 5], from: 540, to: 1_050 },
    { days: [6], from: 600, to: 720 },
  ]);
  expect(parseOnCallHours('fri-mon 22-6')).toEqual([{ days: [5, 6, 0, 1], from: 1_320, to: 360 }]);
  expect(parseOnCallHours('8-20')).toEqual([{ days: [0, 1, 2, 3, 4, 5, 6], from: 480, to: 1_200 }]);
  expect(parseOnCallHours('off')).toEqual([]);
  for (const wrong of ['', 'mon', 'mon 9', 'foo 9-17', '9-25', '9:99-10', 'mon 9-17 or so']) {
    expect(parseOnCallHours(wrong)).toBeNull();
  }
});
