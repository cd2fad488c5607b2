/**
 * Checks a client's batch before it is appended. One fault refuses the whole batch.
 *
 * Every batch is unpacked and its records are walked, because one batch that consumers cannot read blocks them forever.
 * Source: `ProduceRequest`, `UnifiedLog.analyzeAndValidateRecords` and `LogValidator` of Apache Kafka.
 */

import {
  BATCH_HEADER_SIZE,
  type BatchHeader,
  batchFault,
  CorruptBatchError,
  OversizedBatchError,
  readBatchHeader,
} from '../../batch-bytes/batch-header.ts';
import { VarintReader } from '../../batch-bytes/varint-reader.ts';
import { KafkaErrorCode } from '../../kafka/error-code.ts';
import { type Decompress, type RecordView, recordsIn } from '../../records/record-view.ts';
import { type Refusal, refusal } from './refusal.ts';

/** What a batch may unpack to, unless the topic allows larger batches than this. */
const UNPACKED_BYTES = 16 << 20;
/** Clients tell the records that a refusal names from the others of the batch. The limit keeps the response small. */
const NAMED_RECORDS_MAX = 1000;

export interface BatchRules {
  readonly batchBytesMax: number;
  /** Compaction never removes records without a key. */
  readonly needsKeys: boolean;
  /** Timestamps that producers may set, besides -1. Null: the partition sets them. */
  readonly timesMs: { readonly from: number; readonly to: number } | null;
}

/** Null for a valid batch. */
export function checkClientBatch(bytes: Buffer, rules: BatchRules, decompress: Decompress): Refusal | null {
  const fault = batchFault(bytes, 0, bytes.length);
  if (fault !== null) {
    const isOfAnotherKind = bytes.length < BATCH_HEADER_SIZE || bytes[16] !== 2;
    return refusal(isOfAnotherKind ? KafkaErrorCode.invalidRecord : KafkaErrorCode.corruptMessage, fault);
  }
  const header = readBatchHeader(bytes, 0);
  if (header.bytes !== bytes.length) return refusal(KafkaErrorCode.invalidRecord, 'expected one batch, found more');
  if (header.bytes > rules.batchBytesMax) {
    const reason = `a batch of ${header.bytes} bytes is larger than ${rules.batchBytesMax}`;
    return refusal(KafkaErrorCode.messageTooLarge, reason);
  }
  return checkHeader(header, rules) ?? checkRecords(bytes, header, rules, decompress);
}

function checkHeader(header: BatchHeader, { timesMs }: BatchRules): Refusal | null {
  const invalid = (reason: string): Refusal => refusal(KafkaErrorCode.invalidRecord, reason);
  if (header.isControl) return invalid('only transaction coordinators can write control batches');
  if (header.recordCount === 0) return invalid('the batch is empty');
  if (header.recordCount !== header.lastOffsetDelta + 1) {
    return invalid(`the batch says that it has ${header.recordCount} records, and ${header.lastOffsetDelta + 1}`);
  }
  if (header.producerId >= 0 && (header.baseSequence < 0 || header.producerEpoch < 0)) {
    return invalid(`producer ${header.producerId} sent no sequence or no epoch`);
  }
  if (header.producerId < 0 && header.isTransactional) return invalid('a transactional batch has no producer id');
  const { maxTimeMs } = header;
  if (timesMs === null || maxTimeMs === -1 || (maxTimeMs >= timesMs.from && maxTimeMs <= timesMs.to)) return null;
  const reason = `the timestamp ${maxTimeMs} is not between ${timesMs.from} and ${timesMs.to}`;
  return refusal(KafkaErrorCode.invalidTimestamp, reason);
}

function checkRecords(
  bytes: Buffer,
  header: BatchHeader,
  { needsKeys, batchBytesMax }: BatchRules,
  decompress: Decompress,
): Refusal | null {
  let limit = Math.max(UNPACKED_BYTES, batchBytesMax);
  const unpack: Decompress = (codec, packed, bytesMax) => {
    limit = Math.min(limit, bytesMax);
    return decompress(codec, packed, limit);
  };
  try {
    const keyless: number[] = [];
    let index = 0;
    for (const record of recordsIn(bytes, header, unpack)) {
      checkHeaders(record);
      if (needsKeys && record.keySize < 0 && keyless.push(index) === NAMED_RECORDS_MAX) break;
      index += 1;
    }
    if (keyless.length === 0) return null;
    return refusal(KafkaErrorCode.invalidRecord, 'a record has no key, and the topic is compacted', keyless);
  } catch (error) {
    if (error instanceof OversizedBatchError) {
      return refusal(KafkaErrorCode.messageTooLarge, `the batch unpacks to more than ${limit} bytes`);
    }
    if (error instanceof CorruptBatchError) return refusal(KafkaErrorCode.invalidRecord, error.message);
    throw error;
  }
}

/** Walks the headers without decoding them. @throws CorruptBatchError */
function checkHeaders({ body, valueEnd, end }: RecordView): void {
  const reader = new VarintReader(body.bytes, valueEnd, end);
  let left = reader.readVarint();
  for (; left > 0; left--) {
    if (reader.skipBytes() < 0) throw new CorruptBatchError('a header has no name');
    reader.skipBytes();
  }
  if (left < 0 || reader.at !== end) throw new CorruptBatchError('a record has a wrong header count');
}
