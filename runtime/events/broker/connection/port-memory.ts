/**
 * The memory that the connections of one Kafka port may hold together.
 *
 *     connections             a limited number                  the longest silent connection is closed
 *     before authentication   few connections and few bytes     the same
 *     requests                arriving, or waiting for long     the same
 *     responses               not yet read by their clients     the same, and Fetch responses get smaller before that
 *     Produce requests        waiting for the disk              producers wait
 *
 * Clients connect again after a closed connection, and repeat their requests.
 */

import { EvictingBudget } from '../../../../core/kit/evicting-budget.ts';

export interface PortLimits {
  readonly connectionsMax: number;
  readonly loginsMax: number;
  readonly loginBytesMax: number;
  readonly requestBytesMax: number;
  readonly responseBytesMax: number;
  readonly producingBytesMax: number;
}

const PORT_LIMITS: PortLimits = Object.freeze({
  connectionsMax: 8192,
  loginsMax: 2048,
  loginBytesMax: 4 << 20,
  requestBytesMax: 64 << 20,
  responseBytesMax: 64 << 20,
  producingBytesMax: 32 << 20,
});

/** What a connection may hold outside the budgets. Ordinary logins and idle consumers stay below it, so no flood closes them. */
const FREE_BYTES = 4 << 10;
/** One Fetch response gets half of the room that is left, and at least this. */
const FETCH_BYTES_MIN = 64 << 10;

export interface MemoryUser {
  /** Closes the connection at once. */
  evict(reason: string): void;
  /** Bytes that the client has not read yet. */
  readonly unreadBytes: number;
  /** Requests that had to wait may start. */
  onRoom(): void;
}

export class PortMemory {
  readonly #limits: PortLimits;
  readonly #connections: EvictingBudget<MemoryUser>;
  readonly #logins: EvictingBudget<MemoryUser>;
  readonly #loginBytes: EvictingBudget<MemoryUser>;
  readonly #requests: EvictingBudget<MemoryUser>;
  readonly #responses: EvictingBudget<MemoryUser>;
  readonly #waiting = new Set<MemoryUser>();
  /** Null: Fetch requests may start. */
  #waitingToFetch: Set<MemoryUser> | null = null;
  #producingBytes = 0;

  constructor(limits: Partial<PortLimits> = {}) {
    this.#limits = { ...PORT_LIMITS, ...limits };
    const { connectionsMax, loginsMax, loginBytesMax, requestBytesMax, responseBytesMax } = this.#limits;
    const budget = (max: number, reason: string) => new EvictingBudget<MemoryUser>(max, (user) => user.evict(reason));
    this.#connections = budget(connectionsMax, `more than ${connectionsMax} connections are open`);
    this.#logins = budget(loginsMax, `more than ${loginsMax} connections have not authenticated`);
    this.#loginBytes = budget(loginBytesMax, `requests before authentication take more than ${loginBytesMax} bytes`);
    this.#requests = budget(requestBytesMax, `unfinished requests take more than ${requestBytesMax} bytes`);
    this.#responses = new EvictingBudget(responseBytesMax, (user) => {
      // A socket does not report that a short rest was sent.
      if (user.unreadBytes === 0) return;
      user.evict(`unread responses take more than ${responseBytesMax} bytes`);
      this.#pauseFetches();
    });
  }

  /** For the batches of the next Fetch response. Its first batch is sent whatever its size. */
  get fetchBytesMax(): number {
    return Math.max(FETCH_BYTES_MIN, (this.#limits.responseBytesMax - this.#responses.total) >> 1);
  }

  get mayProduce(): boolean {
    return this.#producingBytes < this.#limits.producingBytesMax;
  }

  holdLogin(user: MemoryUser, bytes: number): void {
    this.#logins.hold(user, 1);
    this.#loginBytes.hold(user, counted(bytes));
  }

  endLogin(user: MemoryUser): void {
    this.#logins.release(user);
    this.#loginBytes.release(user);
  }

  holdRequests(user: MemoryUser, bytes: number): void {
    this.#connections.hold(user, 1);
    this.#requests.hold(user, counted(bytes));
  }

  holdResponses(user: MemoryUser): void {
    this.#responses.hold(user, counted(user.unreadBytes));
  }

  beginProduce(bytes: number): void {
    this.#producingBytes += bytes;
  }

  endProduce(bytes: number): void {
    this.#producingBytes -= bytes;
    for (const user of this.#waiting) {
      if (!this.mayProduce) return;
      this.#waiting.delete(user);
      user.onRoom();
    }
  }

  /** Calls `onRoom` once producers may continue. */
  awaitRoom(user: MemoryUser): void {
    this.#waiting.add(user);
  }

  /** @returns whether a Fetch request may start; if not, `onRoom` is called later */
  admitFetch(user: MemoryUser): boolean {
    this.#waitingToFetch?.add(user);
    return this.#waitingToFetch === null;
  }

  /** A closed socket keeps what it had to send until the turn of the event loop ends. */
  #pauseFetches(): void {
    if (this.#waitingToFetch !== null) return;
    const waiting = new Set<MemoryUser>();
    this.#waitingToFetch = waiting;
    setTimeout(() => {
      this.#waitingToFetch = null;
      for (const user of waiting) user.onRoom();
    }, 1);
  }

  forget(user: MemoryUser): void {
    this.endLogin(user);
    this.#connections.release(user);
    this.#requests.release(user);
    this.#responses.release(user);
    this.#waiting.delete(user);
  }
}

function counted(bytes: number): number {
  return bytes > FREE_BYTES ? bytes : 0;
}
