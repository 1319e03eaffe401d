import { describe } from 'vitest';
import { clientOperationTests } from '../features/fleet/client-operations.ts';
import { entityTests } from '../features/fleet/entities.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL, a fleet', { timeout: 60_000 }, () => {
  const servers = useCluster();
  const newPlace = async () =>
    clusterPlace(await servers.create({ partitions: 3, leaseMs: 10_000 }));
  entityTests(newPlace);
  describe('over NATS', () => clientOperationTests(newPlace));
  describe('through the database', () =>
    clientOperationTests(async () => {
      const place = await newPlace();
      return { ...place, connect: () => place.connect({ nats: undefined }) };
    }));
});
