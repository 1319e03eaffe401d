import { beforeAll, describe, expect, it } from 'vitest';
import { work } from '../../../src/features/runs/contracts/index.ts';
import {
  buildRunRequest,
  parseSkeinFile,
  resolveSettings,
} from '../../../src/features/runs/config/index.ts';
import { newTask } from '../../../src/features/runs/core/records.ts';
import { makePlan } from '../../../src/features/runs/plan/core/plan.ts';
import {
  eligibleAgents,
  regularAgents,
} from '../../../src/features/runs/plan/core/routing/eligibility.ts';
import { codingAgent } from '../../../src/operations/coding/agent.ts';
import { Workplace } from '../../../src/operations/coding/workplace.ts';
import { openRuns } from '../../../src/operations/repo/index.ts';
import { unwrap } from '../../../src/platform/problem.ts';
import { planText, preamble } from '../../../src/surfaces/cli/run/plan-text.ts';
import { runFlagArguments } from '../../../src/surfaces/shared/calls.ts';
import { parseFlags, RUN } from '../../../src/surfaces/shared/flags.ts';
import { planDocument } from '../../../src/surfaces/shared/summary.ts';
import { Repository } from './checks/repository.ts';

const FIX = ['--agent', 'sh fix.sh'];
const TASK = ['tasks.md', ...FIX];
const STYLE = { paint: (_, text) => text, unicode: false, width: 400 };

let repository;
let runs;
beforeAll(async () => {
  repository = await Repository.make({
    'tasks.md': '- [ ] One\n- [ ] Two\n',
    TODO: 'One\n',
    'specs/one.md': 'One\n',
    'skein.yaml': 'reproduce: sh reproduce.sh\ncandidates: 2\n',
  });
  repository.git(['add', '-A']);
  repository.git(['commit', '-qm', 'start']);
  runs = unwrap(await openRuns(repository.top));
});

async function prepare(args, yaml = '', overrides = {}) {
  const file = unwrap(parseSkeinFile(yaml));
  const flags = unwrap(
    parseFlags('run', ['--check', 'true', '--no-sandbox', '--max-agents=1', ...args], RUN, 1),
  );
  const request = buildRunRequest(
    repository.top,
    flags,
    {},
    file,
    unwrap(resolveSettings(flags, {}, file)),
  );
  return request.ok ? runs.prepare({ ...request.value, ...overrides }) : request;
}
const specOf = async (args, yaml = '') => unwrap(await prepare(args, yaml)).spec;
const OWN = { agent: null, reserved: false, corrects: true };
const names = (agents) => agents.map(({ name }) => name);

