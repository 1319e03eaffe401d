import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { chmod, mkdir, readdir, stat, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  baselineActivity,
  checkActivity,
  Checks,
} from '../../../../src/features/runs/checks/io/index.ts';
import {
  languageEnv,
  externalLinkTargets,
  listMissingIgnoredFiles,
  copyUserModules,
  moduleLayers,
  provideDependencies,
} from '../../../../src/features/runs/workspace/io/index.ts';
import { mountModules } from '../../../../src/features/runs/workspace/io/environment/dependency-layers.ts';
import { detectSandbox } from '../../../../src/runtime/embedded/supervisor/sandbox.ts';
import { surveyWorkingTree } from '../../../../src/features/runs/workspace/io/environment/survey.ts';
import { direct } from '../../../../src/runtime/embedded/index.ts';
import { runInSandbox } from '../../../support/supervised.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { git, repository as gitRepository } from '../repositories.ts';
import { judge } from './judge.ts';
import { check, Repository } from './repository.ts';

async function link(top: string, links: Readonly<Record<string, string>>): Promise<void> {
  for (const [path, target] of Object.entries(links)) {
    await mkdir(join(top, dirname(path)), { recursive: true });
    await symlink(target, join(top, path));
  }
}

const manifest = (name: string, more: object = {}): string =>
  JSON.stringify({ name, version: '1.0.0', main: 'index.js', ...more });

/**
 * What is in git of a workspace of two packages, `app` using `lib`; app's test goes through
 * node_modules.
 */
const workspace = {
  '.gitignore': 'node_modules\n',
  'package.json': JSON.stringify({ private: true, workspaces: ['packages/*'] }),
  'packages/lib/package.json': manifest('@w/lib', { bin: { lib: 'bin.js' } }),
  'packages/lib/index.js': 'module.exports = (a, b) => a + b;',
  'packages/lib/bin.js': '#!/usr/bin/env node\nconsole.log(require("./index.js")(2, 2));',
  'packages/app/package.json': manifest('@w/app', { dependencies: { '@w/lib': '*', plugin: '*' } }),
  'packages/app/app.test.js': `const test = require('node:test'); const assert = require('node:assert');
test('adds', () => assert.equal(require('@w/lib')(1, 2), 3));
test('adds through the plugin', () => assert.equal(require('plugin')(1, 2), 3));`,
};

/** npm: packages are directories, siblings links; `plugin` and `deep` need the sibling. */
async function npmLayout(): Promise<Repository> {
  const repository = await Repository.make({
    ...workspace,
    'node_modules/plain/package.json': manifest('plain'),
    'node_modules/plain/index.js': 'module.exports = 1;',
    'node_modules/plain/cli.js': '#!/usr/bin/env node\n',
    'node_modules/deep/package.json': manifest('deep', { peerDependencies: { '@w/lib': '*' } }),
    'node_modules/deep/index.js': "module.exports = require('@w/lib');",
    'node_modules/plugin/package.json': manifest('plugin'),
    'node_modules/plugin/index.js': "module.exports = require('deep');",
    'node_modules/@s/scoped/package.json': manifest('@s/scoped'),
    'node_modules/@s/scoped/index.js': 'module.exports = 2;',
    'node_modules/.cache/x': 'mine',
    'node_modules/.vite/x': 'mine',
    'packages/app/node_modules/nested/package.json': manifest('nested'),
    'packages/app/node_modules/nested/index.js': 'module.exports = 3;',
  });
  await chmod(join(repository.top, 'packages/lib/bin.js'), 0o755);
  await link(repository.top, {
    'node_modules/@w/lib': '../../packages/lib',
    'node_modules/@w/app': '../../packages/app',
    'node_modules/.bin/plain': '../plain/cli.js',
    'node_modules/.bin/lib': '../../packages/lib/bin.js',
  });
  return repository;
}

