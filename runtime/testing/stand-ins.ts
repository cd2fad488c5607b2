/**
 * Adapts a production configuration to a test topology, which has no threads and reaches no other machine.
 *
 * Handlers run on the test's thread. Topics of the `kafka` propagator are kept in the topology's log, after their options are checked.
 * A schema that would be registered with an external registry goes to the topology's own. A schema that only a registry
 * knows is left out.
 */

import { type StepShape, topicsOf } from '../../core/events/plan/config-shape.ts';
import { TOPIC_DEFAULTS, type TopicSettings } from '../../core/events/topics/topic-settings.ts';
import type { Plugin } from '../../core/hooks/define.ts';
import type { PluginLog, Propagator, StepContext, StepRecipe, TopicReading } from '../../core/hooks/steps.ts';
import { invariant } from '../../core/kit/assert.ts';
import { changeTopicConfigs, topicConfigFault } from '../events/kafka-port.ts';
import type { Config, StepConfig } from '../pipelines/base/config/pipeline-config.ts';
import { PluginLoader } from '../pipelines/base/plugins/plugin-loader.ts';
import type { TopicSchemaConfig } from '../pipelines/base/schemas/schema-settings.ts';

/** The options of `kafka` that change the flow of events. */
interface KafkaFlow extends TopicReading {
  readonly partitions: number | null;
  readonly settings: Readonly<Record<string, string>>;
}

const SILENT: PluginLog = { info: () => {}, warn: () => {} };

export async function withStandIns(config: Config, log: PluginLog): Promise<Config> {
  const kafka = [...topicsOf(config).values()].some(isKafka) ? await kafkaStandIn() : null;
  const local = <Place extends { readonly propagator: StepConfig }>(place: Place): Place =>
    kafka !== null && isKafka(place.propagator)
      ? { ...place, propagator: { ...place.propagator, inline: kafka } }
      : place;
  const pipelines = config.pipelines.map((pipeline) => ({
    ...local(pipeline),
    handler: pipeline.handler === null ? null : { ...pipeline.handler, threads: 0 },
  }));
  const topics = Object.fromEntries(Object.entries(config.topics).map(([name, topic]) => [name, local(topic)]));
  return { ...config, propagator: null, topics, pipelines, schemas: withOwnRegistry(config.schemas, log) };
}

function isKafka({ use, inline }: StepShape): boolean {
  return use === 'kafka' && inline === undefined;
}

async function kafkaStandIn(): Promise<Plugin> {
  const loader = new PluginLoader({ directory: '.', thread: 'main', log: SILENT, report: () => {} });
  await loader.loadStep(loader.hooks.propagator, 'kafka');
  const recipe: StepRecipe<Propagator> = {
    options: loader.hooks.propagator.recipeOf('kafka')?.options,
    create: (options, { topic, purpose, eventLog }) => {
      invariant(eventLog !== undefined, 'a test topology has an event log', { topic });
      const flow = options as KafkaFlow;
      return eventLog.topic(topic, settingsOf(flow, purpose), flow);
    },
  };
  return { name: 'kafka', apply: ({ hooks }) => hooks.propagator.for('kafka').tap(() => recipe) };
}

/** What the propagator sets for its own topics, as far as it concerns the flow of events. */
const KEPT = {
  events: {},
  letters: { cleanup: 'delete', retentionMs: null, retentionBytes: null },
  state: { partitions: 1, cleanup: 'compact' },
  replies: { partitions: 1, cleanup: 'delete', retentionMs: 3_600_000 },
} as const;

/** Other brokers may know settings that ours does not, so those are ignored. */
function settingsOf({ partitions, settings }: KafkaFlow, purpose: StepContext['purpose']): TopicSettings {
  const known = Object.entries(settings).filter(([name, value]) => topicConfigFault(name, value) === null);
  return {
    ...changeTopicConfigs({ ...TOPIC_DEFAULTS, partitions: partitions ?? 1 }, known),
    ...KEPT[purpose ?? 'events'],
  };
}

function withOwnRegistry(schemas: Config['schemas'], log: PluginLog): Config['schemas'] {
  const subjectOf = ([topic, { subject }]: readonly [string, TopicSchemaConfig]): string => subject ?? `${topic}-value`;
  const all = Object.entries(schemas);
  const registered = new Set(all.filter(([, { schema }]) => schema !== undefined).map(subjectOf));
  const kept = all.flatMap(([topic, config]) => {
    if (config.from === undefined) return [[topic, config]];
    if (registered.has(subjectOf([topic, config]))) return [[topic, { ...config, from: 'registry' }]];
    log.warn(
      `topic ${topic}: its data is not checked, because only a registry has its schema: set schemas.${topic}.schema`,
    );
    return [];
  });
  return Object.fromEntries(kept);
}
