/**
 * Layered layout of a DAG, for drawing it with edges in one direction and few crossings. A node's
 * layer is its depth. Barycentre sweeps order the nodes in each layer, and the order with the
 * fewest crossings is kept. The result is grid positions, not pixels.
 *
 * This is the method of Sugiyama, Tagawa and Toda (Methods for Visual Understanding of Hierarchical
 * System Structures, 1981) without dummy nodes, so crossings of edges that span several layers are
 * not counted.
 */
import type { Dag } from './dag.ts';

export interface Layered {
  readonly layers: number;
  /** The number of nodes in the largest layer. */
  readonly rows: number;
  /** The layer of each node. */
  readonly layer: Int32Array;
  /** The position of each node within its layer, from 0. */
  readonly row: Int32Array;
  /** The number of nodes in each layer. */
  readonly sizes: Int32Array;
  /** The number of edge crossings between adjacent layers. */
  readonly crossings: number;
}

const SWEEPS = 6; // three forward and three backward; more rarely change anything

/**
 * Computes the layout deterministically: nodes start in numeric order, and ties keep their order.
 * O(sweeps x edges x log edges).
 */
export function layered(dag: Dag): Layered {
  const { size, depth } = dag;
  let layers = 0;
  for (let i = 0; i < size; i++) layers = Math.max(layers, depth[i]! + 1);
  const members: number[][] = Array.from({ length: layers }, () => []);
  for (let i = 0; i < size; i++) members[depth[i]!]!.push(i);
  const row = new Int32Array(size);
  const assignRows = (layer: readonly number[]): void =>
    layer.forEach((node, at) => (row[node] = at));
  for (const layer of members) assignRows(layer);

  let best = row.slice();
  let crossings = countCrossings(dag, members, row);
  for (let sweep = 0; sweep < SWEEPS && crossings > 0; sweep++) {
    const forward = sweep % 2 === 0;
    const order = forward ? members : members.toReversed();
    for (const layer of order.slice(1)) {
      const barycentres = new Map(
        layer.map((node) => [node, barycentre(dag, node, forward, members, row)]),
      );
      layer.sort((a, b) => barycentres.get(a)! - barycentres.get(b)! || row[a]! - row[b]!);
      assignRows(layer);
    }
    const sweepCrossings = countCrossings(dag, members, row);
    if (sweepCrossings >= crossings) continue;
    best = row.slice();
    crossings = sweepCrossings;
  }
  const sizes = Int32Array.from(members, (layer) => layer.length);
  return {
    layers,
    rows: sizes.reduce((most, each) => Math.max(most, each), 0),
    layer: depth.slice(),
    row: best,
    sizes,
    crossings,
  };
}

/**
 * The mean position of the node's predecessors (or successors), each measured from the middle of
 * its layer. A node without any keeps its own position.
 */
function barycentre(
  dag: Dag,
  node: number,
  forward: boolean,
  members: readonly number[][],
  row: Int32Array,
): number {
  const start = forward ? dag.predecessorStart : dag.successorStart;
  const neighbour = forward ? dag.predecessor : dag.successor;
  const middle = (i: number): number => row[i]! - (members[dag.depth[i]!]!.length - 1) / 2;
  const from = start[node]!;
  const to = start[node + 1]!;
  if (from === to) return middle(node);
  let sum = 0;
  for (let e = from; e < to; e++) sum += middle(neighbour[e]!);
  return sum / (to - from);
}

/**
 * Counts the edge crossings between adjacent layers, using a Fenwick tree over the rows of the
 * later layer.
 */
function countCrossings(dag: Dag, members: readonly number[][], row: Int32Array): number {
  let total = 0;
  for (let at = 0; at + 1 < members.length; at++) {
    const tree = new Int32Array(members[at + 1]!.length + 1);
    let seen = 0;
    for (const node of members[at]!.toSorted((a, b) => row[a]! - row[b]!)) {
      const ends: number[] = [];
      for (let e = dag.successorStart[node]!; e < dag.successorStart[node + 1]!; e++) {
        const j = dag.successor[e]!;
        if (dag.depth[j] === at + 1) ends.push(row[j]!);
      }
      for (const end of ends) {
        // An edge crosses every earlier edge that ends in a higher-numbered row. The tree counts
        // the earlier edges that do not.
        let notBelow = 0;
        for (let i = end + 1; i > 0; i -= i & -i) notBelow += tree[i]!;
        total += seen - notBelow;
      }
      for (const end of ends) for (let i = end + 1; i < tree.length; i += i & -i) tree[i]! += 1;
      seen += ends.length;
    }
  }
  return total;
}
