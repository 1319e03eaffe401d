/**
 * `skein init` writes CI's jobs, tries them, and offers remedies. So does a run that such a job has
 * stopped.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Check } from 'typebox/value';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { openRuns } from '../../../src/entry/index.ts';
import { configuredJobs } from '../../../src/features/runs/config/index.ts';
import { detectSandbox } from '../../../src/runtime/embedded/index.ts';
import { skeinYaml } from '../../../src/surfaces/cli/config/skein-yaml.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { SCHEMAS } from '../../../src/surfaces/shared/index.ts';
import { CALCULATOR, repository, request } from '../../features/runs/repositories.ts';

const isIsolated = (await detectSandbox()).mode === 'full';

const workflow = (jobs) => ({ '.github/workflows/ci.yml': JSON.stringify({ on: 'push', jobs }) });
const job = (...scripts) => ({
  'runs-on': 'ubuntu-latest',
  steps: scripts.map((run) => ({ run })),
});
const BROKEN = 'node --import ./missing.js --test';
const project = (jobs = { e2e: job(BROKEN) }, files = {}) =>
  repository('init-jobs', { ...CALCULATOR, ...workflow(jobs), ...files });
const writtenJobs = (top) => parse(readFileSync(join(top, 'skein.yaml'), 'utf8')).jobs;
const agentWriting = (steps) =>
  `sh:echo '${JSON.stringify({ jobs: { e2e: { steps } } })}' > skein-job.yaml`;

/** With `answers`, a person sits at a terminal. */
async function skein(cwd, args, { answers, env = {} } = {}) {
  const result = { out: '', err: '', questions: [] };
  const stream = (name) => ({
    write: (text) => (result[name] += text),
    isTTY: !!answers,
    columns: 120,
    rows: 24,
    colors: 1,
  });
  const ask = async (question, onClose) => (
    result.questions.push(question),
    answers?.shift() ?? onClose
  );
  const code = await main(args, {
    ...processSurface(openRuns),
    cwd,
    env,
    stdout: stream('out'),
    stderr: stream('err'),
    ask,
  });
  return { ...result, code };
}

const services = {
  postgres: { image: 'postgres', env: { POSTGRES_DB: 'app' }, ports: ['5432:5432'] },
  db: { image: 'mysql:8', env: { MYSQL_ROOT_PASSWORD: 1234 }, ports: ['3307:3306'] },
  redis: { image: 'eqalpha/keydb', ports: ['6379:6379'] },
  ...Object.fromEntries(
    [1, 2, 3, 4, 5, 6, 7].map((at) => [`cache${at}`, { image: 'valkey/valkey:8' }]),
  ),
};
const AWKWARD = {
  test: {
    ...job('npm ci', 'echo "a: b" > x\n\n! grep c x', 'npm test'),
    services,
    env: { VERSION: '3.10', EMPTY: '' },
  },
  lint: {
    ...job(),
    steps: [
      {
        run: 'node --check sum.test.js',
        'working-directory': 'test',
        shell: 'bash',
        'timeout-minutes': 2,
      },
    ],
  },
  windows: { ...job('npm test'), 'runs-on': 'windows-latest' },
};

test('without the full sandbox, the jobs are written all the same, and no step becomes a check', async () => {
  const top = project(AWKWARD);
  const runs = (await openRuns(top)).value;
  const text = skeinYaml((await runs.prepare(request(top, { sandbox: false }))).value);
  expect(Object.keys(parse(text).jobs)).toEqual(['lint', 'test']);
  expect(text).toContain('#   windows: needs another system\n');

  const { value } = await runs.prepare(
    request(top, { sandbox: false, jobs: configuredJobs(parse(text).jobs) }),
  );
  expect(value.spec.checks.filter(({ step }) => step !== undefined)).toEqual([]);
});

test('openRuns refuses a malformed job', async () => {
  const top = project();
  const jobs = [{ name: 'test', services: [], env: {}, steps: ['npm test'] }];
  await expect((await openRuns(top)).value.prepare(request(top, { jobs }))).rejects.toThrow(
    '"request.jobs[0].steps[0]" must be',
  );
});

