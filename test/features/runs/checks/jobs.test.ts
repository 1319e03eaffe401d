/** CI's jobs judge changes through the CLI, in the real sandbox. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { detectSandbox } from '../../../../src/runtime/embedded/supervisor/sandbox.ts';
import { skein } from '../process.ts';
import { repository } from '../repositories.ts';

const { mode } = await detectSandbox();
const TIMEOUT = { timeout: 120_000 };

const testFile = (name, condition) =>
  `import assert from 'node:assert'; import fs from 'node:fs'; import test from 'node:test';\ntest('${name}', async () => assert.ok(${condition}));\n`;
const job = (steps, more = {}) => ({
  ...more,
  steps: steps.map((step) => (typeof step === 'string' ? { run: step } : step)),
});

function project(name, jobs, files = {}) {
  return repository(name, {
    '.github/workflows/ci.yml': stringify({ on: 'pull_request', jobs }),
    'package.json': '{ "scripts": { "test": "node --test a.test.mjs" } }',
    'a.test.mjs': testFile('has no bad file', "!fs.existsSync('bad')"),
    ...files,
  });
}

/** Each task creates the file of its name. */
async function run(top, files, flags = []) {
  const tasks = files.flatMap((file) => ['-m', `${file} (id: ${file})`]);
  const agent = '--agent=sh:echo text > "$SKEIN_TASK"';
  const { code, document } = await skein(top, [
    'run',
    ...tasks,
    agent,
    '--max-attempts=1',
    '--evidence=off',
    ...flags,
  ]).ended;
  const ready = (document.tasks ?? [])
    .filter(({ state }) => state === 'landed')
    .map(({ id }) => id);
  return { code, document, ready };
}

