import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { type ChecksConfig, detectChecks, type Detection } from './detect.ts';

let tools = '';

beforeAll(async () => {
  tools = temporaryDirectory('detect');
  for (const name of ['npm', 'pnpm', 'yarn', 'pytest', 'make', 'just', 'cargo', 'go']) {
    await writeFile(join(tools, name), '#!/bin/sh\n');
    await chmod(join(tools, name), 0o755);
  }
});

type Files = Record<string, string | object>;

function text(content: string | object): string {
  return typeof content === 'string' ? content : JSON.stringify(content);
}

/** Detects on files alone; `installed` are put into the user's tree. */
async function detect(
  files: Files,
  options: { config?: ChecksConfig; path?: string; installed?: string[] } = {},
): Promise<Detection> {
  const top = temporaryDirectory('detect');
  for (const name of options.installed ?? ['node_modules/.package-lock.json']) {
    await mkdir(join(top, dirname(name)), { recursive: true });
    await writeFile(join(top, name), '');
  }
  const tree = {
    treeFiles: Object.keys(files),
    readFile: async (path: string): Promise<string | null> =>
      files[path] === undefined ? null : text(files[path]),
  };
  return detectChecks(top, tree, options.config ?? {}, options.path ?? tools);
}

const shown = (found: Detection): string[] =>
  found.checks.map(
    (check) =>
      `${check.directory === '' ? '' : `[${check.directory}] `}${check.name} = ${check.command} (${check.kind})`,
  );

describe('detecting checks in npm scripts', () => {
  it('finds the checks of a plain package in a useful order and runs nothing that writes', async () => {
    const found = await detect({
      'package.json': {
        scripts: {
          test: 'node --test',
          lint: 'eslint .',
          typecheck: 'tsc --noEmit',
          'format:check': 'prettier --check .',
          'lint:fix': 'eslint --fix .',
          format: 'prettier --write .',
          start: 'node .',
          release: 'npm publish',
        },
      },
      'package-lock.json': '{}',
    });
    expect(shown(found)).toEqual([
      'npm run typecheck = tsc --noEmit (findings)',
      'npm run lint = eslint . (findings)',
      'npm run format:check = prettier --check . (findings)',
      'npm test = node --test (tests)',
    ]);
    expect(found.packageManager).toMatchObject({
      name: 'npm',
      source: 'package-lock.json',
      found: true,
    });
    expect(
      found.checks.every(
        (check) => check.timeout > 0 && check.source.startsWith('package.json scripts.'),
      ),
    ).toBe(true);
  });

  it('turns each command of an && chain into a separate check, without duplicates', async () => {
    const found = await detect({
      'package.json': {
        scripts: {
          lint: 'eslint .',
          test: 'npm run lint && npm run build && vitest',
          build: 'tsc -p .',
        },
      },
    });
    expect(shown(found)).toEqual([
      'npm run lint = eslint . (findings)',
      'build: tsc = tsc -p . (findings)',
      'test: vitest = vitest run --reporter=verbose (tests)',
    ]);
    expect(found.notes).toContain('npm test: `vitest` is run as `vitest run --reporter=verbose`');
  });

  it('distinguishes a script that checks formatting from one that rewrites files', async () => {
    const found = await detect({
      'package.json': {
        scripts: {
          check: 'npm run check:format && npm run format',
          'check:format': 'prettier --check .',
          format: 'prettier -w .',
        },
      },
    });
    expect(shown(found)).toEqual(['npm run check:format = prettier --check . (findings)']);
    expect(found.notes.filter((note) => note.includes('left out'))).toEqual([
      'npm run check: left out of check, it writes files or never exits: npm run format',
    ]);
  });

  it('skips scripts that contact a registry, with a note', async () => {
    const found = await detect({
      'package.json': {
        scripts: { test: 'tape t.js', posttest: "npx npm@'>= 10.2' audit --production" },
      },
    });
    expect(shown(found)).toEqual(['npm test = tape t.js (tests)']);
    expect(found.notes.join()).toContain(
      "contacts a registry, and checks have no network: npx npm@'>= 10.2' audit",
    );
  });

  it("counts npm's placeholder as no tests and says so", async () => {
    const found = await detect({
      'package.json': { scripts: { test: 'echo "Error: no test specified" && exit 1' } },
    });
    expect(found.checks).toEqual([]);
    expect(found.notes.join('\n')).toMatch(/counts as no tests[\s\S]*no checks found/);
  });

  it('reports a test script that starts a server instead of running it', async () => {
    const found = await detect({ 'package.json': { scripts: { test: 'webpack serve' } } });
    expect(found.checks).toEqual([]);
    expect(found.unavailable).toEqual([
      {
        check: 'npm test',
        cause: '`webpack serve` runs a server or watcher and never exits',
        todo: 'name a command that exits under checks: in skein.yaml',
      },
    ]);
  });

  it('adds no reporter flag if the project configures its own test reporters', async () => {
    const found = await detect({
      'package.json': { scripts: { test: 'vitest run' } },
      'vitest.config.ts': 'export default { test: { reporters: ["x"] } }',
    });
    expect(found.checks[0]!.command).toBe('vitest run');
  });

  it('runs a script that reads variables of npm through npm', async () => {
    const found = await detect({
      'package.json': { scripts: { test: 'mocha $npm_package_config_dir' } },
    });
    expect(found.checks[0]).toMatchObject({ name: 'npm test', command: 'npm run test' });
  });

  it('uses the compiler in the build script as the type check if there is no other', async () => {
    expect(shown(await detect({ 'package.json': { scripts: { build: 'tsc -b' } } }))).toEqual([
      'npm run build = tsc -b (findings)',
    ]);
  });

  it('survives a package.json that is not JSON', async () => {
    const found = await detect({ 'package.json': '{ "scripts": ' });
    expect(found.checks).toEqual([]);
    expect(found.notes[0]).toMatch(/package\.json is not readable/);
  });
});

