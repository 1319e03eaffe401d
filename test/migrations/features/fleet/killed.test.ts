import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../../features/fleet/places.ts';
import { until } from '../../../support/poll.ts';
import {
  expectLetterRetries,
  expectStatesContinue,
  openShop,
  readFixture,
  unpack,
} from './stored-shop.ts';

const COPIES = 3000;

/**
 * Opens the shop, and stalls the migration of idempotency keys after its first batch. No handler
 * gets past its first effect.
 */
const STALLED_OPEN = `
  import * as skein from '${new URL('../../../../src/entry/index.ts', import.meta.url).href}';
  import { KeyMigration } from '${new URL('../../../../src/migrations/core/host/numbered-keys.ts', import.meta.url).href}';
  import { defineShop } from '${new URL('shop.ts', import.meta.url).href}';

  const { step } = KeyMigration.prototype;
  KeyMigration.prototype.step = function (...args) {
    KeyMigration.prototype.step = () => false;
    return step.apply(this, args);
  };
  await defineShop(skein, { onEffect: () => new Promise(() => {}) }).definition.open({ home: process.argv[1] });`;

function query(path, sql) {
  const database = new DatabaseSync(path, { timeout: 30_000 });
  try {
    return Object.values(database.prepare(sql).get() ?? {})[0];
  } finally {
    database.close();
  }
}

it(
  'a migration that is killed halfway continues at the next start, and loses no key',
  { timeout: 120_000 },
  async ({ annotate }) => {
    await annotate('imports the source in a new process');
    const fixture = readFixture('0.1.0', 'embedded');
    const home = unpack(fixture);
    const [path] = globSync(join(home, 'hosts/*/store.db'));
    const unmigrated = () => query(path, `SELECT count(*) FROM record WHERE "table" = 'dedupe'`);
    // The fixture's keys fit into one batch, so add the keys `order 1` to `order 3000`.
    query(
      path,
      `WITH RECURSIVE copy(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM copy WHERE n < ${COPIES})
     INSERT INTO record SELECT realm, host, room, "table", key || n, version, replace(value, 'order done', 'order ' || n)
     FROM record, copy WHERE "table" = 'dedupe' AND value LIKE '%order done%'`,
    );
    const total = unmigrated();

    const args = ['--conditions=skein-source', '--input-type=module', '-e', STALLED_OPEN, home];
    const child = spawn(process.execPath, args, { stdio: 'inherit' });
    const exited = once(child, 'exit');
    onTestFinished(() => void child.kill('SIGKILL'));
    await until(() => child.exitCode !== null || unmigrated() < total, {
      what: 'the first batch is durable',
    });
    child.kill('SIGKILL');
    expect(await exited).toEqual([null, 'SIGKILL']);
    expect(unmigrated()).toBeGreaterThan(0);

    const shop = await openShop({ home });
    const repeats = Array.from({ length: COPIES }, (_, index) => `order ${index + 1}`);
    await Promise.all(
      repeats.map((key) => shop.app.send(shop.Order, { name: 'done', lane: 'done' }, key)),
    );
    await shop.app.settled();
    expect(await shop.shipped()).toEqual(['done', 'running', 'queued']);
    await expectLetterRetries(fixture, shop);
    await expectStatesContinue(shop);
    await shop.app.close();

    expect(unmigrated()).toBe(0);
    expect(await runCli(['verify', 'shop', '--home', home])).toMatchObject({ code: 0 });
  },
);
