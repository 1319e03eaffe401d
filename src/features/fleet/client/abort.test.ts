import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { unlessAborted } from './abort.ts';
import { FleetConnection } from './connection.ts';

const never = new Promise(() => {});
const limit = { ms: 20, reason: () => new Error('too slow') };

it('rejects with the reason of the limit, and leaves no listener on the signal', async () => {
  const { signal } = new AbortController();
  await expect(unlessAborted(never, signal, limit)).rejects.toThrow('too slow');
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

it('rejects with the reason of a signal that is aborted before the limit', async () => {
  await expect(unlessAborted(never, AbortSignal.abort(new Error('left')), limit)).rejects.toThrow(
    'left',
  );
});

it('applies one limit to all repeats of a request', async () => {
  const connection = new FleetConnection({ name: 'desk' }, async () => ({ pending: true }), 60_000);
  await expect(connection.request({ op: 'status' }, undefined, limit)).rejects.toThrow('too slow');
});
