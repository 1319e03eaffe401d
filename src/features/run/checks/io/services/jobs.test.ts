/** Which services, variables and steps the checks get from CI's files. The servers are stand-ins that only print a version. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { configuredService } from '../../../config/index.ts';
import { detectChecks } from '../detection/detect.ts';
import { agentJob } from './agent-job.ts';
import { isRedirected } from './jobs.ts';

const bin = temporaryDirectory('servers');
for (const name of ['postgres', 'mysqld', 'redis-server', 'npm', 'python', 'oxlint']) {
  writeFileSync(join(bin, name), '#!/bin/sh\necho "server 99.1"\n', { mode: 0o755 });
}

const SCRIPTS = {
  test: 'node --test',
  'db:migrate': 'node migrate.mjs',
  'test:integration': 'node --test db',
  ship: 'vercel --prod',
};
const URL = 'postgres://shop:shop@localhost:5433/shop_test';
const POSTGRES = { image: 'postgres:99', env: { POSTGRES_USER: 'shop', POSTGRES_DB: 'shop_test' }, ports: ['5433:5432'] };
const NO_GRANTS = { read: [], files: [], services: [] };

function detect(files, config = {}, scripts = SCRIPTS) {
  const all = { 'package.json': JSON.stringify({ scripts }), ...files };
  return detectChecks(bin, { treeFiles: Object.keys(all), readFile: async (path) => all[path] ?? null }, config, bin);
}

function github(steps, more = {}, otherJobs = {}) {
  const job = { services: { db: POSTGRES }, env: { DATABASE_URL: URL }, ...more };
  const ci = { ...job, steps: steps.map((step) => (typeof step === 'string' ? { run: step } : step)) };
  return { '.github/workflows/ci.yml': stringify({ on: 'push', jobs: { ci, ...otherJobs } }) };
}

const named = ({ checks }, name) => checks.find((check) => check.name === name);
const stepsOf = (check) => check.job.before.map(({ command }) => command);

describe("a CI job's services", () => {
  it('reach its tests, with its user, database, port, variables and earlier steps', async () => {
    const found = await detect(github(['npm ci', 'sleep 5', 'oxlint .', 'npm run db:migrate', 'npm test']));
    expect(named(found, 'npm test').job).toMatchObject({
      services: [{ kind: 'postgres', user: 'shop', database: 'shop_test', port: 5433 }],
      env: { DATABASE_URL: 'postgres://shop:shop@localhost:{port:db}/shop_test' },
      before: [{ command: 'npm run db:migrate' }],
    });
    expect(named(found, 'npm run db:migrate').job.services).toHaveLength(1);
    expect(named(found, 'oxlint .').job).toMatchObject({ services: [], env: { DATABASE_URL: expect.stringContaining(':1/') } });
  });

  it('do not reach the tests of a job without services', async () => {
    const found = await detect(
      github(['npm run db:migrate', 'npm run test:integration'], {}, { unit: { steps: [{ run: 'npm test' }] } }),
    );
    expect(named(found, 'npm test').job).toBeUndefined();
    expect(stepsOf(named(found, 'npm run test:integration'))).toEqual(['npm run db:migrate']);
    expect(found.notes.join()).not.toContain('test:integration');
  });

  it('make a check of a job that only migrates', async () => {
    const found = await detect(github(['psql -p 5433 -f schema.sql', 'npx prisma migrate deploy']));
    expect(named(found, 'prisma migrate deploy').job.before).toMatchObject([
      { command: 'psql -p {port:db} -f schema.sql', isRequired: true },
    ]);
  });

  it.each([
    ['deploys by its title', { name: 'Deploy the preview', run: 'node push.mjs' }],
    ['calls a script that deploys', 'npm run ship'],
    ['uses a secret', { run: 'node seed.mjs', env: { TOKEN: '${{ secrets.TOKEN }}' } }],
    ['downloads', 'curl -O https://example.invalid/dump.sql'],
    ['starts a server', 'node server.mjs &'],
  ])('never run a step that %s', async (_, step) => {
    const found = await detect(github([step, 'npm test']));
    expect(found.checks.map(({ name }) => name)).toEqual(['npm test']);
    expect(stepsOf(found.checks[0])).toEqual([]);
  });

  it('are found by a name, an expression or an exported variable', async () => {
    const env = { DB_HOST: 'db', DB_USER: 'db', DB_PORT: '${{ job.services.db.ports[5432] }}', OTHER: '${{ github.sha }}' };
    const steps = ['echo "CACHE=redis://cache/1" >> $GITHUB_ENV', 'export DSN="host=$DB_HOST port=5432"\nnpm test'];
    const services = { db: { image: 'postgres:${{ matrix.pg }}' }, cache: { image: 'redis:99-alpine' } };
    const found = await detect(github(steps, { container: 'node', env, services, strategy: { matrix: { pg: [99, 100] } } }));
    expect(named(found, 'npm test').job.env).toEqual({
      PGHOST: '127.0.0.1',
      PGPORT: '{port:db}',
      DB_HOST: '127.0.0.1',
      DB_USER: 'db',
      DB_PORT: '{port:db}',
      CACHE: 'redis://127.0.0.1:{port:cache}/1',
      DSN: 'host=127.0.0.1 port={port:db}',
    });
  });

  it("are read from GitLab's defaults and parents", async () => {
    const variables = { POSTGRES_USER: 'shop', DATABASE_URL: 'postgres://$POSTGRES_USER@postgres/shop' };
    const job = { extends: '.node', script: ['npm test'] };
    const ci = {
      default: { services: ['postgres:99'] },
      '.node': { variables, before_script: ['npm ci', 'npm run db:migrate'] },
      job,
    };
    expect(named(await detect({ '.gitlab-ci.yml': stringify(ci) }), 'npm test').job).toMatchObject({
      services: [{ user: 'shop', database: 'shop', port: 5432 }],
      env: { DATABASE_URL: 'postgres://shop@127.0.0.1:{port:postgres}/shop' },
      before: [{ command: 'npm run db:migrate' }],
    });
  });

  it('reach the later parts of a script with the migration before them', async () => {
    const found = await detect(github(['npm test']), {}, { test: 'node migrate.mjs && node --test' });
    expect(stepsOf(found.checks.at(-1))).toEqual(['node migrate.mjs']);
  });

  it('are compared with the installed version and extensions', async () => {
    const { notes } = await detect(github(['npm test'], { services: { db: { image: 'timescale/timescaledb:2.1-pg98' } } }));
    expect(notes.slice(0, 2)).toEqual([
      expect.stringContaining('checks get the installed PostgreSQL 99.1'),
      expect.stringContaining('extension timescaledb'),
    ]);
  });
});

describe('a job whose service is missing', () => {
  const files = github(['oxlint .', 'npm run db:migrate', 'npm test'], {
    services: { db: POSTGRES, search: { image: 'opensearch:2', ports: [9200] } },
  });

  it('is listed as not run, apart from its linter', async () => {
    const found = await detect(files);
    expect(found.checks.map(({ name, job }) => [name, job?.services ?? []])).toEqual([
      ['npm test', []],
      ['oxlint .', []],
    ]);
    expect(found.jobsNotRun).toEqual([expect.stringMatching(/^ci \(it needs opensearch:2: give the command/)]);
  });

  it('runs once skein.yaml has a command of that name', async () => {
    const privateServices = [configuredService({ name: 'search', command: 'search -p {port}' })];
    const { job } = named(await detect(files, { access: { ...NO_GRANTS, privateServices } }), 'npm test');
    expect(job.services[1]).toMatchObject({ kind: 'command', port: 9200 });
  });
});

describe('a server that a step starts', () => {
  const withStep = (step) => github([step, 'npm run db:migrate', 'npm test'], { services: undefined });
  const action = { uses: 'ikalnytskyi/action-setup-postgres@v8', with: { username: 'shop', database: 'shop_test', port: 5433 } };

  it('is a service of the job, if its action is known', async () => {
    const found = await detect(withStep(action));
    expect(named(found, 'npm test').job).toMatchObject({
      services: [{ kind: 'postgres', user: 'shop', database: 'shop_test', port: 5433 }],
      env: { DATABASE_URL: 'postgres://shop:shop@localhost:{port:postgres}/shop_test' },
      before: [{ command: 'npm run db:migrate' }],
    });
    expect(found.notes.join()).not.toContain('does not run');
  });

  it.each([
    [
      { uses: 'ikalnytskyi/action-setup-postgres@v8', with: { username: 'shop' } },
      { user: 'shop', database: 'postgres', port: 5432 },
    ],
    [
      { uses: 'Harmon758/postgresql-action@v1', with: { 'postgresql user': 'shop' } },
      { user: 'shop', database: 'shop' },
    ],
    [
      { uses: 'supercharge/redis-github-action@1.8.0', with: { 'redis-port': 7000 } },
      { kind: 'redis', port: 7000 },
    ],
    [
      { uses: 'shogo82148/actions-setup-redis@v1', with: { 'redis-port': 7001 } },
      { kind: 'redis', port: 7001 },
    ],
    [
      { uses: 'mirromutth/mysql-action@v1.1', with: { 'host port': 3800, 'mysql user': 'shop', 'mysql database': 'orders' } },
      { kind: 'mysql', port: 3800, user: 'shop', database: 'orders' },
    ],
  ])('has the settings of %j', async (step, service) => {
    expect(named(await detect(withStep(step)), 'npm test').job.services).toMatchObject([service]);
  });

  it.each([
    ["matrix.db == 'postgres'", ['postgres']],
    ["${{ matrix.db != 'Redis' }}", ['postgres']],
    ["matrix.db != 'postgres'", []],
    ["matrix.other == 'x'", ['postgres']],
    ["runner.os == 'Linux'", ['postgres']],
  ])("is read for the matrix's first row, if its condition is %s", async (condition, kinds) => {
    const other = { uses: 'shogo82148/actions-setup-redis@v1', if: "matrix.db == 'redis'" };
    const job = { services: undefined, strategy: { matrix: { db: ['postgres', 'redis'] } } };
    const found = await detect(github([{ ...action, if: condition }, other, 'npm test'], job));
    expect(named(found, 'npm test').job?.services.map(({ kind }) => kind) ?? []).toEqual(kinds);
  });

  it('is ignored with an empty list of services', async () => {
    const files = github([action, 'oxlint .', 'npm test'], { services: undefined });
    const { checks } = await detect(files, { access: { ...NO_GRANTS, privateServices: [] } });
    expect(checks.map(({ name, job }) => [name, job])).toEqual([
      ['npm test', undefined],
      ['oxlint .', undefined],
    ]);
  });

  it.each([
    { uses: 'ankane/setup-postgres@v1' },
    'sudo systemctl start postgresql.service',
    'sudo service postgresql start',
    'docker run -d -p 5432:5432 postgres:17',
  ])('is named with the remedy, if the step is %j', async (step) => {
    const note = `CI's job ci starts postgres in a step that Skein does not run: add "services: [postgres]" to skein.yaml`;
    expect((await detect(withStep(step))).notes).toContain(note);
    const access = { ...NO_GRANTS, privateServices: [configuredService('postgres')] };
    expect((await detect(withStep(step), { access })).notes).not.toContain(note);
  });
});

describe("the user's settings", () => {
  const files = github(['oxlint .', 'npm run db:migrate', 'npm test']);

  it('keep an explicit list, whose checks get the services', async () => {
    const { checks } = await detect(files, { checks: ['node --test one', 'grep -q a b'] });
    expect(checks.map(({ job }) => job?.before.length)).toEqual([1, undefined]);
  });

  it("run none of CI's steps on a granted server", async () => {
    const { checks } = await detect(files, { access: { ...NO_GRANTS, services: ['localhost:5433'] } });
    expect(checks.map(({ name, job }) => [name, job?.services ?? []])).toEqual([
      ['npm test', []],
      ['oxlint .', []],
    ]);
  });

  it('skip the whole job with an empty list of services', async () => {
    const { checks, notes } = await detect(files, { access: { ...NO_GRANTS, privateServices: [] } });
    expect(checks).toEqual([expect.not.objectContaining({ job: expect.anything() })]);
    expect(notes).toContain('not run (needs a service): oxlint .');
  });

  it.each([
    ['without CI', {}, '{port:postgres}'],
    ["for CI's server", files, '{port:db}'],
  ])('name the variables of a known server %s', async (_, ci, port) => {
    const privateServices = [configuredService({ name: 'postgres', env: { DB_PORT: '{port}' } })];
    const { job } = named(await detect(ci, { access: { ...NO_GRANTS, privateServices } }), 'npm test');
    expect(job).toMatchObject({ services: [{ kind: 'postgres' }], env: { DB_PORT: port, PGPORT: port } });
  });

  it('give services and their usual variables without CI', async () => {
    const privateServices = ['postgres', 'redis'].map(configuredService);
    const { job } = named(await detect({}, { access: { ...NO_GRANTS, privateServices } }), 'npm test');
    expect(job.env).toMatchObject({
      DATABASE_URL: expect.stringContaining('{port:postgres}/app'),
      REDIS_URL: 'redis://127.0.0.1:{port:redis}',
    });
  });
});

it("an agent gets none of CI's variables that would replace its own login", async () => {
  const found = await detect(github(['npm test'], { env: { DATABASE_URL: URL, ANTHROPIC_API_KEY: 'dummy', HTTPS_PROXY: 'x' } }));
  expect(Object.keys(agentJob(found).env).toSorted()).toEqual(['DATABASE_URL', 'PGHOST', 'PGPORT']);
});

it.each([
  ['a variable has its port', { DATABASE_URL: URL }, '', true],
  ['only its host is known', { DB_HOST: 'localhost' }, '', false],
  ['the command states its port', { DATABASE_URL: URL }, 'jest --db localhost:5433', false],
])('a service can move to another port only if the application learns of it: %s', async (_, env, command, wanted) => {
  const { job } = named(await detect(github(['npm test'], { env })), 'npm test');
  expect(isRedirected(job.services[0], job, command)).toBe(wanted);
});
