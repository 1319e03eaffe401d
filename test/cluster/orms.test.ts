/**
 * `send` and the manual's recipes for `ctx.transaction`, with the real Drizzle, Knex and Prisma.
 * `.ci/tools.sh` installs them.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../src/entry/fleet.ts';
import { clusterPlace, embeddedPlace } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

const INSTALLED = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'skein-ci-orms');
const load = createRequire(join(INSTALLED, 'index.js'));
const Sale = defineContract('sale', Type.Integer());
const Note = defineContract('note', Type.String());

function drizzleOn(driver, client) {
  const { pgTable, integer } = load('drizzle-orm/pg-core');
  const { drizzle } = load(`drizzle-orm/${driver}`);
  const sales = pgTable('sales', { n: integer() });
  return {
    db: drizzle(client),
    transact: (db, run) => db.transaction(run),
    serializable: (db, run) => db.transaction(run, { isolationLevel: 'serializable' }),
    book: (db, n) => db.insert(sales).values({ n }),
    count: (db) => db.$count(sales),
    inStep: (stepClient, run) => run(drizzle(stepClient)),
  };
}

/**
 * Each has the application's own object, `db`, and the recipe `inStep`, which passes a like object
 * to `run`.
 */
const LIBRARIES = {
  Drizzle: (pool) => drizzleOn('node-postgres', pool),
  Knex(pool) {
    const knex = load('knex')({ client: 'pg', connection: pool.options.connectionString });
    onTestFinished(() => knex.destroy());
    return {
      db: knex,
      transact: (db, run) => db.transaction(run),
      book: (db, n) => db('sales').insert({ n }),
      count: async (db) => (await db('sales')).length,
      inStep: (client, run) => knex.transaction(run, { connection: client }),
    };
  },
  Prisma(pool) {
    const pg = load('pg');
    const { PrismaClient } = load('@prisma/client');
    const { PrismaPg } = load('@prisma/adapter-pg');
    function prismaOn(client) {
      const single = Object.assign(new pg.Pool(), {
        query: client.query,
        connect: async () => client,
      });
      return new PrismaClient({ adapter: new PrismaPg(single) });
    }
    return {
      db: new PrismaClient({ adapter: new PrismaPg(pool) }),
      transact: (db, run) => db.$transaction(run, { maxWait: 30_000, timeout: 30_000 }),
      serializable: (db, run) =>
        db.$transaction(run, { isolationLevel: 'Serializable', maxWait: 30_000, timeout: 30_000 }),
      book: (db, n) => db.sale.create({ data: { n } }),
      count: (db) => db.sale.count(),
      async inStep(client, run) {
        const prisma = prismaOn(client);
        try {
          return await run(prisma);
        } finally {
          await prisma.$disconnect();
        }
      },
    };
  },
};
const SENDERS = {
  ...LIBRARIES,
  'Drizzle on Postgres.js'(pool) {
    const sql = load('postgres')(pool.options.connectionString);
    onTestFinished(() => sql.end());
    return drizzleOn('postgres-js', sql);
  },
};

async function salesIn(connectionString) {
  const pool = new (load('pg').Pool)({ connectionString }).on('error', () => {});
  onTestFinished(() => pool.end());
  await pool.query('CREATE TABLE public.sales (n int PRIMARY KEY)');
  return {
    pool,
    sales: async () => (await pool.query('SELECT n FROM sales ORDER BY n')).rows.map(({ n }) => n),
  };
}

describe.skipIf(!hasCluster || !existsSync(join(INSTALLED, 'ready')))(
  'with Drizzle, Knex and Prisma',
  { timeout: 60_000 },
  () => {
    const servers = useCluster();

    it.each(Object.keys(SENDERS))(
      'send commits and rolls back with a transaction of %s',
      async (name) => {
        const cluster = await servers.create({ partitions: 1, leaseMs: 10_000 });
        const place = clusterPlace(cluster);
        const handled = [];
        const clerk = agent('clerk', { offers: [Note] }, (text) => (handled.push(text), text));
        const app = await place.open(fleet({ name: 'shop', agents: [clerk] }));
        const { pool, sales } = await salesIn(cluster.store);
        const { db, transact, book } = SENDERS[name](pool);
        const text = "is it $1? it's \\? :a";

        for (const [n, sender] of [app, await place.connect()].entries()) {
          const sell = (id, finish) =>
            transact(db, async (transaction) => {
              await book(transaction, n);
              expect(await sender.send(Note, text, { id, transaction })).toEqual({
                id,
                queued: true,
              });
              await finish();
            });
          await expect(
            sell(`lost ${n}`, () => Promise.reject(new Error('declined'))),
          ).rejects.toThrow('declined');
          await sell(`kept ${n}`, () => {});
          expect(await sender.result(`kept ${n}`)).toBe(text);
          await expect(sender.send(Note, text, { transaction: db })).rejects.toThrow(
            'the transaction that Drizzle, Knex or Prisma',
          );
        }
        const elsewhere = SENDERS[name](
          (await salesIn(await servers.postgres.createDatabase())).pool,
        ).db;
        const stray = transact(elsewhere, (transaction) => app.send(Note, text, { transaction }));
        await expect(stray).rejects.toThrow('must be in the database of the fleet');

        await app.settled();
        expect(handled).toEqual([text, text]);
        expect(await sales()).toEqual([0, 1]);
      },
    );

    describe.each(Object.keys(LIBRARIES))('ctx.transaction with %s', (name) => {
      async function openShop(run) {
        const { pool, sales } = await salesIn(await servers.postgres.createDatabase());
        const library = LIBRARIES[name](pool);
        const seller = agent('seller', { offers: [Sale], maxAttempts: 1 }, (n, ctx) =>
          ctx.transaction(pool, 'book', (client) => run(library, client, n)),
        );
        return {
          sales,
          app: await embeddedPlace().open(fleet({ name: 'shop', agents: [seller] })),
        };
      }

      it("commits the library's nested transactions only with the step", async () => {
        const { app, sales } = await openShop(async ({ inStep, transact, book }, client, n) => {
          await inStep(client, async (db) => {
            await book(db, n);
            await transact(db, (tx) => book(tx, n + 1));
            await transact(db, (tx) => book(tx, n + 2).then(() => book(tx, n))).catch(() => {});
          });
          if (n === 20) throw new NonRetryableError('sold out');
        });
        await app.call(Sale, 10);
        await expect(app.call(Sale, 20)).rejects.toThrow('sold out');
        expect(await sales()).toEqual([10, 11]);
      });

      it('repeats the serialization failures that the library wraps', async () => {
        const bothHaveRead = Promise.withResolvers();
        let reads = 0;
        const { app, sales } = await openShop(
          async ({ inStep, serializable, book, count }, client) => {
            const bookNext = async (db) => {
              const last = await count(db);
              if ((reads += 1) === 2) bothHaveRead.resolve();
              await bothHaveRead.promise;
              await book(db, last + 1);
            };
            if (serializable !== undefined) {
              return inStep(client, (db) => serializable(db, bookNext));
            }
            await client.query('SET TRANSACTION ISOLATION LEVEL SERIALIZABLE');
            return inStep(client, bookNext);
          },
        );
        await Promise.all([app.call(Sale, 1), app.call(Sale, 2)]);
        expect(reads).toBeGreaterThan(2);
        expect(await sales()).toEqual([1, 2]);
      });
    });
  },
);
