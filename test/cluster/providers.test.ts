/**
 * Fleets on PostgreSQL as providers offer it: behind a pooler, in a given schema, with few
 * connections and other defaults.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { hasPgBouncer, startPgBouncer } from '../runtime/postgres/pgbouncer.ts';
import { relayTo } from '../runtime/postgres/relay.ts';
import { PASSWORD } from '../runtime/postgres/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Greet = defineContract('greet', Type.Object({ name: Type.String() }), {
  result: Type.String(),
});
const hello = fleet({
  name: 'hello',
  agents: [
    agent('greeter', { offers: [Greet] }, ({ name }, ctx) =>
      ctx.step('greet', () => `語 – ${name}`),
    ),
  ],
});
const NAMES = Array.from({ length: 24 }, (_, index) => `skein.${index}`);
const SESSION_STATE = `SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name'
  UNION ALL SELECT name FROM pg_prepared_statements`;

async function expectGreetings(...nodes) {
  const greetings = await Promise.all(
    NAMES.map((name, index) => nodes[index % nodes.length].call(Greet, { name })),
  );
  expect(greetings).toEqual(NAMES.map((name) => `語 – ${name}`));
}

async function connect(url, options = {}) {
  const database = await Database.open({ url, ...options });
  onTestFinished(() => database.close());
  return database;
}

const setIsolation = async (url, level) =>
  (await connect(url)).query(
    `ALTER DATABASE ${url.split('/').at(-1)} SET default_transaction_isolation = '${level}'`,
  );

describe.skipIf(!hasCluster || !hasPgBouncer)('with PgBouncer', () => {
  const servers = useCluster({ ownServers: true });

  it.for([
    ['session', 'read committed', 20],
    ['transaction', 'read committed', 3],
    ['transaction', 'serializable', 3],
  ])(
    'in %s mode and with %s as the default, two nodes leave no session state on pooled connections',
    async ([mode, level, size]) => {
      const cluster = await servers.create({ leaseMs: 20_000 });
      await setIsolation(cluster.store, level);
      const pooled = await startPgBouncer(servers.postgres, [
        `pool_mode = ${mode}`,
        `default_pool_size = ${size}`,
      ]);
      const store = `${pooled(cluster.store)}?skein_pool_size=6`;
      await expectGreetings(
        ...(await Promise.all([1, 2].map(() => cluster.open(hello, { store })))),
      );

      const other = await connect(store);
      expect(await other.query('SHOW transaction_isolation')).toEqual([
        { transaction_isolation: 'read committed' },
      ]);
      // Transactions that overlap occupy every server connection.
      const look = [
        '-XAt',
        '-c',
        'BEGIN',
        '-c',
        'DO $$ BEGIN PERFORM pg_sleep(0.3); END $$',
        '-c',
        SESSION_STATE,
        '-c',
        'END',
        '-q',
      ];
      const seen = await Promise.all(
        [1, 2, 3].map(() => servers.postgres.program('psql', pooled(cluster.store), ...look)),
      );
      expect(seen.map(({ stdout }) => stdout)).toEqual(['', '', '']);
    },
  );

  it('a wrong password is not mistaken for an outage', async () => {
    const url = (await startPgBouncer(servers.postgres, []))(
      servers.postgres.urlOf('postgres'),
    ).replace(PASSWORD, 'wrong');
    await expect(Database.open({ url })).rejects.toMatchObject({
      code: 'failed',
      message: expect.stringMatching(/refused the login/),
    });
  });

  it('a dropped connection to the pooler times out, but a slow statement does not', async () => {
    const url = (await startPgBouncer(servers.postgres, ['pool_mode = transaction']))(
      servers.postgres.urlOf('postgres'),
    );
    await expectDroppedToBeFound(url);
  });
});

/**
 * The query timeout is beyond the test's own, so only the check for dropped connections can end the
 * first statement.
 */
