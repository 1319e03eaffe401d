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
    return content === undefined ? null : typeof content === 'string' ? content : JSON.stringify(content);
  };
  const { checks, notes } = await detectChecks(top, { treeFiles: Object.keys(files), readFile }, {}, tools);
  expect(checks.every(isDetected)).toBe(true);
  const run = checks.map((check) => `${check.directory} ${check.command}${check.optional === true ? '?' : ''}`.trim());
  return { checks, run, notes, listed: notes.filter((note) => note.startsWith('not run')) };
}

const scripts = (all: object) => ({ 'package.json': { scripts: all } });
const ci = (steps: (string | object)[], job = {}, on: unknown = ['push']) => ({
  '.github/workflows/ci.yml': {
    on,
    jobs: { a: { ...job, steps: steps.map((run) => (typeof run === 'string' ? { run } : run)) } },
  },
});
const python = { 'test_a.py': '' };

it("detects a Makefile's lint target as an optional check", async () => {
  expect((await detect({ ...python, Makefile: 'lint:\n\truff check .\n' })).run).toEqual(['pytest', 'make lint?']);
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
  const django = { 'site/manage.py': 'import django', 'site/shop/tests/test_a.py': '', 'requirements.txt': 'django' };

  it("is tested with manage.py, and with CI's arguments", async () => {
    expect((await detect(django)).run).toEqual(['site python manage.py test --noinput -v 2']);
    const inCi = ci([{ run: 'coverage run manage.py test --settings=ci', 'working-directory': 'site' }]);
    expect((await detect({ ...django, ...inCi })).run).toEqual(['site python manage.py test --settings=ci --noinput -v 2']);
  });

  it('uses the constant environment variables of its CI workflow as defaults', async () => {
    const env = { SECRET_KEY: 'a b', REF: '${{ github.ref }}' };
    const { run } = await detect({ ...django, ...ci(['cd site && python manage.py test'], { env }) });
    expect(run).toEqual(["site SECRET_KEY=${SECRET_KEY-'a b'} python manage.py test --noinput -v 2"]);
  });

  it("runs CI's checks of its settings and migrations", async () => {
    const steps = ['check', 'makemigrations --check', 'makemigrations', 'migrate'].map((verb) => `python manage.py ${verb}`);
    const { run } = await detect({ ...django, ...ci([['cd site', ...steps].join('\n')]) });
    expect(run.slice(1)).toEqual(['site python manage.py check?', 'site python manage.py makemigrations --check?']);
  });

  it.each([{ 'requirements.txt': 'pytest-django' }, { 'site/conftest.py': '' }, { 'pytest.ini': '' }])(
    'is tested with pytest instead of manage.py if it has %o',
    async (more) => {
      expect((await detect({ ...django, ...more })).run).toEqual(['pytest']);
    },
  );
});

