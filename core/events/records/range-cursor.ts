/**
 * Reads the records of a range one by one, and builds no event. The steps of a stream need only a key, a time and a value.
 *
 * A record is *plain* if those say all that the steps have to know: we have written it, its value is JSON, and it has only attributes
 * that change nothing on its way (header-pattern.ts). For any other record, use `delivery()`.
 */

import type { Delivery } from '../contracts.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import type { Cause } from './cause.ts';
import { eventIn, jsonValueIn, patternOf, type RecordOrigin } from './event-reader.ts';
import type { HeaderPattern } from './header-pattern.ts';
import { RANGE_KEYS } from './known-keys.ts';
import type { RecordView } from './record-view.ts';

/** Where a record is stored. */
export interface StoredPlace extends RecordOrigin {
  readonly topicId: string | undefined;
}

const NO_CAUSE = null as unknown as Cause;

/** Its members describe the record that `next` has moved to. `key`, `timeMs`, `value` and `cause` hold only if that is plain. */
export abstract class RangeCursor implements StoredPlace {
  isPlain = false;
  /** Empty if it has none. */
  key = '';
  /** The `time` of its event. */
  timeMs = Number.NaN;
  /** It is parsed for this move, and belongs to the caller. */
  value: unknown = null;
  cause = NO_CAUSE;
  /** The timestamp of its record. */
  writtenMs = Number.NaN;
  /** Where it is stored. For the inputs of a merge, that is its delivery's `origin`. */
  topic = '';
  topicId: string | undefined = undefined;
  partition = 0;
  offset = -1;

  /** Moves to the next record, or at first to the first. @returns false at the end of the range */
  abstract next(): boolean;

  /** The record as `open` of its range gives it. It is decoded again with each call. */
  abstract delivery(): Delivery;

  protected moveTo(record: RecordView, place: StoredPlace): void {
    this.writtenMs = record.timeMs;
    this.topic = place.topic;
    this.topicId = place.topicId;
    this.partition = place.partition;
    this.offset = record.offset;
    this.isPlain = false;
    const pattern = patternOf(record);
    if (pattern === null || !pattern.isPlain) return;
    const { body, keyEnd, keySize } = record;
    this.timeMs = pattern.matchedTimeMs(body.bytes);
    this.value = jsonValueIn(record);
    if (this.value === undefined || Number.isNaN(this.timeMs)) return;
    this.key = keySize < 0 ? '' : RANGE_KEYS.at(body.bytes, keyEnd - keySize, keyEnd);
    this.cause = new RecordCause(record, place, pattern, pattern.hasMatchedFilledTime(body.known.words));
    this.isPlain = true;
  }
}

class RecordCause implements Cause {
  readonly isTimeFilled: boolean;
  readonly isPartial = false;
  readonly #record: RecordView;
  readonly #place: RecordOrigin;
  readonly #pattern: HeaderPattern;
  #id: string | undefined;
  #event: CloudEvent | undefined;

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

  get time(): string {
    return this.#pattern.textOf('time', this.#record);
  }

  get event(): CloudEvent {
    this.#event ??= eventIn(this.#record, this.#place, RANGE_KEYS);
    return this.#event;
  }
}
