/**
 * Operators whose keys have to meet read all partitions in one process, as such a stream does. Their pipeline gets the generator `merge`,
 * and the topic `<name>.merged`, which stores nothing.
 *
 * | operators | with one partition | with several |
 * |---|---|---|
 * | `by` of `window`, `join` or `lookup` | they need no merge | they merge |
 * | `groupBy`, or state after `keyBy` | they merge, so that the topic can grow | they merge |
 *
 * A merge needs a durable topic, and takes the place of a generator.
 */

import { fieldOf, flowOf } from '../../../../core/events/plan/config-shape.ts';
import { isPlain } from '../../../../core/events/plan/differences.ts';
import { type Meeting, meetingIn } from '../../../../core/events/plan/meeting-keys.ts';
import { mergedTopicOf } from '../../../../core/events/plan/outline.ts';
import type { ConfigProblem } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { Config, PipelineConfig, StepConfig, TopicConfig } from './pipeline-config.ts';

type Flow = Pick<Config, 'topics' | 'pipelines'>;

/** @param partitions  of its topic. Default: as the configuration says */
export function needsMerge(pipeline: PipelineConfig, partitions = partitionsOf(pipeline.propagator)): boolean {
  const meeting = meetingIn(pipeline.operators);
  return meeting !== null && canMerge(pipeline) && (meeting.by === null || partitions !== 1);
}

function canMerge({ generator, propagator, overflow }: PipelineConfig): boolean {
  return generator === null && overflow === 'wait' && ['log', 'kafka'].includes(propagator.use);
}

/** Null if only the broker knows. */
function partitionsOf({ use, options }: StepConfig): number | null {
  return Number(fieldOf(options, 'partitions')) || (use === 'kafka' ? null : 1);
}

/** For operators that would give wrong results, because they cannot merge. Call it once its generator has declared its flow. */
export function meetingProblems(pipeline: PipelineConfig): Omit<ConfigProblem, 'origin'>[] {
  const { operators, propagator, topic } = pipeline;
  const [meeting, partitions] = [meetingIn(operators), partitionsOf(propagator) ?? 1];
  if (meeting === null || partitions === 1 || canMerge(pipeline) || sharesKey(pipeline, meeting)) return [];
  const remedy = remedyFor(pipeline, meeting.by);
  const expected = `one partition, or ${remedy}, because ${operators[meeting.at]?.use} needs the events of all partitions`;
  return [
    {
      key: `operators[${meeting.at}]`,
      expected,
      found: `${partitions} partitions in topic ${topic}`,
    },
  ];
}

/** For a topic that has more partitions than the configuration says. @throws RangeError */
export function checkMeeting(pipeline: PipelineConfig, partitions: number): void {
  const meeting = partitions > 1 ? meetingIn(pipeline.operators) : null;
  // One that can merge does so from its next start on.
  if (meeting === null || sharesKey(pipeline, meeting) || (meeting.by !== null && canMerge(pipeline))) return;
  const why = `${pipeline.operators[meeting.at]?.use} needs the events of all ${partitions} partitions of topic ${pipeline.topic}`;
  throw new RangeError(`pipeline ${pipeline.name}: expected ${remedyFor(pipeline, meeting.by)}, because ${why}`);
}

function remedyFor({ generator, propagator }: PipelineConfig, by: string | null): string {
  if (generator !== null && by !== null)
    return `a generator whose key is ${by} (then write "by": "partitionkey"), or a pipeline of its own for the generator`;
  if (!['log', 'kafka'].includes(propagator.use)) return 'the propagator log or kafka';
  return generator === null ? 'the overflow wait' : 'no generator, which needs a pipeline of its own then';
}

/** Whether the pipeline's generator declares that part as its events' key, and no earlier operator may change it. */
function sharesKey({ generator, operators }: PipelineConfig, { at, by }: Meeting): boolean {
  const { keyedBy, merges } = flowOf(generator);
  const keys = merges?.map(({ key }) => key) ?? [keyedBy];
  if (operators.slice(0, at).some((step) => flowOf(step).reshapes)) return false;
  // `replay` names its key as a column of the data.
  return keys.every((key) => key != null && (by === key || by === `data.${key}`));
}

/** @param input  the pipeline's topic */
export function withMergedOperators<Whole extends Flow>(
  flow: Whole,
  pipeline: PipelineConfig,
  input: TopicConfig = flow.topics[pipeline.topic] ?? { key: 'propagator', propagator: pipeline.propagator },
): Whole {
  const topic = mergedTopicOf(pipeline.name);
  const propagator = withOnePartition(pipeline.propagator);
  const generator = { use: 'merge', options: { inputs: [{ topic: pipeline.topic }] }, isOfOperators: true } as const;
  return {
    ...flow,
    topics: { ...flow.topics, [pipeline.topic]: input, [topic]: { key: input.key, propagator } },
    pipelines: flow.pipelines.map((one) => (one === pipeline ? { ...one, topic, propagator, generator } : one)),
  };
}

/** The pipeline's topic as its entry names it, also if its operators merge. */
export function writtenTopicOf({ topic, generator }: Pick<PipelineConfig, 'topic' | 'generator'>): string {
  if (generator?.isOfOperators !== true) return topic;
  return String(fieldOf(fieldOf(fieldOf(generator.options, 'inputs'), '0'), 'topic'));
}

export function withOnePartition(propagator: StepConfig): StepConfig {
  return keepingAll({ ...propagator, options: { ...propertiesOf(propagator.options), partitions: 1 } });
}

/** Operators may give one key and one id to several outputs, and the handler has to get them all, from the first on. */
export function keepingAll(propagator: StepConfig): StepConfig {
  if (!isPlain(propagator.options)) return propagator;
  const { cleanup: _, dedupeMs: __, from: ___, ...options } = propagator.options;
  const { settings } = options;
  if (!isPlain(settings) || !('cleanup.policy' in settings)) return { ...propagator, options };
  return { ...propagator, options: { ...options, settings: { ...settings, 'cleanup.policy': 'delete' } } };
}
