import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  baselineActivity,
  checkActivity,
  Checks,
  deferringBaseline,
} from '../../../../src/features/runs/checks/io/index.ts';
import { direct, type Exec } from '../../../../src/runtime/embedded/index.ts';
import type { work } from '../../../../src/features/runs/contracts/index.ts';
import { judge } from './judge.ts';
import { check, Repository } from './repository.ts';

async function repositoryOf(files: Record<string, string>): Promise<Repository> {
  const repository = await Repository.make(files);
  return repository;
}

function createActivities(
  repository: Repository,
  env: Record<string, string> = { PATH: process.env.PATH!, HOME: process.env.HOME! },
) {
  const options = {
    places: repository.places,
    checkout: repository.checkout,
    judge,
    failureText: () => 'what went wrong',
    env,
  };
  const checks = new Checks(options);
  return { checks, baseline: baselineActivity(checks), candidate: checkActivity(checks, options) };
}

async function verdictsOf(
  repository: Repository,
  result: { blob: work.BaselineResult['blob'] },
): Promise<work.CheckVerdict[]> {
  return JSON.parse(
    (await repository.io('').blobs.get(result.blob)).toString('utf8'),
  ) as work.CheckVerdict[];
}

const TESTS = `import test from 'node:test'; import assert from 'node:assert'; import { add } from './add.mjs';
test('adds', () => assert.equal(add(1, 2), 3)); test('is here', () => {});`;

