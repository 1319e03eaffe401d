/**
 * A* search (Hart, Nilsson and Raphael, 1968). It reopens states, so the heuristic need not be
 * consistent.
 */
import {
  canonicalJson,
  checkArgument,
  checkOptions,
  copyJson,
  is,
  type OptionRule,
} from '../../../core/kernel/index.ts';
import { Heap } from './heap.ts';
import { MAGNITUDE_MAX } from './numbers.ts';

const STATES_DEFAULT = 100_000;
const STATES_MAX = 5_000_000; // about a gigabyte

/** One move from a state. */
export interface Move<S, A> {
  /** What the plan lists for this move. */
  readonly action: A;
  /** The state after it. */
  readonly state: S;
  /** At least 0. Default: 1. */
  readonly cost?: number;
}

/** The argument of `aStar`. */
export interface SearchProblem<S, A> {
  /** The first state. */
  readonly start: S;
  /** Whether the search may end in this state. */
  readonly isGoal: (state: S) => boolean;
  /** The moves from a state, which it must not change. */
  readonly next: (state: S) => Iterable<Move<S, A>>;
  /**
   * A lower bound on the remaining cost, or `Infinity` for a dead end. If it overestimates, the
   * plan may not be the cheapest. Default: 0.
   */
  readonly heuristic?: (state: S) => number;
  /**
   * Identifies a state: equal states must have the same key. Default: the state's canonical JSON.
   */
  readonly key?: (state: S) => string | number;
  /**
   * The search ends once it has generated more states than this, up to 5,000,000. Default: 100,000.
   */
  readonly maxStates?: number;
}

/**
 * A cheapest plan, or why there is none: `unreachable` is proven, and `limit` means that the search
 * reached `maxStates`.
 */
export type PlanResult<A = string> =
  | {
      readonly found: true;
      readonly actions: readonly A[];
      readonly cost: number;
      readonly expanded: number;
    }
  | { readonly found: false; readonly reason: 'unreachable' | 'limit'; readonly expanded: number };

/**
 * A reached state. `cost` is the cost so far, `estimate` the heuristic's value, and `order` counts
 * nodes in order of creation.
 */
interface Node<S, A> {
  readonly state: S;
  readonly key: string | number;
  readonly cost: number;
  readonly estimate: number;
  readonly order: number;
  readonly from: { readonly node: Node<S, A>; readonly action: A } | null;
}

/**
 * Finds the cheapest sequence of moves to a goal. The same problem always gives the same plan. It
 * runs synchronously.
 *
 * @throws InvalidOptionError for an invalid option, cost or estimate. InvalidDataError for a state
 *   that is not JSON and has no `key`.
 * @example
 * const result = aStar({ start: 1, isGoal: (n) => n === 10, next: (n) => [{ action: 'add', state: n + 1 }, { action: 'double', state: n * 2 }] });
 */
export function aStar<S, A>(problem: SearchProblem<S, A>): PlanResult<A> {
  checkOptions<SearchProblem<S, A>>('aStar', problem, {
    start: is.required(is.anything),
    isGoal: is.required(is.function),
    next: is.required(is.function),
    heuristic: is.function,
    key: is.function,
    maxStates: aStateLimit,
  });
  const {
    start,
    isGoal,
    next,
    heuristic = (): number => 0,
    key: stateKey = jsonKey,
    maxStates = STATES_DEFAULT,
  } = problem;
  const open = new Heap<Node<S, A>>(isBefore);
  const best = new Map<string | number, Node<S, A>>();
  let order = 0;
  let expanded = 0;
  const reach = (state: S, cost: number, from: Node<S, A>['from']): void => {
    const key = stateKey(state);
    checkArgument('aStar', 'key(state)', key, aKey);
    const known = best.get(key);
    if (known !== undefined && known.cost <= cost) return;
    const estimate = known?.estimate ?? heuristic(state);
    checkArgument('aStar', 'heuristic(state)', estimate, anEstimate);
    const node = { state, key, cost, estimate, order: order++, from };
    best.set(key, node);
    if (estimate < Infinity) open.push(node);
  };
  reach(start, 0, null);
  for (let node = open.pop(); node !== undefined; node = open.pop()) {
    // Skip a node whose state has since been reached more cheaply.
    if (best.get(node.key) !== node) continue;
    const isDone = isGoal(node.state);
    checkArgument('aStar', 'isGoal(state)', isDone, is.boolean);
    if (isDone) return { found: true, actions: actionsTo(node), cost: node.cost, expanded };
    expanded += 1;
    const moves = next(node.state);
    checkArgument('aStar', 'next(state)', moves, anIterable);
    for (const move of moves) {
      checkArgument('aStar', 'move', move, aMove);
      reach(move.state, node.cost + (move.cost ?? 1), { node, action: move.action });
      if (best.size > maxStates) return { found: false, reason: 'limit', expanded };
    }
  }
  return { found: false, reason: 'unreachable', expanded };
}

/** The validation rule for `maxStates`. The other constants named `a…` are validation rules too. */
export const aStateLimit: OptionRule = is.integer(1, STATES_MAX);
export const aCost: OptionRule = is.number(0, MAGNITUDE_MAX);
const aKey = is.rule(
  'a string or a finite number',
  (key) => typeof key === 'string' || Number.isFinite(key),
);
const anEstimate = is.rule(
  'a number of at least 0',
  (value) => typeof value === 'number' && value >= 0,
);
const anIterable = is.rule(
  'a list of moves',
  (value) => typeof value === 'object' && value !== null && Symbol.iterator in value,
);
const aMove = is.shape<Move<unknown, unknown>>({
  action: is.required(is.anything),
  state: is.required(is.anything),
  cost: aCost,
});

/**
 * Orders nodes by cost plus estimate. On a tie, the node nearer to the goal goes first, and then
 * the newer one.
 */
function isBefore<S, A>(a: Node<S, A>, b: Node<S, A>): boolean {
  return (
    (a.cost + a.estimate - (b.cost + b.estimate) || a.estimate - b.estimate || b.order - a.order) <
    0
  );
}

function jsonKey(state: unknown): string {
  return canonicalJson(copyJson(state, 'aStar: without "key", a state must be JSON, but this one'));
}

function actionsTo<S, A>(goal: Node<S, A>): A[] {
  const actions: A[] = [];
  for (let { from } = goal; from !== null; from = from.node.from) actions.push(from.action);
  return actions.toReversed();
}
