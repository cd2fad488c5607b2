/**
 * A generator that yields what the test pushes, one at a time, and tells what it was started with: `feed.started` holds the
 * checkpoint of each start. `feed.end()` ends it.
 */

import { defineGenerator, type EventInit, type UndecodedEvent } from 'threadkeeper/plugin';

type Yielded =
  | EventInit
  | readonly (EventInit | UndecodedEvent)[]
  | { readonly events: readonly EventInit[]; readonly checkpoint: unknown }
  | { readonly events: readonly EventInit[]; readonly refused: (reason: string) => void };

class Feed {
  started: unknown[] = [];
  /** Yields that were asked for. */
  asked = 0;
  #queue: (Yielded | null)[] = [];
  #wake: (() => void) | null = null;

  push(...yields: readonly Yielded[]): void {
    this.#queue.push(...yields);
    this.#wake?.();
  }

  end(): void {
    this.#queue.push(null);
    this.#wake?.();
  }

  reset(): void {
    this.started = [];
    this.asked = 0;
    this.#queue = [];
    this.#wake = null;
  }

  async next(signal: AbortSignal): Promise<Yielded | null> {
    this.asked += 1;
    while (this.#queue.length === 0) {
      if (signal.aborted) return null;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        signal.addEventListener('abort', () => resolve(), { once: true });
      });
    }
    return this.#queue.shift() ?? null;
  }
}

export const feed = new Feed();

export default defineGenerator({
  name: 'scripted-generator',
  async *generate(_options, { signal, checkpoint }) {
    const { started } = feed;
    started.push(checkpoint);
    // On a busy machine, a closed pipeline's last `yield` returns after `reset`. It must not take the next pipeline's events.
    while (feed.started === started) {
      const next = await feed.next(signal);
      if (next === null) return;
      yield next;
    }
  },
});
