/** The settings of a definition's topic `<name>.handler`: see keep-topics.ts. */

import { keepTopicsOf } from '../../../core/compat/keep-names.ts';
import { inputsOf, type PipelineShape } from '../../../core/events/plan/config-shape.ts';
import { isPlain } from '../../../core/events/plan/differences.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';

interface Definition<Propagator> {
  readonly config: PipelineShape;
  readonly propagator: Propagator;
}

/** Those that the configuration reads, unless it has them already. */
export function readKeepTopics<Propagator extends { readonly options: unknown }>(
  pipelines: readonly Definition<Propagator>[],
  known: readonly { readonly name: string }[],
  withSchemas: readonly string[],
) {
  const read = [...pipelines.flatMap(({ config }) => inputsOf(config)), ...withSchemas];
  return pipelines.flatMap((pipeline) =>
    keepTopicsOf([pipeline.config])
      .filter((name) => read.includes(name) && known.every((one) => one.name !== name))
      .map((name) => keepTopicOf(name, pipeline)),
  );
}

/** It has every value, whatever the definition's input drops, and any number of partitions. */
export function keepTopicOf<Propagator extends { readonly options: unknown }>(
  name: string,
  { config, propagator }: Definition<Propagator>,
) {
  const { use } = config.propagator;
  const given = propertiesOf(propagator.options);
  const { settings } = given;
  const ofLog = use === 'log' && { partitions: undefined, cleanup: undefined, dedupeMs: undefined };
  const hasCleanup = isPlain(settings) && 'cleanup.policy' in settings;
  const ofKafka = hasCleanup && { settings: { ...settings, 'cleanup.policy': 'delete' } };
  const options = ofLog || ofKafka ? { ...given, ...ofLog, ...ofKafka } : propagator.options;
  return { name, pipeline: config.name, use, propagator: { ...propagator, options }, purpose: 'events' as const };
}