describe('the working directory of pytest', () => {
  const SETTINGS = '[tool.pytest.ini_options]\n';
  const workspace = { 'pyproject.toml': '[tool.uv.workspace]\nmembers = ["api", "libs/*"]\n' };
  const api = { 'api/pyproject.toml': '', 'api/tests/test_a.py': '' };
  const own = { 'tests/test_b.py': '' };
  const configured = (text = '') => ({ 'pyproject.toml': workspace['pyproject.toml'] + SETTINGS + text });
  const inApi = { run: { 'working-directory': './api/' } };

  it.each([
    [
      'each member',
      { ...workspace, ...api, 'libs/a/pyproject.toml': '', 'libs/a/test_a.py': '' },
      ['api pytest', 'libs/a pytest'],
    ],
    ['the nearest manifest', { 'setup.cfg': '', ...api }, ['api pytest']],
    ['a member, not also make', { ...workspace, ...api, Makefile: 'test:\n' }, ['api pytest']],
    ['a root with tests, and its member', { ...workspace, ...api, ...own }, ['pytest --ignore=api', 'api pytest']],
    [
      'a name with a space',
      { 'setup.py': '', ...own, 'a b/setup.py': '', 'a b/test_a.py': '' },
      ["pytest --ignore='a b'", 'a b pytest'],
    ],
    ['a root with settings', { ...configured(), ...api }, ['pytest']],
    ['a root with fixtures', { ...workspace, ...api, 'conftest.py': '' }, ['pytest']],
    ['a root that lists the member', { ...configured('testpaths = ["*/tests"]'), ...api }, ['pytest']],
    ['a member that the root leaves out', { ...configured('testpaths = ["tests"]'), ...api, ...own }, ['pytest', 'api pytest']],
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
    ['not the requirements of tests', { 'setup.py': '', ...own, 'tests/requirements.txt': '' }, ['pytest']],
    ['not a subpackage', { 'setup.py': '', ...api, 'api/__init__.py': '' }, ['pytest']],
    [
      'not tests that import from the root',
      { 'setup.py': '', ...api, 'api/tests/test_a.py': 'from api.app import x' },
      ['pytest'],
    ],
    ['the root, if CI says so', { ...workspace, ...api, ...ci(['uv run pytest']) }, ['pytest']],
    ['CI without any manifest', { 'api/test_a.py': '', ...ci(['cd api && pytest']) }, ['api pytest']],
    [
      'CI beside tests of the root',
      { ...configured(), ...api, ...own, ...ci(['cd api && pytest']) },
      ['pytest --ignore=api', 'api pytest'],
    ],
    [
      'the root alone, if it cannot ignore the member',
      { ...configured('testpaths = ["tests", "api/tests"]'), ...api, ...own, ...ci(['cd api && pytest']) },
      ['pytest'],
    ],
    [
      'a root that collects other files too',
      { ...configured('python_files = ["*.py"]'), ...api, ...ci(['cd api && pytest']) },
      ['pytest --ignore=api', 'api pytest'],
    ],
  ])('is detected: %s', async (_, files, expected) => {
    expect((await detect(files)).run).toEqual(expected);
  });

  it.each([
    ci([{ run: 'uv run pytest -x', 'working-directory': 'api' }], { services: { db: {} } }),
    ci([{ run: 'coverage run -m pytest', 'working-directory': '${{ github.workspace }}/api' }]),
    ci(['python -m pytest'], { defaults: inApi }),
    { '.github/workflows/ci.yml': { on: 'push', defaults: inApi, jobs: { a: { steps: [{ run: 'CI=1 poetry run pytest' }] } } } },
    ci(['cd "api"\npytest']),
    ci(['uv run --directory api pytest']),
    { '.gitlab-ci.yml': { a: { before_script: ['cd api && pip install .'], script: ['pytest'] } } },
  ])('follows CI, although the root has pytest settings: %j', async (workflow) => {
    expect((await detect({ ...configured(), ...api, ...workflow })).run).toEqual(['api pytest']);
  });
});

describe('detecting checks in npm scripts with unconventional names', () => {
  it.each(['test:types', 'test-types', 'lint:types', 'lint:tsc', 'typecheck:node', 'ci:typescript', 'tsd'])(
    'runs %s',
    async (name) => {
      const { run, listed } = await detect(scripts({ test: 'mocha', [name]: 'sh types.sh' }));
      expect(run).toEqual(['mocha', 'sh types.sh?']);
      expect(listed).toEqual([]);
    },
  );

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
      'not run (needs the network): npm run check:deps',
      'not run (another check runs the tests): npm run test:node',
      'not run (may need a browser or a service): npm run test:e2e',
      'not run (no CI workflow runs it): npm run lint:md',
      'to run one of these, list it together with the detected checks under checks: in skein.yaml',
    ]);
  });

  it('runs unit tests and linters where the usual names are missing', async () => {
    const { run } = await detect(scripts({ 'test:unit': 'mocha', 'test:ci': 'mocha --ci', 'lint:js': 'eslint .' }));
    expect(run).toEqual(['mocha?', 'eslint .?']);
  });

  it.each(['run-s test:*', 'npm-run-all -p test:types test:spec', 'pnpm run "/^test:.*/"'])('splits %s', async (test) => {
    const { run, listed } = await detect(scripts({ test, 'test:types': 'tsc', 'test:spec': 'mocha' }));
    expect(run).toEqual(['tsc', 'mocha']);
    expect(listed).toEqual([]);
  });

  it('keeps a server command together with the tests that need it', async () => {
    expect((await detect(scripts({ test: 'run-p serve t', serve: 'x', t: 'y' }))).run).toEqual(['run-p serve t']);
  });

  it('checks types after the step that generates them', async () => {
    const { run } = await detect(scripts({ typecheck: 'tsc', test: 'next typegen && npm run typecheck && mocha' }));
    expect(run).toEqual(['next typegen', 'tsc', 'mocha']);
  });

  it('makes the commands of a posttest script optional, and omits its dependency audit', async () => {
    expect((await detect(scripts({ test: 'tape t', posttest: 'aud --production && report' }))).run).toEqual([
      'tape t',
      'report?',
    ]);
  });
});