describe('package managers', () => {
  it('prefers the packageManager field to a lock file and says when they differ', async () => {
    const found = await detect({
      'package.json': { packageManager: 'pnpm@10.2.0+sha512.ab', scripts: { test: 'mocha' } },
      'yarn.lock': '',
    });
    expect(found.packageManager).toEqual({
      name: 'pnpm',
      version: '10.2.0',
      source: 'packageManager: pnpm@10.2.0',
      found: true,
    });
    expect(found.notes).toContain('yarn.lock does not belong to pnpm, which is used');
  });

  it.each([
    ['bun.lock', undefined, 'npm install --global bun'],
    ['pnpm-lock.yaml', 'pnpm@9.1.0', 'npm install --global pnpm@9.1.0'],
    ['yarn.lock', 'yarn@4.1.0', 'corepack enable'],
  ])(
    'suggests an install command when the package manager for %s is missing',
    async (lock, packageManager, todo) => {
      const found = await detect(
        { 'package.json': { packageManager, scripts: {} }, [lock]: '' },
        { path: '/nowhere' },
      );
      expect(found.unavailable[0]!.todo).toBe(todo);
    },
  );

  it('reports dependencies that are declared but not installed, unless a setup command is configured', async () => {
    const files = {
      'package.json': { devDependencies: { mocha: '1' }, scripts: { test: 'mocha' } },
      'package-lock.json': '{}',
    };
    expect((await detect(files, { installed: [] })).unavailable).toEqual([
      {
        check: 'dependencies',
        cause: 'dependencies are declared but not installed (no node_modules)',
        todo: 'npm ci',
      },
    ]);
    const prepared = await detect(files, { installed: [], config: { setup: 'npm ci' } });
    expect(prepared).toMatchObject({ unavailable: [], setup: 'npm ci' });
  });
});

