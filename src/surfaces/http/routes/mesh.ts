/** The numbered mesh of `skein mesh up`. */
import { callMesh, meshIsLive } from '../../../features/mesh/index.ts';
import { meshPlace } from '../../../platform/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import type { ApiContext } from '../context.ts';
import { type Route, route } from '../route.ts';

export const MESH_ROUTES: readonly Route[] = [
  route({
    id: 'getMesh',
    method: 'GET',
    path: '/mesh',
    summary: 'Read the state of the numbered mesh',
    role: 'viewer',
    live: 500,
    response: Type.Object({ mesh: Type.Unknown({ description: 'Null while no numbered mesh runs' }) }),
    handle: async ({ context }) => ({ mesh: await liveMesh(context) }),
  }),
];

export async function liveMesh({ surface }: ApiContext): Promise<unknown> {
  const place = meshPlace(surface.cwd);
  const live = meshIsLive(place) ? await callMesh(place, { verb: 'live' }) : null;
  return live?.ok === true ? live.value.data : null;
}
