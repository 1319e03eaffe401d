import { describe, expect, it } from 'vitest';
import { attempt, T0, task } from '../../../../../test/surfaces/cli/fake.ts';
import { work } from '../../contracts/index.ts';
import type { RunView } from '../../types.ts';
import { extractRunHistory, isRunHistory } from './history.ts';
import { mergeHistories } from './merge.ts';
import { newReputation, reputations, toStanding } from './score.ts';

const DAY = 86_400_000;
const NOW = T0 + 100_000;
const failed = {
  outcome: 'refused',
  violations: [{ rule: 'test-failed', detail: 'npm test: a' }],
} as const;

function taskOf(
  id: string,
  attempts: Partial<work.AttemptRecord>[],
  needs: string[] = [],
): work.TaskRecord {
  return task(id, id, {
    needs,
    attempts: attempts.map((each, i) => attempt({ fence: i + 1, cost: null, ...each })),
  });
}

function runOf(tasks: work.TaskRecord[], run = '1') {
  return extractRunHistory({
    run: { startedAt: T0, spec: { run, agents: [] } },
    tasks,
    probes: [],
  } as unknown as RunView);
}

function scored(tasks: work.TaskRecord[], now = NOW) {
  return Object.fromEntries(reputations(runOf(tasks).attempts, new Map(), now));
}

