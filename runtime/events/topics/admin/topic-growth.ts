/**
 * Gives a topic more partitions. A key may move to another partition, so a group that has not read its events in the old one would lose
 * their order. Therefore a topic grows only once every group has read all of it, and nothing was published since. While it grows, its
 * partitions have no owner, so no events can be published.
 *
 * The alternative, groups that wait for old partitions, would tie independent partitions together: each fetch, commit and rebalance would
 * have to know the history of each key. Growing is rare; reading is not.
 * Refused: a compacted topic (two partitions would have a last event of a key), and one whose groups keep state by partition (the state
 * of a key would stay behind). Lost: the order of a key across the change for groups that are created later or seek back, and the window
 * of deduplication (SPEC G23).
 */

import { encodeOffset, parseGroup } from '../../../../core/events/groups/group-state.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { stateTopicOf } from '../../../../core/events/state/state-log.ts';
import {
  GROUPS_PATH,
  groupOfZnode,
  groupPath,
  offsetPath,
  partitionPath,
  topicPath,
} from '../../../../core/events/topics/names.ts';
import { encodeOwner, UNOWNED } from '../../../../core/events/topics/partition-owner.ts';
import { encodeTopic, TOPIC_PARTITIONS_MAX, type TopicContent } from '../../../../core/events/topics/topic-settings.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import type { ConsumerGroup } from '../groups/consumer-group.ts';
import { PARTITIONS_MAX } from '../owners/owner-placement.ts';
import { TopicInUseError } from './topic-deletion.ts';

export interface Growth extends TopicContent {
  readonly topic: string;
  /** More than it has. */
  readonly partitions: number;
}

/** @throws RangeError for an invalid number, and for a topic that cannot grow */
export function checkGrowth({ topic, settings, partitions }: Omit<Growth, 'id'>): void {
  if (!Number.isInteger(partitions) || partitions > TOPIC_PARTITIONS_MAX)
    throw new RangeError(`topic ${topic}: ${partitions} partitions are outside 1 … ${TOPIC_PARTITIONS_MAX}`);
  if (partitions < settings.partitions)
    throw new RangeError(
      `topic ${topic} has ${settings.partitions} partitions, and can only grow, not to ${partitions}`,
    );
  if (settings.cleanup !== 'delete')
    throw new RangeError(
      `topic ${topic} is compacted and cannot grow: the last event of a key would stand in two partitions`,
    );
}

/** The groups that have ever read the topic, by name. @throws TopicInUseError for one that keeps state by partition */
export async function groupsOf(znodes: EventZnodes, topic: string): Promise<readonly string[]> {
  const groups: string[] = [];
  for (const group of (await znodes.children(GROUPS_PATH)).map(groupOfZnode).sort()) {
    if ((await znodes.read(groupPath(group, topic))) === null) continue;
    if ((await znodes.read(topicPath(stateTopicOf(group)))) !== null) {
      const why = `the operators of pipeline ${group} keep their state by partition: use a new topic for it`;
      throw new TopicInUseError(topic, `cannot grow: ${why}`);
    }
    groups.push(group);
  }
  return groups;
}

/** @throws TopicInUseError if the group has unread events, including parked and delayed ones */
export async function checkRead(group: ConsumerGroup): Promise<void> {
  const lag = (await group.exactLags()).reduce((sum, one) => sum + one.lag, 0);
  if (lag === 0) return;
  const why = `group ${group.name} has not read ${lag} events, whose keys would move: let it read them first`;
  throw new TopicInUseError(group.topic, `cannot grow: ${why}`);
}

/** Adds the partitions. The present ones must have no owner, and each group must have read all of them. */
export async function growTopic(znodes: EventZnodes, { topic, settings, id, partitions }: Growth): Promise<void> {
  const path = topicPath(topic);
  const added = Array.from({ length: partitions - settings.partitions }, (_, index) => settings.partitions + index);
  await createAll(
    znodes,
    added.map((index) => ({ path: partitionPath(topic, index), data: encodeOwner(UNOWNED) })),
  );
  // New partitions are read from their start, also by groups that begin at the end: they have read everything up to now.
  for (const group of await groupsOf(znodes, topic))
    await createAll(znodes, await offsetsOf(znodes, { group, topic, added }));
  const data = encodeTopic({ settings: { ...settings, partitions }, id });
  for (let isSet = false; !isSet; ) {
    const found = await znodes.read(path);
    isSet = (await znodes.commit([{ type: 'set', path, data, version: found?.version ?? -1 }])) === 'committed';
  }
}

export function publishedMeanwhile(topic: string): TopicInUseError {
  return new TopicInUseError(topic, 'cannot grow: something was published meanwhile; try again when that is read');
}

async function offsetsOf(
  znodes: EventZnodes,
  { group, topic, added }: { readonly group: string; readonly topic: string; readonly added: readonly number[] },
) {
  const path = groupPath(group, topic);
  const found = await znodes.read(path);
  const generation = found === null ? 0 : parseGroup(path, found.data).generation;
  const data = encodeOffset({ offset: 0, ahead: [], member: '', generation });
  return added.map((index) => ({ path: offsetPath(group, topic, index), data }));
}

/** Creates the missing ones. */
async function createAll(
  znodes: EventZnodes,
  wanted: readonly { readonly path: string; readonly data: Uint8Array }[],
): Promise<void> {
  for (let at = 0; at < wanted.length; ) {
    const some = wanted.slice(at, at + PARTITIONS_MAX);
    const there = await Promise.all(some.map(({ path }) => znodes.read(path)));
    const ops = some.flatMap((znode, index): ZnodeOp[] =>
      there[index] === null ? [{ type: 'create', ...znode }] : [],
    );
    // A conflict means that another process creates some of them too.
    if (ops.length === 0 || (await znodes.commit(ops)) === 'committed') at += PARTITIONS_MAX;
  }
}
