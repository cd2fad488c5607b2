/**
 * Whatever reads a topic on Kafka again skips the events of erased keys (erased-events.ts). The exception is an erase from before the
 * upgrade, which has left no list. This says where a reprocess or a backfill may meet such events.
 */

import { erasedMsIn, unnotedErasesPath } from '../../../../core/events/erase/last-erase.ts';
import type { InputPosition } from '../../../../core/events/groups/merge-position.ts';
import { firstStoredMs } from '../../../../core/hooks/topic-rewind.ts';
import { jsonIn } from '../../../events/shared/znodes.ts';
import type { Topic } from '../../base/topics/topic.ts';
import type { PipelineServices } from '../../lifecycle/make-pipeline.ts';

/** The clocks of two machines may differ. */
const SKEW_MS = 60_000;

export async function unnotedEraseWarnings(
  { topics, znodes }: Pick<PipelineServices, 'topics' | 'znodes'>,
  storedName: string,
  { topic: name, offsets }: InputPosition,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const topic = topics.named(name);
  if (topic.propagator.external === undefined) return [];
  const upgradedMs = erasedMsIn(jsonIn((await znodes.read(unnotedErasesPath(storedName)))?.data ?? null));
  if (!(await hasEventsBefore(upgradedMs, topic, offsets, signal))) return [];
  return [`topic ${name} may have events of keys that you have erased before the upgrade: erase those keys again`];
}

/** Whether an event from these offsets on may have been stored by that time. */
export async function hasEventsBefore(
  timeMs: number | null,
  topic: Topic,
  offsets: readonly number[],
  signal: AbortSignal,
): Promise<boolean> {
  if (timeMs === null) return false;
  const firsts = await Promise.all(offsets.map((offset, partition) => storedMsAt(topic, partition, offset, signal)));
  return Math.min(...firsts) <= timeMs + SKEW_MS;
}

/** Infinity if the partition is empty, and -Infinity if its first record does not say. */
async function storedMsAt({ propagator }: Topic, partition: number, offset: number, signal: AbortSignal) {
  for await (const { events } of propagator.scanPartition(partition, offset, signal))
    if (events[0] !== undefined) return firstStoredMs({ ...events[0], partition }, propagator.rewind) ?? -Infinity;
  return Infinity;
}
