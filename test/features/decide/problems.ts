// Planning problems and bandit environments with known optima, for the tests and the benchmark.
import type { PlanAction, PlanProblem } from '../../../src/features/decide/core/index.ts';
import { type Random, seededRandom } from '../../../src/core/kernel/index.ts';

export const range = (length: number): number[] => Array.from({ length }, (_, i) => i);

function move(name: string, uses: string[], adds: string[], needs: string[] = []): PlanAction {
  return { name, requires: [...uses, ...needs], removes: uses, adds };
}

/**
 * A robot with two hands carries an even number of balls to the next room. The optimum is 3 × balls
 * − 1.
 */
export function gripper(balls: number): PlanProblem {
  const actions = [move('go b', ['in a'], ['in b']), move('go a', ['in b'], ['in a'])];
  for (const ball of range(balls)) {
    for (const room of 'ab') {
      for (const hand of 'lr') {
        const [lying, held] = [[`${ball} at ${room}`, `free ${hand}`], [`${ball} in ${hand}`]];
        actions.push(move(`pick ${ball} ${room} ${hand}`, lying, held, [`in ${room}`]));
        actions.push(move(`drop ${ball} ${room} ${hand}`, held, lying, [`in ${room}`]));
      }
    }
  }
  const all = (room: string): string[] => range(balls).map((ball) => `${ball} at ${room}`);
  return { start: ['in a', 'free l', 'free r', ...all('a')], goal: all('b'), actions };
}

/** The blocks world with one hand. A tower is written from the bottom up. */
export function blocks(start: readonly string[], goal: string): PlanProblem {
  const names = start.join('').split('');
  const stacked = (tower: string): string[] =>
    range(tower.length - 1).map((i) => `${tower[i + 1]} on ${tower[i]}`);
  const actions = names.flatMap((x) =>
    ['table', ...names.filter((y) => y !== x)].flatMap((y) => {
      const [down, up] = [
        [`${x} on ${y}`, `clear ${x}`, 'empty'],
        [`holding ${x}`, ...(y === 'table' ? [] : [`clear ${y}`])],
      ];
      return [move(`take ${x} from ${y}`, down, up), move(`put ${x} on ${y}`, up, down)];
    }),
  );
  const facts = start.flatMap((tower) => [
    `${tower[0]} on table`,
    `clear ${tower.at(-1)}`,
    ...stacked(tower),
  ]);
  return { start: ['empty', ...facts], goal: stacked(goal), actions };
}

export interface Player {
  choose(context: readonly number[], random: Random): number;
  learn(arm: number, context: readonly number[], reward: number): void;
}

/** Plays the greedy arm, and a random one with a probability of 0.1. */
export function epsilonGreedy(arms: number, greedy: Player): Player {
  return {
    ...greedy,
    choose: (context, random) =>
      random.chance(0.1) ? random.below(arms) : greedy.choose(context, random),
  };
}

export function bestMean(arms: number): Player {
  const [sums, counts] = [range(arms).fill(0), range(arms).fill(0)];
  return {
    choose() {
      const means = sums.map((sum, arm) => (counts[arm] === 0 ? Infinity : sum / counts[arm]!));
      return means.indexOf(Math.max(...means));
    },
    learn(arm, _, reward) {
      sums[arm]! += reward;
      counts[arm]! += 1;
    },
  };
}

export const SUCCESS_RATES: readonly number[] = [0.3, 0.4, 0.5, 0.6, 0.45];

/** The expected reward that the player has missed after each round. A reward is 1 or 0. */
export function regret(
  player: Player,
  rounds: number,
  seed: string,
  kind: 'fixed' | 'linear',
): number[] {
  const [world, own] = [seededRandom(`world ${seed}`), seededRandom(`player ${seed}`)];
  const weights = SUCCESS_RATES.map(() => range(4).map(() => world.unit()));
  let total = 0;
  return range(rounds).map(() => {
    const raw = range(4).map(() => world.unit() ** 3 + 1e-9);
    const context = raw.map((x) => x / raw.reduce((a, b) => a + b));
    const means =
      kind === 'fixed'
        ? SUCCESS_RATES
        : weights.map((row) => row.reduce((sum, w, i) => sum + w * context[i]!, 0));
    const arm = player.choose(context, own);
    player.learn(arm, context, Number(world.chance(means[arm]!)));
    return (total += Math.max(...means) - means[arm]!);
  });
}
