/**
 * How the copy of a commit is stored. Its records are joined, and cut into pieces that each become the value of one Kafka record.
 *
 *     record   partition (int32), time (int64), key, value, number of headers (int32), the name and value of each header
 *     field    length (int32, or -1 for null), bytes
 *
 * A time of -1 stands for the time of writing. With its first time, a record that is written after a long downtime would expire at once.
 */

import { randomUUID } from 'node:crypto';
import type { PartitionedRecord } from './partitioned-record.ts';

const KEY_PREFIX = 'threadkeeper.copy/';
const NO_TIME = -1n;
/** Other readers of a state topic, such as earlier releases, already skip this type. */
const HEADERS = { ce_specversion: '1.0', ce_source: '/threadkeeper', ce_type: 'threadkeeper.commit' };

interface Destination {
  readonly topic: string;
  readonly nowMs: number;
}

/** Whether a record is a piece of a copy in a state topic, or the tombstone of one. */
export function isCopy(topic: string, key: Buffer | null): boolean {
  return topic.endsWith('.state') && key?.toString('latin1', 0, KEY_PREFIX.length) === KEY_PREFIX;
}

/** @param pieces  null for a tombstone */
export function pieceRecords(
  slot: string,
  pieces: readonly (Buffer | null)[],
  { topic, nowMs }: Destination,
): readonly PartitionedRecord[] {
  return pieces.map((value, index) => {
    const named = Object.entries({ ...HEADERS, ce_id: randomUUID() });
    const headers = new Map(named.map(([name, text]) => [Buffer.from(name), Buffer.from(text)]));
    const key = Buffer.from(`${KEY_PREFIX}${slot}/${index}`);
    return { topic, partition: 0, timestamp: BigInt(nowMs), key, value, headers } as PartitionedRecord;
  });
}

export function packRecords(records: readonly PartitionedRecord[]): Buffer {
  const bytes = Buffer.allocUnsafe(records.reduce((sum, record) => sum + packedSize(record), 0));
  let at = 0;
  const putField = (field: Buffer | null | undefined): void => {
    at = bytes.writeInt32BE(field?.length ?? -1, at);
    if (field == null) return;
    bytes.set(field, at);
    at += field.length;
  };
  for (const { partition, timestamp = NO_TIME, hasWriteTime, key, value, headers } of records) {
    at = bytes.writeInt32BE(partition, at);
    at = bytes.writeBigInt64BE(hasWriteTime ? NO_TIME : timestamp, at);
    putField(key);
    putField(value);
    at = bytes.writeInt32BE(headers?.size ?? 0, at);
    for (const [name, text] of headers ?? []) {
      putField(name);
      putField(text);
    }
  }
  return bytes;
}

/** @throws RangeError if the bytes end inside a record */
export function unpackRecords(bytes: Buffer, { topic, nowMs }: Destination): readonly PartitionedRecord[] {
  let at = 0;
  const take = (size: number): Buffer => {
    at += size;
    if (at > bytes.length) throw new RangeError(`the copy of a commit to topic ${topic} ends inside a record`);
    return bytes.subarray(at - size, at);
  };
  const takeField = (): Buffer | null => {
    const size = take(4).readInt32BE();
    return size < 0 ? null : take(size);
  };
  const records: PartitionedRecord[] = [];
  while (at < bytes.length) {
    const partition = take(4).readInt32BE();
    const time = take(8).readBigInt64BE();
    const key = takeField();
    const value = takeField();
    const headers = new Map<Buffer | null, Buffer | null>();
    for (let left = take(4).readInt32BE(); left > 0; left -= 1) headers.set(takeField(), takeField());
    const hasWriteTime = time === NO_TIME;
    const timestamp = hasWriteTime ? BigInt(nowMs) : time;
    records.push({ topic, partition, timestamp, hasWriteTime, key, value, headers } as PartitionedRecord);
  }
  return records;
}

function packedSize({ key, value, headers }: PartitionedRecord): number {
  let size = 24 + (key?.length ?? 0) + (value?.length ?? 0);
  for (const [name, text] of headers ?? []) size += 8 + name.length + (text?.length ?? 0);
  return size;
}
