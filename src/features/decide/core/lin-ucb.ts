/**
 * LinUCB, a contextual bandit: it chooses among *arms* by learning each arm's reward as a linear
 * function of a feature vector x, the *context* (Li, Chu, Langford and Schapire, 2010, algorithm
 * 1).
 *
 * For each arm, A = ridge · I + Σ x xᵀ and b = Σ reward · x, and the estimated weights are θ =
 * A⁻¹b. The state stores the Cholesky factor L of A. Updating L by rotations keeps A positive
 * definite, whereas updating the inverse of A does not when features are large.
 */
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRule,
} from '../../../core/kernel/index.ts';
import { banditStateRule, type Choice, chooseBestArm, armEntry, someArms } from './arms.ts';
import { aFinite, aPositive, aValue, aVector, MAGNITUDE_MAX } from './numbers.ts';

const FEATURES_MAX = 256;

/** The options of `linUcb`. */
export interface LinUcbOptions<A extends string = string> {
  /** The names of the choices. */
  readonly arms: readonly A[];
  /** The length of a context, from 1 to 256. Include a constant 1 for an intercept. */
  readonly features: number;
  /** The weight of uncertainty, in units of the reward. 0 never explores. Default: 1. */
  readonly alpha?: number;
  /** The ridge penalty. Default: 1. */
  readonly ridge?: number;
}

/**
 * The JSON state of a LinUCB bandit. By arm: the rows of the lower triangular L with A = L Lᵀ, and
 * the vector b.
 */
export type LinUcbState = Readonly<
  Record<string, { readonly factor: readonly (readonly number[])[]; readonly b: readonly number[] }>
>;

/** The result of `linUcb`. */
export interface LinUcb<A extends string = string> {
  /** The state before anything was learned. */
  readonly initial: LinUcbState;
  /** Chooses the arm with the highest upper confidence bound, and the first among equals. */
  choose(state: LinUcbState, context: readonly number[]): Choice<A>;
  /** Returns the state after `arm` earned `reward` in `context`. */
  learn(state: LinUcbState, arm: A, context: readonly number[], reward: number): LinUcbState;
}

type Model = LinUcbState[string];

/**
 * Defines a contextual bandit for rewards that are roughly linear in the context. It uses no
 * randomness.
 *
 * @throws InvalidOptionError if an option is invalid. So do the methods, for an unknown arm, an
 *   invalid number or a wrong length.
 * @example
 * const router = linUcb({ arms: ['small', 'large'], features: 2 });
 * const { arm } = router.choose(ctx.state, [1, difficulty]);
 * ctx.setState(router.learn(ctx.state, arm, [1, difficulty], await ctx.step('answer', () => score(arm))));
 */
export function linUcb<const A extends string>(options: LinUcbOptions<A>): LinUcb<A> {
  checkOptions<LinUcbOptions>('linUcb', options, {
    arms: someArms,
    features: is.required(is.integer(1, FEATURES_MAX)),
    alpha: is.number(0, MAGNITUDE_MAX),
    ridge: aPositive,
  });
  const { features, alpha = 1, ridge = 1 } = options;
  const arms = [...options.arms];
  const b = Array.from({ length: features }, () => 0);
  const prior: Model = { factor: b.map((_, i) => [...b.slice(0, i), Math.sqrt(ridge)]), b };
  const aState = banditStateRule(arms, aModel(features));
  const aContext = aVector(features);
  const anArm = is.oneOf(...arms);
  return Object.freeze<LinUcb<A>>({
    initial: Object.freeze({}),
    choose(state, context) {
      checkArgument('linUcb.choose', 'state', state, aState);
      checkArgument('linUcb.choose', 'context', context, aContext);
      const scores = arms.map((arm) => upperBound(armEntry(state, arm, prior), context, alpha));
      if (!scores.every((score) => Number.isFinite(score))) {
        throw new InvalidOptionError(
          'linUcb.choose: a score overflowed; scale the features and rewards to about 1',
        );
      }
      return chooseBestArm(arms, scores, () => 0);
    },
    learn(state, arm, context, reward) {
      checkArgument('linUcb.learn', 'state', state, aState);
      checkArgument('linUcb.learn', 'arm', arm, anArm);
      checkArgument('linUcb.learn', 'context', context, aContext);
      checkArgument('linUcb.learn', 'reward', reward, aValue);
      const model = armEntry(state, arm, prior);
      return {
        ...state,
        [arm]: {
          factor: rankOneUpdate(model.factor, context),
          b: model.b.map((sum, i) => sum + reward * context[i]!),
        },
      };
    },
  });
}

/** The validation rule for one arm's stored model. */
function aModel(features: number): OptionRule {
  const isRow = (row: unknown, i: number): boolean =>
    Array.isArray(row) &&
    row.length === i + 1 &&
    row.every((one) => Number.isFinite(one)) &&
    (row[i] as number) > 0;
  const aFactor = is.rule(
    `a model of ${features} features (after changing "features", start from "initial")`,
    (rows) => Array.isArray(rows) && rows.length === features && rows.every(isRow),
  );
  return is.shape<Model>({
    factor: is.required(aFactor),
    b: is.required(aVector(features, aFinite)),
  });
}

/** The arm's upper confidence bound, θᵀx + α √(xᵀA⁻¹x), where θᵀx = (L⁻¹b)·(L⁻¹x). */
function upperBound({ factor, b }: Model, context: readonly number[], alpha: number): number {
  const x = solve(factor, context);
  return dot(solve(factor, b), x) + alpha * Math.sqrt(dot(x, x));
}

/** Solves L y = `right` for y by forward substitution. */
function solve(factor: Model['factor'], right: readonly number[]): number[] {
  const solution: number[] = [];
  for (const [i, row] of factor.entries()) {
    solution.push((right[i]! - dot(solution, row)) / row[i]!);
  }
  return solution;
}

function dot(shorter: readonly number[], other: readonly number[]): number {
  return shorter.reduce((sum, one, i) => sum + one * other[i]!, 0);
}

/** Returns the Cholesky factor of L Lᵀ + x xᵀ, computed with Givens rotations. */
function rankOneUpdate(factor: Model['factor'], context: readonly number[]): number[][] {
  const rows = factor.map((row) => [...row]);
  const x = [...context];
  for (const [k, pivot] of rows.entries()) {
    const length = Math.sqrt(pivot[k]! * pivot[k]! + x[k]! * x[k]!);
    const cosine = pivot[k]! / length;
    const sine = x[k]! / length;
    pivot[k] = length;
    for (let i = k + 1; i < rows.length; i++) {
      const entry = rows[i]![k]!;
      rows[i]![k] = cosine * entry + sine * x[i]!;
      x[i] = cosine * x[i]! - sine * entry;
    }
  }
  return rows;
}
