/**
 * Gives a topic more partitions. A key may move to another partition, so a group that has not read its events in the old one would lose
 * their order. Therefore a topic grows only once every group of pipelines and programs has read all of it, and nothing was published
 * since. Kafka clients get no such promise, as in Kafka. While a topic grows, its partitions have no owner, and producers try again.
 *
 * The alternative, groups that wait for old partitions, would tie independent partitions together: each fetch, commit and rebalance would
 * have to know the history of each key. Growing is rare; reading is not.
 * Refused: a topic whose pipelines have state, timers or waiting events, which are kept by partition and would stay behind.
 * Lost: the order of a key across the change for groups that are created later or seek back, and the window
 * of deduplication (SPEC G23).
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { encodeOffset, parseGroup } from '../../../../core/events/groups/group-state.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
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

/** @throws RangeError for an invalid number */
export function checkGrowth({ topic, settings, partitions }: Omit<Growth, 'id'>): void {
  if (!Number.isInteger(partitions) || partitions > TOPIC_PARTITIONS_MAX)
    throw new RangeError(`topic ${topic}: ${partitions} partitions are outside 1 … ${TOPIC_PARTITIONS_MAX}`);
  if (partitions < settings.partitions)
    throw new RangeError(
      `topic ${topic} has ${settings.partitions} partitions, and can only grow, not to ${partitions}`,
    );
}

/** The groups that pipelines or programs of this process have read the topic with. */
export async function groupsOf(znodes: EventZnodes, topic: string): Promise<readonly string[]> {
  const groups: string[] = [];
  for (const group of (await znodes.children(GROUPS_PATH)).map(groupOfZnode).sort()) {
    const path = groupPath(group, topic);
    const found = await znodes.read(path);
    // Only members of this process count generations here.
    if (found !== null && parseGroup(path, found.data).generation > 0) groups.push(group);
  }
  return groups;
}

/** @param state  the events of the pipeline's state topic  @throws TopicInUseError if an entry there is not deleted */
export async function checkNoState(
  { topic, pipeline }: { readonly topic: string; readonly pipeline: string },
  state: AsyncIterable<readonly CloudEvent[]>,
): Promise<void> {
  const live = new Set<string | undefined>();
  for await (const events of state) {
    for (const { partitionkey, data } of events) {
      if (data === undefined) live.delete(partitionkey);
      else live.add(partitionkey);
    }
  }
  if (live.size === 0) return;
  const why = `pipeline ${pipeline} keeps state, timers or waiting events by partition (entries: ${live.size})`;
  throw new TopicInUseError(topic, `cannot grow: ${why}; wait until it has none, or use a new topic`);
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
