import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { work } from '../../contracts/index.ts';
import { makePlan, type Plan, type PlanInput } from './plan.ts';

const MINUTE = 60_000;

const task = (id: string, change: Partial<work.TaskSpec> = {}): work.TaskSpec => ({
  id,
  title: id,
  text: '',
  needs: [],
  claims: [],
  checks: [],
  agent: null,
  estimate: 5 * MINUTE,
  given: true,
  ...work.WITHOUT_GOAL,
  ...change,
});

const agent = (name: string, attemptPrice: number | null = 0): work.AgentSpec => ({
  name,
  kind: 'shell',
  argv: ['true'],
  resume: [],
  usage: 'none',
  passEnv: [],
  timeout: 60_000,
  attemptPrice,
  network: false,
  only: null,
});

const check = (name: string): work.CheckSpec => ({
  name,
  command: name,
  directory: '',
  kind: 'build',
  timeout: 60_000,
  source: 'test',
});

function input(
  agentsMax: number,
  checks: string[] = [],
  change: Partial<PlanInput> = {},
  limits: Partial<work.Limits> = {},
): PlanInput {
  return {
    agents: [agent('a')],
    checks: checks.map((name) => check(name)),
    limits: {
      agentsMax,
      checksMax: 1,
      attemptsMax: 3,
      wallTime: 600 * MINUTE,
      costMax: null,
      ...limits,
    },
    ...change,
  };
}

function planOf(tasks: work.TaskSpec[], given: PlanInput): Plan {
  const plan = makePlan(tasks, given);
  if (!plan.ok) throw new Error(plan.problems.join('\n'));
  return plan;
}

