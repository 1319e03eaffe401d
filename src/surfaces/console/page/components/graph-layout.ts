/**
 * Places the nodes of a graph in columns and routes its edges. An edge changes height only between
 * columns, so it crosses no node. Small graphs are laid out by the library Dagre, and large ones in
 * a plain grid.
 */
import { Graph, layout } from '@dagrejs/dagre';
import { buildDag } from '../../../../core/structures/dag.ts';
import { layered } from '../../../../core/structures/layered.ts';

/**
 * Dagre's time grows with the total number of columns that the edges span. Above this total, the
 * grid is used, to keep the page responsive.
 */
const DAGRE_SPANS_MAX = 600;
const MARGIN = 16;
const LABEL_CHAR_PX = 6.5;
/** The space above a node for an edge to itself. */
const LOOP_PX = 14;

export type Point = Readonly<Record<'x' | 'y', number>>;
type Size = Readonly<Record<'width' | 'height', number>>;

interface Link {
  readonly from: string;
  readonly to: string;
  readonly label?: string;
}

export interface Route {
  readonly points: readonly Point[];
  readonly label?: Point;
  /** Whether the edge leads backwards, closing a cycle. */
  readonly isBack: boolean;
}

export interface GraphLayout extends Size {
  /** The centre of each node that has an edge. */
  readonly centres: ReadonlyMap<string, Point>;
  /** One route for each edge, in the same order. */
  readonly routes: readonly Route[];
}

/**
 * Lays out the nodes that have edges. `node` is the size of every node. `isDense` selects a grid
 * with small gaps, for very many nodes.
 */
export function layOut(edges: readonly Link[], node: Size, isDense: boolean): GraphLayout {
  const cells = assignGridCells(edges);
  const spans = edges.reduce(
    (sum, { from, to }) => sum + Math.abs(cells.get(to)!.x - cells.get(from)!.x),
    0,
  );
  return isDense || spans === 0 || spans > DAGRE_SPANS_MAX
    ? layOutInGrid(edges, cells, node, isDense)
    : layOutWithDagre(edges, node);
}

function layOutWithDagre(edges: readonly Link[], node: Size): GraphLayout {
  const graph = new Graph({ multigraph: true });
  graph.setGraph({
    rankdir: 'LR',
    nodesep: 14,
    edgesep: 8,
    ranksep: 64,
    marginx: MARGIN,
    marginy: MARGIN,
  });
  const ids = [...new Set(edges.flatMap(({ from, to }) => [from, to]))];
  // Dagre keeps nodes in plain objects, where an id such as `constructor` would collide, so use
  // generated names.
  const dagreName = (id: string): string => `n${ids.indexOf(id)}`;
  const labelWidth = ({ label = '' }: Link): number => label.length * LABEL_CHAR_PX;
  const looped = new Set(edges.flatMap(({ from, to }) => (from === to ? [from] : [])));
  for (const id of ids) {
    graph.setNode(dagreName(id), {
      ...node,
      height: node.height + (looped.has(id) ? 2 * LOOP_PX : 0),
    });
  }
  for (const [i, edge] of edges.entries()) {
    if (edge.from !== edge.to) {
      graph.setEdge(
        dagreName(edge.from),
        dagreName(edge.to),
        { width: labelWidth(edge), height: 12, labelpos: 'c' },
        `e${i}`,
      );
    }
  }
  layout(graph);
  const centres = new Map(ids.map((id) => [id, graph.node(dagreName(id)) as Point]));
  // The width of each column of nodes or labels, by the x coordinate of its centre.
  const columns = new Map(Array.from(centres.values(), ({ x }) => [x, node.width]));
  for (const { x, width } of graph.edges().map((one) => graph.edge(one) as Point & Size)) {
    columns.set(x, Math.max(width, columns.get(x) ?? 0));
  }
  const routes = edges.map((edge, i): Route => {
    const from = centres.get(edge.from)!;
    const to = centres.get(edge.to)!;
    if (from === to) return selfLoop(from, node);
    const { points, ...label } = graph.edge(
      dagreName(edge.from),
      dagreName(edge.to),
      `e${i}`,
    ) as Point & { points: Point[] };
    const direction = Math.sign(to.x - from.x);
    // Replace each of Dagre's bend points by two, at the sides of its column, so that the edge
    // crosses that column horizontally.
    const between = points.slice(1, -1).flatMap(({ x, y }) => {
      const reach = direction * (columns.get(x) ?? 0);
      return reach === 0
        ? []
        : [
            { x: x - reach / 2, y },
            { x: x + reach / 2, y },
          ];
    });
    return { ...connect(from, between, to, node), label };
  });
  const { width, height } = graph.graph() as Size;
  // Dagre's size leaves out the edges that pass above or below all nodes.
  const heights = routes.flatMap(({ points }) => points.map(({ y }) => y));
  const shift = Math.max(0, MARGIN - Math.min(...heights));
  const shiftDown = ({ x, y }: Point): Point => ({ x, y: y + shift });
  return {
    width,
    height: Math.max(height, Math.max(...heights) + MARGIN) + shift,
    centres: new Map(Array.from(centres, ([id, centre]) => [id, shiftDown(centre)])),
    routes: routes.map(({ points, label, isBack }) => ({
      points: points.map(shiftDown),
      label: shiftDown(label!),
      isBack,
    })),
  };
}

