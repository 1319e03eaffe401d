import { expect, test } from 'vitest';
import { nextPause } from './provider-pauses.ts';

const outage = { kind: 'rate-limit', message: 'request 1 failed' };

test('the pause doubles up to 15 minutes, and never gives up', () => {
  let pause = null;
  const seconds = Array.from({ length: 2000 }, () => {
    const now = pause?.until ?? 0;
    pause = nextPause(pause, outage, '1', now);
    return (pause.until - now) / 1000;
  });
  expect([...seconds.slice(0, 3), seconds.at(-1)]).toEqual([5, 10, 20, 900]);
});

test('concurrent failures count once, and only another kind of failure is reported again', () => {
  const first = { ...nextPause(null, outage, '1', 0), isReported: true };
  expect(nextPause(first, outage, '2', 100)).toBe(first);
  expect(nextPause(first, { ...outage, message: 'request 2 failed' }, '2', 5000)).toMatchObject({ ...outage, isReported: true });
  expect(nextPause(first, { kind: 'login', message: 'no' }, '2', 5000)).toMatchObject({ message: 'no', isReported: false });
});
