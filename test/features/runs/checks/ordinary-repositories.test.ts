import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { treeOnDisk } from '../../../../src/features/runs/checks/io/detection/redetect.ts';
import { languageEnv } from '../../../../src/features/runs/workspace/io/environment/languages.ts';
import { checkOutTree } from '../../../../src/features/runs/workspace/io/index.ts';
import { outcome, project } from './changes.ts';
import { Repository } from './repository.ts';

async function committed(files: Record<string, string>): Promise<Repository> {
  const repository = await Repository.make(files);
  repository.tree();
  repository.git(['commit', '-qm', 'first']);
  return repository;
}

async function checkedOut(repository: Repository, name: string): Promise<string> {
  const into = join(repository.home, name);
  await checkOutTree(repository.top, repository.git(['write-tree']), into, repository.io(name));
  return into;
}

describe('the checkout of a check', () => {
  it('has the history and the tags', async () => {
    const repository = await committed({ a: '' });
    repository.git(['tag', '-am', 'release', 'v1.2.0']);
    const into = await checkedOut(repository, 'tree');
    expect(repository.git(['describe', '--dirty'], {}, into)).toMatch(/^v1\.2\.0-1-g[0-9a-f]+$/);
    expect(repository.git(['log', '-1', '--format=%s', 'HEAD^'], {}, into)).toBe('first');
  });

  it('has a submodule at its recorded commit, whose files define no check', async () => {
    const [repository, module] = [
      await committed({ a: '' }),
      await committed({ 'go.mod': 'recorded' }),
    ];
    repository.git([
      '-c',
      'protocol.file.allow=always',
      'submodule',
      '-q',
      'add',
      module.top,
      'third/m',
    ]);
    await repository.write({ 'third/m/go.mod': 'edited' });
    const into = await checkedOut(repository, 'tree');
    expect(readFileSync(join(into, 'third/m/go.mod'), 'utf8')).toBe('recorded');
    expect(repository.git(['status', '--porcelain'], {}, into)).toBe('');
    expect((await treeOnDisk(into)).treeFiles).toEqual(['.gitmodules', 'a']);

    repository.git(['update-index', '--cacheinfo', `160000,${'1'.repeat(40)},third/m`]);
    expect(existsSync(join(await checkedOut(repository, 'unknown'), 'third/m/go.mod'))).toBe(false);
  });

  it("takes the place of the working tree in the user's PYTHONPATH", async () => {
    const repository = await committed({ 'lib/a.py': '', '.gitignore': 'deps' });
    await repository.write({ 'deps/x-1.dist-info/METADATA': '' });
    const into = await checkedOut(repository, 'tree');
    const { extra } = await languageEnv(into, repository.top, '', '/temp', {
      PYTHONPATH: `lib:deps:${repository.home}`,
    });
    expect(extra.PYTHONPATH).toBe(`${into}/lib:${repository.top}/deps:${repository.home}`);
  });
});

describe.skipIf(spawnSync('make', ['--version']).status !== 0)(
  'a make target whose program is not installed',
  () => {
    const lint = 'lint:\n\tno-such-linter src\n';

    it('is reported, and leaves the verdict to the tests', async () => {
      const { baseline, change } = await project({
        Makefile: `${lint}test:\n\ttest -f a\n`,
        a: '',
      });
      expect(baseline.unusable).toBeUndefined();
      expect(baseline.notes.join()).toMatch(
        /make lint does not judge changes until it passes.*no-such-linter: not found/,
      );
      expect(outcome(await change({ b: '' }))).toEqual([]);
      expect(outcome(await change({ a: null }))[0]).toMatch(/^green-turned-red make test/);
    });

    it('is reported when the Makefile names it by a path', async () => {
      const { baseline } = await project({
        Makefile: 'lint:\n\t$(GOPATH)/bin/no-such-linter run\ntest:\n\ttrue\n',
      });
      expect(baseline.unusable).toBeUndefined();
      expect(baseline.notes.join()).toMatch(
        /make lint does not judge changes until it passes.*\/bin\/no-such-linter: not found/,
      );
    });

    it.each([
      ['nothing else runs tests', lint, undefined, 'make lint'],
      ['it runs the tests', 'lint:\n\ttrue\ntest:\n\tno-such-linter\n', undefined, 'make test'],
      ['the user named it', `${lint}test:\n\ttrue\n`, ['make lint', 'make test'], 'make lint'],
    ])('is unusable when %s', async (_, Makefile, checks, check) => {
      const { baseline } = await project({ Makefile }, checks);
      expect(baseline.unusable).toMatchObject([
        { check, cause: expect.stringContaining('no-such-linter: not found') },
      ]);
    });
  },
);
