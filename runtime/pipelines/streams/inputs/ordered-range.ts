/**
 * Events of a definition's inputs, in the order of its merge. They stay undecoded until their batch runs. A range has no object for each
 * event, because those would outlast several collections while they wait for their commit.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { EventRange, OpenedEvent, type RangePlace } from '../../../../core/events/records/event-range.ts';
import { eventIn } from '../../../../core/events/records/event-reader.ts';
import { RANGE_KEYS } from '../../../../core/events/records/known-keys.ts';
import type { RangeCursor } from '../../../../core/events/records/range-cursor.ts';
import { RecordCursor, type StoredPlace } from '../../../../core/events/records/record-cursor.ts';
import { type BatchBody, recordAt } from '../../../../core/events/records/record-view.ts';
import { RANGE_BYTES_MAX } from '../../../../core/events/records/stored-range.ts';
import { UnreadRecord } from '../../../../core/events/records/unread-record.ts';
import type { MergedEvent } from '../feeders/merge-run.ts';

/** A stored batch of an input. */
interface InputBatch extends StoredPlace {
  readonly body: BatchBody;
  readonly topicId: string;
  /** Where the steps get its events. */
  readonly ordered: RangePlace;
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

/** As many as fit, from this position on. Null if the first is decoded. */
function rangeOf(events: readonly MergedEvent[], from: number, number: number, place: OrderedPlace): EventRange | null {
  if (!(events[from]?.stored instanceof UnreadRecord)) return null;
  const known = new Map<BatchBody, InputBatch>();
  const [batches, begins]: [InputBatch[], number[]] = [[], []];
  for (let at = from, bytes = 0; at < events.length && bytes < RANGE_BYTES_MAX; at += 1) {
    const { topic, topicId, stored } = events[at] as MergedEvent;
    if (!(stored instanceof UnreadRecord)) break;
    let batch = known.get(stored.body);
    if (batch === undefined) {
      batch = { body: stored.body, topic, partition: stored.place.partition, topicId, ordered: { topic, ...place } };
      known.set(stored.body, batch);
    }
    batches.push(batch);
    begins.push(stored.begin);
    bytes += stored.bytes;
  }
  return new OrderedRange(number, batches, begins);
}

class OrderedRange extends EventRange {
  /** For each event: its batch, and where its record begins in there. */
  readonly #batches: readonly InputBatch[];
  readonly #begins: readonly number[];

  constructor(offset: number, batches: readonly InputBatch[], begins: readonly number[]) {
    super((batches[0] as InputBatch).ordered, offset, begins.length);
    this.#batches = batches;
    this.#begins = begins;
  }

  get next(): number {
    return this.offset + this.count;
  }

  open(): readonly Delivery[] {
    return this.#batches.map((batch, at) => deliveryAt(batch, this.#begins[at] as number, this.offset + at));
  }

  cursor(): RangeCursor {
    return new OrderedCursor(this.offset, this.#batches, this.#begins);
  }

  slice(from: number, to: number): EventRange {
    return new OrderedRange(this.offset + from, this.#batches.slice(from, to), this.#begins.slice(from, to));
  }

  toSettle(): readonly Delivery[] {
    return [this];
  }
}

class OrderedCursor extends RecordCursor {
  readonly #first: number;
  readonly #batches: readonly InputBatch[];
  readonly #begins: readonly number[];
  #at = -1;

  constructor(first: number, batches: readonly InputBatch[], begins: readonly number[]) {
    super();
    this.#first = first;
    this.#batches = batches;
    this.#begins = begins;
  }

  next(): boolean {
    const batch = this.#batches[this.#at + 1];
    if (batch === undefined) return false;
    this.#at += 1;
    this.moveTo(recordAt(batch.body, this.#begins[this.#at] as number), batch);
    return true;
  }

  delivery(): Delivery {
    const at = this.#at;
    return deliveryAt(this.#batches[at] as InputBatch, this.#begins[at] as number, this.#first + at);
  }
}

function deliveryAt(batch: InputBatch, begin: number, number: number): Delivery {
  const record = recordAt(batch.body, begin);
  const origin = { topicId: batch.topicId, partition: batch.partition, offset: record.offset };
  return new OpenedEvent(batch.ordered, number, eventIn(record, batch, RANGE_KEYS), record, origin);
}