describe('the baseline', () => {
  it('runs every check in fresh clones, names tests and leaves nothing behind', async () => {
    const repository = await repositoryOf({
      'add.mjs': 'export const add = (a, b) => a + b;',
      'a.test.mjs': TESTS,
    });
    const { baseline } = createActivities(repository);
    const checks = [
      check('node --test'),
      check('echo "src/a.js:1:2: bad"; exit 1', { kind: 'findings' }),
      check('no-such-tool .'),
    ];
    const result = await baseline(
      repository.baseline(repository.tree(), checks),
      repository.io('b'),
    );
    const [tests, findings, missing] = await verdictsOf(repository, result);
    expect(tests).toMatchObject({
      status: 'green',
      tests: { adds: 'pass', 'is here': 'pass' },
      counts: { passed: 2, failed: 0 },
    });
    expect(findings).toMatchObject({ status: 'red', findings: ['src/a.js: bad'] });
    expect(missing).toMatchObject({ status: 'unavailable' });
    expect(missing!.cause).toMatch(/^no-such-tool: not found/);
    expect(result).toMatchObject({ unstable: [], serial: false });
    expect(repository.checkouts).toBe(1);
    expect(await readdir(join(repository.places.workspaces('1'), 'checks'))).toEqual([]);
  });

  it('answers from the cache for an unchanged tree, without a clone', async () => {
    const repository = await repositoryOf({
      'add.mjs': 'export const add = (a, b) => a + b;',
      'a.test.mjs': TESTS,
    });
    const payload = repository.baseline(repository.tree(), [check('node --test')]);
    await createActivities(repository).baseline(payload, repository.io('b'));
    const again = await createActivities(repository).baseline(payload, repository.io('c'));
    expect(repository.checkouts).toBe(1);
    expect(again.verdicts).toMatchObject([{ status: 'green', cached: true, passed: 2 }]);
  });

  it.skipIf(process.platform !== 'linux')(
    'is deferred only while the latest one has shown that the checks work (needs Linux)',
    async () => {
      const repository = await repositoryOf({ 'check.sh': 'true' });
      const { checks, baseline } = createActivities(repository);
      const isDeferred = async (script: string, mayDefer?: true) => {
        await repository.write({ 'check.sh': script });
        const payload = {
          ...repository.baseline(repository.tree(), [check('sh check.sh')]),
          sandbox: 'full',
          mayDefer,
        };
        return (
          (await deferringBaseline(() => checks, baseline)(payload, repository.io('b')))
            .isDeferred === true
        );
      };
      expect(await isDeferred('echo 1', true)).toBe(false);
      expect(await isDeferred('echo 2', true)).toBe(true);
      expect(await isDeferred('no-such-tool')).toBe(false);
      expect(await isDeferred('echo 3', true)).toBe(false);
    },
  );

  it('treats a corrupt cache file as a miss', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const payload = repository.baseline(repository.tree(), [check('true', { kind: 'build' })]);
    await createActivities(repository).baseline(payload, repository.io('b'));
    for (const name of await readdir(repository.places.verdicts)) {
      const file = join(repository.places.verdicts, name);
      await writeFile(file, (await readFile(file, 'utf8')).replace('green', 'wrong'));
    }
    const again = await createActivities(repository).baseline(payload, repository.io('c'));
    expect(again.verdicts).toMatchObject([{ status: 'green', cached: false }]);
    expect(repository.checkouts).toBe(2);
  });

  it('does not cache a check that hangs or cannot run', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const payload = repository.baseline(repository.tree(), [
      check('echo Watching for file changes; exec sleep 30', { timeout: 300 }),
      check('./nothing'),
    ]);
    const result = await createActivities(repository).baseline(payload, repository.io('b'));
    expect(result.verdicts.map((verdict) => verdict.status)).toEqual(['timed-out', 'unavailable']);
    expect(result.verdicts[0]!.cause).toMatch(/it watches for changes: name a command that exits/);
    expect(await readdir(repository.places.verdicts).catch(() => [])).toEqual([]);
  });

  it('reuses no failure, not even one that is in the cache already', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const payload = repository.baseline(repository.tree(), [
      check(`test -e '${join(repository.home, 'calm')}'`),
    ]);
    const { baseline } = createActivities(repository);
    const red = await baseline(payload, repository.io('b'));
    await writeFile(join(repository.home, 'calm'), '');
    const later = await baseline({ ...payload, run: '2' }, repository.io('c'));
    expect([...red.verdicts, ...later.verdicts]).toMatchObject([
      { status: 'red' },
      { status: 'green', cached: false },
    ]);
  });

  it('takes a check as passing if it fails only in its first run', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const cold = check(`! mkdir '${join(repository.home, 'warm')}'`, { name: 'cold' });
    const result = await createActivities(repository).baseline(
      repository.baseline(repository.tree(), [cold]),
      repository.io('b'),
    );
    expect(result).toMatchObject({ unstable: [], verdicts: [{ status: 'green' }] });
  });

  it('does not repeat finished checks, passed or failed, when it resumes after a stop', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const specs = [check('echo tests; exit 1'), check('test -f a')];
    const payload = repository.baseline(repository.tree(), specs, null, 0);
    const stop = new AbortController();
    const stopping: Exec = (argv, options) => {
      if (argv[2]?.endsWith('; test -f a')) stop.abort();
      return direct(argv, options);
    };
    const stopped = createActivities(repository).baseline(payload, {
      ...repository.io('b', stopping),
      signal: stop.signal,
    });
    await expect(stopped).rejects.toThrow('cancelled');
    const started: string[] = [];
    const counting: Exec = (argv, options) => {
      if (argv[0] === '/bin/sh') started.push(argv[2]!.replace(/^.*hooks\.sh'; /, ''));
      return direct(argv, options);
    };
    const result = await createActivities(repository).baseline(
      payload,
      repository.io('c', counting),
    );
    expect(result.verdicts.map(({ status }) => status)).toEqual(['red', 'green']);
    expect(started).toEqual(['test -f a']);
  });

  it('says so if there is no time to repeat a failure', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const payload = repository.baseline(repository.tree(), [check('sleep 0.2; exit 1')], null, 300);
    const result = await createActivities(repository).baseline(payload, repository.io('b'));
    expect(result.notes).toContain('the time limit is too short to rerun the failing checks');
  });

  it('marks a failing check as flaky if its reruns disagree', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const turn = `'${join(repository.home, 'turn')}'`;
    const shaky = check(`for n in 1 2 3; do mkdir ${turn}$n 2>&1 && exit $((n % 2)); done`, {
      name: 'shaky',
      kind: 'build',
    });
    const result = await createActivities(repository).baseline(
      repository.baseline(repository.tree(), [shaky]),
      repository.io('b'),
    );
    expect(result).toMatchObject({ unstable: ['shaky'], verdicts: [{ status: 'green' }] });
  });

  it('names an ignored file that a failing check may need, without copying secrets', async () => {
    const repository = await repositoryOf({
      '.gitignore': 'dist/\n.env\n',
      'dist/x.js': '',
      '.env': 'TOKEN=1',
      a: 'x',
    });
    const payload = repository.baseline(repository.tree(), [
      check('ls -a; cat dist/x.js', { kind: 'build' }),
    ]);
    const result = await createActivities(repository).baseline(payload, repository.io('b'));
    expect(result.notes.join('\n')).toMatch(
      /failed in a fresh clone;.*dist\/.*`setup:` in skein\.yaml/,
    );
    expect((await verdictsOf(repository, result))[0]!.tail).not.toContain('.env');
  });

  it('prepares each clone with setup, and says when that fails', async () => {
    const repository = await repositoryOf({ '.gitignore': 'dist\n', a: 'x' });
    const checks = [check('cat dist', { kind: 'build' })];
    const good = await createActivities(repository).baseline(
      repository.baseline(repository.tree(), checks, 'echo made > dist'),
      repository.io('b'),
    );
    expect(good.verdicts).toMatchObject([{ status: 'green' }]);
    const bad = await createActivities(repository).baseline(
      repository.baseline(repository.tree(), checks, 'exit 3'),
      repository.io('c'),
    );
    expect(bad.verdicts).toMatchObject([
      { status: 'unavailable', cause: 'setup failed (exit code 3): exit 3' },
    ]);
  });

  it('gives a check its own port and temporary directory, but no secrets or Node options', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const env = {
      PATH: process.env.PATH!,
      HOME: '/h',
      GITHUB_TOKEN: 'hidden-1',
      NODE_OPTIONS: '--hidden-2',
      npm_config_x: 'hidden-3',
    };
    const result = await createActivities(repository, env).baseline(
      repository.baseline(repository.tree(), [
        check('env; touch "$TMPDIR/x"; test -t 0 || exit 1', { kind: 'build' }),
      ]),
      repository.io('b'),
    );
    const [verdict] = await verdictsOf(repository, result);
    expect(verdict).toMatchObject({ status: 'red' }); // no terminal
    expect(verdict!.tail).not.toMatch(/hidden/);
    expect(verdict!.tail).toMatch(/^PORT=\d+$/m);
    expect(
      (await readdir(tmpdir())).filter(
        (name) => /^skein-[0-9a-f]{12}$/.test(name) && existsSync(join(tmpdir(), name, 'x')),
      ),
    ).toEqual([]);
  });
});

