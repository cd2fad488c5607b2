/**
 * The part of a configuration that planning needs: what can change while events flow, in the shape that loading gives it.
 *
 * Loading has checked that pipelines have unique names, and that pipelines of the same topic have the same propagator. Also
 * follows events from pipeline to pipeline, as far as the steps declare their `flow`.
 */

import { propertiesOf } from '../../kit/properties.ts';
import { BUILT_IN_FLOWS } from './built-in-flows.ts';
import type { StepFlow, StepOutput } from './step-flow.ts';

export interface StepShape {
  readonly use: string;
  readonly options: unknown;
  /** The plugin itself, if a program passed it in its configuration. */
  readonly inline?: unknown;
  /** The generator merges the partitions for the pipeline's operators, and the user has not written it. */
  readonly isOfOperators?: true;
  /** What its plugin declares, once that is loaded. */
  readonly flow?: StepFlow;
}

export interface PipelineShape {
  readonly name: string;
  /** What a rename keeps. Default: `name`. */
  readonly storedName?: string;
  readonly topic: string;
  readonly generator: StepShape | null;
  readonly propagator: StepShape;
  readonly operators: readonly StepShape[];
  readonly to: string | null;
  readonly handler: StepShape | null;
  readonly handling: { readonly deadLetter: { readonly topic: string } | null };
  readonly inFlightMax: number | null;
  readonly overflow: string;
  readonly overflowMax: number;
  readonly overflowBytesMax?: number;
  readonly threads?: number;
  readonly stepTimeoutMs?: number;
}

export interface FlowShape {
  /** The top-level propagator. */
  readonly propagator?: StepShape | null;
  /** Topics that have a propagator even if no pipeline names one. */
  readonly topics?: Readonly<Record<string, { readonly propagator: StepShape }>>;
  readonly pipelines: readonly PipelineShape[];
}

export interface ConfigShape extends FlowShape {
  readonly strict?: boolean;
  readonly timeline?: { readonly keepMs: number };
  readonly limiters?: Readonly<Record<string, unknown>>;
  readonly tables?: Readonly<Record<string, unknown>> | undefined;
  /** Settings by name. */
  readonly ensemble: object;
  readonly znodes: Readonly<Record<string, string>>;
  readonly plugins: readonly StepShape[];
  /** By topic. */
  readonly schemas: Readonly<Record<string, unknown>>;
}

export interface NeededTopic {
  readonly name: string;
  /** The pipeline that opens it; null if it is only declared. */
  readonly pipeline: PipelineShape | null;
  readonly propagator: StepShape;
  readonly purpose: 'events' | 'letters';
}

/**
 * Each topic once: those of the pipelines, then those that they only send to, then those for dead letters, then those that are only
 * declared. Where several pipelines name a topic, the first one by name opens it.
 */
export function neededTopics({ pipelines, topics = {}, propagator: common }: FlowShape): readonly NeededTopic[] {
  const sorted = [...pipelines].sort((a, b) => (a.name < b.name ? -1 : 1));
  const declared = new Map(Object.entries(topics));
  const needed = new Map<string, NeededTopic>();
  const add = (
    pipeline: PipelineShape,
    name: string | null | undefined,
    purpose: 'events' | 'letters' = 'events',
  ): void => {
    if (typeof name !== 'string' || needed.has(name)) return;
    const configured = name === pipeline.topic ? null : (declared.get(name)?.propagator ?? common);
    const propagator = configured ?? pipeline.propagator;
    needed.set(name, { name, pipeline, propagator, purpose });
  };
  for (const pipeline of sorted) add(pipeline, pipeline.topic);
  for (const pipeline of sorted) add(pipeline, pipeline.to);
  for (const pipeline of sorted) for (const { topic } of declaredOutputs(pipeline, ['discarded'])) add(pipeline, topic);
  for (const pipeline of sorted) add(pipeline, pipeline.handling.deadLetter?.topic, 'letters');
  for (const [name, { propagator }] of declared)
    if (!needed.has(name)) needed.set(name, { name, pipeline: null, propagator, purpose: 'events' });
  return [...needed.values()];
}

