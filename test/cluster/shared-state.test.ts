import { describe } from 'vitest';
import { orderApprovalTests } from '../features/fleet/order-approvals.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { sharedStateTests } from '../features/fleet/shared-state.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a fleet', { timeout: 60_000 }, () => {
  const servers = useCluster();
  const newPlace = async () =>
    clusterPlace(await servers.create({ partitions: 3, leaseMs: 10_000 }));
  sharedStateTests(newPlace);
  orderApprovalTests(newPlace);
});
