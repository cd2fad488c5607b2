/**
 * What the configuration knows of a pipeline from `definePipeline`.
 *
 * Its steps are one operator. If it `isMerged`, its generator puts the inputs in order, and its topic `<name>.merged` stands for those.
 */

import { fields, list, text } from '../../kit/fields.ts';
import { propertiesOf } from '../../kit/properties.ts';
import { inputsOf, type PipelineShape } from './config-shape.ts';

/** It is JSON, so that a command can use it without the app's code. */
export interface PipelineOutline {
  /** The topics that it reads, and those that it writes. */
  readonly inputs: readonly string[];
  readonly outputs: readonly string[];
  readonly isMerged: boolean;
  readonly keeps: boolean;
  /** A line for each step. */
  readonly steps: readonly string[];
}

/** The operator's name in the change log, which a rename of the stream must not change. */
export const STEPS_OPERATOR = 'steps';

/** The operator's options. They show its steps in every tool, and mark an entry that was made from a stream. */
export const STEPS_OPTIONS = fields({ pipelineSteps: list(text()) });

export function mergedTopicOf(pipeline: string): string {
  return `${pipeline}.merged`;
}

/** The lines of its steps, for an entry of `pipelines` that was made from a stream. Otherwise null. */
export function definedSteps(pipeline: unknown): readonly string[] | null {
  const { operators } = propertiesOf(pipeline);
  const { pipelineSteps } = propertiesOf(propertiesOf(Array.isArray(operators) ? operators[0] : null).options);
  return Array.isArray(pipelineSteps) ? pipelineSteps : null;
}

/** Whether the pipeline's steps or operators read its own merged topic. After a rename, that has its stored name. */
export function isMergedStream(pipeline: Partial<Readonly<Record<'name' | 'storedName' | 'topic', string>>>): boolean {
  const { name = '', storedName = name, topic } = pipeline;
  if (topic !== mergedTopicOf(name) && topic !== mergedTopicOf(storedName)) return false;
  return definedSteps(pipeline) !== null || propertiesOf(propertiesOf(pipeline).generator).isOfOperators === true;
}

/** The stored names of the streams that merge this topic. */
export function streamsMerging(topic: string, pipelines: readonly PipelineShape[]): readonly string[] {
  const merging = pipelines.filter((one) => inputsOf(one).includes(topic) && isMergedStream(one));
  return merging.map(({ name, storedName = name }) => storedName);
}
