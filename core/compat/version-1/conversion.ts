/**
 * A batch of version 1 as Kafka's record batches: the same events with their keys, times and offsets, and the producer's numbers.
 *
 * A large batch becomes several, because many clients take only about a megabyte at once. Offsets that compaction has taken stay
 * gaps. Kafka's numbers are smaller: a producer's sequence begins again at 0 after 2^31 - 1, and its epoch after 2^15 - 1.
 */

import type { ProducerStamp } from '../../events/batch-bytes/batch-buffer.ts';
import { stampPlace } from '../../events/batch-bytes/batch-header.ts';
import { writeKafkaRecord } from '../../events/envelope/kafka-binding.ts';
import { EventBatchWriter } from '../../events/records/event-batch-writer.ts';
import { RecordBatchWriter } from '../../events/records/record-batch-writer.ts';
import type { BatchHeader } from './batch-header.ts';
import type { EventRecord } from './records.ts';

/** A batch that has grown to this is followed by another one. */
const BATCH_BYTES = 512 << 10;
const SEQUENCES = 2 ** 31;
const EPOCHS = 2 ** 15;

/** Returns batches with their offsets, in order. Empty for a batch without events or a producer. */
export function convertBatch(header: BatchHeader, records: readonly EventRecord[]): Buffer[] {
  const isDense = records.length === header.lastOffsetDelta + 1 && records.every(hasOwnKey);
  return isDense ? convertWhole(header, records) : convertSparse(header, records);
}

/** As producers have sent it, so that it can be written fast. */
function convertWhole(header: BatchHeader, records: readonly EventRecord[]): Buffer[] {
  const writer = new EventBatchWriter();
  const batches: Buffer[] = [];
  let first = 0;
  for (const [index, { event, timeMs }] of records.entries()) {
    writer.add(event, timeMs);
    if (writer.bytes < BATCH_BYTES && index < records.length - 1) continue;
    batches.push(placed(writer.finish(stampOf(header, first)), header, first));
    first = index + 1;
  }
  return batches;
}

/** What compaction has left, if only the producer's last sequence. */
function convertSparse(header: BatchHeader, records: readonly EventRecord[]): Buffer[] {
  const writer = new RecordBatchWriter();
  const batches: Buffer[] = [];
  let first = 0;
  for (const { event, key, timeMs, offset } of records) {
    const { value, headers } = writeKafkaRecord(event);
    const delta = offset - header.firstOffset;
    writer.add({ timeMs, key: key === null ? null : Buffer.from(key), value, headers, offsetDelta: delta - first });
    if (writer.bytes < BATCH_BYTES) continue;
    batches.push(placed(writer.finish(stampOf(header, first) ?? {}), header, first));
    first = delta + 1;
  }
  const stamp = stampOf(header, first);
  const lastOffsetDelta = header.lastOffsetDelta - first;
  if (lastOffsetDelta < 0 || (writer.count === 0 && stamp === null)) return batches;
  return [...batches, placed(writer.finish({ ...stamp, lastOffsetDelta }), header, first)];
}

function placed(batch: Buffer, { firstOffset, epoch }: BatchHeader, first: number): Buffer {
  stampPlace(batch, 0, { baseOffset: firstOffset + first, leaderEpoch: epoch });
  return batch;
}

function stampOf({ producerId, producerEpoch, sequence }: BatchHeader, first: number): ProducerStamp | null {
  if (producerId < 0) return null;
  const baseSequence = (sequence + first) % SEQUENCES;
  return { producerId, producerEpoch: producerEpoch % EPOCHS, baseSequence, isTransactional: false };
}

/** Whether the key is where Kafka's writer takes it from. */
function hasOwnKey({ key, event }: EventRecord): boolean {
  return key === (event.partitionkey ?? null);
}
