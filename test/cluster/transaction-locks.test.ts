/**
 * `ctx.transaction` gives up its connections and locks: after an abort, at its time limit, and when
 * its process stops.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { newHome } from '../features/fleet/running-fleets.ts';
import { hasPostgres, usePostgres } from '../runtime/postgres/server.ts';
import { until } from '../support/poll.ts';
import { hasOpenssl } from './security/certificates.ts';
import { book, numbers, openShopOn, POOL_SIZE, Sale, WAYS } from './transaction-shop.ts';

describe.skipIf(!hasPostgres)('with PostgreSQL, ctx.transaction', { timeout: 60_000 }, () => {
  const server = usePostgres(['fsync = off']);
  const openShop = (run, options) => openShopOn(server(), run, options);

  async function expectCancellation(options) {
    const shop = await openShop((client, n) => book(client, n).then(() => {}), options);
    await (await shop.connect()).query('BEGIN; LOCK TABLE sales');
    const { id } = await shop.app.send(Sale, 1);
    await until(async () => (await shop.waiting()) === 1);
    const removed = [];
    shop.pool.on('remove', (client) => removed.push(client));

    await shop.app.cancel(id);
    await until(
      async () =>
        (await shop.backends("state <> 'idle'")) === 0 &&
        shop.pool.idleCount === shop.pool.totalCount,
    );
    expect(removed).toEqual([]);
  }

  it.for(WAYS)(
    'cancels the statement of a cancelled message, and keeps its connection, %s',
    (way, { skip }) => expectCancellation({ way, skip }),
  );

  it.skipIf(!hasOpenssl)('cancels a statement over TLS', async () => {
    const request =
      'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db -keyout server.key -out server.crt';
    execFileSync('openssl', request.split(' '), {
      cwd: server().data,
      stdio: 'pipe',
      ...server().user,
    });
    await server().program('psql', server().urlOf('postgres'), '-Xc', 'ALTER SYSTEM SET ssl = on');
    await server().kill();
    await server().run();
    await expectCancellation({ poolOptions: { ssl: { rejectUnauthorized: false } } });
  });

  it.for(WAYS)(
    'outlasts a table lock for longer than all its attempts, within its pool, %s',
    async (way, { skip }) => {
      const shop = await openShop((client, n) => book(client, n).then(() => {}), {
        way,
        skip,
        stepOptions: { timeoutMs: 1000 },
      });
      const migration = await shop.connect();
      await migration.query('BEGIN; LOCK TABLE sales');
      const results = Promise.all(numbers(6).map((n) => shop.app.call(Sale, n)));

      const counts = [];
      for (const endsAt = Date.now() + 8000; Date.now() < endsAt; await sleep(50)) {
        counts.push(await shop.backends());
      }
      await migration.query('COMMIT');
      await results;
      expect(Math.max(...counts)).toBe(POOL_SIZE);
      expect(await shop.sales()).toEqual(numbers(6));
    },
  );

  it("gives the server the step's time limit, and keeps the server's stricter limits", async () => {
    const read =
      "SELECT name, setting::int FROM pg_settings WHERE name ~ '^(lock|statement|idle_in_transaction_session)_timeout'";
    const limits = async (client) =>
      Object.fromEntries((await client.query({ text: read, rowMode: 'array' })).rows);
    const shop = await openShop(limits, {
      settings: ["lock_timeout = '2s'"],
      stepOptions: { timeoutMs: 60_000 },
    });
    const inside = await shop.app.call(Sale, 1);
    expect(inside).toMatchObject({
      lock_timeout: 2000,
      idle_in_transaction_session_timeout: 10_000,
    });
    expect(inside.statement_timeout).toSatisfy((ms) => ms > 0 && ms <= 60_000);
    expect(await limits(shop.pool)).toEqual({
      lock_timeout: 2000,
      statement_timeout: 0,
      idle_in_transaction_session_timeout: 0,
    });
  });

  /**
   * A worker in a process of its own, whose transaction takes the row of `stock` and then waits.
   */
  function startWorker(url) {
    const source = `
      import pg from 'pg';
      import { agent, defineContract, fleet, Type } from ${JSON.stringify(import.meta.resolve('../../src/entry/fleet.ts'))};
      const pool = new pg.Pool({ connectionString: process.argv[1], application_name: 'shop' });
      const Sale = defineContract('sale', Type.Integer());
      const take = (client) => client.query('UPDATE stock SET count = 0').then(() => new Promise(() => console.log('taken')));
      const seller = agent('seller', { offers: [Sale] }, (_, ctx) => ctx.transaction(pool, 'take', take));
      await (await fleet({ name: 'shop', agents: [seller] }).open({ home: process.argv[2] })).call(Sale, 1);`;
    const worker = spawn(process.execPath, ['--input-type=module', '-e', source, url, newHome()], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    onTestFinished(() => void worker.kill('SIGKILL'));
    return worker;
  }

  it('takes the locks from a frozen process, but not from a function that is only slow', async () => {
    const shop = await openShop(async (client, n, { attempt }) => {
      await book(client, n);
      await sleep(12_000);
      return attempt;
    });
    const slow = shop.app.call(Sale, 1);
    const worker = startWorker(shop.url);
    await once(worker.stdout, 'data');
    worker.kill('SIGSTOP');
    expect(await shop.values('UPDATE stock SET count = count - 1 RETURNING count')).toEqual([999]);
    expect(await slow).toBe(1);
  });

  it.runIf(process.platform === 'linux').for(WAYS)(
    'leaves no backend waiting for a killed process, %s',
    async (way, { skip }) => {
      const shop = await openShop(() => {}, { way, skip });
      await (await shop.connect()).query('BEGIN; LOCK TABLE stock');
      const worker = startWorker(shop.url);
      await until(async () => (await shop.waiting()) === 1);
      worker.kill('SIGKILL');
      await until(async () => (await shop.waiting()) === 0);
      expect(await shop.values('SELECT count(*)::int FROM skein_steps.transactions')).toEqual([0]);
    },
  );
});
