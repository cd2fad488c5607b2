/**
 * Events of a stream's inputs, in the order of its merge. They stay undecoded until their batch runs. A range is a window on the
 * columns of the merge's batch.
 */

import type { BatchHeader } from '../../../core/events/batch-bytes/batch-header.ts';
import type { Delivery } from '../../../core/events/contracts.ts';
import { EventRange, OpenedEvent, type RangePlace } from '../../../core/events/records/event-range.ts';
import { eventIn } from '../../../core/events/records/event-reader.ts';
import { KnownHeaders } from '../../../core/events/records/known-headers.ts';
import { RANGE_KEYS } from '../../../core/events/records/known-keys.ts';
import type { RangeCursor } from '../../../core/events/records/range-cursor.ts';
import { RecordCursor } from '../../../core/events/records/record-cursor.ts';
import { type BatchBody, recordAt } from '../../../core/events/records/record-view.ts';
import { RANGE_BYTES_MAX } from '../../../core/events/records/stored-range.ts';
import { UnreadRecord } from '../../../core/events/records/unread-record.ts';
import {
  InputColumns,
  type InputPlace,
  type MergedEvent,
  type RecordKind,
} from '../../../core/events/time/input-columns.ts';

/** A range as plain data, for a worker thread. */
export interface SentOrderedRange {
  readonly offset: number;
  readonly place: OrderedPlace;
  /** What it has of each stored batch. */
  readonly batches: readonly SentBatch[];
  /** For each event: the index of its batch, and where its record begins in there. */
  readonly indexes: readonly number[];
  readonly begins: readonly number[];
}

interface SentBatch extends InputPlace {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
}

/** The one partition that the steps see. */
type OrderedPlace = Omit<RangePlace, 'topic'>;

/** What the steps get for a batch of the merge: ranges, and the events that are decoded already. @param first  the first one's number */
export function deliveriesOf(events: InputColumns, first: number, place: OrderedPlace): readonly Delivery[] {
  const { items, sizes } = events;
  const deliveries: Delivery[] = [];
  for (let at = 0; at < events.length;) {
    const from = at;
    for (let bytes = 0; at < events.length && bytes < RANGE_BYTES_MAX && items[at]?.stored === null; at += 1)
      bytes += sizes[at] as number;
    if (at > from) deliveries.push(new OrderedRange(place, first + from, { columns: events, from, count: at - from }));
    else deliveries.push(singleOf(items[at++] as MergedEvent, first + from, place));
  }
  return deliveries;
}

function singleOf({ topic, topicId, partition, stored }: MergedEvent, number: number, place: OrderedPlace): Delivery {
  const { offset, event, timeMs, storedMs, sortTime, schemaFault } = stored;
  const origin = { topicId, partition, offset, storedMs, sortTime };
  const delivery = new OpenedEvent({ topic, ...place }, number, event, { timeMs }, origin);
  return schemaFault === undefined ? delivery : { ...delivery, schemaFault };
}

/** As many as fit, from this position on. Null if the first is decoded. @param number  the first one's */
export function rangeOf(
  events: readonly MergedEvent[],
  from: number,
  number: number,
  place: OrderedPlace,
): EventRange | null {
  const count = countOfRange(events, from);
  if (count === 0) return null;
  return new OrderedRange(place, number, {
    columns: InputColumns.of(events.slice(from, from + count)),
    from: 0,
    count,
  });
}

function countOfRange(events: readonly MergedEvent[], from: number): number {
  let at = from;
  for (let bytes = 0; at < events.length && bytes < RANGE_BYTES_MAX; at += 1) {
    const { stored } = events[at] as MergedEvent;
    if (!(stored instanceof UnreadRecord)) break;
    bytes += stored.bytes;
  }
  return at - from;
}

/** Records of some columns, none of which is decoded. */
interface Window {
  readonly columns: InputColumns;
  readonly from: number;
  readonly count: number;
}

export class OrderedRange extends EventRange {
  readonly columns: InputColumns;
  /** The position of its first event in those. */
  readonly from: number;

