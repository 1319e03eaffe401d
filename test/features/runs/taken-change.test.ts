/** What a person and an agent learn about work that git does not show, from the command line. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';
import { clone } from './elsewhere.ts';
import { runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';
import { commit, write } from './repository/support.ts';

const CHECKS = ['--check', 'true', '--evidence', 'off', '--no-sandbox'];
const run = (top, script, ...flags) =>
  runInProcess(top, [
    'run',
    '-m',
    'Do it (id: it)',
    '--agent',
    `sh:${script}`,
    ...CHECKS,
    ...flags,
  ]);
const changed = (top) => git(top, 'diff', '--name-only', 'HEAD', 'skein/1').trim().split('\n');

beforeEach(() => {
  const config = temporaryDirectory('config');
  write(config, { 'git/ignore': '.notes/\n' });
  vi.stubEnv('XDG_CONFIG_HOME', config);
});
afterEach(() => vi.unstubAllEnvs());

describe('ignored files', () => {
  const AGENT = 'echo more >> a.txt; echo x > .env.example; mkdir -p .notes; echo x > .notes/a.md';
  const LEFT_OUT = { ignored: ['.env.example'], ignoredTotal: 1, refs: [] };
  const project = () => repository('ignored', { 'a.txt': 'a\n', '.gitignore': '.env*\n' });

  it('are named in the summary and the review, except those that Skein copied', async () => {
    const top = project();
    write(top, { '.env': 'PORT=1\n' });
    const { stdout } = await run(top, AGENT, '--sandbox-file', '.env');
    expect(changed(top)).toEqual(['a.txt']);
    expect(JSON.parse(stdout).tasks[0].leftOut).toEqual(LEFT_OUT);
    expect((await runInProcess(top, ['review', '1', 'it'])).stdout).toMatch(
      /"ignored": ?\[\s*"\.env\.example"/,
    );
    vi.stubEnv('SKEIN_OUTPUT', 'text');
    expect((await runInProcess(top, ['review', '1', 'it'])).stdout).toContain(
      '`git add -f`: .env.example',
    );
  });

  it("follow the user's rules on a remote worker that has none", async () => {
    const top = project();
    const { machine } = clone(top, 'XDG_CONFIG_HOME=/nonexistent');
    const { stdout } = await run(top, `${AGENT}; test -n "$WHERE"`, '--on', machine);
    expect(changed(top)).toEqual(['a.txt']);
    expect(JSON.parse(stdout).tasks[0].leftOut).toEqual(LEFT_OUT);
  });

  it('are no edits in the checkout of skein open', async () => {
    const top = project();
    await run(top, 'echo more >> a.txt');
    const { path } = JSON.parse((await runInProcess(top, ['open', '1', 'it'])).stdout);
    write(path, { '.notes/a.md': 'x', 'b.txt': 'b\n' });
    await runInProcess(top, ['reply', '1', 'it']);
    expect(changed(top)).toEqual(['a.txt', 'b.txt']);
  });
});

it('tells an agent in its next attempt that it left its work on another branch', async () => {
  const top = repository('branch', { 'a.txt': 'a\n' });
  const aside =
    'git switch -qc side && echo b >> a.txt && git commit -qam work && git checkout -q -';
  const { stdout } = await run(
    top,
    `case {prompt} in *"on the branch side"*) echo b >> a.txt ;; *) ${aside} ;; esac`,
  );
  const { attempts } = JSON.parse(stdout).tasks[0];
  expect(attempts.map(({ outcome }) => outcome)).toEqual(['refused', 'landed']);
  expect(attempts[0].violations[0].detail).toContain('left work on the branch side');
});

describe.each(['blob:none', 'tree:0'])('a sparse clone with the filter %s', (filter) => {
  function sparseClone() {
    const origin = repository('origin', { 'web/a.txt': 'a\n', 'api/b.txt': 'old\n' });
    commit(origin, { 'api/b.txt': 'new\n' });
    git(origin, 'config', 'uploadpack.allowFilter', 'true');
    const top = join(temporaryDirectory('sparse'), 'clone');
    git(origin, 'clone', '-q', `--filter=${filter}`, '--sparse', `file://${origin}`, top);
    git(top, 'sparse-checkout', 'set', 'web');
    return top;
  }

  /** Runs the recommended command, in a subdirectory. */
  function follow({ code, stdout }, top) {
    expect(code).toBe(4);
    execFileSync('sh', ['-c', /`(git [^`]*)`/.exec(JSON.parse(stdout).next)[1]], {
      cwd: join(top, 'web'),
      stdio: 'pipe',
    });
  }

  it('runs and lands a task after the command that the error and the doctor give', async () => {
    const top = sparseClone();
    const refused = await run(top, 'cat api/b.txt >> web/a.txt');
    const { findings } = JSON.parse((await runInProcess(top, ['doctor'])).stdout);
    expect(findings).toContainEqual(
      expect.objectContaining({ state: 'missing', next: JSON.parse(refused.stdout).next }),
    );

    follow(refused, top);
    expect((await run(top, 'cat api/b.txt >> web/a.txt')).code).toBe(0);
    expect((await runInProcess(top, ['land'])).code).toBe(0);
    expect(readFileSync(join(top, 'web/a.txt'), 'utf8')).toBe('a\nnew\n');
  });

  it.each([[[]], [['HEAD~..HEAD']]])(
    'checks %j after the command that the error gives',
    async (range) => {
      const top = sparseClone();
      write(top, { 'web/a.txt': 'edited\n' });
      const check = () =>
        runInProcess(top, ['check', ...range, '--check', 'test -s api/b.txt', '--evidence', 'off']);
      follow(await check(), top);
      const { code, stdout } = await check();
      expect(code).toBe(0);
      expect(JSON.parse(stdout).filesTotal).toBe(1);
    },
  );
});