describe('the settings for evidence', () => {
  it.each([
    [[], '', undefined],
    [['--reproduce'], '', { depth: 'quick', reproduce: OWN }],
    [['--reproduce', '--candidates', '3'], '', { depth: 'full', reproduce: OWN, candidates: 3 }],
    [
      ['--reproduce', 'sh fix.sh'],
      '',
      { depth: 'quick', reproduce: { agent: 'sh', reserved: false, corrects: true } },
    ],
    [
      ['--reproduce=sh other.sh'],
      '',
      { depth: 'quick', reproduce: { agent: 'sh-2', reserved: true, corrects: true } },
    ],
    [['--require', 'confirmed'], '', { depth: 'quick', reproduce: OWN, require: 'confirmed' }],
    [['--require', 'verified', '--evidence', 'quick'], '', { depth: 'quick', require: 'verified' }],
    [['--no-reproduce'], 'reproduce: true', undefined],
    [
      ['--require', 'confirmed', '--evidence', 'off'],
      '',
      { depth: 'off', reproduce: OWN, require: 'confirmed' },
    ],
    [[], 'evidence: false', { depth: 'off' }],
    [[], 'evidence: off\nreproduce: no', { depth: 'off' }],
    [[], 'reproduce: yes', { depth: 'quick', reproduce: OWN }],
    [
      [],
      'reproduce: qa\nagents: { qa: { command: sh qa.sh } }',
      { depth: 'quick', reproduce: { agent: 'qa', reserved: true, corrects: true } },
    ],
    [['--candidates', '4'], 'candidates: 2', { depth: 'full', candidates: 4 }],
    [
      ['--reproduce', 'off', '--candidates=1', '--require=none', '--evidence=quick'],
      'reproduce: true\ncandidates: 3\nrequire: confirmed\nevidence: full',
      undefined,
    ],
  ])('resolves %j with the config file %j', async (args, yaml, evidence) => {
    expect((await specOf([...TASK, ...args], yaml)).evidence).toEqual(evidence);
  });

  it.each([
    [['--candidates', '0'], '', 'not a whole number from 1 to 8'],
    [['--candidates', '9'], '', 'not a whole number from 1 to 8'],
    [['--candidates', '2.5'], '', 'not a whole number from 1 to 8'],
    [['--require', 'proven'], '', '"proven" is not a label'],
    [['--evidence', 'some'], '', '"some" is not a level of evidence'],
    [['--require', 'confirmed', '--reproduce=false'], '', 'needs a reproduction'],
    [['--require', 'confirmed'], 'reproduce: false', 'needs a reproduction'],
    [['--reproduce', '--no-reproduce'], '', 'contradict each other'],
    ...['tasks.md', 'typo.md', 'TODO', 'specs'].map((word) => [
      ['--reproduce', word],
      '',
      `followed by ${word}, which names a file`,
    ]),
    [['--reproduce', 'sh other.sh', '--max-cost', '1'], '', 'does not report its cost'],
  ])('rejects the flags %j with the config file %j', async (args, yaml, what) => {
    expect((await prepare(FIX.concat(args), yaml)).problem).toMatchObject({
      kind: 'usage',
      what: expect.stringContaining(what),
    });
  });

  it.each([
    ['reproduce: 3', 'reproduce must be true, false or an agent, such as codex'],
    ['reproduce:', 'reproduce must be true, false or an agent, such as codex'],
    ['evidence: true', 'evidence must be one of off, quick, full'],
    ['require: true', 'require must be one of verified, confirmed, none'],
    ['candidates: 9', 'candidates must be <= 8'],
  ])('rejects the invalid config file %j', (yaml, message) => {
    expect(parseSkeinFile(yaml).problem.details).toEqual([`skein.yaml:1: ${message}`]);
  });

  it.each([
    { reproduce: 'codex' },
    { reproduce: null },
    { candidates: 1.5 },
    { require: 'x' },
    { evidence: false },
  ])('refuses a request with %j', async (overrides) => {
    expect((await prepare(TASK, '', overrides)).problem.what).toMatch(
      new RegExp(`^${Object.keys(overrides)[0]} is .*, but must be`),
    );
  });

  it('passes a bare --reproduce on to another process', () => {
    expect(runFlagArguments(unwrap(parseFlags('run', ['--reproduce', '-m', 'x'], RUN, 1)))).toEqual(
      ['--message=x', '--reproduce=true'],
    );
    expect(unwrap(parseFlags('run', ['--', '--reproduce'], RUN, 1)).words).toEqual(['--reproduce']);
  });

  it("lets a coding agent's options override the repository's config file", async () => {
    const options = { repository: repository.top, agent: 'sh fix.sh', maxCostUsd: 1 };
    const request = async (more) =>
      (await Workplace.open('coder', { ...options, ...more })).request();
    expect(await request({})).toMatchObject({
      reproduce: { spec: 'sh reproduce.sh' },
      candidates: 2,
    });
    const changed = { reproduce: false, candidates: 1, require: 'verified', evidence: 'off' };
    expect(await request(changed)).toMatchObject(changed);
    expect(() => codingAgent('coder', { ...options, candidates: 9 })).toThrow(/candidates/);
    expect(() =>
      codingAgent('coder', { ...options, require: 'confirmed', reproduce: false }),
    ).toThrow(/needs a reproduction/);
  });
});

describe('an agent that is reserved for reproductions', () => {
  const RESERVED = [...TASK, '--reproduce', 'sh reproduce.sh'];

  it('is never assigned a task, and does not count as a second agent that enables routing', async () => {
    const spec = await specOf(RESERVED);
    expect(names(spec.agents)).toEqual(['sh', 'sh-2']);
    expect(spec.routing).toBeUndefined();
    expect(names(regularAgents(spec))).toEqual(['sh']);
    for (const change of [{}, { rivals: ['sh', 'sh-2'] }, { agent: 'sh' }]) {
      expect(names(eligibleAgents(spec, newTask({ ...spec.tasks[0], ...change }, 0)))).toEqual([
        'sh',
      ]);
    }
    expect((await prepare([...RESERVED, '-m', 'Three (agent: sh-2)'])).problem.what).toContain(
      'requires the agent sh-2',
    );
  });

  it('is separate from the --senior agent, unless both have the same command', async () => {
    const distinct = await specOf([...RESERVED, '--senior', 'sh senior.sh']);
    expect(distinct.routing.senior).toEqual({ agent: 'sh-2', reserved: true });
    expect(distinct.evidence.reproduce).toEqual({ agent: 'sh-3', reserved: true, corrects: true });
    const same = await specOf([...RESERVED, '--senior', 'sh reproduce.sh']);
    expect(same.evidence.reproduce).toEqual({ agent: 'sh-2', reserved: false, corrects: true });
    expect(names(regularAgents(same))).toEqual(['sh']);
  });

  it('is not added to a run for which no coding agent was selected', async () => {
    expect((await specOf(['tasks.md'], 'reproduce: sh reproduce.sh')).agents).toEqual([]);
  });

  it('must exist, and have a known cost under a budget', async () => {
    expect(
      (await prepare([...FIX, '--reproduce', 'no-such-program {task}'])).problem.what,
    ).toContain('no-such-program is not on PATH');
    const priced = 'agents: { fix: { command: sh fix.sh, price: 1 } }\nreproduce: sh reproduce.sh';
    expect(
      (await prepare(['tasks.md', '--agent', 'fix', '--max-cost=9'], priced)).problem.what,
    ).toContain('agent sh does not report');
  });
});

