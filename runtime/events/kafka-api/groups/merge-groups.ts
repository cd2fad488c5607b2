/**
 * Shows each stream that merges to Kafka's tools as a group, like any other pipeline. It reads its inputs without a group, so the
 * offsets are those of its checkpoint, and no client can change them. A real group with the same name hides it.
 */

import { mergePositionIn, unsettledIn } from '../../../../core/events/groups/merge-position.ts';
import { type TopicPartition, topicPartition } from '../../../../core/events/kafka/groups/topic-partition.ts';
import { readCheckpoints } from '../../shared/checkpoints.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { DefinitionsOf } from '../../topics/disk/unread-inputs.ts';
import type { KnownTopics } from '../../topics/groups/known-topics.ts';

/** By group. */
export type MergeGroups = ReadonlyMap<string, ReadonlyMap<TopicPartition, { readonly offset: number }>>;

/** Only inputs on this event log count. A removed stream leaves its checkpoint, but must not leave a group that nobody can delete. */
export async function readMergeGroups(
  znodes: EventZnodes,
  topics: KnownTopics,
  definitionsOf: DefinitionsOf,
): Promise<MergeGroups> {
  const inputsOf = (checkpoint: unknown) => mergePositionIn(checkpoint).merged.map(({ topic }) => topic);
  const checkpoints = await readCheckpoints(znodes);
  await topics.refresh([...checkpoints.values()].flatMap(inputsOf));
  const offsetsIn = (checkpoint: unknown, topic: string) => {
    const id = topics.idOf(topic);
    const [offsets = []] = id === null ? [] : unsettledIn(topic, [checkpoint], 'all', id);
    return offsets.map((offset, partition) => [topicPartition(topic, partition), { offset }] as const);
  };
  return new Map(
    [...checkpoints].flatMap(([name, checkpoint]) => {
      const inputs = inputsOf(checkpoint).filter((topic) => definitionsOf(topic)?.includes(name) ?? true);
      const offsets = new Map(inputs.flatMap((topic) => offsetsIn(checkpoint, topic)));
      return offsets.size > 0 ? [[name, offsets] as const] : [];
    }),
  );
}
