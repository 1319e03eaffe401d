import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../../test/support/temporary.ts';
import { callMesh, meshIsLive, serveMesh } from './control.ts';
import type { LiveMesh } from './live-mesh.ts';

const place = temporaryDirectory('control');
mkdirSync(join(place, '.skein'));

test('a starting mesh reports its state, blocks a second start and can be stopped', async () => {
  let isDown = false;
  const server = await serveMesh(place, () => (isDown = true));
  expect(meshIsLive(place)).toBe(true);
  expect(await callMesh(place, { verb: 'status' })).toMatchObject({
    ok: false,
    problem: { what: expect.stringContaining('the mesh is still starting') as unknown },
  });
  expect(await callMesh(place, { verb: 'down' })).toMatchObject({ ok: true, value: { ok: true } });
  expect(isDown).toBe(true);

  server.up({} as LiveMesh);
  expect(await callMesh(place, { verb: 'restore' })).toMatchObject({ ok: true, value: { ok: false } });
  await server.close();
  expect(meshIsLive(place)).toBe(false);
  expect(await callMesh(place, { verb: 'status' })).toMatchObject({ problem: { what: 'no mesh is running here' } });
});
