/** `ctx.transaction` under strict isolation, and with nested transactions and roles. */
import { describe, expect, it } from 'vitest';
import { hasPostgres, usePostgres } from '../runtime/postgres/server.ts';
import { until } from '../support/poll.ts';
import { book, numbers, openShopOn, Sale, WAYS } from './transaction-shop.ts';

describe.skipIf(!hasPostgres)('with PostgreSQL, ctx.transaction', { timeout: 60_000 }, () => {
  const server = usePostgres(['fsync = off', 'deadlock_timeout = 100']);
  const openShop = (run, options) => openShopOn(server(), run, options);

  const serializable = ["default_transaction_isolation = 'serializable'"];

  it.for(WAYS)(
    'repeats serialization failures within one attempt, even if they are caught, %s',
    async (way, { skip }) => {
      let calls = 0;
      const take = async (client, n, { attempt }) => {
        calls += 1;
        await book(client, n);
        await client.query('UPDATE stock SET count = count - 1').catch(() => {});
        return attempt;
      };
      const shop = await openShop(take, {
        way,
        skip,
        settings: serializable,
        agentOptions: { maxAttempts: 1 },
      });
      expect(new Set(await Promise.all(numbers(100).map((n) => shop.app.call(Sale, n))))).toEqual(
        new Set([1]),
      );
      expect(calls).toBeGreaterThan(100);
      expect(await shop.values('SELECT count FROM stock')).toEqual([900]);
      expect(await shop.sales()).toEqual(numbers(100));
    },
  );

  it('repeats the victim of a deadlock within one attempt', async () => {
    let holders = 0;
    const lockBoth = async (client, n) => {
      await client.query('SELECT pg_advisory_xact_lock($1)', [n]);
      holders += 1;
      await until(() => holders >= 2);
      await client
        .query('SELECT pg_advisory_xact_lock($1)', [3 - n])
        .catch(() => Promise.reject(new Error('wrapped')));
      await book(client, n);
    };
    const shop = await openShop(lockBoth, { agentOptions: { maxAttempts: 1 } });
    await Promise.all([1, 2].map((n) => shop.app.call(Sale, n)));
    expect(holders).toBeGreaterThan(2);
    expect(await shop.sales()).toEqual([1, 2]);
  });

  it('does not repeat the function of an agent with atMostOnce', async () => {
    let calls = 0;
    const conflict = (client) => (
      (calls += 1),
      client.query('DO $$ BEGIN RAISE serialization_failure; END $$')
    );
    const shop = await openShop(conflict, { agentOptions: { atMostOnce: true } });
    await expect(shop.app.call(Sale, 1)).rejects.toThrow('serialization_failure');
    expect(calls).toBe(1);
  });

  it('takes no predicate locks of its own', async () => {
    const shop = await openShop((client, n) => book(client, n).then(() => {}), {
      settings: serializable,
    });
    // The server keeps the locks of finished transactions for as long as an overlapping one is
    // open.
    await (
      await shop.connect()
    ).query('BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT INTO stock VALUES (1)');
    await Promise.all(numbers(20).map((n) => shop.app.call(Sale, n)));
    expect(
      await shop.values("SELECT relation::regclass FROM pg_locks WHERE mode = 'SIReadLock'"),
    ).toEqual([]);
  });

  it('treats a connection that is lost inside the function as an outage', async () => {
    let calls = 0;
    const shop = await openShop(async (client, n) => {
      await book(client, n);
      if ((calls += 1) <= 6) await client.query('SELECT pg_terminate_backend(pg_backend_pid())');
    });
    await shop.app.call(Sale, 1);
    expect(await shop.sales()).toEqual([1]);
  });

  it('turns nested transactions into savepoints', async () => {
    const shop = await openShop(async (client) => {
      await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ');
      await book(client, 1);
      await client
        .query('BEGIN; INSERT INTO sales VALUES (2); SELECT 1 / 0; COMMIT')
        .catch(() => client.query('ROLLBACK'));
      await new Promise((resolve) => void client.query({ text: 'commit' }, resolve));
      await client.query('BEGIN READ ONLY; SELECT 1; COMMIT');
      client.release();
      await book(client, 3);
      return (await client.query('SHOW transaction_isolation')).rows[0].transaction_isolation;
    });
    expect(await shop.app.call(Sale, 0)).toBe('repeatable read');
    expect(await shop.sales()).toEqual([1, 3]);
  });

  it.each([
    [
      'fails after a nested commit',
      'BEGIN; INSERT INTO sales VALUES (1); COMMIT; SELECT 1 / 0',
      'transaction is aborted',
    ],
    [
      'commits without having begun',
      'INSERT INTO sales VALUES (1); COMMIT',
      'must not end the transaction itself',
    ],
    [
      'begins without committing',
      'BEGIN; INSERT INTO sales VALUES (1)',
      'a BEGIN without a COMMIT',
    ],
  ])('changes nothing if its function %s, and hides the error', async (_, text, error) => {
    const shop = await openShop((client) => client.query(text).then(null, () => {}), {
      agentOptions: { maxAttempts: 1 },
    });
    await expect(shop.app.call(Sale, 0)).rejects.toThrow(error);
    expect(await shop.sales()).toEqual([]);
  });

  it('refuses a query after its function has ended', async () => {
    let kept;
    const shop = await openShop((client) => void (kept = client));
    await shop.app.call(Sale, 0);
    await expect(book(kept, 1)).rejects.toThrow('after its function had ended');
  });

  it.each(['SET LOCAL ROLE', 'SET ROLE'])(
    'commits after %s, which lasts until the commit and no longer',
    async (set) => {
      const shop = await openShop((client, n) =>
        client.query(`${set} ${tenant}`).then(() => void book(client, n)),
      );
      const tenant = `tenant_${shop.admin.database}`;
      await shop.admin.query(`
      CREATE ROLE ${tenant}; CREATE TABLE audit (name text); GRANT INSERT ON sales, audit TO ${tenant};
      CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (current_user); RETURN NULL; END';
      CREATE CONSTRAINT TRIGGER noted AFTER INSERT ON sales INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()`);
      await shop.app.call(Sale, 1);
      expect(await shop.values('SELECT name FROM audit')).toEqual([tenant]);
      expect((await shop.pool.query('SELECT current_user')).rows).toEqual([
        { current_user: 'skein' },
      ]);
    },
  );
});
