/** `examples/shop` under kills of its server and its worker. Only the application's tables are read. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { matrix } from '../seeds.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const inExample = (name) => fileURLToPath(new URL(`../../examples/shop/${name}`, import.meta.url));
const CHECKOUTS = 200;
const STOCK = 150;

async function startServer(store) {
  const env = { ...process.env, SKEIN_STORE: store, PORT: '0' };
  const child = spawn(process.execPath, ['--conditions=skein-source', inExample('server.ts')], { env });
  const ended = once(child, 'close');
  const kill = () => (child.kill('SIGKILL'), ended);
  onTestFinished(kill);
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  const [, port] = await until(() => {
    if (child.exitCode !== null) throw new Error(output);
    return /listening on port (\d+)/.exec(output);
  });
  return { url: `http://127.0.0.1:${port}`, kill };
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the shop example', { timeout: 600_000 }, () => {
  const servers = useCluster();

  it.each(matrix([4, 20]))('keeps stock, orders and payments exact through %i kills', async (kills) => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 3000 });
    const database = new pg.Pool({ connectionString: cluster.store });
    onTestFinished(() => database.end());
    const rows = async (sql) => (await database.query(sql)).rows;
    await rows(readFileSync(inExample('schema.sql'), 'utf8'));
    const startWorker = () => cluster.up(inExample('fleet.ts'), { node: 'worker', env: { SKEIN_NATS: '' } });
    let worker = await startWorker();
    let server = await startServer(cluster.store);

    const order = (n) => {
      const body = JSON.stringify({ item: 'kettle', card: n % 10 === 0 ? 'declined' : '4242' });
      const put = () => fetch(`${server.url}/orders/o${n}`, { method: 'PUT', body }).then(({ status }) => status === 202);
      return until(() => put().catch(() => false));
    };
    const count = async (where) => (await rows(`SELECT 1 FROM orders WHERE ${where}`)).length;
    const perRound = CHECKOUTS / kills;
    for (let round = 0; round < kills; round++) {
      const started = await count("state <> 'new'");
      const placed = Array.from({ length: perRound }, (_, index) => order(round * perRound + index));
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
    await until(async () => (await count("state IN ('new', 'reserved')")) === 0);

    const paid = await rows("SELECT id FROM orders WHERE state = 'paid' ORDER BY id");
    expect(await count('true')).toBe(CHECKOUTS);
    expect(paid.length).toBeGreaterThan(STOCK - CHECKOUTS / 10);
    expect(await rows('SELECT order_id AS id FROM payments ORDER BY order_id')).toEqual(paid);
    expect(await rows('SELECT count FROM stock')).toEqual([{ count: STOCK - paid.length }]);
  });
});
