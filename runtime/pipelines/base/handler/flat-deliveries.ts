/** Deliveries on their way to a pool thread. Structured clone writes the field names of each object, so usual ones go as plain lists. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { dataTextOf, withoutText, withTextData } from '../../../../core/events/envelope/text-data.ts';
import { hasUsualFields } from '../../../../core/events/state/short-delivery.ts';

export interface FlatDeliveries {
  readonly topic: string;
  /** Timers have none. */
  readonly topicId: string | undefined;
  readonly events: readonly CloudEvent[];
  readonly keys: readonly (string | null)[];
  /** Empty if no delivery is a request. */
  readonly replyIds: readonly (string | undefined)[];
  /** For each delivery: its partition, offset, `timeMs` and `assignment`. NaN means absent. */
  readonly numbers: Float64Array;
}

const NUMBERS = 4;
/** Below this, the lists cost more than they save. */
const DELIVERIES_MIN = 8;

/** @returns null if there are few, they come from different topics, or one has other fields */
export function flatten(deliveries: readonly Delivery[]): FlatDeliveries | null {
  const { topic, topicId } = deliveries[0] ?? {};
  if (deliveries.length < DELIVERIES_MIN || topic === undefined) return null;
  const events: CloudEvent[] = [];
  const keys: (string | null)[] = [];
  const numbers = new Float64Array(NUMBERS * deliveries.length);
  for (const delivery of deliveries) {
    if (delivery.topic !== topic || delivery.topicId !== topicId || !hasUsualFields(delivery)) return null;
    const at = NUMBERS * events.length;
    numbers[at] = delivery.partition;
    numbers[at + 1] = delivery.offset;
    numbers[at + 2] = delivery.timeMs ?? Number.NaN;
    numbers[at + 3] = delivery.assignment ?? Number.NaN;
    events.push(delivery.event);
    keys.push(delivery.key);
  }
  const replyIds = deliveries.some(({ replyId }) => replyId !== undefined)
    ? deliveries.map(({ replyId }) => replyId)
    : [];
  return { topic, topicId, events, keys, replyIds, numbers };
}

/** For each delivery, its data if that is text. Structured clone would parse the text, and then copy the result. */
export type DataTexts = readonly (string | undefined)[] | null;

export function splitTexts(all: Delivery[]): { deliveries: Delivery[]; texts: DataTexts } {
  if (all.every(({ event }) => dataTextOf(event) === undefined)) return { deliveries: all, texts: null };
  return {
    deliveries: all.map((delivery) => ({ ...delivery, event: withoutText(delivery.event) })),
    texts: all.map(({ event }) => dataTextOf(event)),
  };
}

export function joinTexts(deliveries: Delivery[], texts: DataTexts): Delivery[] {
  if (texts === null) return deliveries;
  return deliveries.map((delivery, at) => {
    const text = texts[at];
    return text === undefined ? delivery : { ...delivery, event: withTextData(delivery.event, text) };
  });
}

export function unflatten({ topic, topicId, events, keys, replyIds, numbers }: FlatDeliveries): Delivery[] {
  return events.map((event, index) => {
    const at = NUMBERS * index;
    const partition = numbers[at] ?? 0;
    const offset = numbers[at + 1] ?? 0;
    const timeMs = numbers[at + 2] ?? Number.NaN;
    const assignment = numbers[at + 3] ?? Number.NaN;
    const key = keys[index] ?? null;
    const delivery: { -readonly [Name in keyof Delivery]: Delivery[Name] } = {
      topic,
      partition,
      offset,
      key,
      event,
    };
    if (topicId !== undefined) delivery.topicId = topicId;
    if (!Number.isNaN(timeMs)) delivery.timeMs = timeMs;
    if (!Number.isNaN(assignment)) delivery.assignment = assignment;
    const replyId = replyIds[index];
    if (replyId !== undefined) delivery.replyId = replyId;
    return delivery;
  });
}
