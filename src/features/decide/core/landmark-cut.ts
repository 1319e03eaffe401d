/**
 * The landmark-cut heuristic for planning (Helmert and Domshlak, 2009): a lower bound on the cost
 * of reaching a goal. It works on a relaxed problem, in which actions add facts but never remove
 * any.
 *
 * A *landmark* is a set of actions of which every plan must use at least one. The heuristic
 * repeatedly finds a landmark, adds the cost of its cheapest action to the total, and subtracts
 * that cost from all its actions, until the goal is free to reach.
 */
import { Heap } from './heap.ts';

/**
 * An action without its delete effects. Facts are numbered from 0, and appear at most once in a
 * list.
 */
export interface RelaxedAction {
  readonly requires: readonly number[];
  readonly adds: readonly number[];
  readonly cost: number;
}

const UNREACHED = -1;

export class LandmarkCut {
  /** Two artificial facts: one that always holds, and one that the goal adds. */
  readonly #always: number;
  readonly #goal: number;
  readonly #actions: readonly RelaxedAction[];
  /** By fact: the actions that require it, and those that add it. */
  readonly #actionsRequiring: number[][];
  readonly #actionsAdding: number[][];
  /**
   * By action: `#costs` is the part of its cost that no landmark has used yet, and `#supporters` is
   * its most expensive precondition.
   */
  #costs: number[] = [];
  readonly #supporters: Int32Array;

  constructor(facts: number, actions: readonly RelaxedAction[], goal: readonly number[]) {
    this.#always = facts;
    this.#goal = facts + 1;
    this.#actions = [...actions, { requires: goal, adds: [this.#goal], cost: 0 }].map(
      ({ requires, adds, cost }) => ({
        requires: requires.length === 0 ? [this.#always] : requires,
        adds,
        cost,
      }),
    );
    this.#actionsRequiring = Array.from({ length: facts + 2 }, () => []);
    this.#actionsAdding = Array.from({ length: facts + 2 }, () => []);
    this.#supporters = new Int32Array(this.#actions.length);
    for (const [index, { requires, adds }] of this.#actions.entries()) {
      for (const fact of requires) this.#actionsRequiring[fact]!.push(index);
      for (const fact of adds) this.#actionsAdding[fact]!.push(index);
    }
  }

  /**
   * A lower bound on the cost from `state` to the goal, or `Infinity` if the goal is unreachable
   * even without deletes.
   */
  estimate(state: readonly number[]): number {
    const start = [this.#always, ...state];
    const costs = (this.#costs = this.#actions.map(({ cost }) => cost));
    for (let total = 0; ;) {
      const remaining = this.#maxCost(start);
      if (remaining === 0 || remaining === Infinity) return total + remaining;
      const cut = this.#findCut(start, this.#goalZone());
      const least = cut.reduce((low, action) => Math.min(low, costs[action]!), Infinity);
      for (const action of cut) costs[action]! -= least;
      total += least;
    }
  }

  /**
   * Computes the h-max cost of the goal, in which reaching a set of facts costs as much as reaching
   * the most expensive one. Also sets each action's *supporter*, its most expensive precondition.
   */
  #maxCost(start: readonly number[]): number {
    const reached = new Float64Array(this.#actionsRequiring.length).fill(Infinity);
    const missing = this.#actions.map(({ requires }) => requires.length);
    const queue = new Heap<readonly [number, number]>((a, b) => (a[0] - b[0] || a[1] - b[1]) < 0);
    this.#supporters.fill(UNREACHED);
    for (const fact of start) queue.push([(reached[fact] = 0), fact]);
    for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
      const [cost, fact] = next;
      if (cost > reached[fact]!) continue;
      for (const action of this.#actionsRequiring[fact]!) {
        if (--missing[action]! > 0) continue;
        this.#supporters[action] = fact;
        const after = cost + this.#costs[action]!;
        for (const added of this.#actions[action]!.adds) {
          if (after < reached[added]!) queue.push([(reached[added] = after), added]);
        }
      }
    }
    return reached[this.#goal]!;
  }

  /** The goal zone: the facts from which zero-cost actions lead to the goal. */
  #goalZone(): ReadonlySet<number> {
    const zone = new Set([this.#goal]);
    for (const fact of zone) {
      for (const action of this.#actionsAdding[fact]!) {
        if (this.#costs[action] === 0 && this.#supporters[action] !== UNREACHED) {
          zone.add(this.#supporters[action]!);
        }
      }
    }
    return zone;
  }

  /**
   * Finds the next landmark (the *cut*). It explores forwards from the start without entering the
   * goal zone, and collects the actions that would enter it.
   */
  #findCut(start: readonly number[], zone: ReadonlySet<number>): number[] {
    const cut: number[] = [];
    const beforeZone = new Set(start);
    for (const fact of beforeZone) {
      for (const action of this.#actionsRequiring[fact]!) {
        if (this.#supporters[action] !== fact) continue;
        const { adds } = this.#actions[action]!;
        if (adds.some((added) => zone.has(added))) cut.push(action);
        else for (const added of adds) beforeZone.add(added);
      }
    }
    return cut;
  }
}
