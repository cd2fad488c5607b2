/**
 * Sends the requests that a guest makes in one turn of the event loop as one call, whose replies come back as they are ready.
 *
 * With a connection each, a burst reaches the owner one request at a time, because Node.js accepts one connection per turn. Each
 * request then pays for a commit of its own. Waits for results travel in the same way, because opening thousands of connections
 * would block the caller's thread.
 *
 * `connectRuntime` does not batch, because proxies may buffer the stream of replies.
 */

import { raceAbort } from '../../../kit/race-abort.ts';
import type { RepliesPiece } from './messages.ts';

/** For each call that a guest batches, the route of its batches. */
export const BATCH_ROUTES = new Map([
  ['runtime.request', 'runtime.requests'],
  ['runtime.peekUntil', 'runtime.peeksUntil'],
]);

export function isBatchRoute(name: string): boolean {
  return [...BATCH_ROUTES.values()].includes(name);
}

const COUNT_MAX = 128;
const CHARACTERS_MAX = 1 << 20;

/** Makes the call, and throws when its response ends. */
type Exchange = (body: string, onPiece: (piece: RepliesPiece) => void, signal: AbortSignal) => Promise<never>;

class Batch {
  readonly bodies: string[] = [];
  readonly callers: { resolve(answer: unknown): void; reject(error: unknown): void }[] = [];
  /** Aborted when all its callers have stopped waiting without a reply. */
  readonly abandoned = new AbortController();
  characters = 0;
  waiting = 0;
  unanswered = 0;
}

export class RequestBatches {
  readonly #exchange: Exchange;
  #open: Batch | null = null;

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
  }

  /** @returns the response that the call would get by itself */
  async send(body: string, signal: AbortSignal): Promise<unknown> {
    const batch = this.#batchFor(body);
    const answer = new Promise((resolve, reject) => batch.callers.push({ resolve, reject }));
    batch.bodies.push(body);
    batch.characters += body.length;
    batch.waiting += 1;
    batch.unanswered += 1;
    try {
      return await raceAbort(answer, signal);
    } finally {
      batch.waiting -= 1;
      // A call that is complete ends by itself, and keeps its connection.
      if (batch.waiting === 0 && batch.unanswered > 0) batch.abandoned.abort();
    }
  }

  #batchFor(body: string): Batch {
    const open = this.#open;
    const fits = open !== null && open.bodies.length < COUNT_MAX && open.characters + body.length <= CHARACTERS_MAX;
    if (fits && !open.abandoned.signal.aborted) return open;
    const batch = new Batch();
    this.#open = batch;
    setImmediate(() => {
      if (this.#open === batch) this.#open = null;
      const onPiece = (replies: RepliesPiece): void => {
        batch.unanswered -= replies.length;
        for (const [index, answer] of replies) batch.callers[index]?.resolve(answer);
      };
      // Each is a string, so that one that cannot be parsed fails alone.
      this.#exchange(JSON.stringify({ requests: batch.bodies }), onPiece, batch.abandoned.signal).catch((error) => {
        for (const { reject } of batch.callers) reject(error);
      });
    });
    return batch;
  }
}
