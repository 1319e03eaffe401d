import { describe, it } from 'vitest';
import { checkIsolation } from '../features/fleet/user-model.ts';
import { scaled, SEED } from '../seeds.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a fleet in several partitions',
  { timeout: 600_000 },
  () => {
    const servers = useCluster();
    const newPlace = async () => {
      const cluster = await servers.create({ partitions: 3, leaseMs: 20_000 });
      return {
        async open(definition) {
          const node = await cluster.open(definition, { node: 'a' });
          await cluster.balanced(1);
          return node;
        },
      };
    };

    it('gives a user the same results whether or not other users exist', () =>
      checkIsolation(`${SEED}/cluster`, newPlace, scaled(1, 3)));
  },
);
