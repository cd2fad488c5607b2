/**
 * Stored events that are not decoded yet. A merge needs only their times to put them in order, and a stream's batch decodes them. So the
 * events that wait for their batch or for their commit are bytes, which the garbage collector need not copy.
 *
 * Each of them keeps its whole fetch in memory.
 */

import { type BatchHeader, nextOffsetOf } from '../batch-bytes/batch-header.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { keyText } from '../envelope/kafka-binding.ts';
import { eventIn, type RecordOrigin } from './event-reader.ts';
import {
  type BatchBody,
  bodyOf,
  type Decompress,
  misplacedRecord,
  RecordView,
  recordAt,
  trailingBytes,
} from './record-view.ts';

/** A spread of it has no event. */
export class UnreadRecord {
  readonly offset: number;
  /** The timestamp of its record. */
  readonly timeMs: number;
  /** The `time` of its event, if its headers have been read. */
  readonly eventMs: number;
  readonly bytes: number;
  readonly place: RecordOrigin;
  // As in its `RecordView`.
  readonly body: BatchBody;
  readonly begin: number;
  readonly valueSize: number;

  constructor(record: RecordView, place: RecordOrigin, eventMs = Number.NaN) {
    this.offset = record.offset;
    this.timeMs = record.timeMs;
    this.eventMs = eventMs;
    this.bytes = record.end - record.begin;
    this.place = place;
    this.body = record.body;
    this.begin = record.begin;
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

  decoded(): Pick<UnreadRecord, 'offset' | 'event' | 'timeMs' | 'bytes'> {
    return { offset: this.offset, event: this.event, timeMs: this.timeMs, bytes: this.bytes };
  }
}

interface WalkOptions {
  /** It gives the records from this offset to before `to`. */
  readonly from: number;
  readonly to: number;
  /** A piece ends once its records take so much, each with `extraBytes` for what it needs when it is decoded. */
  readonly pieceBytes: number;
  readonly extraBytes: number;
  readonly decompress: Decompress;
  readonly onProblem: (text: string) => never;
}

/** Walks the records of one fetch with a single view. Compressed batches may give several pieces. */
export class RecordWalk {
  /** The offset after its piece, once `next` has returned null. */
  readTo: number;
  readonly #batches: Iterator<{ readonly batch: Buffer; readonly header: BatchHeader }, void>;
  readonly #options: WalkOptions;
  #header: BatchHeader | null = null;
  #body: BatchBody | null = null;
  #view: RecordView | null = null;
  /** In the present batch: where the next record begins, how many are left, and the offset of the last one. */
  #at = 0;
  #left = 0;
  #previous = -1;
  #pieceBytes = 0;

  constructor(batches: Iterator<{ readonly batch: Buffer; readonly header: BatchHeader }, void>, options: WalkOptions) {
    this.#batches = batches;
    this.#options = options;
    this.readTo = options.from;
  }

  /** The next call moves the same view. Null at the end of the piece. */
  next(): RecordView | null {
    const { from, to, pieceBytes, extraBytes } = this.#options;
    if (this.#pieceBytes >= pieceBytes) return null;
    try {
      while (this.readTo < to && (this.#left > 0 || this.#openBatch())) {
        const body = this.#body as BatchBody;
        this.#view?.moveTo(body, this.#at);
        this.#view ??= new RecordView(body, this.#at);
        const { offset, begin, end } = this.#view;
        if (offset <= this.#previous || offset > body.header.baseOffset + body.header.lastOffsetDelta)
          throw misplacedRecord(this.#view, this.#previous);
        this.#at = end;
        this.#left -= 1;
        this.#previous = offset;
        if (this.#left === 0 && end !== body.bytes.length) throw trailingBytes(body);
        if (offset >= to) break;
        if (offset < from) continue;
        this.#pieceBytes += extraBytes + end - begin;
        this.readTo = offset + 1;
        return this.#view;
      }
    } catch (error) {
      const header = this.#header;
      if (header === null) throw error;
      this.#options.onProblem(
        `offsets ${header.baseOffset} to ${nextOffsetOf(header) - 1} do not decode: ${String(error)}`,
      );
    }
    this.readTo = to;
    return null;
  }

  /** @returns false if the last piece is over */
  beginPiece(): boolean {
    this.#pieceBytes = 0;
    return this.readTo < this.#options.to;
  }

  /** @returns false if no batch with records is left */
  #openBatch(): boolean {
    while (this.#left <= 0) {
      this.#header = null;
      const { value } = this.#batches.next();
      if (value === undefined) return false;
      const { batch, header } = value;
      this.#header = header;
      this.#body = bodyOf(batch, header, this.#options.decompress);
      [this.#at, this.#left, this.#previous] = [0, header.recordCount, header.baseOffset - 1];
      if (this.#left <= 0 && this.#body.bytes.length > 0) throw trailingBytes(this.#body);
    }
    return true;
  }
}

/** Of a scan that decodes nothing. Walk all of it before you ask for the next. */
export interface UnreadPiece {
  readonly records: RecordWalk;
  readonly place: RecordOrigin;
  /** True if no record has been removed from the offsets of its fetch. */
  readonly isGapless: boolean;
}