/** pnpm: everything real is under `.pnpm`, with links beside each package to what it needs. */
async function pnpmLayout(): Promise<Repository> {
  const repository = await Repository.make({
    ...workspace,
    'pnpm-workspace.yaml': 'packages: [packages/*]\n',
    'node_modules/.modules.yaml': 'layoutVersion: 5\n',
    'node_modules/.pnpm/plain@1.0.0/node_modules/plain/package.json': manifest('plain'),
    'node_modules/.pnpm/plain@1.0.0/node_modules/plain/index.js': 'module.exports = 1;',
    'node_modules/.pnpm/deep@1.0.0_x/node_modules/deep/package.json': manifest('deep'),
    'node_modules/.pnpm/deep@1.0.0_x/node_modules/deep/index.js':
      "module.exports = require('@w/lib');",
    'node_modules/.pnpm/plugin@1.0.0_x/node_modules/plugin/package.json': manifest('plugin'),
    'node_modules/.pnpm/plugin@1.0.0_x/node_modules/plugin/index.js':
      "module.exports = require('deep');",
  });
  await link(repository.top, {
    'node_modules/plain': '.pnpm/plain@1.0.0/node_modules/plain',
    'node_modules/.pnpm/node_modules/plain': '../plain@1.0.0/node_modules/plain',
    'node_modules/.pnpm/node_modules/@w/lib': '../../../../packages/lib',
    'node_modules/.pnpm/deep@1.0.0_x/node_modules/@w/lib': '../../../../../packages/lib',
    'node_modules/.pnpm/plugin@1.0.0_x/node_modules/deep': '../../deep@1.0.0_x/node_modules/deep',
    'packages/app/node_modules/@w/lib': '../../../lib',
    'packages/app/node_modules/plugin':
      '../../../node_modules/.pnpm/plugin@1.0.0_x/node_modules/plugin',
  });
  const launcher = join(repository.top, 'packages/app/node_modules/.bin/plugin');
  await mkdir(dirname(launcher), { recursive: true });
  await writeFile(
    launcher,
    `#!/bin/sh\nexport NODE_PATH="${repository.top}/node_modules/.pnpm/node_modules"\n`,
    { mode: 0o755 },
  );
  return repository;
}

async function cloneOf(repository: Repository): Promise<string> {
  const clone = join(repository.home, 'clone', 'tree');
  await repository.checkout(repository.tree(), clone);
  return clone;
}

describe.each([...new Set(['none', (await detectSandbox()).mode])])(
  'dependencies in a clone with the sandbox %s',
  (mode) => {
    async function provided(repository: Repository) {
      const clone = await cloneOf(repository);
      const request = {
        clone,
        repository: repository.top,
        prepared: repository.places.prepared,
        sandbox: mode,
      };
      await provideDependencies({ ...request, online: false, setup: null, exec: direct });
      const run = (line: string) => {
        const sandbox = {
          mode,
          writable: [clone],
          readable: [repository.top],
          caches: moduleLayers(clone),
          network: false,
        };
        return runInSandbox(line, clone, sandbox);
      };
      return { clone, run };
    }

    it.each([
      ['npm', npmLayout],
      ['pnpm', pnpmLayout],
    ])('are inside the clone and load its workspace members (%s)', async (_name, layout) => {
      const { clone, run } = await provided(await layout());
      expect(await run(`node -p "require.resolve('plain')"`)).toContain(`${clone}/node_modules/`);
      await writeFile(join(clone, 'packages/lib/index.js'), "module.exports = () => 'clone';");
      expect(await run(`cd packages/app; node -p "require('plugin')()"`)).toBe('clone');
      expect(existsSync(join(clone, 'node_modules/plain/index.js'))).toBe(true);
    });

    it('have absolute links and launchers that point into the clone', async () => {
      const repository = await pnpmLayout();
      await link(repository.top, { 'node_modules/absolute': join(repository.top, 'packages/lib') });
      const { clone, run } = await provided(repository);
      expect(await run('cd node_modules/absolute; pwd -P')).toBe(join(clone, 'packages/lib'));
      expect(await run('cat packages/app/node_modules/.bin/plugin')).toContain(
        `"${clone}/node_modules/.pnpm`,
      );
    });
  },
);

it('names a link that leaves the repository', async () => {
  const repository = await npmLayout();
  await mkdir(join(repository.home, 'elsewhere'));
  await link(repository.top, { 'node_modules/linked': join(repository.home, 'elsewhere') });
  expect(await mountModules(await cloneOf(repository), repository.top, 'node_modules')).toEqual([
    `node_modules/linked links to ${join(repository.home, 'elsewhere')}, outside the repository: it is used as it is there`,
  ]);
});

