/**
 * A fleet inside an application: its messages in a cluster, its transactions, and PostgreSQL
 * without NATS.
 */
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  NonRetryableError,
  Type,
} from '../../src/entry/fleet.ts';
import { applicationTests } from '../features/fleet/in-application.ts';
import { clusterPlace, embeddedPlace } from '../features/fleet/places.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Order = defineContract('order', Type.Object({ user: Type.String() }), { user: 'user' });
const Echo = defineContract('echo', Type.String());
const echoFleet = (handled = []) =>
  fleet({
    name: 'shop',
    agents: [
      agent('echo', { offers: [Echo] }, async (text, ctx) => {
        await ctx.step('note', () => handled.push(text));
        return text === 'wait' ? ctx.waitForSignal('go') : text;
      }),
    ],
  });

async function stockIn(connectionString) {
  const pool = new pg.Pool({ connectionString }).on('error', () => {});
  onTestFinished(() => pool.end());
  await pool.query('CREATE TABLE stock AS SELECT 10 AS count');
  return {
    pool,
    take: async (client) =>
      (await client.query('UPDATE stock SET count = count - 1 RETURNING count')).rows[0].count,
    count: async () => (await pool.query('SELECT count FROM stock')).rows[0].count,
    rows: async () => (await pool.query('SELECT * FROM skein_steps.transactions')).rows,
  };
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a fleet inside an application',
  { timeout: 60_000 },
  () => {
    const servers = useCluster();
    const newCluster = () => servers.create({ partitions: 3, leaseMs: 10_000 });
    const newPlace = async () => clusterPlace(await newCluster());
    applicationTests(newPlace);

    describe.each([
      ['embedded', embeddedPlace],
      ['in a cluster', newPlace],
    ])('ctx.transaction, %s,', (_, place) => {
      const open = async (handler, options) => {
        const stock = await stockIn(await servers.postgres.createDatabase());
        const seller = agent('seller', { offers: [Order] }, (order, ctx) =>
          handler(stock, ctx, order),
        );
        const where = await place();
        const start = () => where.open(fleet({ name: 'shop', agents: [seller], ...options }));
        return { ...stock, start, app: await start() };
      };

      it('commits once although the first answer to COMMIT and the next lookup are lost', async () => {
        let faults = 2;
        const lose = (result) =>
          (faults -= 1) >= 0 ? Promise.reject(new Error('the connection ended')) : result;
        const unreliable = (pool) => ({
          query: (text, values) =>
            pool.query(text, values).then((result) => (faults === 1 ? lose(result) : result)),
          async connect() {
            const client = await pool.connect();
            const query = (text, values) =>
              client
                .query(text, values)
                .then((result) => (text === 'COMMIT' ? lose(result) : result));
            return { query, release: (isBroken) => client.release(isBroken) };
          },
        });
        const { app, count } = await open(({ pool, take }, ctx) =>
          ctx.transaction(unreliable(pool), 'take', take),
        );
        expect(await app.call(Order, { user: 'ann' })).toBe(9);
        expect(faults).toBe(0);
        expect(await count()).toBe(9);
      });

      it('lets only one of two overlapping attempts commit', async () => {
        const second = Promise.withResolvers();
        const attempts = [];
        const { app, count } = await open(({ pool, take }, ctx) => {
          const run = (client) => {
            const isFirst = attempts.length === 0;
            attempts.push(
              isFirst
                ? second.promise.then(() => take(client))
                : take(client).finally(second.resolve),
            );
            return attempts.at(-1);
          };
          return ctx.transaction(pool, 'take', run, { timeoutMs: 2000 });
        });
        // Attempts overlap in one process only if a person retries one that has not stopped.
        const { id } = await app.send(Order, { user: 'ann' });
        await expect(app.result(id)).rejects.toThrow('is unknown');
        await app.retry((await app.deadLetters())[0].key);

        expect(await app.result(id)).toBe(9);
        await Promise.allSettled(attempts);
        expect(attempts).toHaveLength(2);
        expect(await count()).toBe(9);
      });

      it.each([
        ['throws', () => Promise.reject(new NonRetryableError('sold out')), 'sold out'],
        ['returns what cannot be stored', () => () => {}, 'the result of the transaction'],
        [
          'ends the transaction',
          (client) => client.query('ROLLBACK').then(() => 1),
          'must not end the transaction itself',
        ],
      ])('changes nothing if its function %s', async (__, finish, error) => {
        const { app, count, rows } = await open(({ pool, take }, ctx) =>
          ctx.transaction(pool, 'take', (client) => take(client).then(() => finish(client))),
        );
        await expect(app.call(Order, { user: 'ann' })).rejects.toThrow(error);
        expect([await count(), await rows()]).toEqual([10, []]);
      });

      it("keeps no readable result, and deletes a user's rows with the user", async () => {
        const { app, rows } = await open(({ pool }, ctx, { user }) =>
          ctx.transaction(pool, 'greet', () => `hello ${user}`),
        );
        for (const user of ['ann', 'bo']) await app.call(Order, { user });
        expect((await rows()).map(({ result }) => result.includes('hello'))).toEqual([
          false,
          false,
        ]);
        await app.forgetUser('ann');
        expect(await rows()).toHaveLength(1);
      });

      it('reports the rows that an erasure cannot reach after a restart, and deletes them at the next call', async () => {
        const {
          app: first,
          start,
          rows,
        } = await open(({ pool, take }, ctx) => ctx.transaction(pool, 'take', take));
        for (const user of ['ann', 'ann', 'bo']) await first.call(Order, { user });
        await first.drain();

        const second = await start();
        expect((await second.forgetUser('cy')).unreached).toEqual([]);
        expect((await second.forgetUser('ann')).unreached).toEqual([
          expect.stringContaining('skein_steps.transactions'),
        ]);
        await second.call(Order, { user: 'ann' });
        expect(await rows()).toHaveLength(2);
        await second.drain();

        const third = await start();
        await third.call(Order, { user: 'bo' });
        expect(await rows()).toHaveLength(3);
        expect((await third.forgetUser('ann')).unreached).toEqual([]);
        expect(await rows()).toHaveLength(2);
      });

      it.each(['query', 'connect'])(
        'outlasts more failures of pool.%s than it has attempts, whatever the error is',
        async (method) => {
          let failures = 0;
          const closed = (pool) => ({
            query: (...query) => pool.query(...query),
            connect: () => pool.connect(),
            [method]: (...query) =>
              failures++ < 5
                ? Promise.reject(new Error('the proxy is busy'))
                : pool[method](...query),
          });
          let unreliable;
          const stock = await open(({ pool, take }, ctx) =>
            ctx.transaction((unreliable ??= closed(pool)), 'take', take),
          );
          expect(await stock.app.call(Order, { user: 'ann' })).toBe(9);
        },
      );

      it("stores the driver's result as data", async () => {
        const { app } = await open(async ({ pool }, ctx) => {
          const { rowCount, rows } = await ctx.transaction(pool, 'now', (client) =>
            client.query('SELECT now() AS at'),
          );
          return [rowCount, rows[0].at instanceof Date];
        });
        expect(await app.call(Order, { user: 'ann' })).toEqual([1, true]);
      });

      it('marks a row that a crash left unmarked when its handler returns', async () => {
        const stock = await open(({ pool, take }, ctx) =>
          ctx.transaction(pool, 'take', take).then(() => ctx.waitForSignal('go')),
        );
        const { id } = await stock.app.send(Order, { user: 'ann' });
        await until(async () => (await stock.app.describe(id)).state === 'waiting');
        await stock.app.drain();
        await stock.pool.query('UPDATE skein_steps.transactions SET stored_at = NULL');

        await (await stock.start()).signal(id, 'go');
        await until(async () => (await stock.rows())[0].stored_at !== null);
      });

      it('deletes its rows after the retention', async () => {
        const { app, rows } = await open(
          ({ pool, take }, ctx) => ctx.transaction(pool, 'take', take),
          {
            retention: { maxAgeMs: 1000 },
          },
        );
        await app.call(Order, { user: 'ann' });
        await until(async () => (await rows()).length === 0);
      });
    });

    it("erases a user's rows in the cluster's own database before any pool is used", async () => {
      const cluster = await newCluster();
      const place = clusterPlace(cluster);
      const { pool, take, rows } = await stockIn(cluster.store);
      const seller = agent('seller', { offers: [Order] }, (_, ctx) =>
        ctx.transaction(pool, 'take', take),
      );
      const first = await place.open(fleet({ name: 'shop', agents: [seller] }));
      await first.call(Order, { user: 'ann' });
      await first.drain();

      const second = await place.open(fleet({ name: 'shop', agents: [seller] }));
      expect((await second.forgetUser('ann')).unreached).toEqual([]);
      expect(await rows()).toEqual([]);
    });

    it("sends with the caller's transaction, from a node and from a client", async () => {
      const cluster = await newCluster();
      const place = clusterPlace(cluster);
      const handled = [];
      const app = await place.open(echoFleet(handled));
      const transaction = await (await stockIn(cluster.store)).pool.connect();
      const elsewhere = (await stockIn(await servers.postgres.createDatabase())).pool;
      const stranger = await elsewhere.connect();
      for (const [name, sender] of Object.entries({ node: app, client: await place.connect() })) {
        for (const end of ['ROLLBACK', 'COMMIT']) {
          await transaction.query('BEGIN');
          const id = `${name} ${end}`;
          expect(await sender.send(Echo, id, { id, transaction })).toEqual({ id, queued: true });
          await expect(sender.send(Echo, 'other', { id, transaction })).rejects.toMatchObject({
            code: 'idempotency-conflict',
          });
          await transaction.query(end);
        }
        expect(await sender.result(`${name} COMMIT`)).toBe(`${name} COMMIT`);
        await expect(sender.send(Echo, '', { transaction: stranger })).rejects.toThrow(
          'must be in the database of the fleet',
        );
        await expect(sender.send(Echo, '', { transaction: elsewhere })).rejects.toThrow(
          'pool.connect()',
        );
      }
      for (const client of [transaction, stranger]) client.release();
      await app.settled();
      expect(handled).toEqual(['node COMMIT', 'client COMMIT']);
    });

    it('serves a client through PostgreSQL alone, also while its node is replaced', async () => {
      const cluster = await newCluster();
      const handled = [];
      const first = await cluster.open(echoFleet(handled), { node: 'a', nats: undefined });
      const client = await connectFleet({ store: cluster.store, home: newHome() });
      const texts = [...Array.from({ length: 30 }, (_, i) => `text ${i}`), 'x'.repeat(3_000_000)];
      expect(await Promise.all(texts.map((text) => client.call(Echo, text)))).toEqual(texts);
      await client.send(Echo, 'wait', { id: 'waiting' });

      const second = await cluster.open(echoFleet(handled), { node: 'b', nats: undefined });
      const result = client.result('waiting');
      await first.drain();
      expect(await client.signal('waiting', 'go', 7)).toBe(true);
      expect(await result).toBe(7);
      expect(await second.call(Echo, 'last')).toBe('last');
      expect(handled).toHaveLength(texts.length + 2);
    });
  },
);
