/** Reads a Kafka topic without a consumer group, and remembers how far it has come. */

import type { CloudEvent, ScannedEvents, TopicCursor } from 'threadkeeper/plugin';
import { type KafkaCluster, kafkaCode } from './cluster.ts';
import { isCopy } from './copy-format.ts';
import { eventsIn, fetchBatches, fetchStored, offsetsAt, type ReadBatches } from './reading.ts';

/** How long the broker holds a fetch: while an open transaction keeps the reader from the end, and while nothing new comes. */
const REST_WAIT_MS = 50;
export const MORE_WAIT_MS = 500;
const WHAT = 'reading';

interface CursorOptions {
  readonly partitions: readonly number[];
  readonly from: 'start' | 'end';
  readonly bytesMax: number;
  readonly signal: AbortSignal;
}

export async function openCursor(cluster: KafkaCluster, options: CursorOptions): Promise<TopicCursor> {
  const { partitions, from, bytesMax } = options;
  const offsets = (place: 'start' | 'end' | 'written end', signal: AbortSignal) =>
    cluster.withRetries(WHAT, () => offsetsAt(cluster, partitions, place), { signal });
  const next = new Map(await offsets(from, options.signal));
  const fetch = (
    wanted: ReadonlyMap<number, number>,
    maxWaitMs: number,
    signal: AbortSignal,
  ): Promise<readonly ReadBatches[]> => {
    signal.throwIfAborted();
    const limits = { maxWaitMs, bytesMax, unpacking: cluster.unpacking };
    const once = () =>
      fetchKept(cluster, wanted, async (from) => fetchBatches(cluster, await cluster.layout(), from, limits));
    return cluster.withRetries(WHAT, once, { signal });
  };
  return {
    async *rest(signal): AsyncGenerator<readonly CloudEvent[]> {
      // A transaction that ZooKeeper has committed may still be open here, so read up to the end of everything written.
      const end = await offsets('written end', signal);
      const left = () => new Map([...next].filter(([partition, offset]) => offset < (end.get(partition) ?? 0)));
      for (let wanted = left(); wanted.size > 0; wanted = left()) {
        for (const read of await fetch(wanted, REST_WAIT_MS, signal)) {
          const { events } = eventsIn(cluster.context.topic, read);
          next.set(read.partition, read.next);
          if (events.length > 0) yield events.map(({ event }) => event);
        }
      }
    },
    async untilMore(signal) {
      for (;;) {
        const reads = await fetch(new Map(next), MORE_WAIT_MS, signal);
        if (reads.some((read) => hasNews(cluster.topic, read))) return;
        for (const read of reads) next.set(read.partition, read.next);
      }
    },
  };
}

/** The next batches of a partition, as they are stored. */
export function batchesFrom(
  cluster: KafkaCluster,
  { partition, from, bytesMax }: Record<'partition' | 'from' | 'bytesMax', number>,
  signal: AbortSignal,
) {
  const fetch = (kept: ReadonlyMap<number, number>) =>
    fetchStored(cluster, { partition, from: kept.get(partition) ?? from, bytesMax, maxWaitMs: 0 });
  return cluster.withRetries(WHAT, () => fetchKept(cluster, new Map([[partition, from]]), fetch), { signal });
}

/** Retention may remove an offset just before its fetch, which would then fail for ever. So it continues with what is left. */
async function fetchKept<Read>(
  cluster: KafkaCluster,
  wanted: ReadonlyMap<number, number>,
  fetch: (from: ReadonlyMap<number, number>) => Promise<Read>,
): Promise<Read> {
  try {
    return await fetch(wanted);
  } catch (error) {
    if (kafkaCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error;
    const starts = await offsetsAt(cluster, [...wanted.keys()], 'start');
    return await fetch(new Map(Array.from(wanted, ([one, offset]) => [one, Math.max(offset, starts.get(one) ?? 0)])));
  }
}

/** The copy of a commit comes before its records. A reader that woke up for it would only wait for the open transaction. */
export function hasNews(topic: string, { batches }: ReadBatches): boolean {
  return batches.some(({ batch }) => batch.records.some(({ key }) => !isCopy(topic, key)));
}

interface ScanOptions {
  readonly partition: number;
  readonly offset: number;
  readonly signal: AbortSignal;
  readonly fetch: (from: number, maxWaitMs: number) => Promise<ReadBatches>;
  /** Also gets the aborted batches. */
  readonly onRead?: (read: ReadBatches) => void;
}

/** Reads a partition from an offset. A negative offset counts from the partition's end. */
export async function* scanFrom(
  cluster: KafkaCluster,
  { partition, offset, fetch, signal, onRead }: ScanOptions,
): AsyncGenerator<ScannedEvents> {
  const offsetAt = async (place: 'start' | 'written end'): Promise<number> =>
    (await cluster.withRetries(WHAT, () => offsetsAt(cluster, [partition], place), { signal })).get(partition) ?? 0;
  const [start, end] = await Promise.all([offsetAt('start'), offsetAt('written end')]);
  let maxWaitMs = 0;
  for (let next = Math.max(start, offset < 0 ? end + offset : offset); next < end;) {
    const once = () =>
      fetchKept(cluster, new Map([[partition, next]]), (from) => fetch(from.get(partition) ?? next, maxWaitMs));
    const read = await cluster.withRetries(WHAT, once, { signal });
    // The records exist, so only an open transaction is a reason to wait.
    maxWaitMs = read.next > next ? 0 : REST_WAIT_MS;
    next = read.next;
    onRead?.(read);
    yield { events: eventsIn(cluster.context.topic, read).events, next, end, ...(read.hasGaps && { hasGaps: true }) };
  }
}
