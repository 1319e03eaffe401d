import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { detectChecks } from './detect.ts';
import { isDetected } from './redetect.ts';

const top = temporaryDirectory('further');
const tools = join(top, 'tools');
mkdirSync(tools);
for (const name of [
  'npm',
  'pnpm',
  'pytest',
  'ruff',
  'mypy',
  'go',
  'cargo',
  'cargo-clippy',
  'make',
  'mvn',
  'tox',
  'turbo',
  'nx',
  'gradle',
  'cmake',
]) {
  writeFileSync(join(tools, name), '', { mode: 0o755 });
}

/** Optional checks end in `?`. */
async function detect(files: Record<string, string | object>) {
  const readFile = async (path: string) => {
    const content = files[path];
    return content === undefined
      ? null
      : typeof content === 'string'
        ? content
        : JSON.stringify(content);
  };
  const { checks, notes } = await detectChecks(
    top,
    { treeFiles: Object.keys(files), readFile },
    {},
    tools,
  );
  expect(checks.every(isDetected)).toBe(true);
  const run = checks.map((check) =>
    `${check.directory} ${check.command}${check.optional === true ? '?' : ''}`.trim(),
  );
  return { checks, run, notes, listed: notes.filter((note) => note.startsWith('not run')) };
}

const scripts = (all: object) => ({ 'package.json': { scripts: all } });
const python = { 'test_a.py': '' };

it("detects a Makefile's lint target as an optional check", async () => {
  expect((await detect({ ...python, Makefile: 'lint:\n\truff check .\n' })).run).toEqual([
    'pytest',
    'make lint?',
  ]);
});

it('adds no check for a workspace package that the root script already tests with a pnpm filter', async () => {
  const { run } = await detect({
    ...scripts({ test: 'pnpm -F core test' }),
    'pnpm-lock.yaml': '',
    'pnpm-workspace.yaml': 'packages: [core]',
    'core/package.json': { name: 'core', scripts: { test: 'vitest' } },
  });
  expect(run).toEqual(['pnpm --no-bail -F core test']);
});

describe('a Django project', () => {
  writeFileSync(join(tools, 'python'), '', { mode: 0o755 });
  const django = {
    'site/manage.py': 'import django',
    'site/shop/tests/test_a.py': '',
    'requirements.txt': 'django',
  };

  it('is tested with manage.py', async () => {
    expect((await detect(django)).run).toEqual(['site python manage.py test --noinput -v 2']);
  });

  it.each([
    { 'requirements.txt': 'pytest-django' },
    { 'site/conftest.py': '' },
    { 'pytest.ini': '' },
  ])('is tested with pytest instead of manage.py if it has %o', async (more) => {
    expect((await detect({ ...django, ...more })).run).toEqual(['pytest']);
  });
});

describe('the working directory of pytest', () => {
  const SETTINGS = '[tool.pytest.ini_options]\n';
  const workspace = { 'pyproject.toml': '[tool.uv.workspace]\nmembers = ["api", "libs/*"]\n' };
  const api = { 'api/pyproject.toml': '', 'api/tests/test_a.py': '' };
  const own = { 'tests/test_b.py': '' };
  const configured = (text = '') => ({
    'pyproject.toml': workspace['pyproject.toml'] + SETTINGS + text,
  });

  it.each([
    [
      'each member',
      { ...workspace, ...api, 'libs/a/pyproject.toml': '', 'libs/a/test_a.py': '' },
      ['api pytest', 'libs/a pytest'],
    ],
    ['the nearest manifest', { 'setup.cfg': '', ...api }, ['api pytest']],
    ['a member, not also make', { ...workspace, ...api, Makefile: 'test:\n' }, ['api pytest']],
    [
      'a root with tests, and its member',
      { ...workspace, ...api, ...own },
      ['pytest --ignore=api', 'api pytest'],
    ],
    [
      'a name with a space',
      { 'setup.py': '', ...own, 'a b/setup.py': '', 'a b/test_a.py': '' },
      ["pytest --ignore='a b'", 'a b pytest'],
    ],
    ['a root with settings', { ...configured(), ...api }, ['pytest']],
    ['a root with fixtures', { ...workspace, ...api, 'conftest.py': '' }, ['pytest']],
    [
      'a root that lists the member',
      { ...configured('testpaths = ["*/tests"]'), ...api },
      ['pytest'],
    ],
    [
      'a member that the root leaves out',
      { ...configured('testpaths = ["tests"]'), ...api, ...own },
      ['pytest', 'api pytest'],
    ],
    [
      'the same in pytest.ini',
      { ...workspace, 'pytest.ini': '[pytest]\ntestpaths =\n  tests\n', ...api, ...own },
      ['pytest', 'api pytest'],
    ],
    [
      'not another project that it leaves out',
      { 'pyproject.toml': `${SETTINGS}testpaths = ["tests"]`, ...api, ...own },
      ['pytest'],
    ],
    [
      'not the requirements of tests',
      { 'setup.py': '', ...own, 'tests/requirements.txt': '' },
      ['pytest'],
    ],
    ['not a subpackage', { 'setup.py': '', ...api, 'api/__init__.py': '' }, ['pytest']],
    [
      'not tests that import from the root',
      { 'setup.py': '', ...api, 'api/tests/test_a.py': 'from api.app import x' },
      ['pytest'],
    ],
  ])('is detected: %s', async (_, files, expected) => {
    expect((await detect(files)).run).toEqual(expected);
  });
});

