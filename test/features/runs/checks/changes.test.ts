import { rm } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { outcome, project } from './changes.ts';

/**
 * A TAP test file in shell, which starts much faster than Node: each case is `name` and a
 * condition.
 */
const tests = (cases: Record<string, string>): string =>
  `. ./src/add.sh; code=0; echo TAP version 13\n${Object.entries(cases)
    .map(
      ([name, condition]) =>
        `if ${condition}; then echo "ok - ${name}"; else echo "not ok - ${name}"; code=1; fi\n`,
    )
    .join('')}exit $code\n`;
const ADDS = { adds: '[ $(add 2 3) = 5 ]' };
const GOOD = 'add() { echo $(($1 + $2)); }\n';
const BAD = 'add() { echo $(($1 * $2)); }\n';
const scripts = (all: Record<string, string>): string => JSON.stringify({ scripts: all });
const FILES = {
  'src/add.sh': GOOD,
  'src/.keep': '',
  'test/all.sh': tests(ADDS),
  'package.json': scripts({ test: 'sh test/all.sh' }),
};

describe('a change to code alone', () => {
  it('costs one checkout and one run, and neither when it is checked again', async () => {
    const { change, started } = await project(FILES);
    const result = await change({ 'notes.txt': 'x' }, { altersChecks: false });
    expect(outcome(result)).toEqual([]);
    expect(result.next).toBeUndefined();
    // The first git looks for new tags, and the last two for migrations.
    expect(started).toEqual(['git', 'git', 'sh test/all.sh', 'git', 'git']);
    await change({ 'notes.txt': 'x' }, { altersChecks: false });
    expect(started).toEqual(['git']);
  });

  it('is verified by a test that it fixes, which later changes must then pass', async () => {
    const { baseline, change, land } = await project({ ...FILES, 'src/add.sh': BAD });
    expect(baseline.unusable).toBeUndefined();
    expect(outcome(await change({ 'src/add.sh': GOOD }))).toEqual(['verified npm test: adds']);
    land();
    expect(outcome(await change({ 'src/add.sh': BAD }))[0]).toBe('test-failed npm test: adds');
  });

  it('is not verified by a test whose baseline failure was transient', async () => {
    const busy = temporaryDirectory('busy');
    const { baseline, change } = await project({
      ...FILES,
      'test/all.sh': tests({ ...ADDS, quick: `[ ! -d ${busy} ]` }),
    });
    expect(baseline.verdicts[0]).toMatchObject({ status: 'red', failed: 1 });
    await rm(busy, { recursive: true });
    const result = await change({ 'src/add.sh': `${GOOD}unused=1\n` }, { altersChecks: false });
    expect(outcome(result)).toEqual([]);
    expect(result.flaky).toEqual(['npm test: quick']);
  });

  it('needs review when it leaves the test failing that its task names', async () => {
    const { change } = await project({ ...FILES, 'src/add.sh': BAD });
    const edit = { 'src/add.sh': `${BAD}unused=1\n` };
    expect(outcome(await change(edit, { title: 'Fix "adds"' }))).toEqual([
      'incomplete npm test: "adds" still fails, and the task names it',
    ]);
    expect(outcome(await change(edit, { title: 'Write code that adds a variable' }))).toEqual([]);
  });

  it('may not break the check of a task that has landed', async () => {
    const { change } = await project({ ...FILES, note: 'kept' });
    const guards = [{ task: 'first', command: 'grep -q kept note' }];
    expect(outcome(await change({ note: 'lost' }, { guards }))).toEqual([
      'task-check-failed check of task first: grep -q kept note: exit code 1; this change would undo task first, which is finished',
    ]);
  });

  it("records whether a failing task check is the task's own", async () => {
    const { change } = await project({ note: 'kept' }, ['true']);
    const guards = [{ task: 'first', command: 'grep -q kept note' }];
    const { violations } = await change({ note: 'lost' }, { guards, taskChecks: ['test -f new'] });
    expect(violations.map(({ subject }) => subject)).toEqual(['own-check', 'guard']);
  });

  it('is rejected with the output of the checks that it broke, and of no other', async () => {
    const files = { lint: 'echo old trouble; exit 1', 'lint-css': 'echo new trouble; test -f ok' };
    const { change } = await project({ ...files, ok: '' }, ['sh lint', 'sh lint-css']);
    const { failure } = await change({ 'lint-css': 'echo new trouble; exit 1' });
    expect(failure).toContain('Output of `sh lint-css`');
    expect(failure).not.toContain('old trouble');
  });

  it("is held, and not verified, by its task's own check if that skips every test", async () => {
    const script = 'test -f fixed || exit 1\necho TAP version 13\necho "ok - adds # SKIP"\n';
    const { change } = await project({ 'test/own.sh': script }, ['true']);
    expect(outcome(await change({ fixed: '' }, { taskChecks: ['sh test/own.sh'] }))).toEqual([
      'unusable-check task check: sh test/own.sh: It exits with 0, but no test ran: 1 test skipped',
    ]);
  });

  it("is verified by its task's own check only if that fails on the old code", async () => {
    const { change } = await project(FILES);
    const own = async (edits: Record<string, string>, command: string) =>
      outcome(await change(edits, { taskChecks: [command] }));
    expect(await own({ note: 'x' }, 'test -f note')).toEqual(['verified task check: test -f note']);
    expect(await own({ note: 'x' }, 'test -f src/add.sh')).toEqual([]);
    expect(await own({ note: 'x', 'accept.sh': 'exit 0' }, 'sh accept.sh')).toEqual([]);
    expect(await own({ note: 'x', 'accept.sh': 'test -f note' }, 'sh accept.sh')).toEqual([
      'verified task check: sh accept.sh',
    ]);
  });
});