describe.skipIf(mode !== 'full')('jobs in a sandbox (full)', TIMEOUT, () => {
  it('reject a change that fails any step, under its shell and variables', async () => {
    const steps = [
      'npm ci\nnpm test',
      { run: 'test ! -e piped | cat', shell: 'bash' },
      'test ! -e early\necho done',
      {
        run: 'if (fs.existsSync(process.env.NAME)) process.exit(1)',
        shell: 'node -e "eval(fs.readFileSync(process.argv[1], \'utf8\'))" {0}',
      },
    ];
    const top = project('steps', { ci: job(steps, { env: { NAME: 'named' } }) });
    expect((await run(top, ['bad', 'piped', 'early', 'named', 'good'])).ready).toEqual(['good']);
  });

  it('pass variables, files and running programs from one step to the next', async () => {
    const server = `node -e 'http.createServer((_, reply) => reply.end(String(fs.existsSync("bad")))).listen(4000, () => fs.writeFileSync("/tmp/up", ""))' &`;
    const steps = [
      {
        id: 'start',
        run: `${server}\necho "URL=http://localhost:4000" >> "$GITHUB_ENV"\necho "word=false" >> "$GITHUB_OUTPUT"`,
      },
      'until test -e /tmp/up; do sleep 0.1; done',
      'WORD=${{ steps.start.outputs.word }} npm test',
    ];
    const files = {
      'a.test.mjs': testFile(
        'answers',
        '(await (await fetch(process.env.URL)).text()) === process.env.WORD',
      ),
    };
    expect(
      (await run(project('shared', { ci: job(steps) }, files), ['bad', 'good'])).ready,
    ).toEqual(['good']);
  });

  it("do not see one another's files", async () => {
    const jobs = {
      fix: job(['rm -f bad; touch stray; mkdir dist; touch dist/a']),
      ci: job(['test ! -e stray -a ! -e dist', 'npm test']),
    };
    const { ready, document } = await run(project('apart', jobs, { '.gitignore': 'dist\n' }), [
      'bad',
      'good',
    ]);
    expect(ready).toEqual(['good']);
    expect(document.baseline.notes).toEqual([]);
  });

  it('continue without a step that cannot run, and name it in the verdict', async () => {
    const steps = [
      'npm test',
      'no-such-uploader report',
      { run: 'sleep 600', 'timeout-minutes': 0.01 },
      { uses: 'some/action@v1' },
      'test ! -e last',
    ];
    const { ready, document } = await run(project('upload', { ci: job(steps) }), ['last', 'good']);
    const task = document.tasks.find(({ id }) => id === 'good');
    expect(ready).toEqual(['good']);
    expect(task.evidence.jobsNotRun).toEqual(['ci: some/action (an action)']);
    expect(JSON.stringify(task.verdicts)).toContain('no-such-uploader: not found');
  });

  it('compare the suite after one with a known failure', async () => {
    const files = { 'old.test.mjs': testFile('fails', 'false') + "test('passes', () => {});" };
    const top = project('known', { ci: job(['node --test old.test.mjs\nnpm test']) }, files);
    expect((await run(top, ['bad', 'good'])).ready).toEqual(['good']);
  });

  it('continue if a few tests need the network, also after a step that does', async () => {
    const online = testFile(
      'downloads',
      "await (await import('node:dns/promises')).lookup('downloads.test')",
    );
    const files = { 'online.test.mjs': `${online}test('passes', () => {});` };
    const top = project('online', { ci: job(['node -e "process.exit(1)"', 'node --test']) }, files);
    expect((await run(top, ['bad', 'good'])).ready).toEqual(['good']);
  });

  const failing = {
    'a.test.mjs': testFile('needs something', 'false') + "test('passes', () => {});",
  };
  it.each([
    ['its runner is missing', job(['no-such-wrapper; npm test']), {}, 'no-such-wrapper'],
    [
      'they fail without a service',
      job(['npm test'], { services: { db: { image: 'mongo:7' } } }),
      failing,
      'mongo:7',
    ],
    [
      'they fail after an action',
      job([{ uses: 'some/seed@v1' }, 'npm test']),
      failing,
      'some/seed',
    ],
    [
      'they fail after a step that cannot run',
      job(['no-such-migrator', 'npm test']),
      failing,
      'no-such-migrator',
    ],
  ])('stop the run before any agent if %s', async (name, e2e, files, cause) => {
    const { code, document } = await run(project(name.replaceAll(' ', '-'), { e2e }, files), [
      'good',
    ]);
    const [problem] = document.baseline.unusable;
    expect(code).toBe(4);
    expect(document.tasks[0].attempts).toEqual([]);
    expect(problem.cause).toContain(cause);
    expect(problem.remedy).toContain('jobs: { e2e: false }');
  });

  it('run without the job that this line leaves out', async () => {
    const jobs = { unit: job(['npm test']), e2e: job(['no-such-wrapper; node --test']) };
    const { ready, document } = await run(
      project('left-out', jobs, { 'skein.yaml': 'jobs: { e2e: false }' }),
      ['good'],
    );
    expect(ready).toEqual(['good']);
    expect(document.tasks[0].evidence.jobsNotRun).toEqual(['e2e (left out in skein.yaml)']);
  });

  it('send an outdated lock file back to the agent', async () => {
    const files = {
      'package.json':
        '{ "workspaces": ["packages/*"], "scripts": { "test": "node --test a.test.mjs" } }',
      'package-lock.json': JSON.stringify({
        lockfileVersion: 3,
        packages: { '': { workspaces: ['packages/*'] } },
      }),
    };
    const top = project('lock', { ci: job(['npm ci', 'npm test']) }, files);
    const add = `mkdir -p packages/a; echo '{ "name": "a", "version": "1.0.0" }' > packages/a/package.json`;
    const agent = `--agent=sh:${add}; if echo {failure} | grep -q 'Missing: a@'; then npm install --package-lock-only --offline; fi`;
    const { document } = await skein(top, [
      'run',
      '-m',
      'Add a',
      agent,
      '--allow=dependency,lock-file,check-config',
    ]).ended;
    expect(document.tasks[0].attempts.map(({ outcome }) => outcome)).toEqual(['refused', 'landed']);
  });
});

it('without the sandbox, no step of CI runs', TIMEOUT, async () => {
  const { ready, document } = await run(
    project('bare', { ci: job(['test ! -e good', 'npm test']) }),
    ['good'],
    ['--no-sandbox'],
  );
  expect(ready).toEqual(['good']);
  expect(document.tasks[0].evidence.jobsNotRun).toEqual(['ci (needs the full sandbox)']);
});

describe.skipIf(mode !== 'full' || spawnSync('pnpm', ['-v']).status !== 0)('pnpm', TIMEOUT, () => {
  it('leaves the lock file as it was for the later steps', async () => {
    const lock = "# kept\nlockfileVersion: '9.0'\nimporters:\n  .: {}\n";
    const steps = ['pnpm install', 'grep -q kept pnpm-lock.yaml', 'npm test'];
    const top = project('pnpm', { ci: job(steps) }, { 'pnpm-lock.yaml': lock });

    const { document, ready } = await run(top, ['good']);

    expect(ready).toEqual(['good']);
    expect(document.tasks[0].verdicts.map(({ status }) => status)).toEqual([
      'green',
      'green',
      'green',
    ]);
  });
});
