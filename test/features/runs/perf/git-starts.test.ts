import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { detectSandbox, direct } from '../../../../src/runtime/embedded/index.ts';
import { openRepository, readObjects } from '../../../../src/features/runs/workspace/io/index.ts';
import { BIN } from '../../../support/cli.ts';
import {
  commit,
  executable,
  makeRepository,
  sh,
  unicodeDirectory,
  write,
} from '../repository/support.ts';

/**
 * Runs the CLI, which must succeed, and returns the arguments of each git process that it started.
 */
function gitStarts(top: string, ...args: string[]): string[] {
  const bin = unicodeDirectory();
  const log = join(bin, 'log');
  const git = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
  executable(join(bin, 'git'), `#!/bin/sh\nprintf '%s\\n' "$*" >> '${log}'\nexec '${git}' "$@"\n`);
  const env = {
    PATH: `${bin}:${process.env.PATH}`,
    HOME: unicodeDirectory(),
    SKEIN_CACHE: unicodeDirectory(),
  };
  execFileSync(process.execPath, [BIN, ...args], { cwd: top, env, stdio: 'pipe' });
  return readFileSync(log, 'utf8')
    .replaceAll(/-c \S+ /g, '')
    .trimEnd()
    .split('\n');
}

// Without the sandbox, a run also looks for changes to the user's repository.
const isSandboxed = (await detectSandbox()).mode === 'full';

it.runIf(isSandboxed)(
  'in a sandbox (full), starts git at most 33 times for a trivial run',
  async ({ annotate }) => {
    await annotate('starts the CLI');
    const top = makeRepository({ 'a.txt': 'a\n' });
    const started = gitStarts(
      top,
      'run',
      '-m',
      'edit',
      '--agent',
      'echo b > a.txt',
      '--check',
      'true',
    );
    expect(sh(top, 'show', 'skein/1:a.txt')).toBe('b');
    expect(started.length, started.join('\n')).toBeLessThanOrEqual(33);
  },
);

it.runIf(isSandboxed)(
  'in a sandbox (full), starts git at most 24 times for a trivial check',
  async ({ annotate }) => {
    await annotate('starts the CLI');
    const top = makeRepository({ 'a.txt': 'a\n' });
    write(top, { 'a.txt': 'b\n' });
    const started = gitStarts(top, 'check', '--check', 'true');
    expect(started.length, started.join('\n')).toBeLessThanOrEqual(24);
  },
);

it('notices a new commit, a new global setting and another git between two runs of one process', async () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const io = { exec: direct };
  const top = makeRepository();
  const home = unicodeDirectory();
  vi.stubEnv('PATH', `${home}:${process.env.PATH}`);
  vi.stubEnv('GIT_CONFIG_GLOBAL', join(home, 'config'));
  expect(await openRepository(io, top)).toMatchObject({ sparse: false });

  const head = commit(top, { 'c.txt': 'c\n' });
  write(home, { config: '[core]\nsparseCheckout = true\n' });
  expect(await openRepository(io, top)).toMatchObject({ head, sparse: true });

  executable(join(home, 'git'), '#!/bin/sh\necho git version 2.37.9\n');
  expect(await openRepository(io, top)).toMatchObject({ message: 'git version 2.37.9 is too old' });
});

it.each(['sha1', 'sha256'])(
  'reads a batch of %s objects past missing and invalid names',
  async (format) => {
    const top = makeRepository({ empty: '', header: 'abc blob 3\n' }, [
      `--object-format=${format}`,
    ]);
    const names = ['abc blob 3', 'HEAD:empty', 'HEAD\nHEAD', 'HEAD:none', 'HEAD:header'];
    const objects = await readObjects({ exec: direct }, { cwd: top }, names);
    expect([...objects].map(([name, { content }]) => `${name}=${content.toString()}`)).toEqual([
      'HEAD:empty=',
      'HEAD:header=abc blob 3\n',
    ]);
  },
);
