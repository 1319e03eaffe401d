import { describe } from 'vitest';
import { clusterPlace } from '../features/fleet/places.ts';
import { verifySinceTests } from '../operations/ledger/verify-since.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, verify --since', () => {
  const servers = useCluster();

  verifySinceTests(async () => {
    const cluster = await servers.create({ partitions: 1 });
    const sql = async (statement) =>
      (await cluster.link()).database.query(
        statement.replaceAll(/\b(record|journal)\b/g, 'skein.$1'),
      );
    return { ...clusterPlace(cluster), sql };
  });
});
