/**
 * Makes batches of records that need not be events: what compaction keeps of a batch, the ends of transactions, and what
 * other programs may send.
 */

import { BatchBuffer, type BatchFacts } from '../batch-bytes/batch-buffer.ts';
import { BATCH_HEADER_SIZE, type BatchHeader, writeBatchHeader } from '../batch-bytes/batch-header.ts';
import type { RecordHeader, RecordView } from './record-view.ts';

export interface NewRecord {
  readonly timeMs: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  /** A Map will do. */
  readonly headers?: Iterable<RecordHeader>;
  /** Default: one more than the record before. */
  readonly offsetDelta?: number;
}

export class RecordBatchWriter {
  readonly #buffer = new BatchBuffer();
  #nextDelta = 0;

  get count(): number {
    return this.#buffer.count;
  }

  /** The batch's size so far, including the header. */
  get bytes(): number {
    return this.#buffer.end;
  }

  /**
   * One that is refused leaves the batch as it was.
   * @throws RangeError for a time that is not whole or beyond TIME_MS_MAX
   * @throws BatchTooLargeError
   */
  add({ timeMs, key, value, headers = [], offsetDelta = this.#nextDelta }: NewRecord): void {
    const buffer = this.#buffer;
    const at = buffer.putContent(buffer.beginRecord(timeMs, offsetDelta), { key, value, headers: [...headers] });
    buffer.endRecord(at, timeMs);
    this.#nextDelta = offsetDelta + 1;
  }

  /**
   * The batch; the writer begins the next one. It may be empty, for a producer whose sequence must not be forgotten.
   * @param facts  what differs from a plain batch of a producer without an id
   */
  finish(facts: Partial<BatchFacts> = {}): Buffer {
    const lastOffsetDelta = Math.max(this.#nextDelta - 1, 0);
    this.#nextDelta = 0;
    return this.#buffer.finish({ lastOffsetDelta, ...facts });
  }
}

/**
 * The batch with these of its records alone, not compressed. All that the header says stays, so that offsets, times and the
 * producer's sequence do.
 */
export function batchOf(header: BatchHeader, records: readonly RecordView[]): Buffer {
  const bytes = records.reduce((sum, { begin, end }) => sum + end - begin, BATCH_HEADER_SIZE);
  const batch = Buffer.allocUnsafeSlow(bytes);
  let at = BATCH_HEADER_SIZE;
  for (const { body, begin, end } of records) at += body.bytes.copy(batch, at, begin, end);
  writeBatchHeader(batch, 0, { ...header, bytes, codec: 'none', recordCount: records.length });
  return batch;
}
