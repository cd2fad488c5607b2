/** What both kinds of members of a group send to Kafka: those that read what it assigns (group.ts), and those of a merge (listed-member.ts). */

import type { Consumer, offsetCommitV9, offsetFetchV9 } from '@platformatic/kafka';
import type { ListedOffset } from 'threadkeeper/plugin';
import { callBroker } from './client.ts';
import type { CallBroker } from './cluster.ts';

const HEARTBEAT_MS = 2000;
const REBALANCE_TIMEOUT_MS = 60_000;
/** Metadata of our commits: offsets without it were set by another program. */
const OURS = 'threadkeeper';
/** The same while the app runs. Its state may then be ahead of the offsets. */
const OURS_RUNNING = `${OURS}, running`;
/** Pause between two commits for Kafka's tools. */
export const TELL_MS = 500;

export function sessionOptionsOf(sessionTimeout: number) {
  return {
    sessionTimeout,
    heartbeatInterval: Math.min(HEARTBEAT_MS, sessionTimeout / 3),
    // The client refuses one that is shorter than the session.
    rebalanceTimeout: Math.max(REBALANCE_TIMEOUT_MS, sessionTimeout),
  };
}

export interface TopicOffsets {
  /** Its name in Kafka. */
  readonly topic: string;
  readonly offsets: Iterable<readonly [partition: number, offset: number]>;
}

export async function commitOffsets(
  { consumer, coordinator }: { readonly consumer: Consumer; readonly coordinator: number },
  all: readonly TopicOffsets[],
  { isFinal }: { readonly isFinal: boolean },
): Promise<void> {
  const committedMetadata = isFinal ? OURS : OURS_RUNNING;
  const topics = all.map(({ topic, offsets }) => ({
    name: topic,
    partitions: Array.from(offsets, ([partitionIndex, offset]) => {
      return { partitionIndex, committedOffset: BigInt(offset), committedLeaderEpoch: -1, committedMetadata };
    }),
  }));
  const { groupId, generationId, memberId } = consumer;
  const request: offsetCommitV9.OffsetCommitRequest = [groupId, generationId, memberId ?? '', null, topics];
  await callBroker(consumer, 'OffsetCommit', coordinator, request);
}

interface GroupQuery {
  readonly groupId: string;
  readonly coordinator: number;
}

interface OffsetQuery extends GroupQuery {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** Leaves out the partitions that have none. */
export async function fetchOffsets(call: CallBroker, query: OffsetQuery): Promise<readonly ListedOffset[]> {
  return await fetchOffsetsIn(call, query, [{ name: query.topic, partitionIndexes: [...query.partitions] }]);
}

/** In any topic. */
export async function hasForeignOffsets(call: CallBroker, query: GroupQuery): Promise<boolean> {
  return (await fetchOffsetsIn(call, query, null)).some(({ isOurs }) => !isOurs);
}

async function fetchOffsetsIn(
  call: CallBroker,
  query: GroupQuery,
  topics: offsetFetchV9.OffsetFetchRequestTopic[] | null,
): Promise<readonly ListedOffset[]> {
  const group = { groupId: query.groupId, memberId: null, memberEpoch: -1, topics };
  const request: offsetFetchV9.OffsetFetchRequest = [[group], true];
  const { groups } = await call<typeof request, offsetFetchV9.OffsetFetchResponse>(
    'OffsetFetch',
    query.coordinator,
    request,
  );
  const found = groups.flatMap((one) => one.topics.flatMap(({ partitions }) => partitions));
  return found.flatMap(({ partitionIndex: partition, committedOffset, metadata }) => {
    const mayLag = metadata === OURS_RUNNING;
    const found = { partition, offset: Number(committedOffset), isOurs: mayLag || metadata === OURS, mayLag };
    return committedOffset < 0n ? [] : [found];
  });
}

export function joinedAs(consumer: Consumer | null): { readonly consumer: Consumer; readonly coordinator: number } {
  if (consumer === null || consumer.coordinatorId === null) throw new Error('the group is being joined');
  return { consumer, coordinator: consumer.coordinatorId };
}

/** Leaves the group. Without a response, the group waits for the session to end. */
export async function closeMember(consumer: Consumer): Promise<void> {
  await consumer.close().catch(() => closeWithoutLeaving(consumer));
}

export function closeWithoutLeaving(consumer: Consumer): Promise<void> {
  consumer.memberId = null;
  return consumer.close();
}
