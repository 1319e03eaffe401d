import { describe } from 'vitest';
import { fleet } from '../../src/entry/index.ts';
import { testShardCoordination } from '../features/fleet/shards/coordination.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the shards of two nodes',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();

    testShardCoordination(async (options) => {
      const cluster = await servers.create({ leaseMs: 60_000, partitions: 4 });
      const open = () => cluster.open(fleet({ name: 'ops', ...options }));
      const nodes = [await open(), await open()];
      await cluster.balanced(2);

      const skein = async (...args) => {
        const bus = args[0] === 'shards' ? ['--nats', cluster.nats] : [];
        const { stdout, stderr } = await cluster.skein(
          [...args, '--store', cluster.store, ...bus],
          { SKEIN_OUTPUT: 'text' },
        );
        return stdout + stderr;
      };
      const restart = async () => {
        for (const node of nodes) await node.close();
        return open();
      };
      return { app: nodes[0], skein, restart };
    });
  },
);
