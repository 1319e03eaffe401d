import { describe } from 'vitest';
import { conformsAsDeployment } from '../operations/conformance.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a cluster as a deployment', () => {
  const servers = useCluster();

  conformsAsDeployment('postgres', async (definition) => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
    const app = await cluster.open(definition, { node: 'a' });
    return {
      app,
      cwd: cluster.directory,
      home: null,
      cluster: { store: cluster.store, nats: cluster.nats },
    };
  });
});
