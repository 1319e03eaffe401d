import { existsSync } from 'node:fs';
import pg from 'pg';
import { describe, onTestFinished } from 'vitest';
import { contextUserTests } from '../features/fleet/context-users.ts';
import { fileContents, tableContents } from '../features/fleet/erasure.ts';
import { clusterPlace } from '../features/fleet/places.ts';
import { userScopeTests } from '../features/fleet/user-scopes.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, end users', { timeout: 180_000 }, () => {
  const servers = useCluster();
  async function newPlace() {
    const cluster = await servers.create({ partitions: 2 });
    const pool = new pg.Pool({ connectionString: cluster.store }).on('error', () => {});
    onTestFinished(() => pool.end());
    const database = { query: async (text) => (await pool.query(text)).rows };
    const contents = async () => [
      ...['a', 'b'].flatMap((node) =>
        existsSync(cluster.homeOf(node)) ? [...fileContents(cluster.homeOf(node))] : [],
      ),
      ...(await tableContents(database)),
    ];
    return { ...clusterPlace(cluster), pool, contents, elsewhere: { node: 'b' } };
  }
  describe('in the methods of ctx', () => contextUserTests(newPlace));
  describe('in memories and tasks', () => userScopeTests(newPlace));
});
