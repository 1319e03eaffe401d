import { cpSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, it } from 'vitest';
import { RunReader } from '../../src/operations/repo/run-reader.ts';
import { opened } from '../features/fleet/running-fleets.ts';
import { Job, scene, team } from './coding/scene.ts';

it('a pinned snapshot of a run stays cached however many other runs are read', async () => {
  const { top, at } = scene();
  const app = await opened(team(top).definition, { home: at('home') });
  await app.call(Job, { request: { task: 't1', title: 'Add a word', text: '' } });
  const reader = new RunReader(top, (_run, found) => found.ok);
  const others = ['2', '3', '4', '5', '6'];
  for (const run of others) {
    cpSync(dirname(reader.places.store('1')), dirname(reader.places.store(run)), {
      recursive: true,
    });
  }

  reader.pin('1', { ...(await reader.read('1')).value, asOf: 7 });
  expect(await reader.digests(others)).not.toContain(false);
  expect((await reader.read('1')).value.asOf).toBe(7);
});
