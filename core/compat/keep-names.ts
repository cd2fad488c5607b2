/**
 * Up to release 0.1.2, a stream's `keep` was the pipeline `<name>.handler`, with a topic of that name. Up to release 0.1.4, that topic
 * still got a copy of each value if something read it, as `<name>.merged` got one of each input. Stored data may have all three.
 */

import { handlerPipelineOf, inputsOf, type PipelineShape } from '../events/plan/config-shape.ts';
import { definedSteps, isMergedStream } from '../events/plan/outline.ts';

/** Only a `keep` without a name was such a pipeline. */
export function hasKeep(pipeline: unknown): boolean {
  return definedSteps(pipeline)?.some((line) => /^keep(-\d+)?( \(|$)/.test(line)) === true;
}

export interface FormerTopic {
  readonly topic: string;
  /** What its readers can read now. */
  readonly instead: string;
}

export function formerTopicsOf(pipeline: PipelineShape): readonly FormerTopic[] {
  const { name, storedName = name, topic } = pipeline;
  const ofKeep = {
    topic: handlerPipelineOf(storedName),
    instead: `a topic that ${name} writes with to() beside its keep()`,
  };
  const ofMerge = { topic, instead: `the inputs of ${name}, or a topic that it writes with to()` };
  return [...(hasKeep(pipeline) ? [ofKeep] : []), ...(isMergedStream(pipeline) ? [ofMerge] : [])];
}

/** A problem for each such topic that the pipeline reads, because it would wait there for ever. */
export function formerTopicProblems(reader: PipelineShape, all: readonly PipelineShape[]) {
  const read = [reader.topic, ...inputsOf(reader)];
  return all
    .filter((one) => one !== reader)
    .flatMap(formerTopicsOf)
    .filter(({ topic }) => read.includes(topic))
    .map(({ topic, instead }) => ({
      key: topic === reader.topic ? 'topic' : 'generator',
      expected: `another topic, because a stream stores nothing in this one since release 0.2. Read ${instead}`,
      found: topic,
    }));
}
