/**
 * The control batch that ends a transaction. Its only record:
 *
 *     key   = version=0 2, type 2                0: abort, 1: commit
 *     value = version=0 2, coordinatorEpoch 4
 *
 * Source: `ControlRecordType` and `EndTransactionMarker` of Apache Kafka.
 */

import { type BatchHeader, CorruptBatchError } from '../batch-bytes/batch-header.ts';
import { RecordBatchWriter } from './record-batch-writer.ts';
import { recordsIn } from './record-view.ts';

export interface TransactionMarker {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly isCommit: boolean;
  readonly coordinatorEpoch: number;
}

const ABORT = 0;
const COMMIT = 1;

export function encodeMarker(marker: TransactionMarker & { readonly timeMs: number }): Buffer {
  const { producerId, producerEpoch, isCommit, coordinatorEpoch, timeMs } = marker;
  const key = Buffer.alloc(4);
  key.writeInt16BE(isCommit ? COMMIT : ABORT, 2);
  const value = Buffer.alloc(6);
  value.writeInt32BE(coordinatorEpoch, 2);
  const writer = new RecordBatchWriter();
  writer.add({ timeMs, key, value });
  return writer.finish({ producerId, producerEpoch, isTransactional: true, isControl: true });
}

/** Null for a control batch that says something else. @throws CorruptBatchError */
export function readMarker(batch: Buffer, header: BatchHeader): TransactionMarker | null {
  const [record] = recordsIn(batch, header, refuse);
  const { key = null, value = null } = record ?? {};
  if (key === null || value === null || key.length < 4 || value.length < 6) return null;
  const type = key.readInt16BE(2);
  if (type !== ABORT && type !== COMMIT) return null;
  const { producerId, producerEpoch } = header;
  return { producerId, producerEpoch, isCommit: type === COMMIT, coordinatorEpoch: value.readInt32BE(2) };
}

function refuse(): never {
  throw new CorruptBatchError('a control batch is compressed');
}