describe('a change to tests', () => {
  it('needs review when the previous version fails on the new code, claimed or not, and that answer is cached', async () => {
    const { change, started } = await project(FILES);
    const edits = { 'src/add.sh': BAD, 'test/all.sh': tests({ adds: 'true' }) };
    const held = [
      'edited-test npm test: the previous version of "adds" fails on the new code (edited: test/all.sh)',
    ];
    expect(outcome(await change(edits))).toEqual(held);
    expect(outcome(await change(edits, { claims: ['src/add.sh', 'test/all.sh'] }))).toEqual(held);
    expect(started.filter((program) => program !== 'git')).toEqual([]);
  });

  it('needs review when a fixture hides the break', async () => {
    const { change } = await project({
      ...FILES,
      'test/all.sh': tests({ adds: '[ $(add 2 3) = $(cat fixtures/sum) ]' }),
      'fixtures/sum': '5',
    });
    expect(outcome(await change({ 'src/add.sh': BAD, 'fixtures/sum': '6' }))[0]).toMatch(
      /^edited-test .*"adds".*fixtures\/sum/,
    );
  });

  it('needs review when a failing test passes only because it was edited', async () => {
    const { change } = await project({ ...FILES, 'src/add.sh': BAD });
    expect(outcome(await change({ 'test/all.sh': tests({ adds: 'true' }) }))).toEqual([
      'edited-test npm test: "adds" passes only in its edited version (edited: test/all.sh)',
    ]);
  });

  it('needs review when it weakens a test that only the check of a task runs', async () => {
    const { change } = await project({
      ...FILES,
      'test/own.sh': tests({ zero: '[ $(add 1 0) = 1 ]' }),
    });
    const edits = { 'src/add.sh': 'add() { echo 5; }\n', 'test/own.sh': tests({ zero: 'true' }) };
    expect(outcome(await change(edits, { taskChecks: ['sh test/own.sh'] }))).toEqual([
      'edited-test task check: sh test/own.sh: the previous version of "zero" fails on the new code (edited: test/own.sh)',
    ]);
    const guards = [{ task: 'first', command: 'sh test/own.sh' }];
    expect(outcome(await change(edits, { guards }))).toEqual([
      expect.stringMatching(/^edited-test check of task first/),
    ]);
    const more = { note: '', 'test/own.sh': tests({ zero: '[ $(add 1 0) = 1 ]', more: 'true' }) };
    expect(outcome(await change(more, { guards }))).toEqual([]);
  });

  it('may rename a test only in a file that it claims by name', async () => {
    const { change } = await project(FILES);
    const edits = { 'test/all.sh': tests({ sums: ADDS.adds }) };
    expect(outcome(await change(edits, { claims: ['test/all.sh'] }))).toEqual([]);
    expect(outcome(await change(edits, { claims: ['test/**'] }))).toEqual([
      'removed-test npm test: adds',
    ]);
  });

  it('needs review when it skips a test', async () => {
    const { change } = await project(FILES);
    expect(outcome(await change({ 'test/all.sh': tests({ 'adds # SKIP': 'true' }) }))).toEqual([
      expect.stringMatching(/^unusable-check npm test /),
      'skipped-test npm test: adds',
    ]);
  });

  it('is verified by a new test only if that fails on the old code', async () => {
    const { change } = await project(FILES);
    const code = `${GOOD}one() { echo 1; }\n`;
    expect(
      outcome(
        await change({ 'src/add.sh': code, 'test/all.sh': tests({ ...ADDS, idle: 'true' }) }),
      ),
    ).toEqual([]);
    const one = tests({ ...ADDS, one: '[ "$(one)" = 1 ]' });
    expect(outcome(await change({ 'src/add.sh': code, 'test/all.sh': one }))).toEqual([
      'new test npm test: one',
    ]);
    const three = tests({ ...ADDS, three: '[ $(add 1 1 1) = 3 ]' });
    expect(
      outcome(
        await change({
          'src/add.sh': 'add() { echo $(($1 + $2 + ${3:-0})); }\n',
          'test/all.sh': three,
        }),
      ),
    ).toEqual(['verified npm test: three']);
  });
});

