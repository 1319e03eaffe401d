/**
 * How often the landing queue runs the checks for 100 ready changes, some of which break a test.
 * The real scheduler runs in virtual time with one check slot and does not know the failure rate.
 * Baseline on the same changes: fixed batches of the size that is best for the rate, bisected when
 * they fail. Checking one change at a time would cost 1.
 */
import { seededRandom } from '../src/core/kernel/index.ts';
import { NO_FAULTS, simulate } from '../src/runtime/simulation/index.ts';
import {
  agentSpec,
  BREAKS,
  PLAN,
  type Plan,
  taskSpec,
  WorkWorld,
} from '../test/features/runs/simulation/work-world.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const CHANGES = 100;
const SEEDS = 8;
const SIZES = [1, 2, 4, 8, 16, 32];
const RATES: readonly (readonly [percent: number, target: number])[] = [
  [0, 0.2],
  [5, 0.45],
  [10, 0.7],
  [20, 1],
  [30, 1.15],
];

/**
 * Which of the changes are bad; exactly as many as the rate says, at places that the seed draws.
 */
function drawBadChanges(seed: number, percent: number): boolean[] {
  const random = seededRandom(`bench/landing-batch/${seed}`);
  const bad = Array.from({ length: CHANGES }, (_, i) => i < (CHANGES * percent) / 100);
  for (let i = CHANGES - 1; i > 0; i--) {
    const k = random.below(i + 1);
    [bad[i], bad[k]] = [bad[k]!, bad[i]!];
  }
  return bad;
}

/** Check runs per change with the landing queue. */
function checksWithQueue(seed: number, bad: readonly boolean[]): number {
  const plan: Plan = {
    ...PLAN,
    agents: [agentSpec('honest')],
    tasks: bad.map((breaks, i) => taskSpec(`t${i}`, breaks ? { text: BREAKS } : {})),
    limits: { agentsMax: CHANGES, checksMax: 1, attemptsMax: 1, wallTime: 1e9, costMax: null },
    checkSlowness: 20,
  };
  let world: WorkWorld | null = null;
  const result = simulate(
    { seed: String(seed), faults: NO_FAULTS, crashAtStep: 0 },
    (simulation) => {
      world = new WorkWorld(simulation, plan);
      return world;
    },
  );
  const landed = world!.tasks.filter(({ state }) => state === 'landed').length;
  const good = bad.filter((breaks) => !breaks).length;
  if (result.violations.length > 0 || landed !== good) {
    throw new Error(`seed ${seed}: ${landed} of ${good} good changes landed`);
  }
  return world!.checkRuns / CHANGES;
}

/** A batch is checked; a red one of several is split, and both halves are checked the same way. */
function checksWithBisection(bad: readonly boolean[], size: number): number {
  const check = (part: readonly boolean[]): number => {
    if (part.length === 1 || !part.includes(true)) return 1;
    const half = part.length >> 1;
    return 1 + check(part.slice(0, half)) + check(part.slice(half));
  };
  let checks = 0;
  for (let i = 0; i < bad.length; i += size) checks += check(bad.slice(i, i + size));
  return checks / bad.length;
}

export default function bench(): Measurement[] {
  return RATES.map(([percent, target]) => {
    const all = Array.from({ length: SEEDS }, (_, seed) => drawBadChanges(seed, percent));
    const [best] = SIZES.map((size) => ({
      name: `batches of ${size}`,
      samples: all.map((bad) => checksWithBisection(bad, size)),
    })).toSorted((a, b) => mean(a.samples) - mean(b.samples));
    return {
      name: `Check runs per change, ${percent} % of the changes fail`,
      unit: '',
      samples: all.map((bad, seed) => checksWithQueue(seed, bad)),
      baseline: best!,
      target: { value: target },
    };
  });
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
