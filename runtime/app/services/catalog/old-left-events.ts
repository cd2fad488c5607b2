/** Reads what a pipeline of release 0.1.2 has left unsettled in a topic. Each of these events must count once. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { EventZnodes } from '../../../events/shared/event-znodes.ts';
import { readUnsettled } from './leftovers.ts';
import type { StoredTopic } from './stored-topics.ts';

interface Reader {
  readonly group: string;
  /** By partition: it skips the offsets before this one. */
  readonly offsets?: Readonly<Record<number, number>>;
}

export async function leftEventsIn(
  znodes: EventZnodes,
  topic: StoredTopic,
  { group, offsets = {} }: Reader,
): Promise<AsyncIterable<readonly Delivery[]>> {
  const written = await topic.writtenEnds?.();
  const moved = await topic.movedOffsets?.(group);
  const readFrom = (settled: readonly number[]) => {
    const firsts = settled.map((offset, partition) =>
      Math.max(moved?.get(partition) ?? offset, offsets[partition] ?? 0),
    );
    return topic.readFrom(firsts, written);
  };
  return (await readUnsettled(znodes, { ...topic, readFrom }, group)).deliveries;
}
