import { describe } from 'vitest';
import { clusterPlace } from '../features/fleet/places.ts';
import { rejectionTests } from '../features/fleet/rejections.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a fleet', { timeout: 60_000 }, () => {
  const servers = useCluster();
  rejectionTests(async () =>
    clusterPlace(await servers.create({ partitions: 3, leaseMs: 10_000 })),
  );
});
