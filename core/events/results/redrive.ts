/**
 * Selects dead letters to redrive, and restores their events.
 *
 * A filter is plain data, the same for the command line and the API; a dead letter has to match all of its fields.
 * The event is sent as it was, and its record too, with three changes:
 * - A new id (`<id>~r1`, the first one is in `redriveof`), or whatever drops duplicates would drop it.
 * - `redrives` counts how often it was sent, which shows events that fail again and again. `redriveedit` has that count at its last edit.
 * - It no longer expires, because someone asked for it to be handled.
 *
 * It goes to its pipeline's index of waiting events, so the topic's other readers never see it. Only a pipeline without an index gets it
 * through the topic: `redrivefor` then names that pipeline, and the others skip the event.
 */

import { messageOf } from '../../kit/errors.ts';
import { checkOptionNames } from '../../kit/option-names.ts';
import { parseTime } from '../../kit/written-time.ts';
import type { DeadLetter, Delivery } from '../contracts.ts';
import { type CloudEvent, parseEvent } from '../envelope/envelope.ts';
import { eventOfRecordJson, withRecordJson } from '../envelope/record-json.ts';

/** Selects dead letters. A dead letter must match every field that is given. */
export interface RedriveFilter {
  readonly type?: string;
  /** The event's key. Null matches events without a key. */
  readonly key?: string | null;
  readonly id?: string;
  /** The plugin that failed. */
  readonly plugin?: string;
  /** A substring of the failure's message. */
  readonly cause?: string;
  /** Dead-lettered at or after this time, in any format that `parseTime` reads. */
  readonly since?: string;
  /** Dead-lettered before this time. */
  readonly until?: string;
}

export function matches(filter: RedriveFilter, letter: DeadLetter): boolean {
  const { type, key, id, plugin, cause, since, until } = filter;
  const event: Readonly<Record<string, unknown>> =
    typeof letter.event === 'object' && letter.event !== null ? { ...letter.event } : {};
  const time = Date.parse(letter.time);
  return (
    (type === undefined || event.type === type) &&
    (key === undefined || (event.partitionkey ?? null) === key) &&
    (id === undefined || event.id === id) &&
    (plugin === undefined || letter.cause.plugin === plugin) &&
    (cause === undefined || letter.cause.message.includes(cause)) &&
    (since === undefined || time >= parseTime(since)) &&
    (until === undefined || time < parseTime(until))
  );
}

/** @throws TypeError for an unknown field, which would select every letter; RangeError for a time that is invalid or ambiguous */
export function checkFilter(filter: RedriveFilter): void {
  checkOptionNames('the filter', filter, ['type', 'key', 'id', 'plugin', 'cause', 'since', 'until']);
  const { since, until } = filter;
  for (const [name, time] of Object.entries({ since, until })) {
    try {
      if (time !== undefined) parseTime(time);
    } catch (error) {
      throw new RangeError(`${name}: ${messageOf(error)}`);
    }
  }
}

/** The event to send again; null if the dead letter does not hold a valid event. */
export function redrivenEvent({ event, record }: DeadLetter): CloudEvent | null {
  try {
    // An event that could not be nested is stored as text. One that is too large leaves only its record.
    const stored = typeof event === 'string' ? JSON.parse(event) : (event ?? eventOfRecordJson(record));
    const whole = withRecordJson(parseEvent(stored), record);
    const { expiresat: _, redrives: before, redriveof, ...rest } = whole;
    const redrives = (typeof before === 'number' ? before : 0) + 1;
    const origin = typeof redriveof === 'string' ? redriveof : rest.id;
    return { ...rest, id: `${origin}~r${redrives}`, redriveof: origin, redrives };
  } catch {
    return null;
  }
}

/** Like `redrivenEvent`, with an event that replaces the letter's own. */
export function editedEvent({ record: _, ...letter }: DeadLetter, edited: CloudEvent): CloudEvent | null {
  const event = redrivenEvent({ ...letter, event: edited });
  if (event === null) return null;
  // An editor may drop the letter's count, and two edits must not get the same id.
  const redrives = Math.max(Number(event.redrives), Number(redrivenEvent(letter)?.redrives ?? 1));
  return { ...event, id: `${event.redriveof}~r${redrives}`, redrives, redriveedit: redrives };
}

/** The event for a topic of which only one pipeline should handle it. */
export function addressedTo(pipeline: string, topic: string, event: CloudEvent): CloudEvent {
  return { ...event, redrivefor: readerIn(topic, pipeline) };
}

/** A key remembers its timers that are dead letters. This event tells it that one of them was discarded. */
export function discardOf(timerEvent: CloudEvent): CloudEvent {
  return { ...timerEvent, discarded: true };
}

export function isDiscard({ discarded }: CloudEvent): boolean {
  return discarded === true;
}

/** The delivery as the pipeline should handle it; null if it was redriven for another pipeline of the topic. */
export function deliveryFor(pipeline: string, delivery: Delivery): Delivery | null {
  const { topic, event } = delivery;
  if (event.redrivefor === undefined) return delivery;
  const { redrivefor, ...rest } = event;
  // In other topics the mark has no meaning.
  const isOfThisTopic = String(redrivefor).startsWith(readerIn(topic, ''));
  return isOfThisTopic && redrivefor !== readerIn(topic, pipeline) ? null : { ...delivery, event: rest };
}

function readerIn(topic: string, pipeline: string): string {
  return `${topic}/${pipeline}`;
}