describe('a breaking edit to a sibling workspace package', () => {
  it.each([
    ['npm', npmLayout],
    ['pnpm', pnpmLayout],
  ])(
    'made through node_modules affects only the clone and is detected (%s)',
    async (_name, layout) => {
      const repository = await layout();
      const options = {
        places: repository.places,
        checkout: repository.checkout,
        judge,
        failureText: () => '',
        env: { PATH: process.env.PATH!, HOME: process.env.HOME! },
      };
      const checks = new Checks(options);
      const specs = [check('node --test', { directory: 'packages/app' })];
      const base = await baselineActivity(checks)(
        repository.baseline(repository.tree(), specs),
        repository.io('b'),
      );
      expect(base.verdicts).toMatchObject([{ status: 'green', passed: 2 }]);
      const before = readFileSync(join(repository.top, 'packages/lib/index.js'), 'utf8');

      // The agent's clone: it edits the sibling where its own package sees it.
      const clone = await cloneOf(repository);
      await copyUserModules(clone, repository.top, repository.places.prepared);
      const through = ['packages/app/node_modules/@w/lib', 'node_modules/@w/lib'].find((path) =>
        existsSync(join(clone, path)),
      )!;
      await writeFile(join(clone, through, 'index.js'), 'module.exports = (a, b) => a - b;');
      expect(readFileSync(join(repository.top, 'packages/lib/index.js'), 'utf8')).toBe(before);
      const env = {
        GIT_DIR: join(repository.top, '.git'),
        GIT_WORK_TREE: clone,
        GIT_INDEX_FILE: `${clone}.index`,
      };
      repository.git(['add', '-A'], env, clone);
      const tree = repository.git(['write-tree'], env, clone);

      const result = await checkActivity(checks, options)(
        {
          ...repository.baseline(tree, specs),
          task: 't',
          fence: 1,
          taskChecks: [],
          mends: [],
          baseline: base.blob,
          unstable: [],
          serial: false,
        },
        repository.io('c'),
      );
      expect(result.violations.map((violation) => violation.detail)).toEqual([
        'node --test: adds',
        'node --test: adds through the plugin',
      ]);
      expect((await stat(join(repository.top, 'node_modules'))).isDirectory()).toBe(true);
    },
  );
});

describe('Python', () => {
  it("uses the repository's virtual environment, with an editable install redirected to the clone", async () => {
    const repository = await Repository.make({
      'src/pkg/__init__.py': '',
      '.venv/pyvenv.cfg': 'home = /usr\n',
    });
    const packages = '.venv/lib/python3.11/site-packages';
    await repository.write({
      [`${packages}/_pkg.pth`]: `${repository.top}/src\n/usr/share/other\n`,
      [`${packages}/__editable___other_finder.py`]: `MAPPING = {'other': '${repository.top}/lib/other'}\n`,
    });
    const env = await languageEnv('/clone', repository.top, '', '/temp', {
      PATH: process.env.PATH!,
    });
    expect(env.extra).toMatchObject({
      VIRTUAL_ENV: join(repository.top, '.venv'),
      PYTHONPATH: '/clone/lib:/clone/src',
    });
    expect(env.bins).toEqual(['/clone/node_modules/.bin', join(repository.top, '.venv/bin')]);
  });

  it("tests the clone's code whether or not a release of the package is installed", async () => {
    const repository = await Repository.make({
      'pyproject.toml': '[project]\nname = "pkg"\n',
      'src/pkg/__init__.py': 'here = "clone"\n',
    });
    const python = join(repository.home, 'python');
    execFileSync('python3', ['-m', 'venv', '--without-pip', python]);
    const env = { PATH: `${python}/bin:${process.env.PATH!}` };
    const where = async (): Promise<string> => {
      const { extra } = await languageEnv(repository.top, repository.top, '', '/temp', env);
      return execFileSync('python3', ['-c', 'import pkg; print(pkg.here)'], {
        cwd: python,
        env: { ...env, ...extra },
        encoding: 'utf8',
      });
    };
    expect(await where()).toBe('clone\n');
    const [version] = await readdir(join(python, 'lib'));
    const installed = join(python, 'lib', version!, 'site-packages');
    await mkdir(join(installed, 'pkg'));
    await writeFile(join(installed, 'pkg/__init__.py'), 'here = "release"\n');
    expect(await where()).toBe('clone\n');
  });
});

