/**
 * A whole run of the actor `work` on a simulated host: seeds decide tasks, agents, limits, a
 * person's actions and every fault. The gate runs a few of them, `npm run test:chaos` and
 * SKEIN_SEEDS=1000 more; `node test/features/runs/simulation/seed.ts <seed>` prints one with its
 * trace.
 */
import { expect, it, describe } from 'vitest';
import {
  type Faults,
  simulate,
  type SimulationOptions,
  type SimulationResult,
} from '../../../../src/runtime/simulation/index.ts';
import { describeRun } from '../../../runtime/simulation/describe-run.ts';
import {
  agentSpec,
  BREAKS,
  CHECKERS,
  drawPlan,
  PLAN,
  type Plan,
  type Plant,
  taskSpec,
  WorkWorld,
} from './work-world.ts';
import { FOUND, PLANTED } from './planted.ts';
import { tiered } from '../../../seeds.ts';

const SEEDS = Number(process.env['SKEIN_SEEDS'] ?? tiered(2, 8));
/** A crash at each step, at each second one, or at some of them. */
const STRIDE = SEEDS >= 1000 ? 1 : SEEDS >= 100 ? 2 : tiered(97, 29);
const PLANTED_SEEDS_MAX = 1000;

function runSeed(seed: string, plant?: Plant, plan?: Plan): SimulationResult {
  return simulate({ seed }, (simulation) => {
    return new WorkWorld(simulation, plan ?? drawPlan(simulation.random.stream('plan')), plant);
  });
}

function planned(plan: Plan, options: SimulationOptions): SimulationResult {
  return simulate(options, (simulation) => new WorkWorld(simulation, plan));
}

function expectSound(results: Iterable<SimulationResult>): void {
  const broken = [...results].filter(({ violations }) => violations.length > 0);
  const seeds = broken.map(({ seed, options }) =>
    options.crashAtStep === null ? seed : `${seed}@${options.crashAtStep}`,
  );
  expect(
    broken.length,
    `${seeds.slice(0, 50).join(' ')}\n${broken.slice(0, 3).map(describeRun).join('\n\n')}`,
  ).toBe(0);
}

function* each<T>(count: number, run: (n: number) => T): Iterable<T> {
  for (let n = 0; n < count; n++) yield run(n);
}

describe('a simulated run', () => {
  it(
    `keeps every invariant under ${SEEDS} seeds of faults, stops and resumes`,
    { timeout: 600_000 },
    async ({ annotate }) => {
      await annotate(`${SEEDS} whole runs of up to nine tasks each`);
      expectSound(each(SEEDS, (n) => runSeed(String(n))));
    },
  );

  it.each([
    ['549', 'three attempts missed that a batch had partly landed'],
    ['388', 'a probe waits for tasks that wait for an agent that is halted'],
  ])('keeps every invariant under seed %s, where %s', (seed) => {
    expectSound([runSeed(seed)]);
  });

  it('produces identical events for the same seed', () => {
    for (let n = 0; n < Math.min(SEEDS, 20) / 2; n++) {
      const [first, second] = [runSeed(String(n)), runSeed(String(n))];
      expect(second.hash, describeRun(first)).toBe(first.hash);
    }
  });

  it('differs for a different seed', () => {
    expect(new Set(each(6, (n) => runSeed(String(n)).hash)).size).toBe(6);
  });

  it('lands every valid change when there are no faults', () => {
    let world: WorkWorld | null = null;
    const result = simulate(
      { seed: 'calm', crashAtStep: 0 },
      (simulation) => (world = new WorkWorld(simulation, FOUR)),
    );
    expectSound([result]);
    expect(world!.tasks.map(({ spec, state }) => `${spec.id} ${state}`)).toEqual([
      'first landed',
      'left landed',
      'right landed',
      'mended landed',
    ]);
  });
});

