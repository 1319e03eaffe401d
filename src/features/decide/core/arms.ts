/**
 * Code shared by the multi-armed bandits (`thompson.ts`, `lin-ucb.ts`). An *arm* is one of the
 * named choices, and a bandit's state has one entry for each arm.
 */
import { getField, is, type OptionRule } from '../../../core/kernel/index.ts';
import { distinctNames } from './numbers.ts';

const ARMS_MAX = 10_000;

/** The decision of a bandit. */
export interface Choice<A extends string = string> {
  /** The arm with the highest score. */
  readonly arm: A;
  /** The score of each arm, for logs and explanations. */
  readonly scores: Readonly<Record<A, number>>;
}

export const someArms: OptionRule = is.required(distinctNames(ARMS_MAX));

/**
 * A validation rule for a bandit's state. Entries of unknown arms are ignored and kept, so arms can
 * change between deployments.
 */
export function banditStateRule(arms: readonly string[], entry: OptionRule): OptionRule {
  return (state, name) => {
    let problem = is.object(state, name);
    for (const arm of arms) problem ??= is.optional(entry)(getField(state, arm), `${name}.${arm}`);
    return problem;
  };
}

export function armEntry<T>(state: Readonly<Record<string, T>>, arm: string, initial: T): T {
  return (getField(state, arm) as T | undefined) ?? initial;
}

/**
 * Chooses the arm with the highest score. To break a tie, `pick` receives the number of tied arms
 * and returns an index.
 */
export function chooseBestArm<A extends string>(
  arms: readonly A[],
  scores: readonly number[],
  pick: (ties: number) => number,
): Choice<A> {
  const best = scores.reduce((a, b) => Math.max(a, b));
  const ties = arms.filter((_, i) => scores[i] === best);
  return {
    arm: ties[pick(ties.length)]!,
    scores: Object.fromEntries(arms.map((arm, i) => [arm, scores[i]])) as Record<A, number>,
  };
}
