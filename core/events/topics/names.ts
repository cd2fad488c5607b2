/**
 * The znodes of topics and consumer groups, and the names that these may have.
 *
 *     /threadkeeper/topics/<topic>                     settings (topic-settings.ts)
 *     /threadkeeper/topics/<topic>/partitions/<p>      owner and its epoch (partition-owner.ts)
 *     /threadkeeper/topics/<topic>/copied              how far a copy from another log has come (copied-from.ts)
 *     /threadkeeper/topics/<topic>/noted-<other>       a state topic may have position notes of the other topic (position-note.ts)
 *     /threadkeeper/groups/<group>/<topic>             members and assignment (group-state.ts)
 *     /threadkeeper/groups/<group>/<topic>/<p>         committed offset (group-state.ts)
 *     /threadkeeper/group-members/<group>              Kafka clients in the group, for a restart (kafka/groups/saved-group.ts)
 *     /threadkeeper/transactions/<producer id>         the last transaction of the producer that was committed (outcome.ts)
 *     /threadkeeper/transactional-ids/<id>             the transactions of a Kafka client (kafka/transactions/transaction-znode.ts)
 *     /threadkeeper/producer-ids                       the data format, and the first number that no producer has
 *     /threadkeeper/cluster-id                         how Kafka's clients tell this ensemble from others
 *
 * A name becomes part of a znode path and of a file path. Kafka's rule for names is safe for both.
 */

import { unknownTopic } from '../../kit/errors.ts';

export const TOPICS_PATH = '/threadkeeper/topics';
/** Has a child for each topic that a pipeline has created for itself, with any propagator. */
export const OWN_TOPICS_PATH = '/threadkeeper/own-topics';
export const GROUPS_PATH = '/threadkeeper/groups';
export const GROUP_MEMBERS_PATH = '/threadkeeper/group-members';
export const TRANSACTIONS_PATH = '/threadkeeper/transactions';
export const PRODUCER_IDS_PATH = '/threadkeeper/producer-ids';
export const CLUSTER_ID_PATH = '/threadkeeper/cluster-id';

const NAME = /^(?!\.{1,2}$)[\w.-]{1,200}$/;

/** @throws RangeError for an invalid name */
export function checkName(kind: 'topic' | 'group', name: string): string {
  if (NAME.test(name)) return name;
  const message = `"${name}" is not a valid name for a ${kind}: use 1 to 200 letters, digits, and . _ -`;
  throw kind === 'topic' ? unknownTopic(message) : new RangeError(message);
}

export function topicPath(topic: string): string {
  return `${TOPICS_PATH}/${topic}`;
}

export function partitionsPath(topic: string): string {
  return `${TOPICS_PATH}/${topic}/partitions`;
}

export function partitionPath(topic: string, partition: number): string {
  return `${TOPICS_PATH}/${topic}/partitions/${partition}`;
}

export function copiedPath(topic: string): string {
  return `${TOPICS_PATH}/${topic}/copied`;
}

export function notedPath(stateTopic: string, topic: string): string {
  return `${TOPICS_PATH}/${stateTopic}/noted-${topic}`;
}

/** Groups of Kafka clients may have any name: one that `checkName` refuses is escaped. */
function znodeOfGroup(group: string): string {
  return NAME.test(group) ? group : `%${encodeURIComponent(group)}`;
}

export function groupRootPath(group: string): string {
  return `${GROUPS_PATH}/${znodeOfGroup(group)}`;
}

export function groupMembersPath(group: string): string {
  return `${GROUP_MEMBERS_PATH}/${znodeOfGroup(group)}`;
}

/** The group that a child of `GROUPS_PATH` is. */
export function groupOfZnode(znode: string): string {
  if (!znode.startsWith('%')) return znode;
  try {
    return decodeURIComponent(znode.slice(1));
  } catch {
    return znode; // made by hand
  }
}

export function groupPath(group: string, topic: string): string {
  return `${groupRootPath(group)}/${topic}`;
}

export function offsetPath(group: string, topic: string, partition: number): string {
  return `${groupRootPath(group)}/${topic}/${partition}`;
}

export function transactionPath(producerId: number): string {
  return `${TRANSACTIONS_PATH}/${producerId}`;
}

/** The topic of a pipeline's change log. */
export function stateTopicOf(pipeline: string): string {
  return `${pipeline}.state`;
}

/** Where a pipeline on a durable topic keeps its dead letters, unless the configuration names a topic. */
export function deadLetterTopicOf(pipeline: string): string {
  return `${pipeline}.dead-letters`;
}

/** The topic of a pipeline's replies, which is also the name by which requests address it. */
export function replyTopicOf(pipeline: string): string {
  return `${pipeline}.replies`;
}