describe('detecting checks in npm scripts with unconventional names', () => {
  it.each([
    'test:types',
    'test-types',
    'lint:types',
    'lint:tsc',
    'typecheck:node',
    'ci:typescript',
    'tsd',
  ])('runs %s', async (name) => {
    const { run, listed } = await detect(scripts({ test: 'mocha', [name]: 'sh types.sh' }));
    expect(run).toEqual(['mocha', 'sh types.sh?']);
    expect(listed).toEqual([]);
  });

  it('lists the scripts that are not run, with the reason and the setting that enables them', async () => {
    const { run, notes } = await detect(
      scripts({
        test: 'mocha',
        lint: 'eslint .',
        'test:node': 'mocha node',
        'test:e2e': 'playwright test',
        'lint:md': 'markdownlint .',
        'check:deps': 'npm audit',
        'test:watch': 'mocha -w',
        'build:types': 'tsc',
      }),
    );
    expect(run).toEqual(['eslint .?', 'mocha']);
    expect(notes).toEqual([
      'not run (no job runs it): npm run check:deps; npm run test:node; npm run test:e2e; npm run lint:md',
      'to run one of these, list it together with the detected checks under checks: in skein.yaml',
    ]);
  });

  it('runs unit tests and linters where the usual names are missing', async () => {
    const { run } = await detect(
      scripts({ 'test:unit': 'mocha', 'test:ci': 'mocha --ci', 'lint:js': 'eslint .' }),
    );
    expect(run).toEqual(['mocha?', 'eslint .?']);
  });

  it.each(['run-s test:*', 'npm-run-all -p test:types test:spec', 'pnpm run "/^test:.*/"'])(
    'splits %s',
    async (test) => {
      const { run, listed } = await detect(
        scripts({ test, 'test:types': 'tsc', 'test:spec': 'mocha' }),
      );
      expect(run).toEqual(['tsc', 'mocha']);
      expect(listed).toEqual([]);
    },
  );

  it('keeps a server command together with the tests that need it', async () => {
    expect((await detect(scripts({ test: 'run-p serve t', serve: 'x', t: 'y' }))).run).toEqual([
      'run-p serve t',
    ]);
  });

  it('checks types after the step that generates them', async () => {
    const { run } = await detect(
      scripts({ typecheck: 'tsc', test: 'next typegen && npm run typecheck && mocha' }),
    );
    expect(run).toEqual(['next typegen', 'tsc', 'mocha']);
  });

  it('makes the commands of a posttest script optional, and omits its dependency audit', async () => {
    expect(
      (await detect(scripts({ test: 'tape t', posttest: 'aud --production && report' }))).run,
    ).toEqual(['tape t', 'report?']);
  });
});

it('reports that no checks were found, even before the dependencies are installed', async () => {
  const { notes } = await detect({ 'package.json': { dependencies: { next: '*' } } });
  expect(notes).toEqual([expect.stringMatching(/^no checks found/)]);
});

it('detects a multi-module Maven project as one check in its top directory', async () => {
  const { run } = await detect({ 'j/pom.xml': '', 'j/core/pom.xml': '', 'j/build.gradle': '' });
  expect(run).toEqual(['j mvn --batch-mode --offline --fail-at-end test']);
});
