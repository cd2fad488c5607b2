/**
 * A stored event that is not decoded yet. A merge needs only its time to put it in order, and a stream's batch decodes it. So the
 * events that wait for their batch or for their commit are bytes, which the garbage collector need not copy.
 *
 * It keeps its whole fetch in memory.
 */

import type { CloudEvent } from '../envelope/envelope.ts';
import { keyText } from '../envelope/kafka-binding.ts';
import { eventIn, patternOf, type RecordOrigin } from './event-reader.ts';
import type { HeaderPattern } from './header-pattern.ts';
import { type BatchBody, type RecordView, recordAt } from './record-view.ts';

/** A spread of it has no event. */
export class UnreadRecord {
  readonly offset: number;
  /** The timestamp of its record. */
  readonly timeMs: number;
  // What `readHeaders` has found.
  /** The `time` of its event. */
  eventMs = Number.NaN;
  pattern: HeaderPattern | null = null;
  isTimeFilled = false;
  readonly bytes: number;
  readonly place: RecordOrigin;
  // As in its `RecordView`.
  readonly body: BatchBody;
  readonly begin: number;
  readonly end: number;
  readonly keyEnd: number;
  readonly keySize: number;
  readonly valueEnd: number;
  readonly valueSize: number;

  constructor(record: RecordView, place: RecordOrigin) {
    this.offset = record.offset;
    this.timeMs = record.timeMs;
    this.bytes = record.end - record.begin;
    this.place = place;
    this.body = record.body;
    this.begin = record.begin;
    this.end = record.end;
    this.keyEnd = record.keyEnd;
    this.keySize = record.keySize;
    this.valueEnd = record.valueEnd;
    this.valueSize = record.valueSize;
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
    return this.valueSize >= 0 || this.event.data !== undefined;
  }

  /** @returns false if it has to be decoded: it may not be ordinary (E641), or only its event can tell its time */
  readHeaders(): boolean {
    const pattern = patternOf(this);
    if (pattern === null || !pattern.isOrdinary) return false;
    this.pattern = pattern;
    this.eventMs = pattern.matchedTimeMs(this.body.bytes);
    this.isTimeFilled = pattern.hasMatchedFilledTime(this.body.known.words);
    return !Number.isNaN(this.eventMs);
  }

  decoded(): Pick<UnreadRecord, 'offset' | 'event' | 'timeMs' | 'bytes'> {
    return { offset: this.offset, event: this.event, timeMs: this.timeMs, bytes: this.bytes };
  }
}
