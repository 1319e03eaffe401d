/** Filters and signing with the real programs. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import * as repository from '../../src/shared/workspace/index.ts';
import { land, twoTasks } from '../features/run/repository/land.ts';
import { bench, commit, executable, exists, makeRepository, sh, unicodeDirectory } from '../features/run/repository/support.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const has = (program: string): boolean => spawnSync(program, ['--version']).error === undefined;
const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');
const allObjects = (top: string): string => sh(top, 'cat-file', '--batch-all-objects', '--batch');

it.skipIf(!has('git-lfs'))(
  'with git-lfs: edits real content, stores it for the user, and refuses an edit of a pointer',
  async () => {
    const top = makeRepository();
    sh(top, 'lfs', 'install', '--local', '--skip-repo');
    const absent = `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 9\n`;
    commit(top, { '.gitattributes': '*.csv filter=lfs -text\n', 'data.csv': 'row\n', 'absent.csv': absent });
    const b = await bench(top);
    const { path } = await b.workspace();
    expect(read(path, 'data.csv')).toBe('row\n');
    expect(read(path, 'absent.csv')).toEqual(absent);
    expect(sh(path, 'status', '--porcelain')).toBe('');
    appendFileSync(join(path, 'absent.csv'), 'row\n');
    expect((await b.take(path)).violations[0]!.detail).toMatch(/^absent\.csv: its Git LFS content is not on this machine/);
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
    expect(exists(join(top, '.git', 'lfs', 'logs')) && readdirSync(join(top, '.git', 'lfs', 'logs')).length > 0).toBe(false);
  },
);

it.skipIf(!has('git-crypt'))('with git-crypt: the agent sees clear text and the repository never does', async () => {
  const top = makeRepository();
  execFileSync('git-crypt', ['init'], { cwd: top, stdio: 'ignore' });
  commit(top, { '.gitattributes': 'vault/** filter=git-crypt diff=git-crypt\n', 'vault/dev.conf': 'apple\n' });
  const b = await bench(top);
  const { path } = await b.workspace();
  expect(read(path, 'vault/dev.conf')).toBe('apple\n');
  expect(sh(path, 'status', '--porcelain')).toBe('');
  await b.attempt('t', { 'vault/dev.conf': 'banana\n', 'vault/new.conf': 'cherry\n' });
  await land(b);
  expect(read(top, 'vault/new.conf')).toBe('cherry\n');
  expect(sh(top, 'status', '--porcelain')).toBe('');
  expect(allObjects(top)).not.toMatch(/apple|banana|cherry/);
});

async function expectSigned(configure: (top: string) => void): Promise<void> {
  const b = await twoTasks();
  for (const setting of ['user.name Ada', 'user.email ada@example.org', 'commit.gpgSign true']) {
    sh(b.top, 'config', ...setting.split(' '));
  }
  configure(b.top);
  expect(await land(b)).toMatchObject({ notes: [expect.stringContaining('every commit is signed')] });
  expect(execFileSync('git', ['log', '--format=%G? %an %cn', `${b.base}..`], { cwd: b.top }).toString()).toBe(
    'G claude Ada\n'.repeat(2),
  );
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
  execFileSync('gpg', ['--batch', '--passphrase', '', '--quick-generate-key', 'Ada <ada@example.org>', 'ed25519'], {
    stdio: 'ignore',
  });
  await expectSigned(() => {});
});