describe('ignored files', () => {
  it('are listed if a clone lacks them, with secrets marked', async () => {
    const repository = await Repository.make({
      '.gitignore': 'node_modules\ndist\n.env*\n*.log\nlocal.json\n',
      'node_modules/x/y': '',
      'dist/a.js': '',
      '.env.test': '',
      'a.log': '',
      'local.json': '',
      '.ruff_cache/.gitignore': '*\n',
      '.ruff_cache/CACHEDIR.TAG': '',
    });
    expect(
      await listMissingIgnoredFiles(repository.top, direct, { PATH: process.env.PATH!, HOME: '/' }),
    ).toEqual([
      { path: '.env.test', secret: true },
      { path: 'dist/', secret: false },
      { path: 'local.json', secret: false },
    ]);
  });
});

describe('packages that are linked from outside the repository', () => {
  it('are listed once per location for the sandbox to expose', async () => {
    const store = await Repository.make({
      'node_modules/a/index.js': '',
      'node_modules/@s/b/index.js': '',
      'linked/index.js': '',
    });
    const repository = await Repository.make({
      '.gitignore': 'node_modules\n',
      'packages/lib/index.js': '',
    });
    await link(repository.top, {
      'node_modules/a': join(store.top, 'node_modules/a'),
      'node_modules/@s/b': join(store.top, 'node_modules/@s/b'),
      'node_modules/linked': join(store.top, 'linked'),
      'node_modules/lib': '../packages/lib',
      'node_modules/broken': join(store.top, 'gone'),
    });
    const top = realpathSync(store.top);
    expect(externalLinkTargets(repository.top).toSorted()).toEqual([
      join(top, 'linked'),
      join(top, 'node_modules'),
    ]);
  });
});

it('rewrites the paths in launcher scripts, and leaves binaries as they are', async () => {
  const [source, clone] = [
    realpathSync(temporaryDirectory('source')),
    join(realpathSync(temporaryDirectory('clone')), 'tree'),
  ];
  await mkdir(clone);
  const files = {
    script: `exec ${source}/é`,
    native: Buffer.of(0x7f, 0xff, 0xfe),
    padded: `\0${source}/x`,
  };
  await mkdir(join(source, 'node_modules/.bin'), { recursive: true });
  for (const [name, content] of Object.entries(files)) {
    await writeFile(join(source, 'node_modules/.bin', name), content);
  }
  await mountModules(clone, source, 'node_modules');
  expect(
    Object.keys(files).map((name) => readFileSync(join(clone, 'node_modules/.bin', name))),
  ).toEqual([`exec ${clone}/é`, files.native, files.padded].map((content) => Buffer.from(content)));
});

it('finds an untracked secret although git fails to list the untracked files', async () => {
  const [top, bin] = [gitRepository('survey', { a: '' }), temporaryDirectory('bin')];
  await writeFile(join(top, '.env'), 'KEY=1');
  const script = `#!/bin/sh\ncase "$*" in *--cached*) exit 128;; esac\nexec ${git(top, '--exec-path')}/git "$@"\n`;
  await writeFile(join(bin, 'git'), script, { mode: 0o755 });
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('PATH', `${bin}:${process.env.PATH}`);
  expect((await surveyWorkingTree(top)).secrets).toEqual([join(top, '.env')]);
});

it('lets a program that closes its input run to its end', async () => {
  const limits = { timeoutMs: 60_000, keepBytes: 100, outputBytesMax: 100 };
  const options = {
    cwd: '/',
    env: { PATH: process.env.PATH },
    stdin: 'x'.repeat(4_000_000),
    ...limits,
  };
  const { ended, exitCode, stdout } = await direct(
    ['sh', '-c', 'exec <&-; sleep 0.2; echo done'],
    options,
  );
  expect(ended).toBe('exit');
  expect(exitCode).toBe(0);
  expect(stdout.toString()).toBe('done\n');
});
