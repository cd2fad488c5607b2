/**
 * Shows the events of a topic to observers, from a buffer that is served between turns of the event loop. As with a subject, all
 * observers get an event before any gets the next.
 *
 * They get `TURN_MAX` events per turn, so that sockets and timers are served too. They miss none: what exceeds `BUFFER_MAX` is
 * delivered right after the publish, so a slow observer slows its publishers.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { Fifo } from '../../../../core/kit/fifo.ts';

export const BUFFER_MAX = 1024;
const TURN_MAX = 256;

interface FeedListener {
  next(event: CloudEvent): void;
  /** The feed was closed; no more events follow. */
  complete(): void;
}

interface Listening {
  readonly listener: FeedListener;
  /** The feed's `count` when it began. The buffer may still have earlier events. */
  readonly after: number;
}

export class EventFeed {
  readonly #listeners = new Set<Listening>();
  readonly #buffer = new Fifo<CloudEvent>();
  #served = 0;
  #turn: NodeJS.Immediate | null = null;
  #closed = false;
  #isOverfull = false;

  /** How many events it has taken for its listeners. */
  get count(): number {
    return this.#served + this.#buffer.size;
  }

  get hasListeners(): boolean {
    return this.#listeners.size > 0;
  }

  /** @returns a function that removes the listener; idempotent */
  listen(listener: FeedListener): () => void {
    if (this.#closed) {
      listener.complete();
      return () => {};
    }
    const entry: Listening = { listener, after: this.count };
    this.#listeners.add(entry);
    return () => this.#listeners.delete(entry);
  }

  publish(events: readonly CloudEvent[]): void {
    if (this.#listeners.size === 0) return;
    for (const event of events) this.#buffer.push(event);
    if (this.#buffer.size > BUFFER_MAX && !this.#isOverfull) {
      this.#isOverfull = true;
      // Not at once, because the publisher may be in the middle of a commit.
      queueMicrotask(() => this.#serveExcess());
    }
    this.#turn ??= setImmediate(() => this.#serve());
  }

  /** Delivers what is buffered. */
  flush(): void {
    this.#give(this.#buffer.size);
  }

  /** Delivers what is buffered and completes every listener. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#turn !== null) clearImmediate(this.#turn);
    this.flush();
    for (const { listener } of this.#listeners) listener.complete();
    this.#listeners.clear();
  }

  #serve(): void {
    this.#turn = null;
    this.#give(TURN_MAX);
    if (this.#buffer.size > 0 && !this.#closed) this.#turn ??= setImmediate(() => this.#serve());
  }

  #serveExcess(): void {
    this.#isOverfull = false;
    this.#give(this.#buffer.size - BUFFER_MAX);
  }

  #give(max: number): void {
    for (let left = Math.min(max, this.#buffer.size); left > 0; left -= 1) {
      const event = this.#buffer.shift();
      if (event === undefined) return;
      this.#served += 1;
      for (const { listener, after } of this.#listeners) if (after < this.#served) listener.next(event);
    }
  }
}
