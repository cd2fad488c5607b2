/** Finds the generators `cron` and `interval` whose ticks cannot start the runs of a pipeline's workflow. */

import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { Config, PipelineConfig } from './pipeline-config.ts';

const DEFAULT_TYPES = new Map<unknown, string>([
  ['cron', 'cron'],
  ['interval', 'tick'],
]);

/** @param startOn  of the pipeline's handler */
export function scheduleWarnings(
  { pipelines }: Config,
  { topic, operators }: PipelineConfig,
  startOn: string | undefined,
): string[] {
  if (startOn === undefined || operators.length > 0) return [];
  return pipelines.flatMap(({ name, generator, topic: target }) => {
    if (target !== topic || generator?.isOfHandler || !DEFAULT_TYPES.has(generator?.use)) return [];
    const { type = DEFAULT_TYPES.get(generator?.use), key, keyPerTick } = propertiesOf(generator?.options);
    // Such ticks may be for a run that waits for them.
    if (key != null && !keyPerTick && type !== startOn) return [];
    const fixes = [!keyPerTick && 'keyPerTick: true', type !== startOn && `type: ${JSON.stringify(startOn)}`].filter(
      Boolean,
    );
    const found = `the ticks of ${generator?.use} in pipeline ${name} do not each start a run`;
    return fixes.length === 0 ? [] : `${found}: add ${fixes.join(' and ')} to its options`;
  });
}
