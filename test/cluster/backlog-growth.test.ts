/**
 * What it costs to move many messages from the backlog into a cluster, counted in rows and
 * statements.
 */
import pg from 'pg';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { Intake } from '../../src/features/fleet/backlog/intake.ts';
import { Backlog } from '../../src/features/fleet/backlog/table.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Echo = defineContract('echo', Type.Number());
const shop = () => fleet({ name: 'shop', agents: [agent('echo', { offers: [Echo] }, (n) => n)] });

async function beginTransaction(connectionString) {
  const client = new pg.Client({ connectionString }).on('error', () => {});
  onTestFinished(() => client.end());
  await client.connect();
  await client.query('BEGIN');
  return client;
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a long backlog',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();

    it('is taken in order, with each row read a few times', async () => {
      const cluster = await servers.create({ partitions: 1 });
      await (await cluster.open(shop())).close();
      const client = await beginTransaction(cluster.store);
      await client.query(`INSERT INTO skein.fleet_backlog (fleet, id_hash, state, body)
      SELECT CASE WHEN n % 100 = 0 THEN 'other' ELSE 'shop' END, md5(n::text), 'pending', '{"data":' || n || '}'
      FROM generate_series(1, 20000) n`);
      const query = async (text, values) => (await client.query(text, values)).rows;
      const backlog = new Backlog(
        { table: 'skein.fleet_backlog', exists: () => true, query, open: (json) => json },
        'shop',
      );
      const taken = [];
      await new Intake({ backlog, send: ({ data }) => (taken.push(data), {}) }).takeAll();

      expect(taken).toEqual(
        Array.from({ length: 20_000 }, (_, i) => i + 1).filter((n) => n % 100 !== 0),
      );
      const [{ rows }] = await query(
        "SELECT (seq_tup_read + idx_tup_fetch)::int AS rows FROM pg_stat_xact_user_tables WHERE relname = 'fleet_backlog'",
      );
      expect(rows).toBeLessThan(5 * 20_000);
      expect(
        await query('SELECT fleet, count(*)::int FROM skein.fleet_backlog GROUP BY 1'),
      ).toEqual([{ fleet: 'other', count: 200 }]);
    });

    it('has the ids of its messages checked with few statements', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const app = await cluster.open(shop());
      const transaction = await beginTransaction(cluster.store);
      for (let n = 0; n < 500; n++) await app.send(Echo, n, { id: `id-${n}`, transaction });
      const statements = vi.spyOn(Database.prototype, 'query');
      onTestFinished(() => statements.mockRestore());
      await transaction.query('COMMIT');
      await app.settled();

      const reads = statements.mock.calls.filter(([text]) =>
        /SELECT key, version.*skein\.record/s.test(text),
      );
      expect(reads.length).toBeGreaterThan(0);
      expect(reads.length).toBeLessThan(500);
      expect(await Promise.all([0, 250, 499].map((n) => app.result(`id-${n}`)))).toEqual([
        0, 250, 499,
      ]);
    });
  },
);
