/** Warns where an operator that nothing holds gets events in an order that depends on speed, or a window gets the times of other windows' ends or their early results. */

import { flowOf, type PipelineShape, type StepShape } from './config-shape.ts';
import type { StepFlow } from './step-flow.ts';
import { type Feeder, feedersOf, upstreamOf } from './upstream.ts';

export interface OrderWarning {
  readonly code: 'unordered-input' | 'window-time' | 'early-input';
  readonly key: string;
  readonly message: string;
  readonly isSure?: boolean;
}

type Feeders = readonly Feeder<PipelineShape>[];

const WINDOW_TIME =
  'it gets the results of another window, whose times are their ends, so each may count in the next window: add { "use": "map", "options": { "time": "data.start" } } after the first window';

const EARLY_INPUT =
  'it gets the early results of another window, and so counts the same events many times: add { "use": "filter", "options": { "where": { "part": "data.final", "is": true } } } after the first window';

/** Whether a step's output has some quality. Undefined: that depends on its input. */
type Quality = (flow: StepFlow) => boolean | undefined;

const hasWindowEnds: Quality = ({ timeFrom }) => (timeFrom === undefined ? undefined : timeFrom === 'window-end');
/** A step that drops events may drop the early ones. */
const hasEarlyResults: Quality = ({ isEarly, passesAll }) => (passesAll ? undefined : isEarly === true);

/** The last of those windows in each longer one ends where that ends, and so counts in the next. */
function hasEndsOfShorter({ spanMs: longMs = 0 }: StepFlow): Quality {
  return ({ timeFrom, passesAll, spanMs = longMs }) =>
    passesAll && timeFrom === undefined ? undefined : spanMs < longMs;
}

export function orderWarnings(pipelines: readonly PipelineShape[]): readonly OrderWarning[] {
  const feeders = feedersOf(pipelines);
  const keepingTime = feeders.filter(
    ({ kind, pipeline }) => kind !== 'merge' || flowOf(pipeline.generator).merges?.every(({ time }) => time == null),
  );
  const warnings: OrderWarning[] = [];
  for (const [index, { topic, operators }] of pipelines.entries()) {
    for (const [at, operator] of operators.entries()) {
      const key = `pipelines[${index}].operators[${at}]`;
      const flow = flowOf(operator);
      const { needsOrder, isHeld, timeFrom, addsUp = false } = flow;
      const cause = needsOrder && !(isHeld && isDurable(pipelines, feeders, topic)) ? disorderOf(feeders, topic) : null;
      if (cause !== null) {
        const message = `${cause}, so on a backlog ${operator.use} may get events out of order: use the generator merge for that`;
        warnings.push({ code: 'unordered-input', key, message });
      }
      const gets = (quality: Quality, from: Feeders = feeders) =>
        comesOut(quality, from, [topic], operators.slice(0, at));
      if (timeFrom !== 'window-end') continue;
      if (gets(hasWindowEnds)) {
        const isSure = gets(hasEndsOfShorter(flow), keepingTime);
        warnings.push({ code: 'window-time', key, message: WINDOW_TIME, isSure });
      }
      if (gets(hasEarlyResults)) warnings.push({ code: 'early-input', key, message: EARLY_INPUT, isSure: addsUp });
    }
  }
  return warnings;
}

/** The hold works only if the topic and all topics before it are on `log` or `kafka`. */
function isDurable(pipelines: readonly PipelineShape[], feeders: Feeders, topic: string): boolean {
  const topics = [topic, ...upstreamOf(feeders, [topic]).flatMap(({ reads }) => reads)];
  return pipelines.every((one) => !topics.includes(one.topic) || ['log', 'kafka'].includes(one.propagator.use));
}

/** It also looks before a merge, which does not sort within a partition. */
function disorderOf(feeders: Feeders, topic: string): string | null {
  const upstream = upstreamOf(feeders, [topic]);
  for (const one of new Set([topic, ...upstream.flatMap(({ reads }) => reads)])) {
    const writers = upstream.flatMap(({ kind, writes, pipeline }) =>
      kind === 'reader' && writes.includes(one) ? pipeline : [],
    );
    if (writers.length > 1)
      return `pipelines ${writers.map(({ name }) => name).join(' and ')} bring events together in topic ${one}`;
    const rekeying = writers.find(({ operators }) => operators.some((step) => flowOf(step).rekeys));
    if (rekeying !== undefined) return `pipeline ${rekeying.name} changes the keys for topic ${one}`;
  }
  return null;
}

/** Whether events of these topics may have a quality, after these operators. */
function comesOut(
  quality: Quality,
  feeders: Feeders,
  topics: readonly string[],
  operators: readonly StepShape[],
): boolean {
  const last = operators.map((step) => quality(flowOf(step))).findLast((has) => has !== undefined);
  if (last !== undefined) return last;
  // Other outputs than `to` leave before the last operator.
  const writers = feeders.filter(({ kind, pipeline }) =>
    topics.includes((kind === 'reader' ? pipeline.to : pipeline.topic) ?? ''),
  );
  const others = feeders.filter((one) => !writers.includes(one));
  return writers.some(({ kind, reads, pipeline }) =>
    comesOut(quality, others, reads, kind === 'reader' ? pipeline.operators : []),
  );
}
