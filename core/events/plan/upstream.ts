/**
 * Finds the generators and the readers whose events reach a topic, directly or through other pipelines.
 */

import { flowOf, inputsOf, isReader, outputsOf, type PipelineShape, sideOutputsOf } from './config-shape.ts';
import type { TypeFlow } from './type-flows.ts';

/** One half of a pipeline. */
export interface Feeder<Pipeline> {
  readonly pipeline: Pipeline;
  readonly kind: 'source' | 'merge' | 'reader';
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** For a reader. Absent if no process has described it. */
  readonly types?: TypeFlow | undefined;
}

/** All that another pool knows of a feeder. It is JSON. */
export type PoolFeeder = Feeder<{ readonly name: string; readonly storedName: string; readonly topic: string }>;

/** A merge asks for each batch. */
const declaredTopics = new WeakMap<PipelineShape, readonly string[]>();

export function declaredTopicsOf(pipeline: PipelineShape): readonly string[] {
  const topics =
    declaredTopics.get(pipeline) ?? [...outputsOf(pipeline), ...sideOutputsOf(pipeline)].map(({ topic }) => topic);
  declaredTopics.set(pipeline, topics);
  return topics;
}

/** @param emitsTo  the topics that a pipeline is known to write to, beside those that it declares */
export function feedersOf<Pipeline extends PipelineShape>(
  pipelines: readonly Pipeline[],
  emitsTo: (pipeline: Pipeline) => readonly string[] = () => [],
): readonly Feeder<Pipeline>[] {
  const feeders: Feeder<Pipeline>[] = [];
  for (const pipeline of pipelines) {
    const { topic, generator } = pipeline;
    const reads = inputsOf(pipeline);
    if (generator !== null)
      feeders.push({ pipeline, kind: reads.length > 0 ? 'merge' : 'source', reads, writes: [topic] });
    if (isReader(pipeline))
      feeders.push({
        pipeline,
        kind: 'reader',
        reads: [topic],
        writes: [...declaredTopicsOf(pipeline), ...emitsTo(pipeline)],
      });
  }
  return feeders;
}

/** Each feeder comes after those that feed it, except in a cycle. */
export function upstreamOf<Pipeline>(
  all: readonly Feeder<Pipeline>[],
  topics: readonly string[],
): readonly Feeder<Pipeline>[] {
  const visited = new Set<Feeder<Pipeline>>();
  const ordered: Feeder<Pipeline>[] = [];
  const visit = (topic: string): void => {
    for (const feeder of all) {
      if (visited.has(feeder) || !feeder.writes.includes(topic)) continue;
      visited.add(feeder);
      feeder.reads.forEach(visit);
      ordered.push(feeder);
    }
  };
  topics.forEach(visit);
  return ordered;
}

/** Leaves out those that get events of this topic. A merge that waited for them would wait for itself. */
export function notFedBy<Pipeline>(all: readonly Feeder<Pipeline>[], topic: string): readonly Feeder<Pipeline>[] {
  const reached = new Set([topic]);
  for (const one of reached) {
    for (const next of all.flatMap(({ reads, writes }) => (reads.includes(one) ? writes : []))) reached.add(next);
  }
  return all.filter(({ reads }) => !reads.some((one) => reached.has(one)));
}

/** The feeders that can hold the time of a topic's readers, in the order of `upstreamOf`. */
export function holdersOf<Pipeline>(
  all: readonly Feeder<Pipeline>[],
  topic: string,
  isDurable: (topic: string) => boolean,
): readonly Feeder<Pipeline>[] {
  const candidates = notFedBy(all, topic).filter(({ kind, reads }) => kind !== 'source' && reads.every(isDurable));
  return isDurable(topic) ? upstreamOf(candidates, [topic]) : [];
}

/**
 * Whether a topic gets its events in an order that does not depend on speed: it has at most one writer, which keeps the order, and so
 * have the topics before it. An event that is late there was late when it entered the app.
 * @param hasOthers  whether a topic has writers beside these feeders
 */
export function isOrdered<Pipeline>(
  feeders: readonly Feeder<Pipeline>[],
  topic: string,
  rules: { keepsOrder(feeder: Feeder<Pipeline>): boolean; hasOthers(topic: string): boolean },
): boolean {
  const [writer, second] = feeders.filter(({ writes }) => writes.includes(topic));
  if (writer === undefined) return true;
  if (second !== undefined || rules.hasOthers(topic) || !rules.keepsOrder(writer)) return false;
  const before = feeders.filter((one) => one !== writer);
  return before.length === 0 || writer.reads.every((input) => isOrdered(before, input, rules));
}

/** The pipeline that gives new keys to the events of several partitions, and writes them to an input of this reader. Null if none does. */
export function mixerOf(
  reader: PipelineShape,
  pipelines: readonly PipelineShape[],
  partitionCountOf: (topic: string) => number | null,
): string | null {
  const mixer = pipelines.find(
    (one) =>
      one.operators.some((step) => flowOf(step).rekeys) &&
      (partitionCountOf(one.topic) ?? 1) > 1 &&
      declaredTopicsOf(one).some((topic) => topic === reader.topic || inputsOf(reader).includes(topic)),
  );
  return mixer?.name ?? null;
}
