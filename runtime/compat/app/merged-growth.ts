/** A script may still grow `<name>.merged`, which stores nothing. It gets the response that it got while that was a topic. */

import { flowOf } from '../../../core/events/plan/config-shape.ts';
import type { Pipelines } from '../../pipelines/pipelines.ts';

/** Whether it is such a topic. @throws RangeError if its definition has state */
export async function growsNothing(pipelines: Pipelines | null, topic: string): Promise<boolean> {
  if (pipelines?.isUnstored(topic) !== true) return false;
  const steps = pipelines.declared.flatMap((one) => (one.topic === topic ? one.operators : []));
  if (!steps.some((step) => flowOf(step).isHeld)) return true;
  const { MERGES } = await import('../../pipelines/running/growth/obstacles.ts');
  throw new RangeError(`topic ${topic} cannot grow: its definition ${MERGES}`);
}
