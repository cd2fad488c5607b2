/** Splits a graph into its connected parts, and lays each out with dagre: from left to right if there is room, otherwise downwards. */

import { Graph, graphlib, layout } from '@dagrejs/dagre';

interface Point {
  readonly x: number;
  readonly y: number;
}

export interface GraphNode {
  readonly id: string;
  readonly width: number;
  readonly height: number;
}

export interface GraphEdge {
  readonly from: string;
  readonly to: string;
}

interface Shape {
  readonly nodes: readonly GraphNode[];
  readonly edges: readonly GraphEdge[];
}

interface Layout {
  readonly width: number;
  readonly height: number;
  /** The top left corner of each node. */
  readonly corners: ReadonlyMap<string, Point>;
  /** An SVG path for each edge. */
  readonly paths: readonly string[];
}

/** Smaller text is hard to read, so the graph scrolls instead. */
const SCALE_MIN = 0.7;

/** Unconnected pipelines get a drawing each, so that they wrap like words. */
export function connectedParts<Node extends GraphNode, Edge extends GraphEdge>(
  nodes: readonly Node[],
  edges: readonly Edge[],
): readonly { readonly nodes: readonly Node[]; readonly edges: readonly Edge[] }[] {
  const parts = graphlib.alg.components(graphOf({ nodes, edges })).map((ids) => ({
    nodes: nodes.filter(({ id }) => ids.includes(id)),
    edges: edges.filter(({ from }) => ids.includes(from)),
  }));
  return parts.sort((a, b) => b.nodes.length - a.nodes.length);
}

function graphOf({ nodes, edges }: Shape): Graph {
  const graph = new Graph();
  for (const { id, width, height } of nodes) graph.setNode(id, { width, height });
  for (const { from, to } of edges) graph.setEdge(from, to, {});
  return graph;
}

/** @param room  the available width */
export function layOut(shape: Shape, room: number): Layout & { readonly scale: number } {
  const across = place(shape, 'x');
  const down = across.width * SCALE_MIN <= room ? null : place(shape, 'y');
  const chosen = down !== null && down.width < across.width ? down : across;
  return { ...chosen, scale: Math.max(SCALE_MIN, Math.min(1, room / chosen.width)) };
}

/** @param axis  the direction of the flow */
function place({ nodes, edges }: Shape, axis: 'x' | 'y'): Layout {
  const graph = graphOf({ nodes, edges });
  graph.setGraph({ rankdir: axis === 'x' ? 'LR' : 'TB', nodesep: 14, ranksep: 48, marginx: 4, marginy: 4 });
  layout(graph);
  const sideOf = (id: string, side: 1 | -1): Point => {
    const { x, y, width, height } = graph.node(id);
    return axis === 'x' ? { x: x + (side * width) / 2, y } : { x, y: y + (side * height) / 2 };
  };
  const paths = edges.map(({ from, to }) => {
    const points: readonly Point[] = graph.edge(from, to).points;
    const [start, end] = [sideOf(from, 1), sideOf(to, -1)];
    // An edge that closes a cycle runs backwards, and keeps the ends that dagre gave it.
    if (start[axis] >= end[axis]) return `M${points.map(({ x, y }) => `${x} ${y}`).join('L')}`;
    return curveThrough([start, ...(points.length > 3 ? points.slice(1, -1) : []), end], axis);
  });
  const corners = nodes.map(({ id, width, height }) => {
    const { x, y } = graph.node(id);
    return [id, { x: x - width / 2, y: y - height / 2 }] as const;
  });
  const { width = 0, height = 0 } = graph.graph();
  return { width, height, corners: new Map(corners), paths };
}

/** A smooth line that passes each point in the direction of the flow. */
function curveThrough(points: readonly Point[], axis: 'x' | 'y'): string {
  const parts = points.map((point, index) => {
    const before = points[index - 1];
    if (before === undefined) return `M${point.x} ${point.y}`;
    const middle = { [axis]: (before[axis] + point[axis]) / 2 };
    const controls = [{ ...before, ...middle }, { ...point, ...middle }, point];
    return `C${controls.map(({ x, y }) => `${x} ${y}`).join(' ')}`;
  });
  return parts.join('');
}