describe('a candidate tree', () => {
  it('is rejected with feedback for the agent if it breaks a passing check', async () => {
    const repository = await repositoryOf({
      'add.mjs': 'export const add = (a, b) => a + b;',
      'a.test.mjs': TESTS,
    });
    const { baseline, candidate } = createActivities(repository);
    const checks = [check('node --test')];
    const base = await baseline(repository.baseline(repository.tree(), checks), repository.io('b'));
    await repository.write({ 'add.mjs': 'export const add = (a, b) => a - b;' });
    const payload: work.CheckPayload = {
      run: '1',
      repository: repository.top,
      task: 't',
      fence: 1,
      commit: '0'.repeat(40),
      tree: repository.tree(),
      checks,
      taskChecks: ['grep -q multiply add.mjs'],
      mends: [],
      setup: null,
      baseline: base.blob,
      unstable: [],
      serial: false,
      sandbox: 'none',
    };
    const refused = await candidate(payload, repository.io('c'));
    expect(refused.violations.map((violation) => violation.rule)).toEqual([
      'test-failed',
      'task-check-failed',
    ]);
    expect(refused.failure).toBe('what went wrong');
    expect((await verdictsOf(repository, refused))[0]!.tests).toEqual({
      adds: 'fail',
      'is here': 'pass',
    });

    await repository.write({ 'add.mjs': 'export const add = (a, b) => a + b; // multiply' });
    const landed = await candidate({ ...payload, tree: repository.tree() }, repository.io('d'));
    expect(landed).toMatchObject({ violations: [], failure: '' });
  });

  it('that should fix a failing check is rejected until a failing test passes', async () => {
    const repository = await repositoryOf({
      'add.mjs': 'export const add = (a, b) => a - b;',
      'a.test.mjs': TESTS,
    });
    const { baseline, candidate } = createActivities(repository);
    const checks = [check('node --test')];
    const base = await baseline(repository.baseline(repository.tree(), checks), repository.io('b'));
    expect(base.red).toEqual([{ check: checks[0]!.name, lines: ['adds'] }]);
    const tree = async (text: string): Promise<string> => {
      await repository.write({ 'add.mjs': text });
      return repository.tree();
    };
    const mending = async (text: string): Promise<string[]> => {
      const common = {
        run: '1',
        repository: repository.top,
        task: 't',
        fence: 1,
        commit: '0'.repeat(40),
        setup: null,
      };
      const mends = [checks[0]!.name];
      const against = {
        baseline: base.blob,
        unstable: [],
        serial: false,
        sandbox: 'none' as const,
      };
      const payload = {
        ...common,
        tree: await tree(text),
        checks,
        taskChecks: [],
        mends,
        ...against,
      };
      return (await candidate(payload, repository.io(text))).violations.map(({ rule }) => rule);
    };
    expect(await mending('export const add = (a, b) => a - b; // honest')).toEqual(['not-mended']);
    expect(await mending('export const add = (a, b) => a + b;')).toEqual([]);
  });

  it('runs its checks serially if the baseline required that', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const lock = join(repository.home, 'lock');
    const checks = [
      check(`mkdir '${lock}' && sleep 0.1 && rmdir '${lock}'`, { name: 'port', kind: 'build' }),
    ];
    const { candidate } = createActivities(repository);
    const blob = await repository
      .io('')
      .blobs.put('[{"check":"port","status":"green","tests":null,"counts":null,"findings":[]}]');
    const trees: string[] = [];
    for (const text of ['1', '2', '3']) {
      await repository.write({ a: text });
      trees.push(repository.tree());
    }
    const results = await Promise.all(
      trees.map((tree, index) =>
        candidate(
          {
            run: '1',
            repository: repository.top,
            task: 't',
            fence: index,
            commit: '0'.repeat(40),
            tree,
            checks,
            taskChecks: [],
            mends: [],
            setup: null,
            baseline: blob,
            unstable: [],
            serial: true,
            sandbox: 'none',
          },
          repository.io(`k${index}`),
        ),
      ),
    );
    expect(results.map((result) => result.verdicts[0]!.status)).toEqual([
      'green',
      'green',
      'green',
    ]);
  });

  it('is not blamed for colliding with the checks of another, which then run one at a time', async () => {
    const repository = await repositoryOf({ a: '0' });
    const at = (name: string): string => `'${join(repository.home, name)}'`;
    // The holder of the "port" keeps it until the other check has failed on it, if one is under
    // way.
    const hold = `grep -q '[12]' a && for n in $(seq 500); do [ -e ${at('collisions')} ] && break; sleep 0.02; done; sleep 0.5`;
    const command = `mkdir ${at('port')} || { echo >> ${at('collisions')}; exit 1; }; ${hold}; rmdir ${at('port')}`;
    const checks = [check(command, { name: 'port', kind: 'build' })];
    const { baseline, candidate } = createActivities(repository);
    const base = await baseline(repository.baseline(repository.tree(), checks), repository.io('b'));
    const checkTogether = async (...texts: string[]) => {
      const trees: string[] = [];
      for (const text of texts) {
        await repository.write({ a: text });
        trees.push(repository.tree());
      }
      const common = {
        task: 't',
        fence: 1,
        taskChecks: [],
        mends: [],
        baseline: base.blob,
        unstable: [],
        serial: false,
      };
      const results = trees.map((tree) =>
        candidate({ ...repository.baseline(tree, checks), ...common }, repository.io(tree)),
      );
      return (await Promise.all(results)).flatMap(({ violations, review = [], suspects = [] }) => [
        ...violations,
        ...review,
        ...suspects,
      ]);
    };
    expect(await checkTogether('1', '2')).toEqual([]);
    expect(await checkTogether('3', '4')).toEqual([]);
    expect(await readFile(join(repository.home, 'collisions'), 'utf8')).toBe('\n');
  }, 60_000);

  it('runs without network inside the sandbox it was asked for', async () => {
    const repository = await repositoryOf({ a: 'x' });
    const asked: unknown[] = [];
    const exec: Exec = (argv, options) => {
      if (argv[0] === '/bin/sh') {
        asked.push({
          network: options.sandbox?.network,
          inside: options.sandbox?.writable.some((path) => options.cwd.startsWith(path)),
        });
      }
      return direct(argv, options);
    };
    const payload = {
      ...repository.baseline(repository.tree(), [check('true')], 'true'),
      sandbox: 'full' as const,
    };
    await createActivities(repository).baseline(payload, repository.io('b', exec));
    expect(asked).toContainEqual({ network: false, inside: true });
    // The user's own setup line.
    expect(asked.filter((each) => (each as { network: boolean }).network)).toHaveLength(1);
  });
});
