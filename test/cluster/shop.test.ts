/**
 * `examples/shop` under faults of its server, its workers and its database. Only the application's
 * tables are read.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';
import { matrix } from '../seeds.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const inExample = (name) => fileURLToPath(new URL(`../../examples/shop/${name}`, import.meta.url));
const CHECKOUTS = 200;
const STOCK = 150;

async function startServer(store) {
  const env = { ...process.env, SKEIN_STORE: store, PORT: '0' };
  const child = spawn(process.execPath, ['--conditions=skein-source', inExample('server.ts')], {
    env,
  });
  const ended = once(child, 'close');
  const kill = () => (child.kill('SIGKILL'), ended);
  onTestFinished(kill);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  const throwIfCrashed = () => {
    if (child.exitCode !== null) throw new Error(`the server has crashed: ${output.slice(-3000)}`);
  };
  const [, port] = await until(() => (throwIfCrashed(), /listening on port (\d+)/.exec(output)));
  return { url: `http://127.0.0.1:${port}`, kill, throwIfCrashed };
}

async function createShop(store, stock) {
  const database = new pg.Pool({ connectionString: store, max: 2, application_name: 'test' }).on(
    'error',
    () => {},
  );
  onTestFinished(() => database.end());
  const rows = async (sql) => (await database.query(sql)).rows;
  await rows(readFileSync(inExample('schema.sql'), 'utf8'));
  await rows(`UPDATE stock SET count = ${stock}`);
  const count = async (where) => (await rows(`SELECT 1 FROM orders WHERE ${where}`)).length;

  async function expectExact(checkouts) {
    await until(async () => (await count("state IN ('new', 'reserved')")) === 0, {
      timeout: 180_000,
    });
    const paid = await rows("SELECT id FROM orders WHERE state = 'paid' ORDER BY id");
    expect(await count('true')).toBe(checkouts);
    expect(paid.length).toBeGreaterThan(stock - checkouts / 10);
    expect(await rows('SELECT order_id AS id FROM payments ORDER BY order_id')).toEqual(paid);
    expect(await rows('SELECT count FROM stock')).toEqual([{ count: stock - paid.length }]);
  }
  return { database, rows, count, expectExact };
}

/** Like a browser, it repeats the request until it is accepted. Every tenth card is declined. */
function placeOrder(n, currentServer) {
  const body = JSON.stringify({ item: 'kettle', card: n % 10 === 0 ? 'declined' : '4242' });
  const put = () =>
    fetch(`${currentServer().url}/orders/o${n}`, { method: 'PUT', body }).then(
      ({ status }) => status === 202,
    );
  return until(() => (currentServer().throwIfCrashed(), put().catch(() => false)));
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the shop example',
  { timeout: 600_000 },
  () => {
    const servers = useCluster({ ownServers: true });

    it.each(matrix([4, 20]))(
      'keeps stock, orders and payments exact through %i kills',
      async (kills) => {
        const cluster = await servers.create({ partitions: 2, leaseMs: 3000 });
        const { count, expectExact } = await createShop(cluster.store, STOCK);
        const startWorker = () =>
          cluster.up(inExample('fleet.ts'), { node: 'worker', env: { SKEIN_NATS: '' } });
        let worker = await startWorker();
        let server = await startServer(cluster.store);

        const order = (n) => placeOrder(n, () => server);
        const perRound = CHECKOUTS / kills;
        for (let round = 0; round < kills; round++) {
          const started = await count("state <> 'new'");
          const placed = Array.from({ length: perRound }, (_, index) =>
            order(round * perRound + index),
          );
          // Each process is killed as soon as it has done some of the round's work.
          if (round % 2 === 0) {
            await until(async () => (await count("state <> 'new'")) > started, { interval: 1 });
            await worker.kill('SIGKILL');
            worker = await startWorker();
          } else {
            await Promise.race(placed);
            await server.kill();
            server = await startServer(cluster.store);
          }
          await Promise.all(placed);
        }
        await expectExact(CHECKOUTS);
      },
    );

    it.skipIf(!hasPgBouncer)(
      'keeps them exact on three workers, under SERIALIZABLE and every fault, with PgBouncer',
      async () => {
        const poolSize = 20;
        const leaseMs = 6000;
        const cluster = await servers.create({ partitions: 6, leaseMs });
        const { database, rows, count, expectExact } = await createShop(cluster.store, 430);
        await rows(
          `ALTER DATABASE ${new URL(cluster.store).pathname.slice(1)} SET default_transaction_isolation = serializable`,
        );
        const settings = [
          'pool_mode = transaction',
          `default_pool_size = ${poolSize}`,
          'server_login_retry = 1',
        ];
        const store = (await startPgBouncer(servers.postgres, settings))(cluster.store);
        const startWorker = (node) =>
          cluster.up(inExample('fleet.ts'), { node, env: { SKEIN_STORE: store, SKEIN_NATS: '' } });
        const workers = await Promise.all(['a', 'b', 'c'].map(startWorker));
        let server = await startServer(store);
        await cluster.balanced(3);

        let connectionsMax = 0;
        const pooled = `SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'
      AND application_name <> 'test'`;
        const sample = async () =>
          (connectionsMax = Math.max(connectionsMax, (await rows(pooled)).length));
        const sampling = setInterval(() => void sample().catch(() => {}), 100);
        onTestFinished(() => clearInterval(sampling));

        const faults = {
          async kills() {
            await Promise.all([workers[0].kill('SIGKILL'), server.kill()]);
            [workers[0], server] = await Promise.all([startWorker('a'), startServer(store)]);
          },
          async pause() {
            await workers[1].kill('SIGSTOP');
            await cluster.balanced(2);
            await workers[1].kill('SIGCONT');
          },
          async lock() {
            const migration = await database.connect();
            await migration.query('BEGIN; LOCK stock');
            await sleep(2 * leaseMs);
            await migration.query('COMMIT');
            migration.release();
          },
          async restart() {
            await servers.postgres.program(
              'pg_ctl',
              'stop',
              '-m',
              'fast',
              '-D',
              servers.postgres.data,
            );
            await sleep(leaseMs);
            await servers.postgres.run();
          },
          async deploy() {
            for (const [index, old] of workers.entries()) {
              workers[index] = await startWorker(`new-${old.node}`);
              expect(await old.kill()).toBe(0);
            }
          },
        };

        let placed = 0;
        for (const fault of Object.values(faults)) {
          const started = await count("state <> 'new'");
          const first = Array.from({ length: 60 }, () => placeOrder(placed++, () => server));
          await until(async () => (await count("state <> 'new'")) > started, { interval: 5 });
          const later = Array.from({ length: 44 }, (_, index) => {
            const n = placed++;
            return sleep(index * 200).then(() => placeOrder(n, () => server));
          });
          await Promise.all([fault(), ...first, ...later]);
        }

        await expectExact(placed);
        expect(connectionsMax).toBeGreaterThan(0);
        expect(connectionsMax).toBeLessThanOrEqual(poolSize);
      },
    );
  },
);
