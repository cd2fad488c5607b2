/**
 * Detects duplicate events: remembers the ids of a partition's last events, for a limited time.
 *
 * An event's id is unique within its source (CloudEvents 1.0), so an event is identified by both. The window returns the
 * result of the first copy. It keeps the newest ids whole, and older ones as fingerprints. Once it is full, the topic takes
 * no new events. Only with `dedupeCount` does it forget ids to make room. Times come with the events.
 */

import { emitIdOf, hasDerivedId } from '../envelope/emit-id.ts';
import type { CloudEvent } from '../envelope/envelope.ts';
import { type HashOfId, OlderIds } from './older-ids.ts';

export interface WindowBounds {
  readonly windowMs: number;
  /** How many ids it keeps whole. */
  readonly countMax: number;
  /** How it keeps more, and how many in all. Absent: it forgets those beyond `countMax`. */
  readonly prints?: { readonly idsMax: number; readonly hash: HashOfId };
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
  readonly #isFinal: (value: Value) => boolean;
  /** In the order of arrival: the first is the oldest. */
  readonly #seen = new Map<string, DedupeEntry<Value>>();
  /** No entry of `#seen` is older. Finding the first entry of a Map is slow after many deletions. */
  #oldestMs = -Infinity;
  /** All older ids share one final result. */
  #older: { readonly ids: OlderIds; readonly value: Value } | null = null;

  /** @param isFinal  whether the event with this result can no longer be removed */
  constructor(bounds: WindowBounds, isFinal: (value: Value) => boolean = () => true) {
    this.#bounds = bounds;
    this.#isFinal = isFinal;
  }

  get size(): number {
    return this.#seen.size + (this.#older?.ids.size ?? 0);
  }

  /** The result of the event with this identity; null if it is not in the window. */
  find(identity: string, nowMs: number): Value | null {
    const seen = this.#seen.get(identity) ?? this.#olderEntry(identity);
    return seen === null || nowMs - seen.timeMs > this.#bounds.windowMs ? null : seen.value;
  }

  /** Whether it can take these events. Duplicates need no room. */
  hasRoomFor(events: readonly CloudEvent[], nowMs: number): boolean {
    const idsMax = this.#bounds.prints?.idsMax ?? Infinity;
    if (this.size + events.length <= idsMax) return true;
    this.#expire(nowMs);
    const { length } = events.filter((event) => this.find(identityOf(event), nowMs) === null);
    return length === 0 || this.size + length <= idsMax;
  }

  add(identity: string, timeMs: number, value: Value): void {
    this.#seen.delete(identity);
    this.#seen.set(identity, { timeMs, value });
    this.#expire(timeMs);
    if (this.#seen.size <= this.#bounds.countMax) return;
    if (this.#bounds.prints === undefined) this.#forget(timeMs);
    else this.#keepFingerprints(this.#bounds.prints.hash);
  }

  /** The event was not accepted after all. A later event with the same identity stays. */
  remove(identity: string, value: Value): void {
    if (this.#seen.get(identity)?.value === value) this.#seen.delete(identity);
  }

  #olderEntry(identity: string): DedupeEntry<Value> | null {
    if (this.#older === null) return null;
    const timeMs = this.#older.ids.timeMsOf(identity);
    return timeMs === null ? null : { timeMs, value: this.#older.value };
  }

  #expire(nowMs: number): void {
    const fromMs = nowMs - this.#bounds.windowMs;
    this.#older?.ids.dropBefore(fromMs);
    if (this.#older?.ids.size === 0) this.#older = null;
    if (this.#oldestMs >= fromMs) return;
    for (const [identity, { timeMs }] of this.#seen) {
      this.#oldestMs = timeMs;
      if (timeMs >= fromMs) return;
      this.#seen.delete(identity);
    }
  }

  #forget(nowMs: number): void {
    for (const [identity, { timeMs }] of this.#seen) {
      if (this.#seen.size <= this.#bounds.countMax) return;
      this.#seen.delete(identity);
      if (nowMs - timeMs <= this.#bounds.windowMs) this.onForgotten(timeMs, nowMs, this.#bounds);
    }
  }

  /** Moves a small share at a time, so that no call takes long. */
  #keepFingerprints(hash: HashOfId): void {
    const keptMax = this.#bounds.countMax * 0.99;
    for (const [identity, { timeMs, value }] of this.#seen) {
      if (this.#seen.size <= keptMax || !this.#isFinal(value)) return;
      this.#older ??= { ids: new OlderIds(hash), value };
      this.#older.ids.add(identity, timeMs);
      this.#seen.delete(identity);
    }
  }
}

/** What the log says about the first duplicate of a topic. */
export function duplicateWarning(topic: string, { id, source }: CloudEvent): string {
  return (
    `topic ${topic} dropped event ${JSON.stringify(id)} from ${source} as a duplicate (dedupeMs). If it is a new event, ` +
    'give it its own id. Further duplicates are only counted'
  );
}
