/**
 * Chooses the events that move to the index of waiting events, so that they hold no credit and no offset. Owned by
 * `KeyedOrder`.
 *
 * Delayed events move, and so do lines that are parked or pause for long. A line that is merely slow moves only when the
 * pipeline has no room left and its slots are idle. A line is stored from its front (E81): after a restart its stored events
 * come before those that are delivered again.
 */

import { Fifo } from '../../kit/fifo.ts';
import type { Moment } from '../envelope/event-times.ts';
import { AS_DELAYED, type Attempt } from './attempt.ts';
import type { KeyLine } from './key-line.ts';

/** Shorter waits are spent in memory: storing an event costs two transactions. */
export const LONG_WAIT_MS = 1000;
/** A line that has started nothing for this long is stuck. */
export const STUCK_MS = 250;
/** Shorter lines cannot use up the credits, because each slot has at least this many. */
export const CREDITS_PER_SLOT = 4;

/**
 * `all`        a durable index
 * `set-aside`  an index in memory: slow lines stay out, so that their back-pressure reaches the generator
 * `delayed`    a line is a whole partition, whose backlog belongs in its topic
 * `nothing`    no index
 */
export type StorePolicy = 'all' | 'set-aside' | 'delayed' | 'nothing';

/** An event to store, or to store again with a new attempt number. */
export interface ToStore {
  readonly attempt: Attempt;
  /** `AS_DELAYED`, or the number of its next attempt. */
  readonly as: number;
  /** The earliest wall time at which it can start, or 0. */
  readonly dueMs: number;
}

export class StorePlan {
  policy: StorePolicy = 'nothing';
  readonly #delayed = new Fifo<Attempt>();
  readonly #wanted = new Set<KeyLine>();
  readonly #long = new Set<KeyLine>();

  get hasWork(): boolean {
    return this.policy !== 'nothing' && (this.#delayed.size > 0 || this.#wanted.size > 0);
  }

  /** Whether some line could be relieved. */
  get hasLongLines(): boolean {
    return this.policy === 'all' && this.#long.size > 0;
  }

  wantDelayed(attempt: Attempt): void {
    if (this.policy !== 'nothing') this.#delayed.push(attempt);
  }

  want(line: KeyLine): void {
    if (this.policy === 'nothing' || this.policy === 'delayed') return;
    line.isStoreDeferred = line.first?.phase === 'ended';
    if (!line.isStoreDeferred) this.#wanted.add(line);
  }

  grew(line: KeyLine): void {
    if (line.credits === CREDITS_PER_SLOT) this.#long.add(line);
  }

  forget(line: KeyLine): void {
    if (this.#long.size > 0) this.#long.delete(line);
    if (this.#wanted.size > 0) this.#wanted.delete(line);
  }

  /**
   * Picks the long lines that will not give their credits back soon.
   * @param isOutage  whether nothing succeeds at the moment: the backlog then stays in its topic
   */
  relieve(elapsedMs: number, { meanMs, isOutage }: { readonly meanMs: number; readonly isOutage: boolean }): void {
    if (this.policy !== 'all') return;
    for (const line of this.#long) {
      const isSlow = line.length * meanMs >= LONG_WAIT_MS || elapsedMs - line.movedMs >= STUCK_MS;
      if (line.credits < CREDITS_PER_SLOT) this.#long.delete(line);
      else if (isSlow && !(isOutage && line.outage !== null)) this.want(line);
    }
  }

  /** The next events to store, at most `max`; each line's in order. Only wall time means something after a restart. */
  take(max: number, now: Moment): readonly ToStore[] {
    const wallOffsetMs = now.wallMs - now.elapsedMs;
    const taken: ToStore[] = [];
    for (const line of this.#wanted) {
      if (taken.length >= max) break;
      // Results that have ended may be committed already, offsets included.
      line.isStoreDeferred = line.first?.phase === 'ended';
      if (line.isStoreDeferred || takeFrom(line, { taken, max, wallOffsetMs })) this.#wanted.delete(line);
    }
    while (taken.length < max) {
      const attempt = this.#delayed.shift();
      if (attempt === undefined) break;
      if (attempt.heapIndex >= 0) taken.push({ attempt, as: AS_DELAYED, dueMs: attempt.dueMs });
    }
    for (const { attempt } of taken) attempt.isStoring = true;
    return taken;
  }
}

interface StoreSelection {
  readonly taken: ToStore[];
  readonly max: number;
  readonly wallOffsetMs: number;
}

/** @returns whether the whole line was taken */
function takeFrom(line: KeyLine, { taken, max, wallOffsetMs }: StoreSelection): boolean {
  const { first, lastStored } = line;
  const dueMs = line.isRetrying ? Math.round(line.pausedUntilMs + wallOffsetMs) : 0;
  const isOutdated = first?.isStored === true && lastStored !== null && first.storedAs !== first.number;
  if (isOutdated) taken.push({ attempt: first, as: first.number, dueMs });
  for (let attempt = lastStored === null ? first : lastStored.next; attempt !== null; attempt = attempt.next) {
    if (taken.length >= max) return false;
    if (attempt.isTimer || attempt.isDropped) continue;
    taken.push({ attempt, as: attempt.number, dueMs: attempt === first ? dueMs : 0 });
  }
  return true;
}
