/**
 * Draws the dependency graph of a run's tasks as SVG. A task's column is the length of its longest dependency chain, and the
 * critical path is highlighted.
 */
import { buildDependencyDag, layered } from '../../core/structures/index.ts';
import { type Markup, markup, short } from './markup.ts';

/** A task. `needs` has the ids of the tasks that it depends on, and the state `left` means that it was left unfinished. */
export interface GraphNode {
  readonly id: string;
  readonly title: string;
  readonly needs: readonly string[];
  readonly state: 'landed' | 'left' | 'waiting' | 'running';
}

const LABELLED_NODES_MAX = 240; // with more tasks, labels are unreadable, so each is drawn as a small cell
const EDGES_MAX = 4000; // more edges would only blacken the picture
/** Node sizes in pixels. `across` and `down` are the gaps between nodes, and `chars` is the length of the label. */
const BOX = { width: 96, height: 18, across: 58, down: 8, chars: 15 };
const CELL = { width: 9, height: 9, across: 26, down: 3, chars: 0 };

/** Returns null if no task depends on another. `critical` has the ids of the tasks on the critical path. */
export function graph(nodes: readonly GraphNode[], critical: readonly string[]): Markup | null {
  const known = new Set(nodes.map((node) => node.id));
  const built = buildDependencyDag(nodes.map(({ id, needs }) => ({ id, needs: needs.filter((need) => known.has(need)) })));
  if (!built.ok || built.dag.edges === 0) return null;
  const { dag } = built;
  // `layered` arranges the nodes in `layers` columns. Node `i` is in column `layer[i]`, at position `row[i]`. `sizes` has the
  // number of nodes in each column, and `rows` is the largest of those numbers.
  const { layer, row, rows, layers, sizes } = layered(dag);
  const box = nodes.length <= LABELLED_NODES_MAX ? BOX : CELL;
  const width = layers * (box.width + box.across) - box.across + 4;
  const height = rows * (box.height + box.down) - box.down + 4;
  const x = (i: number): number => 2 + layer[i]! * (box.width + box.across);
  const y = (i: number): number => 2 + (row[i]! + (rows - sizes[layer[i]!]!) / 2) * (box.height + box.down);
  const onPath = new Set(critical);
  const criticalEdges = new Set(critical.slice(1).map((id, i) => `${critical[i]}\n${id}`));
  const edges: { path: string; crit: boolean }[] = [];
  // Draw a curve for each edge. The successors of node `i` are a slice of `dag.successor` that starts at `successorStart[i]`.
  for (let i = 0; i < dag.size; i++) {
    for (let e = dag.successorStart[i]!; e < dag.successorStart[i + 1]!; e++) {
      const j = dag.successor[e]!;
      const [x1, y1, x2, y2] = [x(i) + box.width, y(i) + box.height / 2, x(j), y(j) + box.height / 2];
      const bend = (x2 - x1) / 2;
      const path = `M${x1} ${y1}C${x1 + bend} ${y1} ${x2 - bend} ${y2} ${x2} ${y2}`;
      edges.push({ path, crit: criticalEdges.has(`${nodes[i]!.id}\n${nodes[j]!.id}`) });
    }
  }
  // The edges of the critical path are drawn last, on top of the others, and are never left out.
  const drawn = [...edges.slice(0, EDGES_MAX).filter((edge) => !edge.crit), ...edges.filter((edge) => edge.crit)];
  const depth = `${layers} levels, at most ${rows} in parallel`;
  const path = critical.length > 1 ? `; the critical path is ${critical.slice(0, 40).join(', ')}` : '';
  return markup`<svg
    role="img"
    aria-label="${nodes.length} tasks, ${edges.length} dependencies, ${depth}${short(path, 1000)}"
    width="${width}"
    height="${height}"
    viewBox="0 0 ${width} ${height}"
  >
    ${drawn.map(({ path: d, crit }) => markup`<path class="edge${crit && ' crit'}" d="${d}" />`)}${nodes.map(
      (node, i) =>
        markup`<g class="node s-${node.state}${onPath.has(node.id) && ' crit'}"
          ><title>${short(node.id, 80)}: ${short(node.title, 160)}</title
          ><rect
            x="${x(i)}"
            y="${y(i)}"
            width="${box.width}"
            height="${box.height}"
            rx="${box.chars > 0 ? 3 : 1.5}"
          />${box.chars > 0 && markup`<text x="${x(i) + box.width / 2}" y="${y(i) + 12.5}" text-anchor="middle">${short(node.id, box.chars)}</text>`}</g
        >`,
    )}
  </svg>`;
}
