/** Migrations are tested as upgrades, on real PostgreSQL, MariaDB and SQLite. */
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { skein } from '../features/runs/process.ts';
import { git, repository } from '../features/runs/repositories.ts';

const has = (program) => spawnSync(program, ['--version']).status === 0;
const TIMEOUT = { timeout: 600_000 };
const PSQL = 'psql -XAtq -v ON_ERROR_STOP=1 "$DATABASE_URL" -c';
const NO_DEFAULT = 'alter table items add price int not null';
const WITH_DEFAULT = `${NO_DEFAULT} default 0`;

/**
 * Like Drizzle, the runner skips a migration that is ordered before the last one which it has
 * applied.
 */
const application = (client) => ({
  'sql.sh': `${client} "$1"\n`,
  'up.sh': `set -e
sh sql.sh 'create table if not exists applied (id int)'
last=$(sh sql.sh 'select coalesce(max(id), 0) from applied')
for file in migrations/*.up.sql; do
  id=$(basename "$file" .up.sql)
  [ "$id" -le "$last" ] || sh sql.sh "$(cat "$file"); insert into applied values ($id)"
done\n`,
  'seed.sh': `sh sql.sh "insert into items (title) values ('milk')"\n`,
  'migrations/2.up.sql': 'create table items (title text)',
  'migrations/meta/_journal.json': '[]',
  'package.json': '{ "scripts": { "test": "node --test" } }',
  'items.test.mjs': testOf('sh sql.sh "delete from items"'),
});

function testOf(command) {
  return `import { execSync } from 'node:child_process';\nimport test from 'node:test';\ntest('has items', () => void execSync(${JSON.stringify(command)}));\n`;
}

function project(name, steps, files = {}) {
  const job = {
    services: {
      db: { image: 'postgres', env: { POSTGRES_PASSWORD: 'secret' }, ports: ['5432:5432'] },
    },
    env: { DATABASE_URL: 'postgres://postgres:secret@localhost:5432/postgres' },
    steps: steps.map((run) => ({ run })),
  };
  const workflow = stringify({ on: 'push', jobs: { test: job } });
  return repository(name, { ...application(PSQL), '.github/workflows/ci.yml': workflow, ...files });
}

function write(top, files) {
  for (const [path, text] of Object.entries(files)) {
    if (text === null) rmSync(join(top, path));
    else writeFileSync(join(top, path), text);
  }
}

async function check(top, files) {
  git(top, 'reset', '--hard');
  git(top, 'clean', '-fd');
  write(top, files);
  return (await skein(top, ['check', '--evidence=off']).ended).document;
}

