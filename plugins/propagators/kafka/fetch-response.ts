/**
 * Reads a Fetch response, and unpacks only as many of its batches as fit a budget. The client library would unpack all of them at once:
 * a megabyte of compressed batches can take a gigabyte. The batches that are left out are fetched again.
 *
 * The library unpacks a single batch without a limit, so the budget can be exceeded by one batch.
 * Source: Kafka's `FetchResponse.json`, versions 13 to 17.
 */

import { type fetchV17, Reader, type RecordsBatch, ResponseError, readRecordsBatch } from '@platformatic/kafka';

const UNPACKED_BYTES_MAX = 8 << 20;
/** The approximate memory overhead of a decoded record, or of one of its headers. */
const PART_BYTES = 128;
/** The offset of a batch and its length. */
const BATCH_PREFIX_BYTES = 12;
const CORRUPT_MESSAGE = 2;

/** @throws ResponseError if the response or one of its partitions has an error code */
export function readFetchResponse(_id: number, key: number, version: number, input: Reader): fetchV17.FetchResponse {
  const budget = { bytes: UNPACKED_BYTES_MAX };
  const throttleTimeMs = input.readInt32();
  const errorCode = input.readInt16();
  const sessionId = input.readInt32();
  const responses = input.readArray(() => ({
    topicId: input.readUUID(),
    partitions: input.readArray(() => readPartition(input, budget)),
  }));
  const response = { throttleTimeMs, errorCode, sessionId, responses };
  const errors: Record<string, [number, null]> = errorCode === 0 ? {} : { '': [errorCode, null] };
  for (const [topic, { partitions }] of responses.entries()) {
    for (const [index, { errorCode: code }] of partitions.entries()) {
      if (code !== 0) errors[`/responses/${topic}/partitions/${index}`] = [code, null];
    }
  }
  if (Object.keys(errors).length > 0) throw new ResponseError(key, version, errors, response);
  return response;
}

function readPartition(input: Reader, budget: { bytes: number }): fetchV17.FetchResponsePartition {
  const partition = {
    partitionIndex: input.readInt32(),
    errorCode: input.readInt16(),
    highWatermark: input.readInt64(),
    lastStableOffset: input.readInt64(),
    logStartOffset: input.readInt64(),
    abortedTransactions: input.readArray(() => ({ producerId: input.readInt64(), firstOffset: input.readInt64() })),
    preferredReadReplica: input.readInt32(),
  };
  const size = Math.max(0, input.readUnsignedVarInt() - 1);
  const records: RecordsBatch[] = [];
  const end = input.position + size;
  // A broker may cut off the last batch.
  for (let at = input.position; budget.bytes > 0 && at + BATCH_PREFIX_BYTES <= end; ) {
    const next = at + BATCH_PREFIX_BYTES + input.peekInt32(at + 8);
    if (next > end) break;
    let batch: RecordsBatch;
    try {
      batch = readRecordsBatch(Reader.from(input.buffer.subarray(at, next)));
    } catch {
      // The batches before it, and other partitions, are still delivered.
      if (records.length === 0) partition.errorCode = CORRUPT_MESSAGE;
      break;
    }
    records.push(batch);
    for (const record of batch.records) budget.bytes -= recordBytes(record);
    at = next;
  }
  input.skip(size);
  return { ...partition, records };
}

/** Estimates a record's size in memory. */
export function recordBytes({ length, headers }: RecordsBatch['records'][number]): number {
  return length + (1 + headers.length) * PART_BYTES;
}
