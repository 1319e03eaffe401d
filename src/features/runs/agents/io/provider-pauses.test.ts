import { expect, test } from 'vitest';
import { nextPause } from './provider-pauses.ts';

const outage = { kind: 'rate-limit', message: 'request 1 failed' };

test('the wait after each failure of a model provider doubles from 5 s up to 15 minutes, and retries never end', () => {
  let pause = null;
  const seconds = Array.from({ length: 2000 }, () => {
    const now = pause?.until ?? 0;
    pause = nextPause(pause, outage, '1', now);
    return (pause.until - now) / 1000;
  });
  expect([...seconds.slice(0, 3), seconds.at(-1)]).toEqual([5, 10, 20, 900]);
});

test('concurrent provider failures cause one pause, and the user is notified again only for a different kind of failure', () => {
  const first = { ...nextPause(null, outage, '1', 0), isReported: true };
  expect(nextPause(first, outage, '2', 100)).toBe(first);
  expect(nextPause(first, { ...outage, message: 'request 2 failed' }, '2', 5000)).toMatchObject({
    ...outage,
    isReported: true,
  });
  expect(nextPause(first, { kind: 'login', message: 'no' }, '2', 5000)).toMatchObject({
    message: 'no',
    isReported: false,
  });
});
