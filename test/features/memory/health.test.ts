import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { opened } from '../fleet/running-fleets.ts';
import { syncPair } from './sync-pair.ts';

const Note = defineContract('notes.intent.note.v1', Type.Object({ text: Type.String() }));

it("a running fleet's memory syncs, and the fleet's metrics include it", async () => {
  const app = await opened(
    fleet({ name: 'notes', agents: [agent('idle', { inputs: [Note] }, () => {})] }),
  );
  expect(await app.metrics()).not.toContain('skein_memory_');
  await (await app.memory()).learn({ text: 'the kettle leaks' });
  expect(await app.metrics()).toContain(
    '# TYPE skein_memory_syncs_total counter\nskein_memory_syncs_total 0\n',
  );
  const { results } = await syncPair(
    { home: temporaryDirectory('laptop') },
    { home: app.home, host: 'fleet-notes' },
    { pair: false },
  );
  expect(results).toMatchObject([{ scope: 'universal', detail: '' }]);
  expect(await app.metrics()).toMatch(/^skein_memory_sent_bytes_total [1-9]/m);
  await expect.poll(() => app.metrics(), { timeout: 30_000 }).toContain('skein_memory_peers 1\n');
});
