import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import type { ChecksConfig } from './detect.ts';
import { detectForRun } from './preflight.ts';
import { missingTestDependencies } from './python-test-dependencies.ts';
import { isDetected } from './redetect.ts';

const home = temporaryDirectory('preflight');

interface Options {
  tools?: string[];
  config?: ChecksConfig;
  setup?: string;
  top?: string;
}

function detect(
  files: Record<string, string>,
  { tools = [], config = {}, setup, top = home }: Options = {},
) {
  const bin = temporaryDirectory('bin', home);
  for (const name of tools) writeFileSync(join(bin, name), '', { mode: 0o755 });
  const tree = {
    treeFiles: Object.keys(files),
    readFile: async (path: string) => files[path] ?? null,
  };
  return detectForRun(top, tree, config, setup ?? null, top === home ? bin : process.env.PATH!);
}

const CMAKE = { 'CMakeLists.txt': 'project(a)\nenable_testing()' };
const NPM = { 'package.json': '{"scripts":{"test":"node --test"}}' };
const WRAPPER = {
  'settings.gradle.kts': '',
  gradlew: '',
  'gradle/wrapper/gradle-wrapper.properties':
    'distributionUrl=https\\://example.invalid/gradle-0.1-bin.zip',
};

describe('tests that no detected check runs', () => {
  it.each([
    [
      'CTest beside a make target',
      { ...CMAKE, Makefile: 'test:\n' },
      'cmake is not on PATH',
      'install CMake',
    ],
    ['Gradle', { 'build.gradle': '' }, 'gradle is not on PATH', 'install Gradle'],
    ['a Gradle wrapper', WRAPPER, 'has not downloaded gradle-0.1-bin', './gradlew test'],
    ['Go beside npm', { ...NPM, 'go.mod': '', 'a_test.go': '' }, 'go is not on PATH', 'install Go'],
    [
      'pytest beside npm',
      { ...NPM, 'setup.py': '', 'test_a.py': '' },
      'pytest is not on PATH',
      'pip install pytest',
    ],
    ['Mix', { 'mix.exs': '', 'test/a_test.exs': '' }, 'no check for mix.exs', "--check 'mix test'"],
    ['a CI step', { '.gitlab-ci.yml': 'a: { script: [tox] }' }, 'needs the network', '--check'],
  ])('stop a run, unless the user names the checks: %s', async (_, files, what, next) => {
    const tools = ['make', 'npm'];
    const { refusal } = await detect(files, { tools });
    expect(refusal).toMatchObject({
      what: expect.stringContaining(what),
      next: expect.stringContaining(next),
    });
    expect((await detect(files, { tools, config: { checks: ['true'] } })).refusal).toBeNull();
  });

  it.each([
    [
      'no tests at all',
      { 'README.md': '', Gemfile: '', 'CMakeLists.txt': 'project(a)\n# enable_testing()' },
    ],
    ["an app's Android folder", { ...NPM, 'android/build.gradle': '' }],
    ['a stray Python script', { ...NPM, 'scripts/test_release.py': '' }],
    ['a vendored library', { 'third_party/z/CMakeLists.txt': CMAKE['CMakeLists.txt'] }],
    ['Python tests behind make', { 'setup.py': '', 'test_a.py': '', Makefile: 'test:\n' }],
    ['a missing linter', { ...NPM, justfile: 'lint:\n' }],
  ])('do not include %s', async (_, files) => {
    expect((await detect(files, { tools: ['make', 'npm'] })).refusal).toBeNull();
  });
});

it.each([
  ['yarn', 'yarn.lock'],
  ['pnpm', 'pnpm-lock.yaml'],
  ['bun', 'bun.lock'],
  ['npm', 'package-lock.json'],
])('reports %s as missing only if a command calls it', async (name, lock) => {
  const misses = async (scripts: object, options: Options = {}) =>
    (await detect({ 'package.json': JSON.stringify({ scripts }), [lock]: '' }, options))
      .missingManager?.check === name;
  const calling = { test: `${name} exec jest` };
  expect(
    await misses({ test: `${name} run unit`, unit: 'jest', lint: `${name} exec eslint` }),
  ).toBe(false);
  expect(
    await misses(calling, {
      config: { checks: ['node --test', `grep ${name} README.md`, `npx ${name} test`] },
    }),
  ).toBe(false);
  expect(await misses(calling, { tools: [name] })).toBe(false);
  expect(await misses(calling)).toBe(true);
  expect(await misses({}, { config: { checks: [`cd web && CI=1 ${name} test`] } })).toBe(true);
  expect(await misses({ test: 'jest' }, { setup: `${name} install` })).toBe(true);
});

