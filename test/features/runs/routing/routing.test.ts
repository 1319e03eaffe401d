/** Which agent gets which attempt: the real actor with scripted agents. */
import { describe, expect, it } from 'vitest';
import { work } from '../../../../src/features/runs/contracts/index.ts';
import { type ScriptedAgent, ScriptedPool, task, tasks, type Workload } from './scripted-pool.ts';

const ALWAYS = 2;
const NEVER = -1;
const ADAPTIVE = { strategy: 'adaptive' } as const;
const CHEAP = { name: 'cheap', price: 0.1, skill: ALWAYS };
const COSTLY = { name: 'costly', price: 1, skill: ALWAYS };

const play = (
  agents: readonly ScriptedAgent[],
  list: readonly work.TaskSpec[],
  more: Partial<Workload> = {},
): ScriptedPool =>
  new ScriptedPool({ seed: 'routing', agents, tasks: list, routing: ADAPTIVE, ...more }).run();
const recordOf = (pool: ScriptedPool, id: string): work.TaskRecord =>
  pool.view.tasks.find(({ spec }) => spec.id === id)!;
const routes = (pool: ScriptedPool, id = 't0'): string[] =>
  recordOf(pool, id).attempts.map(({ agent, route }) => `${agent} ${route?.rule}`);
const firstAgents = (pool: ScriptedPool, prefix = ''): string[] =>
  pool.view.tasks
    .filter(({ spec }) => spec.id.startsWith(prefix))
    .map(({ attempts }) => attempts[0]!.agent);
const standing = (
  successes: number,
  failures: number,
  more: Partial<work.AgentStanding> = {},
): work.AgentStanding => ({
  ...work.NEW_STANDING,
  successes: successes * 1000,
  failures: failures * 1000,
  ...more,
});
const SERIAL = { limits: { agentsMax: 1 } };

describe('agents without prices or history', () => {
  const pool = (skill: number): ScriptedAgent[] =>
    ['a', 'b', 'c'].map((name) => ({ name, price: null, skill }));

  it.each([0, 12])('take turns as under round robin, with a chain of %i tasks', (chain) => {
    expect(firstAgents(play(pool(ALWAYS), tasks(12, chain))).join('')).toBe('abcabcabcabc');
  });

  it('repair their own change, and then hand the task to the next agent', () => {
    expect(routes(play(pool(NEVER), tasks(1)))).toEqual(['a turn', 'a repair', 'b escalation']);
    expect(routes(play(pool(NEVER), tasks(1), { limits: { attemptsMax: 2 } }))).toEqual([
      'a turn',
      'a repair',
    ]);
  });

  it('stop sharing tasks equally with an agent that keeps failing', () => {
    const agents = [pool(NEVER)[0]!, pool(ALWAYS)[1]!];
    const run = play(agents, tasks(20), SERIAL);
    expect(run.view.run.landed).toBe(20);
    expect(firstAgents(run).slice(10)).not.toContain('a');
  });
});

describe('routing by reputation', () => {
  const rated = (name, score, successes, failures) => ({
    ...COSTLY,
    name,
    standing: standing(successes, failures, { score }),
  });
  const high = rated('high', 700, 16, 4);
  // In its first four tasks, `other` fails one and `high` none.
  const chosen = (other, strategy = 'reputation', skill = NEVER) => {
    const list = tasks(12).map((one, i) => (i === 0 ? { ...one, capabilities: ['odd'] } : one));
    const agents = [{ ...other, capabilities: ['odd'], skills: { odd: skill } }, high];
    const run = play(agents, list, {
      limits: { agentsMax: 1, attemptsMax: 1 },
      routing: { strategy },
    });
    expect(routes(run, 't6')).toEqual([`${other.name} turn`]);
    return [...routes(run, 't10'), ...routes(run, 't11')];
  };

  it('prefers the agent with the better reputation over round robin, once results in this run confirm it', () => {
    expect(chosen(rated('low', 600, 16, 4))).toEqual(['high reputation', 'high reputation']);
    expect(chosen(rated('low', 600, 16, 4), 'adaptive')).toEqual(['low turn', 'high turn']);
    expect(chosen(rated('low', 600, 16, 4), 'reputation', ALWAYS)).toEqual([
      'low turn',
      'high turn',
    ]);
  });

  it('stops preferring an agent with a good history when it keeps failing in this run', () => {
    const agents = [rated('low', 600, 60, 20), { ...rated('high', 700, 70, 10), skill: NEVER }];
    const wasted = (strategy) =>
      firstAgents(play(agents, tasks(16), { ...SERIAL, routing: { strategy } })).filter(
        (name) => name === 'high',
      ).length;
    expect(wasted('adaptive')).toBe(8);
    expect(wasted('reputation')).toBeLessThanOrEqual(4);
  });

  it('keeps round robin for an agent that is new, rarely used, similarly scored or more successful', () => {
    for (const other of [
      { ...COSTLY, name: 'x' },
      rated('x', 500, 1, 1),
      rated('x', 680, 16, 4),
      rated('x', 600, 36, 4),
    ]) {
      expect(chosen(other)).toEqual(['x turn', 'high turn']);
    }
  });
});

