/**
 * The decision blocks against the simple alternatives, on generated problems. Every figure is a
 * count that depends only on the seeds. Regret is the expected number of successes that were
 * missed, with five arms.
 */
import { kellySizer, plan, type PlanProblem } from '../src/features/decide/core/index.ts';
import { seededRandom } from '../src/core/kernel/index.ts';
import { linUcbPlayer, thompsonPlayer } from '../test/features/decide/players.ts';
import {
  bestMean,
  blocks,
  epsilonGreedy,
  gripper,
  type Player,
  range,
  regret,
} from '../test/features/decide/problems.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const SEEDS = range(15).map(String);
const ROUNDS = 10_000;
const BETS = 2_000;

function bandit(
  name: string,
  kind: 'fixed' | 'linear',
  ours: () => Player,
  greedy: () => Player,
): Measurement {
  const samples = (player: () => Player): number[] =>
    SEEDS.map((seed) => regret(player(), ROUNDS, seed, kind).at(-1)!);
  const baseline = {
    name: 'ε-greedy, ε = 0.1',
    samples: samples(() => epsilonGreedy(5, greedy())),
  };
  return {
    name: `Regret of ${name} after 10,000 rounds`,
    unit: '',
    samples: samples(ours),
    baseline,
    target: { ratio: 1 },
  };
}

function search(name: string, problem: PlanProblem): Measurement {
  const guided = plan(problem);
  const blind = plan({ ...problem, heuristic: 'none', maxStates: 1_000_000 });
  if (!guided.found || !blind.found || guided.cost !== blind.cost) {
    throw new Error(`the two plans for ${name} differ`);
  }
  return {
    name: `States that \`plan\` expands for ${name}`,
    unit: '',
    samples: [guided.expanded],
    baseline: { name: 'no heuristic', samples: [blind.expanded] },
    target: { ratio: 0.01 },
  };
}

/**
 * The wealth after even-money bets that win with the probability `chance`, with at most 20 % staked
 * on each.
 */
function sizing(chance: number): Measurement {
  const sizer = kellySizer({ min: 0, max: 0.2 });
  const growth = (isLearned: boolean): number[] =>
    SEEDS.map((seed) => {
      const random = seededRandom(`bets ${seed}`);
      let state = sizer.initial;
      let logWealth = 0;
      for (const outcome of range(BETS).map(() => (random.chance(chance) ? 1 : -1))) {
        logWealth += Math.log(1 + outcome * (isLearned ? sizer.size(state).size : 0.05));
        state = sizer.learn(state, outcome);
      }
      return 100 * Math.exp((100 * logWealth) / BETS);
    });
  return {
    name: `Wealth after each 100 bets of \`kellySizer\`, when ${Math.round(100 * chance)} % win`,
    unit: '%',
    better: 'higher',
    samples: growth(true),
    baseline: { name: 'a fixed stake of 5 %', samples: growth(false) },
  };
}

export default function decideBench(): readonly Measurement[] {
  return [
    bandit(
      '`thompson`',
      'fixed',
      () => thompsonPlayer('bernoulli'),
      () => bestMean(5),
    ),
    bandit(
      '`thompson` with `gaussian`',
      'fixed',
      () => thompsonPlayer('gaussian'),
      () => bestMean(5),
    ),
    bandit(
      '`linUcb`',
      'linear',
      () => linUcbPlayer(1),
      () => linUcbPlayer(0),
    ),
    search('7 blocks', blocks(['adg', 'be', 'cf'], 'gfedcba')),
    search('a gripper with 8 balls', gripper(8)),
    ...[0.48, 0.53, 0.6].map(sizing),
  ];
}
