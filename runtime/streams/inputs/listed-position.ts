/** What the member of a stream's group at a broker copies there: the position that the ensemble has (E675). */

import type { MergePosition } from '../../../core/events/groups/merge-position.ts';
import type { ListedMember, ListedReader, TopicAddress } from '../../../core/hooks/listed-group.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import { hasPosition, type PositionPlace, readCheckpointOf } from './stored-position.ts';

interface Listed extends Pick<ListedReader, 'onOtherApp'> {
  readonly group: string;
  readonly place: PositionPlace;
  /** A reload may change them. */
  readonly inputs: () => readonly Topic[];
}

/**
 * The group is beside the state, and has its prefix: two apps that only read the same topics are not in each other's way.
 * @returns null unless the state is on a broker
 */
export function joinListedGroup({ group, place, inputs, onOtherApp }: Listed): ListedMember | null {
  const listing = place.state.broker?.listing;
  if (listing === undefined) return null;
  const listed = () =>
    inputs().flatMap((topic) => {
      const address = topic.broker?.listing?.address();
      return address != null && address.cluster === listing.address()?.cluster ? { topic, address } : [];
    });
  return listing.join(group, {
    inputs: () => listed().map(({ address }) => address),
    // From the znode, which each commit writes. This process may have lost the inputs to another one.
    async offsets(signal) {
      const position = await readCheckpointOf(place, signal);
      const all = new Map<TopicAddress, readonly number[]>();
      for (const { topic, address } of hasPosition(position) ? listed() : []) {
        const offsets = await offsetsIn(position, { topic, address, group, signal });
        const length = address.partitions;
        if (offsets !== null)
          all.set(
            address,
            Array.from({ length }, (_, partition) => offsets[partition] ?? 0),
          );
      }
      return all;
    },
    onOtherApp,
  });
}

interface Input {
  readonly topic: Topic;
  readonly address: TopicAddress;
  readonly group: string;
  readonly signal: AbortSignal;
}

/** Null if the position is still in the topic from which a move has copied this one. That move has set the offsets. */
async function offsetsIn({ merged }: MergePosition, { topic, address, group, signal }: Input) {
  const stored = merged.find((one) => one.topic === topic.name && one.topicId !== '');
  if (stored !== undefined) return stored.topicId === address.topicId ? stored.offsets : null;
  // The merge has not looked at this input yet. It will begin here.
  return (await topic.propagator.rewind?.offsetsOf?.(group, signal)) ?? [];
}
