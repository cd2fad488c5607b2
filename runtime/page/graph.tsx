/** The graph of generators, topics and handlers. Nodes are links, and carry the health of their pipeline. */

import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { Dashboard, PipelineCard } from '#runtime/app/api/page-server/dashboard.js';
import { connectedParts, type GraphEdge, type GraphNode, layOut } from './graph-layout.js';
import { HealthBadge, isReader, progressOf, verdictOf } from './health.js';
import { Icon } from './icons.js';
import { linkTo } from './route.js';
import { rateText } from './widgets.js';

interface Node extends GraphNode {
  readonly href: string;
  readonly style: string;
  readonly content: JSX.Element;
}

interface Edge extends GraphEdge {
  readonly tone: string;
}

const STEPS_CHARS_MAX = 22;
const TONES = ['quiet', 'good', 'warn', 'bad'];

export function Graph({
  pipelines,
  dashboard,
}: {
  pipelines: readonly PipelineCard[];
  dashboard: Dashboard;
}): JSX.Element {
  const frame = useRef<HTMLDivElement>(null);
  const [room, setRoom] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => setRoom(frame.current?.clientWidth ?? 0));
    if (frame.current !== null) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);
  const edges = pipelines.flatMap((one) => edgesOf(one, dashboard));
  const parts = room === 0 ? [] : connectedParts(nodesOf(pipelines, dashboard), edges);
  return (
    <section class="card graph" aria-label="Graph of topics and handlers" tabIndex={0}>
      <svg class="hidden" aria-hidden="true">
        {TONES.map((tone) => (
          <marker
            key={tone}
            id={`arrow-${tone}`}
            class={`arrow ${tone}`}
            markerWidth="5"
            markerHeight="5"
            refX="4.5"
            refY="2.5"
            orient="auto"
          >
            <path d="M0 0L5 2.5L0 5z" />
          </marker>
        ))}
      </svg>
      <div ref={frame}>
        {parts.map((part) => (
          <Drawing key={part.nodes[0]?.id} {...part} room={room} />
        ))}
      </div>
    </section>
  );
}

function Drawing({
  nodes,
  edges,
  room,
}: {
  nodes: readonly Node[];
  edges: readonly Edge[];
  room: number;
}): JSX.Element {
  const shape = [room, nodes.map(({ id }) => id), edges.map(({ from, to }) => [from, to])].join();
  const { width, height, scale, corners, paths } = useMemo(() => layOut({ nodes, edges }, room), [shape]);
  return (
    <div class="canvas" style={{ width: `${width}px`, height: `${height}px`, zoom: String(scale) }}>
      {nodes.map(({ id, href, style, content, ...size }) => {
        const { x = 0, y = 0 } = corners.get(id) ?? {};
        const box = { left: `${x}px`, top: `${y}px`, width: `${size.width}px`, height: `${size.height}px` };
        return (
          <a key={id} class={`node ${style}`} href={href} style={box} title={id.replace(':', ' ')}>
            {content}
          </a>
        );
      })}
      <svg width={width} height={height} aria-hidden="true">
        {edges.map(({ from, to, tone }, index) => (
          <path
            key={index}
            class={`edge ${tone}`}
            d={paths[index]}
            marker-end={`url(#arrow-${tone})`}
            data-edge={`${from} ${to}`}
          />
        ))}
      </svg>
    </div>
  );
}

/** In the order of the flow as far as the configuration has it, for keyboards and screen readers. */
function nodesOf(pipelines: readonly PipelineCard[], dashboard: Dashboard): readonly Node[] {
  const topicNodes = (topics: readonly string[]) => topics.map((topic) => topicNode(topic, dashboard));
  const nodes = pipelines.flatMap((one) => {
    const { inputs, generator, topics } = sourcesOf(one, dashboard);
    return [
      ...topicNodes(inputs),
      ...(generator === null ? [] : [generatorNode(one, generator)]),
      ...topicNodes(topics),
      ...(isReader(one) ? [handlerNode(one)] : []),
      ...topicNodes(one.outputs),
    ];
  });
  return [...new Map(nodes.map((node) => [node.id, node])).values()];
}

function edgesOf(pipeline: PipelineCard, dashboard: Dashboard): readonly Edge[] {
  const { name, topic, outputs, rate } = pipeline;
  const { inputs, generator, topics } = sourcesOf(pipeline, dashboard);
  const { tone } = verdictOf(pipeline);
  const fed = { from: `generator:${name}`, to: `topic:${topic}`, tone: generatorTone(pipeline) };
  return [
    ...inputs.map((input) => ({ from: `topic:${input}`, to: fed.from, tone: fed.tone })),
    ...(generator === null ? [] : [fed]),
    ...(isReader(pipeline) ? topics.map((read) => ({ from: `topic:${read}`, to: `pipeline:${name}`, tone })) : []),
    ...outputs.map((to) => ({ from: `pipeline:${name}`, to: `topic:${to}`, tone: rate ? 'good' : 'quiet' })),
  ];
}

