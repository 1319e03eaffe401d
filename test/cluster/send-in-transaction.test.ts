/**
 * `send` inside the application's transaction: what it runs there, and what becomes of a message
 * that the worker refuses.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, connectFleet, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Echo = defineContract('echo', Type.String());
const shop = () =>
  fleet({ name: 'shop', agents: [agent('echo', { offers: [Echo] }, (text) => text)] });
const SOON = { timeout: 20_000 };

async function connectClients(connectionString, count) {
  const clients = Array.from({ length: count }, () =>
    new pg.Client({ connectionString }).on('error', () => {}),
  );
  onTestFinished(() => Promise.all(clients.map((client) => client.end())));
  for (const client of clients) await client.connect();
  return clients;
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a send in a transaction',
  { timeout: 120_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const newCluster = () => servers.create({ partitions: 2, leaseMs: 60_000 });

    it('is one INSERT of strings, and makes no serializable transaction fail', async () => {
      const cluster = await newCluster();
      const app = await cluster.open(shop());
      const senders = [app, await connectFleet({ store: cluster.store, home: newHome() })];
      const clients = await connectClients(cluster.store, 8);
      const statements = [];
      const checkOut = async (client, index) => {
        const query = async (text, values) => (
          statements.push({ text, values }),
          { rows: (await client.query(text, values)).rows }
        );
        for (let n = 0; n < 25; n++) {
          await client.query('BEGIN ISOLATION LEVEL SERIALIZABLE');
          await senders[index % 2].send(Echo, 'order', {
            id: `${index}-${n}`,
            transaction: { query },
          });
          await client.query('COMMIT');
        }
      };
      await Promise.all(clients.map(checkOut));

      expect(statements.map(({ text }) => text.split(' ')[0])).toEqual(Array(200).fill('INSERT'));
      expect(
        new Set(statements.flatMap(({ values }) => values.map((value) => typeof value))),
      ).toEqual(new Set(['string']));
      await app.settled();
      expect((await app.status()).agents[0].done).toBe(200);
    });

    it("does not wait for a pooler's connections, which open transactions hold", async ({
      skip,
    }) => {
      skip(!hasPgBouncer, 'with PgBouncer');
      const cluster = await newCluster();
      const settings = ['pool_mode = transaction', 'default_pool_size = 3'];
      const store = (await startPgBouncer(servers.postgres, settings))(cluster.store);
      const app = await cluster.open(shop(), { store });
      const home = newHome();
      const senders = [
        app,
        await connectFleet({ store, home }),
        await connectFleet({ store, home, name: 'shop', queueWhenDown: true }),
      ];
      const clients = await connectClients(store, 3);
      for (const client of clients) await client.query('BEGIN ISOLATION LEVEL SERIALIZABLE');
      // The senders' last checks are then outdated, and the clients have disconnected.
      await sleep(1500);

      for (const [n, transaction] of clients.entries()) {
        await senders[n].send(Echo, `${n}`, { id: `id-${n}`, transaction });
      }
      for (const client of clients) await client.query('COMMIT');
      expect(await Promise.all([0, 1, 2].map((n) => app.result(`id-${n}`)))).toEqual([
        '0',
        '1',
        '2',
      ]);
    });

    it('is refused while the backlog is full, and leaves the transaction usable', async () => {
      const cluster = await newCluster();
      await (await cluster.open(shop())).close();
      const web = await connectFleet({
        store: cluster.store,
        home: newHome(),
        name: 'shop',
        queueWhenDown: true,
      });
      const [transaction] = await connectClients(cluster.store, 1);
      await transaction.query(
        "INSERT INTO skein.fleet_backlog (fleet, id_hash, state, body) SELECT 'shop', n, 'pending', '{}' FROM generate_series(1, 100000) n",
      );
      const send = () => web.send(Echo, '', { transaction }).catch((error) => error);
      await transaction.query('BEGIN');
      await expect.poll(send, SOON).toMatchObject({ code: 'overloaded' });
      await transaction.query('DELETE FROM skein.fleet_backlog; COMMIT');
      await expect.poll(send, SOON).toMatchObject({ queued: true });
    });

    it("is refused in a database with another fleet's tables", async () => {
      const [own, other] = [await newCluster(), await newCluster()];
      const app = await own.open(shop());
      await other.open(shop(), { nats: undefined });
      const [transaction] = await connectClients(other.store, 1);
      await expect(app.send(Echo, '', { transaction })).rejects.toThrow(
        'must be in the database of the fleet',
      );
    });

    it('makes dead letters of the rows that 0.7.0 set aside, and of a damaged one', async () => {
      const cluster = await newCluster();
      const first = await cluster.open(shop());
      await first.call(Echo, 'first', { id: 'reused' });
      await first.close();
      const [client] = await connectClients(cluster.store, 1);
      const rows = [
        ['conflict', JSON.stringify({ id: 'reused', type: Echo.type, data: 'second' })],
        ['refused', JSON.stringify({ id: 'invalid', type: Echo.type, data: 7 })],
        ['refused', JSON.stringify({ id: 'valid', type: Echo.type, data: 'now' })],
        ['pending', '{"id":'],
      ];
      const insert = `INSERT INTO skein.fleet_backlog (fleet, id_hash, state, error, body) VALUES ('shop', md5($2), $1, '"why"', $2)`;
      for (const row of rows) await client.query(insert, row);

      const app = await cluster.open(shop());
      await app.settled();
      expect((await app.deadLetters()).map(({ detail }) => detail).toSorted()).toEqual([
        expect.stringMatching(/"invalid" was refused/),
        expect.stringMatching(/"reused" was refused: .* but different data/),
        expect.stringMatching(/#\d+ is damaged/),
      ]);
      expect(await app.result('valid')).toBe('now');
      expect((await client.query('SELECT 1 FROM skein.fleet_backlog')).rows).toEqual([]);
    });

    it('keeps a refused row while a node of the previous release is up, and takes the rows behind it', async () => {
      const cluster = await newCluster();
      const app = await cluster.open(shop());
      const [transaction] = await connectClients(cluster.store, 1);
      await transaction.query(
        `INSERT INTO skein.cluster_node SELECT fleet, 'old', 'old', started_at, expires_at,
         ((info::jsonb - 'format') || '{"accepts": []}')::json FROM skein.cluster_node`,
      );
      const web = await connectFleet({
        store: cluster.store,
        home: cluster.homeOf('web'),
        name: 'shop',
        queueWhenDown: true,
      });
      await web.send(defineContract('unknown', Type.String()), '', { transaction });
      await web.send(Echo, 'behind', { id: 'behind', transaction });
      expect(await app.result('behind')).toBe('behind');
      await app.settled();
      expect(await app.deadLetters()).toEqual([]);

      await transaction.query("DELETE FROM skein.cluster_node WHERE name = 'old'");
      await expect.poll(() => app.deadLetters(), SOON).toHaveLength(1);
    });
  },
);
