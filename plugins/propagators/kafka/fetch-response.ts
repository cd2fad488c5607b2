/**
 * Reads a Fetch response, and unpacks its batches later, as far as they fit a budget. The client library would unpack all of them at
 * once and without a limit: a megabyte of compressed batches can take a gigabyte. The records that are left out are fetched again.
 *
 * Sources: Kafka's `FetchResponse.json`, versions 13 to 17; `DefaultRecordBatch`.
 */

import {
  type fetchV17,
  Reader,
  type RecordsBatch,
  ResponseError,
  readRecord,
  readRecordsBatch,
} from '@platformatic/kafka';
import { type BrokerGroups, isError } from 'threadkeeper/plugin';

/** About what a decoded record, or one of its headers, takes in memory beside its bytes. */
const PART_BYTES = 128;
/** For the records of one response. */
export const DECODED_BYTES_MAX = 8 << 20;
/** The offset of a batch and its length. */
const BATCH_PREFIX_BYTES = 12;
const LENGTH_AT = 8;
const ATTRIBUTES_AT = 21;
const LAST_DELTA_AT = 23;
const COUNT_AT = 57;
const HEADER_BYTES = 61;
const CODEC_BITS = 7;
const CODECS = [null, 'gzip', 'snappy', 'lz4', 'zstd'] as const;

export interface FetchedPartition extends Omit<fetchV17.FetchResponsePartition, 'records'> {
  /** Batches as they are stored. */
  readonly packed: Buffer;
}

export interface FetchResponse extends Omit<fetchV17.FetchResponse, 'responses'> {
  readonly responses: readonly { readonly topicId: string; readonly partitions: readonly FetchedPartition[] }[];
}

export interface Unpacking {
  readonly decompress: BrokerGroups['decompress'];
  /** Of one batch. */
  readonly batchBytesMax: number;
}

interface Reading extends Unpacking {
  /** Records before this offset are left out. */
  readonly from: number;
  /** What is left for the records of the response. The last one may exceed it. */
  readonly budget: { bytes: number };
  /** Whether the last batch is read to its end, beyond the budget. */
  readonly isWhole?: boolean;
}

/** @throws ResponseError if the response or one of its partitions has an error code */
export function readFetchResponse(_id: number, key: number, version: number, input: Reader): FetchResponse {
  const throttleTimeMs = input.readInt32();
  const errorCode = input.readInt16();
  const sessionId = input.readInt32();
  const responses = input.readArray(() => ({
    topicId: input.readUUID(),
    partitions: input.readArray(() => readPartition(input)),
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

function readPartition(input: Reader): FetchedPartition {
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
  const packed = size === 0 ? Buffer.alloc(0) : input.buffer.slice(input.position, input.position + size);
  input.skip(size);
  return { ...partition, packed };
}

/** The first batches of a partition. The last one may end early. @throws Error if the first one cannot be read */
export function unpackBatches(packed: Buffer, reading: Reading): RecordsBatch[] {
  const batches: RecordsBatch[] = [];
  for (const { at, next } of placesIn(packed)) {
    if (reading.budget.bytes <= 0) break;
    try {
      batches.push(unpackBatch(packed.subarray(at, Math.max(at, next)), reading));
    } catch (error) {
      if (batches.length > 0) break;
      throw new Error(`the batch at offset ${packed.readBigInt64BE(at)} ${faultOf(error, reading)}`);
    }
  }
  return batches;
}

/** @returns their bytes, and the offset after them */
export function wholeBatches(packed: Buffer, from: number): { readonly bytes: Buffer; readonly next: number } {
  const last = placesIn(packed).toArray().at(-1);
  const next = last && Number(packed.readBigInt64BE(last.at)) + packed.readInt32BE(last.at + LAST_DELTA_AT) + 1;
  return { bytes: packed.subarray(0, last?.next ?? 0), next: Math.max(from, next ?? 0) };
}

/** Where each batch begins and ends. A broker may cut off the last one, which is left out. */
function* placesIn(packed: Buffer): Generator<{ readonly at: number; readonly next: number }> {
  for (let at = 0; at + HEADER_BYTES <= packed.length;) {
    const next = at + BATCH_PREFIX_BYTES + packed.readInt32BE(at + LENGTH_AT);
    if (next > packed.length) return;
    yield { at, next };
    if (next < at + HEADER_BYTES) throw new Error(`the batch at offset ${packed.readBigInt64BE(at)} is too short`);
    at = next;
  }
}

function faultOf(error: unknown, { batchBytesMax }: Unpacking): string {
  if (!isError(error)) return `cannot be read: ${error}`;
  if (error.name !== 'OversizedBatchError') return `cannot be read: ${error.message}`;
  return `unpacks to more than ${batchBytesMax} bytes: raise the option batchBytesMax`;
}

function unpackBatch(bytes: Buffer, { decompress, batchBytesMax, from, budget, isWhole }: Reading): RecordsBatch {
  const attributes = bytes.readInt16BE(ATTRIBUTES_AT);
  // The library reads the header, as that of a plain batch without records.
  const header = Buffer.from(bytes.subarray(0, HEADER_BYTES));
  header.writeInt32BE(HEADER_BYTES - BATCH_PREFIX_BYTES, LENGTH_AT);
  header.writeInt16BE(attributes & ~CODEC_BITS, ATTRIBUTES_AT);
  header.writeInt32BE(0, COUNT_AT);
  const batch = { ...readRecordsBatch(Reader.from(header)), length: bytes.readInt32BE(LENGTH_AT) };
  const codec = CODECS[attributes & CODEC_BITS];
  if (codec === undefined) throw new Error(`its codec ${attributes & CODEC_BITS} is unknown`);
  const stored = bytes.subarray(HEADER_BYTES);
  const body = codec === null ? stored : decompress(codec, stored, batchBytesMax);
  const reader = Reader.from(Buffer.from(body.buffer, body.byteOffset, body.length));
  const fromDelta = from - Number(batch.firstOffset);
  for (let left = bytes.readInt32BE(COUNT_AT); left > 0; left--) {
    const record = readRecord(reader);
    if (record.offsetDelta < fromDelta) continue;
    batch.records.push(record);
    budget.bytes -= recordBytes(record);
    if (budget.bytes <= 0 && left > 1 && !isWhole) return { ...batch, lastOffsetDelta: record.offsetDelta };
  }
  return batch;
}

/** Estimates a record's size in memory. */
export function recordBytes({ length, headers }: RecordsBatch['records'][number]): number {
  return length + (1 + headers.length) * PART_BYTES;
}
