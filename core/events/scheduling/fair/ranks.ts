/** Gives arriving work its priority and its stamp, and warns once of attributes and keys that defeat the settings. */

import { DEFAULT_PRIORITY, priorityIn, type Rank, STAMPS_PER_MS } from '../../tenants/lane.ts';
import type { Limits } from '../handling-limits.ts';
import type { PendingEvent } from '../pending-event.ts';
import type { Backlog } from './backlog.ts';

/** A few keys without a tenant are ordinary. */
const PLAIN_KEYS_MAX = 10;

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
