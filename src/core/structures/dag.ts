/**
 * Directed acyclic graphs over the integers 0..size-1, stored as compressed sparse rows with no
 * allocation per edge. The module maps string ids to numbers, computes the topological order, and
 * reports duplicate ids, unknown ids and cycles. It is deterministic: the same input gives the same
 * order, and ties go to the smaller number.
 */

import { assert } from '../kernel/index.ts';

/**
 * The successors of node `i` are at the positions `successorStart[i]` to
 * `successorStart[i + 1] - 1` of `successor`. Predecessors are stored likewise.
 */
export interface Dag {
  readonly size: number;
  readonly edges: number;
  readonly successorStart: Int32Array;
  readonly successor: Int32Array;
  /** Weight of the edge at the same position in `successor`. */
  readonly successorWeight: Float64Array;
  readonly predecessorStart: Int32Array;
  readonly predecessor: Int32Array;
  readonly predecessorWeight: Float64Array;
  /** A topological order: every node comes after its predecessors. */
  readonly order: Int32Array;
  /**
   * The number of edges on the longest path from a root to each node. A node depends only on nodes
   * of smaller depth.
   */
  readonly depth: Int32Array;
}

export type DagResult =
  | { readonly ok: true; readonly dag: Dag }
  /** Each cycle lists its nodes in edge order and repeats the first at the end, as in [0, 2, 0]. */
  | { readonly ok: false; readonly cycles: readonly (readonly number[])[] };

/** The most cycles to report. Any others are found once these are fixed. */
const CYCLES_MAX = 10;

/**
 * Builds the graph whose edge k runs from `from[k]` to `to[k]`, both in 0..size-1. Weights default
 * to 0. O(nodes + edges).
 */
export function buildDag(
  size: number,
  from: ArrayLike<number>,
  to: ArrayLike<number>,
  weight?: ArrayLike<number>,
): DagResult {
  const edges = from.length;
  const successorStart = new Int32Array(size + 1);
  const predecessorStart = new Int32Array(size + 1);
  for (let k = 0; k < edges; k++) {
    const a = from[k] as number;
    const b = to[k] as number;
    if (!(a >= 0 && a < size && b >= 0 && b < size)) {
      assert(false, `edge ${k} (${a} -> ${b}) leaves 0..${size - 1}`);
    }
    successorStart[a + 1]! += 1;
    predecessorStart[b + 1]! += 1;
  }
  for (let i = 0; i < size; i++) {
    successorStart[i + 1]! += successorStart[i]!;
    predecessorStart[i + 1]! += predecessorStart[i]!;
  }
  const successor = new Int32Array(edges);
  const successorWeight = new Float64Array(edges);
  const predecessor = new Int32Array(edges);
  const predecessorWeight = new Float64Array(edges);
  const nextOut = successorStart.slice(0, size);
  const nextIn = predecessorStart.slice(0, size);
  for (let k = 0; k < edges; k++) {
    const a = from[k] as number;
    const b = to[k] as number;
    const w = weight === undefined ? 0 : (weight[k] as number);
    const out = nextOut[a]!++;
    successor[out] = b;
    successorWeight[out] = w;
    const back = nextIn[b]!++;
    predecessor[back] = a;
    predecessorWeight[back] = w;
  }

  // Kahn's algorithm. `order` doubles as its queue.
  const order = new Int32Array(size);
  const depth = new Int32Array(size);
  const waiting = new Int32Array(size);
  let orderedCount = 0;
  for (let i = 0; i < size; i++) {
    waiting[i] = predecessorStart[i + 1]! - predecessorStart[i]!;
    if (waiting[i] === 0) order[orderedCount++] = i;
  }
  for (let at = 0; at < orderedCount; at++) {
    const i = order[at]!;
    const childDepth = depth[i]! + 1;
    for (let e = successorStart[i]!; e < successorStart[i + 1]!; e++) {
      const j = successor[e]!;
      if (depth[j]! < childDepth) depth[j] = childDepth;
      if (--waiting[j]! === 0) order[orderedCount++] = j;
    }
  }
  if (orderedCount < size) {
    return { ok: false, cycles: findCycles(size, waiting, predecessorStart, predecessor) };
  }
  return {
    ok: true,
    dag: {
      size,
      edges,
      successorStart,
      successor,
      successorWeight,
      predecessorStart,
      predecessor,
      predecessorWeight,
      order,
      depth,
    },
  };
}

