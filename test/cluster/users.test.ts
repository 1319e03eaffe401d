import { describe } from 'vitest';
import { clusterPlace } from '../features/fleet/places.ts';
import { userTests } from '../features/fleet/users.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the end users of a cluster',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();
    userTests(async () => clusterPlace(await servers.create({ partitions: 4 })));
  },
);