describe('the build step of a CI workflow', () => {
  const app = scripts({
    build: 'rimraf dist && rollup -c',
    'build:web': 'vite build',
    ci: 'npm run build && npm test',
    test: 'mocha',
  });

  it.each<[string, object, string?]>([
    ['npm run build --if-present', app],
    ['npm run build:web', app],
    ['NODE_ENV="a b" npm run build -- --quiet', app],
    ['pnpm -r build', app],
    ['npx turbo run lint build test --filter=web', app, 'turbo run build --filter=web'],
    ['npx nx affected -t lint,build,test', app, 'nx run-many --target=build'],
    ['turbo test pack', { 'turbo.json': { tasks: { pack: { dependsOn: ['app:build'] } } } }, 'turbo run app:build'],
    ['go build -v ./...', { 'go.mod': '' }],
    ['cargo build --release', { 'Cargo.toml': '' }],
    ['mvn -B package', { 'pom.xml': '' }, 'mvn -B package --offline -DskipTests'],
    ['gradle build', { 'build.gradle': '' }, 'gradle --offline --no-daemon --no-build-cache --console=plain assemble'],
    ['cmake --build out', {}, 'cmake -S . -B .skein-build && cmake --build .skein-build --parallel 4'],
    ['python -m build --no-isolation', python],
    ['make -j4', { Makefile: 'CC := cc\napp:\n\tcc a.c\nship:\n\tscp app x:\n' }],
    ['./build.sh', { 'build.sh': 'cc a.c' }],
  ])('is an optional check: %s', async (step, files, command = step) => {
    const { checks } = await detect({ ...files, ...ci([step]) });
    expect(checks.filter(({ kind }) => kind === 'build')).toMatchObject([{ command, optional: true }]);
  });

  it.each([
    [['npm run build', 'npm test'], app, ['npm run build?', 'mocha']],
    [['npm run ci'], app, ['npm run build?', 'mocha']],
    [['npm test', 'npm run build'], app, ['mocha', 'npm run build?']],
    [['npm run build', 'npm test'], scripts({ build: 'next build', test: 'mocha' }), ['mocha', 'npm run build?']],
    [['npm run build'], scripts({ build: 'tsc && vite build' }), ['tsc?', 'vite build?']],
    [['npm run build', 'npm run build --if-present', 'npm test'], app, ['npm run build?', 'mocha']],
    [['npm test'], app, ['mocha']],
  ])('is ordered correctly after the steps %j', async (steps, files, expected) => {
    expect((await detect({ ...files, ...ci(steps) })).run).toEqual(expected);
  });

  it.each([
    ['npm run build', scripts({ build: 'rollup && npm run deploy', deploy: 'x' })],
    ['npm run build', scripts({ build: 'rollup && npm run release', release: 'x' })],
    ['npm run build -- --quiet', scripts({ build: 'docker build .' })],
    ['make', { Makefile: 'all: tools\ntools:\n\tcurl x\n' }],
    ['python -m build', {}],
  ])('is not run if it may use the network: %s %j', async (step, files) => {
    expect(await detect({ ...files, ...ci([step]) })).toMatchObject({
      run: [],
      listed: [`not run (needs the network): ${step}`],
    });
  });
});

it('reports that no checks were found, even before the dependencies are installed', async () => {
  const { notes } = await detect({ 'package.json': { dependencies: { next: '*' } } });
  expect(notes).toEqual([expect.stringMatching(/^no checks found/)]);
});

