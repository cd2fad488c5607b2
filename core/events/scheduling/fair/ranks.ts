/** Gives arriving work its priority and its stamp, and warns once of attributes and keys that defeat the settings. */

import { ownString } from '../../../kit/own-string.ts';
import { DEFAULT_PRIORITY, priorityIn, type Rank, STAMPS_PER_MS } from '../../tenants/lane.ts';
import type { Limits } from '../handling-limits.ts';
import type { KeyQueue } from '../key-queue.ts';
import type { PendingEvent } from '../pending-event.ts';
import type { Backlog } from './backlog.ts';

/** A few keys without a tenant are ordinary. */
const PLAIN_KEYS_MAX = 10;
/** Beyond so many keys, the oldest is forgotten, and its outcome keeps its own priority. */
const URGENT_KEYS_MAX = 4096;

export interface Fairness {
  /** Null: tenants don't take turns, and the oldest work of a priority goes first. */
  readonly perTenant: Limits | null;
  readonly priorities: boolean;
  /** How many events of a key one call can take. */
  readonly runMax: number;
  readonly warn: (text: string) => void;
}

export class Ranks {
  readonly #fairness: Fairness;
  readonly #backlog: Backlog;
  /** By key: the priority of an urgent event since its last outcome. */
  readonly #urgent = new Map<string, number>();
  #stamp = 0;
  #hasWarned = false;
  /** Infinity once a key had a tenant. */
  #plainKeys = 0;

  constructor(fairness: Fairness, backlog: Backlog) {
    this.#fairness = fairness;
    this.#backlog = backlog;
  }

  /** @param sinceMs  when it arrived, in wall time */
  of(event: PendingEvent, sinceMs: number): Rank {
    const { perTenant, priorities } = this.#fairness;
    if (perTenant !== null && event.hasCredit) this.#checkKey(event.delivery.key);
    this.#stamp = Math.max(this.#stamp + 1, Math.floor(sinceMs) * STAMPS_PER_MS);
    return { priority: priorities ? this.#priorityOf(event) : DEFAULT_PRIORITY, stamp: this.#stamp };
  }

  /**
   * Call it when work has joined its queue. An event lends its priority to the outcomes that it waits for. An urgent one lends it to its
   * key's next outcome too, because its handler may put it off until the running task has ended.
   */
  lend({ key, cursor }: KeyQueue, joined: PendingEvent): void {
    if (key === null || joined.rank === null || !this.#fairness.priorities) return;
    if (joined.kind.hasHeadStart && joined.stored === null) {
      raise(joined, this.#urgent.get(key) ?? Infinity);
      this.#urgent.delete(key);
    }
    if (!joined.kind.isPublished) return;
    const { priority } = joined.rank;
    for (let ahead = cursor; ahead?.kind.hasHeadStart && raise(ahead, priority);) ahead = ahead.next;
    if (priority >= DEFAULT_PRIORITY || priority >= (this.#urgent.get(key) ?? Infinity)) return;
    this.#urgent.set(ownString(key), priority);
    if (this.#urgent.size > URGENT_KEYS_MAX) this.#urgent.delete(this.#urgent.keys().next().value ?? key);
  }

  #priorityOf({ kind, delivery: { key, event } }: PendingEvent): number {
    const priority = priorityIn(kind.followsRecord ? this.#backlog.timerPriorityOf(key ?? '') : event.priority);
    if (priority !== null || this.#hasWarned) return priority ?? DEFAULT_PRIORITY;
    this.#hasWarned = true;
    this.#fairness.warn(
      `event ${JSON.stringify(event.id)} has the priority ${JSON.stringify(String(event.priority).slice(0, 40))}: expected a whole number from 1 (first) to 5. Invalid priorities count as ${DEFAULT_PRIORITY}`,
    );
    return DEFAULT_PRIORITY;
  }

  #checkKey(key: string | null): void {
    this.#plainKeys = key?.includes('/') ? Infinity : this.#plainKeys + 1;
    if (this.#plainKeys !== PLAIN_KEYS_MAX) return;
    this.#fairness.warn(
      `limits.perTenant is set, but no key of the first ${PLAIN_KEYS_MAX} events has a "/", so they all share one tenant. Begin each key with its tenant, as in "acme/order-1"`,
    );
  }
}

/** The store lists its work by rank, so that work keeps its own. @returns whether the priority has changed */
function raise(work: PendingEvent, priority: number): boolean {
  if (work.rank === null || work.rank.priority <= priority || work.stored !== null || work.isStoring) return false;
  work.rank = { priority, stamp: work.rank.stamp };
  return true;
}
