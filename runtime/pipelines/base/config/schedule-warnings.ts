/** Finds the generators whose ticks cannot start the runs of a pipeline's workflow. */

import { flowOf } from '../../../../core/events/plan/config-shape.ts';
import type { PipelineConfig } from './pipeline-config.ts';

/** @param startOn  of the pipeline's handler */
export function scheduleWarnings(
  pipelines: readonly PipelineConfig[],
  { topic, operators }: PipelineConfig,
  startOn: string | undefined,
): string[] {
  if (startOn === undefined || operators.length > 0) return [];
  return pipelines.flatMap(({ name, generator, topic: target }) => {
    const { ticks } = flowOf(generator);
    if (target !== topic || generator?.isOfHandler || ticks === undefined) return [];
    const { type, key, keyPerTick } = ticks;
    // Such ticks may be for a run that waits for them.
    if (key !== null && !keyPerTick && type !== startOn) return [];
    const fixes = [!keyPerTick && 'keyPerTick: true', type !== startOn && `type: ${JSON.stringify(startOn)}`].filter(
      Boolean,
    );
    const found = `the ticks of ${generator?.use} in pipeline ${name} do not each start a run`;
    return fixes.length === 0 ? [] : `${found}: add ${fixes.join(' and ')} to its options`;
  });
}
