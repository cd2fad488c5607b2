/** A batch without records that covers a gap of offsets, so that each segment reaches to the next one. */

import { stampPlace } from '../../batch-bytes/batch-header.ts';
import { RecordBatchWriter } from '../../records/record-batch-writer.ts';

export interface OffsetGap {
  readonly from: number;
  /** After the last one. */
  readonly to: number;
  readonly epoch: number;
}

export function emptyBatch({ from, to, epoch }: OffsetGap): Buffer {
  const batch = new RecordBatchWriter().finish({ lastOffsetDelta: to - from - 1 });
  stampPlace(batch, 0, { baseOffset: from, leaderEpoch: epoch });
  return batch;
}