describe('reputation', () => {
  it('starts at the initial score that the contract defines', () => {
    expect(toStanding(newReputation())).toEqual(work.NEW_STANDING);
  });

  it('does not blame an agent for the infrastructure', () => {
    const excused: Partial<work.AttemptRecord>[] = [
      ...(['running', 'interrupted', 'conflict', 'held', 'nothing'] as const).map((outcome) => ({
        outcome,
      })),
      { outcome: 'refused', violations: [{ rule: 'check-could-not-run', detail: '' }] },
      { outcome: 'refused', violations: [{ rule: 'empty-change', detail: '' }], filesTotal: 1 },
      { outcome: 'agent-failed', failure: "the agent's command exited with 127: not found" },
      {
        outcome: 'agent-failed',
        failure: "the agent's command exited with 1: Cannot connect to API: connect ECONNREFUSED",
      },
      { outcome: 'refused', failure: "the agent's process was killed by a signal" },
    ];
    expect(scored([taskOf('a', [...excused, {}])]).claude).toMatchObject({
      attempts: 1,
      successes: 1,
      failures: 0,
    });
  });

  it('counts a change that was sent back as a failure, and every paid attempt in the cost', () => {
    const attempts: Partial<work.AttemptRecord>[] = [
      { role: 'reproduction', outcome: 'reproduced', cost: 10 },
      { outcome: 'sent-back', cost: 25 },
      { outcome: 'outscored', cost: 25 },
      { outcome: 'conflict', cost: 40 },
      { cost: 25 },
    ];
    const expected = {
      attempts: 3,
      tasks: 1,
      successes: 0,
      failures: 1,
      landed: 1,
      costPerLanded: 125,
      meanCost: 25,
    };
    expect(scored([taskOf('a', attempts)]).claude).toMatchObject(expected);
  });

  it('counts a change that is held in a run and landed in its fork once, as landed', () => {
    const runs = [
      runOf([taskOf('a', [{ outcome: 'held', cost: 25 }])]),
      runOf([taskOf('a', [{ cost: 25 }])], '2'),
    ];
    const { attempts } = mergeHistories(runs, { present: [], resets: new Map(), now: NOW });
    expect([...reputations(attempts, new Map(), NOW).values()]).toMatchObject([
      { landed: 1, costPerLanded: 25 },
    ]);
  });

  it("is a weighted sum of an agent's accuracy, contribution, cost efficiency and trust", () => {
    const { cheap, dear } = scored([
      taskOf('a', [{ agent: 'cheap', cost: 10 }]),
      taskOf('b', [
        { agent: 'cheap', cost: 10, ...failed },
        { agent: 'cheap', cost: 10, ...failed },
        { agent: 'dear', cost: 90 },
      ]),
      taskOf('c', [
        { agent: 'cheap', cost: 10, ...failed },
        { agent: 'dear', cost: 90, ...failed },
        { agent: 'dear', cost: 80 },
      ]),
    ]);
    // 300 for three ready changes, so the usual cost is 100.
    expect(cheap!.parts).toEqual({
      accuracy: 2 / 5,
      contribution: 2 / 5,
      efficiency: 100 / 170,
      trust: 0.5,
    });
    expect(dear!.parts).toEqual({
      accuracy: 2 / 3.25,
      contribution: 3 / 4,
      efficiency: 100 / 220,
      trust: 0.5,
    });
    expect(cheap!.score).toBeCloseTo(0.2 + 0.1 + 15 / 170 + 0.05, 12);
    expect(cheap).toMatchObject({ meanCost: 10, costPerLanded: 40, takenOver: 2 });
  });

  it("splits a task's credit by Shapley value among rivals that fixed 10, 20 and 30 overlapping findings", () => {
    const closing = (count: number) =>
      ({ closed: Array.from({ length: count }, (_, i) => `item ${i}`), more: 0 }) as work.VetResult;
    const { a, b, c } = scored([
      taskOf('t', [
        { agent: 'a', outcome: 'outscored', vet: closing(10) },
        { agent: 'b', outcome: 'outscored', vet: closing(20) },
        { agent: 'c', vet: closing(30) },
      ]),
    ]);
    for (const [i, { shares }] of [a!, b!, c!].entries()) {
      expect(shares * 30).toBeCloseTo([10 / 3, 25 / 3, 55 / 3][i]!, 12);
    }
  });

  it.each([2, 12, 13, 60])(
    "deterministically splits a quarter of a task's credit among the %i agents involved",
    (count) => {
      const names = Array.from({ length: count - 1 }, (_, i) => `agent ${i}`);
      const tasks = [
        ...names.map((agent) => taskOf(agent, [{ agent }])),
        taskOf('last', [{ agent: 'last' }], names),
      ];
      const { shares } = runOf(tasks).attempts.at(-1)!.landing!;
      expect(shares).toHaveLength(count);
      expect(shares.reduce((sum, { share }) => sum + share, 0)).toBeCloseTo(1, 9);
      // Four standard errors where the values are sampled.
      const tolerance = count <= 12 ? 1e-9 : Math.sqrt(1 / count / 1000);
      for (const { agent, share } of shares) {
        expect(Math.abs(share - 0.25 / count - (agent === 'last' ? 0.75 : 0))).toBeLessThan(
          tolerance,
        );
      }
      expect(runOf(tasks).attempts.at(-1)!.landing!.shares).toEqual(shares);
    },
  );

  it('blames an earlier change only if rewriting it is all that made a later task pass its own checks', () => {
    const file = (path, removed = 1) => ({ path, added: 1, removed });
    const author = (files, detail = 'npm test: a (new)', subject) =>
      scored([
        taskOf('a', [{ agent: 'author', endedAt: T0, files: [file('lib')] }]),
        taskOf('b', [
          {
            ...failed,
            endedAt: T0 + 1,
            violations: [{ rule: 'test-failed', detail, subject }],
            files: [file('app')],
          },
          { endedAt: T0 + 2, files, filesTotal: files.length },
        ]),
      ]).author!;
    expect(author([file('app'), file('lib')])).toMatchObject({
      repaired: 1,
      successes: 0,
      failures: 1,
    });
    expect(author([file('app'), file('lib')], 'npm test: a...', 'new-test').repaired).toBe(1);
    for (const blameless of [
      author([file('app'), file('lib')], 'npm test: a (new)', 'existing-test'),
      author([file('app'), file('lib')], 'npm test: a'),
      author([file('app', 2), file('lib')]),
      author([file('app'), file('lib', 0)]),
      author([file('app'), file('lib'), file('other')]),
    ]) {
      expect(blameless).toMatchObject({ repaired: 0, successes: 1 });
    }
  });

  it('halves the weight of past results every 30 days, but not the count of landed changes', () => {
    const tasks = [taskOf('a', [{}]), taskOf('b', [failed])];
    expect(toStanding(scored(tasks, NOW + 30 * DAY).claude!)).toMatchObject({
      successes: 500,
      failures: 500,
      landed: 1,
    });
  });

  it('raises trust in an agent when others build on its work, and lowers it when they take over its failed tasks', () => {
    const built = [taskOf('a', [{ agent: 'base' }]), taskOf('b', [{ agent: 'user' }], ['a'])];
    // Solved by hand with the checks at 1: base has 1/4 + 1/16 of their trust, and 1/4 without the
    // rating.
    const checks = 0.5 / (1 - 0.5 * (5 / 16 + 1 / 8));
    expect(scored(built).base!.parts.trust).toBeCloseTo(
      ((5 / 16) * checks) / ((5 / 16) * checks + 1 / 6),
      7,
    );
    const repaired = taskOf('c', [{ agent: 'base', ...failed }, { agent: 'user' }]);
    expect(scored([...built, repaired]).base!.parts.trust).toBe(0.5);
  });

  it('ranks a reliable agent above a group that fails half the time and only builds on itself', () => {
    const tasks = Array.from({ length: 40 }, (_, i) => [
      taskOf(`own ${i}`, [{ agent: 'reliable', ...(i % 10 === 0 ? failed : {}) }]),
      taskOf(`good ${i}`, [{ agent: `member ${i % 2}` }], i === 0 ? [] : [`good ${i - 1}`]),
      taskOf(`bad ${i}`, [{ agent: `member ${i % 2}`, ...failed }]),
    ]);
    const { reliable, 'member 0': member } = scored(tasks.flat());
    expect(member!.parts.trust).toBeGreaterThan(reliable!.parts.trust);
    expect(member!.score).toBeLessThan(reliable!.score - 0.2);
  });

  it('counts an attempt once in a run and its fork, and a new attempt of the fork as well', () => {
    const runs = [
      runOf([taskOf('a', [failed])]),
      runOf([taskOf('a', [failed, { startedAt: T0 + 80_000 }])], '2'),
    ];
    const { attempts } = mergeHistories([runs[0]!, ...runs], {
      present: [],
      resets: new Map(),
      now: NOW,
    });
    expect(attempts.map(({ run, verdict }) => [run, verdict])).toEqual([
      ['1', 'failure'],
      ['2', 'success'],
    ]);
  });

  it('refuses a stored history with a damaged field', () => {
    const history = runOf([taskOf('a', [{}])]);
    expect(isRunHistory(JSON.parse(JSON.stringify(history)))).toBe(true);
    for (const damage of [
      { at: 'x' },
      { cost: -1 },
      { after: null },
      { capabilities: ['A B'] },
      { landing: {} },
    ]) {
      expect(isRunHistory({ ...history, attempts: [{ ...history.attempts[0], ...damage }] })).toBe(
        false,
      );
    }
  });
});
