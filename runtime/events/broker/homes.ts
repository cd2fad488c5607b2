/** Finds the partitions of one owner that requests name. */

import { KafkaErrorCode } from '../../../core/events/kafka/error-code.ts';
import type { PartitionHome } from './partition-home.ts';

export interface PartitionLookup {
  /** Null: this owner does not lead it. */
  find(topic: string, partition: number): PartitionHome | null;
  /** Null for a topic without partitions here. */
  nameOf(topicId: string): string | null;
}

/** A request names a topic, or its id in newer versions. */
export interface AskedTopic {
  readonly name: string;
  readonly topicId: string;
}

const NO_ID = 'AAAAAAAAAAAAAAAAAAAAAA';

/** The partition, or the error code for the client. */
export function findHome(
  homes: PartitionLookup,
  { name, topicId }: AskedTopic,
  { partition, epoch = -1 }: { readonly partition: number; readonly epoch?: number },
): PartitionHome | number {
  const isById = name === '' && topicId !== NO_ID;
  const topic = isById ? homes.nameOf(topicId) : name;
  if (topic === null) return KafkaErrorCode.unknownTopicId;
  const home = homes.find(topic, partition);
  if (home === null) return KafkaErrorCode.notLeaderOrFollower;
  return home.checkEpoch(epoch) || home;
}
