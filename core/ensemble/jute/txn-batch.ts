/**
 * Consecutive txns of one epoch, as records of the log (txn-log.ts). The leader encodes them once; proposals carry these bytes, logs
 * append them, and replicas apply them. So the work of consensus is done once for each batch, not for each txn.
 */

import { JuteWriter, wordsOf } from '../../kit/jute-writer.ts';
import { epochOf, type Zxid } from '../../kit/zxid.ts';
import { appendRecord, ENTRY_OFFSET, entryLengthAt, isRecordAt, RECORD_OVERHEAD } from './txn-log.ts';

export interface TxnBatch {
  readonly first: Zxid;
  /** At least `first`. */
  readonly last: Zxid;
  /** One record for each zxid. The bytes never change. */
  readonly records: Uint8Array;
}

/** Gets a txn, whose entry is at `records[start…end)`. */
type EntryVisitor = (zxid: Zxid, start: number, end: number) => void;

export function txnCountOf({ first, last }: TxnBatch): number {
  return last - first + 1;
}

/** @param entries  at least one */
export function batchOf(first: Zxid, ...entries: readonly Uint8Array[]): TxnBatch {
  const writer = new JuteWriter(0);
  for (const entry of entries) appendRecord(writer, entry);
  return { first, last: (first + entries.length - 1) as Zxid, records: writer.detach() };
}

export function forEachEntry({ first, last, records }: TxnBatch, visit: EntryVisitor): void {
  const words = wordsOf(records);
  for (let zxid: number = first, at = 0; zxid <= last; zxid++) {
    const length = entryLengthAt(words, at);
    visit(zxid as Zxid, at + ENTRY_OFFSET, at + ENTRY_OFFSET + length);
    at += length + RECORD_OVERHEAD;
  }
}

/** Whether it has one record for each zxid, each with the right checksum, and nothing else. */
export function isIntact(batch: TxnBatch): boolean {
  const { first, last, records } = batch;
  const words = wordsOf(records);
  let at = 0;
  for (let left = txnCountOf(batch); left > 0; left--) {
    if (!isRecordAt(words, at, records.length)) return false;
    at += entryLengthAt(words, at) + RECORD_OVERHEAD;
  }
  return at === records.length && first <= last && epochOf(first) === epochOf(last);
}

/** The txns after one zxid and up to another. There must be at least one. */
export function sliceBatch(batch: TxnBatch, after: Zxid, through: Zxid): TxnBatch {
  if (after < batch.first && through >= batch.last) return batch;
  const first = Math.max(batch.first, after + 1) as Zxid;
  const last = Math.min(batch.last, through) as Zxid;
  let from = 0;
  let to = 0;
  forEachEntry({ ...batch, last }, (zxid, start, end) => {
    if (zxid === first) from = start - ENTRY_OFFSET;
    to = end - ENTRY_OFFSET + RECORD_OVERHEAD;
  });
  return { first, last, records: batch.records.subarray(from, to) };
}
