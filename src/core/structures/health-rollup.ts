/**
 * Aggregates health up a tree, such as from agents to clusters to sectors to the whole mesh. Each change of an agent updates the
 * counts and states of its ancestors in one walk to the root. A node with no agents present has no state and does not affect its
 * parent.
 */
import { assert } from '../kernel/index.ts';

/** Ordered from best to worst. `quarantined` is worse than `offline`, because an offline agent does no harm. */
export const HEALTH_STATES = ['active', 'degraded', 'offline', 'quarantined'] as const;
export type Health = (typeof HEALTH_STATES)[number];

/** A node's state is this quantile, in thousandths, of its children's states: 1000 selects the worst child and 500 the median. */
export interface RollupRule {
  readonly permille: number;
}

export interface HealthChange {
  readonly node: number;
  readonly from: Health | null;
  readonly to: Health | null;
}

export interface HealthCounts {
  readonly active: number;
  readonly degraded: number;
  readonly offline: number;
  readonly quarantined: number;
}

const STATES = HEALTH_STATES.length;
const ABSENT = 255;

export class HealthRollup {
  readonly #parent: Int32Array;
  readonly #permille: Int32Array; // each node's quantile, or -1 for a leaf
  readonly #state: Uint8Array;
  readonly #children: Int32Array; // the number of direct children, by node and state
  readonly #leaves: Int32Array; // the number of agents in the subtree, by node and state

  /**
   * The nodes are numbered from 0. `parent[node]` must be greater than `node`, or -1 for the root. Leaves are agents, and all are
   * absent at first. `rules[0]` applies to the parents of leaves, `rules[1]` to the level above them, and so on.
   */
  constructor(parent: ArrayLike<number>, rules: readonly RollupRule[]) {
    const size = parent.length;
    this.#parent = Int32Array.from(parent);
    this.#permille = new Int32Array(size).fill(-1);
    this.#state = new Uint8Array(size).fill(ABSENT);
    this.#children = new Int32Array(size * STATES);
    this.#leaves = new Int32Array(size * STATES);
    const height = new Int32Array(size);
    for (const { permille } of rules) assert(permille >= 0 && permille <= 1000, `a share of ${permille} in a thousand`);
    for (let node = 0; node < size; node++) {
      const parentNode = this.#parent[node]!;
      if (height[node]! > 0) {
        assert(
          height[node]! <= rules.length,
          `node ${node} is ${height[node]} above its agents: there are ${rules.length} rules`,
        );
        this.#permille[node] = rules[height[node]! - 1]!.permille;
      }
      if (parentNode === -1) continue;
      assert(
        parentNode > node && parentNode < size,
        `the parent of ${node} is ${parentNode}: greater than the node and below ${size}`,
      );
      height[parentNode] = Math.max(height[parentNode]!, height[node]! + 1);
    }
  }

  state(node: number): Health | null {
    return healthName(this.#state[node]!);
  }

  /** Counts the agents in the node's subtree by state. For a leaf, that is the agent itself. */
  agents(node: number): HealthCounts {
    return countsAt(this.#leaves, node);
  }

  /** Counts the node's direct children by state, ignoring those without one. */
  children(node: number): HealthCounts {
    return countsAt(this.#children, node);
  }

  /**
   * Sets an agent's health, or removes the agent if `health` is null. Returns the state changes from the agent upwards. O(depth).
   */
  set(agent: number, health: Health | null): readonly HealthChange[] {
    if (this.#permille[agent] !== -1) assert(false, `node ${agent} has children: its state follows from theirs`);
    const to = health === null ? ABSENT : HEALTH_STATES.indexOf(health);
    const from = this.#state[agent]!;
    if (from === to) return [];
    for (let node = agent; node !== -1; node = this.#parent[node]!) moveCount(this.#leaves, node, from, to);
    const changes: HealthChange[] = [];
    let before = from;
    let after = to;
    for (let node = agent; before !== after;) {
      this.#state[node] = after;
      changes.push({ node, from: healthName(before), to: healthName(after) });
      const parentNode = this.#parent[node]!;
      if (parentNode === -1) break;
      moveCount(this.#children, parentNode, before, after);
      before = this.#state[parentNode]!;
      after = this.#computeState(parentNode);
      node = parentNode;
    }
    return changes;
  }

  /** Computes a node's state as the configured quantile of its children's states. */
  #computeState(node: number): number {
    const at = node * STATES;
    let present = 0;
    for (let state = 0; state < STATES; state++) present += this.#children[at + state]!;
    if (present === 0) return ABSENT;
    const rank = Math.max(1, Math.ceil((this.#permille[node]! * present) / 1000));
    let state = 0;
    for (let cumulative = this.#children[at]!; cumulative < rank; cumulative += this.#children[at + state]!) state += 1;
    return state;
  }
}

function moveCount(counts: Int32Array, node: number, from: number, to: number): void {
  if (from !== ABSENT) counts[node * STATES + from]! -= 1;
  if (to !== ABSENT) counts[node * STATES + to]! += 1;
}

function healthName(state: number): Health | null {
  return state === ABSENT ? null : HEALTH_STATES[state]!;
}

function countsAt(counts: Int32Array, node: number): HealthCounts {
  const [active, degraded, offline, quarantined] = counts.subarray(node * STATES, node * STATES + STATES);
  return { active: active!, degraded: degraded!, offline: offline!, quarantined: quarantined! };
}
