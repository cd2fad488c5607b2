/** The records of a batch that is not compressed. */
import { CorruptBatchError, readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import { type RecordView, recordsIn } from '../../../../../core/events/records/record-view.ts';

export function contentOf(batch: Buffer): readonly RecordView[] {
  return [...recordsIn(batch, readBatchHeader(batch, 0), refuse)];
}

function refuse(): never {
  throw new CorruptBatchError('it is compressed');
}
