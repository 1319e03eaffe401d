import { describe } from 'vitest';
import { clusterPlace } from '../features/fleet/places.ts';
import { ownFleetScenarios } from '../features/fleet/scenarios/own-fleet.ts';
import { sharedFleetScenarios } from '../features/fleet/scenarios/shared-fleet.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, application scenarios on a cluster',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    describe('sharing two nodes', () =>
      sharedFleetScenarios(async (definition) => {
        const cluster = await servers.create({ keep: true, leaseMs: 30_000, partitions: 2 });
        const nodes = await Promise.all([cluster.open(definition), cluster.open(definition)]);
        await cluster.balanced(2);
        return nodes;
      }));
    describe('with a separate cluster each', () =>
      ownFleetScenarios(async () => clusterPlace(await servers.create({ partitions: 2 }))));
  },
);
