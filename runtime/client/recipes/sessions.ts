/**
 * The sessions of a recipe that continues after a lost session. If the program passes a client, there is only that one.
 * If it passes a function that connects, each lost session is replaced by a new client, which the recipe closes.
 */

import { formatSessionId, type SessionId } from '../../../core/kit/ids.ts';
import type { Client } from '../client.ts';

/**
 * A client, or a function that creates one. With a client, the recipe ends with its session. With a function, the
 * recipe calls it at the start and after each lost session, keeps running, and closes those clients itself.
 */
export type ClientSource = Client | (() => Client);

export class Sessions {
  readonly #source: ClientSource;
  readonly #earlier = new Set<string>();
  #client: Client | null = null;

  constructor(source: ClientSource) {
    this.#source = source;
  }

  /** The current client, created by the first call. */
  get client(): Client {
    this.#client ??= typeof this.#source === 'function' ? this.#source() : this.#source;
    return this.#client;
  }

  /**
   * Replaces a client that has lost its session. Several callers may ask for the same one; it is replaced only once.
   * @returns a client with a new session, or null if the source is a single client
   */
  after(lost: Client): Client | null {
    if (lost.sessionId !== null) this.#earlier.add(formatSessionId(lost.sessionId));
    if (typeof this.#source !== 'function') return null;
    if (this.#client === lost) this.#client = null;
    return this.client;
  }

  /** Whether this recipe used the session earlier. */
  isEarlier(session: SessionId): boolean {
    return this.#earlier.has(formatSessionId(session));
  }

  /** Closes the clients that the function created. */
  async close(): Promise<void> {
    if (typeof this.#source === 'function') await this.#client?.close();
  }
}
