/**
 * The memory that the remote clients of a replica may hold together: for requests that are arriving, with less room before a client has a
 * session, and for replies that they do not read. Over a budget, the client that was silent for the longest time is disconnected.
 *
 * The 60 connections that one address may have by default stay within the budgets once they have sessions.
 */

import { EvictingBudget } from '../../../core/kit/evicting-budget.ts';

const HANDSHAKE_BYTES_MAX = 4 << 20;
const REQUEST_BYTES_MAX = 64 << 20;
const REPLY_BYTES_MAX = 128 << 20;
/** What a client may hold outside the budgets. Handshakes and ordinary requests stay below it. */
const FREE_BYTES = 4 << 10;

interface MemoryUser {
  readonly hasSession: boolean;
  readonly arrivingBytes: number;
  readonly unreadBytes: number;
  evict(reason: string): void;
}

export class ClientMemory {
  readonly #handshakes = budgetOf(HANDSHAKE_BYTES_MAX, 'requests without a session');
  readonly #requests: EvictingBudget<MemoryUser>;
  readonly #replies: EvictingBudget<MemoryUser>;

  /** The budgets grow with the limits of a single client. */
  constructor({ maxFrameBytes, maxUnreadBytes }: { readonly maxFrameBytes: number; readonly maxUnreadBytes: number }) {
    this.#requests = budgetOf(Math.max(REQUEST_BYTES_MAX, 64 * maxFrameBytes), 'unfinished requests');
    this.#replies = budgetOf(Math.max(REPLY_BYTES_MAX, 2 * maxUnreadBytes, 128 * maxFrameBytes), 'unread replies');
  }

  /** The client was active. */
  count(user: MemoryUser): void {
    const arriving = counted(user.arrivingBytes);
    this.#handshakes.hold(user, user.hasSession ? 0 : arriving);
    this.#requests.hold(user, user.hasSession ? arriving : 0);
    // A socket emits no drain event for a small remainder, which would otherwise count forever.
    this.#replies.hold(user, user.unreadBytes > 64 << 10 ? user.unreadBytes : 0);
  }

  forget(user: MemoryUser): void {
    for (const budget of [this.#handshakes, this.#requests, this.#replies]) budget.release(user);
  }
}

function budgetOf(max: number, what: string): EvictingBudget<MemoryUser> {
  return new EvictingBudget(max, (user) => user.evict(`${what} take more than ${max} bytes`));
}

function counted(bytes: number): number {
  return bytes > FREE_BYTES ? bytes : 0;
}
