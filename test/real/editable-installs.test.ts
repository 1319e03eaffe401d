import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { matrix } from '../seeds.ts';
import { runCheck } from '../../src/features/runs/checks/io/run.ts';
import { confiner } from '../../src/features/runs/workspace/confinement.ts';
import { connectSupervisor } from '../../src/runtime/embedded/index.ts';
import { canConfine } from '../runtime/supervisor/confined-machine.ts';
import { check, Repository } from '../features/runs/checks/repository.ts';

// Only in CI: the build backends come from the registry.
const hasPip =
  process.env.CI !== undefined && spawnSync('python3', ['-m', 'pip', '-V']).status === 0;

describe.skipIf(!hasPip)('an editable install (needs pip and its registry)', () => {
  const layouts: [string, string, string, string[]][] = [
    ['a path entry', 'src/pkg', '[tool.setuptools.packages.find]\nwhere = ["src"]', []],
    [
      'a directory of another name',
      'lib',
      '[tool.setuptools]\npackages = ["pkg"]\npackage-dir = { pkg = "lib" }',
      [],
    ],
    ['a finder', 'pkg', '[tool.setuptools]\npackages = ["pkg"]', []],
    [
      'a namespace package',
      'src/pkg',
      '[tool.setuptools.packages.find]\nwhere = ["src"]',
      ['__init__.py'],
    ],
  ];
  it.each(matrix(layouts, 2))(
    'makes checks import the changed code through %s',
    async (_, directory, settings, without) => {
      const modules = ['__init__.py', 'a.py', 'gone.py'].filter((name) => !without.includes(name));
      const repository = await Repository.make({
        '.gitignore': '.venv\n*.egg-info\n',
        'pyproject.toml': `[project]\nname = "pkg"\nversion = "1"\n${settings}\n`,
        ...Object.fromEntries(modules.map((name) => [`${directory}/${name}`, 'value = "user"\n'])),
      });
      const { top, home } = repository;
      execFileSync('python3', ['-m', 'venv', '--without-pip', '.venv'], { cwd: top });
      execFileSync(
        'python3',
        ['-m', 'pip', '--python', '.venv/bin/python', 'install', '-qe', '.'],
        { cwd: top },
      );
      const clone = join(home, 'tree');
      await repository.checkout(repository.tree(), clone);
      writeFileSync(join(clone, directory, 'a.py'), 'value = "change"\n');
      rmSync(join(clone, directory, 'gone.py'));

      mkdirSync(join(clone, '.git'));
      const temp = join(home, 'temp');
      mkdirSync(temp);
      const warden = await connectSupervisor({
        run: '1',
        record: join(home, 'processes.jsonl'),
        sockets: join(home, 's'),
      });
      onTestFinished(() => warden.close());
      const io = confiner({ places: repository.places })(
        'test',
        top,
        repository.io('k', warden.exec),
      );
      const listing = () =>
        execFileSync('find', ['.venv', '-type', 'f'], { cwd: top, encoding: 'utf8' });
      const before = listing();

      for (const sandbox of canConfine ? (['none', 'full'] as const) : (['none'] as const)) {
        const options = { ...io, sandbox, env: process.env, passEnv: [] };
        for (const python of ['python', 'python -I', 'env -i "$(command -v python)"']) {
          const run = async (code: string) =>
            (
              await runCheck(
                check(`${python} -c '${code}'`),
                { directory: clone, source: top, temp },
                options,
              )
            ).tail;
          expect(await run('import pkg.a; print(pkg.a.value)'), `${sandbox}: ${python}`).toBe(
            'change',
          );
          expect(await run('import pkg.gone'), `${sandbox}: ${python}`).toContain(
            "No module named 'pkg.gone'",
          );
        }
      }
      expect(listing()).toBe(before);
    },
    180_000,
  );
});