describe.skipIf(!has('psql'))('with PostgreSQL', TIMEOUT, () => {
  let shared;
  const seeded = () => (shared ??= project('seeded', ['sh up.sh', 'sh seed.sh', 'npm test']));

  it('a migration is rejected if it fails on rows that the tests later delete', async () => {
    const seed = `sh sql.sh "insert into items values ('milk', 1)"\n`;
    const { violations } = await check(seeded(), {
      'migrations/3.up.sql': NO_DEFAULT,
      'seed.sh': seed,
    });
    expect(violations).toEqual([
      { rule: 'upgrade-failed', detail: expect.stringContaining('sh up.sh') },
    ]);
    expect(violations[0].detail).toContain('contains null values');
  });

  it('a migration that an upgrade skips is rejected', async () => {
    const { violations } = await check(seeded(), { 'migrations/1.up.sql': 'create table tags ()' });
    expect(violations).toEqual([
      {
        rule: 'upgrade-failed',
        detail: expect.stringContaining('only a new database has postgres.public.tags'),
      },
    ]);
  });

  it('each file is reported as applied only if a step reads it', async () => {
    const { verdict, evidence } = await check(seeded(), {
      'migrations/3.up.sql': WITH_DEFAULT,
      'migrations/3.down.sql': 'alter table items drop price',
      'migrations/4.sql': 'create indx',
      'migrations/meta/_journal.json': '[3]',
    });
    expect(verdict).toBe('passed');
    expect(evidence.migrations).toEqual({
      paths: ['migrations/3.up.sql', 'migrations/4.sql'],
      total: 2,
      check: 'sh up.sh',
      database: 'PostgreSQL',
      applied: [
        {
          check: 'sh up.sh',
          database: 'PostgreSQL',
          paths: ['migrations/3.up.sql'],
          upgrade: 'passed',
        },
      ],
    });
  });

  it('a renamed migration of the base is held, although the upgrade fails', async () => {
    const report = await check(seeded(), {
      'migrations/2.up.sql': null,
      'migrations/3.up.sql': 'create table items (title text)',
    });
    expect(report.needsReview).toEqual([
      {
        kind: 'edited-migration',
        detail: expect.stringContaining('migrations/2.up.sql'),
      },
    ]);
    expect(report.evidence.migrations.applied).toMatchObject([{ upgrade: 'failed' }]);
  });

  it("the upgrade is untested if the base's own step cannot be repeated", async () => {
    const top = project('once', [`sh up.sh && sh sql.sh 'create table once ()'`]);
    const { evidence } = await check(top, { 'migrations/3.up.sql': WITH_DEFAULT });
    expect(evidence.migrations.applied).toMatchObject([
      { upgrade: 'untested', why: expect.stringContaining("base's own step") },
    ]);
  });

  it('the upgrade is untested if the step starts afresh', async () => {
    const top = project('afresh', [
      `sh sql.sh 'drop table if exists items, applied' && sh up.sh && sh seed.sh`,
    ]);
    const { evidence } = await check(top, { 'migrations/3.up.sql': WITH_DEFAULT });
    expect(evidence.migrations.applied).toMatchObject([
      { upgrade: 'untested', why: 'the job replaces the database' },
    ]);
  });

  it("the second of two tasks must upgrade the first one's database, and may renumber its migration", async () => {
    const top = project('parallel', ['sh up.sh', 'npm test']);
    const own = 'migrations/$id.up.sql';
    const agent = `id=$(node -p 'require(process.env.SKEIN_TASK_FILE).id'); if [ -e ${own} ]; then mv ${own} migrations/4.up.sql; else echo "create table t$id ()" > ${own}; fi`;
    const tasks = ['-m', 'Add a table (id: 3)', '-m', 'Add another (id: 03)'];
    const { document } = await skein(top, [
      'run',
      ...tasks,
      `--agent=sh:${agent}`,
      '--max-agents=2',
      '--evidence=off',
    ]).ended;
    expect(document.tasks.map(({ state }) => state)).toEqual(['landed', 'landed']);
    expect(git(top, 'ls-tree', '--name-only', 'skein/1:migrations')).toContain('4.up.sql');
  });

  it('a follow-up may rewrite its own migration, which cannot land behind a later one', async () => {
    const top = project('rounds', ['npm test'], { 'items.test.mjs': testOf('sh up.sh') });
    const agent = `if [ -e migrations/3.up.sql ]; then name=labels; else name=tags; fi; echo "create table $name ()" > migrations/3.up.sql`;
    await skein(top, [
      'run',
      '-m',
      'Add tags (id: tags)',
      `--agent=sh:${agent}`,
      '--max-attempts=1',
      '--evidence=off',
    ]).ended;
    const { out } = await skein(top, ['reply', 'tags', '-m', 'Call them labels']).ended;
    expect(git(top, 'show', 'skein/1:migrations/3.up.sql'), out).toContain('labels');

    write(top, { 'migrations/4.up.sql': WITH_DEFAULT });
    git(top, 'add', 'migrations');
    git(top, 'commit', '-m', 'Add prices');
    expect((await skein(top, ['land', '1']).ended).out).toContain(
      'only a new database has postgres.public.labels',
    );
  });
});

it.skipIf(!has('mariadb'))(
  'with MariaDB: a listed check is tested as an upgrade',
  TIMEOUT,
  async () => {
    const settings = { services: ['mysql'], checks: ['npm test'] };
    const files = {
      ...application('mariadb --no-defaults -u root -BN app -e'),
      'skein.yaml': stringify(settings),
    };
    const top = repository('mariadb', {
      ...files,
      'items.test.mjs': testOf('sh up.sh && sh seed.sh'),
    });
    const { violations } = await check(top, {
      'migrations/1.up.sql': 'create table tags (id int)',
    });
    expect(violations[0]).toEqual({
      rule: 'upgrade-failed',
      detail: expect.stringContaining('only a new database has app.tags'),
    });
  },
);

it.skipIf(!has('sqlite3'))(
  'with SQLite: a file that a check leaves is upgraded',
  TIMEOUT,
  async () => {
    const files = {
      'skein.yaml': stringify({ checks: ['sh up.sh', 'sh seed.sh'] }),
      '.gitignore': '*.db\n',
    };
    const top = repository('sqlite', { ...application('sqlite3 app.db'), ...files });
    const { violations } = await check(top, {
      'migrations/3.up.sql':
        "create unique index one on items (title); insert into items values ('milk')",
      'seed.sh': 'true',
    });
    expect(violations).toEqual([
      { rule: 'upgrade-failed', detail: expect.stringContaining('UNIQUE') },
    ]);
  },
);