/**
 * What comes before a pipeline: the topics that its generator merges, that generator, and the topics that it reads. A stream's
 * merge and its topic `<name>.merged` are internal, so the stream's inputs take their place.
 */
function sourcesOf(pipeline: PipelineCard, { pipelines }: Dashboard) {
  const shown = (topic: string) => pipelines.find((one) => one.topic === topic && mergesItself(one))?.inputs ?? [topic];
  const { topic, outline, inputs = [] } = pipeline;
  if (mergesItself(pipeline)) return { inputs: [], generator: null, topics: inputs };
  return { inputs: inputs.flatMap(shown), generator: outline.generator, topics: shown(topic) };
}

function mergesItself({ topic, outline }: PipelineCard): boolean {
  return outline.isDefined === true && outline.generator === 'merge' && topic.endsWith('.merged');
}

function generatorTone({ generator, state }: PipelineCard): string {
  if (generator === 'failed' || generator === 'failing') return 'bad';
  if (generator === 'degraded' || state !== 'running') return 'warn';
  return generator === 'running' ? 'good' : 'quiet';
}

function generatorNode(pipeline: PipelineCard, plugin: string): Node {
  const { name, generator, state } = pipeline;
  const label = shortName(plugin);
  const note = generator === 'running' ? (state === 'running' ? 'generator' : 'paused') : generator;
  const content = <Pill icon="generator" label={label} note={note} />;
  const href = linkTo('pipelines', { name });
  return { id: `generator:${name}`, ...pillSize(label), href, style: `pill ${generatorTone(pipeline)}`, content };
}

function topicNode(topic: string, { topics, damaged }: Dashboard): Node {
  const isInMemory = topics.find(({ name }) => name === topic)?.guarantee === 'at-most-once';
  const isDamaged = damaged.some((one) => one.topic === topic);
  const content = (
    <Pill icon="topics" label={topic} note={isDamaged ? 'damaged' : isInMemory ? 'in memory' : 'topic'} />
  );
  const style = `pill topic ${isDamaged ? 'bad' : ''}`;
  return { id: `topic:${topic}`, ...pillSize(topic), href: linkTo('topics', { topic }), style, content };
}

function pillSize(label: string): { readonly width: number; readonly height: number } {
  return { width: Math.min(200, Math.max(104, 52 + 8 * label.length)), height: 44 };
}

function Pill({ icon, label, note }: { icon: 'generator' | 'topics'; label: string; note: string }): JSX.Element {
  return (
    <>
      <Icon name={icon} />
      <b>{label}</b> <small>{note}</small>
    </>
  );
}

function handlerNode(pipeline: PipelineCard): Node {
  const { name, outline, work } = pipeline;
  const content = (
    <>
      <b>{name}</b> <HealthBadge pipeline={pipeline} /> <small>{stepsText(pipeline)}</small>{' '}
      <span class="flow">
        {rateText(progressOf(pipeline).rate)}/s · {work.waiting.toLocaleString()} waiting
      </span>
    </>
  );
  const hasSteps = outline.operators.length > 0;
  const style = `handler ${hasSteps ? 'with-steps' : ''} ${verdictOf(pipeline).tone}`;
  const height = hasSteps ? 96 : 76;
  return { id: `pipeline:${name}`, width: 196, height, href: linkTo('pipelines', { name }), style, content };
}

/** The box has room for a few words. The pipeline's screen has all steps. */
function stepsText({ outline, steps }: PipelineCard): string {
  const names = [...outline.operators, outline.handler ?? []].flat().map(shortName);
  const text = names.join(' → ');
  if (names.length === 1 || text.length <= STEPS_CHARS_MAX) return text;
  const main = steps?.findLast(({ kind, state }) => state !== undefined && kind !== 'keep')?.kind;
  const short = `${names.length} steps, with ${main}`;
  return main === undefined || short.length > STEPS_CHARS_MAX ? `${names.length} steps` : short;
}

/** A plugin's name, or the last part of its path. A handler that is a plain function is called `<pipeline>/handler`. */
export function shortName(plugin: string): string {
  if (/^\w[\w.-]*\/handler$/.test(plugin)) return 'function';
  return plugin.startsWith('@') ? plugin : (plugin.split(/[\\/]/).at(-1) ?? plugin);
}