describe('adaptive routing', () => {
  it('gives the critical path to the best agent and the rest to the cheap one', () => {
    const agents = [
      { ...CHEAP, standing: standing(14, 6) },
      { ...COSTLY, standing: standing(19, 1) },
    ];
    const run = play(agents, tasks(5, 3));
    expect(['t0', 't1', 't2', 't3', 't4'].flatMap((id) => routes(run, id))).toEqual([
      ...Array<string>(3).fill('costly critical-path'),
      ...Array<string>(2).fill('cheap cost'),
    ]);
    expect(
      firstAgents(play(agents, tasks(5, 3), { routing: { strategy: 'cheapest' } })),
    ).not.toContain('costly');
  });

  it('picks the best agent by its history instead of its price', () => {
    const agents = [
      { ...CHEAP, standing: standing(19, 1) },
      { ...COSTLY, standing: standing(5, 15) },
    ];
    expect(firstAgents(play(agents, tasks(3, 3)))).toEqual(['cheap', 'cheap', 'cheap']);
  });

  it('learns within a run that a cheap agent fails, and escalates its tasks to a stronger agent', () => {
    const run = play([{ ...CHEAP, skill: NEVER }, COSTLY], tasks(20), SERIAL);
    expect(run.view.run.landed).toBe(20);
    expect(firstAgents(run).slice(10)).not.toContain('cheap');
    expect(routes(run)).toEqual(['cheap cost', 'cheap repair', 'costly escalation']);
  });

  it('knows from earlier runs that a cheap agent fails', () => {
    expect(
      firstAgents(play([{ ...CHEAP, standing: standing(1, 9) }, COSTLY], tasks(8))),
    ).not.toContain('cheap');
  });

  it('returns to an agent that failed at first but succeeds on a later trial', () => {
    const agents = firstAgents(
      play([{ ...CHEAP, standing: standing(0, 3) }, COSTLY], tasks(100), SERIAL),
    );
    expect(agents[0]).toBe('costly');
    expect(agents.at(-1)).toBe('cheap');
  });

  it('learns for each capability where the cheap agent succeeds', () => {
    const capabilities = ['docs', 'rust'];
    const list = Array.from({ length: 40 }, (_, i) =>
      task(`${capabilities[i % 2]!}${i}`, { capabilities: [capabilities[i % 2]!] }),
    );
    const run = play(
      [
        { ...CHEAP, capabilities, skills: { rust: NEVER } },
        { ...COSTLY, capabilities },
      ],
      list,
      SERIAL,
    );
    expect(firstAgents(run, 'docs')).not.toContain('costly');
    expect(firstAgents(run, 'rust').slice(12)).not.toContain('cheap');
  });

  it('learns the prices of agents that report their cost', () => {
    const agents = [COSTLY, CHEAP].map((agent) => ({ ...agent, reports: true }));
    expect(firstAgents(play(agents, tasks(12), SERIAL)).slice(4)).not.toContain('costly');
  });

  it('learns to escalate to a mid-priced agent instead of retrying a cheap agent whose retries keep failing', () => {
    const agents = [
      { ...CHEAP, skill: 0.7, standing: standing(70, 30) },
      { name: 'middle', price: 0.4, skill: ALWAYS, standing: standing(8, 2) },
      { ...COSTLY, standing: standing(20, 0) },
    ];
    const seconds = play(agents, tasks(80), SERIAL).view.tasks.flatMap(
      ({ attempts }) => attempts[1]?.agent ?? [],
    );
    expect(seconds[0]).toBe('cheap');
    expect(seconds.at(-1)).toBe('middle');
  });

  it('escalates to an expensive agent that failed once, but not to one that keeps failing', () => {
    const lastAgents = (costly: work.AgentStanding): string[] => {
      const agents = [
        { ...CHEAP, skill: NEVER, standing: standing(60, 40) },
        { name: 'middle', price: 0.4, skill: NEVER, standing: standing(7, 3) },
        { ...COSTLY, standing: costly },
      ];
      return play(agents, tasks(6), { limits: { agentsMax: 1, attemptsMax: 2 } }).view.tasks.map(
        ({ attempts }) => attempts[1]!.agent,
      );
    };
    expect(lastAgents(standing(0, 1)).slice(3)).toEqual(['costly', 'costly', 'costly']);
    expect(lastAgents(standing(1, 19))).not.toContain('costly');
  });

  it('gives the last attempt to a stronger agent', () => {
    const run = play([{ ...CHEAP, skill: NEVER }, COSTLY], tasks(1), {
      limits: { attemptsMax: 2 },
    });
    expect(routes(run)).toEqual(['cheap cost', 'costly escalation']);
  });
});

