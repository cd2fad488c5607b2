/**
 * Turns a piece of a scan into columns, a slice at a time. A record stays bytes if its headers say all that the merge has to know.
 * Any other is decoded, and the caller completes it.
 */

import { eventIn, patternOf } from '../../../core/events/records/event-reader.ts';
import type { RecordView } from '../../../core/events/records/record-view.ts';
import type { RecordWalk, UnreadPiece } from '../../../core/events/records/unread-record.ts';
import {
  DecodedInput,
  InputColumns,
  type InputPlace,
  type RecordKind,
  type StoredInput,
} from '../../../core/events/time/input-columns.ts';
import type { ScannedChunk } from '../../events/shared/scanned-chunk.ts';

/** So many events are decoded at once. */
const SLICE_EVENTS = 256;
/** About what a fetch of small records has. */
const ROOM_AT_FIRST = 1024;
/** It searches so many kinds of one stored batch. */
const KINDS_MAX = 16;

export type Piece = UnreadPiece | Pick<ScannedChunk, 'events' | 'next' | 'isGapless' | 'hasGaps'>;

/** Which records may stay bytes. */
export interface BytesRule {
  /** For a replay: only plain records that were stored until then, and not before their events' times. */
  readonly storedUntilMs: number | null;
}

export interface PieceOptions extends InputPlace {
  /** How many events it has at most. */
  readonly countMax: number;
  /** Null if all have to be decoded. */
  readonly bytes: BytesRule | null;
  /** Null if it takes all. */
  readonly takes: ((offset: number) => boolean) | null;
}

export class PieceReader {
  readonly columns: InputColumns;
  /** The offset of the piece's first event, whether it is taken or not. */
  first = Infinity;
  /** The offset after the piece. Null until all of it is read. */
  next: number | null = null;
  readonly #piece: Piece;
  readonly #options: PieceOptions;
  /** The decoded events of the last slice, and their positions in the columns. */
  #decoded: StoredInput[] = [];
  #positions: number[] = [];
  /** Those of the present stored batch. */
  #kinds: RecordKind[] = [];
  #read = 0;

  constructor(piece: Piece, options: PieceOptions) {
    this.#piece = piece;
    this.#options = options;
    this.columns = new InputColumns('events' in piece ? piece.events.length : options.countMax, ROOM_AT_FIRST);
  }

  /** @returns the events of the next slice that are decoded. Give them to `complete`, in the same order */
  readSlice(): readonly StoredInput[] {
    const piece = this.#piece;
    this.#decoded = [];
    this.#positions = [];
    if ('records' in piece) this.#readRecords(piece.records);
    else {
      this.first = piece.events[0]?.offset ?? Infinity;
      for (const one of piece.events.slice(this.#read, this.#read + SLICE_EVENTS))
        if (this.#options.takes?.(one.offset) !== false) this.#addDecoded(one);
      this.#read += SLICE_EVENTS;
      if (this.#read >= piece.events.length) this.next = piece.next;
    }
    return this.#decoded;
  }

  complete(events: readonly StoredInput[]): void {
    for (const [index, at] of this.#positions.entries())
      this.columns.set(at, new DecodedInput(this.#options, events[index] as StoredInput));
  }

  #readRecords(records: RecordWalk): void {
    const { takes, bytes: rule } = this.#options;
    for (let left = SLICE_EVENTS; left > 0; left -= 1) {
      const record = records.next();
      if (record === null) {
        this.next = records.readTo;
        return;
      }
      const { offset, timeMs, begin, end } = record;
      this.first = Math.min(this.first, offset);
      if (takes?.(offset) === false || (rule !== null && this.#addRecord(record, rule))) continue;
      this.#addDecoded({ offset, event: eventIn(record, this.#options), timeMs, bytes: end - begin });
    }
  }

  /** @returns false if it has to be decoded: it may not be ordinary (E641), or only its event can tell its time */
  #addRecord(record: RecordView, { storedUntilMs }: BytesRule): boolean {
    const { columns } = this;
    const { body } = record;
    const pattern = patternOf(record);
    if (pattern === null || !pattern.isOrdinary) return false;
    const eventMs = pattern.matchedTimeMs(body.bytes);
    if (Number.isNaN(eventMs)) return false;
    if (storedUntilMs !== null && !(pattern.isPlain && eventMs <= record.timeMs && record.timeMs <= storedUntilMs))
      return false;
    const isTimeFilled = pattern.hasFilledTime && pattern.hasMatchedFilledTime(body.known.words);
    const at = columns.length++;
    let kind = this.#kinds[0];
    if (kind?.body !== body || kind.pattern !== pattern || kind.isTimeFilled !== isTimeFilled)
      kind = this.#kindOf({ body, pattern, isTimeFilled });
    if (at === columns.offsets.length) columns.grow();
    columns.items[at] = kind;
    columns.offsets[at] = record.offset;
    columns.timesMs[at] = eventMs;
    columns.begins[at] = record.begin;
    columns.sizes[at] = record.end - record.begin;
    return true;
  }

  /** A batch may have several types of events in turn. */
  #kindOf({ body, pattern, isTimeFilled }: Omit<RecordKind, keyof InputPlace | 'stored'>): RecordKind {
    if (this.#kinds[0]?.body !== body || this.#kinds.length === KINDS_MAX) this.#kinds = [];
    for (const kind of this.#kinds) if (kind.pattern === pattern && kind.isTimeFilled === isTimeFilled) return kind;
    const { topic, topicId, partition } = this.#options;
    const kind = { topic, topicId, partition, stored: null, body, pattern, isTimeFilled };
    this.#kinds.push(kind);
    return kind;
  }

  #addDecoded(one: StoredInput): void {
    const { columns } = this;
    if (columns.length === columns.offsets.length) columns.grow();
    this.#positions.push(columns.length++);
    this.#decoded.push(one);
  }
}
