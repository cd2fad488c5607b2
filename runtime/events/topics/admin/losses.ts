/**
 * Reads a whole topic to say what damage has cost it, and accepts that loss for an operator.
 *
 * A lost batch cannot say what it held. In a compacted topic, only a key with a readable record after the last loss of its
 * partition is certain. Any other key may have had a later record, and keys that only lost batches had cannot be named.
 */

import { isPositionEvent } from '../../../../core/events/groups/position-note.ts';
import type { Loss } from '../../../../core/events/records/loss.ts';
import { OffsetRanges } from '../../../../core/events/records/offset-ranges.ts';
import { readEvents } from '../batches.ts';
import { readPartition } from '../consume/topic-scan.ts';
import type { Partition } from '../partition.ts';
import type { TopicLog } from '../topic-log.ts';

export interface FoundLoss extends Loss {
  readonly partition: number;
  /** Timestamps of the nearest readable events on each side of the loss; null if the event or its timestamp is missing. */
  readonly after: string | null;
  readonly before: string | null;
}

export interface LossReport {
  readonly topic: string;
  /** Those that were not accepted before. */
  readonly losses: readonly FoundLoss[];
  /** Null unless the topic is compacted. */
  readonly keys: {
    readonly certain: number;
    readonly doubtful: number;
    /** The first doubtful ones. */
    readonly names: readonly string[];
  } | null;
}

interface LossOptions {
  readonly namesMax: number;
  readonly signal: AbortSignal;
}

/** @throws RangeError for a stopped partition, which has its own remedy */
export async function findLosses(topic: TopicLog, { namesMax, signal }: LossOptions): Promise<LossReport> {
  const losses: FoundLoss[] = [];
  const keys = { certain: 0, doubtful: 0, names: [] as string[] };
  for (const { index, stoppedFor } of topic.partitions) {
    if (stoppedFor !== null) throw new RangeError(`${topic.name}/${index} is stopped: ${stoppedFor}`);
  }
  for (const partition of topic.partitions) {
    const found = await survey(partition, signal);
    const lostTo = found.losses.reduce((most, { next }) => Math.max(most, next), 0);
    for (const loss of found.losses) losses.push(loss);
    for (const [key, offset] of found.latest) {
      if (offset >= lostTo) keys.certain += 1;
      else if (keys.doubtful++ < namesMax) keys.names.push(key);
    }
  }
  return { topic: topic.name, losses, keys: topic.settings.cleanup === 'delete' ? null : keys };
}

/** Accepts exactly the offsets of the report. Durable once it resolves. */
export async function acceptLosses(topic: TopicLog, { losses }: LossReport): Promise<void> {
  for (const partition of topic.partitions) {
    const own = losses.filter((loss) => loss.partition === partition.index);
    if (own.length > 0) await partition.acceptLosses(own);
  }
}

/** @returns also the offset of each key's last record, unless that deletes it */
async function survey(partition: Partition, signal: AbortSignal) {
  const { topic, index } = partition;
  const losses: FoundLoss[] = [];
  const latest = new Map<string, number>();
  let time: string | null = null;
  let timed = 0;
  await partition.uncache();
  for await (const { reply, from } of readPartition(partition, signal)) {
    if (reply.problem !== null && reply.isAccepted !== true) {
      const range = { first: Math.max(from, partition.start), next: reply.next };
      losses.push({ partition: index, ...range, message: reply.problem, after: time, before: null });
    }
    const events = readEvents(reply, { topic, partition: index, from, onProblem: () => undefined });
    for (const logged of { [Symbol.iterator]: () => events }) {
      const event = logged.event();
      if (isPositionEvent(event)) continue;
      const { time: written = null, partitionkey: key, data, data_base64: bytes } = event;
      time = written;
      for (; timed < losses.length; timed++) Object.assign(losses[timed] ?? {}, { before: time });
      if (key === undefined || !partition.isCompacted) continue;
      if (data === undefined && bytes === undefined) latest.delete(key);
      else latest.set(key, logged.offset);
    }
  }
  // Only a recovery knows of transactions that count as aborted because their marker is lost.
  const read = new OffsetRanges(losses);
  const others = partition.losses.filter((loss) => !read.covers(loss));
  return {
    losses: [...losses, ...others.map((loss) => ({ partition: index, ...loss, after: null, before: null }))],
    latest,
  };
}
