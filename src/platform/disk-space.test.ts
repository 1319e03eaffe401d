import { expect, it } from 'vitest';
import { StoreError } from '../core/ports/store.ts';
import { isDiskFull, untilSpace } from './disk-space.ts';

const full = new Error('cannot open', { cause: new StoreError('full', 'the disk is full') });

it('retries an operation while the disk is full, reports the wait once, and rethrows other errors', async () => {
  const [errors, said] = [[full, full, new Error('damaged')], []];
  const waiting = untilSpace(() => Promise.reject(errors.shift()), {
    owner: 'the fleet',
    home: '.',
    onWait: (detail) => said.push(detail),
  });
  await expect(waiting).rejects.toThrow('damaged');
  expect(said).toEqual([
    'the fleet waits for disk space, and starts when there is some: cannot open',
  ]);
});

it('recognizes a full disk in an error of SQLite', () => {
  const wrapped = (errcode) =>
    new Error('the halt record cannot be used', {
      cause: Object.assign(new Error('x'), { errcode }),
    });
  expect([13, 11].map((errcode) => isDiskFull(wrapped(errcode), '.'))).toEqual([true, false]);
});

it('stops waiting for disk space when the abort signal fires', async () => {
  const stop = new AbortController();
  const waiting = untilSpace(() => Promise.reject(full), {
    owner: 'the fleet',
    home: '.',
    signal: stop.signal,
    onWait: () => stop.abort(),
  });
  await expect(waiting).rejects.toMatchObject({
    code: 'closed',
    message: expect.stringContaining('waited for disk space'),
  });
});
