/**
 * Thompson sampling, a multi-armed bandit. It draws one sample from the posterior of each *arm*
 * (choice), and picks the arm with the highest sample. Rewards from 0 to 1 use Beta posteriors, and
 * normal rewards of unknown variance use Student's t posteriors.
 *
 * Each arm's state is a `Moments`: the `count` and `mean` of its rewards, and the sum of their
 * squared deviations (`squares`).
 */
import { sum } from '../../../core/kernel/collections.ts';
import {
  checkArgument,
  checkOptions,
  is,
  type Random,
  seededRandom,
} from '../../../core/kernel/index.ts';
import { banditStateRule, type Choice, chooseBestArm, armEntry, someArms } from './arms.ts';
import { type Moments, NO_MOMENTS, someMoments, withObservation } from './moments.ts';
import { aValue } from './numbers.ts';
import { sampleBeta, sampleStudent } from './sampling.ts';

const GAUSSIAN_SAMPLES_MIN = 2;

/** The options of `thompson`. */
export interface ThompsonOptions<A extends string = string> {
  /** The names of the choices. */
  readonly arms: readonly A[];
  /**
   * `bernoulli` (default): rewards from 0 to 1. `gaussian`: rewards of any scale; each arm is first
   * tried twice.
   */
  readonly rewards?: 'bernoulli' | 'gaussian';
}

/** The JSON state of a Thompson bandit: the count, mean and spread of the rewards of each arm. */
export type ThompsonState = Readonly<Record<string, Moments>>;

/** The result of `thompson`. */
export interface Thompson<A extends string = string> {
  /** The state before anything was learned. */
  readonly initial: ThompsonState;
  /**
   * Chooses each arm with the probability that it is the best. Calls `random` once; in a handler,
   * pass `ctx.random`.
   */
  choose(state: ThompsonState, random: () => number): Choice<A>;
  /** Returns the state after `arm` earned `reward`. */
  learn(state: ThompsonState, arm: A, reward: number): ThompsonState;
}

/**
 * Defines a bandit without context.
 *
 * @throws InvalidOptionError if an option is invalid. So do the methods, for an unknown arm or an
 *   invalid reward or state.
 * @example
 * const prompts = thompson({ arms: ['terse', 'detailed'] });
 * const { arm } = prompts.choose(ctx.state, ctx.random);
 * ctx.setState(prompts.learn(ctx.state, arm, (await ctx.step('ask', () => isSolved(arm))) ? 1 : 0));
 */
export function thompson<const A extends string>(options: ThompsonOptions<A>): Thompson<A> {
  checkOptions<ThompsonOptions>('thompson', options, {
    arms: someArms,
    rewards: is.oneOf('bernoulli', 'gaussian'),
  });
  const arms = [...options.arms];
  const isGaussian = options.rewards === 'gaussian';
  const aReward = isGaussian ? aValue : aShare;
  const aState = banditStateRule(
    arms,
    (entry, name) =>
      someMoments(entry, name) ??
      (isGaussian ? aMean : aShare)((entry as Moments).mean, `${name}.mean`),
  );
  const anArm = is.oneOf(...arms);
  return Object.freeze<Thompson<A>>({
    initial: Object.freeze({}),
    choose(state, random) {
      checkArgument('thompson.choose', 'state', state, aState);
      checkArgument('thompson.choose', 'random', random, is.function);
      const seed = random();
      checkArgument('thompson.choose', 'random()', seed, is.number(0, 1));
      const source = seededRandom(String(seed));
      const learned = arms.map((arm) => armEntry(state, arm, NO_MOMENTS));
      return chooseBestArm(
        arms,
        (isGaussian ? gaussianScores : bernoulliScores)(learned, source),
        (ties) => source.below(ties),
      );
    },
    learn(state, arm, reward) {
      checkArgument('thompson.learn', 'state', state, aState);
      checkArgument('thompson.learn', 'arm', arm, anArm);
      checkArgument('thompson.learn', 'reward', reward, aReward);
      return { ...state, [arm]: withObservation(armEntry(state, arm, NO_MOMENTS), reward) };
    },
  });
}

const aShare = is.rule(
  `a number from 0 to 1 (for others, use rewards: 'gaussian')`,
  (value) => typeof value === 'number' && value >= 0 && value <= 1,
);
const aMean = is.number(-1e51, 1e51); // rounding may take a mean past the largest reward

function bernoulliScores(arms: readonly Moments[], random: Random): number[] {
  return arms.map(({ count, mean }) =>
    sampleBeta(random, 1 + count * mean, 1 + count * (1 - mean)),
  );
}

/**
 * Samples a plausible mean reward for each arm. An arm with too few rewards gets the highest score,
 * so that it is tried first. The variance of all rewards counts as one more observation of each
 * arm, so an arm whose first rewards were equal is still explored.
 */
function gaussianScores(arms: readonly Moments[], random: Random): number[] {
  if (arms.some(({ count }) => count < GAUSSIAN_SAMPLES_MIN)) {
    return arms.map(({ count, mean }) => (count < GAUSSIAN_SAMPLES_MIN ? Number.MAX_VALUE : mean));
  }
  const total = sum(arms, ({ count }) => count);
  const overall = sum(arms, ({ count, mean }) => count * mean) / total;
  const variance = sum(
    arms,
    ({ count, mean, squares }) => (squares + count * (mean - overall) * (mean - overall)) / total,
  );
  return arms.map(
    ({ count, mean, squares }) =>
      mean + (sampleStudent(random, count) * Math.sqrt(squares + variance)) / count,
  );
}
