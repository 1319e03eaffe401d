/** Filters and signing with the real programs, and the oldest supported git. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as repository from '../../src/features/runs/workspace/io/index.ts';
import { FIX, project, REPRODUCTION, TASK } from '../features/runs/evidence/project.ts';
import { skein } from '../features/runs/process.ts';
import { land, twoTasks } from '../features/runs/repository/land.ts';
import {
  bench,
  commit,
  executable,
  exists,
  makeRepository,
  sh,
  unicodeDirectory,
} from '../features/runs/repository/support.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { TOOLS } from './hooked-checks.ts';

const OLDEST_GIT = `${TOOLS}-oldest-git/bin`;

const has = (program: string): boolean => spawnSync(program, ['--version']).error === undefined;
const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');
const allObjects = (top: string): string => sh(top, 'cat-file', '--batch-all-objects', '--batch');

it.skipIf(!has('git-lfs'))(
  'with git-lfs: edits real content, stores it for the user, and refuses an edit of a pointer',
  async () => {
    const top = makeRepository();
    sh(top, 'lfs', 'install', '--local', '--skip-repo');
    const absent = `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 9\n`;
    commit(top, {
      '.gitattributes': '*.csv filter=lfs -text\n',
      'data.csv': 'row\n',
      'absent.csv': absent,
    });
    const b = await bench(top);
    const { path } = await b.workspace();
    expect(read(path, 'data.csv')).toBe('row\n');
    expect(read(path, 'absent.csv')).toEqual(absent);
    expect(sh(path, 'status', '--porcelain')).toBe('');
    appendFileSync(join(path, 'absent.csv'), 'row\n');
    expect((await b.take(path)).violations[0]!.detail).toMatch(
      /^absent\.csv: its Git LFS content is not on this machine/,
    );
    const rows = 'another row\n'.repeat(1000);
    await b.attempt('t', {
      'data.csv': rows,
      'new.dat': 'tracked now',
      '.gitattributes': '*.csv filter=lfs -text\n*.dat filter=lfs -text\n',
    });
    expect(allObjects(top)).not.toMatch(/another row|tracked now/);
    await land(b);
    expect(read(top, 'data.csv')).toEqual(rows);
    expect(read(top, 'new.dat')).toBe('tracked now');
    expect(sh(top, 'status', '--porcelain')).toBe('');
    expect(
      exists(join(top, '.git', 'lfs', 'logs')) &&
        readdirSync(join(top, '.git', 'lfs', 'logs')).length > 0,
    ).toBe(false);
  },
);

it.skipIf(!has('git-crypt'))(
  'with git-crypt: the agent sees clear text and the repository never does',
  async () => {
    const top = makeRepository();
    execFileSync('git-crypt', ['init'], { cwd: top, stdio: 'ignore' });
    commit(top, {
      '.gitattributes': 'vault/** filter=git-crypt diff=git-crypt\n',
      'vault/dev.conf': 'apple\n',
    });
    const b = await bench(top);
    const { path } = await b.workspace();
    expect(read(path, 'vault/dev.conf')).toBe('apple\n');
    expect(sh(path, 'status', '--porcelain')).toBe('');
    await b.attempt('t', { 'vault/dev.conf': 'banana\n', 'vault/new.conf': 'cherry\n' });
    await land(b);
    expect(read(top, 'vault/new.conf')).toBe('cherry\n');
    expect(sh(top, 'status', '--porcelain')).toBe('');
    expect(allObjects(top)).not.toMatch(/apple|banana|cherry/);
  },
);

async function expectSigned(configure: (top: string) => void): Promise<void> {
  const b = await twoTasks();
  for (const setting of ['user.name Ada', 'user.email ada@example.org', 'commit.gpgSign true']) {
    sh(b.top, 'config', ...setting.split(' '));
  }
  configure(b.top);
  expect(await land(b)).toMatchObject({
    notes: [expect.stringContaining('every commit is signed')],
  });
  expect(
    execFileSync('git', ['log', '--format=%G? %an %cn', `${b.base}..`], { cwd: b.top }).toString(),
  ).toBe('G claude Ada\n'.repeat(2));
  expect(await repository.planLand(b.io, b.top, b.run)).toMatchObject({ kind: 'nothing' });
}

it.skipIf(!has('ssh-keygen'))('with ssh-keygen: signs every commit', async () => {
  const key = join(unicodeDirectory(), 'key');
  execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', key]);
  executable(`${key}.allowed`, `ada@example.org ${readFileSync(`${key}.pub`, 'utf8')}`);
  await expectSigned((top) => {
    sh(top, 'config', 'gpg.format', 'ssh');
    sh(top, 'config', 'user.signingKey', key);
    sh(top, 'config', 'gpg.ssh.allowedSignersFile', `${key}.allowed`);
  });
});

it.skipIf(!has('gpg'))('with gpg: signs every commit', async () => {
  const home = temporaryDirectory('gpg');
  vi.stubEnv('GNUPGHOME', home);
  onTestFinished(() => {
    execFileSync('gpgconf', ['--homedir', home, '--kill', 'gpg-agent']);
    vi.unstubAllEnvs();
  });
  execFileSync(
    'gpg',
    ['--batch', '--passphrase', '', '--quick-generate-key', 'Ada <ada@example.org>', 'ed25519'],
    {
      stdio: 'ignore',
    },
  );
  await expectSigned(() => {});
});

it.skipIf(!has(`${OLDEST_GIT}/git`))(
  'with git 2.38: resolves conflicts, confirms, lands and checks',
  { timeout: 600_000 },
  async () => {
    const top = project({ 'NEWS.md': '# News\n', setting: 'none\n' });
    sh(top, 'config', 'user.name', 'Dev');
    sh(top, 'config', 'user.email', 'dev@example.invalid');
    const script = join(top, '../agent.sh');
    writeFileSync(
      script,
      `case "$SKEIN_PROMPT" in 'Write a reproduction'*) ${REPRODUCTION}exit;; esac
    if grep -q '^<<<<' setting; then echo left right > setting; grep -v '^[<=>|]' NEWS.md > kept; mv kept NEWS.md; exit; fi
    case "$SKEIN_TASK" in
    *blank*) ${FIX};;
    *left*) echo left > setting; echo '- left' >> NEWS.md;;
    *right*) echo right > setting; echo '- right' >> NEWS.md;;
    esac`,
    );
    const agent = `--agent=sh ${script}`;
    const env = { PATH: `${OLDEST_GIT}:${process.env.PATH}` };
    const succeeds = async (...args: string[]) => {
      const { code, out } = await skein(top, args, env).ended;
      expect(code, out).toBe(0);
      return JSON.parse(out);
    };
    expect((await skein(top, ['doctor'], env).ended).out).toContain('2.38.1');

    // By default, a small or busy machine takes the tasks in turn, and they would not conflict.
    const { tasks } = await succeeds(
      'run',
      '-m',
      'Set left',
      '-m',
      'Set right',
      agent,
      '--max-agents=2',
    );
    const outcomes = tasks.flatMap(({ attempts }) => attempts.map(({ outcome }) => outcome));
    expect(outcomes.toSorted()).toEqual(['conflict', 'landed', 'landed']);
    commit(top, { 'README.md': 'The branch has moved.\n' });
    await succeeds('land');
    expect(read(top, 'setting')).toBe('left right\n');
    expect(read(top, 'NEWS.md').trim().split('\n').toSorted()).toEqual([
      '# News',
      '- left',
      '- right',
    ]);

    const reproduced = await succeeds('run', '-m', TASK, agent, '--reproduce');
    expect(reproduced.tasks).toMatchObject([{ evidence: { label: 'confirmed' } }]);

    execFileSync('sh', ['-c', FIX + REPRODUCTION], { cwd: top });
    expect(await succeeds('check')).toMatchObject({ verdict: 'passed', label: 'verified' });
  },
);