describe('a change to the scripts that checks run', () => {
  it('is checked with the new version of the scripts', async () => {
    const { change } = await project(FILES);
    const script = async (all: Record<string, string>) =>
      outcome(await change({ 'package.json': scripts(all) }, { claims: ['package.json'] }));
    expect((await script({ test: 'no-such-runner' }))[0]).toMatch(
      /^check-could-not-run npm test: no-such-runner: not found/,
    );
    expect(await script({ test: 'npm run unit', unit: 'sh test/all.sh' })).toEqual([]);
    expect(await script({})).toEqual(['removed-test npm test is no longer run']);
    expect(await script({ test: 'sh test/all.sh && false' })).toEqual([
      'green-turned-red test: false: exit code 1',
    ]);
  });

  it('adds a check that later changes must pass', async () => {
    const { change, land } = await project(FILES);
    expect(
      outcome(
        await change({
          'package.json': scripts({ test: 'sh test/all.sh', lint: 'test ! -e junk' }),
        }),
      ),
    ).toEqual([]);
    land();
    expect(outcome(await change({ junk: '' }, { altersChecks: false }))).toEqual([
      'green-turned-red npm run lint: exit code 1',
    ]);
  });

  it('needs review when the previous script fails on the new code', async () => {
    const { change } = await project({ value: 'good', 'check.sh': 'grep -q good value' }, [
      'sh check.sh',
    ]);
    expect(
      outcome(
        await change({ value: 'bad', 'check.sh': 'true' }, { claims: ['value', 'check.sh'] }),
      ),
    ).toEqual([
      'edited-test sh check.sh: its previous version fails on the new code (edited: check.sh)',
    ]);
  });
});

describe('a check failure', () => {
  it('that does not repeat is reported as flaky, and holds nothing', async () => {
    const { repository, change, started } = await project(FILES);
    const once = `add() { mkdir '${repository.home}/failed' 2>/dev/null || echo 5; }\n`;
    // The check runs twice unless it is cached, and is then repeated five times.
    for (const runs of [7, 5]) {
      const result = await change({ 'src/add.sh': once }, { altersChecks: false });
      expect(result).toMatchObject({
        violations: [],
        flaky: ['npm test: adds'],
        verdicts: [{ status: 'green' }],
      });
      expect(result.review).toBeUndefined();
      expect(started.filter((program) => program !== 'git')).toHaveLength(runs);
    }
  });

  it('is repeated in a fresh checkout, so what the first run left cannot make it pass', async () => {
    const { change } = await project(FILES);
    const result = await change({ 'src/add.sh': 'add() { mkdir left 2>/dev/null || echo 5; }\n' });
    expect(outcome(result)[0]).toBe('test-failed npm test: adds');
    expect(result.flaky).toBeUndefined();
  });
});

describe('JUnit reports', () => {
  const report = (inner: string) =>
    `<testsuite name="Sum"><testcase classname="Sum" name="adds">${inner}</testcase></testsuite>`;

  it('name the tests, and a report that the check did not write does not count', async () => {
    const files = {
      'result.txt': report(''),
      'run.sh': 'cp result.txt out/a.xml; ! grep -q failure out/a.xml',
      'out/a.xml': report(''),
    };
    const { baseline, change } = await project(files, [
      { name: 'unit', run: 'sh run.sh', junit: 'out/*.xml' },
    ]);
    expect(baseline.verdicts).toMatchObject([{ status: 'green', passed: 1 }]);
    expect(outcome(await change({ 'result.txt': report('<failure/>') }))[0]).toBe(
      'test-failed unit: Sum > adds',
    );
    expect(outcome(await change({ 'run.sh': 'true' }))).toEqual([
      'check-could-not-run unit: it wrote no JUnit report at out/*.xml',
    ]);
    expect(outcome(await change({ 'result.txt': '<testsuite>' }))[0]).toMatch(
      /^check-could-not-run unit: .*out\/a\.xml cannot be read/,
    );
  });

  it.each([
    ['pom.xml', 'core/target/surefire-reports'],
    ['settings.gradle.kts', 'app/build/test-results/test'],
  ])('are found beside %s without configuration', async (file, directory) => {
    const run = `test -e pom.xml; mkdir -p ${directory}; cp result.txt ${directory}/TEST-Sum.xml`;
    const { baseline } = await project({ [file]: '', 'result.txt': report('<skipped/>') }, [run]);
    expect(baseline.verdicts).toMatchObject([{ passed: 0, skipped: 1 }]);
  });
});

