/** Events and errors between threads. Ranges of bytes cross as they are, and other events as JSON, which is quicker than a clone. */

import { deserialize, serialize } from 'node:v8';
import type { Delivery } from '../../../core/events/contracts.ts';
import { type PackedRecords, packRecords, unpackRecords } from '../../../core/events/envelope/carried-record.ts';
import { copyData } from '../../../core/events/envelope/data-copy.ts';
import { DeliveredRange, eventsIn, type RangePlace } from '../../../core/events/records/event-range.ts';
import { StoredRange, type StoredRecords } from '../../../core/events/records/stored-range.ts';
import type { Failure } from '../../../core/events/results/failure.ts';
import { isPlainData } from '../../../core/kit/plain-data.ts';
import { OrderedRange, type SentOrderedRange } from '../inputs/ordered-range.ts';

interface Holder {
  readonly event: { readonly data?: unknown };
}

export interface SentEvents {
  readonly json: string;
  readonly carried: PackedRecords;
  /** By position: the data that JSON would change, such as a `Date` for a topic's schema. */
  readonly special: ReadonlyMap<number, Uint8Array>;
}

export function sendEvents(holders: readonly Holder[]): SentEvents {
  const special = new Map<number, Uint8Array>();
  const plain = holders.map((holder, at) => {
    const bytes = specialBytesOf(holder.event.data);
    if (bytes === null) return holder;
    special.set(at, bytes);
    return { ...holder, event: { ...holder.event, data: null } };
  });
  return { json: JSON.stringify(plain), carried: packRecords(holders), special };
}

export function receiveEvents<One extends Holder>({ json, carried, special }: SentEvents): One[] {
  const holders: One[] = JSON.parse(json);
  for (const [at, bytes] of special) Object.assign((holders[at] as One).event, { data: deserialize(bytes) });
  unpackRecords(holders, carried);
  return holders;
}

/** Null for plain JSON. An instance of a class takes the form that a topic would store. @throws if it has none */
export function specialBytesOf(data: unknown): Uint8Array | null {
  if (data === undefined || isPlainData(data)) return null;
  try {
    return serialize(copyData(data));
  } catch {
    return serialize(JSON.parse(JSON.stringify({ data })).data);
  }
}

export type SentInput =
  | SentEvents
  | SentOrderedRange
  | (Omit<StoredRecords, 'bytes'> & { readonly place: RangePlace; readonly bytes: Uint8Array });

export function sendInput(input: Delivery): SentInput {
  if (input instanceof OrderedRange) return input.toSend();
  if (!(input instanceof StoredRange)) return sendEvents(eventsIn(input));
  const { topic, partition, assignment, topicId, records } = input;
  // A view would take all of its fetch along.
  return { ...records, place: { topic, partition, assignment, topicId }, bytes: new Uint8Array(records.bytes) };
}

export function receiveInput(sent: SentInput): Delivery {
  if ('batches' in sent) return OrderedRange.received(sent);
  if ('place' in sent) return new StoredRange(sent.place, { ...sent, bytes: Buffer.from(sent.bytes.buffer) });
  const deliveries = receiveEvents<Delivery>(sent);
  return deliveries.length === 1 ? (deliveries[0] as Delivery) : new DeliveredRange(deliveries);
}

/** An error for which `failureOf` gives this failure again, with the user's stack. */
export function errorOf({ message, stack = '', isUnavailable, isRateLimited, ...facts }: Failure): Error {
  const [own, ...causes] = stack.split('\nCaused by: ');
  const cause =
    causes.length === 0
      ? {}
      : { cause: errorOf({ message: '', retryable: true, stack: causes.join('\nCaused by: ') }) };
  return Object.assign(new Error(message, cause), facts, {
    stack: own,
    unavailable: isUnavailable,
    rateLimited: isRateLimited,
  });
}
