/**
 * Shows the events of a topic to observers. Each has a bounded buffer, which is served between turns of the event loop.
 *
 * Observers never slow a pipeline down: a buffer holds `BUFFER_MAX` events, and slow observers miss the oldest, which are
 * counted. An observer gets at most `TURN_MAX` events per turn, so that sockets and timers are served too.
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';

export const BUFFER_MAX = 1024;
const TURN_MAX = 256;

interface FeedListener {
  next(event: CloudEvent): void;
  /** The feed was closed; no more events follow. */
  complete(): void;
}

interface Listening {
  readonly listener: FeedListener;
  readonly buffer: CloudEvent[];
}

export class EventFeed {
  readonly #listeners = new Set<Listening>();
  #turn: NodeJS.Immediate | null = null;
  #closed = false;
  #dropped = 0;

  /** Events that slow listeners missed, in all. */
  get dropped(): number {
    return this.#dropped;
  }

  /** @returns a function that ends listening; idempotent */
  listen(listener: FeedListener): () => void {
    if (this.#closed) {
      listener.complete();
      return () => {};
    }
    const entry: Listening = { listener, buffer: [] };
    this.#listeners.add(entry);
    return () => this.#listeners.delete(entry);
  }

  publish(events: readonly CloudEvent[]): void {
    if (this.#listeners.size === 0) return;
    for (const entry of this.#listeners) {
      entry.buffer.push(...events);
      const excess = entry.buffer.length - BUFFER_MAX;
      if (excess <= 0) continue;
      entry.buffer.splice(0, excess);
      this.#dropped += excess;
    }
    this.#turn ??= setImmediate(() => this.#serve());
  }

  /** Delivers what is buffered and completes every listener. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#turn !== null) clearImmediate(this.#turn);
    for (const entry of this.#listeners) {
      for (const event of entry.buffer) entry.listener.next(event);
      entry.listener.complete();
    }
    this.#listeners.clear();
  }

  #serve(): void {
    this.#turn = null;
    let left = false;
    for (const entry of this.#listeners) {
      const turn = entry.buffer.splice(0, TURN_MAX);
      left ||= entry.buffer.length > 0;
      for (const event of turn) {
        // A listener may leave while it is being served.
        if (!this.#listeners.has(entry)) break;
        entry.listener.next(event);
      }
    }
    if (left && !this.#closed) this.#turn = setImmediate(() => this.#serve());
  }
}