describe('workspaces', () => {
  const members = {
    'packages/a/package.json': { name: 'a', scripts: { test: 'node --test' } },
    'packages/ü b/package.json': { name: 'b', scripts: { test: 'node --test' } },
    'examples/c/package.json': { name: 'c', scripts: { test: 'node --test' } },
  };

  it('checks the packages of an npm workspace one by one when the root does not', async () => {
    const found = await detect({
      'package.json': { workspaces: ['packages/*'], scripts: { lint: 'eslint .' } },
      ...members,
    });
    expect(shown(found)).toEqual([
      'npm run lint = eslint . (findings)',
      '[packages/a] packages/a: npm test = node --test (tests)',
      '[packages/ü b] packages/ü b: npm test = node --test (tests)',
    ]);
  });

  it("suggests an install command for a workspace package's dependencies, unless they are installed at the root", async () => {
    const files = {
      'package.json': { workspaces: ['web'] },
      'bun.lock': '',
      'web/package.json': { dependencies: { a: '1' } },
    };
    const dependencies = async (installed: string[]) =>
      (await detect(files, { installed })).unavailable.filter(
        ({ check }) => check === 'dependencies',
      );
    expect(await dependencies([])).toMatchObject([
      { cause: expect.stringMatching(/^web: /), todo: 'bun install' },
    ]);
    expect(await dependencies(['node_modules/a/index.js'])).toEqual([]);
  });

  it('adds no checks for the packages if a root script already runs them', async () => {
    const found = await detect({
      'package.json': {
        workspaces: { packages: ['packages/**'] },
        scripts: { test: 'npm test -ws' },
      },
      ...members,
    });
    expect(shown(found)).toEqual(['npm test = npm test -ws (tests)']);
  });

  it('reads pnpm-workspace.yaml with its exclusions', async () => {
    const found = await detect({
      'package.json': {},
      'pnpm-lock.yaml': '',
      'pnpm-workspace.yaml': 'packages:\n  - packages/*\n  - "!packages/a"\n',
      ...members,
    });
    expect(shown(found)).toEqual(['[packages/ü b] packages/ü b: pnpm test = node --test (tests)']);
  });

  it('finds a package in a subdirectory of a repository that has none at its top', async () => {
    const found = await detect(
      { 'web/package.json': { scripts: { test: 'node --test' } }, 'README.md': '' },
      { installed: [] },
    );
    expect(shown(found)).toEqual(['[web] web: npm test = node --test (tests)']);
  });
});

describe('build output', () => {
  const built = { main: './dist/index.js', scripts: { build: 'tsup', test: 'mocha' } };
  const installed = ['dist/index.js', 'p/z/dist/index.js', 'p/a/dist/index.js'];
  const commands = async (files: Files, options = { installed }): Promise<string[]> =>
    (await detect(files, options)).checks.map((check) =>
      `${check.directory} ${check.command}`.trim(),
    );

  it.each(["require('..')", "import x from 'own'", "import x from '../dist/util.js'"])(
    'is built before tests that load it with %s',
    async (line) => {
      const files = { 'package.json': { name: 'own', ...built }, 'test/a.js': line };
      expect(await commands(files)).toEqual(['tsup', 'mocha']);
      expect(await commands(files, { installed: [] })).toEqual(['mocha']);
    },
  );

  it('is not built if the tests import the source', async () => {
    expect(
      await commands({ 'package.json': built, 'test/a.js': "import x from '../src/index.js'" }),
    ).toEqual(['mocha']);
  });

  it('is built in dependency order for the siblings that need it', async () => {
    const workspace = (scripts: object): Files => ({
      'package.json': { workspaces: ['p/*'], scripts: { types: 'tsc --noEmit', ...scripts } },
      'p/a/package.json': { name: 'a', ...built, dependencies: { z: '*' } },
      'p/app/package.json': { name: 'app', ...built, dependencies: { a: '*' } },
      'p/z/package.json': { name: 'z', ...built },
    });
    expect(await commands(workspace({ test: 'vitest run --reporter=x' }))).toEqual([
      'p/z tsup',
      'p/a tsup',
      'tsc --noEmit',
      'vitest run --reporter=x',
    ]);
    expect(
      await commands(
        workspace({ build: 'npm run build -ws', test: 'npm run build && npm test -ws' }),
      ),
    ).toEqual(['npm run build -ws', 'tsc --noEmit', 'npm test -ws']);
  });
});

