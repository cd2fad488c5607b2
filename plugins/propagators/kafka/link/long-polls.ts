/**
 * The fetches that wait at one broker for new records. They share requests, so an idle app has one under way for all its topics.
 *
 * A request cannot be changed or cancelled, and it blocks its connection. So a fetch that comes later takes another connection, and
 * all requests end with the current *round*. Their readers then ask again, and share one request. If a response has records for only
 * some readers, the others continue without them. A busy topic thus has small requests of its own for the rest of the round.
 */

import type { fetchV17 } from '@platformatic/kafka';
import type { Clock } from 'threadkeeper/plugin';
import type { FetchedPartition, FetchResponse } from '../fetch-response.ts';
import { canJoin, partOf, requestFor, type TopicFetch } from './joined-fetch.ts';

export const POLL_CONNECTIONS = 4;
const ROUND_MS = 250;
/** How long a fetch may have to wait for others: for the last connection, or for the responses of the last round. */
const DELAY_MS = 10;

interface Poll {
  readonly fetch: TopicFetch;
  /** Counts up. */
  readonly number: number;
  /** When it ends without records. Null until it is sent. */
  endMs: number | null;
  readonly resolve: (partitions: readonly FetchedPartition[]) => void;
  readonly reject: (error: unknown) => void;
}

/** The errors of single partitions are part of the response. */
type Send = (request: fetchV17.FetchRequest) => Promise<FetchResponse>;

export class LongPolls {
  readonly #clock: Clock;
  readonly #send: Send;
  #waiting: Poll[] = [];
  #polls = 0;
  #requests = 0;
  #roundEndMs = 0;
  /** The end of the last wait that the broker has completed. Its timers may be a little ahead of ours. */
  #reachedMs = 0;
  #nextRound: NodeJS.Timeout | undefined;
  #isScheduled = false;

  constructor(clock: Clock, send: Send) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Resolves once a partition has records or an error. Without either, it may resolve before `maxWaitMs`. */
  fetch(fetch: TopicFetch): Promise<readonly FetchedPartition[]> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ fetch, number: this.#polls++, endMs: null, resolve, reject });
      this.#sendSoon();
    });
  }

  #sendSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#sendWaiting();
    });
  }

  #sendWaiting(): void {
    if (this.#waiting.length === 0) return;
    if (!this.#hasPassed(this.#roundEndMs)) this.#fillConnections();
    else if (this.#requests === 0) this.#beginRound();
    else this.#nextRound ??= setTimeout(() => this.#beginRound(), DELAY_MS).unref();
  }

  #beginRound(): void {
    clearTimeout(this.#nextRound);
    this.#nextRound = undefined;
    this.#roundEndMs = this.#clock.elapsedMs() + ROUND_MS;
    this.#reachedMs = 0;
    this.#fillConnections();
  }

  #fillConnections(): void {
    while (this.#waiting.length > 0 && this.#requests < POLL_CONNECTIONS) void this.#request(this.#takeJoinable());
  }

  /** Oldest first, because a broker returns a batch beyond the limits only for the first partition that has records. */
  #takeJoinable(): readonly Poll[] {
    const taken: Poll[] = [];
    for (const poll of this.#waiting.splice(0)) {
      if (taken.every(({ fetch }) => canJoin(fetch, poll.fetch))) taken.push(poll);
      else this.#waiting.push(poll);
    }
    return taken.sort((one, other) => one.number - other.number);
  }

  /** Never rejects. */
  async #request(polls: readonly Poll[]): Promise<void> {
    this.#requests += 1;
    const nowMs = this.#clock.elapsedMs();
    let endMs = this.#requests === POLL_CONNECTIONS ? nowMs + DELAY_MS : this.#roundEndMs;
    for (const poll of polls) {
      poll.endMs ??= Math.min(nowMs + poll.fetch.maxWaitMs, this.#roundEndMs);
      endMs = Math.min(endMs, poll.endMs);
    }
    const fetches = polls.map(({ fetch }) => fetch);
    let unserved: readonly Poll[] = [];
    try {
      const response = await this.#send(requestFor(fetches, Math.max(0, Math.ceil(endMs - nowMs))));
      unserved = this.#serve(polls, response, endMs);
    } catch (error) {
      for (const { reject } of polls) reject(error);
    }
    this.#requests -= 1;
    this.#waiting.push(...unserved);
    // The unserved ones leave before the others can ask again.
    if (unserved.length > 0) this.#sendWaiting();
    else this.#sendSoon();
  }

  /** @returns the polls that continue */
  #serve(polls: readonly Poll[], response: FetchResponse, endMs: number): readonly Poll[] {
    const isEmpty = !response.responses.some(({ partitions }) => partitions.some(hasOutcome));
    if (isEmpty) this.#reachedMs = Math.max(this.#reachedMs, endMs);
    const unserved: Poll[] = [];
    for (const poll of polls) {
      const part = partOf(response, poll.fetch);
      // It has to keep its age, or busy topics could use up every response.
      const isCrowdedOut = !isEmpty && part.some((partition) => isBehind(poll.fetch, partition));
      const isOver = this.#hasPassed(poll.endMs ?? endMs) && !isCrowdedOut;
      if (isOver || part.some(hasOutcome)) poll.resolve(part);
      else unserved.push(poll);
    }
    return unserved;
  }

  #hasPassed(timeMs: number): boolean {
    return Math.max(this.#clock.elapsedMs(), this.#reachedMs) >= timeMs;
  }
}

function hasOutcome({ errorCode, packed }: FetchedPartition): boolean {
  return errorCode !== 0 || packed.length > 0;
}

function isBehind({ offsets }: TopicFetch, { partitionIndex, lastStableOffset }: FetchedPartition): boolean {
  return Number(lastStableOffset) > (offsets.get(partitionIndex) ?? 0);
}
