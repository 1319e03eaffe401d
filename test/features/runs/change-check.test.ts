/** `skein check` through the CLI, on real repositories. */
import { createHash } from 'node:crypto';
import { existsSync, globSync, lstatSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { HtmlRenderer, Parser } from 'commonmark';
import { Value } from 'typebox/value';
import { describe, expect, it } from 'vitest';
import { CheckDocument, ProblemDocument } from '../../../src/surfaces/shared/schema.ts';
import { type Project, type RunOptions, scratchProject } from '../../manual/examples.ts';

const testFile = (name: string, assertion: string) =>
  `import assert from 'node:assert';\nimport test from 'node:test';\nimport { add } from '../add.mjs';\ntest('${name}', () => assert.equal(${assertion}));\n`;
const add = (expression: string) => ({
  'add.mjs': `export function add(a, b) {\n  return ${expression};\n}\n`,
});
const FIX = add('a + b');
const BREAK = add('a + b + 1');
const INCOMPLETE = add('a - b + 0');
const SUM_TEST = { 'test/sum.test.mjs': testFile('sums', 'add(2, 3), 5') };
const CONFIG = 'checks:\n  - node --test\n';

function project(files: Record<string, string> = {}): Project {
  const base = {
    ...add('a - b'),
    'test/zero.test.mjs': testFile('adds zero', 'add(2, 0), 2'),
    'skein.yaml': CONFIG,
  };
  return scratchProject({ git: true, files: { ...base, ...files } });
}

/** A project whose only check starts no test runner, for tests about what is compared. */
const quickProject = (command = 'test ! -e broken') =>
  project({ 'skein.yaml': `checks:\n  - ${JSON.stringify(command)}\n` });

async function shell(at: Project, command: string): Promise<string> {
  const { code, stdout, stderr } = await at.run(command);
  expect(code, stderr).toBe(0);
  return stdout.trim();
}

function snapshot(directory: string): Record<string, string> {
  const hash = (path: string) => {
    const file = lstatSync(path);
    return `${file.mode} ${file.isFile() ? createHash('sha256').update(readFileSync(path)).digest('hex') : ''}`;
  };
  return Object.fromEntries(
    readdirSync(directory, { recursive: true }).map((name) => [name, hash(join(directory, name))]),
  );
}

const leftovers = (at: Project) =>
  globSync(['*/runs/check*', '*/check/runs/*'], { cwd: at.env.SKEIN_CACHE });

/**
 * Every call also asserts the schema, that the repository is unchanged, and that nothing is left
 * behind.
 */
async function check(at: Project, args = '', options: RunOptions = {}) {
  const before = snapshot(at.directory);
  const evidence = /--evidence|confirmed/.test(args) ? '' : '--evidence off';
  const { code, stdout, stderr } = await at.run(`skein check ${evidence} ${args}`, options);
  expect(stdout, stderr).toMatch(/^\{/);
  const document = JSON.parse(stdout);
  expect([
    ...Value.Errors('verdict' in document ? CheckDocument : ProblemDocument, document),
  ]).toEqual([]);
  expect(code).toBe(document.exit);
  expect(snapshot(at.directory)).toEqual(before);
  expect(leftovers(at)).toEqual([]);
  return document;
}
const paths = (document) => document.files.map(({ path }) => path).toSorted();
const kinds = (reasons) => reasons.map(({ kind }) => kind);

describe('skein check', { timeout: 300_000 }, () => {
  it('labels a fix as verified if its new test fails without it, and takes the results from the cache the second time', async () => {
    const at = project();
    at.write({ ...FIX, ...SUM_TEST });
    const first = await check(at);
    expect(first).toMatchObject({
      exit: 0,
      verdict: 'passed',
      label: 'verified',
      verdicts: [{ passed: 2, cached: false }],
    });
    expect(first.verifiedBy).toEqual([expect.stringContaining('sums')]);
    expect(await check(at, '--require verified')).toMatchObject({
      verdict: 'passed',
      verdicts: [{ cached: true }],
    });
  });

  it('rejects a regression, and holds a change below the required label', async () => {
    const at = project();
    at.write(BREAK);
    const rejected = await check(at);
    expect(rejected).toMatchObject({ exit: 1, verdict: 'rejected', label: null });
    expect(rejected.failure).toContain('adds zero');
    at.write(FIX);
    expect(await check(at)).toMatchObject({ exit: 0, verdict: 'passed', label: 'unverified' });
    const held = await check(at, '--require verified');
    expect(held).toMatchObject({
      exit: 1,
      verdict: 'held',
      needsReview: [{ kind: 'weak-evidence' }],
    });
  });

  it('holds an edited test unless that is allowed', async () => {
    const at = project();
    at.write({ ...BREAK, 'test/zero.test.mjs': testFile('adds zero', 'add(2, 0), 3') });
    expect(await check(at)).toMatchObject({
      exit: 1,
      verdict: 'held',
      needsReview: [{ kind: 'edited-test' }],
    });
    expect(await check(at, '--allow edited-test')).toMatchObject({
      verdict: 'passed',
      allowed: [{ kind: 'edited-test' }],
    });
  });

  it("takes its settings from the base, not from the change's skein.yaml", async () => {
    const at = quickProject();
    at.write({ 'skein.yaml': 'checks: ["true"]\nallow: [repository-config]\n' });
    const held = await check(at);
    expect(held).toMatchObject({ verdict: 'held', needsReview: [{ kind: 'repository-config' }] });
    expect(held.notes).toContainEqual(expect.stringContaining('settings come from the base'));
    at.write({ broken: 'yes\n' });
    expect(await check(at)).toMatchObject({ verdict: 'rejected' });
  });

  it('holds a comment-only change if the -m description asks for code, and parses no attributes from that description', async () => {
    const at = quickProject();
    at.write({ 'add.mjs': `// Adds.\n${at.read('add.mjs')}` });
    expect(await check(at)).toMatchObject({ verdict: 'passed' });
    const held = await check(at, "-m 'Return the sum (checks: false)'");
    expect(held).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'incomplete' }],
      verdicts: [{ status: 'green' }],
    });
  });

  it('masks a passed secret in the output, and rejects a change that contains it', async () => {
    const env = { API_TOKEN: 'dummy-9f8e7d6c5b4a39281706' };
    const at = quickProject('echo "token $API_TOKEN"; test ! -e broken');
    at.write({ broken: 'yes\n' });
    const failed = await check(at, '--pass-env API_TOKEN', { env });
    expect(failed.failure).toContain('token ');
    at.write({ broken: env.API_TOKEN });
    const leaked = await check(at, '--pass-env API_TOKEN', { env });
    expect(leaked).toMatchObject({ verdict: 'rejected', violations: [{ rule: 'secret' }] });
    expect(JSON.stringify([failed, leaked])).not.toContain(env.API_TOKEN);
  });

  it('never passes a change that no check could judge', async () => {
    const at = scratchProject({ git: true, files: { 'a.txt': 'a\n' } });
    at.write({ 'a.txt': 'b\n' });
    expect(await check(at)).toMatchObject({
      exit: 4,
      what: 'there is no check to judge the change with',
    });
    const unusable = await check(at, '--check no-such-program --allow unusable-check');
    expect(unusable).toMatchObject({ exit: 4, what: 'no check can judge the change' });
    const partly = await check(at, "--check no-such-program --check 'test -e a.txt'");
    expect(partly).toMatchObject({
      exit: 1,
      verdict: 'held',
      needsReview: [{ kind: 'unusable-check' }],
    });
  });

  it('holds a change while every test of a check fails, even beside a passing check', async () => {
    const at = project({ ...add('NaN'), ...SUM_TEST });
    at.write(BREAK);
    const reason = {
      kind: 'unusable-check',
      detail: expect.stringContaining('node --test reports no passing test'),
    };
    for (const args of [
      '',
      '--fail-on rejected',
      "--check 'node --test' --check 'test -e add.mjs'",
    ]) {
      expect(await check(at, args)).toMatchObject({
        exit: 1,
        verdict: 'held',
        needsReview: [reason],
      });
    }
    expect(await check(at, '--allow unusable-check')).toMatchObject({ verdict: 'passed' });
    at.write(INCOMPLETE);
    expect(await check(at)).toMatchObject({
      verdict: 'passed',
      verdicts: [{ passed: 1, failed: 1 }],
    });
  });
});

