/** An optimal planner for STRIPS problems with costs and negative preconditions. */
import { checkOptions, is } from '../../../core/kernel/index.ts';
import { aCost, aStar, aStateLimit, type Move, type PlanResult } from './a-star.ts';
import { LandmarkCut } from './landmark-cut.ts';

/** An action of a planning problem. Facts are strings of your choice. */
export interface PlanAction {
  /** What the plan lists for this action. */
  readonly name: string;
  /** The facts that must hold before it. */
  readonly requires?: readonly string[];
  /** The facts that must not hold before it. */
  readonly forbids?: readonly string[];
  /** The facts that hold after it, even if it also removes them. */
  readonly adds?: readonly string[];
  /** The facts that no longer hold after it. */
  readonly removes?: readonly string[];
  /** At least 0. Default: 1. */
  readonly cost?: number;
}

/** The argument of `plan`. */
export interface PlanProblem {
  /** The facts that hold at first. No others do. */
  readonly start: readonly string[];
  /** The facts that must hold at the end. */
  readonly goal: readonly string[];
  /** The available actions. */
  readonly actions: readonly PlanAction[];
  /**
   * `landmark-cut` (default) visits fewer states, and `none` spends less time on each. Both find a
   * cheapest plan.
   */
  readonly heuristic?: 'landmark-cut' | 'none';
  /**
   * The search ends once it has generated more states than this, up to 5,000,000. Default: 100,000.
   */
  readonly maxStates?: number;
}

/**
 * Finds the cheapest sequence of actions that makes the goal hold. The same problem always gives
 * the same plan. It runs synchronously.
 *
 * @throws InvalidOptionError if the problem is malformed.
 * @example
 * plan({ start: ['bonds'], goal: ['stocks'], actions: [
 *   { name: 'sell', requires: ['bonds'], removes: ['bonds'], adds: ['cash'] },
 *   { name: 'buy', requires: ['cash'], removes: ['cash'], adds: ['stocks'], cost: 2 },
 * ] }); // { found: true, actions: ['sell', 'buy'], cost: 3, expanded: 2 }
 */
export function plan(problem: PlanProblem): PlanResult {
  checkOptions<PlanProblem>('plan', problem, {
    start: is.required(someFacts),
    goal: is.required(someFacts),
    actions: is.required(is.listOf(anAction)),
    heuristic: is.oneOf('landmark-cut', 'none'),
    maxStates: aStateLimit,
  });
  // Keep only the facts that the goal or a precondition tests. Others would only multiply the
  // states.
  const tested = [
    ...problem.goal,
    ...problem.actions.flatMap(({ requires = [], forbids = [] }) => [...requires, ...forbids]),
  ];
  const numbers = new Map([...new Set(tested)].map((fact, index) => [fact, index]));
  const numbered = (facts: readonly string[] = []): number[] =>
    sorted(facts.flatMap((fact) => numbers.get(fact) ?? []));
  const goal = numbered(problem.goal);
  const actions = problem.actions.map(({ name, requires, forbids, adds, removes, cost = 1 }) => ({
    name,
    requires: numbered(requires),
    forbids: numbered(forbids),
    adds: numbered(adds),
    removes: new Set(numbered(removes)),
    cost,
  }));
  const landmarks =
    problem.heuristic === 'none' ? null : new LandmarkCut(numbers.size, actions, goal);
  return aStar<readonly number[], string>({
    start: numbered(problem.start),
    isGoal: (state) => goal.every((fact) => state.includes(fact)),
    *next(state): Iterable<Move<readonly number[], string>> {
      const facts = new Set(state);
      const holds = (fact: number): boolean => facts.has(fact);
      for (const { name, requires, forbids, adds, removes, cost } of actions) {
        if (requires.every(holds) && !forbids.some(holds)) {
          yield {
            action: name,
            state: sorted([...state.filter((fact) => !removes.has(fact)), ...adds]),
            cost,
          };
        }
      }
    },
    heuristic: (state) => landmarks?.estimate(state) ?? 0,
    key: (state) => state.join(),
    ...(problem.maxStates === undefined ? {} : { maxStates: problem.maxStates }),
  });
}

const someFacts = is.listOf(is.text);
const anAction = is.shape<PlanAction>({
  name: is.required(is.text),
  requires: someFacts,
  forbids: someFacts,
  adds: someFacts,
  removes: someFacts,
  cost: aCost,
});

function sorted(facts: readonly number[]): number[] {
  return [...new Set(facts)].toSorted((a, b) => a - b);
}