describe('a senior agent, which is reserved for escalations,', () => {
  const junior = { ...CHEAP, skill: NEVER };
  const routing = { ...ADAPTIVE, senior: { agent: 'costly', reserved: true } };

  it.each(['adaptive', 'round-robin'] as const)(
    'gets only tasks that have used all their attempts, under %s',
    (strategy) => {
      const run = play([junior, COSTLY], tasks(2), { routing: { ...routing, strategy } });
      for (const id of ['t0', 't1']) {
        expect(routes(run, id)).toEqual([
          ...Array<string>(3).fill('cheap only-agent'),
          'costly senior',
        ]);
      }
      expect(run.view.run.landed).toBe(2);
    },
  );

  it('gets one attempt before the task is left to the user, and a resume starts with the other agents', () => {
    const run = play([junior, { ...COSTLY, skill: NEVER }], tasks(1), {
      routing,
      limits: { attemptsMax: 1 },
    });
    expect(recordOf(run, 't0').state).toBe('open');
    run.send(work.ResumeIntent, { run: '1', limits: run.view.run.spec.limits });
    expect(routes(run.run())).toEqual([
      'cheap only-agent',
      'costly senior',
      'cheap only-agent',
      'costly senior',
    ]);
  });

  it('does not get a task that names another agent or needs a capability that it lacks', () => {
    const list = [task('t0', { agent: 'cheap' }), task('t1', { capabilities: ['sql'] })];
    const run = play([{ ...junior, capabilities: ['sql'] }, COSTLY], list, { routing });
    expect(run.view.run.used).not.toHaveProperty('costly');
  });

  it('gets a task at once if only it is capable, or the task names it', () => {
    const list = [task('t0', { capabilities: ['sql'] }), task('t1', { agent: 'costly' })];
    const run = play([junior, { ...COSTLY, capabilities: ['sql'] }], list, { routing });
    expect([...routes(run), ...routes(run, 't1')]).toEqual(['costly only-agent', 'costly pinned']);
  });
});

