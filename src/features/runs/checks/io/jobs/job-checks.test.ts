/** Which checks come from CI's files, and how the other steps are accounted for. Nothing is run. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { stringify } from 'yaml';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { configuredJobs } from '../../../config/index.ts';
import { detectChecks } from '../detection/detect.ts';
import { omissionLines } from './accounts.ts';

const bin = temporaryDirectory('jobs');
for (const name of ['postgres', 'npm', 'pytest']) {
  writeFileSync(join(bin, name), '#!/bin/sh\necho "server 99.1"\n', { mode: 0o755 });
}

const PACKAGE = {
  'package.json': JSON.stringify({
    scripts: { test: 'node --test', 'test:api': 'node --test api', lint: 'eslint .' },
  }),
};

async function detect(given, config = {}) {
  const files = { ...PACKAGE, ...given };
  const readFile = async (path) =>
    typeof files[path] === 'object' ? stringify(files[path]) : (files[path] ?? null);
  const found = await detectChecks(bin, { treeFiles: Object.keys(files), readFile }, config, bin);
  const steps = found.checks.filter(({ step }) => step !== undefined);
  return {
    ...found,
    steps,
    run: steps.map(({ directory, command }) => `${directory} ${command}`.trim()),
    fromManifest: found.checks.filter(({ step }) => step === undefined).map(({ name }) => name),
    omitted: omissionLines(found.jobs).join('\n'),
  };
}

const job = (steps, more = {}) => ({
  ...more,
  steps: steps.map((step) => (typeof step === 'string' ? { run: step } : step)),
});
const workflow = (jobs, more = {}) => ({
  '.github/workflows/ci.yml': { on: ['push', 'pull_request'], ...more, jobs },
});
const github = (steps, more = {}) => workflow({ ci: job(steps, more) });
const gitlab = (pipeline) => ({ '.gitlab-ci.yml': pipeline });

describe('a step of GitHub Actions', () => {
  it('runs whole, whatever it is called and does', async () => {
    const script = 'for file in *.json; do\n  ./verify "$file"\ndone';
    const { run } = await detect(
      github([
        'npm test',
        'npm run test:api',
        { name: 'Deploy', run: script },
        'curl -T a example.test',
      ]),
    );
    expect(run).toEqual(['npm test', 'npm run test:api', script, 'curl -T a example.test']);
  });

  it.each([
    [undefined, 'bash -e {0}'],
    ['bash', 'bash --noprofile --norc -eo pipefail {0}'],
    ['sh', 'sh -e {0}'],
    ['python', 'python {0}'],
    ['bash -l {0}', 'bash -l {0}'],
  ])('with the shell %s runs in %s', async (shell, expected) => {
    expect(
      (await detect(github(['npm test'], { defaults: { run: { shell } } }))).steps[0].step.shell,
    ).toBe(expected);
  });

  it('has the variables of its workflow, container, job and its own, and no secret', async () => {
    const env = {
      B: '${{ env.A }}-b',
      TOKEN: '${{ secrets.TOKEN }}',
      KEY: "${{ secrets.KEY || 'dummy' }}",
    };
    const ci = job([{ run: 'npm test', env: { D: 4 } }], {
      env,
      container: { image: 'node', env: { C: true } },
    });
    const { steps } = await detect(workflow({ ci }, { env: { A: 'a' } }));
    expect(steps[0].job.env).toEqual({ A: 'a', B: 'a-b', C: 'true', D: '4', KEY: 'dummy' });
  });

  it.each([
    [github([{ run: 'pytest', 'working-directory': '${{ github.workspace }}/api' }])],
    [github(['pytest'], { defaults: { run: { 'working-directory': './api/' } } })],
    [github(['cd "api"\npytest'])],
    [
      github([
        { uses: 'actions/checkout@v4', with: { path: 'src/${{ github.repository }}' } },
        { run: 'pytest', 'working-directory': 'src/${{ github.repository }}/api' },
      ]),
    ],
    [
      gitlab({
        a: {
          before_script: ['cd api && pip install .', 'source .venv/bin/activate'],
          script: ['pytest'],
        },
      }),
    ],
  ])('runs in its directory: %j', async (files) => {
    expect((await detect(files)).run).toEqual(['api pytest']);
  });

  it.each([
    ["runner.os == 'Linux'", true],
    ["needs.changes.outputs.api == 'true'", true],
    ["github.repository == 'some/name' && !cancelled()", true],
    ['${{ !github.event.pull_request.draft }}', true],
    ["steps.cache.outputs.cache-hit != 'true'", true],
    ["needs.changes.outputs.api == 'true' && github.event_name == 'schedule'", false],
    ["startsWith(github.ref, 'refs/tags/')", false],
    ['failure()', false],
  ])('with the condition %s runs: %s', async (condition, isRun) => {
    const steps = [
      { id: 'cache', uses: 'actions/cache@v4' },
      { run: './check', if: condition },
    ];
    const { run, omitted } = await detect(github(steps, { needs: 'changes' }));
    expect(run).toEqual(isRun ? ['./check'] : []);
    expect(omitted.includes('./check (only if')).toBe(!isRun);
  });

  it.each([
    [{ uses: 'some/scanner@v1' }, 'some/scanner (an action)'],
    [{ uses: 'codecov/codecov-action@v5' }, 'codecov/codecov-action (an action)'],
    [{ run: './try', 'continue-on-error': true }, './try (CI ignores its failure)'],
    [
      './diff ${{ github.event.pull_request.base.sha }}',
      '(uses github.event.pull_request.base.sha, which only CI knows)',
    ],
    ['docker build .', 'docker build . (needs Docker)'],
    ['nox -s docs', 'nox -s docs (installs environments of its own'],
    [{ uses: './missing' }, 'missing/action.yml does not exist'],
  ])('that cannot run is named with its obstacle: %j', async (step, expected) => {
    const { run, omitted } = await detect(github(['npm test', step]));
    expect(run).toEqual(['npm test']);
    expect(omitted).toContain(expected);
  });

  it('that may fail still runs if a later step examines its outcome', async () => {
    const steps = [
      { id: 'lint', run: './lint', 'continue-on-error': true },
      { run: 'exit 1', if: "steps.lint.outcome == 'failure'" },
    ];
    expect((await detect(github(steps))).run).toEqual(['./lint']);
  });

  it('that runs tests with a value of CI becomes a check that cannot run', async () => {
    const { steps } = await detect(
      github(['npx jest --changedSince ${{ github.event.before }}${{ github.repository }}']),
    );
    expect(steps[0].step.obstacle).toContain('which only CI knows');
  });

  it('is expanded from a local composite action, with its inputs', async () => {
    const steps = [{ run: './migrate ${{ inputs.to }} ${{ inputs.seed }}', shell: 'bash' }];
    const action = {
      inputs: { to: { default: 'head' }, seed: {} },
      runs: { using: 'composite', steps },
    };
    const files = {
      ...github([{ uses: './.github/db', with: { seed: 'small' } }]),
      '.github/db/action.yml': action,
    };
    expect((await detect(files)).run).toEqual(['./migrate head small']);
  });

  it('is expanded from a called workflow, with its inputs', async () => {
    const called = {
      on: { workflow_call: { inputs: { zone: { default: 'UTC' }, suite: {} } } },
      jobs: { unit: job(['npm run ${{ inputs.suite }}'], { env: { TZ: '${{ inputs.zone }}' } }) },
    };
    const caller = workflow({
      tests: { uses: './.github/workflows/called.yml', with: { suite: 'test:api' } },
    });
    const { steps } = await detect({ ...caller, '.github/workflows/called.yml': called });
    expect(steps).toMatchObject([
      { command: 'npm run test:api', job: { env: { TZ: 'UTC' } }, step: { job: 'tests/unit' } },
    ]);
  });

  it('reads the commands of the tox environment that it names', async () => {
    const ini =
      '[testenv]\ncommands = pytest {posargs:tests}\n[testenv:lint]\ncommands =\n  ruff check\n  mypy\n';
    const { run } = await detect({
      ...github(['tox -e lint', 'uv run tox -e py312']),
      'tox.ini': ini,
    });
    expect(run).toEqual(['ruff check\nmypy', 'pytest tests']);
  });
});

describe('a job of GitHub Actions', () => {
  it.each([
    [{ environment: 'production' }, 'deploys to an environment'],
    [{ 'runs-on': 'windows-latest' }, 'needs another system'],
    [{ 'continue-on-error': true }, 'CI ignores its failure'],
    [{ if: "github.event_name == 'schedule'" }, "only if github.event_name == 'schedule'"],
    [
      { uses: 'org/shared/.github/workflows/node.yml@v1' },
      'calls org/shared/.github/workflows/node.yml, which is in another repository',
    ],
  ])('with %j is left out, and the manifest stands in', async (more, reason) => {
    const { run, omitted, fromManifest } = await detect(github(['npm run test:api'], more));
    expect(run).toEqual([]);
    expect(omitted).toBe(`ci (${reason})`);
    expect(fromManifest).toContain('npm test');
  });

  it('is not left out for its name', async () => {
    const files = {
      '.github/workflows/release.yml': { on: 'push', jobs: { deploy: job(['npm run test:api']) } },
    };
    expect((await detect(files)).run).toEqual(['npm run test:api']);
  });

  it.each([{ push: { tags: ['v*'] } }, { schedule: [] }, { pull_request: { types: ['closed'] } }])(
    'does not run on %j',
    async (on) => {
      expect((await detect(workflow({ ci: job(['./check']) }, { on }))).jobs).toEqual([]);
    },
  );

  it('runs up to the first step that needs Docker', async () => {
    const files = {
      ...github(['npm run lint', 'make up', 'npm run test:api']),
      Makefile: 'up:\n\t@docker compose up -d\n',
    };
    const { run, omitted } = await detect(files);
    expect(run).toEqual(['npm run lint']);
    expect(omitted).toBe('ci: make up, npm run test:api (needs Docker)');
  });

  it('runs no step without the full sandbox', async () => {
    const { run, omitted, fromManifest } = await detect(github(['./check', 'npm test']), {
      sandbox: 'network only',
    });
    expect(run).toEqual([]);
    expect(omitted).toBe('ci (needs the full sandbox)');
    expect(fromManifest).toEqual(['npm run lint', 'npm test']);
  });

  it('replaces the manifest only if it runs tests', async () => {
    expect((await detect(github(['npm run test:api']))).fromManifest).toEqual([]);
    expect((await detect(github(['npm run lint']))).fromManifest).toEqual(['npm test']);
  });

  it('leaves the tests of another language to the manifest, if their job is left out', async () => {
    const files = { ...workflow({ web: job(['npm test']), api: job(['nox']) }), 'test_a.py': '' };
    expect((await detect(files)).fromManifest).toEqual(['pytest']);
  });

  it('does not repeat a step of another job, unless its conditions differ', async () => {
    const jobs = {
      a: job(['npm test']),
      b: job(['npm test']),
      c: job(['npm test'], { env: { TZ: 'Asia/Tokyo' } }),
      d: job(['./patch', 'npm test']),
    };
    const found = await detect(workflow(jobs));
    expect(found.steps.map(({ name }) => name)).toEqual([
      'npm test',
      'npm test (c)',
      './patch',
      'npm test (d)',
    ]);
    expect(found.jobs.find(({ name }) => name === 'b').steps).toMatchObject([
      { fate: 'same', reason: 'runs in the job a' },
    ]);
  });

  it('first builds what it downloads from another job', async () => {
    const jobs = {
      build: job(['./compile']),
      ci: job([{ uses: 'actions/download-artifact@v4' }, 'npm test'], { needs: 'build' }),
    };
    const { steps } = await detect(workflow(jobs));
    expect(steps.filter(({ step }) => step.job === 'ci').map(({ command }) => command)).toEqual([
      './compile',
      'npm test',
    ]);
  });

  it.each([
    ['jobs: [', 'is not valid YAML'],
    ['on: push\njobs: &a { b: *a }', 'is not valid YAML'],
  ])('in the unreadable file %j is named', async (text, expected) => {
    expect((await detect({ '.github/workflows/ci.yml': text })).omitted).toContain(expected);
  });
});

describe('a matrix', () => {
  const withMatrix = (matrix, steps, more = {}) =>
    detect(github(steps, { strategy: { matrix }, ...more }));

  it('gives one real row', async () => {
    const matrix = {
      db: ['postgres', 'sqlite'],
      include: [
        { db: 'sqlite', url: 'file:a' },
        { db: 'postgres', url: 'pg:a' },
      ],
    };
    const { steps, omitted } = await withMatrix(matrix, ['npm test'], {
      env: { DB: '${{ matrix.db }}', URL: '${{ matrix.url }}' },
    });
    expect(steps.map((step) => step.job.env)).toEqual([{ DB: 'postgres', URL: 'pg:a' }]);
    expect(omitted).toContain('1 of 2 rows of its matrix');
  });

  it('gives the row on this system that has the most steps', async () => {
    const matrix = {
      os: ['windows-latest', 'ubuntu-latest'],
      node: [20, 22, 24],
      exclude: [{ node: 20 }],
    };
    const steps = [
      'npm test -- --node ${{ matrix.node }}',
      { run: 'npm run lint', if: 'matrix.node == 24' },
    ];
    expect((await withMatrix(matrix, steps, { 'runs-on': '${{ matrix.os }}' })).run).toEqual([
      'npm test -- --node 24',
      'npm run lint',
    ]);
  });

  it.each([
    [
      { script: ['lint', 'test'], node: [22, 24] },
      'npm run ${{ matrix.script }}',
      ['npm run lint', 'npm run test'],
    ],
    [
      { shard: [1, 2] },
      'jest --shard=${{ matrix.shard }}/2',
      ['jest --shard=1/2', 'jest --shard=2/2'],
    ],
    [
      { target: ['s390x-linux', 'native'] },
      'cargo test --target ${{ matrix.target }}',
      ['cargo test --target native'],
    ],
  ])('%j gives further rows only for other work', async (matrix, step, expected) => {
    expect((await withMatrix(matrix, [step])).run).toEqual(expected);
  });
});

describe('an install', () => {
  it.each([
    'npm i -g a',
    'sudo apt-get -y install jq',
    'python -m pip install -e .',
    'yarn',
    'go install a/b@v1',
    'npx playwright install',
  ])('is no step of its own: %s', async (command) => {
    const { run, omitted } = await detect(github([command, 'npm test']));
    expect(run).toEqual(['npm test']);
    expect(omitted).toBe('');
  });

  it.each([
    ['npm ci', 'package-lock.json', 'npm ci --dry-run --ignore-scripts'],
    [
      'pnpm install',
      'pnpm-lock.yaml',
      'saved=$(mktemp) && cp -p pnpm-lock.yaml "$saved" && pnpm install --frozen-lockfile --lockfile-only --ignore-scripts && mv "$saved" pnpm-lock.yaml',
    ],
    ['uv sync --locked --dev', 'uv.lock', 'uv lock --check --offline'],
    ['npm install', 'package-lock.json', undefined],
    ['pnpm install --no-frozen-lockfile', 'pnpm-lock.yaml', undefined],
  ])('%s checks %s with: %s', async (command, file, expected) => {
    expect((await detect({ ...github([command]), [file]: '' })).run[0]).toBe(expected);
  });
});

describe('a job of GitLab CI', () => {
  it('is merged from local includes, inputs, parents, references and defaults', async () => {
    const included =
      'spec:\n  inputs:\n    suite: { default: unit }\n---\n.base:\n  variables: { URL: "pg:$NAME", NAME: a }\n  script: ["npm run $[[ inputs.suite ]]"]\n';
    const main = `include: [{ local: /ci/base.yml, inputs: { suite: test } }]
default: { before_script: [./prepare] }
.setup: { script: [./migrate] }
test: { extends: .base, variables: { NAME: b, KEY: $SECRET }, script: [!reference [.setup, script], !reference [.base, script]] }`;
    const { run, steps } = await detect({ '.gitlab-ci.yml': main, 'ci/base.yml': included });
    expect(run).toEqual(['./prepare', './migrate', 'npm run test']);
    expect(steps[2].job.env).toEqual({ URL: 'pg:b', NAME: 'b' });
    expect(steps[2].step.shell).toContain('-eo pipefail');
  });

  it('keeps what earlier lines set in its shell', async () => {
    const script = ['export A=$(date)', './one', 'if true; then cd web; fi', './two', './three'];
    expect((await detect(gitlab({ a: { script } }))).run).toEqual([
      'export A=$(date)\n./one',
      'export A=$(date)\nif true; then cd web; fi\n./two\n./three',
    ]);
  });

  it.each([
    [{ rules: [{ if: '$CI_PIPELINE_SOURCE == "merge_request_event"' }] }, true],
    [
      {
        rules: [{ if: '$CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $CI_PROJECT_NAMESPACE =~ /^a/' }],
      },
      true,
    ],
    [{ rules: [{ if: '$CI_COMMIT_TAG', when: 'never' }, { changes: ['a'] }] }, true],
    [{ only: ['merge_requests'], except: ['tags'] }, true],
    [{ rules: [{ if: '$CI_COMMIT_TAG =~ /^v/' }] }, false],
    [{ rules: [{ if: '$CI_PIPELINE_SOURCE == "schedule"' }] }, false],
    [{ only: ['tags'] }, false],
    [{ when: 'manual' }, false],
    [{ allow_failure: true }, false],
    [{ environment: 'production' }, false],
  ])('with %j runs: %s', async (more, isRun) => {
    const { run, omitted } = await detect(gitlab({ a: { script: ['./check'], ...more } }));
    expect(run).toEqual(isRun ? ['./check'] : []);
    expect(omitted.startsWith('a (')).toBe(!isRun);
  });

  it('names an include and a template that are elsewhere', async () => {
    const { omitted, steps } = await detect(
      gitlab({
        include: [{ template: 'SAST.yml' }],
        a: { extends: '.remote', script: ['npm test'] },
      }),
    );
    expect(omitted).toContain('SAST.yml (it is included from elsewhere)');
    expect(steps[0].job.lacks).toContain('.remote');
  });

  it('that extends itself is named', async () => {
    expect((await detect(gitlab({ a: { extends: 'a', script: ['./check'] } }))).omitted).toContain(
      'a extends or refers to itself',
    );
  });
});

describe('the jobs of skein.yaml', () => {
  const files = workflow({
    unit: job(['npm test']),
    e2e: job(['./e2e ${{ matrix.task }}'], { strategy: { matrix: { task: ['a', 'b'] } } }),
  });
  const withJobs = (jobs, more = {}) => detect(files, { jobs: configuredJobs(jobs), ...more });

  it("replace, leave out and add to CI's", async () => {
    const { run, omitted } = await withJobs({
      unit: { steps: ['npm run test:api'] },
      e2e: false,
      docs: { steps: ['./docs'] },
    });
    expect(run).toEqual(['./docs', 'npm run test:api']);
    expect(omitted).toBe('e2e (a), e2e (b) (left out in skein.yaml)');
  });

  it('need the full sandbox too', async () => {
    expect((await withJobs({ docs: { steps: ['./docs'] } }, { sandbox: 'none' })).run).toEqual([]);
  });

  it('run beside listed checks, which replace those of CI', async () => {
    const { checks } = await withJobs({ docs: { steps: ['./docs'] } }, { checks: ['./own'] });
    expect(checks.map(({ command }) => command)).toEqual(['./docs', './own']);
  });

  it('are noted only if CI has changed since they were written', async () => {
    const { from } = (await detect(files)).jobs.find(({ name }) => name === 'unit').definition;
    const edited = { unit: { from, steps: ['npm run test:api'] }, e2e: false };
    expect((await withJobs(edited)).notes).toEqual([]);
    const changed = await detect(workflow({ unit: job(['npm test', './new']) }), {
      jobs: configuredJobs(edited),
    });
    expect(changed.notes).toEqual([
      expect.stringContaining("CI's job unit has changed"),
      expect.stringContaining('e2e, which CI does not have'),
    ]);
  });
});

describe("a matrix's row", () => {
  const matrix = (rows, steps) => github(steps, { strategy: { matrix: { include: rows } } });

  it('is one whose tests do not need Docker', async () => {
    const steps = [
      { run: 'docker run --rm store', if: "matrix.kind == 'full'" },
      'npm test -- --${{ matrix.kind }}',
    ];
    expect((await detect(matrix([{ kind: 'full' }, { kind: 'plain' }], steps))).run).toEqual([
      'npm test -- --plain',
    ]);
  });

  it('is one that downloads no compiler', async () => {
    const download = {
      run: 'wget \\\n  old.deb\nsudo dpkg -i \\\n  old.deb',
      if: 'matrix.cc == 4',
    };
    expect(
      (await detect(matrix([{ cc: 4 }, { cc: 13 }], [download, 'CC=${{ matrix.cc }} npm test'])))
        .run,
    ).toEqual(['CC=13 npm test']);
  });

  it('has the Compose service that its variable names', async () => {
    const compose = { services: { postgres: { image: 'postgres' }, mssql: { image: 'mssql' } } };
    const up = { run: 'docker compose up -d $SERVICE', env: { SERVICE: '${{ matrix.db }}' } };
    const { steps } = await detect({
      ...matrix([{ db: 'mssql' }, { db: 'postgres' }], [up, 'npm test']),
      'compose.yml': compose,
    });
    expect(steps).toMatchObject([
      { command: 'npm test', job: { services: [{ kind: 'postgres' }] } },
    ]);
  });
});

it.each(['sudo systemctl start postgresql.service', 'sudo service postgresql start'])(
  '%s starts a private server',
  async (line) => {
    const { steps } = await detect(github([line, 'npm test']));
    expect(steps).toMatchObject([
      { command: 'npm test', job: { services: [{ kind: 'postgres', port: 5432 }] } },
    ]);
  },
);

it('a workflow for pull_request_target is run only if it checks out the pull request', async () => {
  const detectWith = (inputs) =>
    detect(
      workflow(
        { ci: job([{ uses: 'actions/checkout@v4', with: inputs }, 'npm run test:api']) },
        { on: 'pull_request_target' },
      ),
    );
  expect((await detectWith({ ref: '${{ github.event.pull_request.head.sha }}' })).run).toEqual([
    'npm run test:api',
  ]);
  expect((await detectWith({})).omitted).toContain('starts only on pull_request_target');
});

it("tox's commands get the variables of their environment", async () => {
  const ini = `[testenv]\nsetenv =\n  SETTINGS = tests.settings\n  NAME = {env:NAME:shop}\n  pg: DB = pg\n  my: DB = my\ncommands = pytest`;
  const { run } = await detect({ 'tox.ini': ini, ...github(['tox -e py-pg']) });
  expect(run).toEqual([
    'export SETTINGS="tests.settings"\nexport NAME="$(printenv NAME || echo shop)"\nexport DB="pg"\npytest',
  ]);
});

it('an install in another directory checks the lock file there', async () => {
  const { run } = await detect({
    'web/package-lock.json': '{}',
    ...github(['npm --prefix ./web ci', 'npm test']),
  });
  expect(run).toEqual(['web npm ci --dry-run --ignore-scripts', 'npm test']);
});

it("a step runs in the change's checkout, and not in that of the base", async () => {
  const checkout = (inputs) => ({ uses: 'actions/checkout@v4', with: inputs });
  const steps = [
    checkout({ ref: 'main', path: 'old' }),
    checkout({ path: 'new' }),
    'cd old\nnpm run test:api',
    'cd new\nnpm test',
  ];
  const { run, omitted } = await detect(github(steps));
  expect(run).toEqual(['npm test']);
  expect(omitted).toContain('runs in a checkout of another');
});

it('a job with secrets that runs only after a merge is left out, unless it tests', async () => {
  const afterMerge = (run) => ({
    on: 'push',
    jobs: { later: job([run], { env: { URL: '${{ secrets.URL }}' } }) },
  });
  const detectWith = (run) =>
    detect({ ...github(['npm test']), '.github/workflows/later.yml': afterMerge(run) });
  expect((await detectWith('./migrate')).omitted).toContain('runs only after a merge');
  expect((await detectWith('npm run test:api')).run).toContain('npm run test:api');
});