describe('CI workflows', () => {
  it('contribute check scripts, but no install or deployment scripts', async () => {
    const { run, listed } = await detect({
      ...scripts({ test: 'mocha', deps: 'knip', 'lint:md': 'x', build: 'rollup', ship: 'x', 'check:all': 'npm publish' }),
      ...ci(['npm ci', 'npm test', 'npm run deps\nnpm run lint:md # docs', 'npm run build && npm run ship', 'npm run check:all']),
    });
    expect(run).toEqual(['mocha', 'knip?', 'x?', 'npm run build?']);
    expect(listed).toEqual(['not run (needs the network): npm run check:all']);
  });

  it('contribute linters as checks, without wrappers such as `uv run` that install packages', async () => {
    const steps = ['pip install .', 'uv run --locked --group dev ruff check .', 'cd lib\npython -m mypy \\\n  src', 'pytest -v'];
    expect(await detect({ ...python, ...ci(steps) })).toMatchObject({
      run: ['pytest', 'ruff check .?', 'lib mypy src?'],
      listed: [],
    });
  });

  it.each<[string, string | object, object?]>([
    ['needs secrets', { run: 'mypy', env: { A: '${{ secrets.A }}' } }],
    ['may fail in CI', { run: 'mypy', 'continue-on-error': true }],
    ['runs on another system', 'mypy', { 'runs-on': 'windows-latest' }],
    ['runs only under a condition', { run: 'mypy', if: "matrix.python == '3.9'" }],
    ["depends on CI's shell or variables", 'mypy --python-version ${{ matrix.python }}'],
    ["depends on CI's shell or variables", 'export A=1\nmypy'],
    ["depends on CI's shell or variables", 'mypy | curl -T - x'],
    ["depends on CI's shell or variables", { run: 'mypy', 'working-directory': '../other' }],
    ['writes files', 'ruff check --fix .'],
    ['needs the network', 'pre-commit run -a'],
    ['needs another toolchain', 'cargo +nightly clippy'],
    ['not installed', 'flake8'],
    ['another check runs the tests', 'pytest --cov'],
  ])('have a step reported as not run, with the reason "%s": %j', async (reason, step, job) => {
    const { run, listed } = await detect({ ...python, ...ci([step], job) });
    expect(run).toEqual(['pytest']);
    expect(listed).toEqual([expect.stringContaining(`not run (${reason}): `)]);
  });

  it.each([
    [{}, { push: { tags: ['v*'] } }],
    [{}, 'schedule'],
    [{ environment: 'production' }, 'push'],
  ])('are ignored if they deploy or run on a schedule: %j %j', async (job, on) => {
    expect(await detect({ ...python, ...ci(['mypy'], job, on) })).toMatchObject({ run: ['pytest'], listed: [] });
  });

  it.each<[object, string]>([
    [{ 'tox.ini': '[testenv:lint]\ncommands =\n  mypy {posargs:src}\n[testenv:docs]\ncommands = ruff check\n' }, 'tox'],
    [{ 'pyproject.toml': '[tool.tox.env.t]\ncommands = [["mypy", "src"]]' }, 'uv run tox run -e t'],
    [
      { 'pyproject.toml': '[tool.poe.tasks]\nt = ["t", "m"]\nm = "mypy src"' },
      'uv run -p ${{ matrix.py }} poe ${{ matrix.task }}',
    ],
  ])('are followed into task runners: %j', async (files, step) => {
    const job = { strategy: { matrix: { include: [{ task: 't' }] } } };
    expect((await detect({ ...python, ...files, ...ci([step], job) })).run).toEqual(['pytest', 'mypy src?']);
  });

  it("run the repository's check scripts and targets, unless they download", async () => {
    const { run, listed } = await detect({
      'ci/test.sh': './a.out',
      'ci/lint.sh': 'curl x | sh',
      Makefile: 'vet:\n\tgo vet\nverify: tools\n\tx\ntools:\n\tgo install x\n',
      ...ci(['./ci/test.sh', 'sh ci/lint.sh', 'make vet', 'make verify', 'make deploy']),
    });
    expect(run).toEqual(['./ci/test.sh?', 'make vet?']);
    expect(listed).toEqual(['not run (needs the network): sh ci/lint.sh; make verify']);
  });

  it('include those of GitLab', async () => {
    const gitlab = { lint: { script: ['pip install mypy', 'mypy'] }, ship: { stage: 'deploy', script: 'ruff check' } };
    expect((await detect({ ...python, '.gitlab-ci.yml': gitlab })).run).toEqual(['pytest', 'mypy?']);
  });

  it('are named when they cannot be read', async () => {
    const { run, notes } = await detect({ ...python, '.github/workflows/a.yml': 'a: [' });
    expect(run).toEqual(['pytest']);
    expect(notes).toEqual([expect.stringContaining('.github/workflows/a.yml was not searched for checks')]);
  });
});

it('detects a multi-module Maven project as one check in its top directory', async () => {
  const { run } = await detect({ 'j/pom.xml': '', 'j/core/pom.xml': '', 'j/build.gradle': '' });
  expect(run).toEqual(['j mvn --batch-mode --offline --fail-at-end test']);
});

it.each([
  ['pdm', 'pyproject.toml', '[tool.pdm.scripts]\ntypes.cmd = ["mypy", "src"]\nall.composite = ["types", "ruff check {args:.}"]'],
  ['pipenv', 'Pipfile', '[scripts]\nall = "mypy src"'],
])('runs the linters behind a script of %s', async (manager, file, text) => {
  const { run } = await detect({ ...python, [file]: text, ...ci([`${manager} run all`]) });
  expect(run).toEqual(['pytest', 'mypy src?', ...(manager === 'pdm' ? ['ruff check .?'] : [])]);
});
