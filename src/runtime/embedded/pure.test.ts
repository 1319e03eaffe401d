import { afterEach, expect, it } from 'vitest';
import { PureThread } from './pure.ts';

/** A module made of text, so that the test needs no file of its own. */
const functions = `
  export const double = (n) => 2 * n;
  export const fail = () => { throw new Error('no such change') };
  export const die = () => process.exit(3);
`;
const thread = new PureThread(new URL(`data:text/javascript,${encodeURIComponent(functions)}`));
afterEach(() => thread.close());

it('computes on a worker thread and matches each result to its request', async () => {
  expect(await Promise.all([1, 2, 3].map((n) => thread.run('double', n)))).toEqual([2, 4, 6]);
});

it('fails permanently if the function throws or is unknown', async () => {
  await expect(thread.run('fail', null)).rejects.toMatchObject({
    message: 'no such change',
    retryable: false,
  });
  await expect(thread.run('toString', null)).rejects.toMatchObject({ retryable: false });
});

it('fails in-flight requests as retryable when the thread dies, and starts a new thread', async () => {
  const [died, lost] = [thread.run('die', null), thread.run('double', 4)];
  await expect(died).rejects.toMatchObject({ retryable: true });
  await expect(lost).rejects.toMatchObject({ retryable: true });
  expect(await thread.run('double', 4)).toBe(8);
});
