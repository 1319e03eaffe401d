/**
 * The route that describes the server (its state directory, repository and cluster) and the
 * authenticated caller.
 */
import { Type } from '../../../core/protocol/index.ts';
import { ROLES } from '../person.ts';
import { type Route, route } from '../route.ts';

export const SERVER_ROUTES: readonly Route[] = [
  route({
    id: 'getServer',
    method: 'GET',
    path: '/server',
    summary: 'Describe the server and the caller',
    role: 'viewer',
    response: Type.Object(
      {
        version: Type.String(),
        home: Type.String(),
        repository: Type.Union([Type.String(), Type.Null()]),
        cluster: Type.Array(Type.String(), { description: 'The fleets that run as a cluster' }),
        person: Type.Object({
          name: Type.String(),
          roles: Type.Array(Type.Enum([...ROLES])),
          how: Type.String(),
        }),
      },
      { title: 'Server' },
    ),
    handle: async ({ context, person: { name, roles, how } }) => ({
      version: context.surface.versions.skein,
      home: context.home,
      repository: (await context.repository())?.repository ?? null,
      // The console must open while the database is down.
      cluster: await context.deployments.clusterFleets().catch(() => []),
      person: { name, roles, how },
    }),
  }),
];
