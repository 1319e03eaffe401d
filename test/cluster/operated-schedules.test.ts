import { describe } from 'vitest';
import { postgresErasable } from '../../src/runtime/postgres/erasable.ts';
import { locatedHeads } from '../../src/runtime/postgres/index.ts';
import { operatedScheduleTests } from '../features/fleet/operated-schedules.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the schedules of a cluster',
  { timeout: 90_000 },
  () => {
    const servers = useCluster();
    operatedScheduleTests(async () => {
      const cluster = await servers.create({ partitions: 3, leaseMs: 10_000 });
      async function readJournal() {
        const { database } = await cluster.link();
        const parts = [];
        for (const { realm, host } of await locatedHeads([database], 'news', null)) {
          const store = await postgresErasable(database, {
            realm,
            host,
            owner: 'news',
            cipher: null,
          });
          for await (const rows of store.journal()) {
            parts.push(...rows.flatMap(({ inputs, writes }) => [inputs, writes]));
          }
        }
        return Buffer.concat(parts).toString();
      }
      return { ...clusterPlace(cluster), readJournal };
    });
  },
);