describe('skein check with a reproduction test', { timeout: 300_000 }, () => {
  const NAMED = '--reproduction test/sum.test.mjs';

  it('labels a branch that passes the test as confirmed', async () => {
    const at = project();
    await shell(at, 'git switch -qc fix');
    at.write(FIX);
    at.commit();
    await shell(at, 'git switch -q main');
    at.write(SUM_TEST);
    const confirmed = await check(at, 'fix --require confirmed --reproduction sum.test.mjs', {
      cwd: 'test',
    });
    expect(confirmed.evidence.reproduction).toMatchObject({
      status: 'passes',
      author: 'user',
      total: 1,
    });
    expect(confirmed).toMatchObject({
      exit: 0,
      verdict: 'passed',
      label: 'confirmed',
      filesTotal: 1,
    });
  });

  it('holds a change that adds the test and fails only that test, but still rejects a regression', async () => {
    const at = project();
    at.write({ ...INCOMPLETE, ...SUM_TEST });
    const held = await check(at, `${NAMED} --allow reproduction`);
    expect(held).toMatchObject({ exit: 1, verdict: 'held', verdicts: [{ status: 'red' }] });
    expect(kinds(held.needsReview)).toEqual(['reproduction']);
    expect(await check(at)).toMatchObject({ verdict: 'rejected' });
    at.write(BREAK);
    expect(await check(at, NAMED)).toMatchObject({ verdict: 'rejected' });
  });

  it('accepts a test that is already committed at the base', async () => {
    const at = project(SUM_TEST);
    at.write(INCOMPLETE);
    expect(await check(at, NAMED)).toMatchObject({
      verdict: 'held',
      needsReview: [{ kind: 'reproduction' }],
    });
    at.write(FIX);
    expect(await check(at, NAMED)).toMatchObject({
      verdict: 'passed',
      evidence: { reproduction: { status: 'passes' } },
    });
  });

  it("fails a change that edits the base's version of the test and does not pass it", async () => {
    const at = project(SUM_TEST);
    at.write({ ...INCOMPLETE, 'test/sum.test.mjs': `${SUM_TEST['test/sum.test.mjs']}// edited\n` });
    expect(await check(at, NAMED)).toMatchObject({
      exit: 1,
      evidence: { reproduction: { status: 'fails' } },
    });
  });

  it('runs the test with its own command, and counts it only if it fails at the base', async () => {
    const at = quickProject();
    at.write({ ...FIX, 'repro.sh': "grep -q 'a + b' add.mjs\n" });
    const named = '--reproduction repro.sh --reproduction-command';
    expect((await check(at, `${named} 'sh repro.sh'`)).evidence.reproduction).toMatchObject({
      status: 'passes',
    });
    expect(await check(at, `${named} true`)).toMatchObject({
      label: 'unverified',
      evidence: { reproduction: { status: 'missing' } },
    });
  });
});

