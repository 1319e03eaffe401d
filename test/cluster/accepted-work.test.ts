import { describe } from 'vitest';
import { acceptedWorkTests } from '../features/fleet/accepted-work.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a cluster', { timeout: 90_000 }, () => {
  const servers = useCluster();
  acceptedWorkTests(async () =>
    clusterPlace(await servers.create({ partitions: 3, leaseMs: 10_000 })),
  );
});