it.each([
  ['work.baseline', 1, 'finished baseline-failed denied: forbidden by a policy', 'waiting'],
  ['work.workspace', 1, 'finished done ', 'open denied: forbidden by a policy'],
  ['work.agent', 1, 'finished done ', 'open denied: forbidden by a policy'],
  ['work.take', 1, 'finished done ', 'open denied: forbidden by a policy'],
  ['work.vet', 3, 'finished done ', 'open forbidden: forbidden by a policy'],
  ['work.compose', 1, 'finished done ', 'open denied: forbidden by a policy'],
  ['work.check', 1, 'finished done ', 'open denied: forbidden by a policy'],
  ['work.land', 1, 'stopped landing-refused denied: forbidden by a policy', 'queued'],
] as const)(
  'the activity %s is requested %i times if a policy forbids it, and the reason is recorded',
  (forbidden, times, run, task) => {
    let world: WorkWorld | null = null;
    const plan: Plan = { ...PLAN, tasks: [taskSpec('one')], forbidden };
    expectSound([
      simulate(
        { seed: 'calm', crashAtStep: 0 },
        (simulation) => (world = new WorkWorld(simulation, plan)),
      ),
    ]);
    const { phase, reason, detail } = world!.run!;
    const [one] = world!.tasks;
    expect(world!.denials).toEqual(times);
    expect(`${phase} ${reason} ${detail}`).toEqual(run);
    expect(`${one!.state} ${one!.detail}`.trim()).toEqual(task);
  },
);

/** A chain, a conflict, and one that is refused first. */
const FOUR: Plan = {
  ...PLAN,
  agents: [agentSpec('honest'), agentSpec('conflicter'), agentSpec('saboteur')],
  tasks: [
    taskSpec('first'),
    taskSpec('left', { agent: 'conflicter' }),
    taskSpec('right', { agent: 'conflicter' }),
    taskSpec('mended', { agent: 'saboteur', needs: ['first'] }),
  ],
};

/** More changes than checks, one of them bad: batches, one of them red. */
const QUEUED: Plan = {
  ...PLAN,
  limits: { ...PLAN.limits, agentsMax: 5, attemptsMax: 1 },
  tasks: ['a', 'b', 'c', 'd', 'e'].map((id) => taskSpec(id, id === 'c' ? { text: BREAKS } : {})),
  checkSlowness: 20,
};

describe('a crash between any two steps', () => {
  const plans: readonly (readonly [string, Plan])[] = [
    ['a run of four tasks', FOUR],
    ['a run with rivals and probes', FOUND],
    ['of batches', QUEUED],
  ];
  const worlds: readonly (readonly [string, Partial<Faults>])[] = [
    ['none', { orphanStep: 0 }],
    ['all', { orphanStep: 1, orphansOutliveRestart: true }],
  ];
  it.for(plans)(
    'leaves the branch passing and each task landed once: %s',
    { timeout: 300_000 },
    async (of, { annotate }) => {
      const [, plan] = of;
      const results = worlds.flatMap(([seed, faults], turn) => {
        const { steps } = planned(plan, { seed, faults, crashAtStep: 0 });
        expect(steps).toBeGreaterThan(100);
        // What was in flight dies with the host at some steps and goes on at the next ones; a
        // thorough run has both at all.
        const at = Array.from({ length: steps }, (_, n) => n + 1).filter(
          (n) => (n - turn) % STRIDE === 0,
        );
        return at.map((crashAtStep) => planned(plan, { seed, faults, crashAtStep }));
      });
      await annotate(`${results.length} whole runs, each with a crash at another step`);
      expectSound(results);
      expect(results.every(({ crashes }) => crashes === 1)).toBe(true);
    },
  );
});

describe('the invariant checkers', () => {
  it.each(PLANTED.map((plant) => [plant.bug, plant] as const))(
    'detect the injected bug: %s',
    { timeout: 120_000 },
    (_bug, plant) => {
      for (let n = 0; n < PLANTED_SEEDS_MAX; n++) {
        const seed = ((plant.from ?? 0) + n) % PLANTED_SEEDS_MAX;
        const { violations } = runSeed(String(seed), plant, plant.plan);
        if (violations.some(({ checker }) => checker === plant.caughtBy)) return;
      }
      expect.fail(`${PLANTED_SEEDS_MAX} seeds and the checker "${plant.caughtBy}" saw nothing`);
    },
  );

  it('each have an injected bug to detect', () => {
    const caught = new Set<string>(PLANTED.map(({ caughtBy }) => caughtBy));
    // `ended` repeats in words what `liveness` measures.
    expect(Object.keys(CHECKERS).filter((checker) => !caught.has(checker))).toEqual(['ended']);
  });
});