describe('selecting the change that skein check judges', { timeout: 300_000 }, () => {
  /** `main` and `topic` each add one file to the first commit. */
  async function forked() {
    const at = quickProject();
    await shell(
      at,
      `git switch -qc topic; echo t > topic.md; git add -A; git commit -qm t
       git switch -q main; echo m > main.md; git add -A; git commit -qm m`,
    );
    return at;
  }

  it('takes staged, unstaged, deleted and untracked files, but no ignored ones, also from a subdirectory', async () => {
    const at = quickProject(
      'git status --short && git diff HEAD~1 HEAD --stat && test ! -e ignored.md',
    );
    at.write({ '.gitignore': 'ignored.md\n', 'gone.md': 'x\n' });
    at.commit();
    expect(await check(at)).toMatchObject({ exit: 0, verdict: 'empty', label: null, verdicts: [] });
    at.write({
      ...FIX,
      'staged.md': 's\n',
      'docs/new ü.md': 'n\n',
      'ignored.md': 'i\n',
      'node_modules/a/index.js': '',
    });
    await shell(
      at,
      'git config core.splitIndex true; git add staged.md; rm gone.md; git init -q nested',
    );
    const passed = await check(at, '', { cwd: 'docs' });
    expect(passed).toMatchObject({
      verdict: 'passed',
      change: { commit: null },
      verdicts: [{ status: 'green' }],
    });
    expect(paths(passed)).toEqual(['add.mjs', 'docs/new ü.md', 'gone.md', 'staged.md']);
    expect(passed.notes).toContainEqual(expect.stringContaining('nested/'));
  });

  it('takes a branch, a range or a base', async () => {
    const at = await forked();
    at.write({ 'dirty.md': 'd\n' });
    expect(paths(await check(at, 'topic'))).toEqual(['topic.md']);
    expect(paths(await check(at, 'main...topic'))).toEqual(['topic.md']);
    expect(paths(await check(at, 'main..topic'))).toEqual(['main.md', 'topic.md']);
    expect(paths(await check(at, 'main --base topic'))).toEqual(['main.md']);
    expect(paths(await check(at, '--base topic'))).toEqual(['dirty.md', 'main.md']);
    await shell(at, 'git switch -q topic');
    expect(await check(at, 'topic')).toMatchObject({
      base: { name: 'main' },
      files: [{ path: 'topic.md' }],
    });
  });

  it('works in a linked worktree, and in a shallow clone with a detached HEAD', async () => {
    const at = await forked();
    await shell(
      at,
      `git worktree add -q linked topic; echo yes > linked/broken
       git clone -q --depth 2 --branch topic "file://$PWD" shallow; git -C shallow switch -q --detach`,
    );
    expect(await check(at, '', { cwd: 'linked' })).toMatchObject({
      verdict: 'rejected',
      files: [{ path: 'broken' }],
    });
    expect(await check(at, '--base HEAD^', { cwd: 'shallow' })).toMatchObject({
      verdict: 'passed',
      files: [{ path: 'topic.md' }],
    });
    const missing = await check(at, '--base origin/main', { cwd: 'shallow' });
    expect(missing).toMatchObject({
      exit: 4,
      what: 'this shallow clone has no commit "origin/main"',
    });
    expect(missing.next).toContain('fetch-depth: 0');
  });

  it.each([
    ['nope', '"nope" is not a branch or commit'],
    ["''", 'the argument is empty'],
    ['-- --output=x', '"--output=x" is not a branch or commit'],
    ['main..main --base main', 'already names a base'],
    ['--require best', '"best" is not a label'],
    ['--allow all', '"all" is not a kind of change'],
    ['--reproduction missing.js', 'is not a file of the working tree'],
    ['--reproduction test', 'is not a regular file'],
    ['--reproduction ../package.json', "is not among the repository's files"],
    ['--reproduction-command true', '--reproduction'],
    ['--markdown --json', 'cannot be combined'],
  ])('rejects the invalid arguments %s', async (args, what) => {
    expect(await check(quickProject(), args)).toMatchObject({
      exit: 2,
      what: expect.stringContaining(what),
    });
  });
});

