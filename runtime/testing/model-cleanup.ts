/**
 * Retention and compaction of a topic in a test topology, by the rules of the durable log: events go by whole segments, and the
 * growing segment is never compacted. Removed events leave holes in the disk, so offsets stay.
 *
 * It cleans when the topic is next used after the clock has moved. So it needs no timer, and idle time costs nothing.
 */

import { type CloudEvent, keyOf } from '../../core/events/envelope/envelope.ts';
import type { SegmentSettings } from '../events/files.ts';
import {
  cleanToOf,
  compactionReach,
  countExpired,
  isWorthCompacting,
  LatestOffsets,
  staysInLog,
} from '../events/files.ts';

interface Stamp {
  readonly timeMs: number;
  readonly bytes: number;
}

interface Segment {
  readonly baseOffset: number;
  readonly firstTimeMs: number;
  endOffset: number;
  lastTimeMs: number;
  bytes: number;
  cleanTo: number;
}

/** Lives as long as its partition's events. */
export class PartitionCleanup {
  /** The first offset that retention has not removed. */
  start = 0;
  /** How many events are gone. */
  removed = 0;
  /** By offset. An aborted transaction leaves some that the next one replaces. */
  readonly #stamps: Stamp[] = [];
  readonly #events: CloudEvent[];
  readonly #sealed: Segment[] = [];
  #growing: Segment | null = null;
  /** Events below it are in segments. */
  #end = 0;
  #cleanedMs = Number.NaN;
  #lastPass = { endOffset: 0, atMs: 0 };

  constructor(events: CloudEvent[]) {
    this.#events = events;
  }

  note(offset: number, stamp: Stamp): void {
    this.#stamps[offset] = stamp;
  }

  timeMsAt(offset: number): number | undefined {
    return this.#stamps[offset]?.timeMs;
  }

  /** @param keptFrom  the first offset that retention has to leave, and from which tombstones stay */
  clean(highWater: () => number, settings: SegmentSettings, nowMs: number, keptFrom = () => Infinity): void {
    if (nowMs === this.#cleanedMs) return;
    this.#cleanedMs = nowMs;
    for (const stamp of this.#stamps.slice(this.#end, highWater())) this.#append(stamp, settings);
    const { cleanup, retentionMs, segmentAgeMsMax } = settings;
    const { firstTimeMs = nowMs, lastTimeMs = nowMs } = this.#growing ?? {};
    const isExpired = cleanup !== 'compact' && retentionMs !== null && nowMs - lastTimeMs > retentionMs;
    if (isExpired || nowMs - firstTimeMs > segmentAgeMsMax) this.#seal();
    if (cleanup !== 'compact') this.#expire(settings, nowMs, keptFrom);
    if (cleanup !== 'delete') this.#compact(settings, nowMs, keptFrom);
  }

  /** Its stamp stays, because its segment may not have counted it yet. */
  erase(offset: number): void {
    delete this.#events[offset];
    this.removed += 1;
  }

  #append({ timeMs, bytes }: Stamp, { segmentBytesMax, segmentAgeMsMax }: SegmentSettings): void {
    const last = this.#growing;
    if (last !== null && (last.bytes + bytes > segmentBytesMax || timeMs - last.firstTimeMs > segmentAgeMsMax))
      this.#seal();
    const baseOffset = this.#end;
    this.#end += 1;
    this.#growing ??= { baseOffset, endOffset: 0, firstTimeMs: timeMs, lastTimeMs: timeMs, bytes: 0, cleanTo: 0 };
    this.#growing.endOffset = this.#end;
    this.#growing.lastTimeMs = Math.max(this.#growing.lastTimeMs, timeMs);
    this.#growing.bytes += bytes;
  }

  #seal(): void {
    if (this.#growing !== null) this.#sealed.push(this.#growing);
    this.#growing = null;
  }

  #expire({ retentionMs, retentionBytes }: SegmentSettings, nowMs: number, keptFrom: () => number): void {
    const totalBytes = this.#sealed.reduce((sum, { bytes }) => sum + bytes, this.#growing?.bytes ?? 0);
    const count = countExpired(this.#sealed, { retentionMs, retentionBytes, nowMs, totalBytes });
    const from = count === 0 ? 0 : keptFrom();
    const read = this.#sealed.filter(({ endOffset }) => endOffset <= from);
    for (const segment of this.#sealed.splice(0, Math.min(count, read.length))) {
      for (const { offset } of this.#recordsOf(segment)) this.#remove(segment, offset);
      this.start = segment.endOffset;
    }
  }

  #compact(settings: SegmentSettings, nowMs: number, keptFrom: () => number): void {
    const { compactionLagMsMin: lagMsMin, compactionOverdueMs: overdueMs, dirtyRatioMin, tombstoneMs } = settings;
    const cleanTo = cleanToOf(this.#sealed);
    const { count, isOverdue } = compactionReach(this.#sealed, { cleanTo, nowMs, lagMsMin, overdueMs });
    const segments = this.#sealed.slice(0, count);
    if (!isWorthCompacting(segments, { cleanTo, dirtyRatioMin: isOverdue ? 0 : dirtyRatioMin })) return;
    const latest = new LatestOffsets(Number.POSITIVE_INFINITY);
    for (const segment of segments)
      for (const { key, offset } of this.#recordsOf(segment)) if (key !== null) latest.put(key, offset);
    const mapTo = segments.at(-1)?.endOffset ?? 0;
    const wereSeen = nowMs - this.#lastPass.atMs > tombstoneMs;
    const limits = { latest, mapTo, tombstonesTo: wereSeen ? Math.min(this.#lastPass.endOffset, keptFrom()) : 0 };
    if (wereSeen) this.#lastPass = { endOffset: mapTo, atMs: nowMs };
    for (const segment of segments) {
      for (const record of this.#recordsOf(segment))
        if (!staysInLog(record, limits)) this.#remove(segment, record.offset);
      segment.cleanTo = segment.endOffset;
    }
  }

  #recordsOf({ baseOffset, endOffset }: Segment) {
    // `flatMap` skips holes.
    return this.#events.slice(baseOffset, endOffset).flatMap((event, at) => {
      const isTombstone = event.data === undefined && event.data_base64 === undefined;
      return { offset: baseOffset + at, key: keyOf(event), isTombstone };
    });
  }

  #remove(segment: Segment, offset: number): void {
    segment.bytes -= this.#stamps[offset]?.bytes ?? 0;
    delete this.#events[offset];
    delete this.#stamps[offset];
    this.removed += 1;
  }
}
