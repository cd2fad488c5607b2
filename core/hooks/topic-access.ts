/**
 * Reads a topic of the event log without a consumer group, to replay, copy or inspect it.
 *
 * Reading commits no offsets and does not delay retention. Events that retention or compaction removes in the meantime
 * are skipped.
 */

import type { CloudEvent } from '../events/envelope/envelope.ts';

/** A position in a topic: its start, its current end, an offset, or a time in milliseconds since 1970. */
export type TopicPlace = 'start' | 'end' | { readonly offset: number } | { readonly timeMs: number };

/** An event and its position in a partition. */
export interface RecordedEvent {
  readonly offset: number;
  /** When it was appended, in milliseconds since 1970. This is not the event's `time`. */
  readonly timeMs: number;
  readonly event: CloudEvent;
}

/** Events that were read from a topic, and the offset to continue at. */
export interface RecordedEvents {
  /** In offset order. Empty if nothing is visible yet, or if all events in the range were removed. */
  readonly events: readonly RecordedEvent[];
  /** The next offset to read. Equals the requested offset if nothing is visible from there on. */
  readonly next: number;
  /** Describes any data in the range that is no longer readable. */
  readonly problems: readonly string[];
}

/** All methods wait while a partition has no owner. @throws RangeError if the partition does not exist */
export interface TopicReader {
  readonly partitions: number;
  /**
   * Resolves a position to an offset, never past the visible end. For a time, returns the first offset appended at or
   * after it.
   */
  offsetAt(partition: number, place: TopicPlace): Promise<number>;
  /**
   * Reads about `bytesMax` bytes of visible events from an offset. Returns at least one record batch if any is
   * available.
   * @throws Error if the event log closes
   */
  read(partition: number, from: number, bytesMax: number): Promise<RecordedEvents>;
}
