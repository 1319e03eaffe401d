import { expect, test } from 'vitest';
import { StoreError } from '../../../core/ports/store.ts';
import { OutageError } from '../../../runtime/postgres/errors.ts';
import { Supervisor } from './supervisor.ts';

/** Starts a fleet that fails with `error`, as another copy of Skein would throw it. */
async function startFailing(error) {
  const foreign = Object.assign(new Error(error.message), error);
  const definition = { name: 'shop', open: () => Promise.reject(foreign) };
  const supervisor = new Supervisor({ home: '/srv/PostgreSQL', drainMs: 0, log() {} });
  const { problem } = await supervisor.start(definition, { watch: false, url: null });
  return problem.what;
}

test('reports a locked store as a running fleet, whatever its path is', async () => {
  const locked = new StoreError('busy', 'another process has locked /srv/PostgreSQL/store.db');
  expect(await startFailing(locked)).toBe('the fleet shop is already up in /srv/PostgreSQL');
});

test('does not report a database outage as a running fleet', async () => {
  const outage = new OutageError('the database changed while the node joined');
  expect(await startFailing(outage)).toBe(`the fleet shop did not start: ${outage.message}`);
});
