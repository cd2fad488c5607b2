/**
 * Shows the events of a topic to observers. Each has a buffer, which is served between turns of the event loop.
 *
 * An observer gets `TURN_MAX` events per turn, so that sockets and timers are served too. It misses none: what exceeds
 * `BUFFER_MAX` is delivered right after the publish, so a slow observer slows its publishers.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';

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
  #isOverfull = false;

  /** @returns a function that removes the listener; idempotent */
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
      for (const event of events) entry.buffer.push(event);
      if (entry.buffer.length <= BUFFER_MAX || this.#isOverfull) continue;
      this.#isOverfull = true;
      // Not at once, because the publisher may be in the middle of a commit.
      queueMicrotask(() => this.#serveExcess());
    }
    this.#turn ??= setImmediate(() => this.#serve());
  }

  /** Delivers what is buffered. */
  flush(): void {
    for (const entry of this.#listeners) this.#give(entry, entry.buffer.length);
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
      this.#give(entry, TURN_MAX);
      left ||= entry.buffer.length > 0;
    }
    if (left && !this.#closed) this.#turn ??= setImmediate(() => this.#serve());
  }

  #serveExcess(): void {
    this.#isOverfull = false;
    for (const entry of this.#listeners) this.#give(entry, entry.buffer.length - BUFFER_MAX);
  }

  #give(entry: Listening, count: number): void {
    for (const event of entry.buffer.splice(0, count)) {
      // A listener may leave while it is being served.
      if (!this.#listeners.has(entry)) break;
      entry.listener.next(event);
    }
  }
}
