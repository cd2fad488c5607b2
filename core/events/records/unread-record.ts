/**
 * A stored event that is not decoded yet. A merge needs only its time to put it in order, and a definition's batch decodes it. So the
 * events that wait for their batch or for their commit are bytes, which the garbage collector need not copy.
 *
 * It keeps its whole fetch in memory.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { keyText } from '../envelope/kafka-binding.ts';
import { eventIn, eventMsIn, type RecordOrigin } from './event-reader.ts';
import { type BatchBody, type RecordView, recordAt } from './record-view.ts';

/** A spread of it has no event. */
export class UnreadRecord {
  readonly offset: number;
  /** The timestamp of its record. */
  readonly timeMs: number;
  /** The `time` of its event, once `readTime` has found that. */
  eventMs = Number.NaN;
  readonly bytes: number;
  readonly body: BatchBody;
  readonly begin: number;
  readonly place: RecordOrigin;

  constructor({ offset, timeMs, body, begin, end }: RecordView, place: RecordOrigin) {
    this.offset = offset;
    this.timeMs = timeMs;
    this.bytes = end - begin;
    this.body = body;
    this.begin = begin;
    this.place = place;
  }

  /** It is decoded again each time. */
  get event(): CloudEvent {
    return eventIn(recordAt(this.body, this.begin), this.place);
  }

  /** Of the record. Empty if it has none. */
  get key(): string {
    return keyText(recordAt(this.body, this.begin).key);
  }

  /** A record without a value may still have the data `null`. */
  get hasData(): boolean {
    return recordAt(this.body, this.begin).valueSize >= 0 || this.event.data !== undefined;
  }

  /** @returns false if it has to be decoded: it may not be ordinary (E641), or only its event can tell its time */
  readTime(): boolean {
    this.eventMs = eventMsIn(recordAt(this.body, this.begin));
    return !Number.isNaN(this.eventMs);
  }

  decoded(): Pick<UnreadRecord, 'offset' | 'event' | 'timeMs' | 'bytes'> {
    return { offset: this.offset, event: this.event, timeMs: this.timeMs, bytes: this.bytes };
  }
}