it('detects CTest instead of a make target, and a multi-project Gradle build once', async () => {
  const tools = ['cmake', 'make', 'gradle'];
  const cmake = await detect({ ...CMAKE, Makefile: 'test:\n' }, { tools });
  const gradle = await detect(
    { ...WRAPPER, 'a/build.gradle': '', 'b/build.gradle.kts': '' },
    { tools },
  );
  const checks = [...cmake.checks, ...gradle.checks];
  expect(checks).toMatchObject([
    { name: 'ctest' },
    { command: expect.stringMatching(/^gradle --offline/), directory: '' },
  ]);
  expect(checks.every(isDetected)).toBe(true);
});

it('stops a run that lists too many checks', async () => {
  const { untested } = await detect(
    {},
    { config: { checks: Array.from({ length: 260 }, (_, n) => `echo ${n}`) } },
  );
  expect(untested).toMatchObject([{ cause: expect.stringContaining('more than 256') }]);
});

describe.skipIf(spawnSync('python3', ['-c', 'import venv']).status !== 0)(
  'declared test dependencies (needs python3)',
  () => {
    const top = join(home, 'python');
    beforeAll(() => {
      mkdirSync(top);
      const venv = join(top, '.venv');
      execFileSync('python3', ['-m', 'venv', '--without-pip', venv]);
      writeFileSync(
        join(venv, 'lib', readdirSync(join(venv, 'lib'))[0]!, 'site-packages', 'pytest.py'),
        '',
      );
      writeFileSync(join(venv, 'bin', 'pytest'), `#!${venv}/bin/python\n`, { mode: 0o755 });
    });
    const TEST = `import freezegun
if TYPE_CHECKING:
    from pytest_mock import MockerFixture
numpy = pytest.importorskip("numpy")
def test_a(mocker): pass`;
    const refusal = async (file: string, text: string, options: Options = {}) =>
      (await detect({ [file]: text, 'setup.py': '', 'tests/test_a.py': TEST }, { top, ...options }))
        .refusal;

    it.each([
      [
        'pyproject.toml',
        '[tool.poetry.group.dev.dependencies]\npytest_Mock = "^3"\ntowncrier = "*"',
        'pytest-mock',
      ],
      [
        'pyproject.toml',
        '[dependency-groups]\ntest = ["responses>=1", "coverage[toml]", { include-group = "x" }]',
        'responses',
      ],
      [
        'pyproject.toml',
        '[project.optional-dependencies]\ntest = ["pytest-mock", "pytest-django", "pandas"]',
        'pytest-mock',
      ],
      ['requirements-dev.txt', '-r requirements.txt\n-e .\nfreezegun==1.0\nblack', 'freezegun'],
      ['Pipfile', '[dev-packages]\npytest-mock = { version = "*" }', 'pytest-mock'],
    ])('stop a run when they are missing: %s %j', async (file, text, name) => {
      expect((await refusal(file, text))?.what).toContain(`lacks ${name}, declared in ${file}`);
      expect(await refusal(file, text, { setup: 'make install' })).toBeNull();
    });

    it.each([
      [
        'True',
        /python3 -m venv \.venv && \.venv\/bin\/python -m pip install -r requirements-dev\.txt && \S+ -m pip install pytest/,
      ],
      ['False', /\/python3 -m pip install -r requirements-dev\.txt$/],
    ])(
      'are installed in a new environment if pip refuses the system one: %s',
      async (isManaged, remedy) => {
        const bin = temporaryDirectory('bin', home);
        const answers = `case "$2" in *EXTERNALLY-MANAGED*) echo ${isManaged} ;; *) echo 'freezegun;' ;; esac`;
        writeFileSync(join(bin, 'python3'), `#!/bin/sh\n${answers}\n`, { mode: 0o755 });
        writeFileSync(join(bin, 'pytest'), '', { mode: 0o755 });
        const files = { 'requirements-dev.txt': 'freezegun', 'tests/test_a.py': TEST };
        const tree = {
          treeFiles: Object.keys(files),
          readFile: async (path: string) => files[path] ?? null,
        };
        expect((await missingTestDependencies(bin, tree, '', { PATH: bin })).todo).toMatch(remedy);
      },
    );

    it('do not include tools, other groups, other platforms or what the tests skip', async () => {
      const manifest = `[project]
name = "own"
optional-dependencies = { plot = ["matplotlib"] }
[dependency-groups]
test = ["own[plot]", "pytest-cov", "mypy", "numpy", "pywin32; sys_platform == 'win32'"]
dev = ["pre-commit", "towncrier"]
docs = ["sphinx", "pytest-examples"]
[tool.poetry.group.test.dependencies]
tomli = { version = "*", python = "<3.0" }`;
      expect(await refusal('pyproject.toml', manifest)).toBeNull();
    });
  },
);