/** The topics with their propagators. */
export function topicsOf(flow: FlowShape): ReadonlyMap<string, StepShape> {
  return new Map(neededTopics(flow).map(({ name, propagator }) => [name, propagator]));
}

interface Output {
  readonly topic: string;
  /** Every event of the pipeline, or what results from it, goes there. A cycle of only such outputs never ends. */
  readonly must: boolean;
  /** The setting's key below the pipeline. */
  readonly key: string;
}

export function flowOf(step: StepShape | null): StepFlow {
  if (step === null) return {};
  const { use, options, flow } = step;
  return flow ?? BUILT_IN_FLOWS.get(use)?.(propertiesOf(options)) ?? {};
}

/** Without dead letters and side outputs. */
export function outputsOf(pipeline: PipelineShape): readonly Output[] {
  const { to } = pipeline;
  const last = to === null ? [] : [{ topic: to, must: passesAll(pipeline), key: 'to' }];
  return [...declaredOutputs(pipeline, ['all', 'some']), ...last];
}

/** Where steps send the events that they do not pass on. */
export function sideOutputsOf(pipeline: PipelineShape): readonly Output[] {
  return declaredOutputs(pipeline, ['filtered', 'discarded']);
}

function declaredOutputs(pipeline: PipelineShape, kinds: readonly StepOutput['gets'][]): readonly Output[] {
  const { operators, handler } = pipeline;
  const steps = operators.map((step, index) => ({ step, key: `operators[${index}]`, getsAll: true }));
  if (handler !== null) steps.push({ step: handler, key: 'handler', getsAll: passesAll(pipeline) });
  return steps.flatMap(({ step, key, getsAll }) =>
    (flowOf(step).outputs ?? []).flatMap(({ topic, option, gets }) => {
      if (typeof topic !== 'string' || !kinds.includes(gets)) return [];
      return { topic, must: getsAll && gets === 'all', key: `${key}.options.${option}` };
    }),
  );
}

function passesAll({ operators }: PipelineShape): boolean {
  return operators.every((step) => flowOf(step).passesAll);
}

/** The pipeline, and the topic, of a handler that follows operators in the order of its keys. */
export function handlerPipelineOf(pipeline: string): string {
  return `${pipeline}.handler`;
}

/** Whether the pipeline reads its topic. */
export function isReader({ operators, handler }: PipelineShape): boolean {
  return operators.length > 0 || handler !== null;
}

/** The topics that the pipeline's generator merges. Empty until its plugin is loaded, because a user's own may have that name. */
export function inputsOf({ generator }: Pick<PipelineShape, 'generator'>): readonly string[] {
  return generator?.flow?.merges?.map(({ topic }) => topic) ?? [];
}

/** Each pipeline after those that feed it, otherwise by name. A cycle starts at its first pipeline by name. */
export function inFlowOrder<Pipeline extends PipelineShape>(pipelines: readonly Pipeline[]): readonly Pipeline[] {
  const left = [...pipelines].sort((a, b) => (a.name < b.name ? -1 : 1));
  const ordered: Pipeline[] = [];
  while (left.length > 0) {
    const first = left.findIndex((one) => !left.some((other) => other !== one && feeds(other, one)));
    ordered.push(...left.splice(Math.max(0, first), 1));
  }
  return ordered;
}

function feeds(from: PipelineShape, to: PipelineShape): boolean {
  return (
    from.handling.deadLetter?.topic === to.topic ||
    [...outputsOf(from), ...sideOutputsOf(from)].some(({ topic }) => topic === to.topic)
  );
}

export function fieldOf(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null) return undefined;
  return Object.entries(value).find(([key]) => key === name)?.[1];
}
