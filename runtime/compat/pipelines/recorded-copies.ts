/** A test may ask at any time which events a definition's `<name>.merged` and `<name>.handler` have had, so the kit reads both. */

import { keepTopicsOf } from '../../../core/compat/keep-names.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import type { Pipelines } from '../../pipelines/pipelines.ts';

/** @param onMerged  the other topic's events are published as usual */
export async function recordCopies(
  { services }: Pipelines,
  onMerged: (topic: string, event: CloudEvent) => void,
): Promise<void> {
  for (const pipeline of services.pipelines())
    for (const topic of keepTopicsOf([pipeline.config])) await services.keepTopics.write(topic, pipeline);
  for (const { name, feed, isStored } of services.topics.all())
    if (!isStored) feed.listen({ next: (event) => onMerged(name, event), complete() {} });
}
