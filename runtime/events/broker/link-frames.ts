/**
 * The frames between the event log and the owner of partitions on a replica's thread, over a link of the bus. Events and offsets
 * travel in Kafka's own requests and responses. The other frames are about ownership. Both ends belong to one process and one build.
 *
 *     to the owner      byte kind · …
 *       kafka             a request of Kafka's protocol
 *       open              int id · int handle · string topic · string topicId · int partition · int epoch · long highWater (-1: none) ·
 *                         long firstOffset · string settings (JSON) · string refusal (empty: none)
 *       close             int id · int handle
 *       forget, remove    int id · string topic        no file of it is open any more; its files are gone, durably
 *       explain           int id · int handle · long from      why nothing can be read there, which Kafka's protocol cannot say
 *       uncache           int id · int handle          the next reads go to the files
 *       accept            int id · int handle · int count · { long first · long next }      losses that an operator gives up on
 *       erase             int id · int handle · string request (JSON)      see `EraseRequest`
 *       trim              int id · int handle · long offset      deletes the events below it
 *       space             int id · int handle · string rules (JSON)      see `SpaceRules`
 *       replay            int id · string prefix       the journals of ended owners whose names begin with it
 *     from the owner
 *       kafka             the response, in no order
 *       done              int id · for open: long start · long stable · int count · { long producerId · int epoch } ·
 *                                            int count · { long first · long next } (its jumps)
 *                                  for explain: long next (where to continue) · string problem · boolean isAccepted
 *                                  for erase: string (JSON of `ErasedRecords`; null: the partition was closed meanwhile)
 *       failed            int id · string code · string message
 *       moved             int handle · long start · long stable · boolean isSpaced      see `ExtentReport`
 *       lost              int handle · long first · long next · string message         see `Loss`
 *
 * A frame that does not decode is our bug, and closes the link.
 */

import type { OffsetRange } from '../../../core/events/records/offset-ranges.ts';
import type { JuteReader } from '../../../core/kit/jute-reader.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import type { OpenRequest } from './broker.ts';
import type { VisibleExtent } from './extent-news.ts';

export const LinkFrame = {
  kafka: 0,
  open: 1,
  close: 2,
  forget: 3,
  remove: 4,
  done: 5,
  failed: 6,
  moved: 7,
  explain: 8,
  replay: 9,
  lost: 10,
  accept: 11,
  uncache: 12,
  erase: 13,
  trim: 14,
  space: 15,
  overdue: 16,
} as const;

/** A transaction whose marker is missing in a partition. */
export interface OpenTransaction {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export interface OpenedPartition extends VisibleExtent {
  readonly open: readonly OpenTransaction[];
  readonly jumps: readonly OffsetRange[];
}

export function writeOpenRequest(writer: JuteWriter, request: OpenRequest): void {
  writer.writeString(request.topic);
  writer.writeString(request.topicId);
  writer.writeInt(request.partition);
  writer.writeInt(request.epoch);
  writer.writeLong(request.highWater ?? -1);
  writer.writeLong(request.firstOffset ?? 0);
  writer.writeString(JSON.stringify(request.settings));
  writer.writeString(request.refusal ?? '');
}

export function readOpenRequest(reader: JuteReader): OpenRequest {
  const topic = reader.readString() ?? '';
  const topicId = reader.readString() ?? '';
  const partition = reader.readInt();
  const epoch = reader.readInt();
  const highWater = reader.readLong();
  const firstOffset = reader.readLong();
  const settings = JSON.parse(reader.readString() ?? '');
  const refusal = reader.readString() || null;
  return {
    topic,
    topicId,
    partition,
    epoch,
    highWater: highWater < 0 ? null : highWater,
    firstOffset,
    settings,
    refusal,
  };
}

export function writeOpened(writer: JuteWriter, { start, stable, open, jumps }: OpenedPartition): void {
  writer.writeLong(start);
  writer.writeLong(stable);
  writer.writeInt(open.length);
  for (const { producerId, producerEpoch } of open) {
    writer.writeLong(producerId);
    writer.writeInt(producerEpoch);
  }
  writer.writeInt(jumps.length);
  for (const { first, next } of jumps) {
    writer.writeLong(first);
    writer.writeLong(next);
  }
}

export function readOpened(reader: JuteReader): OpenedPartition {
  const start = reader.readLong();
  const stable = reader.readLong();
  const open = Array.from({ length: reader.readInt() }, () => {
    return { producerId: reader.readLong(), producerEpoch: reader.readInt() };
  });
  const jumps = Array.from({ length: reader.readInt() }, () => ({ first: reader.readLong(), next: reader.readLong() }));
  return { start, stable, open, jumps };
}
