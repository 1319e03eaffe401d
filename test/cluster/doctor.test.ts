/**
 * `skein doctor` of docs/reference/cluster-operations.md against real servers, with one fault at a
 * time.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Check } from 'typebox/value';
import { describe, expect, it, onTestFinished } from 'vitest';
import desk from '../../examples/cluster/fleet.ts';
import { agent, defineContract, fleet, openRuns, Type } from '../../src/entry/index.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { databaseFindings } from '../../src/surfaces/cli/cluster/doctor-database.ts';
import { main, processSurface } from '../../src/surfaces/cli/index.ts';
import { SCHEMAS } from '../../src/surfaces/shared/index.ts';
import { freePort, TOKEN } from '../runtime/nats/server.ts';
import { PASSWORD, PostgresServer } from '../runtime/postgres/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { hasOpenssl, issue } from './security/certificates.ts';

const DAY_MS = 86_400_000;
const SURFACE = processSurface(openRuns);

async function doctor(cluster, args, env = {}, now = Date.now) {
  let said = '';
  const stream = (write) => ({ write, isTTY: false, columns: 100, rows: 24, colors: 1 });
  const streams = { stdout: stream((text) => void (said += text)), stderr: stream(() => {}) };
  const code = await main(['doctor', ...args], {
    ...SURFACE,
    cwd: cluster.directory,
    env,
    now,
    ...streams,
  });
  return reportOf(code, said);
}

function reportOf(code, stdout) {
  const document = JSON.parse(stdout);
  expect(Check(SCHEMAS['doctor.v1.json'], document), stdout).toBe(true);
  for (const secret of [PASSWORD, TOKEN, 'not-the-secret']) expect(stdout).not.toContain(secret);
  const of = (wanted) =>
    Object.fromEntries(
      document.findings
        .filter(({ state }) => state === wanted)
        .map(({ about, what }) => [about, what]),
    );
  return { code, problems: of('missing'), warnings: of('less'), fine: of('fit') };
}

async function connect(url) {
  const database = await Database.open({ url });
  onTestFinished(() => database.close());
  return database;
}

async function nameStandbys(database, names) {
  await database.query(`ALTER SYSTEM SET synchronous_standby_names = '${names}'`);
  await database.query('SELECT pg_reload_conf()');
  await until(
    async () =>
      (await database.query('SHOW synchronous_standby_names'))[0].synchronous_standby_names ===
      names,
  );
}

const variables = ({ store, nats }) => ({ SKEIN_STORE: store, SKEIN_NATS: nats });
const preload = (cluster, source) => ({
  ...variables(cluster),
  NODE_OPTIONS: `--import=${pathToFileURL(cluster.write('preload.mjs', source)).href}`,
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, skein doctor', () => {
  const servers = useCluster({ ownServers: true });

  it('passes an empty database, warns of what could lose data, and creates nothing', async () => {
    const cluster = await servers.create();
    const { code, warnings, fine } = await doctor(cluster, [
      '--store',
      cluster.store,
      '--nats',
      cluster.nats,
    ]);
    expect(code).toBe(0);
    expect(Object.keys(fine)).toEqual(['postgres', 'nats', 'clock', 'commit', 'node']);
    expect(warnings).toEqual({
      durability: expect.stringContaining('fsync is off'),
      standby: expect.stringContaining('no synchronous standby'),
    });
    expect(
      await (
        await connect(cluster.store)
      ).query("SELECT 1 FROM pg_namespace WHERE nspname = 'skein'"),
    ).toEqual([]);
  });

  it.each([
    ['never changes, as on Neon', (name) => `ALTER DATABASE ${name} SET neon.timeline_id = 'a1'`],
    [
      'cannot be read, as on Aurora',
      (
        name,
      ) => `CREATE FUNCTION public.pg_current_wal_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS 'BEGIN RAISE ''refused''; END';
        ALTER DATABASE ${name} SET search_path = public, pg_catalog`,
    ],
  ])('warns of restores if the timeline %s', async (_, statement) => {
    const cluster = await servers.create();
    await (await connect(cluster.store)).query(statement(new URL(cluster.store).pathname.slice(1)));
    const { code, warnings } = await doctor(cluster, [], variables(cluster));
    expect(code).toBe(0);
    expect(warnings.restores).toContain('no usable timeline');
  });

  it('names wrong credentials for both servers at once', async () => {
    const cluster = await servers.create();
    const [store, nats] = [
      cluster.store.replace(PASSWORD, 'not-the-secret'),
      cluster.nats.replace(TOKEN, 'not-the-secret'),
    ];
    const { code, problems } = await doctor(cluster, [], variables({ store, nats }));
    expect(code).toBe(4);
    expect(problems).toEqual({
      postgres: expect.stringContaining('refused the login'),
      nats: expect.stringMatching(/login|credentials|authoriz/i),
    });
  });

  it('names a server that is down', async () => {
    const cluster = await servers.create();
    const address = `127.0.0.1:${await freePort()}`;
    const { problems } = await doctor(
      cluster,
      [],
      variables({ store: `postgres://skein@${address}/a`, nats: `nats://${address}` }),
    );
    expect(problems).toEqual({
      postgres: expect.stringContaining(`${address}/a cannot be reached`),
      nats: expect.stringMatching(new RegExp(`cannot connect.*${address}`)),
    });
  });

  it("needs no flags on a node, and names a duplicate of that node's name elsewhere", async () => {
    const cluster = await servers.create({ leaseMs: 60_000 });
    await cluster.open(desk, { node: 'a' });
    await cluster.balanced(1);
    const own = await doctor(cluster, ['--home', cluster.homeOf('a')], { SKEIN_NODE: 'a' });
    expect(own.problems).toEqual({});
    expect(own.fine).toMatchObject({ nodes: 'up in desk: a', 'node name': expect.any(String) });
    const other = await doctor(
      cluster,
      ['--node', 'a', '--home', cluster.homeOf('new')],
      variables(cluster),
    );
    expect(other.problems['node name']).toContain('a node named a is already up');
    const local = await doctor(cluster, ['--home', cluster.homeOf('a'), '--local']);
    expect(local.fine).not.toHaveProperty('postgres');
  });

  it('names a skewed clock', async () => {
    const cluster = await servers.create();
    const { code, stdout } = await cluster.skein(
      ['doctor'],
      preload(cluster, 'const { now } = Date; Date.now = () => now() + 6e5;'),
    );
    expect(reportOf(code, stdout).problems).toEqual({
      clock: expect.stringMatching(/clock is \d+ s ahead of PostgreSQL's/),
    });
  });

  it('names the packages to install', async () => {
    const cluster = await servers.create();
    const hide = `import { registerHooks } from 'node:module';
      registerHooks({ resolve: (name, context, next) => next(/^(pg$|@nats-io)/.test(name) ? 'not-installed' : name, context) });`;
    const { code, stdout } = await cluster.skein(['doctor'], preload(cluster, hide));
    expect(reportOf(code, stdout).problems).toEqual({
      postgres: expect.stringMatching(/npm install.* pg/),
      nats: expect.stringMatching(/npm install.* @nats-io\/transport-node/),
    });
  });

  it('names a wrong encoding, and each privilege that a node would miss', async () => {
    const cluster = await servers.create();
    const database = await connect(cluster.store);
    await database.query("CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0");
    const problemsOf = async (store) => (await doctor(cluster, ['--store', store])).problems;
    expect(await problemsOf(servers.postgres.urlOf('latin'))).toEqual({
      encoding: expect.stringContaining('encoding LATIN1'),
    });

    await database.query(`CREATE ROLE app LOGIN PASSWORD '${PASSWORD}'`);
    const app = cluster.store.replace('//skein:', '//app:');
    expect(await problemsOf(app)).toEqual({
      permissions: expect.stringContaining('needs CREATE on the database'),
    });
    await database.query('CREATE SCHEMA skein; GRANT USAGE ON SCHEMA skein TO app');
    expect(await problemsOf(app)).toEqual({
      permissions: expect.stringContaining('CREATE for new tables'),
    });
    await (await cluster.open(desk)).close();
    await database.query(
      'GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA skein TO app',
    );
    expect(await problemsOf(app)).toEqual({});
    await database.query(
      'REVOKE DELETE ON skein.record FROM app; REVOKE INSERT, UPDATE ON skein.control FROM app',
    );
    expect(await problemsOf(app)).toEqual({
      permissions:
        'the PostgreSQL user lacks INSERT, UPDATE on skein.control; DELETE on skein.record',
    });
    await expect(cluster.open(desk, { store: app })).rejects.toThrow(
      /permission denied for table record/,
    );
  });

  it('fails with synchronous_commit off, and for a user who cannot create the schema', async () => {
    const cluster = await servers.create();
    const database = await connect(cluster.store);
    await database.query(`CREATE ROLE guest LOGIN PASSWORD '${PASSWORD}'`);
    await database.query('ALTER ROLE guest SET synchronous_commit = off');
    const { problems } = await doctor(cluster, [
      '--store',
      cluster.store.replace('//skein:', '//guest:'),
    ]);
    expect(problems).toEqual({
      durability: expect.stringContaining('synchronous_commit is off'),
      permissions: expect.stringContaining('schema skein'),
    });
  });

  it('says that commits are blocked while the synchronous standby is away', async () => {
    const cluster = await servers.create();
    const database = await connect(cluster.store);
    await nameStandbys(database, 'ANY 1 (s1, s2)');
    // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
    const { problems } = await doctor(cluster, [], variables(cluster)).finally(() =>
      nameStandbys(database, ''),
    );
    expect(problems).toEqual({ standby: expect.stringContaining('commits are blocked') });
  });

  it(
    'warns a role without pg_monitor of each kind of asynchronous replication',
    { timeout: 240_000 },
    async () => {
      const postgres = await PostgresServer.start(['fsync = off']);
      onTestFinished(() => postgres.stop());
      const admin = await connect(postgres.urlOf('postgres'));
      await admin.query(`CREATE ROLE app LOGIN PASSWORD '${PASSWORD}'`);
      await admin.query('CREATE DATABASE shop OWNER app');
      const startStandby = async (name) => {
        const port = await postgres.startReplica(`cluster_name=${name}`);
        const streaming =
          "SELECT FROM pg_stat_replication WHERE application_name = $1 AND state = 'streaming'";
        await until(async () => (await admin.query(streaming, [name])).length > 0);
        return port;
      };
      const examine = (...standbys) => {
        const hosts = [...standbys, postgres.port].map((port) => `127.0.0.1:${port}`).join(',');
        return doctor(postgres, ['--store', `postgres://app:${PASSWORD}@${hosts}/shop`]);
      };

      const first = await startStandby('s1');
      expect(await examine()).toMatchObject({
        code: 0,
        warnings: { standby: expect.stringMatching(/asynchronous.*is empty/) },
      });
      expect((await examine(first)).warnings.standby).toMatch(/asynchronous.*is empty/);
      await nameStandbys(admin, 'misspelt');
      expect((await examine()).problems.standby).toContain('commits are blocked');
      await nameStandbys(admin, 'S1');
      expect((await examine(first)).fine.standby).toBe(
        'commits wait for a synchronous standby (S1)',
      );
      await startStandby('s2');
      expect((await examine()).warnings.standby).toMatch(/asynchronous.*omits s2$/);
      await admin.query('ALTER ROLE app SET synchronous_commit = local');
      expect((await examine()).warnings.standby).toMatch(
        /asynchronous.*synchronous_commit is local/,
      );
    },
  );

  it(
    'reports that a fleet restored from a dump cannot start until the list of erased users is applied',
    { timeout: 240_000 },
    async () => {
      const Say = defineContract('say', Type.Object({ from: Type.String() }), { user: 'from' });
      const shop = fleet({ name: 'shop', agents: [agent('clerk', { inputs: [Say] }, () => {})] });
      const original = await servers.create({ partitions: 1, leaseMs: 60_000 });
      await (await original.open(shop)).close();
      const cluster = await servers.create(original.settings);
      await servers.postgres.program('pg_dump', original.store, '-f', 'shop.sql');
      await servers.postgres.program('psql', cluster.store, '-1Xqf', 'shop.sql');
      const opening = cluster.open(shop);
      await until(() => cluster.events.some(({ change }) => change === 'waiting'));

      expect((await doctor(cluster, ['--store', cluster.store])).problems).toEqual({
        partitions: expect.stringMatching(
          /^the fleet shop waits for a list of erasures.*skein forget --apply/,
        ),
      });
      await cluster.skein(['forget', '--none'], variables(cluster));
      await opening;
      expect((await doctor(cluster, [], variables(cluster))).problems).toEqual({});
    },
  );

  it.each([
    [2, undefined, 'shop'],
    [3, { region: 'eu' }, 'the agents of shop with the placement region=eu'],
  ])(
    'warns when %i partitions leave a node idle with the placement %j',
    { timeout: 240_000 },
    async (partitions, placement, subject) => {
      const inputs = [defineContract('tick', Type.Object({}))];
      const shop = fleet({
        name: 'shop',
        agents: [agent('clerk', { inputs, placement }, () => {})],
      });
      const cluster = await servers.create({ partitions, leaseMs: 60_000 });
      const addNode = async (region) => {
        await cluster.open(shop, { labels: { region }, regionStores: { eu: 'main' } });
        return (await doctor(cluster, ['--store', cluster.store])).warnings.scaling;
      };
      expect(await addNode('eu')).toBeUndefined();
      expect(await addNode('eu')).toBeUndefined();
      if (placement !== undefined) expect(await addNode('us')).toBeUndefined();
      expect(await addNode('eu')).toBe(
        `3 nodes do at most the work of 2 for ${subject}, because the number of partitions is 2`,
      );
    },
  );

  it.skipIf(!hasOpenssl)(
    'names a certificate that has expired or soon will (needs openssl)',
    async () => {
      const cluster = await servers.create();
      const { tlsCa, tlsCert, tlsKey } = issue(join(cluster.directory, 'certs'), ['a'], {
        DAYS: '30',
      });
      const env = {
        ...variables(cluster),
        SKEIN_TLS_CA: tlsCa,
        SKEIN_TLS_CERT: tlsCert,
        SKEIN_TLS_KEY: tlsKey,
      };
      const after = async (days) =>
        (await doctor(cluster, [], env, () => Date.now() + days * DAY_MS)).warnings.certificate;
      expect(await after(20)).toBeUndefined();
      expect(await after(25)).toContain(`${tlsCert} expires soon`);
      const later = preload(
        cluster,
        `const { now } = Date; Date.now = () => now() + ${31 * DAY_MS};`,
      );
      const { code, stdout } = await cluster.skein(['doctor'], { ...env, ...later });
      expect(reportOf(code, stdout).problems).toEqual({
        certificate: expect.stringContaining(`${tlsCert} expired on`),
      });
    },
  );
});

it.each([
  ['on', 's1', ['S1'], 1, 'fit'],
  ['on', '*', ['walreceiver'], 2, 'fit'],
  ['on', 'any 1 ("db-2, ""east""","db-3")', ['db-2, "east"'], 2, 'fit'],
  ['remote_apply', 'ANY 2 (a, b, c)', ['a', 'c'], 1, 'fit'],
  ['remote_write', 'a,b', ['b'], 1, 'fit'],
  ['on', 'FIRST 2 (a, b)', ['a', 'c'], 1, 'missing'],
  ['on', '2 (a, b)', ['a'], 1, 'missing'],
  ['on', 's1', ['s1', 's2'], 1, 'less'],
  ['on', 's1', ['s1'], 3, 'less'],
  ['local', 's1', ['s1'], 1, 'less'],
  ['on', '', ['s1'], 1, 'less'],
])(
  'rates synchronous_commit %s with standby names %j, standbys %j and %i servers as %s',
  (commit, names, standbys, servers, state) => {
    const receivers = standbys.map((name) => ({ name, isStandby: true }));
    expect(databaseFindings({ commit, names, receivers, fsync: 'on' }, servers)).toMatchObject([
      { about: 'durability', state: 'fit' },
      { about: 'standby', state },
    ]);
  },
);