/**
 * Finds cycles after Kahn's algorithm has stalled. A node that it could not order still has
 * `waiting[node] > 0`, so one of its predecessors is unordered too. Walking backwards through such
 * predecessors must therefore reach a cycle.
 */
function findCycles(
  size: number,
  waiting: Int32Array,
  start: Int32Array,
  predecessor: Int32Array,
): number[][] {
  const cycles: number[][] = [];
  const visitedBy = new Int32Array(size); // the number of the walk that visited each node, or 0
  for (let first = 0, walk = 1; first < size && cycles.length < CYCLES_MAX; first++, walk++) {
    const path: number[] = [];
    let i = first;
    while (waiting[i]! > 0 && visitedBy[i] === 0) {
      visitedBy[i] = walk;
      path.push(i);
      let e = start[i]!;
      while (waiting[predecessor[e]!] === 0) e++;
      i = predecessor[e]!;
    }
    // No new cycle: the node is ordered, or an earlier walk got here first.
    if (path.length === 0 || visitedBy[i] !== walk) continue;
    const cycle = path.slice(path.indexOf(i)).toReversed(); // the walk went against the edges
    const smallest = cycle.indexOf(cycle.reduce((a, b) => Math.min(a, b)));
    const rotated = [...cycle.slice(smallest), ...cycle.slice(0, smallest)];
    cycles.push([...rotated, rotated[0]!]);
  }
  return cycles;
}

/** A node with a string id and the ids of its dependencies. */
export interface Node {
  readonly id: string;
  readonly needs: readonly string[];
}

/**
 * `at` is the index of the node with the problem. For a duplicate, `first` is the index of the
 * earlier node with that id.
 */
export type NameProblem =
  | { readonly kind: 'duplicate'; readonly at: number; readonly id: string; readonly first: number }
  | { readonly kind: 'unknown'; readonly at: number; readonly id: string; readonly need: string }
  /**
   * The path `a -> b -> a` means that a needs b and b needs a. `at` is the index of its first node.
   */
  | {
      readonly kind: 'cycle';
      readonly at: number;
      readonly path: readonly string[];
      readonly positions: readonly number[];
    };

export type NamedDag =
  | { readonly ok: true; readonly dag: Dag }
  | { readonly ok: false; readonly problems: readonly NameProblem[] };

/**
 * Builds a dependency graph with an edge from each dependency to its dependent. Node i is
 * `nodes[i]`, all weights are 0, and duplicate dependencies count once. Cycles are reported only if
 * there are no duplicate or unknown ids.
 */
export function buildDependencyDag(nodes: readonly Node[]): NamedDag {
  const problems: NameProblem[] = [];
  const at = new Map<string, number>();
  nodes.forEach((node, i) => {
    const first = at.get(node.id);
    if (first === undefined) at.set(node.id, i);
    else problems.push({ kind: 'duplicate', at: i, id: node.id, first });
  });
  const from: number[] = [];
  const to: number[] = [];
  nodes.forEach((node, i) => {
    for (const need of new Set(node.needs)) {
      const j = at.get(need);
      if (j === undefined) {
        problems.push({ kind: 'unknown', at: i, id: node.id, need });
      } else {
        from.push(j);
        to.push(i);
      }
    }
  });
  if (problems.length > 0) return { ok: false, problems };
  const built = buildDag(nodes.length, from, to);
  if (built.ok) return built;
  for (const cycle of built.cycles) {
    // Edges point to dependents, but the report follows the dependencies.
    const positions = cycle.toReversed();
    problems.push({
      kind: 'cycle',
      at: positions[0]!,
      path: positions.map((i) => nodes[i]!.id),
      positions,
    });
  }
  return { ok: false, problems };
}