describe('other languages', () => {
  it.each<[string, Files, string[]]>([
    ['pytest by its files', { 'tests/test_a.py': '' }, ['pytest = pytest (tests)']],
    [
      'pytest by pyproject',
      { 'pyproject.toml': '[tool.pytest.ini_options]\n' },
      ['pytest = pytest (tests)'],
    ],
    ['no pytest without tests', { 'pyproject.toml': '[project]\n', 'a.py': '' }, []],
    ['go', { 'go.mod': 'module m\n' }, ['go test ./... = go test -v ./... (tests)']],
    [
      'each Go module with tests',
      {
        'go.mod': '',
        'a/go.mod': '',
        'a/b/b_test.go': '',
        'untested/go.mod': '',
        '_gen/go.mod': '',
        '_gen/g_test.go': '',
      },
      [
        'go test ./... = go test -v ./... (tests)',
        '[a] a: go test ./... = go test -v ./... (tests)',
      ],
    ],
    [
      'the modules of a Go workspace',
      { 'go.work': '', 'a/go.mod': '' },
      ['[a] a: go test ./... = go test -v ./... (tests)'],
    ],
    [
      'cargo',
      { 'Cargo.toml': '', 'crates/x/Cargo.toml': '' },
      ['cargo test = cargo test --workspace --no-fail-fast (tests)'],
    ],
    [
      'make targets that exist',
      { Makefile: 'all:\n\ntest: all\n\t./t\n.PHONY: lint\nTEST:=1\n' },
      ['make test = make test (tests)'],
    ],
    [
      'just recipes that exist',
      { justfile: 'test x="1":\n  ./t\nlint := "a"\n' },
      ['just test = just test (tests)'],
    ],
    [
      'make only where nothing else tests',
      { Makefile: 'test:\n\tgo test ./...\nlint:\n\tx\n', 'go.mod': '' },
      ['go test ./... = go test -v ./... (tests)', 'make lint = make lint (findings)'],
    ],
  ])('detects %s', async (_what, files, expected) => {
    expect(shown(await detect(files))).toEqual(expected);
  });

  it.each([
    ['go', { 'go.mod': '' }, 'go test ./...'],
    ['cargo', { 'Cargo.toml': '' }, 'cargo test'],
    ['pytest', { 'test_a.py': '' }, 'pytest'],
    ['make', { Makefile: 'test:\n' }, 'make test'],
  ])('names %s when it is missing, with what to do', async (tool, files, check) => {
    const found = await detect(files, { path: '/nowhere' });
    expect(found.checks).toEqual([]);
    expect(found.unavailable[0]).toMatchObject({ check, cause: `${tool} is not on PATH` });
    expect(found.unavailable[0]!.todo).not.toBe('');
  });

  it.each([
    [{ 'app/Cargo.toml': '', 'app/src/main.rs': 'fn main() {}' }, 0],
    [{ 'app/Cargo.toml': '', 'app/src/main.rs': '#[test]\nfn t() {}' }, 1],
    [{ 'app/Cargo.toml': '', 'app/tests/a.rs': '' }, 1],
    [{ 'app/build.gradle': '', 'app/src/main/A.java': '' }, 0],
    [{ 'app/build.gradle': '', 'app/src/test/ATest.java': '' }, 1],
  ])(
    "a subproject's missing build tool stops the run only if that subproject has tests: %j",
    async (files, stops) => {
      const path = temporaryDirectory('detect');
      await writeFile(join(path, 'go'), '#!/bin/sh\n', { mode: 0o755 });
      expect((await detect({ 'api/go.mod': '', ...files }, { path })).untested).toHaveLength(stops);
    },
  );

  it("finds a uv workspace's environment at its root, or says how to create it", async () => {
    const top = temporaryDirectory('detect');
    const files: Record<string, string> = {
      'pyproject.toml': '[tool.uv.workspace]\nmembers = ["libs/*"]\n',
      'libs/a/pyproject.toml': '',
      'libs/a/test_a.py': '',
    };
    await writeFile(join(top, 'pyproject.toml'), files['pyproject.toml']!);
    const tree = {
      treeFiles: Object.keys(files),
      readFile: async (path: string) => files[path] ?? null,
    };
    expect((await detectChecks(top, tree, {}, '/nowhere')).untested).toMatchObject([
      { todo: 'cd libs/a && uv sync --all-packages' },
    ]);
    await mkdir(join(top, '.venv/bin'), { recursive: true });
    await writeFile(join(top, '.venv/bin/pytest'), '', { mode: 0o755 });
    expect(shown(await detectChecks(top, tree, {}, '/nowhere'))).toEqual([
      '[libs/a] libs/a: pytest = pytest (tests)',
    ]);
  });

  it('finds pytest in the virtual environment of the tree', async () => {
    const top = temporaryDirectory('detect');
    await mkdir(join(top, '.venv/bin'), { recursive: true });
    await writeFile(join(top, '.venv/bin/pytest'), '');
    await chmod(join(top, '.venv/bin/pytest'), 0o755);
    const found = await detectChecks(
      top,
      { treeFiles: ['test_a.py'], readFile: async () => null },
      {},
      '/nowhere',
    );
    expect(found.checks.map((check) => check.command)).toEqual(['pytest']);
  });
});

