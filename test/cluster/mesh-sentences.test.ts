import { describe } from 'vitest';
import { modelSentenceTests } from '../features/fleet/mesh/model-sentences.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS', { timeout: 180_000 }, () => {
  const servers = useCluster();
  modelSentenceTests(
    async () => clusterPlace(await servers.create({ partitions: 2, leaseMs: 60_000 })),
    '@a',
  );
});
