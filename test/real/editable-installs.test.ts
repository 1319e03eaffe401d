import { execFileSync, spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { scaled } from '../seeds.ts';
import { runCheck } from '../../src/features/run/io/checks/run.ts';
import { direct } from '../../src/runtime/embedded/index.ts';
import { check, Repository } from '../features/run/checks/repository.ts';

// Only in CI: the build backends come from the registry.
const hasPip = process.env.CI !== undefined && spawnSync('python3', ['-m', 'pip', '-V']).status === 0;

describe.skipIf(!hasPip)('an editable install (needs pip and its registry)', () => {
  const layouts: [string, string, string, string[]][] = [
    ['a path entry', 'src/pkg', '[tool.setuptools.packages.find]\nwhere = ["src"]', []],
    ['a directory of another name', 'lib', '[tool.setuptools]\npackages = ["pkg"]\npackage-dir = { pkg = "lib" }', []],
    ['a finder', 'pkg', '[tool.setuptools]\npackages = ["pkg"]', []],
    ['a namespace package', 'src/pkg', '[tool.setuptools.packages.find]\nwhere = ["src"]', ['__init__.py']],
  ];
  it.each(layouts.slice(0, scaled(2, 4)))(
    'leads checks to the change through %s',
    async (_, directory, settings, without) => {
      const modules = ['__init__.py', 'a.py', 'gone.py'].filter((name) => !without.includes(name));
      const repository = await Repository.make({
        '.gitignore': '.venv\n*.egg-info\n',
        'pyproject.toml': `[project]\nname = "pkg"\nversion = "1"\n${settings}\n`,
        ...Object.fromEntries(modules.map((name) => [`${directory}/${name}`, 'value = "user"\n'])),
      });
      onTestFinished(() => repository.remove());
      const { top, home } = repository;
      execFileSync('python3', ['-m', 'venv', '--without-pip', '.venv'], { cwd: top });
      execFileSync('python3', ['-m', 'pip', '--python', '.venv/bin/python', 'install', '-qe', '.'], { cwd: top });
      const clone = join(home, 'tree');
      await repository.checkout(repository.tree(), clone);
      writeFileSync(join(clone, directory, 'a.py'), 'value = "change"\n');
      rmSync(join(clone, directory, 'gone.py'));

      const options = { ...repository.io('k'), exec: direct, sandbox: 'none' as const, env: process.env, passEnv: [] };
      const run = (code: string) =>
        runCheck(check(`python -c '${code}'`), { directory: clone, source: top, temp: home }, options);
      expect((await run('import pkg.a; print(pkg.a.value)')).tail).toBe('change');
      expect((await run('import pkg.gone')).tail).toContain("No module named 'pkg.gone'");
    },
    180_000,
  );
});
