/** Reaches a topic in which a stream has stored copies up to release 0.1.4. old-merged-topic.ts uses it. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { eventTimeMs } from '../../../../core/events/operators/event-clock.ts';
import type { TopicPlace } from '../../../../core/events/plan/catalog.ts';
import type { StoredCopy } from '../../../streams/inputs/old-merged-topic.ts';
import { leftEventsIn } from './old-left-events.ts';
import type { StoredTopics } from './stored-topics.ts';

const BATCH_MAX = 500;

export function storedCopyOf(topics: StoredTopics, place: TopicPlace, group: string): StoredCopy {
  return {
    async readUnsettled(visit) {
      await topics.use(place, async (topic) => {
        // Each partition has its own pass over the topic, so that none has to wait in memory.
        const leftIn = async function* (partition: number) {
          for await (const some of await leftEventsIn(topics.znodes, topic, { group }))
            yield* some.filter((one) => one.partition === partition);
        };
        const partitions = Array.from({ length: topic.partitions }, (_, partition) => leftIn(partition));
        try {
          for await (const some of inOrderOfTime(partitions)) await visit(some);
        } finally {
          await Promise.all(partitions.map((one) => one.return()));
        }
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

/** The steps have one clock now, so a partition that came after another would be late. */
async function* inOrderOfTime(partitions: readonly AsyncIterator<Delivery>[]): AsyncGenerator<readonly Delivery[]> {
  const heads: { readonly source: AsyncIterator<Delivery>; readonly delivery: Delivery; readonly timeMs: number }[] =
    [];
  const advance = async (source: AsyncIterator<Delivery>): Promise<void> => {
    const { done, value } = await source.next();
    if (done !== true) heads.push({ source, delivery: value, timeMs: eventTimeMs(value.event, 0) });
  };
  for (const source of partitions) await advance(source);
  const batch: Delivery[] = [];
  for (;;) {
    const earliest = heads.sort((a, b) => a.timeMs - b.timeMs).shift();
    if (earliest === undefined) return yield batch;
    if (batch.push(earliest.delivery) === BATCH_MAX) yield batch.splice(0);
    await advance(earliest.source);
  }
}
