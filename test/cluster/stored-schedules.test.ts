import { describe } from 'vitest';
import { clusterPlace } from '../features/fleet/places.ts';
import { storedScheduleTests } from '../features/fleet/stored-schedules.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a schedule that is set at run time',
  { timeout: 60_000 },
  () => {
    const servers = useCluster();
    storedScheduleTests(async () =>
      clusterPlace(await servers.create({ partitions: 3, leaseMs: 10_000 })),
    );
  },
);