describe.skipIf(!isIsolated)('in a sandbox (full)', { timeout: 120_000 }, () => {
  test("the printed jobs give the same services and checks as CI's own, and nothing is tried", async () => {
    const top = project({
      ...AWKWARD,
      long: { ...job(), steps: [{ run: 'node -e 1', shell: `env A=${'a'.repeat(1100)} sh {0}` }] },
    });
    const { out } = await skein(top, ['init', '--print']);
    expect(existsSync(join(top, '.skein'))).toBe(false);
    expect(out).toContain('#   long: runs as CI defines it (');
    expect(parse(out).jobs.test.services[0]).toBe('postgres');

    const runs = (await openRuns(top)).value;
    const planned = async (more) => {
      const { spec, jobs } = (await runs.prepare(request(top, more))).value;
      return [
        spec.checks.map(({ source: _source, ...check }) => check),
        jobs.map(({ definition }) => definition),
      ];
    };
    expect(await planned({ jobs: configuredJobs(parse(out).jobs) })).toEqual(await planned({}));
  });

  test('a pipe gets the result of each job, exit code 4 and no question, and no run is recorded', async () => {
    const top = project({
      unit: job('npm test'),
      again: job('npm test'),
      e2e: job(BROKEN),
      lint: job('node -e "process.exit(1)"'),
    });
    const { code, out, questions } = await skein(top, ['init'], {
      env: { SKEIN_AGENT: 'sh:true' },
    });
    const document = JSON.parse(out);
    expect(code).toBe(4);
    expect(questions).toEqual([]);
    expect(Check(SCHEMAS['init.v1.json'], document)).toBe(true);
    expect(Object.fromEntries(document.jobs.map((each) => [each.name, each]))).toMatchObject({
      unit: { result: 'passed', steps: [{ check: 'npm test', passed: 3 }] },
      again: { result: 'not-tried', reason: 'runs in the job unit' },
      lint: { result: 'failed' },
      e2e: { result: 'unusable', unusable: [{ cause: expect.stringContaining('missing.js') }] },
    });
    expect(readdirSync(join(top, '.skein', 'runs'))).toEqual([]);
  });

  test.each([
    [
      'the default answers',
      { answers: ['', ''], env: { SKEIN_AGENT: agentWriting(['node --test']) } },
      2,
    ],
    [
      'CI',
      { answers: ['y', 'y'], env: { CI: 'true', SKEIN_AGENT: agentWriting(['node --test']) } },
      0,
    ],
  ])('with %s, the job stays as it is', async (_, person, asked) => {
    const top = project();
    const { code, questions } = await skein(top, ['init'], person);
    expect(code).toBe(4);
    expect(questions).toHaveLength(asked);
    expect(writtenJobs(top).e2e.steps).toEqual([BROKEN]);
  });

  test('a repair that works is kept, and names the step that it drops', async () => {
    const top = project();
    const readsInputs =
      'grep -q missing.js skein-job-output.txt && grep -q missing.js skein-job-current.yaml &&';
    const env = { SKEIN_AGENT: agentWriting(['node --test']).replace('sh:', `sh:${readsInputs} `) };
    const { code, out, questions } = await skein(top, ['init'], { answers: ['y'], env });
    expect(questions).toEqual([
      expect.stringMatching(/agent grep .* 3 attempts, .*\$20.* \[y\/N\] $/),
    ]);
    expect(code).toBe(0);
    expect(out).toContain('+    - node --test\n');
    expect(writtenJobs(top).e2e).toEqual({
      from: expect.stringContaining('ci.yml@'),
      steps: ['node --test', { name: BROKEN, skip: expect.stringContaining('dropped') }],
    });
  });

  test.each([
    ['runs no test', agentWriting(['node -e 1']), 'no test of the job passes'],
    ['still fails', agentWriting([`${BROKEN} test`]), 'missing.js'],
    [
      'sets more than the job',
      'sh:echo "{ allow: [ci], jobs: { e2e: { steps: [npm test] } } }" > skein-job.yaml',
      'only the key jobs',
    ],
  ])('a repair that %s is not kept', async (_, agent, error) => {
    const top = project();
    const { code, err } = await skein(top, ['init'], {
      answers: ['y', 'n'],
      env: { SKEIN_AGENT: agent, SKEIN_MAX_ATTEMPTS: '1' },
    });
    expect(code).toBe(4);
    expect(err).toContain(error);
    expect(writtenJobs(top).e2e.steps).toEqual([BROKEN]);
  });

  test('leaving out a job has the job tried that repeated it', async () => {
    const top = project({ e2e: job(BROKEN), again: job(BROKEN) });
    const { code } = await skein(top, ['init'], {
      answers: ['n', 'y', 'n', 'n'],
      env: { SKEIN_AGENT: 'sh:true' },
    });
    expect(code).toBe(4);
    expect(writtenJobs(top)).toMatchObject({ e2e: false, again: { steps: [BROKEN] } });
  });

  test('during a halt, the file is written and nothing is tried', async () => {
    const top = project();
    await (
      await openRuns(top)
    ).value.halt({ scope: 'global', level: 'HALTED', reason: 'incident', key: null });
    const { code, out } = await skein(top, ['init']);
    expect(code).toBe(3);
    expect(JSON.parse(out)).toMatchObject({
      written: true,
      problem: { what: expect.stringContaining('HALTED') },
    });
  });

  test('a run that a job has stopped offers to leave it out, and the next run works', async () => {
    const top = project({ unit: job('npm test'), e2e: job(BROKEN) });
    writeFileSync(join(top, 'skein.yaml'), 'evidence:   "off" # mine\n');
    const args = [
      'run',
      '-m',
      'Correct the comment in sum.js',
      '--agent',
      'sh:sed -i s/teh/the/ sum.js',
    ];
    const stopped = await skein(top, args, { answers: ['y'] });
    expect(stopped.code).toBe(4);
    expect(stopped.err).toContain('Start again with skein run');
    expect(readFileSync(join(top, 'skein.yaml'), 'utf8')).toBe(
      'evidence:   "off" # mine\n\njobs:\n  e2e: false\n',
    );
    expect((await skein(top, args)).code).toBe(0);
  });
});
