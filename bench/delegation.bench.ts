/**
 * Cost per landed task under adaptive routing and under round robin. The agents are scripted
 * (`scripted-pool.ts`); the scheduler, the landing queue and the reputation are the real ones, in
 * virtual time. Both strategies get the same tasks and the same luck.
 */
import type { work } from '../src/features/runs/contracts/index.ts';
import { extractRunHistory } from '../src/features/runs/history/reputation/history.ts';
import { reputations, toStanding } from '../src/features/runs/history/reputation/score.ts';
import {
  type ScriptedAgent,
  ScriptedPool,
  tasks,
  USD,
} from '../test/features/runs/routing/scripted-pool.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const SEEDS = 20;
const SMALL = { name: 'small', price: 0.1, skill: 0.55 };
const MEDIUM = { name: 'medium', price: 0.4, skill: 0.75 };
const LARGE = { name: 'large', price: 1.5, skill: 0.92 };
const MIXED = [SMALL, MEDIUM, LARGE];

interface Case {
  readonly name: string;
  readonly agents: readonly ScriptedAgent[];
  /** A tenth of them form the critical path. */
  readonly count: number;
  /** One earlier run on other tasks has given the agents a reputation. */
  readonly hasHistory?: boolean;
  /** The agents as they were in that run, if they have changed since. */
  readonly earlier?: readonly ScriptedAgent[];
  readonly hasTarget?: boolean;
  readonly isIndependent?: boolean;
  readonly attemptsMax?: number;
}

const CASES: readonly Case[] = [
  {
    name: 'Mixed pool, after one run',
    agents: MIXED,
    count: 60,
    hasHistory: true,
    hasTarget: true,
  },
  { name: 'Mixed pool, cold start', agents: MIXED, count: 60, hasTarget: true },
  { name: 'Mixed pool, cold start, 10 tasks', agents: MIXED, count: 10 },
  {
    name: 'Mixed pool, cold start, independent failures',
    agents: MIXED,
    count: 60,
    isIndependent: true,
  },
  {
    name: 'Three equal agents',
    agents: ['a', 'b', 'c'].map((name) => ({ ...MEDIUM, name })),
    count: 60,
  },
  {
    name: 'Only the expensive agent is useful',
    agents: [{ ...SMALL, skill: 0.05 }, { ...MEDIUM, skill: 0.1 }, LARGE],
    count: 60,
  },
];

interface Result {
  readonly costPerLanded: number;
  readonly landedPercent: number;
  readonly minutes: number;
}

function simulateCase(
  seed: string,
  { agents, count, isIndependent = false, attemptsMax = 3 }: Case,
  strategy: work.RoutingStrategy,
): ScriptedPool {
  const workload = { seed, agents, tasks: tasks(count, count / 10), isIndependent };
  return new ScriptedPool({ ...workload, routing: { strategy }, limits: { attemptsMax } }).run();
}

function afterOneRun(seed: string, one: Case): ScriptedAgent[] {
  const earlier = simulateCase(
    `${seed}/earlier`,
    { ...one, count: 60, agents: one.earlier ?? one.agents },
    'adaptive',
  );
  const known = reputations(extractRunHistory(earlier.view).attempts, new Map(), earlier.now);
  return one.agents.map((agent) =>
    known.has(agent.name) ? { ...agent, standing: toStanding(known.get(agent.name)!) } : agent,
  );
}

function results(one: Case, strategy: work.RoutingStrategy): Result[] {
  return Array.from({ length: SEEDS }, (_, n) => {
    const seed = `delegation/${n}`;
    const agents =
      one.hasHistory === true && strategy !== 'round-robin' ? afterOneRun(seed, one) : one.agents;
    const { view, now } = simulateCase(seed, { ...one, agents }, strategy);
    const { spent, landed } = view.run;
    return {
      costPerLanded: spent / USD / landed,
      landedPercent: (100 * landed) / one.count,
      minutes: now / 60_000,
    };
  });
}

function compared(
  name: string,
  ours: readonly Result[],
  theirs: readonly Result[],
  other: string,
  hasTarget = false,
): Measurement[] {
  const series = (field: keyof Result): Pick<Measurement, 'samples' | 'baseline'> => ({
    samples: ours.map((result) => result[field]),
    baseline: { name: other, samples: theirs.map((result) => result[field]) },
  });
  const target = (ratio: number): Pick<Measurement, 'target'> =>
    hasTarget ? { target: { ratio } } : {};
  return [
    {
      name: `${name}: cost per landed task`,
      unit: 'USD',
      ...series('costPerLanded'),
      ...target(0.7),
    },
    {
      name: `${name}: tasks landed`,
      unit: '%',
      better: 'higher',
      ...series('landedPercent'),
      ...target(1),
    },
  ];
}

/** One of two equal agents is four times as slow and runs one attempt at a time. */
function stealing(): Measurement {
  const agents = [{ ...MEDIUM, name: 'slow', atOnce: 1, ms: 240_000 }, MEDIUM];
  const minutes = (strategy: work.RoutingStrategy): number[] =>
    results({ name: '', agents, count: 60 }, strategy).map((result) => result.minutes);
  const baseline = { name: 'round robin', samples: minutes('round-robin') };
  return {
    name: 'One slow agent: duration of the run',
    unit: 'min',
    samples: minutes('adaptive'),
    baseline,
  };
}

/** The score as a tie-breaker, against the same rules without it. */
function withScores(): Measurement[] {
  const priced = (skills: readonly number[]): ScriptedAgent[] =>
    skills.map((skill, i) => ({ ...MEDIUM, name: `a${i}`, skill }));
  const unequal = priced([0.55, 0.75, 0.92]);
  return [
    { name: 'mixed pool', agents: MIXED },
    { name: 'one price', agents: unequal },
    { name: 'equal agents', agents: priced([0.75, 0.75, 0.75]) },
    { name: 'best and worst have swapped', agents: priced([0.92, 0.75, 0.55]), earlier: unequal },
    { name: 'swapped, 10 tasks', agents: priced([0.92, 0.75, 0.55]), earlier: unequal, count: 10 },
  ].flatMap((pool) => {
    const one = { count: 60, ...pool, hasHistory: true };
    return compared(
      `With scores, ${one.name}`,
      results(one, 'reputation'),
      results(one, 'adaptive'),
      '`adaptive`',
    );
  });
}

export default function bench(): Measurement[] {
  const warm = CASES[0]!;
  const adaptive = results(warm, 'adaptive');
  const longer = results({ ...warm, attemptsMax: 4 }, 'round-robin');
  const largeAlone = results({ name: '', agents: [LARGE], count: 60 }, 'round-robin');
  return [
    ...CASES.flatMap((one) =>
      compared(
        one.name,
        results(one, 'adaptive'),
        results(one, 'round-robin'),
        'round robin',
        one.hasTarget,
      ),
    ),
    ...compared(
      'Mixed pool, after one run, at equal completion',
      adaptive,
      longer,
      'round robin, 4 attempts',
    ),
    ...compared(
      'The same with `cheapest`',
      results(warm, 'cheapest'),
      longer,
      'round robin, 4 attempts',
    ),
    ...compared(
      'Mixed pool, after one run, against its best agent',
      adaptive,
      largeAlone,
      'large alone',
    ),
    stealing(),
    ...withScores(),
  ];
}
