/** What the cursors of all ranges of bytes share: they find a record's key, time and value, and give it a cause that is built on demand. */

import type { Delivery } from '../contracts.ts';
import { RECORD } from '../envelope/carried-record.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import type { Cause } from './cause.ts';
import { copyJson } from './event-copy.ts';
import { eventIn, jsonValueIn, patternOf, type RecordOrigin } from './event-reader.ts';
import type { HeaderPattern } from './header-pattern.ts';
import { RANGE_KEYS } from './known-keys.ts';
import type { RangeCursor } from './range-cursor.ts';
import type { RecordView } from './record-view.ts';

/** Where a record is stored. */
export interface StoredPlace extends RecordOrigin {
  readonly topicId: string | undefined;
}

/** What a record's headers have shown. Many records can share it. */
export interface MatchedHeaders {
  /** Null if none matches. */
  readonly pattern: HeaderPattern | null;
  readonly isTimeFilled: boolean;
}

const NO_CAUSE = null as unknown as RecordCause;

export abstract class RecordCursor implements RangeCursor {
  isPlain = false;
  key = '';
  timeMs = Number.NaN;
  value: unknown = null;
  cause = NO_CAUSE;
  writtenMs = Number.NaN;
  topic = '';
  topicId: string | undefined = undefined;
  partition = 0;
  offset = -1;

  abstract next(): boolean;
  abstract delivery(): Delivery;

  protected moveTo(record: RecordView, place: StoredPlace): void {
    const { bytes, known } = record.body;
    const pattern = patternOf(record);
    const isTimeFilled = pattern?.hasMatchedFilledTime(known.words) === true;
    this.moveToMatched(record, place, { pattern, isTimeFilled }, pattern?.matchedTimeMs(bytes) ?? Number.NaN);
  }

  /** For a record whose headers are compared already. @param timeMs  NaN if they have no valid time */
  protected moveToMatched(
    record: RecordView,
    place: StoredPlace,
    { pattern, isTimeFilled }: MatchedHeaders,
    timeMs: number,
  ): void {
    this.writtenMs = record.timeMs;
    this.topic = place.topic;
    this.topicId = place.topicId;
    this.partition = place.partition;
    this.offset = record.offset;
    this.isPlain = false;
    if (pattern === null || !pattern.isPlain || Number.isNaN(timeMs)) return;
    const cause = new RecordCause(record, place, pattern, isTimeFilled);
    // If a step has needed the last event, one will probably need this one too. A copy of its data costs less than a second parse.
    this.value = (this.cause?.isEventUsed ? cause.copyOfData() : undefined) ?? jsonValueIn(record);
    if (this.value === undefined) return;
    const { body, keyEnd, keySize } = record;
    this.timeMs = timeMs;
    this.key = keySize < 0 ? '' : RANGE_KEYS.at(body.bytes, keyEnd - keySize, keyEnd);
    this.cause = cause;
    this.isPlain = true;
  }
}

class RecordCause implements Cause {
  readonly isTimeFilled: boolean;
  readonly isPartial = false;
  isEventUsed = false;
  readonly #record: RecordView;
  readonly #place: RecordOrigin;
  readonly #pattern: HeaderPattern;
  #id: string | undefined;
  #event: CloudEvent | undefined;
  #attributes: CloudEvent | undefined;

  constructor(record: RecordView, place: RecordOrigin, pattern: HeaderPattern, isTimeFilled: boolean) {
    this.isTimeFilled = isTimeFilled;
    this.#record = record;
    this.#place = place;
    this.#pattern = pattern;
  }

  get id(): string {
    this.#id ??= this.#pattern.textOf('id', this.#record);
    return this.#id;
  }

  get source(): string {
    return this.#pattern.source;
  }

  get time(): string {
    return this.#pattern.textOf('time', this.#record);
  }

  get event(): CloudEvent {
    this.isEventUsed = true;
    this.#event ??= eventIn(this.#record, this.#place, RANGE_KEYS);
    return this.#event;
  }

  get attributes(): CloudEvent {
    if (this.#attributes === undefined) {
      // The pattern knows only the record that has matched last.
      const read = this.#pattern.matches(this.#record) ? this.#pattern.read(this.#record, RANGE_KEYS) : null;
      this.#attributes = (read as CloudEvent | null) ?? this.event;
    }
    return this.#attributes;
  }

  /** Builds its event. Undefined unless that is written as the same record again, and has JSON that can be copied. */
  copyOfData(): unknown {
    const event = eventIn(this.#record, this.#place, RANGE_KEYS);
    const { data } = event;
    this.#event = event;
    if (RECORD in event) return undefined;
    return typeof data === 'object' && data !== null ? (copyJson(data) ?? undefined) : data;
  }
}
