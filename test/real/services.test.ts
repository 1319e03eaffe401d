/**
 * Checks and agents with their own real PostgreSQL, Redis and MariaDB, beside a server of the
 * developer's that counts its visitors.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { stringify } from 'yaml';
import { skein } from '../features/runs/process.ts';
import { repository } from '../features/runs/repositories.ts';

const has = (program) => spawnSync(program, ['--version']).status === 0;
const TIMEOUT = { timeout: 300_000 };

const SQL = 'psql -XAtq -v ON_ERROR_STOP=1 "$DATABASE_URL"';
const TEST = `import { execSync } from 'node:child_process';
import test from 'node:test';
test('has notes', () => void execSync(${JSON.stringify(`${SQL} -c 'select title from notes'`)}));\n`;

async function application(name, { hasUrl = true, steps } = {}) {
  const developer = {
    visits: 0,
    stop: () => once(server.close(), 'close'),
    start: () => once(server.listen(port, '127.0.0.1'), 'listening'),
  };
  const server = createServer((socket) =>
    socket.once('data', () => (developer.visits += 1) && socket.destroy()).on('error', () => {}),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());

  const { port } = server.address();
  const url = `postgres://shop:shop@localhost:${port}/shop_test`;
  const postgres = {
    image: 'postgres',
    env: { POSTGRES_USER: 'shop', POSTGRES_DB: 'shop_test' },
    ports: [`${port}:5432`],
  };
  const job = {
    services: { postgres },
    env: hasUrl ? { DATABASE_URL: url } : {},
    steps: [{ run: 'sh migrate.sh' }, { run: 'npm test' }],
  };
  const fixed = (text) => (hasUrl ? text : text.replaceAll('$DATABASE_URL', url));
  const top = repository(name, {
    '.github/workflows/ci.yml': stringify({ on: 'push', jobs: { test: steps ? { steps } : job } }),
    'compose.yml': stringify({
      services: { db: { image: 'postgres', environment: postgres.env, ports: postgres.ports } },
    }),
    'other.test.mjs': "import test from 'node:test'; test('passes', () => {});",
    'package.json': '{ "scripts": { "test": "node --test" } }',
    'migrate.sh': fixed(`cat migrations/*.sql | ${SQL}\n`),
    'migrations/1_notes.sql': 'create table notes (title text);\n',
    'notes.test.mjs': fixed(TEST),
  });
  return { top, developer };
}

describe.skipIf(!has('psql'))('with PostgreSQL', TIMEOUT, () => {
  it("only a valid migration is ready, and the developer's server is left alone", async () => {
    const { top, developer } = await application('migrations');
    const agent = `sh migrate.sh && ${SQL} -c 'drop table notes' && echo "alter table notes $SKEIN_TASK;" > "migrations/2_$SKEIN_TASK.sql"`;
    const tasks = ['-m', 'add body text (id: valid)', '-m', 'add colum color txet (id: invalid)'];
    const { document } = await skein(top, [
      'run',
      ...tasks,
      `--agent=sh:${agent}`,
      '--max-agents=2',
      '--max-attempts=1',
    ]).ended;

    expect(document.tasks.map(({ state }) => state)).toEqual(['landed', 'open']);
    expect(document.tasks[0].evidence.migrations).toMatchObject({
      total: 1,
      check: 'sh migrate.sh',
      database: 'PostgreSQL',
    });
    expect(developer.visits).toBe(0);
  });

  it('without a sandbox, listed checks and agents get a server on a free port', async () => {
    const { top, developer } = await application('free-port');
    const flags = [
      '--agent=sh:sh migrate.sh && touch file',
      '--check=sh migrate.sh',
      '--no-sandbox',
    ];
    const { code, out } = await skein(top, ['run', '-m', 'Add a file', ...flags]).ended;
    expect(code, out).toBe(0);
    expect(developer.visits).toBe(0);
  });

  it("an application with a fixed port never reaches the developer's server", async () => {
    const { top, developer } = await application('fixed-port', { hasUrl: false });
    const run = (...flags) =>
      skein(top, ['run', '-m', 'Add a file', '--agent=sh:sh migrate.sh && touch file', ...flags])
        .ended;
    expect((await run()).code).toBe(0);
    const refused = await run('--no-sandbox');
    expect(refused.code).toBe(4);
    expect(refused.out).toContain('could write to your own server');

    writeFileSync(join(top, 'change'), '');
    expect((await skein(top, ['check']).ended).code).toBe(0);
    expect((await skein(top, ['check', '--no-sandbox']).ended).out).toContain(
      'belongs to a server of this machine',
    );
    expect(developer.visits).toBe(0);
  });

  it.each([
    [
      'CI starts it',
      [{ run: 'docker compose up -d --wait db' }, { run: 'sh migrate.sh' }, { run: 'npm test' }],
    ],
    ['CI does without it', [{ run: 'node --test other.test.mjs' }]],
  ])("an agent migrates its own copy of Compose's database if %s", async (name, steps) => {
    const { top, developer } = await application(name.replaceAll(' ', '-'), {
      hasUrl: false,
      steps,
    });
    const { code, out } = await skein(top, [
      'run',
      '-m',
      'Add a file',
      '--agent=sh:sh migrate.sh && touch file',
    ]).ended;
    expect(code, out).toBe(0);
    expect(developer.visits).toBe(0);
  });

  it("without a sandbox, a developer's server that starts later stops the agent, and no resume starts it while that server runs", async () => {
    const { top, developer } = await application('late-server', { hasUrl: false });
    await developer.stop();
    const agent = 'test -f first && touch second || { touch first; sleep 611; sh migrate.sh; }';
    const run = skein(top, [
      'run',
      '-m',
      'Add files',
      `--agent=sh:${agent}`,
      '--max-attempts=1',
      '--evidence=off',
      '--check=sh migrate.sh',
      '--no-sandbox',
    ]);
    await vi.waitFor(() => expect(spawnSync('pgrep', ['-xf', 'sleep 611']).status).toBe(0), {
      timeout: 120_000,
      interval: 200,
    });
    await developer.start();
    expect(await run.ended).toMatchObject({
      code: 4,
      out: expect.stringContaining('could write to your own server'),
    });
    expect(await skein(top, ['resume', '1']).ended).toMatchObject({
      code: 4,
      out: expect.stringContaining('your own server'),
    });
    expect(developer.visits).toBe(0);

    await developer.stop();
    expect((await skein(top, ['resume', '1']).ended).code).toBe(0);
    expect(
      spawnSync('git', ['ls-tree', '--name-only', 'skein/1'], { cwd: top }).stdout.toString(),
    ).toMatch(/first[^]*second/);
  });

  it.each([[[]], [['--no-sandbox']]])(
    "an agent's server ends when Skein is killed %j",
    async (flags) => {
      const top = repository(`killed${flags.length}`, {
        'skein.yaml': 'services: [postgres]\nchecks: [grep -q services skein.yaml]\n',
      });
      const run = skein(top, ['run', '-m', 'Wait', '--agent=sh:sleep 600', ...flags]);
      const servers = () =>
        spawnSync('pgrep', ['-f', `postgres -D .*skein-services-${run.pid}-`], { encoding: 'utf8' })
          .stdout;
      await vi.waitFor(() => expect(servers()).not.toBe(''), { timeout: 120_000, interval: 200 });
      run.kill('SIGKILL');
      await vi.waitFor(() => expect(servers()).toBe(''), { timeout: 30_000, interval: 200 });
    },
  );
});

async function checkWith(name, services, command) {
  const top = repository(name, {
    'skein.yaml': stringify({ services, checks: [command] }),
    'echo.cjs': ECHO,
  });
  writeFileSync(join(top, 'change'), '');
  return skein(top, ['check']).ended;
}

const ECHO = `require('http').createServer((_, response) => response.end('hello')).listen(process.env.PORT);\n`;

it.skipIf(!has('redis-server'))('with Redis: a check gets an empty one', TIMEOUT, async () => {
  expect(
    await checkWith('redis', ['redis'], 'test "$(redis-cli -u "$REDIS_URL" incr visits)" = 1'),
  ).toMatchObject({ code: 0 });
});

it.skipIf(!has('mariadb'))('with MariaDB: a check gets an empty one', TIMEOUT, async () => {
  expect(
    await checkWith(
      'mysql',
      ['mysql'],
      `mariadb --no-defaults -u root app -e 'create table notes (id int)'`,
    ),
  ).toMatchObject({ code: 0 });
});

it("a user's own service starts by its command", TIMEOUT, async () => {
  const service = {
    name: 'echo',
    command: 'PORT={port} node echo.cjs',
    env: { ECHO_URL: 'http://localhost:{port}' },
  };
  const { code, out } = await checkWith('own', [service], `node -e 'fetch(process.env.ECHO_URL)'`);
  expect(code, out).toBe(0);
});

it('a service that does not start is reported with its output', TIMEOUT, async () => {
  const { out } = await checkWith(
    'broken',
    [{ name: 'queue', command: 'echo no licence for $PORT; exit 1' }],
    'node -e 0',
  );
  expect(out).toContain('queue did not start: no licence');
});
