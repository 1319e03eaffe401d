import { existsSync } from 'node:fs';
import { mkdir, readdir, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { parseRequirements } from '../../../../src/features/runs/workspace/io/environment/install/python-requirements.ts';
import {
  type InstallContext,
  dependencyProblem,
} from '../../../../src/features/runs/workspace/io/environment/install/request.ts';
import { installOnce } from '../../../../src/features/runs/workspace/io/environment/install/store.ts';
import { userWith, writeFiles } from './installing.ts';

const manifest = (dependencies: object, more: object = {}): string =>
  JSON.stringify({ name: 'app', dependencies, ...more });

async function user(files: Record<string, string> = {}) {
  const made = await userWith({
    'package.json': manifest({ a: '1', b: '1' }),
    'package-lock.json': '{"version":"1.0.0","packages":{}}',
    'node_modules/a/index.js': '',
    'node_modules/b/index.js': '',
    ...files,
  });
  return made;
}

describe('dependencies that need no package manager', () => {
  it("links the user's packages when only the version, scripts or order differ", async () => {
    const { checkout, started } = await user();
    const found = await checkout({
      'package.json': manifest({ b: '1', a: '1' }, { version: '2.0.0', scripts: { test: 'x' } }),
      'package-lock.json': '{"version":"2.0.0","packages":{}}',
    });
    expect(found).toMatchObject({ problem: null, notes: [], directories: [] });
    expect(existsSync(join(found.clone, 'node_modules/a'))).toBe(true);
    expect(started).toEqual([]);
  });

  it('unlinks a removed dependency and reports an added one as untested if it cannot install', async () => {
    const bun = { packageManager: 'bun@1.2.0' };
    const { checkout } = await user({ 'package.json': manifest({ a: '1', b: '1' }, bun) });
    const fewer = await checkout({ 'package.json': manifest({ a: '1' }, bun) });
    expect(fewer.problem).toBeNull();
    expect(await readdir(join(fewer.clone, 'node_modules'))).toEqual(['a']);
    const more = { 'package.json': manifest({ a: '2', b: '1' }, bun) };
    expect((await checkout(more)).problem).toEqual({
      kind: 'unsupported',
      detail: expect.stringContaining('`setup:`'),
    });
    expect((await checkout(more, { setup: 'make' })).problem?.kind).toBe('unsupported');
    expect((await checkout(more, { setup: 'bun install' })).problem).toBeNull();
  });

  it('names a manifest that is no longer JSON', async () => {
    const { problem: found } = await (await user()).checkout({ 'package.json': '{' });
    expect(found).toEqual({
      kind: 'broken',
      detail: 'the dependencies of package.json cannot be installed: it is not valid JSON',
    });
  });

  it("keeps committed packages instead of the user's", async () => {
    const found = await (
      await user({ '.gitignore': '' })
    ).checkout({ 'node_modules/a/index.js': 'new' });
    expect(await found.run('cat node_modules/a/index.js')).toBe('new');
  });

  it('reads Python requirements by group', async () => {
    const poetry =
      '[tool.poetry.dependencies]\npython = "^3.9"\na = "^1.2"\nb = "^0.3.1"\nc = { version = "~2.1" }\nd = "*"\n[dependency-groups]\ntests = ["e"]';
    expect(Object.fromEntries(await parseRequirements('pyproject.toml', poetry))).toEqual({
      '': ['a>=1.2,<2', 'b>=0.3.1,<0.4', 'c>=2.1,<2.2', 'd'],
      tests: ['e'],
    });
    expect([
      ...(
        await parseRequirements('requirements.txt', '-e .\na==1 \\\n  --hash=x\nb # c\n')
      ).values(),
    ]).toEqual([['a==1', 'b']]);
    expect([
      ...(
        await parseRequirements('setup.py', 'install_requires=["a[x]>=1", \'b\'], z=["c"]')
      ).values(),
    ]).toEqual([['a[x]>=1', 'b']]);
  });
});

describe('the cache of installed dependencies', () => {
  it('installs once for concurrent callers, caches no failure, and clears what a crash left', async () => {
    const { prepared } = (await user()).repository.places;
    const request = { prepared } as InstallContext;
    const crashed = join(prepared, 'installed', 'key-crashed');
    await mkdir(crashed, { recursive: true });
    await utimes(crashed, 1, 1);
    const failure = dependencyProblem('needs-network', 'package.json', 'x');
    expect(await installOnce(request, 'key', async () => failure)).toEqual({
      ok: false,
      problem: failure,
    });
    expect(await readdir(join(prepared, 'installed'))).toEqual([]);
    const built: string[] = [];
    const build = async (directory: string): Promise<null> => {
      built.push(directory);
      await writeFiles(directory, { done: '' });
      return null;
    };
    const both = await Promise.all([
      installOnce(request, 'key', build),
      installOnce(request, 'key', build),
    ]);
    expect(built).toHaveLength(1);
    expect(both).toEqual([0, 1].map(() => ({ ok: true, directory: built[0] })));
    expect(existsSync(join(built[0]!, 'done'))).toBe(true);
  });
});
