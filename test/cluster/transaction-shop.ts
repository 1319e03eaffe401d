/** A fleet whose agent runs one `ctx.transaction` for each sale, in a database of its own. */
import pg from 'pg';
import { onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { embeddedPlace } from '../features/fleet/places.ts';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';

export const Sale = defineContract('sale', Type.Integer());
export const POOL_SIZE = 4;
export const WAYS = ['directly', 'through PgBouncer'];
export const numbers = (length) => Array.from({ length }, (_, n) => n + 1);
export const book = (client, n) => client.query('INSERT INTO sales VALUES ($1)', [n]);

/**
 * `run` is the function of the transaction. The pool's connections are those that have the name
 * `shop`.
 */
export async function openShopOn(
  server,
  run,
  { way = 'directly', skip, settings = [], poolOptions, stepOptions, agentOptions } = {},
) {
  skip?.(way === 'through PgBouncer' && !hasPgBouncer, 'with PgBouncer');
  const direct = await server.createDatabase();
  const connect = async () => {
    const client = new pg.Client(direct).on('error', () => {});
    await client.connect();
    onTestFinished(() => client.end());
    return client;
  };
  const admin = await connect();
  await admin.query('CREATE TABLE sales (n int); CREATE TABLE stock AS SELECT 1000 AS count');
  for (const setting of settings) {
    await admin.query(`ALTER DATABASE ${admin.database} SET ${String(setting)}`);
  }

  const pooler = ['pool_mode = transaction', `default_pool_size = ${POOL_SIZE}`];
  const url = way === 'through PgBouncer' ? (await startPgBouncer(server, pooler))(direct) : direct;
  const pool = new pg.Pool({
    connectionString: url,
    max: POOL_SIZE,
    application_name: 'shop',
    ...poolOptions,
  }).on('error', () => {});
  onTestFinished(() => pool.end());
  const seller = agent('seller', { offers: [Sale], ...agentOptions }, (n, ctx) =>
    ctx.transaction(pool, 'book', (client, step) => run(client, n, step), stepOptions),
  );
  const app = await embeddedPlace().open(fleet({ name: 'shop', agents: [seller] }));

  const values = async (text) => (await admin.query({ text, rowMode: 'array' })).rows.flat();
  const backends = async (condition = 'true') =>
    (
      await values(
        `SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'shop' AND ${condition}`,
      )
    ).length;
  const waiting = () => backends("wait_event_type = 'Lock'");
  return {
    app,
    pool,
    url,
    connect,
    admin,
    values,
    backends,
    waiting,
    sales: () => values('SELECT n FROM sales ORDER BY n'),
  };
}