/** The plain grid layout. An edge that spans several columns runs in the gap between two rows. */
function layOutInGrid(
  edges: readonly Link[],
  cells: ReadonlyMap<string, Point>,
  node: Size,
  isDense: boolean,
): GraphLayout {
  const gap = isDense ? { x: 26, y: 4 } : { x: 56, y: 16 };
  const cellCentre = ({ x, y }: Point): Point => ({
    x: MARGIN + node.width / 2 + x * (node.width + gap.x),
    y: MARGIN + node.height / 2 + y * (node.height + gap.y),
  });
  const centres = new Map(Array.from(cells, ([id, cell]) => [id, cellCentre(cell)]));
  const routes = edges.map((edge): Route => {
    const from = centres.get(edge.from)!;
    const to = centres.get(edge.to)!;
    if (from === to) return selfLoop(from, node);
    const reach = Math.sign(to.x - from.x) * (node.width / 2 + gap.x);
    const y = to.y + (node.height + gap.y) / 2;
    // Both nodes are in the same column, so the edge leaves and returns on their right side.
    if (reach === 0) {
      return {
        isBack: true,
        points: [
          { ...from, x: from.x + node.width / 2 },
          ...[from, to].map((one) => ({ ...one, x: one.x + (node.width + gap.x) / 2 })),
          { ...to, x: to.x + node.width / 2 },
        ],
      };
    }
    const isLong = Math.abs(to.x - from.x) > node.width + gap.x;
    return connect(
      from,
      isLong
        ? [
            { x: from.x + reach, y },
            { x: to.x - reach, y },
          ]
        : [],
      to,
      node,
    );
  });
  const last = (axis: 'x' | 'y'): number =>
    [...centres.values()].reduce((most, centre) => Math.max(most, centre[axis]), 0);
  return {
    centres,
    routes,
    width: last('x') + node.width / 2 + MARGIN,
    height: last('y') + node.height / 2 + MARGIN,
  };
}

/**
 * Routes an edge between two nodes. A backward edge attaches lower down, so that its arrow is not
 * confused with that of a forward edge.
 */
function connect(
  from: Point,
  between: readonly Point[],
  to: Point,
  { width, height }: Size,
): Route {
  const isBack = to.x < from.x;
  const [side, down] = isBack ? [-width / 2, height / 4] : [width / 2, 0];
  return {
    isBack,
    points: [
      { x: from.x + side, y: from.y + down },
      ...between,
      { x: to.x - side, y: to.y + down },
    ],
  };
}

/** Routes an edge from a node to itself, over the top of the node. */
function selfLoop({ x, y }: Point, { width, height }: Size): Route {
  const right = x + width / 2;
  const left = x - width / 2;
  const top = y - height / 2;
  const high = top - LOOP_PX / 2;
  const low = top + 6;
  const corners = [
    [right, low],
    [right + 8, low],
    [right + 8, high],
    [left - 10, high],
    [left - 10, low],
    [left, low],
  ] as const;
  return {
    isBack: true,
    label: { x, y: high },
    points: corners.map((corner) => ({ x: corner[0], y: corner[1] })),
  };
}

/**
 * The column (`x`) and row (`y`) of each node that has an edge. Layering needs an acyclic graph, so
 * edges are removed until no cycle is left.
 */
function assignGridCells(edges: readonly Link[]): Map<string, Point> {
  const ids = [...new Set(edges.flatMap(({ from, to }) => [from, to]))];
  const index = new Map(ids.map((id, i) => [id, i]));
  let pairs = edges
    .map(({ from, to }) => [index.get(from)!, index.get(to)!] as const)
    .filter(([from, to]) => from !== to);
  for (;;) {
    const built = buildDag(
      ids.length,
      pairs.map(([from]) => from),
      pairs.map(([, to]) => to),
    );
    if (built.ok) {
      const { layer, row } = layered(built.dag);
      return new Map(ids.map((id, i) => [id, { x: layer[i]!, y: row[i]! }]));
    }
    // In each cycle, leave out the edge that returns to its earliest node.
    const closing = built.cycles.map((cycle) => {
      const at = cycle.indexOf(Math.min(...cycle), 1);
      return `${cycle[at - 1]} ${cycle[at]}`;
    });
    pairs = pairs.filter(([from, to]) => !closing.includes(`${from} ${to}`));
  }
}