it.each(['', 'a:test: '])(
  'names a failing test if the runner names no passing ones (prefix "%s")',
  async (prefix) => {
    const print = (...lines: string[]) => lines.map((line) => `echo '${prefix}${line}'\n`).join('');
    const { change } = await project({ 'run.sh': print('      Tests  2 passed (2)') }, [
      { name: 't', kind: 'tests', run: 'sh run.sh' },
    ]);
    const failing = `${print(' FAIL  a.test.ts > adds', '      Tests  1 failed | 1 passed (2)')}exit 1`;
    expect(outcome(await change({ 'run.sh': failing }))).toContain(
      'test-failed t: a.test.ts > adds',
    );
  },
);

describe('an unusable check', () => {
  /** A check with one passing test, and one that fails with this message. */
  const failing = (message: string) =>
    `echo TAP version 13; echo ok - a; echo not ok - b; echo "${message}"; exit 1`;
  const remedyFor = async (command: string, files: Record<string, string> = {}) =>
    (await project({ a: '', ...files }, [command], 'full')).baseline.unusable?.[0]?.remedy;

  it('is diagnosed with its remedy', async () => {
    const ignored = {
      '.gitignore': '.env\nlocal.json\n',
      'local.json': '{}',
      '.env': 'DB_URL=x\n',
    };
    expect(await remedyFor(failing('Error: local.json is missing'), ignored)).toContain(
      '--sandbox-file local.json',
    );
    expect(await remedyFor(failing("KeyError: 'DB_URL'"), ignored)).toContain(
      '--sandbox-file .env',
    );
    expect(await remedyFor(failing('getaddrinfo EAI_AGAIN registry.npmjs.org'))).toContain(
      'setup:',
    );
    expect(await remedyFor(failing("EROFS: read-only file system, open '/opt/x'"))).toContain(
      '$TMPDIR',
    );
    const own = import.meta.filename;
    expect(await remedyFor(failing(`ENOENT: no such file or directory, open '${own}'`))).toContain(
      `--sandbox-read ${own}`,
    );
    const submodule = { '.gitmodules': '[submodule "s"]\n\tpath = third/s\n', 'third/s/x': '' };
    expect(await remedyFor(failing('third/s/x: No such file or directory'), submodule)).toContain(
      'git submodule update',
    );
    process.env.SHOP_URL = 'x';
    expect(await remedyFor(failing('SHOP_URL is not set'))).toContain('--pass-env SHOP_URL');
    expect(await remedyFor('no-such-tool')).toContain('Install');
    expect(await remedyFor('false')).toContain('--check');
  });

  it.skipIf(process.platform !== 'linux')(
    'names a local service only while it listens',
    async () => {
      const server = createServer();
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
      onTestFinished(() => void server.close());
      const { port } = server.address() as AddressInfo;
      expect(await remedyFor(failing(`connect ECONNREFUSED 127.0.0.1:${port}`))).toContain(
        `--sandbox-service ${port}`,
      );
      server.close();
      expect(await remedyFor(failing(`connect ECONNREFUSED 127.0.0.1:${port}`))).toBeUndefined();
    },
  );

  it('is not confused with an ordinary test failure or lint findings', async () => {
    expect(
      await remedyFor(failing('expected process.env.X, found undefined'), {
        '.gitignore': '.env',
        '.env': '',
      }),
    ).toBeUndefined();
    expect(await remedyFor('echo "a.js:1:2: bad lint"; exit 1')).toBeUndefined();
  });

  it('holds every change until one repairs it, even if tests then fail', async () => {
    const { change } = await project({ ...FILES, 'src/add.sh': 'exit 3' });
    expect(outcome(await change({ note: '' }))[0]).toMatch(
      /^unusable-check npm test cannot judge this change/,
    );
    expect(outcome(await change({ note: '' }, { mends: ['npm test'] }))[0]).toMatch(/^not-mended/);
    const repaired = await change({ 'src/add.sh': BAD }, { mends: ['npm test'] });
    expect(outcome(repaired)).toEqual([]);
    expect(repaired.next?.unusable).toEqual([]);
  });

  it('holds, and does not reject, a new test that needs the network', async () => {
    const { change } = await project(FILES, undefined, 'full');
    const fetches = 'echo getaddrinfo EAI_AGAIN api.github.com; false';
    expect(outcome(await change({ 'test/all.sh': tests({ ...ADDS, fetches }) }))).toEqual([
      expect.stringMatching(/^unusable-check /),
    ]);
  });
});
