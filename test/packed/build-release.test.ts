/** `.ci/build-release`, with git and npm, in a small repository that has two releases. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';

function repository(prepack = 'cp source.sh built.sh') {
  const home = temporaryDirectory('releases');
  const top = join(home, 'repository');
  const env = {
    PATH: process.env.PATH,
    HOME: home,
    npm_config_offline: 'true',
    npm_config_update_notifier: 'false',
  };
  const options = { cwd: top, env, encoding: 'utf8' } as const;
  const git = (...args) =>
    execFileSync(
      'git',
      ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args],
      options,
    );

  mkdirSync(join(top, 'test'), { recursive: true });
  cpSync('.ci', join(top, '.ci'), { recursive: true });
  git('init', '-q');
  for (const version of ['1.0.0', '2.0.0', '3.0.0-unreleased']) {
    const manifest = {
      name: 'skein',
      version,
      bin: 'built.sh',
      scripts: { prepack },
      devDependencies: {},
    };
    writeFileSync(join(top, 'package.json'), JSON.stringify(manifest));
    writeFileSync(
      join(top, 'package-lock.json'),
      JSON.stringify({ lockfileVersion: 3, packages: {} }),
    );
    writeFileSync(join(top, 'source.sh'), `#!/bin/sh\necho ${version}\n`);
    git('add', '.');
    git('commit', '-qm', version);
    if (!version.endsWith('unreleased')) {
      appendFileSync(join(top, 'test/releases.txt'), `${version} ${git('rev-parse', 'HEAD')}`);
    }
  }
  return { home, top, git, run: (...args) => spawnSync('bash', args, options) };
}

it('builds and installs the latest release only once', () => {
  const { run } = repository();
  const { status, stdout, stderr } = run('.ci/build-release');
  expect(status, stderr).toBe(0);
  expect(execFileSync(stdout.trim(), { encoding: 'utf8' })).toBe('2.0.0\n');
  expect(run('.ci/build-release')).toMatchObject({ status: 0, stdout, stderr: '' });
});

it('caches nothing of a build that fails', () => {
  const { home, run } = repository('exit 7');
  expect(run('.ci/build-release')).toMatchObject({ status: 7, stdout: '' });
  expect(readdirSync(join(home, '.cache/skein-ci-releases'))).toEqual([]);
});

it('says how to fetch the history in a shallow clone', () => {
  const { top, git, run } = repository();
  git('clone', '-q', '--depth=1', `file://${top}`, '../shallow');
  const { status, stderr } = run('../shallow/.ci/build-release');
  expect(status).toBe(1);
  expect(stderr).toMatch(/release 2\.0\.0.*git fetch --unshallow/);
});
