/**
 * Detects duplicate events: remembers the ids of a partition's last events, for a limited time and up to a limited number.
 *
 * An event's id is unique within its source (CloudEvents 1.0), so an event is identified by both. The window returns the
 * result of the first copy. Once an event has left the window, because of its age or for lack of room, it may be repeated.
 * Times come with the events.
 */

import { emitIdOf, hasDerivedId } from '../envelope/emit-id.ts';
import type { CloudEvent } from '../envelope/envelope.ts';

export interface WindowBounds {
  readonly windowMs: number;
  readonly countMax: number;
}

/** An id has left the window for lack of room. */
export type OnForgotten = (seenMs: number, nowMs: number, bounds: WindowBounds) => void;

interface DedupeEntry<Value> {
  readonly timeMs: number;
  readonly value: Value;
}

/** Identifies an event: duplicates have the same identity. */
export function identityOf(event: CloudEvent): string {
  const { source, id, time, reprocessround: round } = event;
  // Unambiguous even if source or id contain line feeds: the length says where the source ends.
  const identity = `${round === undefined ? '' : `${round}~`}${source.length}\n${source}\n${id}`;
  // A handler derives the same ids after a seek, and those events are wanted, also where they are forwarded.
  return hasDerivedId(event) ? `${time} ${identity}` : identity;
}

/** For an event in a transaction: whether it has just got its id, and so is no duplicate. */
export function isNewlyEmitted(event: CloudEvent, topic: string): boolean {
  return emitIdOf(event, topic) === event.id;
}

export class DedupeWindow<Value> {
  onForgotten: OnForgotten = () => {};
  readonly #bounds: WindowBounds;
  /** In the order of arrival: the first is the oldest. */
  readonly #seen = new Map<string, DedupeEntry<Value>>();

  constructor(bounds: WindowBounds) {
    this.#bounds = bounds;
  }

  get size(): number {
    return this.#seen.size;
  }

  /** The result of the event with this identity; null if it is not in the window. */
  find(identity: string, nowMs: number): Value | null {
    const seen = this.#seen.get(identity);
    return seen === undefined || nowMs - seen.timeMs > this.#bounds.windowMs ? null : seen.value;
  }

  add(identity: string, timeMs: number, value: Value): void {
    this.#seen.delete(identity);
    this.#seen.set(identity, { timeMs, value });
    for (const [oldest, seen] of this.#seen) {
      const isOld = timeMs - seen.timeMs > this.#bounds.windowMs;
      if (!isOld && this.#seen.size <= this.#bounds.countMax) return;
      this.#seen.delete(oldest);
      if (!isOld) this.onForgotten(seen.timeMs, timeMs, this.#bounds);
    }
  }

  /** The event was not accepted after all. A later event with the same identity stays. */
  remove(identity: string, value: Value): void {
    if (this.#seen.get(identity)?.value === value) this.#seen.delete(identity);
  }
}

/** What the log says about the first duplicate of a topic. */
export function duplicateWarning(topic: string, { id, source }: CloudEvent): string {
  return (
    `topic ${topic} dropped event ${JSON.stringify(id)} from ${source} as a duplicate (dedupeMs). If it is a new event, ` +
    'give it its own id. Further duplicates are only counted'
  );
}