describe('stopping skein check', { timeout: 300_000 }, () => {
  async function startEndlessCheck() {
    const at = quickProject('touch "$MARK"; sleep 600');
    at.write(FIX);
    const mark = join(at.env.TMPDIR!, 'started');
    const running = at.start('exec skein check --no-sandbox --pass-env MARK', {
      env: { MARK: mark },
    });
    while (!existsSync(mark)) await sleep(50);
    return { at, running };
  }

  it('cleans up after Ctrl-C', async () => {
    const { at, running } = await startEndlessCheck();
    const { code, stdout } = await running.stop('SIGINT');
    expect(code).toBe(3);
    expect(JSON.parse(stdout).what).toBe('the check was interrupted');
    expect(leftovers(at)).toEqual([]);
  });

  it('obeys a halt that is ordered while it runs, or before', async () => {
    const { at, running } = await startEndlessCheck();
    await shell(at, 'skein halt --reason test');
    const { code, stdout } = await running.ended;
    expect(code).toBe(3);
    expect(JSON.parse(stdout).what).toEqual(expect.stringContaining('HALTED'));
    expect(await check(at)).toMatchObject({ exit: 3, what: expect.stringContaining('HALTED') });
  });

  it('removes what a killed check left', async () => {
    const { at, running } = await startEndlessCheck();
    await running.stop('SIGKILL');
    expect(leftovers(at)).not.toEqual([]);
    expect(await check(at, '--check true')).toMatchObject({ verdict: 'passed' });
  });
});

