/**
 * Partitions as the releases before Kafka's record batches left them on a disk, written by their own code (as of commit 9019aacd), with
 * what their readers saw. One event has base 64 without its padding, which it gets now.
 */

import { readFileSync } from 'node:fs';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { eventIn } from '../../core/events/records/event-reader.ts';
import { recordsIn } from '../../core/events/records/record-view.ts';
import type { PartitionLog } from '../../runtime/events/storage/partition/partition-log.ts';
import { decompress } from '../../runtime/events/storage/records/batch-compression.ts';
import type { FileSystem } from '../../runtime/kit/files/file-system.ts';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { batchesOf } from './partition-records.ts';

interface SeenRecord {
  readonly offset: number;
  readonly timeMs: number;
  readonly key: string | null;
  readonly event: CloudEvent;
}

export interface OldPartition {
  readonly name: string;
  /** Of its last owner. */
  readonly epoch: number;
  readonly highWater: number;
  /** By their names; behind the content, in base 64, there are zeros up to the size. */
  readonly files: Readonly<Record<string, { readonly size: number; readonly content: string }>>;
  readonly records: readonly SeenRecord[];
}

const PATH = packageUrl('test/fixtures/log-version-1.json');

export const oldPartitions: readonly OldPartition[] = JSON.parse(readFileSync(PATH, 'utf8'));

/** Puts a partition into /log, durably. */
export function restore(files: FileSystem, partition: OldPartition): void {
  files.makeDirectory('/log');
  for (const [name, { size, content }] of Object.entries(partition.files)) {
    const bytes = Buffer.alloc(size);
    bytes.write(content, 'base64');
    const fd = files.open(`/log/${name}`, 'create');
    files.write(fd, bytes, 0, size, 0);
    files.datasyncSync(fd);
    files.close(fd);
  }
  files.syncDirectorySync('/log');
}

/** All records of a log, as the old one showed them. */
export function recordsOf(log: PartitionLog): SeenRecord[] {
  const seen: SeenRecord[] = [];
  for (let next = log.startOffset; next < log.stableOffset;) {
    const result = log.read(next, { bytesMax: 1 << 20, isolation: 'committed' });
    if (result.problem !== null) throw new Error(result.problem);
    for (const { header, bytes } of batchesOf(result.batches)) {
      for (const record of recordsIn(bytes, header, decompress)) {
        const { offset, timeMs, key } = record;
        const event = eventIn(record, { topic: 'topic', partition: 0 });
        seen.push({ offset, timeMs, key: key?.toString() ?? null, event });
      }
    }
    next = result.next;
  }
  return seen;
}
