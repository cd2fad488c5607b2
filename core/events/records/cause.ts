/**
 * The event that has caused a value, as a stream's steps see it. Most steps need only its marks. So the cause of a stored record builds
 * its id, its time and its event only when a step asks for them (record-cursor.ts).
 *
 * A record's cause keeps its whole fetch in memory. A step that holds a value beyond its batch keeps `causeOf(cause.event)` instead.
 */

import { type CloudEvent, hasFilledTime } from '../envelope/envelope.ts';

export interface Cause {
  readonly id: string;
  readonly source: string;
  /** As the event spells it. */
  readonly time: string | undefined;
  /** Whether its sender gave it no time (E598). */
  readonly isTimeFilled: boolean;
  /** Whether it may lack events (E37). */
  readonly isPartial: boolean;
  /** Always the same object. Never change it. */
  readonly event: CloudEvent;
  /** Like `event`, but it may lack the data and the record, so it costs far less. */
  readonly attributes: CloudEvent;
}

/** For an event that is decoded already. */
export function causeOf(event: CloudEvent): Cause {
  const { id, source, time, partial } = event;
  return {
    id,
    source,
    time,
    isTimeFilled: hasFilledTime(event),
    isPartial: partial === true,
    event,
    attributes: event,
  };
}

/** What the steps need of an ordinary record. */
export interface PlainValue {
  /** Empty if it has none. */
  readonly key: string;
  /** Its event's time. */
  readonly timeMs: number;
  /** The steps own it. Null if it has none. */
  readonly value: unknown;
  readonly cause: Cause;
}
