/**
 * Reading a topic of the event log from outside of all consumer groups: for whoever plays it again, copies or inspects it.
 *
 * Nothing is moved by it and nothing is kept for it: what the retention or a compaction takes away meanwhile is passed over.
 */

import type { CloudEvent } from '../events/envelope/envelope.ts';

/** Where the log begins, what is published from now on, an offset, or a time (ms since 1970). */
export type TopicPlace = 'start' | 'end' | { readonly offset: number } | { readonly timeMs: number };

/** An event as it stands in a partition. */
export interface RecordedEvent {
  readonly offset: number;
  /** When it was appended, milliseconds since 1970. Not the event's own time. */
  readonly timeMs: number;
  readonly event: CloudEvent;
}

export interface RecordedEvents {
  /** Ascending; empty where nothing is visible yet, or nothing of the piece is left. */
  readonly events: readonly RecordedEvent[];
  /** The offset to go on from; the one that was asked for where nothing is visible beyond it. */
  readonly next: number;
  /** What of the piece cannot be read any more, in words. */
  readonly problems: readonly string[];
}

/** All methods wait while a partition has no owner. @throws RangeError for a partition that is none */
export interface TopicReader {
  readonly partitions: number;
  /**
   * The offset that a place means in a partition at the moment, never beyond what is visible. Of a time: the first offset
   * that was appended then or later.
   */
  offsetAt(partition: number, place: TopicPlace): Promise<number>;
  /**
   * What is visible from an offset on, about `bytesMax` bytes and at least one batch of the log, if there is any.
   * @throws Error once the event log closes
   */
  read(partition: number, from: number, bytesMax: number): Promise<RecordedEvents>;
}