describe('checks: in skein.yaml', () => {
  it('replaces the detected checks', async () => {
    const config = {
      checks: [
        './verify',
        { name: 'types', run: 'tsc', kind: 'build' as const, directory: './web/', timeout: 5 },
      ],
    };
    const found = await detect({ 'package.json': { scripts: { test: 'mocha' } } }, { config });
    expect(found.checks).toEqual([
      {
        name: './verify',
        command: './verify',
        directory: '',
        kind: 'tests',
        timeout: 600_000,
        source: 'skein.yaml checks',
      },
      {
        name: 'types',
        command: 'tsc',
        directory: 'web',
        kind: 'build',
        timeout: 5,
        source: 'skein.yaml checks',
      },
    ]);
  });

  it('reports that an empty repository has no checks', async () => {
    const found = await detect({});
    expect(found).toMatchObject({ checks: [], packageManager: null, unavailable: [] });
    expect(found.notes[0]).toMatch(/no checks found/);
  });

  it('gives two checks with one name different names', async () => {
    const found = await detect(
      {},
      {
        config: {
          checks: [
            { name: 'a', run: 'x' },
            { name: 'a', run: 'y' },
          ],
        },
      },
    );
    expect(found.checks.map((check) => check.name)).toEqual(['a', 'a (2)']);
  });
});

describe('a repository with many packages', () => {
  const packages = (count: number): Files =>
    Object.fromEntries(
      Array.from({ length: count }, (_, n) => [
        `p${n}/package.json`,
        { scripts: { test: 'node --test' } },
      ]),
    );

  it('gets a check for each of them', async () => {
    const { checks, untested } = await detect(packages(100));
    expect(checks).toHaveLength(100);
    expect(untested).toEqual([]);
  });

  it('stops a run if they need more checks than a run can have', async () => {
    expect((await detect(packages(257))).untested).toMatchObject([
      { cause: expect.stringContaining('more than 256') },
    ]);
  });
});
