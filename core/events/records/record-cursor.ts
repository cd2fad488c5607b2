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
import { type BatchBody, type RecordView, recordAt } from './record-view.ts';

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
  /** It begins as undefined, so that V8 shares its number with the value (shared-numbers.ts). */
  timeMs: number;
  value: unknown = null;
  cause = NO_CAUSE;
  writtenMs = Number.NaN;
  topic = '';
  topicId: string | undefined = undefined;
  partition = 0;
  offset = -1;
  /** The subclass moves it, and then calls `read`. */
  protected readonly record: RecordView;

  constructor(record: RecordView) {
    this.timeMs = Number.NaN;
    this.record = record;
  }

  abstract next(): boolean;
  abstract delivery(): Delivery;

  /** @param matched  null unless its headers are compared already. Then `timeMs` has to be set */
  protected read(place: StoredPlace, matched: MatchedHeaders | null): void {
    const { record } = this;
    const { body, keyEnd, keySize } = record;
    this.writtenMs = record.timeMs;
    this.topic = place.topic;
    this.topicId = place.topicId;
    this.partition = place.partition;
    this.offset = record.offset;
    this.isPlain = false;
    const pattern = matched === null ? patternOf(record) : matched.pattern;
    if (pattern === null || !pattern.isPlain) return;
    if (matched === null) this.timeMs = pattern.matchedTimeMs(body.bytes);
    if (Number.isNaN(this.timeMs)) return;
    const isFilled = matched?.isTimeFilled ?? (pattern.hasFilledTime && pattern.hasMatchedFilledTime(body.known.words));
    const cause = new RecordCause(record, place, pattern, isFilled);
    // If a step has needed the last event, one will probably need this one too. A copy of its data costs less than a second parse.
    this.value = (this.cause?.isEventUsed ? cause.copyOfData() : undefined) ?? jsonValueIn(record);
    if (this.value === undefined) return;
    this.key = keySize < 0 ? '' : RANGE_KEYS.at(body.bytes, keyEnd - keySize, keyEnd);
    this.cause = cause;
    this.isPlain = true;
  }
}

/** Its members are declared, so that each is written once. */
class RecordCause implements Cause {
  declare readonly source: string;
  declare readonly isTimeFilled: boolean;
  declare readonly isPartial: boolean;
  declare isEventUsed: boolean;
  // As in its `RecordView`.
  declare readonly body: BatchBody;
  declare readonly begin: number;
  declare readonly valueEnd: number;
  declare private readonly place: RecordOrigin;
  declare private readonly pattern: HeaderPattern;
  declare private builtEvent: CloudEvent | undefined;
  /** Its id alone, or all its attributes. */
  declare private built: string | CloudEvent | undefined;

  constructor(record: RecordView, place: RecordOrigin, pattern: HeaderPattern, isTimeFilled: boolean) {
    this.source = pattern.source;
    this.isTimeFilled = isTimeFilled;
    this.isEventUsed = false;
    this.body = record.body;
    this.begin = record.begin;
    this.valueEnd = record.valueEnd;
    this.place = place;
    this.pattern = pattern;
    this.builtEvent = undefined;
    this.built = undefined;
  }

  get id(): string {
    this.built ??= this.pattern.textOf('id', this);
    return typeof this.built === 'string' ? this.built : this.built.id;
  }

  get time(): string {
    return (typeof this.built === 'object' ? this.built.time : undefined) ?? this.pattern.textOf('time', this);
  }

  get event(): CloudEvent {
    this.isEventUsed = true;
    this.builtEvent ??= eventIn(recordAt(this.body, this.begin), this.place, RANGE_KEYS);
    return this.builtEvent;
  }

  get attributes(): CloudEvent {
    if (typeof this.built !== 'object') {
      const record = recordAt(this.body, this.begin);
      // The pattern knows only the record that has matched last.
      const read = this.pattern.matches(record) ? this.pattern.read(record, RANGE_KEYS) : null;
      this.built = (read as CloudEvent | null) ?? this.event;
    }
    return this.built;
  }

  /** Builds its event. Undefined unless that is written as the same record again, and has JSON that can be copied. */
  copyOfData(): unknown {
    const event = eventIn(recordAt(this.body, this.begin), this.place, RANGE_KEYS);
    const { data } = event;
    this.builtEvent = event;
    if (RECORD in event) return undefined;
    return typeof data === 'object' && data !== null ? (copyJson(data) ?? undefined) : data;
  }
}

// A record with that attribute is not plain.
Object.assign(RecordCause.prototype, { isPartial: false });
