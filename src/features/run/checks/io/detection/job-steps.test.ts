import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import { detectChecks } from './detect.ts';

const top = temporaryDirectory('job-steps');
const tools = join(top, 'tools');
mkdirSync(tools);
for (const name of ['npm', 'pytest', 'python']) writeFileSync(join(tools, name), '', { mode: 0o755 });
writeFileSync(join(tools, 'postgres'), '#!/bin/sh\necho "postgres (PostgreSQL) 16.4"\n', { mode: 0o755 });
writeFileSync(join(tools, 'initdb'), '', { mode: 0o755 });

async function detect(given: Record<string, string | object>) {
  const files = { 'test_a.py': '', ...given };
  const readFile = async (path: string) => {
    const content = files[path];
    return content === undefined ? null : typeof content === 'string' ? content : JSON.stringify(content);
  };
  const found = await detectChecks(top, { treeFiles: Object.keys(files), readFile }, {}, tools);
  const commands = found.checks.flatMap(({ command, job }) => [...(job?.before ?? []).map((step) => step.command), command]);
  const job = found.checks.find(({ command }) => command === 'pytest')?.job;
  return { ...found, job, before: job?.before.map(({ command }) => command), commands: [...new Set(commands)].toSorted() };
}

const github = (steps: (string | object)[], job = {}) => ({
  '.github/workflows/ci.yml': {
    on: ['push'],
    jobs: {
      a: {
        services: { postgres: { image: 'postgres:16', ports: ['5432:5432'] } },
        steps: steps.map((run) => (typeof run === 'string' ? { run } : run)),
        ...job,
      },
    },
  },
});
const gitlab = (jobs: object) => ({ '.gitlab-ci.yml': { services: ['postgres:16'], ...jobs } });
const MIGRATE = 'alembic upgrade head';

describe('steps that may act outside the job', () => {
  it.each([
    ['an unknown step of a job without tests', github(['python tools/sync.py'])],
    ['an unknown step after the tests', github(['pytest', 'python tools/sync.py'])],
    ['a step for the main branch', github([{ run: 'python tools/sync.py', if: "github.ref_name == 'main'" }, 'pytest'])],
    ['a migration in a job for the main branch', github([MIGRATE], { if: "github.ref == 'refs/heads/main'" })],
    ['a migration whose title names production', github([{ name: 'Migrate production', run: MIGRATE }, 'pytest'])],
    ['a deployment of migrations after the tests', github(['pytest', { name: 'Deploy migrations', run: MIGRATE }])],
    ['a migration of a remote database', github([{ run: MIGRATE, env: { URL: 'postgres://u:p@db.example.com/a' } }, 'pytest'])],
    ['a migration with a secret', github([{ run: MIGRATE, env: { URL: '${{ secrets.URL }}' } }, 'pytest'])],
    ['a script named after a deployment', github(['python deploy_site.py', 'pytest'])],
    ['a step with an undefined variable', gitlab({ a: { script: ['python sync.py --token $TOKEN', 'pytest'] } })],
    ['a GitLab job for one branch', gitlab({ a: { only: ['main'], script: [MIGRATE] } })],
    ['a GitLab job for tags', gitlab({ a: { rules: [{ if: '$CI_COMMIT_TAG' }], script: [MIGRATE] } })],
    [
      'a GitLab job that inherits an environment',
      gitlab({ '.b': { environment: 'x' }, a: { extends: '.b', script: [MIGRATE] } }),
    ],
    ['a GitLab job that inherits a manual start', gitlab({ '.b': { when: 'manual' }, a: { extends: '.b', script: [MIGRATE] } })],
  ])('does not run %s', async (_, files) => {
    expect((await detect(files)).commands).toEqual(['pytest']);
  });

  it.each([
    ['without tests', github([MIGRATE, 'python tools/sync.py'])],
    ['after the tests', github(['pytest', MIGRATE])],
    [
      'that also runs for pull requests',
      github([MIGRATE], { if: "github.event_name == 'pull_request' || github.ref == 'refs/heads/a'" }),
    ],
    ['with a dot in its password', github([{ run: MIGRATE, env: { URL: 'postgres://a.b:c.d@localhost/a' } }])],
    ['for merge requests', gitlab({ a: { only: ['main', 'merge_requests'], script: [MIGRATE] } })],
    ['whose tests run on one branch', gitlab({ a: { only: ['main'], script: [MIGRATE, 'pytest'] } })],
  ])('runs the migrations of a job %s', async (_, files) => {
    expect((await detect(files)).commands).toEqual([MIGRATE, 'pytest']);
  });
});