  constructor({ partition, assignment, topicId }: OrderedPlace, offset: number, { columns, from, count }: Window) {
    super({ topic: (columns.items[from] as RecordKind).topic, partition, assignment, topicId }, offset, count);
    this.columns = columns;
    this.from = from;
  }

  static received({ offset, place, batches, indexes, begins }: SentOrderedRange): OrderedRange {
    const kinds = batches.map(({ topic, topicId, partition, header, bytes: sent }): RecordKind => {
      const bytes = Buffer.from(sent.buffer);
      const body = { bytes, header, known: new KnownHeaders(bytes) };
      return { topic, topicId, partition, stored: null, body, pattern: null, isTimeFilled: false };
    });
    const columns = new InputColumns(indexes.length, Infinity);
    for (const index of indexes) columns.items[columns.length++] = kinds[index] as RecordKind;
    columns.begins.set(begins);
    return new OrderedRange(place, offset, { columns, from: 0, count: columns.length });
  }

  /** It copies the bytes, because a view would take all of its fetch along. A partition keeps its order, so its records rise. */
  toSend(): SentOrderedRange {
    const parts = new Map<BatchBody, { kind: RecordKind; index: number; first: number; last: number }>();
    const [indexes, begins]: [number[], number[]] = [[], []];
    for (let at = this.from; at < this.from + this.count; at += 1) {
      const kind = this.columns.items[at] as RecordKind;
      const begin = this.columns.begins[at] as number;
      const part = parts.get(kind.body) ?? { kind, index: parts.size, first: begin, last: begin };
      parts.set(kind.body, part);
      part.last = begin;
      indexes.push(part.index);
      begins.push(begin - part.first);
    }
    const batches = Array.from(parts.values(), ({ kind: { topic, topicId, partition, body }, first, last }) => {
      const bytes = new Uint8Array(body.bytes.subarray(first, recordAt(body, last).end));
      return { topic, topicId, partition, header: body.header, bytes };
    });
    const { offset, partition, assignment, topicId } = this;
    return { offset, place: { partition, assignment, topicId }, batches, indexes, begins };
  }

  get next(): number {
    return this.offset + this.count;
  }

  open(): readonly Delivery[] {
    return Array.from({ length: this.count }, (_, at) => this.deliveryAt(at));
  }

  deliveryAt(at: number): Delivery {
    const { columns, from, partition, assignment, topicId } = this;
    const kind = columns.items[from + at] as RecordKind;
    const record = recordAt(kind.body, columns.begins[from + at] as number);
    const place = kind.topic === this.topic ? this : { topic: kind.topic, partition, assignment, topicId };
    const origin = { topicId: kind.topicId, partition: kind.partition, offset: record.offset };
    return new OpenedEvent(place, this.offset + at, eventIn(record, kind, RANGE_KEYS), record, origin);
  }

  cursor(): RangeCursor {
    return new OrderedCursor(this);
  }

  slice(from: number, to: number): EventRange {
    if (from === 0 && to === this.count) return this;
    const window = { columns: this.columns, from: this.from + from, count: to - from };
    return new OrderedRange(this, this.offset + from, window);
  }

  toSettle(): readonly Delivery[] {
    return [this];
  }
}

class OrderedCursor extends RecordCursor {
  readonly #range: OrderedRange;
  #at = -1;

  constructor(range: OrderedRange) {
    const { columns, from } = range;
    super(recordAt((columns.items[from] as RecordKind).body, columns.begins[from] as number));
    this.#range = range;
  }

  next(): boolean {
    const { columns, from, count } = this.#range;
    if (this.#at + 1 === count) return false;
    this.#at += 1;
    const at = from + this.#at;
    const kind = columns.items[at] as RecordKind;
    this.record.moveTo(kind.body, columns.begins[at] as number);
    this.timeMs = columns.timesMs[at] as number;
    this.read(kind, kind.pattern === null ? null : kind);
    return true;
  }

  delivery(): Delivery {
    return this.#range.deliveryAt(this.#at);
  }
}
