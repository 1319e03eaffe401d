import { existsSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  copyGrantedFiles,
  grantedFilesStamp,
} from '../../../../src/features/runs/workspace/io/index.ts';
import { outcome, project } from './changes.ts';
import { Repository } from './repository.ts';

const manifest = (scripts: object) => ({ 'package.json': JSON.stringify({ scripts }) });
/** CI's steps run only in the full sandbox. */
const sandboxed = (files, checks) => project(files, checks, 'full');

describe('an optional check', () => {
  it('rejects a change that breaks it', async () => {
    const { change } = await project({
      ...manifest({ test: 'test -f a', 'test:types': 'test ! -f b' }),
      a: '',
    });
    expect(outcome(await change({ b: '' }))).toEqual([
      expect.stringMatching(/^green-turned-red npm run test:types/),
    ]);
  });

  it.each(['posttest', 'lint'])('is skipped when it cannot run: %s', async (script) => {
    const { baseline, change } = await project({
      ...manifest({ test: 'test -f a', [script]: 'no-such-tool' }),
      a: '',
    });
    expect(baseline.unusable).toBeUndefined();
    expect(baseline.notes.join()).toMatch(/does not judge changes until it passes.*no-such-tool/);
    expect(outcome(await change({ b: '' }))).toEqual([]);
  });

  it('stops the run when no other check runs tests', async () => {
    const { baseline } = await project(manifest({ 'test:unit': 'no-such-runner' }));
    expect(baseline.unusable).toMatchObject([{ check: 'npm run test:unit' }]);
  });

  it('from CI is ignored until it passes on this machine', async () => {
    const { change, land } = await sandboxed({
      ...manifest({ test: 'test -f a' }),
      '.github/workflows/ci.yml': 'on: push\njobs: { a: { steps: [{ run: sh lint.sh }] } }',
      'lint.sh': '! grep -Hn bad a.c',
      a: '',
      'a.c': 'x\n bad\n',
    });
    const unaltered = { altersChecks: false };
    expect(outcome(await change({ 'a.c': ' bad\n also bad\n' }, unaltered))).toEqual([]);
    await change({ 'a.c': 'good\n' }, unaltered);
    land();
    expect(outcome(await change({ 'a.c': ' bad\n' }, unaltered))[0]).toMatch(
      /^finding-added sh lint.sh/,
    );
  });
});

describe('a build check detected in a CI workflow', () => {
  const workflow = {
    '.github/workflows/ci.yml':
      'on: push\njobs: { a: { steps: [{ run: sh build.sh }, { run: npm test }] } }',
  };
  const site = {
    ...workflow,
    ...manifest({ test: 'test -f a' }),
    'build.sh': 'cp page out',
    page: '',
    a: '',
  };
  const unaltered = { altersChecks: false };

  it('rejects a change that breaks it', async () => {
    const { change } = await sandboxed(site);
    expect(outcome(await change({ page: null }))).toEqual([
      expect.stringMatching(/^green-turned-red sh build.sh/),
    ]);
  });

  it('provides its output to the tests that follow it', async () => {
    const { baseline } = await sandboxed({ ...site, ...manifest({ test: 'test -f out' }) });
    expect(baseline.verdicts.map(({ status }) => status)).toEqual(['green', 'green']);
  });

  it('blocks nothing if it fails on the base, even as the only check', async () => {
    const { baseline, change } = await sandboxed({
      '.gitlab-ci.yml': 'a: { script: sh build.sh }',
      'build.sh': 'exit 1',
    });
    expect(baseline.unusable).toBeUndefined();
    expect(baseline.notes.join()).toContain('sh build.sh does not judge changes until it passes');
    expect(outcome(await change({ b: '' }, unaltered))).toEqual([]);
  });

  it('is not added to explicitly configured checks', async () => {
    const { change } = await sandboxed(site, ['test -f a']);
    expect((await change({ page: null })).verdicts.map(({ check }) => check)).toEqual([
      'test -f a',
    ]);
  });

  it('is not added to a run in progress, whose checks only a change can alter', async () => {
    const check = {
      directory: '',
      kind: 'tests',
      timeout: 60_000,
      source: 'package.json scripts.test',
    } as const;
    const stored = [
      { ...check, name: 'earlier name', command: 'test -f a' },
      { ...check, name: 'undetected now', command: 'test -d .' },
    ];
    const { baseline, change } = await project(site, undefined, 'none', stored);
    expect(baseline.verdicts.map((verdict) => verdict.check)).toEqual([
      'earlier name',
      'undetected now',
    ]);

    const { verdicts } = await change({
      page: null,
      ...manifest({ test: 'test -f a', lint: 'ls' }),
    });
    expect(verdicts.map((verdict) => verdict.check).toSorted()).toEqual([
      'earlier name',
      'npm run lint',
      'undetected now',
    ]);
  });
});

it('copies generated version files into a checkout, and no other ignored file', async () => {
  const ignored = {
    'p/_version.py': '__version__ = "1"',
    'p/version.ts': 'export const apiKey = "x"',
    'p/parser.py': '',
    'p/.env': '',
    'p/dist/version.js': '',
    'p/version.go': '',
  };
  const gitignore = '*version.py\n*.ts\nparser.py\n.env\ndist\n';
  const repository = await Repository.make({
    'p/a.py': '',
    '.gitignore': gitignore,
    '.git/info/exclude': '*.go',
    ...ignored,
  });
  symlinkSync('.env', join(repository.top, 'p/version.py'));
  const into = join(repository.home, 'tree');
  await repository.checkout(repository.tree(), into);
  await copyGrantedFiles(repository.top, into, undefined);
  expect(
    [...Object.keys(ignored), 'p/version.py'].filter((path) => existsSync(join(into, path))),
  ).toEqual(['p/_version.py']);

  const stamp = await grantedFilesStamp(repository.top, undefined);
  await repository.write({ 'p/_version.py': '__version__ = "2"' });
  expect(await grantedFilesStamp(repository.top, undefined)).not.toBe(stamp);
});

it('keeps rustup from downloading the components of a toolchain file', async () => {
  const { baseline } = await project({ 'Cargo.toml': '' }, ['test "$RUSTUP_AUTO_INSTALL" = 0']);
  expect(baseline.verdicts).toMatchObject([{ status: 'green' }]);
});
