/**
 * Adapts a production configuration to a test topology, which has no threads and reaches no other machine.
 *
 * Handlers run on the test's thread. Topics of the `kafka` propagator are kept in the topology's log, after their options are checked.
 * A schema that would be registered with an external registry goes to the topology's own.
 */

import { TOPIC_DEFAULTS } from '../../../core/events/topics/topic-settings.ts';
import type { Plugin } from '../../../core/hooks/define.ts';
import type { PluginLog, Propagator, StepRecipe, TopicReading } from '../../../core/hooks/steps.ts';
import { invariant } from '../../../core/kit/assert.ts';
import type { Config, PipelineConfig, TopicSchemaConfig } from '../../events/pipeline/config/pipeline-config.ts';
import { PluginLoader } from '../../events/pipeline/plugins/plugin-loader.ts';

/** The options of `kafka` that change the flow of events. */
interface KafkaFlow extends TopicReading {
  readonly partitions: number | null;
}

const SILENT: PluginLog = { info: () => {}, warn: () => {} };

export async function withStandIns(config: Config): Promise<Config> {
  const kafka = config.pipelines.some(usesKafka) ? await kafkaStandIn() : null;
  const pipelines = config.pipelines.map((pipeline) => ({
    ...pipeline,
    handler: pipeline.handler === null ? null : { ...pipeline.handler, threads: 0 },
    propagator: kafka !== null && usesKafka(pipeline) ? { ...pipeline.propagator, inline: kafka } : pipeline.propagator,
  }));
  const schemas = Object.entries(config.schemas).map(([topic, schema]) => [topic, withOwnRegistry(schema)]);
  return { ...config, pipelines, schemas: Object.fromEntries(schemas) };
}

function usesKafka({ propagator }: PipelineConfig): boolean {
  return propagator.use === 'kafka' && propagator.inline === undefined;
}

async function kafkaStandIn(): Promise<Plugin> {
  const loader = new PluginLoader({ directory: '.', thread: 'main', log: SILENT, report: () => {} });
  await loader.loadStep(loader.hooks.propagator, 'kafka');
  const recipe: StepRecipe<Propagator> = {
    options: loader.hooks.propagator.recipeOf('kafka')?.options,
    create: (options, { topic, purpose, eventLog }) => {
      invariant(eventLog !== undefined, 'a test topology has an event log', { topic });
      const { partitions, from, prefetchBytes } = options as KafkaFlow;
      return eventLog.topic(
        topic,
        { ...TOPIC_DEFAULTS, partitions: purpose === 'state' ? 1 : (partitions ?? 1) },
        { from, prefetchBytes },
      );
    },
  };
  return { name: 'kafka', apply: ({ hooks }) => hooks.propagator.for('kafka').tap(() => recipe) };
}

/** Without `schema`, only the external registry knows it. */
function withOwnRegistry(config: TopicSchemaConfig): TopicSchemaConfig {
  return config.from === undefined || config.schema === undefined ? config : { ...config, from: 'registry' };
}
