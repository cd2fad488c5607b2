/** Which stored events `read` and `query` take: by their own time, and by their key. */

import { parseIsoTime } from '../../kit/iso-time.ts';
import { type CloudEvent, keyOf } from './envelope.ts';

/** An event, and its place in a partition. */
export interface StoredEvent {
  readonly offset: number;
  readonly event: CloudEvent;
  /** The timestamp of its record. */
  readonly timeMs?: number | undefined;
}

export interface EventSelection {
  /** Inclusive. */
  readonly fromMs?: number | undefined;
  /** Exclusive. */
  readonly toMs?: number | undefined;
  readonly key?: string | undefined;
}

/** Another program may have written an event without a time. It then has that of its record. */
export function eventTimeOf({ event, timeMs = 0 }: StoredEvent): number {
  const ownMs = event.time === undefined ? Number.NaN : parseIsoTime(event.time);
  return Number.isNaN(ownMs) ? timeMs : ownMs;
}

export function isSelected(stored: StoredEvent, { fromMs, toMs, key }: EventSelection): boolean {
  if (key !== undefined && keyOf(stored.event) !== key) return false;
  if (fromMs === undefined && toMs === undefined) return true;
  const timeMs = eventTimeOf(stored);
  return timeMs >= (fromMs ?? -Infinity) && timeMs < (toMs ?? Infinity);
}
