/**
 * Events of a stream's inputs, in the order of its merge. They stay undecoded until their batch runs. A range has no object for each
 * event, because those would outlast several collections while they wait for their commit.
 */

import type { BatchHeader } from '../../../core/events/batch-bytes/batch-header.ts';
import { VarintReader } from '../../../core/events/batch-bytes/varint-reader.ts';
import type { Delivery } from '../../../core/events/contracts.ts';
import { EventRange, OpenedEvent, type RangePlace } from '../../../core/events/records/event-range.ts';
import { eventIn } from '../../../core/events/records/event-reader.ts';
import { KnownHeaders } from '../../../core/events/records/known-headers.ts';
import { RANGE_KEYS } from '../../../core/events/records/known-keys.ts';
import type { RangeCursor } from '../../../core/events/records/range-cursor.ts';
import { type MatchedHeaders, RecordCursor, type StoredPlace } from '../../../core/events/records/record-cursor.ts';
import { type BatchBody, recordAt } from '../../../core/events/records/record-view.ts';
import { RANGE_BYTES_MAX } from '../../../core/events/records/stored-range.ts';
import { UnreadRecord } from '../../../core/events/records/unread-record.ts';
import type { MergedEvent } from '../feeders/taken-batch.ts';

/** What records of one stored batch have in common. */
interface RecordKind extends StoredPlace, MatchedHeaders {
  readonly topicId: string;
  readonly body: BatchBody;
  readonly reader: VarintReader;
  /** Where the steps get its events. */
  readonly ordered: RangePlace;
}

/** One item for each event. */
interface OrderedRecords {
  readonly kinds: readonly RecordKind[];
  /** Where its record begins in its batch. */
  readonly begins: readonly number[];
  /** The `time` of its event. Empty on a worker thread, which compares the headers itself. */
  readonly timesMs: readonly number[];
}

/** A range as plain data, for a worker thread. */
export interface SentOrderedRange {
  readonly offset: number;
  /** What it has of each stored batch. */
  readonly batches: readonly SentBatch[];
  /** For each event: the index of its batch, and where its record begins in there. */
  readonly indexes: readonly number[];
  readonly begins: readonly number[];
}

interface SentBatch extends Pick<RecordKind, 'topic' | 'topicId' | 'partition' | 'ordered'> {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
}

/** The one partition that the steps see. */
type OrderedPlace = Omit<RangePlace, 'topic'>;