describe('an idle agent', () => {
  const reasons = (pool: ScriptedPool): string =>
    pool.ledger.map(({ detail }) => String(detail)).join('\n');

  it.each([
    ['is busy', { atOnce: 1 }],
    ['is rate-limited', { rateLimited: 1 }],
  ])('steals a task from an agent that %s', (obstacle, trouble) => {
    const run = play([{ ...CHEAP, ...trouble }, COSTLY], tasks(2));
    expect(run.view.run.landed).toBe(2);
    expect(routes(run, 't1').at(-1)).toBe('costly stolen');
    expect(reasons(run)).toContain(`stolen from cheap, which ${obstacle}`);
  });

  it('steals a task from a paused agent, so that the run continues', () => {
    const run = play([{ ...CHEAP, crashes: 1, standing: standing(500, 0) }, COSTLY], tasks(30), {
      limits: { agentsMax: 10 },
    });
    expect(run.view.run).toMatchObject({ reason: 'done', landed: 30 });
    expect(reasons(run)).toContain('stolen from cheap, which is paused');
  });

  it('that repairs the diff of an agent under --quarantine still has the change held for review', () => {
    const agents = [
      { ...CHEAP, skill: NEVER, atOnce: 1 },
      { ...COSTLY, standing: standing(1, 0, { landed: 1 }) },
    ];
    const list = [task('t0'), task('t1', { agent: 'cheap' })];
    const stolen = play(agents, list, { quarantine: 1 });
    expect(routes(stolen)).toEqual(['cheap cost', 'costly stolen']);
    expect(recordOf(stolen, 't0')).toMatchObject({
      state: 'held',
      needsReview: [{ kind: 'quarantine', detail: expect.stringMatching(/^cheap had 0 of 1/) }],
    });
    // An escalation starts from a clean tree.
    expect(recordOf(play(agents, tasks(1), { quarantine: 1 }), 't0').state).toBe('landed');
  });

  it('does not steal a task that names its agent, or under `cheapest` one that a cheaper agent can do', () => {
    const agents = [{ ...CHEAP, atOnce: 1 }, COSTLY];
    expect(firstAgents(play(agents, [task('t0'), task('t1', { agent: 'cheap' })]))).toEqual([
      'cheap',
      'cheap',
    ]);
    expect(firstAgents(play(agents, tasks(2), { routing: { strategy: 'cheapest' } }))).toEqual([
      'cheap',
      'cheap',
    ]);
  });
});

describe('a run that was started without routing', () => {
  it('uses round robin regardless of cost and records no routing reason', () => {
    const run = new ScriptedPool({
      seed: 'routing',
      agents: [{ ...CHEAP, atOnce: 1 }, COSTLY],
      tasks: tasks(4),
    }).run();
    expect(firstAgents(run)).toEqual(['cheap', 'costly', 'cheap', 'costly']);
    expect(JSON.stringify([run.ledger, run.view])).not.toMatch(/"routed?"/);
  });
});

describe('the queue of added tasks', () => {
  const add = (pool: ScriptedPool, id: string, more = {}): void =>
    pool.send(work.AddTaskIntent, {
      run: '1',
      task: id,
      by: 'dev',
      title: id,
      text: '',
      needs: [],
      claims: [],
      ...more,
    });

  it('routes by capability, and ignores a repeated request and one that no agent can do', () => {
    const agents = [CHEAP, { ...COSTLY, capabilities: ['sql'] }];
    const pool = new ScriptedPool({ seed: 'routing', agents, tasks: tasks(1), routing: ADAPTIVE });
    add(pool, 'query', { capabilities: ['sql'] });
    pool.reload();
    add(pool, 'query', { capabilities: ['sql'] });
    add(pool, 'kernel', { capabilities: ['c'] });
    expect(firstAgents(pool.run())).toEqual(['cheap', 'costly']);
  });

  it('holds at most 1,000 unfinished tasks, and accepts another when one ends', () => {
    const pool = new ScriptedPool({ seed: 'routing', agents: [CHEAP], tasks: tasks(1) });
    for (let n = 0; n <= 1000; n++) add(pool, `added-${n}`);
    expect(pool.view.tasks.at(-1)!.spec.id).toBe('added-999');
    pool.send(work.CancelTaskIntent, { run: '1', task: 'added-0', by: 'dev' });
    add(pool, 'added-1000');
    expect(pool.view.tasks).toHaveLength(1002);
  });
});
