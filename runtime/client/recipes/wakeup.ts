/**
 * Waits for changes. Several changes before the next wait count as one, and that wait then ends at once. So no change is
 * missed between a read and the wait after it.
 */

import { EnsembleError } from '../../../core/kit/errors.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Client } from '../client.ts';
import type { WatchListener } from '../watches/watches.ts';
import { persist } from './persist.ts';

/** The options of a recipe's call that waits. */
export interface WaitOptions {
  /** Aborts the wait, which rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Signals that something has changed and must be read again. */
export class Wakeup {
  #isDue = false;
  #wake: () => void = () => undefined;

  /** Bound, so that it can be a watch's listener. */
  readonly ring = (): void => {
    this.#isDue = true;
    this.#wake();
  };

  /** One waiter at a time. Rejects with the signal's reason. */
  async wait(signal?: AbortSignal | undefined): Promise<void> {
    const woken = new Promise<void>((resolve) => {
      this.#wake = resolve;
      if (this.#isDue) resolve();
    });
    await raceAbort(woken, signal);
    this.#isDue = false;
  }
}

/**
 * Waits with a watch on that one znode, so that its end wakes only those that wait for it. Changes of its data do not matter.
 * Resolves at once if there is no znode at `path`.
 * @throws EnsembleError SESSION_EXPIRED when the client's session ends first, or the signal's reason
 */
export async function untilGone(client: Client, path: string, { signal }: WaitOptions = {}): Promise<void> {
  const wakeup = new Wakeup();
  try {
    for (;;) {
      const stat = await persist(client, () => client.exists(path, { watch: wakeup.ring, signal }), signal);
      if (stat === null) return;
      await wakeup.wait(signal);
      if (client.state === 'lost' || client.state === 'closed') throw new EnsembleError('SESSION_EXPIRED', path);
    }
  } finally {
    client.removeWatch(path, wakeup.ring);
  }
}

interface ReadOnChange {
  /** Reads with this watch, and uses the result. Repeated after a lost connection. */
  read(watch: WatchListener): Promise<void>;
  /** Removes the watch wherever it may be set. Called once, at the end. */
  unwatch(watch: WatchListener): void;
}

/**
 * Reads znodes with watches, and reads them again after each event, until it is stopped. Events during a read cause only
 * one more read, and the last state is never missed.
 * @returns never, but by a rejection: the signal's reason, SESSION_EXPIRED when the session ends, what `read` throws
 */
export async function readOnChange(
  client: Client,
  { read, unwatch }: ReadOnChange,
  signal: AbortSignal,
): Promise<never> {
  const wakeup = new Wakeup();
  try {
    for (;;) {
      await persist(client, () => read(wakeup.ring), signal);
      await wakeup.wait(signal);
      const { state } = client;
      if (state === 'lost' || state === 'closed') throw new EnsembleError('SESSION_EXPIRED');
    }
  } finally {
    unwatch(wakeup.ring);
  }
}
