/** Reaches the topic `<name>.merged` that a definition has stored up to data format 15. compat/pipelines/merged-topic.ts uses it. */

import type { TopicPlace } from '../../../core/events/plan/catalog.ts';
import { readUnsettled } from '../../app/services/catalog/leftovers.ts';
import type { StoredTopics } from '../../app/services/catalog/stored-topics.ts';
import type { StoredCopy } from '../pipelines/merged-topic.ts';

export function storedCopyOf(topics: StoredTopics, place: TopicPlace, group: string): StoredCopy {
  return {
    async look() {
      const partitions = await topics.use(place, async (topic) => topic.partitions);
      return partitions === null ? null : { partitions, hasOtherGroup: await topics.hasOtherGroup(place, group) };
    },
    async readUnsettled(visit) {
      await topics.use(place, async (topic) => {
        const written = await topic.writtenEnds?.();
        const readFrom = (offsets: readonly number[]) => topic.readFrom(offsets, written);
        const { deliveries } = await readUnsettled(topics.znodes, { ...topic, readFrom }, group);
        for await (const some of deliveries) await visit(some);
      });
    },
    async delete() {
      await topics.use(place, async (topic) => {
        await topic.delete();
        await topic.deleteGroup(group);
      });
      // That does not find a topic whose deletion a crash has interrupted.
      if (place.propagator === 'log') await topics.delete(place);
    },
  };
}