describe('a plan', () => {
  it('runs independent tasks in parallel', () => {
    const plan = planOf([task('a'), task('b'), task('c'), task('d')], input(2));
    expect(plan.rows.map((row) => [row.id, row.worker, row.start, row.finish])).toEqual([
      ['a', 1, 0, 5 * MINUTE],
      ['b', 2, 0, 5 * MINUTE],
      ['c', 1, 5 * MINUTE, 10 * MINUTE],
      ['d', 2, 5 * MINUTE, 10 * MINUTE],
    ]);
    expect(plan.makespan).toEqual(10 * MINUTE);
    expect(plan.sequential).toEqual(20 * MINUTE);
    expect(plan.speedup).toBe(2);
    expect(plan.swarm).toBe(true);
    expect(plan.verdict).toBe(
      'Parallel: 2 concurrent agents need about 10 min instead of 20 min, 2 times faster.',
    );
  });

  it('starts the longest chain first', () => {
    const plan = planOf(
      [task('small'), task('first'), task('second', { needs: ['first'] })],
      input(1),
    );
    expect(plan.order).toEqual(['first', 'small', 'second']);
    expect(plan.criticalPath).toEqual(['first', 'second']);
  });

  it('reports that parallel agents save no time on a chain of tasks', () => {
    const plan = planOf(
      [task('a'), task('b', { needs: ['a'] }), task('c', { needs: ['b'] })],
      input(8, ['lint']),
    );
    expect(plan.swarm).toBe(false);
    expect(plan.makespan).toBe(plan.sequential);
    expect(plan.verdict).toBe(
      'Sequential: more agents would save no time, about 16 min 30 s either way, because 3 of the 3 tasks depend on each other and take 16 min 30 s in sequence.',
    );
  });

  it('assumes that checks run for one change at a time, unless more are allowed', () => {
    const tasks = Array.from({ length: 4 }, (_, i) => task(`t${i}`, { estimate: MINUTE }));
    const slow = { durations: { checks: { test: 10 * MINUTE } } };
    const one = planOf(tasks, input(4, ['test'], slow));
    expect(one.makespan).toBe(41 * MINUTE);
    expect(one.swarm).toBe(false);
    expect(one.verdict).toContain('because the checks of all changes alone take 40 min');
    const four = planOf(tasks, input(4, ['test'], slow, { checksMax: 4 }));
    expect(four.makespan).toBe(11 * MINUTE);
    expect(four.swarm).toBe(true);
  });

  it('starts a task only after the checks of its dependencies have passed', () => {
    const plan = planOf(
      [task('a', { checks: ['make proof'] }), task('b', { needs: ['a'] })],
      input(2, ['lint']),
    );
    expect(plan.rows.map((row) => [row.id, row.finish, row.ready])).toEqual([
      ['a', 5 * MINUTE, 6 * MINUTE],
      ['b', 11 * MINUTE, 11.5 * MINUTE],
    ]);
  });

  it("prefers the user's estimate, then a measurement, then a stated default", () => {
    const durations = { tasks: { b: 2_000 }, agents: { a: 3_000 }, checks: {} };
    const tasks = [
      task('a', { estimate: 1_000 }),
      task('b', { estimate: 0 }),
      task('c', { estimate: 0 }),
    ];
    const sources = (given: PlanInput) =>
      planOf(tasks, given)
        .rows.toSorted((x, y) => (x.id < y.id ? -1 : 1))
        .map((row) => [row.estimate, row.source]);
    expect(sources(input(1, [], { durations }))).toEqual([
      [1_000, 'given'],
      [2_000, 'measured'],
      [3_000, 'measured'],
    ]);
    expect(sources(input(1)).at(-1)).toEqual([5 * MINUTE, 'default']);
    expect(planOf(tasks, input(1)).defaults).toEqual({ attempt: 5 * MINUTE, check: 30_000 });
  });

  it('reports the maximum total cost, or that it is unknown', () => {
    const tasks = [task('x'), task('y', { agent: 'dear' })];
    const prices = { agents: [agent('cheap', 10), agent('dear', 1_000)] };
    expect(planOf(tasks, input(2, [], prices)).attemptsMost).toBe(6);
    expect(planOf(tasks, input(2, [], prices)).costMost).toBe(6_000);
    expect(planOf(tasks, input(2, [], prices, { costMax: 50 })).costMost).toBe(50);
    expect(
      planOf(tasks, input(2, [], { agents: [agent('cheap', 10), agent('dear', null)] })).costMost,
    ).toBeNull();
  });

  it('notes when it is empty, has one task or exceeds the time limit', () => {
    expect(planOf([], input(4)).verdict).toBe('Nothing to do: there is no open task.');
    expect(planOf([task('a')], input(4)).verdict).toBe(
      'Sequential: one task, about 5 min with its checks.',
    );
    expect(planOf([task('a'), task('b')], input(1, [], {}, { wallTime: 7 * MINUTE })).verdict).toBe(
      'Sequential: the limit is one agent at a time, about 10 min for 2 tasks; more than the 7 min allowed, the rest is left for a resumed run.',
    );
  });

  it('is rejected with the cycle, missing dependency or missing agent named', () => {
    const tasks = [task('a', { needs: ['b'] }), task('b', { needs: ['a'], agent: 'nobody' })];
    expect(makePlan(tasks, input(1))).toEqual({
      ok: false,
      problems: [
        'tasks have a circular dependency: a -> b -> a',
        'b asks for the agent nobody, which this run does not have',
      ],
    });
    expect(makePlan([task('a', { needs: ['x'] })], input(1))).toEqual({
      ok: false,
      problems: ['a needs x, which is not a task of this run'],
    });
  });

  it('has a hash that changes exactly when its input does', () => {
    const tasks = [task('a'), task('b', { needs: ['a'] })];
    const hash = planOf(tasks, input(2, ['lint'])).hash;
    expect(hash).toMatch(/^[0-9a-f]{64}$/);
    expect(planOf(structuredClone(tasks), input(2, ['lint'])).hash).toBe(hash);
    expect(planOf(tasks, input(2, ['test'])).hash).not.toBe(hash);
    expect(planOf(tasks, input(3, ['lint'])).hash).not.toBe(hash);
    expect(planOf([task('a'), task('b')], input(2, ['lint'])).hash).not.toBe(hash);
  });

  it('respects dependencies, and lasts between its critical path or check time and a serial run', () => {
    const shapes = fc.array(
      fc.record({
        estimate: fc.integer({ min: 1, max: 500 }),
        needs: fc.array(fc.nat(30), { maxLength: 3 }),
      }),
      {
        maxLength: 30,
      },
    );
    fc.assert(
      fc.property(
        shapes,
        fc.integer({ min: 1, max: 5 }),
        fc.integer({ min: 1, max: 3 }),
        fc.integer({ min: 0, max: 300 }),
        (list, agents, gates, ms) => {
          const tasks = list.map(({ estimate, needs }, i) =>
            task(`t${i}`, {
              estimate,
              needs: [...new Set(needs.filter((n) => n < i).map((n) => `t${n}`))],
            }),
          );
          const plan = planOf(
            tasks,
            input(agents, ['lint'], { durations: { checks: { lint: ms } } }, { checksMax: gates }),
          );
          const rows = new Map(plan.rows.map((row) => [row.id, row]));
          expect(rows.size).toBe(tasks.length);
          expect(plan.makespan).toBeGreaterThanOrEqual(
            Math.max(plan.criticalLength, plan.gateLength),
          );
          expect(plan.makespan).toBeLessThanOrEqual(plan.sequential);
          for (const one of tasks) {
            for (const need of one.needs) {
              expect(rows.get(one.id)!.start).toBeGreaterThanOrEqual(rows.get(need)!.ready);
            }
          }
        },
      ),
    );
  });

  it('scales to 10,000 tasks with very high concurrency', () => {
    const tasks = Array.from({ length: 10_000 }, (_, i) =>
      task(`t${i}`, { needs: i > 9 ? [`t${i - 10}`] : [] }),
    );
    expect(planOf(tasks, input(1_024, ['lint'], {}, { checksMax: 1_024 })).rows).toHaveLength(
      10_000,
    );
  });

  it('is refused when a task repairs a check that the run does not have', () => {
    expect(makePlan([task('a', { mends: 'test' })], input(1, ['lint']))).toEqual({
      ok: false,
      problems: ['a repairs the check test, which this run does not have; it has: lint'],
    });
  });

  it('has a different hash when a task sets `allow` or `repairs`', () => {
    const changes: Partial<work.TaskSpec>[] = [{}, { allow: ['ci'] }, { mends: 'lint' }];
    expect(
      new Set(changes.map((change) => planOf([task('a', change)], input(1, ['lint'])).hash)).size,
    ).toBe(3);
  });
});
