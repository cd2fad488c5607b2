/**
 * Asks the brokers where a stream continues if its ensemble has no position: after a move, or on a new ensemble.
 * core/events/groups/first-position.ts decides what their offsets are worth.
 */

import { inputsInDoubt, type Trace, takesListedOffsets } from '../../../core/events/groups/first-position.ts';
import type { InputPosition } from '../../../core/events/groups/merge-position.ts';
import { readStateEvent, STEP_LIST_ENTRY } from '../../../core/events/operators/state-log.ts';
import { STEPS_OPERATOR } from '../../../core/events/plan/outline.ts';
import { removalFor } from '../../../core/events/reprocess/discarded-records.ts';
import { groupPath } from '../../../core/events/topics/names.ts';
import type { ListedOffset, TopicAddress } from '../../../core/hooks/listed-group.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { retry } from '../../kit/retry.ts';
import { takeTurn } from '../../kit/take-turn.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import type { PositionPlace } from './stored-position.ts';

interface Search {
  readonly group: string;
  readonly storesState: boolean;
  /** Those on a broker. */
  readonly inputs: readonly Topic[];
  readonly place: PositionPlace;
  readonly signal: AbortSignal;
}

export interface FirstPosition {
  /** The other inputs are read from their start. */
  readonly merged: readonly InputPosition[];
  /** Whether an app with another ensemble has left it. */
  readonly isInherited: boolean;
  /** It cannot begin unless this is empty. */
  readonly inDoubt: readonly string[];
}

export async function findFirstPosition(search: Search): Promise<FirstPosition> {
  const { group, storesState, place, signal } = search;
  const inputs = (await Promise.all(search.inputs.map((topic) => lookAt(topic, search)))).flat();
  const listing = place.state.broker?.listing;
  // A state on the event log is lost with its ensemble.
  const trace = listing === undefined ? 'none' : await traceIn(place, signal);
  const hasEarlierGroup = inputs.some((input) => input.hasEarlierGroup);
  const takesListed = takesListedOffsets({ trace, storesState, hasEarlierGroup });
  const found = await Promise.all(
    inputs.map(async (input) => {
      const isListed = listing !== undefined && listing.address()?.cluster === input.address.cluster;
      const listed = isListed && takesListed ? await listing.offsetsOf(group, input.address, signal) : [];
      const offsets = listed.length > 0 ? listed : input.moved;
      return { ...input, isListed, offsets, hasOffsets: offsets.length > 0, mayLag: offsets.some((one) => one.mayLag) };
    }),
  );
  return {
    merged: found.flatMap(({ topic, address, offsets, starts, hasOffsets }) => {
      const offsetIn = (partition: number) => offsets.find((one) => one.partition === partition)?.offset;
      return hasOffsets
        ? { topic, topicId: address.topicId, offsets: starts.map((at, one) => offsetIn(one) ?? at) }
        : [];
    }),
    isInherited: found.some(({ offsets }) => offsets.some(({ isOurs }) => isOurs)),
    inDoubt: inputsInDoubt(trace, found),
  };
}

/** Empty for a broker without such groups. */
async function lookAt(topic: Topic, search: Search) {
  const { group, signal } = search;
  const { bounds, rewind, external } = topic.propagator;
  if (bounds === undefined || rewind === undefined) return [];
  const { ends } = await bounds.extent(signal);
  const address = external?.listing?.address();
  if (address == null) return [];
  const [starts, earlier, moved] = await Promise.all([
    rewind.offsetsAt('start', signal),
    rewind.offsetsOf?.(group, signal),
    movedOffsets(topic, address, search),
  ]);
  const hasEvents = ends.some((end, partition) => end > (starts[partition] ?? 0));
  return [{ topic: topic.name, address, starts, moved, hasEvents, hasEarlierGroup: (earlier ?? []).length > 0 }];
}

/** A move leaves a pipeline's offsets only at the broker. If the pipeline has read on from there, the ensemble has its offsets again. */
async function movedOffsets(topic: Topic, address: TopicAddress, search: Search): Promise<readonly ListedOffset[]> {
  const { group, place, signal } = search;
  const onLog = await retry(() => place.znodes.read(groupPath(group, topic.name)), { time: place.seams, signal });
  const offsets = onLog === null ? [] : await topic.broker?.listing?.offsetsOf(group, address, signal);
  return (offsets ?? []).filter(({ isOurs }) => !isOurs);
}

async function traceIn({ state, seams }: PositionPlace, signal: AbortSignal): Promise<Trace> {
  let [hasRecords, isMerged] = [false, false];
  for await (const events of state.propagator.scan(signal)) {
    for (const event of events) {
      hasRecords ||= removalFor(event.partitionkey ?? '') !== null;
      const { partition, operator, key, value } = readStateEvent(event) ?? {};
      if (partition === 0 && operator === STEPS_OPERATOR && key === STEP_LIST_ENTRY)
        isMerged = propertiesOf(value).isMerged === true;
    }
    await takeTurn(seams.clock);
  }
  if (isMerged) return 'merged';
  return hasRecords ? 'other' : 'none';
}
