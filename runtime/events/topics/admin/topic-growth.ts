/**
 * Gives a topic more partitions while it is in use. A key may move to another partition, so a group that has not read the key's events
 * in the old one would lose their order:
 *
 *     pause the writes of this process ─▶ its groups read to the end ─▶ znodes ─▶ new partitions ─▶ resume
 *
 * Kafka clients are neither paused nor waited for. As in Kafka, a producer moves its keys when it next asks for metadata.
 * The alternative, groups that wait for old partitions, would tie independent partitions together: each fetch, commit and rebalance would
 * have to know the history of each key. Growing is rare; reading is not.
 * The pipelines of this process move the state of their operators (`StateMovers`).
 * Refused: a topic with such state in a pipeline that does not run, and one with an open decision (E470).
 * Lost: the order of a key across the change for groups that are created later or seek back, and the window
 * of deduplication (SPEC G23).
 */

import { encodeOffset, parseGroup } from '../../../../core/events/groups/group-state.ts';
import { isOperatorEntry } from '../../../../core/events/operators/state-log.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import { trackDecision, unfinishedText } from '../../../../core/events/scheduling/decision.ts';
import { readStoreEvent } from '../../../../core/events/state/record-format.ts';
import {
  GROUPS_PATH,
  groupOfZnode,
  groupPath,
  groupRootPath,
  offsetPath,
  partitionPath,
  topicPath,
} from '../../../../core/events/topics/names.ts';
import { encodeOwner, UNOWNED } from '../../../../core/events/topics/partition-owner.ts';
import { encodeTopic, TOPIC_PARTITIONS_MAX, type TopicContent } from '../../../../core/events/topics/topic-settings.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { EventZnodes } from '../../shared/event-znodes.ts';
import { scanPartition } from '../consume/topic-scan.ts';
import type { ConsumerGroup } from '../groups/consumer-group.ts';
import { PARTITIONS_MAX } from '../owners/owner-placement.ts';
import type { TopicLog } from '../topic-log.ts';
import { TopicInUseError } from './topic-deletion.ts';

/** The longest pause of this process's writes. */
const CATCH_UP_MS = 5000;
const LOOK_EVERY_MS = 10;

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
    if (await hasReadHere(znodes, group, topic)) groups.push(group);
  }
  return groups;
}

/** False for the group of a Kafka client. */
export async function isOwnGroup(znodes: EventZnodes, group: string): Promise<boolean> {
  for (const topic of await znodes.children(groupRootPath(group)))
    if (await hasReadHere(znodes, group, topic)) return true;
  return false;
}

async function hasReadHere(znodes: EventZnodes, group: string, topic: string): Promise<boolean> {
  const path = groupPath(group, topic);
  const found = await znodes.read(path);
  // Only members of this process count generations here.
  return found !== null && parseGroup(path, found.data).generation > 0;
}

/** The operators' entries and the open decisions in a pipeline's state topic. Each `read` continues where the last one has ended. */
export class GrowthObstacles {
  readonly #decisions = new Map<string, string>();
  readonly #live = new Set<string | undefined>();
  readonly #next = new Map<number, number>();

  async read(state: TopicLog, signal: AbortSignal): Promise<void> {
    for (const partition of state.partitions) {
      for await (const { events, next } of scanPartition(partition, signal, this.#next.get(partition.index))) {
        for (const { event } of events) {
          trackDecision(this.#decisions, readStoreEvent(event));
          if (!isOperatorEntry(event)) continue;
          if (event.data === undefined) this.#live.delete(event.partitionkey);
          else this.#live.add(event.partitionkey);
        }
        this.#next.set(partition.index, next);
      }
    }
  }

  /** @throws TopicInUseError if there are any */
  checkNone({ topic, name }: ConsumerGroup): void {
    if (this.#decisions.size > 0) throw new TopicInUseError(topic, `cannot grow: ${unfinishedText(name)}`);
    if (this.#live.size === 0) return;
    const why = `the operators of pipeline ${name} keep state by partition (entries: ${this.#live.size}), which moves only while they run`;
    const advice = `Start that pipeline. If it is gone for good, run "threadkeeper events forget ${name}"`;
    throw new TopicInUseError(topic, `cannot grow: ${why}. ${advice}`);
  }
}

/**
 * Resolves once the groups have read what the topic has when its open writes have ended. Pause its writes first.
 * @throws TopicInUseError if that takes too long, or a group without members has unread events
 */
export async function catchUp(
  topic: TopicLog,
  groups: readonly ConsumerGroup[],
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> {
  const waiting = new AbortController();
  const refusal = (why: string) => new TopicInUseError(topic.name, `cannot grow: ${why}`);
  let obstacle = 'a write has not ended, or a partition is not served; try again';
  clock.wait(CATCH_UP_MS, waiting.signal).then(
    () => waiting.abort(refusal(obstacle)),
    () => undefined, // it has ended in time
  );
  const wait = async (): Promise<void> => {
    while (topic.writes > 0) await clock.wait(LOOK_EVERY_MS, waiting.signal);
    const ends = await Promise.all(topic.partitions.map((partition) => partition.visibleEnd()));
    for (const group of groups) {
      for (let unread = await unreadBelow(group, ends); unread > 0; unread = await unreadBelow(group, ends)) {
        obstacle = `group ${group.name} has not read ${unread} events, whose keys would move: let it read them first`;
        if (group.memberCount === 0) throw refusal(obstacle);
        await clock.wait(LOOK_EVERY_MS, waiting.signal);
      }
    }
  };
  await raceAbort(raceAbort(wait(), waiting.signal), signal).finally(() => waiting.abort());
}

/** The lag in the partitions that the group has not read up to `ends`. It includes parked and delayed events. */
async function unreadBelow(group: ConsumerGroup, ends: readonly (number | null)[]): Promise<number> {
  const behind = (await group.exactLags()).filter(({ partition, offset }) => offset < (ends[partition] ?? 0));
  return behind.reduce((sum, { lag }) => sum + lag, 0);
}

/** Creates the znodes of the new partitions. The last transaction decides. */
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
  for (let isSet = false; !isSet;) {
    const found = await znodes.read(path);
    isSet = (await znodes.commit([{ type: 'set', path, data, version: found?.version ?? -1 }])) === 'committed';
  }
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
  for (let at = 0; at < wanted.length;) {
    const some = wanted.slice(at, at + PARTITIONS_MAX);
    const there = await Promise.all(some.map(({ path }) => znodes.read(path)));
    const ops = some.flatMap((znode, index): ZnodeOp[] =>
      there[index] === null ? [{ type: 'create', ...znode }] : [],
    );
    // A conflict means that another process creates some of them too.
    if (ops.length === 0 || (await znodes.commit(ops)) === 'committed') at += PARTITIONS_MAX;
  }
}
