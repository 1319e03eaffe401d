/** Nothing starts without the full sandbox, unless the user has turned it off. */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { storedSandboxProblem } from '../../../src/operations/repo/stored-sandbox.ts';
import { skein } from './process.ts';
import { fleetOf, git, HAS_FULL_SANDBOX, repository, request } from './repositories.ts';

const OFF = 'sandbox: { enabled: false }\n';
const RUN = ['run', '-m', 'Write a (id: a)', '--agent', 'sh:date >> a.txt', '--evidence=off'];
const JOB =
  'on: push\njobs:\n  test:\n    runs-on: ubuntu-latest\n    steps:\n      - run: npm test\n';

/**
 * `bare` runs a command as on a machine without a sandbox. The check leaves a mark wherever it is
 * not confined.
 */
function project(settings = '', files = {}) {
  const top = repository('required-sandbox', {
    'check.sh': 'touch "$1" 2>/dev/null; true\n',
    'spec.md': 'Write a.\n',
    ...files,
  });
  const mark = join(dirname(top), 'mark');
  const configure = (text) =>
    writeFileSync(join(top, 'skein.yaml'), `checks: ['sh check.sh ${mark}']\n${text}`);
  configure(settings);
  git(top, 'add', '-A');
  git(top, 'commit', '-qm', 'configure');
  const command = async (args, env) => {
    const { code, out } = await skein(top, args, env).ended;
    return { code, ...JSON.parse(out) };
  };
  return {
    top,
    mark,
    configure,
    command,
    bare: (...args) => command(args, { SKEIN_SANDBOX_BACKEND: 'none' }),
  };
}

const REFUSED = {
  code: 4,
  what: expect.stringContaining('need the full sandbox'),
  next: expect.stringMatching(/^unset SKEIN_SANDBOX_BACKEND; .*--no-sandbox/),
};

describe('on a machine without the sandbox', () => {
  it.each([
    [RUN],
    [['run']],
    [['check']],
    [['plan', '--from', 'spec.md', '--out', 'new.md', '--agent', 'free']],
    [['watch', '--agent', 'free']],
  ])('refuses %j with the remedy', async (args) => {
    const { top, bare, mark } = project(
      'watch: { tickets: tasks.md }\nagents: { free: { command: date, price: 0 } }\n',
      {
        'tasks.md': '- [ ] Write a\n',
      },
    );
    writeFileSync(join(top, 'edit.txt'), 'edit');
    expect(await bare(...args)).toMatchObject(REFUSED);
    expect(existsSync(mark)).toBe(false);
    expect(git(top, 'branch', '--list', 'skein/*')).toBe('');
  });

  it('prints the plan, and says that the run would be refused', async () => {
    const plan = await project().bare('plan', ...RUN.slice(1));
    expect(plan).toMatchObject({ code: 0, tasks: [{ id: 'a' }], refusal: { next: REFUSED.next } });
    expect(plan.notes).toContainEqual(expect.stringContaining('would be refused'));
  });

  it('has doctor fail until skein.yaml turns the sandbox off', async () => {
    const { bare, configure } = project();
    expect(await bare('doctor')).toMatchObject({ code: 4 });
    configure(OFF);
    expect(await bare('doctor')).toMatchObject({ code: 0 });
  });

  it('has init write the jobs, and not try them', async () => {
    const files = {
      '.github/workflows/ci.yml': JOB,
      'package.json': '{ "scripts": { "test": "node --test" } }',
    };
    const { top, bare } = project('', files);
    rmSync(join(top, 'skein.yaml'));
    expect(await bare('init')).toMatchObject({
      code: 4,
      written: true,
      problem: { what: REFUSED.what },
    });
  });

  it.each([
    ['the flag', '', ['--no-sandbox']],
    ['skein.yaml', OFF, []],
  ])('runs with %s, and continues that run without it', async (_, settings, flags) => {
    const { bare, configure } = project(settings);
    expect(await bare(...RUN, ...flags)).toMatchObject({ code: 0, sandbox: 'none' });
    configure('');
    expect(await bare('reply', 'a', '-m', 'Once more')).toMatchObject({ code: 0 });
    expect(await bare('land')).toMatchObject({ code: 0 });
  });

  it("checks a change only if both its base and the user's file turn the sandbox off", async () => {
    const { top, bare, configure } = project();
    configure(OFF);
    expect(await bare('check')).toMatchObject(REFUSED);

    git(top, 'commit', '-qam', 'turn the sandbox off');
    writeFileSync(join(top, 'edit.txt'), 'edit');
    expect(await bare('check')).toMatchObject({ code: 0 });
    configure('');
    expect(await bare('check')).toMatchObject(REFUSED);
  });
});