async function expectDroppedToBeFound(url) {
  const { port } = new URL(url);
  const relay = await relayTo(Number(port));
  const [behind, direct] = [
    await connect(url.replace(`:${port}/`, `:${relay.port}/`), { queryMs: 3_600_000 }),
    await connect(url),
  ];
  await Promise.all([1, 2, 3].map(() => behind.query('SELECT 1')));
  const slow = direct.query('SELECT 1 AS n FROM pg_sleep(3.5)');
  relay.forget();
  await expect(behind.query('SELECT 1')).rejects.toMatchObject({ code: 'busy' });
  expect(await slow).toEqual([{ n: 1 }]);
  expect(await behind.query('SELECT 2 AS n')).toEqual([{ n: 2 }]);
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS configured like managed services', () => {
  const servers = useCluster({ ownServers: true });

  it('three nodes start together although serializable is the default', async () => {
    const cluster = await servers.create({ leaseMs: 20_000 });
    await setIsolation(cluster.store, 'serializable');
    await expectGreetings(...(await Promise.all([1, 2, 3].map(() => cluster.open(hello)))));
  });

  it('two roles run fleets of one name, each in the only schema that it owns and with a pool of two', async () => {
    const cluster = await servers.create({ leaseMs: 20_000 });
    const admin = await connect(cluster.store);
    for (const [role, schema] of Object.entries({ red: 'Team-1', blue: 'user' })) {
      await admin.query(
        `CREATE ROLE ${role} LOGIN PASSWORD '${PASSWORD}'; CREATE SCHEMA "${schema}" AUTHORIZATION ${role}`,
      );
      const store = `${cluster.store.replace('//skein:', `//${role}:`)}?skein_schema=${schema}&skein_pool_size=2`;
      await expectGreetings(await cluster.open(hello, { store }));
      const completed = `SELECT count(*)::int FROM "${schema}".messages WHERE state = 'completed'`;
      expect(await admin.query(completed)).toEqual([{ count: NAMES.length }]);
      expect(
        (await admin.query('SELECT 1 FROM pg_stat_activity WHERE usename = $1', [role])).length,
      ).toBeLessThanOrEqual(3);
      expect((await cluster.link({ store })).fleet.name).toBe('hello');
    }
    expect(await admin.query("SELECT 1 FROM pg_namespace WHERE nspname = 'skein'")).toEqual([]);
  });

  it('a node waits at a connection limit, and then works with fewer connections than its pool', async () => {
    const cluster = await servers.create({ leaseMs: 20_000 });
    const admin = await connect(cluster.store);
    await admin.query(
      `CREATE ROLE few LOGIN PASSWORD '${PASSWORD}' CONNECTION LIMIT 0; CREATE SCHEMA skein AUTHORIZATION few`,
    );
    const opening = cluster.open(hello, { store: cluster.store.replace('//skein:', '//few:') });
    await until(() =>
      cluster.events.some(({ detail }) => /waiting up to .* is out of connections/.test(detail)),
    );
    await admin.query('ALTER ROLE few CONNECTION LIMIT 3');
    await expectGreetings(await opening);
  });

  it('a node refuses LATIN1, and works in SQL_ASCII', async () => {
    const cluster = await servers.create({ leaseMs: 20_000 });
    const admin = await connect(cluster.store);
    for (const name of ['latin1', 'sql_ascii']) {
      await admin.query(`CREATE DATABASE ${name} ENCODING '${name}' TEMPLATE template0`);
    }
    await expect(cluster.open(hello, { store: servers.postgres.urlOf('latin1') })).rejects.toThrow(
      /encoding LATIN1.*-E UTF8/,
    );
    await expectGreetings(
      await cluster.open(hello, { store: servers.postgres.urlOf('sql_ascii') }),
    );
  });

  it('a dropped connection times out, but a slow statement does not', () =>
    expectDroppedToBeFound(servers.postgres.urlOf('postgres')));
});