/** What the steps get for a batch of the merge: ranges, and the events that are decoded already. @param first  the first one's number */
export function deliveriesOf(events: readonly MergedEvent[], first: number, place: OrderedPlace): readonly Delivery[] {
  const deliveries: Delivery[] = [];
  for (let at = 0; at < events.length;) {
    const range = rangeOf(events, at, first + at, place);
    deliveries.push(range ?? singleOf(events[at] as MergedEvent, first + at, place));
    at += range?.count ?? 1;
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
  if (!(events[from]?.stored instanceof UnreadRecord)) return null;
  const latest = new Map<BatchBody, RecordKind>();
  const count = countOfRange(events, from);
  const kinds = new Array<RecordKind>(count);
  const begins = new Array<number>(count);
  const timesMs = new Array<number>(count);
  for (let at = 0; at < count; at += 1) {
    const { topic, topicId, partition, stored } = events[from + at] as MergedEvent & { stored: UnreadRecord };
    const { body, pattern, isTimeFilled } = stored;
    let kind = latest.get(body);
    if (kind === undefined || kind.pattern !== pattern || kind.isTimeFilled !== isTimeFilled) {
      const reader = kind?.reader ?? new VarintReader(body.bytes, 0, body.bytes.length);
      const ordered = kind?.ordered ?? { topic, ...place };
      kind = { topic, topicId, partition, pattern, isTimeFilled, body, reader, ordered };
      latest.set(body, kind);
    }
    kinds[at] = kind;
    begins[at] = stored.begin;
    timesMs[at] = stored.eventMs;
  }
  return new OrderedRange(number, { kinds, begins, timesMs });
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

export class OrderedRange extends EventRange {
  readonly records: OrderedRecords;

  constructor(offset: number, records: OrderedRecords) {
    super((records.kinds[0] as RecordKind).ordered, offset, records.kinds.length);
    this.records = records;
  }

  static received({ offset, batches, indexes, begins }: SentOrderedRange): OrderedRange {
    const kinds = batches.map(({ header, bytes: sent, ...place }): RecordKind => {
      const bytes = Buffer.from(sent.buffer);
      const body = { bytes, header, known: new KnownHeaders(bytes) };
      return { ...place, pattern: null, isTimeFilled: false, body, reader: new VarintReader(bytes, 0, bytes.length) };
    });
    return new OrderedRange(offset, { kinds: indexes.map((index) => kinds[index] as RecordKind), begins, timesMs: [] });
  }

  /** It copies the bytes, because a view would take all of its fetch along. A partition keeps its order, so its records rise. */
  toSend(): SentOrderedRange {
    const parts = new Map<BatchBody, { kind: RecordKind; index: number; first: number; last: number }>();
    const [indexes, begins]: [number[], number[]] = [[], []];
    for (const [at, kind] of this.records.kinds.entries()) {
      const begin = this.records.begins[at] as number;
      const part = parts.get(kind.body) ?? { kind, index: parts.size, first: begin, last: begin };
      parts.set(kind.body, part);
      part.last = begin;
      indexes.push(part.index);
      begins.push(begin - part.first);
    }
    const batches = Array.from(
      parts.values(),
      ({ kind: { topic, topicId, partition, ordered, body }, first, last }) => {
        const bytes = new Uint8Array(body.bytes.subarray(first, recordAt(body, last).end));
        return { topic, topicId, partition, ordered, header: body.header, bytes };
      },
    );
    return { offset: this.offset, batches, indexes, begins };
  }

  get next(): number {
    return this.offset + this.count;
  }

  open(): readonly Delivery[] {
    return this.records.kinds.map((_, at) => this.deliveryAt(at));
  }

  deliveryAt(at: number): Delivery {
    const kind = this.records.kinds[at] as RecordKind;
    const record = recordAt(kind.body, this.records.begins[at] as number);
    const origin = { topicId: kind.topicId, partition: kind.partition, offset: record.offset };
    return new OpenedEvent(kind.ordered, this.offset + at, eventIn(record, kind, RANGE_KEYS), record, origin);
  }

  cursor(): RangeCursor {
    return new OrderedCursor(this);
  }

  slice(from: number, to: number): EventRange {
    if (from === 0 && to === this.count) return this;
    const { kinds, begins, timesMs } = this.records;
    const records = { kinds: kinds.slice(from, to), begins: begins.slice(from, to), timesMs: timesMs.slice(from, to) };
    return new OrderedRange(this.offset + from, records);
  }

  toSettle(): readonly Delivery[] {
    return [this];
  }
}

class OrderedCursor extends RecordCursor {
  readonly #range: OrderedRange;
  #at = -1;

  constructor(range: OrderedRange) {
    const { kinds, begins } = range.records;
    super(recordAt((kinds[0] as RecordKind).body, begins[0] as number));
    this.#range = range;
  }

  next(): boolean {
    const { kinds, begins, timesMs } = this.#range.records;
    const at = this.#at + 1;
    if (at === kinds.length) return false;
    const kind = kinds[at] as RecordKind;
    this.#at = at;
    this.record.moveTo(kind.body, begins[at] as number);
    if (timesMs.length === 0) this.read(kind, null, Number.NaN);
    else this.read(kind, kind, timesMs[at] as number);
    return true;
  }

  delivery(): Delivery {
    return this.#range.deliveryAt(this.#at);
  }
}
