import { expect, test } from 'vitest';
import { deliveryMs } from './ballot.ts';

const REMOTE = [
  [2000, 1],
  [20, 90],
  [400, 4],
  [200, 5],
] as const;

test.each([
  { needed: 0, automaticMs: 200, fixedMs: 5 },
  { needed: 90, automaticMs: 200, fixedMs: 20 },
  { needed: 95, automaticMs: 400, fixedMs: 200 },
  { needed: 100, automaticMs: 2000, fixedMs: 2000 },
])(
  'a commit decision is sent early enough to reach the $needed remote members that the quorum needs',
  ({ needed, automaticMs, fixedMs }) => {
    expect(deliveryMs(5, REMOTE, needed, true)).toEqual(automaticMs);
    expect(deliveryMs(5, REMOTE, needed, false)).toEqual(fixedMs);
  },
);