describe('the setting reviewer: true', () => {
  const MODEL = ['--agent', 'cat {prompt}'];

  it.each([
    [[...TASK, ...MODEL], 'cat'],
    [[...TASK, ...MODEL, '--reviewer', 'echo {task}'], 'echo'],
    [[...TASK, ...MODEL, '--no-reviewer'], undefined],
    [['tasks.md'], undefined],
  ])('with %j chooses the reviewer %s', async (args, name) => {
    expect((await specOf(args, 'reviewer: true')).reviewer?.name).toBe(name);
  });

  it('says that a plain script does not review', async () => {
    const { spec, notes } = unwrap(await prepare(TASK, 'reviewer: true'));
    expect(spec.reviewer).toBeUndefined();
    expect(notes).toContainEqual(expect.stringContaining('no change is reviewed'));
  });

  it('counts in the highest cost of the plan', async () => {
    const yaml = 'reviewer: true\nagents: { fix: { command: "cat {prompt}", price: 1 } }';
    const spec = await specOf(['tasks.md', '--agent', 'fix'], yaml);
    expect(makePlan([spec.tasks[0]], spec).costMost).toBe(6e6);
  });
});

describe('the plan', () => {
  it.each([
    [[], 2, 6],
    [['--reproduce'], 4, 12],
    [['--reproduce', '--max-attempts=1'], 4, 6],
    [['--candidates=3'], 6, 10],
    [['--reproduce', '--candidates=3', '--senior', 'sh senior.sh'], 8, 18],
  ])('counts all attempts of two tasks with %j', async (args, attemptsLeast, attemptsMost) => {
    const prepared = unwrap(await prepare([...TASK, ...args]));
    expect(planDocument(prepared, '', {})).toMatchObject({ attemptsLeast, attemptsMost });
  });

  it('shows the settings, the time and the reproducing command', async () => {
    const prepared = unwrap(
      await prepare([...TASK, '--reproduce', 'sh reproduce.sh', '--candidates=3']),
    );
    // Per task: four attempts of 5 minutes, and five passes of a check of 30 seconds.
    expect(prepared.plan.sequentialMs).toBe(2 * (4 * 300_000 + 5 * 30_000));
    const settings = unwrap(resolveSettings(unwrap(parseFlags('run', [], RUN, 1)), {}, {}));
    const text = planText(prepared, settings, STYLE).join('\n');
    expect(text).toContain(
      'reproduction by sh-2\n  3 candidates per task\n  8 to 16 attempts in all',
    );
    expect(text).toContain('sh-2: sh reproduce.sh  --reproduce');
    expect(preamble(prepared, STYLE).join(' ')).toMatch(
      /\(sh\) .* at most 8 attempts per task \(16 in all\)/,
    );
    expect(planDocument(prepared, '', {}).evidence).toEqual({
      depth: 'full',
      reproduce: 'sh-2',
      candidates: 3,
      require: 'none',
    });
  });

  it("prices reproductions at their agent's price, excluding tasks that a goal found", async () => {
    const yaml =
      'agents: { fix: { command: sh fix.sh, price: 1 }, qa: { command: sh qa.sh, price: 10 } }\nreproduce: qa\ncandidates: 3';
    const spec = await specOf(['tasks.md', '--agent', 'fix', '--max-cost', '50'], yaml);
    const [task] = spec.tasks;
    expect(makePlan([task], spec)).toMatchObject({ attemptsMost: 8, costMost: 35e6 });
    expect(makePlan([{ ...task, ...work.WITHOUT_GOAL, given: false }], spec)).toMatchObject({
      attemptsMost: 3,
      costMost: 3e6,
    });
  });

  it('changes its hash only if an evidence setting differs from its default', async () => {
    const hash = async (...args) => (await specOf([...TASK, ...args])).planHash;
    expect(await hash('--candidates=1', '--evidence=quick')).toBe(await hash());
    expect(await hash('--evidence=off')).not.toBe(await hash());
  });
});
