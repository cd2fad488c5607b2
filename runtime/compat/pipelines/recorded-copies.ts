/** A test may ask at any time which events a definition's `<name>.merged` has had, so the kit reads it. */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { Pipelines } from '../../pipelines/pipelines.ts';

export async function recordCopies(
  { services }: Pipelines,
  onMerged: (topic: string, event: CloudEvent) => void,
): Promise<void> {
  for (const { name, feed, isStored } of services.topics.all())
    if (!isStored) feed.listen({ next: (event) => onMerged(name, event), complete() {} });
}