describe('the steps before the tests', () => {
  it.each(['until pg_isready; do sleep 1; done', 'while ! nc -z localhost 5432; do\n  echo waiting\n  sleep 1\ndone'])(
    'continue after the loop %j',
    async (loop) => {
      expect((await detect(github([`${loop}\n${MIGRATE}`, 'pytest']))).before).toEqual([MIGRATE]);
    },
  );

  it('include those of a GitLab reference', async () => {
    const text = `.setup:\n  script: [${MIGRATE}]\na:\n  services: [postgres]\n  script:\n    - !reference [.setup, script]\n    - pytest\n`;
    expect((await detect({ '.gitlab-ci.yml': text })).before).toEqual([MIGRATE]);
  });

  it('start a Python file with python where uv would', async () => {
    expect((await detect(github(['uv run manage.py migrate', 'pytest']))).before).toEqual(['python manage.py migrate']);
  });

  it('are no check of their own if they only copy files', async () => {
    const { checks, before } = await detect(github(['cp .env.example .env', 'pytest']));
    expect(before).toEqual(['cp .env.example .env']);
    expect(checks).toHaveLength(1);
  });
});

describe('the job of a check', () => {
  it("is not the back end's for the tests of a front end", async () => {
    const { checks } = await detect({ ...github(['pytest']), 'package.json': { scripts: { test: 'mocha' } } });
    expect(checks.filter(({ job }) => job !== undefined).map(({ command }) => command)).toEqual(['pytest']);
  });

  it('has the variables of the run that uses the service', async () => {
    const { job } = await detect(github(['pytest -s', { run: 'pytest -x', env: { URL: 'postgres://localhost/a' } }]));
    expect(job?.env.URL).toBe('postgres://localhost:{port:postgres}/a');
  });

  it('adds the tests that CI selects with a marker', async () => {
    expect((await detect(github(['python -m pytest', 'pytest -m integration']))).commands).toEqual([
      'pytest',
      'pytest -m integration',
    ]);
  });

  it("leaves out Docker's service, and asks for no command that starts it", async () => {
    const found = await detect(gitlab({ services: ['docker:24-dind', 'postgres:16'], a: { script: ['pytest'] } }));
    expect(found.job?.services.map(({ kind }) => kind)).toEqual(['postgres']);
    expect(found.jobsNotRun).toEqual([]);
  });

  it("does not take GitLab's own keys for jobs", async () => {
    const { jobsNotRun } = await detect(
      gitlab({ services: ['mongo'], variables: {}, before_script: [MIGRATE], a: { script: ['pytest'] } }),
    );
    expect(jobsNotRun.map((job) => job.split(' ')[0])).toEqual(['a']);
  });
});

describe("a variable for the service's port", () => {
  it.each([
    ['DATABASE__HOSTNAME', 'DATABASE__PORT', '.env.example'],
    ['DB_HOST', 'DB_PORT', 'site/settings.py'],
    ['POSTGRES_SERVER', 'POSTGRES_PORT', 'config/database.yml'],
  ])('is added beside %s as %s, which %s names', async (host, port, file) => {
    const { job } = await detect({ ...github(['pytest'], { env: { [host]: 'localhost' } }), [file]: `${port}=5432` });
    expect(job?.env[port]).toBe('{port:postgres}');
  });

  it.each([
    ['only a Compose file names it', 'DB', 'docker-compose.yml'],
    ["it is another server's", 'SMTP', '.env.example'],
  ])('is not added if %s', async (_, prefix, file) => {
    const files = { ...github(['pytest'], { env: { [`${prefix}_HOST`]: 'localhost' } }), [file]: `${prefix}_PORT=1` };
    const { job } = await detect(files);
    expect(job?.env[`${prefix}_HOST`]).toBe('localhost');
    expect(job?.env[`${prefix}_PORT`]).toBeUndefined();
  });
});
