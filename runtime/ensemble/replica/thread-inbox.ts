/**
 * Messages from the main thread, in order. They are kept while nobody listens, because a replica needs a moment between
 * `begin` and the messages after it: a link to each peer and client at most.
 */

import type { MessagePort } from 'node:worker_threads';
import { onlyMarked } from '../../kit/bus/own-messages.ts';
import type { ToReplicaThread } from './thread-messages.ts';

export class ThreadInbox {
  readonly #port: MessagePort;
  readonly #kept: ToReplicaThread[] = [];
  #listener: ((message: ToReplicaThread) => void) | null = null;

  constructor(port: MessagePort) {
    this.#port = port;
    const keep = (message: ToReplicaThread): void => {
      this.#kept.push(message);
      this.#deliver();
    };
    port.on('message', onlyMarked(keep));
  }

  /** Replaces the listener. */
  listen(listener: (message: ToReplicaThread) => void): void {
    this.#listener = listener;
    this.#deliver();
  }

  /** Keeps all further messages for the next listener. */
  hold(): void {
    this.#listener = null;
  }

  /** Afterwards the inbox no longer keeps the thread alive. */
  close(): void {
    this.#port.close();
  }

  #deliver(): void {
    for (let message = this.#kept[0]; message !== undefined && this.#listener !== null; message = this.#kept[0]) {
      this.#kept.shift();
      this.#listener(message);
    }
  }
}
