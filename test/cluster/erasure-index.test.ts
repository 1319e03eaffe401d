import { describe } from 'vitest';
import { indexHistory, locatedHeads, postgresErasable } from '../../src/runtime/postgres/index.ts';
import { erasureIndexTests } from '../features/fleet/erasure-index.ts';
import { tablesWith } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, an erasure in a cluster',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();
    erasureIndexTests(async () => {
      // With a long lease, no node indexes the history in larger blocks meanwhile.
      const cluster = await servers.create({ partitions: 1, leaseMs: 120_000 });
      let link = null;
      const connect = async () => (await (link ??= cluster.link({ fleet: 'shop' }))).database;
      async function indexed() {
        const database = await connect();
        const [head] = await locatedHeads([database], 'shop', null);
        await indexHistory(database, head, { blockRows: 16 });
        return postgresErasable(database, {
          realm: head.realm,
          host: head.host,
          owner: 'shop',
          cipher: null,
        });
      }
      return {
        ...clusterPlace(cluster),
        holders: async (mark) => tablesWith(await connect(), mark),
        indexed,
        dropKeys: async () => (await connect()).query("UPDATE skein.history_block SET keys = '{}'"),
        writeOutline: async (json) =>
          (await connect()).query(`UPDATE skein.record SET value = $1 WHERE "table" = 'outline'`, [
            json,
          ]),
      };
    });
  },
);
