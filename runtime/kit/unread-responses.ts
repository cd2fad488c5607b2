/** A budget for the HTTP responses of a server that clients have not read yet. Over it, those that have waited longest are closed. */

import type { ServerResponse } from 'node:http';
import { EvictingBudget } from '../../core/kit/evicting-budget.ts';

const UNREAD_BYTES_MAX = 64 << 20;
/** A stream that waits also holds the events that it has written, in several forms. */
const STREAM_FACTOR = 4;
/** Clients that keep reading do not count, however large the pieces of their streams are. */
const STREAM_PATIENCE_MS = 1000;

export class UnreadResponses {
  readonly #budget: EvictingBudget<ServerResponse>;
  readonly #followed = new WeakSet<ServerResponse>();

  constructor(warn: (text: string) => void) {
    this.#budget = new EvictingBudget(UNREAD_BYTES_MAX, (response) => {
      const reason = `unread responses take more than ${UNREAD_BYTES_MAX} bytes`;
      warn(`closing the connection from ${response.req.socket.remoteAddress}: ${reason}`);
      response.req.socket.destroy();
    });
  }

  /** Call it when a stream begins to wait for its client. */
  countStream(response: ServerResponse): void {
    const timer = setTimeout(() => this.count(response, STREAM_FACTOR), STREAM_PATIENCE_MS).unref();
    response.once('drain', () => clearTimeout(timer));
  }

  /** Call it after a write. */
  count(response: ServerResponse, factor = 1): void {
    if (response.destroyed || response.writableFinished) return;
    if (!this.#followed.has(response)) {
      const release = (): void => this.#budget.release(response);
      this.#followed.add(response.on('drain', release).on('close', release));
    }
    this.#budget.hold(response, factor * response.writableLength);
  }
}
