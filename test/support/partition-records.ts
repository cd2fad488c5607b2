/** Batches for the tests of partition logs, and what a log holds as a list of words. */

import type { BatchFacts } from '../../core/events/batch-bytes/batch-buffer.ts';
import { type BatchHeader, readBatchHeader } from '../../core/events/batch-bytes/batch-header.ts';
import { RecordBatchWriter } from '../../core/events/records/record-batch-writer.ts';
import { recordsIn } from '../../core/events/records/record-view.ts';
import { readMarker } from '../../core/events/records/transaction-marker.ts';
import {
  type Isolation,
  PartitionLog,
  type PartitionLogOptions,
} from '../../runtime/events/storage/partition/partition-log.ts';
import { SEGMENT_DEFAULTS, type SegmentSettings } from '../../runtime/events/storage/partition/segment-settings.ts';
import { decompress } from '../../runtime/events/storage/records/batch-compression.ts';
import { memoryFileSystem } from '../../runtime/events/storage/segments/memory-file-system.ts';

export const TIME_MS = 1_700_000_000_000;

export interface Word {
  readonly value: string | null;
  readonly key?: string | null;
  readonly timeMs?: number;
}

/** One batch with a record for each word. */
export function batch(words: readonly (string | Word)[], facts: Partial<BatchFacts> = {}): Buffer {
  const writer = new RecordBatchWriter();
  for (const word of words) {
    const { value, key = null, timeMs = TIME_MS } = typeof word === 'string' ? { value: word } : word;
    writer.add({
      timeMs,
      key: key === null ? null : Buffer.from(key),
      value: value === null ? null : Buffer.from(value),
    });
  }
  return writer.finish(facts);
}

export interface LogOptions extends Partial<Omit<PartitionLogOptions, 'settings'>> {
  readonly settings?: Partial<SegmentSettings>;
}

/** A log in memory, epoch 1 and empty unless told otherwise; damage is an error of the test unless it listens. */
export function openLog({ settings, ...options }: LogOptions = {}): Promise<PartitionLog> {
  return PartitionLog.open({
    directory: '/log',
    epoch: 1,
    topicId: 'topic',
    version1: null,
    files: options.files ?? memoryFileSystem(),
    nowMs: () => TIME_MS,
    warn: (text) => {
      if (!text.includes('ends with an unfinished write')) throw new Error(text);
    },
    ...options,
    settings: { ...SEGMENT_DEFAULTS, ...settings },
  });
}

/** Appends and makes durable. */
export async function store(log: PartitionLog, ...batches: Buffer[]): Promise<void> {
  for (const next of batches) log.append(next, 'client');
  await log.sync();
}

/** The batches of a read, one by one. */
export function* batchesOf(
  views: readonly Buffer[],
): Generator<{ readonly header: BatchHeader; readonly bytes: Buffer }> {
  for (const view of views) {
    for (let at = 0; at < view.length;) {
      const header = readBatchHeader(view, at);
      yield { header, bytes: view.subarray(at, at + header.bytes) };
      at += header.bytes;
    }
  }
}

export interface Reading {
  readonly from?: number;
  readonly bytesMax?: number;
  readonly isolation?: Isolation;
}

/** All that a reader gets, as Kafka's consumers read: `offset value` for each record; damage as `lost first-last`. */
export function contentOf(log: PartitionLog, reading: Reading = {}): string[] {
  const { from = log.startOffset, bytesMax = 1 << 20, isolation = 'uncommitted' } = reading;
  const seen: string[] = [];
  for (let next = from; ;) {
    const result = log.read(next, { bytesMax, isolation });
    if (result.next === next) return seen;
    if (result.problem !== null) seen.push(`lost ${next}-${result.next - 1}`);
    const left = [...result.aborted].sort((a, b) => a.firstOffset - b.firstOffset);
    const aborted = new Set<number>();
    for (const { header, bytes } of batchesOf(result.batches)) {
      while (left[0] !== undefined && left[0].firstOffset <= header.baseOffset + header.lastOffsetDelta) {
        aborted.add(left.shift()?.producerId ?? -1);
      }
      if (header.isControl) {
        if (readMarker(bytes, header)?.isCommit === false) aborted.delete(header.producerId);
        continue;
      }
      if (header.isTransactional && aborted.has(header.producerId)) continue;
      for (const { offset, value } of recordsIn(bytes, header, decompress)) {
        if (offset >= next) seen.push(`${offset} ${value}`);
      }
    }
    next = result.next;
  }
}
