/**
 * The file with the producers of a partition at an offset, so that opening the partition reads only the batches after it.
 *
 *     .snapshot = version=1 2  checksum 4  count 4  { entry }        CRC-32C of all after the checksum
 *     entry     = producerId 8  epoch 2  lastSequence 4  lastOffset 8  offsetDelta 4  timeMs 8
 *                 coordinatorEpoch 4  transactionOffset 8            -1: none
 *
 * Kafka writes the last batch of each producer. We write all five, one entry each, so that a repeated batch is recognised after a change of
 * owner too. Kafka's reader takes the last entry. Source: `ProducerStateManager`.
 */

import { crc32c } from '../../../kit/crc32.ts';
import type { ProducerBatch, ProducerState } from './producer-states.ts';

const VERSION = 1;
const CHECKED_FROM = 6;
const HEADER = 10;
const ENTRY = 46;
const NO_BATCH: ProducerBatch = { lastSequence: -1, lastOffset: -1, offsetDelta: 0, atMs: -1 };

export function encodeSnapshot(producers: readonly ProducerState[]): Buffer {
  const entries = producers.flatMap((producer) => {
    const batches = producer.batches.length === 0 ? [NO_BATCH] : producer.batches;
    return batches.map((batch) => ({ producer, batch }));
  });
  const bytes = Buffer.alloc(HEADER + entries.length * ENTRY);
  bytes.writeInt16BE(VERSION, 0);
  bytes.writeInt32BE(entries.length, CHECKED_FROM);
  for (const [index, { producer, batch }] of entries.entries()) {
    const at = HEADER + index * ENTRY;
    bytes.writeBigInt64BE(BigInt(producer.producerId), at);
    bytes.writeInt16BE(producer.producerEpoch, at + 8);
    bytes.writeInt32BE(batch.lastSequence, at + 10);
    bytes.writeBigInt64BE(BigInt(batch.lastOffset), at + 14);
    bytes.writeInt32BE(batch.offsetDelta, at + 22);
    bytes.writeBigInt64BE(BigInt(batch.atMs), at + 26);
    bytes.writeInt32BE(producer.coordinatorEpoch, at + 34);
    bytes.writeBigInt64BE(BigInt(producer.transactionOffset ?? -1), at + 38);
  }
  bytes.writeInt32BE(crc32c(bytes, CHECKED_FROM, bytes.length), 2);
  return bytes;
}

/** Null for damaged bytes, and for those of another file. */
export function decodeSnapshot(bytes: Buffer): ProducerState[] | null {
  if (bytes.length < HEADER || bytes.readInt16BE(0) !== VERSION) return null;
  if (bytes.readInt32BE(2) !== crc32c(bytes, CHECKED_FROM, bytes.length)) return null;
  const producers = new Map<number, ProducerState>();
  for (let at = HEADER; at + ENTRY <= bytes.length; at += ENTRY) {
    const producerId = Number(bytes.readBigInt64BE(at));
    const lastSequence = bytes.readInt32BE(at + 10);
    const transactionOffset = Number(bytes.readBigInt64BE(at + 38));
    const batch = {
      lastSequence,
      lastOffset: Number(bytes.readBigInt64BE(at + 14)),
      offsetDelta: bytes.readInt32BE(at + 22),
      atMs: Number(bytes.readBigInt64BE(at + 26)),
    };
    producers.set(producerId, {
      producerId,
      producerEpoch: bytes.readInt16BE(at + 8),
      batches: lastSequence < 0 ? [] : [...(producers.get(producerId)?.batches ?? []), batch],
      coordinatorEpoch: bytes.readInt32BE(at + 34),
      transactionOffset: transactionOffset < 0 ? null : transactionOffset,
    });
  }
  return [...producers.values()];
}
