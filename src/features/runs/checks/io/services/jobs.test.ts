/**
 * Which services, variables and steps the checks get from CI's files. The servers are stand-ins
 * that only print a version.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { configuredService } from '../../../config/index.ts';
import { detectChecks } from '../detection/detect.ts';
import { omissionLines } from '../jobs/accounts.ts';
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
const POSTGRES = {
  image: 'postgres:99',
  env: { POSTGRES_USER: 'shop', POSTGRES_DB: 'shop_test' },
  ports: ['5433:5432'],
};
const NO_GRANTS = { read: [], files: [], services: [] };

function detect(files, config = {}, scripts = SCRIPTS) {
  const all = { 'package.json': JSON.stringify({ scripts }), ...files };
  return detectChecks(
    bin,
    { treeFiles: Object.keys(all), readFile: async (path) => all[path] ?? null },
    config,
    bin,
  );
}

function github(steps, more = {}, otherJobs = {}) {
  const job = { services: { db: POSTGRES }, env: { DATABASE_URL: URL }, ...more };
  const ci = {
    ...job,
    steps: steps.map((step) => (typeof step === 'string' ? { run: step } : step)),
  };
  return { '.github/workflows/ci.yml': stringify({ on: 'push', jobs: { ci, ...otherJobs } }) };
}

const named = ({ checks }, name) => checks.find((check) => check.name === name);
const stepsOf = (check) => check.job.before.map(({ command }) => command);

describe("a CI job's services", () => {
  it('reach its tests, with its user, database, port, variables and earlier steps', async () => {
    const found = await detect(
      github(['npm ci', 'sleep 5', 'oxlint .', 'npm run db:migrate', 'npm test']),
    );
    expect(named(found, 'npm test').job).toMatchObject({
      services: [{ kind: 'postgres', user: 'shop', database: 'shop_test', port: 5433 }],
      env: { DATABASE_URL: 'postgres://shop:shop@localhost:{port:db}/shop_test' },
      before: [{ command: 'sleep 5' }, { command: 'npm run db:migrate' }],
    });
    expect(named(found, 'npm run db:migrate').job.services).toHaveLength(1);
    expect(named(found, 'oxlint .').job.services).toHaveLength(1);
  });

  it('do not reach the tests of a job without services', async () => {
    const found = await detect(
      github(
        ['npm run db:migrate', 'npm run test:integration'],
        {},
        { unit: { steps: [{ run: 'npm test' }] } },
      ),
    );
    expect(named(found, 'npm test').job.services).toEqual([]);
    expect(stepsOf(named(found, 'npm run test:integration'))).toEqual(['npm run db:migrate']);
    expect(found.notes.join()).not.toContain('test:integration');
  });

  it('reach the steps of a job that only migrates', async () => {
    const found = await detect(github(['npm run db:migrate']));
    expect(named(found, 'npm run db:migrate').job.services).toHaveLength(1);
  });

  it('are found by a name, an expression or an exported variable', async () => {
    const env = {
      DB_HOST: 'db',
      DB_USER: 'db',
      DB_PORT: '${{ job.services.db.ports[5432] }}',
      OTHER: '${{ github.sha }}',
    };
    const steps = [
      'echo "CACHE=redis://cache/1" >> $GITHUB_ENV',
      'export DSN="host=$DB_HOST port=5432"\nnpm test',
    ];
    const services = {
      db: { image: 'postgres:${{ matrix.pg }}' },
      cache: { image: 'redis:99-alpine' },
    };
    const found = await detect(
      github(steps, { container: 'node', env, services, strategy: { matrix: { pg: [99, 100] } } }),
    );
    expect(found.checks.at(-1).job.env).toEqual({
      PGHOST: '127.0.0.1',
      PGPORT: '{port:db}',
      DB_HOST: '127.0.0.1',
      DB_USER: 'db',
      DB_PORT: '{port:db}',
      OTHER: 'HEAD',
      CACHE: 'redis://127.0.0.1:{port:cache}/1',
      DSN: 'host=127.0.0.1 port={port:db}',
    });
  });

  it("are read from GitLab's defaults and parents", async () => {
    const variables = {
      POSTGRES_USER: 'shop',
      DATABASE_URL: 'postgres://$POSTGRES_USER@postgres/shop',
    };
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
    const found = await detect(
      github(['npm test']),
      { sandbox: 'none' },
      { test: 'node migrate.mjs && node --test' },
    );
    expect(stepsOf(found.checks.at(-1))).toEqual(['node migrate.mjs']);
  });

  it('are compared with the installed version and extensions', async () => {
    const { notes } = await detect(
      github(['npm test'], { services: { db: { image: 'timescale/timescaledb:2.1-pg98' } } }),
    );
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

  it('is tried without it, and its tests know what they lack', async () => {
    const found = await detect(files);
    expect(named(found, 'npm test').job.services).toMatchObject([{ kind: 'postgres' }]);
    expect(named(found, 'npm test').job.lacks).toContain(
      'opensearch:2 (give the command that starts search',
    );
    expect(omissionLines(found.jobs)).toEqual([
      expect.stringMatching(/^ci: without the service opensearch:2/),
    ]);
  });

  it('runs once skein.yaml has a command of that name', async () => {
    const privateServices = [configuredService({ name: 'search', command: 'search -p {port}' })];
    const { job } = named(
      await detect(files, { access: { ...NO_GRANTS, privateServices } }),
      'npm test',
    );
    expect(job.services[1]).toMatchObject({ kind: 'command', port: 9200 });
  });
});

describe('a server that a step starts', () => {
  const withStep = (step) =>
    github([step, 'npm run db:migrate', 'npm test'], { services: undefined });
  const action = {
    uses: 'ikalnytskyi/action-setup-postgres@v8',
    with: { username: 'shop', database: 'shop_test', port: 5433 },
  };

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
      'docker run -d -p 5433:5432 \\\n  -e POSTGRES_USER=shop postgres:17\nsleep 5',
      { user: 'shop', port: 5433 },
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
      {
        uses: 'mirromutth/mysql-action@v1.1',
        with: { 'host port': 3800, 'mysql user': 'shop', 'mysql database': 'orders' },
      },
      { kind: 'mysql', port: 3800, user: 'shop', database: 'orders' },
    ],
  ])('has the settings of %j', async (step, service) => {
    expect(named(await detect(withStep(step)), 'npm test').job.services).toMatchObject([service]);
  });

  it.each([
    ["matrix.db == 'postgres'", ['postgres']],
    ["${{ matrix.db != 'Redis' }}", ['postgres']],
    ["matrix.db != 'postgres'", []],
    ["needs.a.outputs.other == 'x'", ['postgres']],
    ["runner.os == 'Linux'", ['postgres']],
  ])("is read for the matrix's first row, if its condition is %s", async (condition, kinds) => {
    const other = { uses: 'shogo82148/actions-setup-redis@v1', if: "matrix.db == 'redis'" };
    const job = {
      needs: 'a',
      services: undefined,
      strategy: { matrix: { db: ['postgres', 'redis'] } },
    };
    const found = await detect(github([{ ...action, if: condition }, other, 'npm test'], job));
    expect(named(found, 'npm test').job?.services.map(({ kind }) => kind) ?? []).toEqual(kinds);
  });

  it('is named with the remedy, if its action is unknown', async () => {
    const found = await detect(withStep({ uses: 'ankane/setup-postgres@v1' }));
    expect(named(found, 'npm test').job.lacks).toContain('list that under services:');
  });
});

describe("the user's settings", () => {
  const files = github(['oxlint .', 'npm run db:migrate', 'npm test']);

  it('keep an explicit list, whose checks get the services', async () => {
    const { checks } = await detect(files, { checks: ['node --test one', 'grep -q a b'] });
    expect(checks.map(({ job }) => job?.before.length)).toEqual([1, undefined]);
  });

  it("run none of CI's steps on a granted server", async () => {
    const { checks, jobs } = await detect(files, {
      access: { ...NO_GRANTS, services: ['localhost:5433'] },
    });
    expect(checks.map(({ name, job }) => [name, job?.before ?? []])).toEqual([['npm test', []]]);
    expect(jobs[0].leftOut).toBe('its steps would act on your own server on port 5433');
  });

  it('skip the whole job with an empty list of services', async () => {
    const { checks, jobs } = await detect(files, { access: { ...NO_GRANTS, privateServices: [] } });
    expect(checks).toEqual([expect.not.objectContaining({ job: expect.anything() })]);
    expect(jobs[0].leftOut).toContain('services: []');
  });

  it("give a listed check none of CI's steps without the full sandbox", async () => {
    const { checks } = await detect(files, { checks: ['node --test'], sandbox: 'network only' });
    expect(checks[0].job).toMatchObject({ services: [{ kind: 'postgres' }], before: [] });
  });

  it.each([
    ['without CI', {}, '{port:postgres}'],
    ["for CI's server", files, '{port:db}'],
  ])('name the variables of a known server %s', async (_, ci, port) => {
    const privateServices = [configuredService({ name: 'postgres', env: { DB_PORT: '{port}' } })];
    const { job } = named(
      await detect(ci, { access: { ...NO_GRANTS, privateServices } }),
      'npm test',
    );
    expect(job).toMatchObject({
      services: [{ kind: 'postgres' }],
      env: { DB_PORT: port, PGPORT: port },
    });
  });

  it('give services and their usual variables without CI', async () => {
    const privateServices = ['postgres', 'redis'].map(configuredService);
    const { job } = named(
      await detect({}, { access: { ...NO_GRANTS, privateServices } }),
      'npm test',
    );
    expect(job.env).toMatchObject({
      DATABASE_URL: expect.stringContaining('{port:postgres}/app'),
      REDIS_URL: 'redis://127.0.0.1:{port:redis}',
    });
  });
});

it("an agent gets none of CI's variables that would replace its own login", async () => {
  const found = await detect(
    github(['npm test'], {
      env: { DATABASE_URL: URL, ANTHROPIC_API_KEY: 'dummy', HTTPS_PROXY: 'x' },
    }),
  );
  expect(Object.keys(agentJob(found).env).toSorted()).toEqual(['DATABASE_URL', 'PGHOST', 'PGPORT']);
});

it.each([
  ['a variable has its port', { DATABASE_URL: URL }, '', true],
  ['only its host is known', { DB_HOST: 'localhost' }, '', false],
  ['the command states its port', { DATABASE_URL: URL }, 'jest --db localhost:5433', false],
])(
  'a service can move to another port only if the application learns of it: %s',
  async (_, env, command, wanted) => {
    const { job } = named(await detect(github(['npm test'], { env })), 'npm test');
    expect(isRedirected(job.services[0], job, command)).toBe(wanted);
  },
);

describe("a variable for the service's port", () => {
  const envWith = async (host, file, text) =>
    named(
      await detect({ ...github(['npm test'], { env: { [host]: 'localhost' } }), [file]: text }),
      'npm test',
    ).job.env;

  it.each([
    ['DATABASE__HOSTNAME', 'DATABASE__PORT', '.env.example'],
    ['DB_HOST', 'DB_PORT', 'site/settings.py'],
    ['POSTGRES_SERVER', 'POSTGRES_PORT', 'config/database.yml'],
  ])('is added beside %s as %s, which %s names', async (host, port, file) => {
    expect((await envWith(host, file, `${port}=5432`))[port]).toBe('{port:db}');
  });

  it.each([
    ['only a Compose file names it', 'DB', 'docker-compose.yml'],
    ["it is another server's", 'SMTP', '.env.example'],
  ])('is not added if %s', async (_, prefix, file) => {
    expect(await envWith(`${prefix}_HOST`, file, `${prefix}_PORT=1`)).not.toHaveProperty(
      `${prefix}_PORT`,
    );
  });
});
