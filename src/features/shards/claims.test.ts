import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import type { Register } from '../../core/ports/index.ts';
import { underClaim } from './claims.ts';

it('a released claim leaves no abort listener on its shard', async () => {
  const free: Register = {
    watch: () => () => {},
    read: (_key, done) => queueMicrotask(() => done(null, null)),
    swap: (_key, revision, _value, done) => queueMicrotask(() => done(null, { ok: true, revision: revision + 1 })),
  };
  const [signal, closed] = [new AbortController().signal, new AbortController().signal];
  await underClaim({ register: free, entity: 'api', who: 'a', leaseMs: 60_000, signal, closed }, () => {});
  await new Promise(setImmediate); // it is given back
  expect(getEventListeners(closed, 'abort')).toEqual([]);
});
