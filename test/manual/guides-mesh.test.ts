/** Follows the guides to the mesh and to shards from top to bottom. */
import { test } from 'vitest';
import { freePort } from '../runtime/nats/server.ts';
import { scratchProject } from './examples.ts';
import { followGuide } from './guide.ts';

test('the mesh guide works as written', async () => {
  await followGuide('docs/guides/mesh.md', scratchProject(), {
    replace: { ':4100': `:${await freePort()}` },
  });
}, 300_000);

test(
  'the shards guide works as written',
  () => followGuide('docs/guides/shards.md', scratchProject()),
  300_000,
);
