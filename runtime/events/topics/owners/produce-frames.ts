/**
 * The request that each publish and each commit sends: Produce, version 9, for one topic. These are the bytes of its table in
 * core/events/kafka/messages/partitions.ts, which takes five calls for each field, and a buffer of its own.
 *
 *     request   key version id clientId 0 · transactionalId acks timeoutMs · [ name [ index records 0 ] 0 ] 0
 *     response  id 0 · [ name [ index errorCode baseOffset logAppendTimeMs logStartOffset [] null 0 ] 0 ] throttleTimeMs 0
 *
 * A list or a string begins with its length plus one, as an unsigned varint. Each 0 is a count of tagged fields.
 */

import { readLong } from '../../../../core/events/batch-bytes/batch-header.ts';
import { decodeResponse } from '../../../../core/events/kafka/frames.ts';
import { produce } from '../../../../core/events/kafka/messages/partitions.ts';
import type { JuteWriter } from '../../../../core/kit/jute-writer.ts';

export const PRODUCE_VERSION = 9;

export interface PartitionBatch {
  readonly index: number;
  readonly records: Buffer;
}

/** The owner's response for one batch. */
export interface ProduceAnswer {
  readonly errorCode: number;
  readonly baseOffset: number;
  /** The time that the owner gave all records; -1 if they kept their own. */
  readonly logAppendTimeMs: number;
  readonly errorMessage: string | null;
}

/** No client id, no tags, no transactional id, the acks of all replicas, no timeout, and one topic. */
const AFTER_ID = Buffer.of(0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0, 2);
/** Beside the topic's name and the records. */
const REQUEST_BYTES_MAX = { head: 32, batch: 10 };
/** Where a response has the name of its topic, how long an answer without errors is, and what follows the last. */
const RESPONSE_BYTES = { head: 6, answer: 33, tail: 6 };
/** The lengths below this take one byte. */
const ONE_BYTE = 0x7f;

export function writeProduce(writer: JuteWriter, id: number, topic: string, batches: readonly PartitionBatch[]): void {
  const start = writer.length;
  let size = REQUEST_BYTES_MAX.head + 3 * topic.length;
  for (const { records } of batches) size += REQUEST_BYTES_MAX.batch + records.length;
  writer.reserve(size);
  const bytes = writer.view(start);
  let at = bytes.writeInt32BE(id, bytes.writeInt16BE(PRODUCE_VERSION, bytes.writeInt16BE(produce.key)));
  at = putLength(bytes, at + AFTER_ID.copy(bytes, at), Buffer.byteLength(topic));
  at = putLength(bytes, at + bytes.write(topic, at), batches.length);
  for (const { index, records } of batches) {
    at = putLength(bytes, bytes.writeInt32BE(index, at), records.length);
    at = bytes.writeUInt8(0, at + records.copy(bytes, at));
  }
  // The tags of the topic, and of the request.
  writer.length = start + bytes.writeUInt16BE(0, at);
}

function putLength(bytes: Buffer, start: number, length: number): number {
  let [at, rest] = [start, length + 1];
  for (; rest > 0x7f; rest >>>= 7) bytes[at++] = (rest & 0x7f) | 0x80;
  bytes[at] = rest;
  return at + 1;
}

/** A response with a message, or with long lists, is left to the table. */
export function readProduced(bytes: Buffer, start: number, end: number): readonly ProduceAnswer[] {
  const nameBytes = bytes.readUInt8(start + RESPONSE_BYTES.head) - 1;
  const countAt = start + RESPONSE_BYTES.head + 1 + nameBytes;
  const count = nameBytes < ONE_BYTE ? bytes.readUInt8(countAt) - 1 : ONE_BYTE;
  const answersEnd = countAt + 1 + count * RESPONSE_BYTES.answer;
  if (count >= ONE_BYTE || answersEnd + RESPONSE_BYTES.tail !== end)
    return decodeResponse(produce, PRODUCE_VERSION, bytes, start, end).body.responses[0]?.partitionResponses ?? [];
  const answers: ProduceAnswer[] = [];
  for (let at = countAt + 1; at < answersEnd; at += RESPONSE_BYTES.answer) {
    const [baseOffset, logAppendTimeMs] = [readLong(bytes, at + 6), readLong(bytes, at + 14)];
    answers.push({ errorCode: bytes.readInt16BE(at + 4), baseOffset, logAppendTimeMs, errorMessage: null });
  }
  return answers;
}
