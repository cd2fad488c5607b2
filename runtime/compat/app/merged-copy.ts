/** Reaches the topic `<name>.merged` that a definition has stored up to data format 15. compat/pipelines/merged-topic.ts uses it. */

import type { TopicPlace } from '../../../core/events/plan/catalog.ts';
import type { StoredTopics } from '../../app/services/catalog/stored-topics.ts';
import type { StoredCopy } from '../pipelines/merged-topic.ts';
import { leftEventsIn } from '../streams/left-events.ts';

export function storedCopyOf(topics: StoredTopics, place: TopicPlace, group: string): StoredCopy {
  return {
    async look() {
      const partitions = await topics.use(place, async (topic) => topic.partitions);
      return partitions === null ? null : { partitions, hasOtherGroup: await topics.hasOtherGroup(place, group) };
    },
    async readUnsettled(visit) {
      await topics.use(place, async (topic) => {
        for await (const some of await leftEventsIn(topics.znodes, topic, { group })) await visit(some);
      });
    },
    async delete() {
      await topics.use(place, async (topic) => {
        await topic.delete();
        // Kafka deletes the offsets with their topic.
        if (place.propagator === 'log') await topic.deleteGroup(group);
      });
      // That does not find a topic whose deletion a crash has interrupted.
      if (place.propagator === 'log') await topics.delete(place);
    },
  };
}
