import { describe } from 'vitest';
import { routingCases } from '../features/fleet/mesh/routing-cases.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a mesh on two nodes',
  { timeout: 240_000 },
  () => {
    const servers = useCluster();

    routingCases(async () => {
      const cluster = await servers.create({ leaseMs: 60_000, partitions: 1 });
      return {
        place: clusterPlace(cluster),
        api: { cluster: { store: cluster.store, nats: cluster.nats } },
        open: async (definition) => ({
          near: await cluster.open(definition, { node: 'a' }),
          far: await cluster.open(definition, { node: 'b' }),
        }),
        ledger: async () =>
          JSON.stringify(
            await (await cluster.link()).database.query('SELECT body FROM skein.ledger'),
          ),
      };
    });
  },
);