describe.skipIf(!HAS_FULL_SANDBOX)('in a sandbox (full)', () => {
  it('a run does not continue on a machine without it, and lands there only with the flag', async () => {
    const { top, bare, command, mark } = project();
    expect(await command(RUN)).toMatchObject({ code: 0, sandbox: 'full' });
    git(top, 'commit', '--allow-empty', '-qm', 'move on');
    for (const args of [['reply', 'a', '-m', 'Once more'], ['open', 'a', '--serve'], ['land']]) {
      expect(await bare(...args), args[0]).toMatchObject(REFUSED);
    }
    expect(existsSync(mark)).toBe(false);
    expect(await bare('land', '--no-sandbox')).toMatchObject({ code: 0 });
  });

  it('a change that turns it off in skein.yaml is held, and is itself checked in the sandbox', async () => {
    const { bare, command, mark } = project();
    const ran = await command([
      'run',
      '-m',
      'Off (id: a)',
      '--agent',
      `sh:echo '${OFF.trim()}' >> skein.yaml`,
    ]);
    expect(ran.tasks).toMatchObject([{ state: 'held' }]);
    expect(await bare('approve', 'a')).toMatchObject(REFUSED);
    expect(await command(['approve', 'a'])).toMatchObject({ code: 0 });
    expect(await command(['land'])).toMatchObject({ code: 0 });
    expect(existsSync(mark)).toBe(false);
  });
});

describe('a run that an earlier release started with a weaker sandbox', () => {
  const stored = (sandbox) => ({ run: '1', sandbox, checks: [] });

  it('continues only if the user turns the sandbox off', async () => {
    const { top, configure } = project();
    expect(
      (await storedSandboxProblem({ repository: top }, stored('network only'))).next,
    ).toContain('--no-sandbox');
    expect(
      await storedSandboxProblem({ repository: top, sandbox: false }, stored('network only')),
    ).toBeNull();
    configure(OFF);
    expect(await storedSandboxProblem({ repository: top }, stored('network only'))).toBeNull();
  });

  it('counts as started with the flag only on a machine that has the sandbox', async () => {
    expect(
      (await storedSandboxProblem({ repository: project().top }, stored('none'))) === null,
    ).toBe(HAS_FULL_SANDBOX);
  });
});

describe('openRuns', () => {
  const LIMITS =
    'limits: { cost: 3, cost-day: 7, attempts: 5, agents: 6, checks: 4, minutes: 2, each: { tokens: 9k } }\n';
  const prepare = async (settings, over) => {
    const { top } = project(settings);
    const unset = { messages: ['a'], agentsMax: null, wallTimeMs: null, sandbox: undefined };
    return (await fleetOf(top)).prepare(request(top, { ...unset, ...over }));
  };

  it('takes what a request leaves unset from skein.yaml', async () => {
    expect((await prepare(`${LIMITS}${OFF}scopes: [client/acme]`)).value).toMatchObject({
      costDayMax: 7e6,
      spec: {
        sandbox: 'none',
        scopes: ['client/acme'],
        limits: {
          costMax: 3e6,
          attemptsMax: 5,
          agentsMax: 6,
          checksMax: 4,
          wallTime: 120_000,
          each: { tokens: 9000 },
        },
      },
    });
  });

  it("prefers the request's own values", async () => {
    const { value } = await prepare(LIMITS + OFF, { costMax: 1e6, sandbox: true });
    expect(value.spec).toMatchObject({ sandbox: 'full', limits: { costMax: 1e6 } });
  });

  it('plans for the full sandbox by default', async () => {
    expect((await prepare('')).value.spec.sandbox).toBe('full');
  });

  it.each([
    ['policies: { sandbox: full }', /policies.sandbox was removed.*sandbox.enabled/],
    ['sandbox: false', /sandbox: \{ enabled: false \}/],
  ])('refuses %s, and names the key to use', async (settings, advice) => {
    expect((await prepare(settings)).problem.details).toEqual([expect.stringMatching(advice)]);
  });
});
