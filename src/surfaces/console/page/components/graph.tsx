/** A directed graph in columns, from left to right. Edges that close a cycle are dashed. */
import { useMemo } from 'preact/hooks';
import { type Content, type Tone, type View, formatInteger } from '../format.ts';
import { layOut, type Point } from './graph-layout.ts';
import './graph.css';

/**
 * With more nodes than this, labels would be unreadable, so each node is drawn as a small square
 * without text.
 */
const NAMED_MAX = 240;
const EDGES_MAX = 4000;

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
  /** Highlights the edge, as for a critical path. */
  readonly strong?: boolean;
}

export interface GraphProps {
  readonly label: string;
  readonly nodes: readonly GraphNode[];
  readonly edges: readonly GraphEdge[];
  /** The id of the selected node. */
  readonly current?: string;
  /** The width of a node, in pixels. */
  readonly width?: number;
}

export function Graph({
  label,
  nodes,
  edges: given,
  current,
  width: namedWidth = 168,
}: GraphProps): View {
  const known = new Set(nodes.map(({ id }) => id));
  const edges = given.filter(({ from, to }) => known.has(from) && known.has(to));
  const showsLabels = nodes.length <= NAMED_MAX;
  const lines = nodes.reduce((most, node) => Math.max(most, node.lines?.length ?? 0), 0);
  const [width, height] = showsLabels ? [namedWidth, 34 + 17 * lines] : [14, 14];
  // The layout is computed again only if the node size or the edges change.
  const layoutKey = JSON.stringify([
    width,
    height,
    edges.map((edge) => [edge.from, edge.to, edge.label]),
  ]);
  const { centres, routes, ...size } = useMemo(
    () => layOut(edges, { width, height }, !showsLabels),
    [layoutKey],
  );
  const renderEdge = ([i, edge]: readonly [number, GraphEdge]): View => {
    const { points, isBack } = routes[i]!;
    const arrow = points.at(-1)!.x < points.at(-2)!.x ? 'm5-4l-5 4 5 4' : 'm-5-4l5 4-5 4';
    return (
      <path
        class={edge.strong === true ? 'strong' : ''}
        stroke-dasharray={isBack ? '4 3' : undefined}
        d={curveThrough(points) + (showsLabels ? arrow : '')}
      />
    );
  };
  const renderEdgeLabel = ([i, edge]: readonly [number, GraphEdge]): Content =>
    edge.label &&
    routes[i]!.label && (
      <text {...routes[i]!.label} dy="4" text-anchor="middle">
        {edge.label}
      </text>
    );
  const renderNode = (node: GraphNode): View => {
    const centre = centres.get(node.id);
    const corner = centre && {
      left: `${centre.x - width / 2}px`,
      top: `${centre.y - height / 2}px`,
    };
    const Tag = node.href === undefined ? 'div' : 'a';
    return (
      <Tag
        key={node.id}
        class={`node tone-${node.tone ?? 'idle'}`}
        href={node.href}
        title={node.label}
        aria-current={node.id === current}
        style={{ ...corner, width: `${width}px`, height: `${height}px` }}
      >
        {showsLabels && <b>{node.label}</b>}
        {showsLabels && node.lines?.map((text) => <span>{text}</span>)}
      </Tag>
    );
  };
  const drawn = [...edges.entries()].filter(([i, edge]) => i < EDGES_MAX || edge.strong === true);
  return (
    <div class={`graph ${showsLabels ? '' : 'dense'}`} role="group" aria-label={label} tabindex={0}>
      {edges.length > 0 && (
        <div class="graph-linked" style={{ width: `${size.width}px`, height: `${size.height}px` }}>
          <svg {...size} aria-hidden="true">
            {drawn.map(renderEdge)}
            {showsLabels && drawn.map(renderEdgeLabel)}
          </svg>
          {nodes.filter(({ id }) => centres.has(id)).map(renderNode)}
        </div>
      )}
      <div class="graph-loose">{nodes.filter(({ id }) => !centres.has(id)).map(renderNode)}</div>
      {drawn.length < edges.length && (
        <p class="dim">
          {formatInteger(drawn.length)} of {formatInteger(edges.length)} edges are drawn.
        </p>
      )}
    </div>
  );
}

function curveThrough(points: readonly Point[]): string {
  return points
    .map(({ x, y }, i) => {
      const before = points[i - 1];
      return before === undefined
        ? `M${x} ${y}`
        : `C${(before.x + x) / 2} ${before.y} ${(before.x + x) / 2} ${y} ${x} ${y}`;
    })
    .join('');
}