describe('skein check in other formats and from the library', { timeout: 300_000 }, () => {
  it("escapes the user's text in Markdown output", async () => {
    const at = quickProject(
      "echo '``` <script> @team'; test ! -e broken # <img src=x> [a](http://b)",
    );
    await shell(at, "git switch -qc '<b>@team'; echo yes > broken; git add -A; git commit -qm b");
    const { code, stdout } = await at.run("skein check '<b>@team' --markdown");
    const html = new HtmlRenderer().render(new Parser().parse(stdout));
    expect(code).toBe(1);
    expect(stdout.split('\n')[0]).toBe('## skein check: rejected');
    expect(html).toContain('&lt;script&gt;');
    expect(stdout.includes('\n- check failed: echo')).toBe(true);
    expect(stdout.includes('green-turned-red')).toBe(false);
    expect(html).not.toMatch(/<(?:script|img|a|b)\b/);
    expect(await at.run('skein check nope --markdown')).toMatchObject({
      code: 2,
      stdout: expect.stringContaining('not checked'),
    });
  });

  it('is available as runs.check(), whose concurrent calls do not disturb each other', async () => {
    const at = quickProject();
    at.write({ broken: 'yes\n' });
    const before = snapshot(at.directory);
    const program = `import { openRuns } from 'skein/runs';
      const runs = (await openRuns('.')).value;
      const results = await Promise.all([runs.check(), runs.check({ checks: ['true'], evidence: 'off' })]);
      const refused = await runs.check({ checks: 'true' }).catch((error) => error.name);
      console.log(...results.map(({ value }) => value.verdict), refused);`;
    const { stdout, stderr } = await at.run('node --input-type=module -e "$1"', {
      args: [program],
    });
    expect(stdout, stderr).toBe('rejected passed InvalidOptionError\n');
    expect(snapshot(at.directory)).toEqual(before);
  });
});

it(
  'skein check tests reverted hunks and mutants only with --evidence full',
  { timeout: 600_000 },
  async ({ annotate }) => {
    await annotate('runs real tests once for each fault');
    const at = project();
    await shell(at, `sed 's/a - b/b + a/' add.mjs > new && mv new add.mjs`);
    const measure = async (flag: string) =>
      JSON.parse((await at.run(`skein check --no-sandbox --json ${flag}`)).stdout).evidence;
    expect(await measure('')).toMatchObject({
      lines: { total: 1, ran: 1 },
      hunks: { total: 1, caught: 0, survived: 0 },
      mutants: { total: 1, caught: 0, survived: 0 },
    });
    expect(await measure('--evidence full')).toMatchObject({
      mutants: { total: 1, caught: 1 },
      notMeasured: [],
    });
  },
);
