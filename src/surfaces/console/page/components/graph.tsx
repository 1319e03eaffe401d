/** A directed graph in columns, from left to right. Edges that close a cycle are dashed. */
import { useMemo } from 'preact/hooks';
import { buildDag } from '../../../../core/structures/dag.ts';
import { layered } from '../../../../core/structures/layered.ts';
import { type Content, type Tone, type View, whole } from '../figures.ts';
import './graph.css';

/** With more nodes than this, labels cannot be read, and a node is a small cell. */
const NAMED_MAX = 240;
const EDGES_MAX = 4000;
const MARGIN = 16;

export interface GraphNode {
  readonly id: string;
  readonly label: string;
  /** Small lines below the label. */
  readonly lines?: readonly Content[];
  readonly tone?: Tone;
  readonly href?: string;
}

export interface GraphEdge {
  readonly from: string;
  readonly to: string;
  readonly label?: string;
  /** Such as the critical path. */
  readonly strong?: boolean;
}

export interface GraphProps {
  readonly label: string;
  readonly nodes: readonly GraphNode[];
  readonly edges: readonly GraphEdge[];
  /** The id of the selected node. */
  readonly current?: string;
  /** Of a node, in pixels. */
  readonly width?: number;
}

export function Graph({ label, nodes, edges: given, current, width: namedWidth = 168 }: GraphProps): View {
  const known = new Set(nodes.map(({ id }) => id));
  const edges = given.filter(({ from, to }) => known.has(from) && known.has(to));
  const { places, columns, rows } = useMemo(() => layOut(edges), [JSON.stringify(edges.map(({ from, to }) => [from, to]))]);
  const isNamed = nodes.length <= NAMED_MAX;
  const lines = nodes.reduce((most, node) => Math.max(most, node.lines?.length ?? 0), 0);
  const [width, height] = isNamed ? [namedWidth, 34 + 17 * lines] : [14, 14];
  const [across, down] = isNamed ? [edges.some((edge) => edge.label !== undefined) ? 104 : 48, 16] : [26, 4];
  const cornerOf = (id: string): [number, number] => {
    const [column, row] = places.get(id)!;
    return [MARGIN + column * (width + across), MARGIN + row * (height + down)];
  };
  const size = { width: columns * (width + across) - across + 2 * MARGIN, height: rows * (height + down) - down + 2 * MARGIN };
  const line = (edge: GraphEdge): View => {
    const [[fromX, fromY], [x2, toY]] = [cornerOf(edge.from), cornerOf(edge.to)];
    const [x1, y1, y2] = [fromX + width, fromY + height / 2, toY + height / 2];
    const isBack = x2 < x1;
    const [middle, low] = [(x1 + x2) / 2, edge.from === edge.to ? fromY + height + 8 : size.height - 7];
    const d = isBack
      ? `M${x1} ${y1}h10V${low}H${x2 - 14}V${y2}H${x2}`
      : `M${x1} ${y1}C${middle} ${y1} ${middle} ${y2} ${x2} ${y2}`;
    return (
      <>
        <path
          class={edge.strong === true ? 'strong' : ''}
          stroke-dasharray={isBack ? '4 3' : undefined}
          d={isNamed ? `${d}m-5-4l5 4-5 4` : d}
        />
        {isNamed && edge.label !== undefined && (
          <text x={middle} y={isBack ? low + 4 : (y1 + y2) / 2 - 5} text-anchor="middle">
            {edge.label}
          </text>
        )}
      </>
    );
  };
  const box = (node: GraphNode): View => {
    const [left, top] = places.has(node.id) ? cornerOf(node.id) : [];
    const Tag = node.href === undefined ? 'div' : 'a';
    return (
      <Tag
        key={node.id}
        class={`node tone-${node.tone ?? 'idle'}`}
        href={node.href}
        title={node.label}
        aria-current={node.id === current}
        style={{ left, top, width, height }}
      >
        {isNamed && <b>{node.label}</b>}
        {isNamed && node.lines?.map((text) => <span>{text}</span>)}
      </Tag>
    );
  };
  const drawn = edges.filter((edge, i) => i < EDGES_MAX || edge.strong === true);
  return (
    <div class={`graph ${isNamed ? '' : 'dense'}`} role="group" aria-label={label} tabindex={0}>
      {edges.length > 0 && (
        <div class="graph-linked" style={size}>
          <svg {...size} aria-hidden="true">
            {drawn.map(line)}
          </svg>
          {nodes.filter(({ id }) => places.has(id)).map(box)}
        </div>
      )}
      <div class="graph-loose">{nodes.filter(({ id }) => !places.has(id)).map(box)}</div>
      {drawn.length < edges.length && (
        <p class="dim">
          {whole(drawn.length)} of {whole(edges.length)} edges are drawn.
        </p>
      )}
    </div>
  );
}

/** The column and row of each node that has an edge. */
function layOut(edges: readonly GraphEdge[]): { places: Map<string, [number, number]>; columns: number; rows: number } {
  const ids = [...new Set(edges.flatMap(({ from, to }) => [from, to]))];
  const index = new Map(ids.map((id, i) => [id, i]));
  let pairs = edges.map(({ from, to }) => [index.get(from)!, index.get(to)!] as const).filter(([from, to]) => from !== to);
  for (;;) {
    const built = buildDag(
      ids.length,
      pairs.map(([from]) => from),
      pairs.map(([, to]) => to),
    );
    if (built.ok) {
      const { layer, row, rows, layers, sizes } = layered(built.dag);
      return {
        places: new Map(ids.map((id, i) => [id, [layer[i]!, row[i]! + (rows - sizes[layer[i]!]!) / 2]])),
        columns: layers,
        rows,
      };
    }
    // In each cycle, leave out the edge that returns to its earliest node.
    const closing = built.cycles.map((cycle) => {
      const at = cycle.indexOf(Math.min(...cycle), 1);
      return `${cycle[at - 1]} ${cycle[at]}`;
    });
    pairs = pairs.filter(([from, to]) => !closing.includes(`${from} ${to}`));
  }
}
