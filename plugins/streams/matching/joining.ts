/**
 * Pairs the values of two sides that have the same key and are close in time, for the operator and the step `join`.
 *
 * The caller says what to store of a value, as `Payload`, and gets that back when the value finds a partner or expires without one.
 * Bound: `perKeyMax` values of one key and side that are near each other in time; another one fails.
 */

import {
  EventClock,
  type OperatorScope,
  type PluginLog,
  type StateStore,
  type TickScope,
  warnOnce,
} from 'threadkeeper/plugin';
import { pinnedClock, type StepClock } from '../../../core/events/operators/pinned-clock.ts';
import type { Holds, TimedOperator } from '../../../core/events/operators/timed-operator.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { Arrival, Expired, JoinValues, Side, Waiting } from './join-values.ts';

export const JOIN_EFFECTS = {
  withinMs: 'Waiting events match and expire by the new span. Those that have expired stay gone',
  unmatched: 'It applies to the waiting events too',
};

/** The options of the operator explain them. */
interface JoinRules {
  readonly withinMs: number;
  readonly unmatched: Side | 'none' | 'both';
  readonly perKeyMax: number;
  readonly outOfOrderMs: number;
  readonly idleMs: number | null;
  readonly aheadMs: number;
  readonly distrustsAhead?: boolean;
  /** `pinned` for a step, whose time is that of its stream. */
  readonly holds: Holds | 'pinned';
}

interface Joined<Payload> {
  /** The values that have expired without a partner, and are emitted on their own. They go first. */
  readonly alone: readonly Waiting<Payload>[];
  /** By time. Null: the value is late. */
  readonly partners: readonly Waiting<Payload>[] | null;
  readonly watermarkMs: number;
}

const OTHER: Readonly<Record<Side, Side>> = { left: 'right', right: 'left' };

/** Tells whether a value of a side is emitted if it has no partner. */
export function sidesAlone({ unmatched }: Pick<JoinRules, 'unmatched'>): (side: Side) => boolean {
  return (side) => unmatched === 'both' || unmatched === side;
}

export class Joining<Payload> {
  readonly timed: TimedOperator;
  readonly #rules: JoinRules;
  readonly #clock: StepClock;
  readonly #valuesIn: (state: StateStore) => JoinValues<Payload>;

  constructor(rules: JoinRules, valuesIn: (state: StateStore) => JoinValues<Payload>, log: PluginLog) {
    const { outOfOrderMs, idleMs, aheadMs, distrustsAhead = false, holds } = rules;
    this.#rules = rules;
    this.#clock =
      holds === 'pinned'
        ? pinnedClock
        : new EventClock({ outOfOrderMs, idleMs, aheadMs, distrustsAhead, onRestart: warnOnce(log), holds });
    this.#valuesIn = valuesIn;
    this.timed = { holds: holds === 'pinned' ? 'watermark' : holds, outlook: (state) => this.#outlook(state) };
  }

  /**
   * Null if the value is too early.
   * @param keyMs  a time that its key has reached, which may be ahead of the clock
   * @throws RangeError at the bound of its key
   */
  add(
    arrival: Arrival<Payload> & { readonly isFilled?: boolean },
    { state, nowMs, tickAgain }: OperatorScope,
    keyMs = -Infinity,
  ): Joined<Payload> | null {
    const watermarkMs = this.#clock.observeValue(state, arrival.timeMs, nowMs, arrival.isFilled === true);
    if (watermarkMs === null) return null;
    const values = this.#valuesIn(state);
    const { alone, hasMore } = this.#expire(values, watermarkMs);
    if (hasMore) tickAgain?.();
    const ownMs = Math.max(watermarkMs, keyMs);
    const partners = this.#pair(state, values, arrival, ownMs);
    if (partners !== null || arrival.isFilled !== true) return { alone, partners, watermarkMs: ownMs };
    // A value whose time was filled in is never late.
    return {
      alone,
      partners: this.#pair(state, values, { ...arrival, timeMs: Math.ceil(ownMs) }, ownMs),
      watermarkMs: ownMs,
    };
  }

  /** @returns the values that have expired without a partner, and are emitted on their own */
  tick(scope: TickScope): readonly Waiting<Payload>[] {
    const { alone, reachedMs, hasMore } = this.#expire(this.#valuesIn(scope.state), this.#clock.atTick(scope));
    const keptMs = reachedMs + this.#rules.withinMs + 1;
    this.#clock.keepBoth(scope.state, keptMs, keptMs);
    if (hasMore) scope.tickAgain?.();
    return alone;
  }

  /** False before the partition's first value. */
  hasBegun(state: StateStore): boolean {
    return this.#clock.progress(state) !== null;
  }

  countDue(state: StateStore, watermarkMs: number, max: number): number {
    return this.#valuesIn(state).countDue(watermarkMs - this.#rules.withinMs - 1, max);
  }

  /** A key's waiting values. It changes nothing. */
  inspect(
    key: string,
    state: StateStore,
    max: number,
    show: (waiting: Waiting<Payload>) => Omit<InspectedItem, 'kind'>,
  ): readonly InspectedItem[] {
    return (['left', 'right'] as const)
      .flatMap((side) => this.#valuesIn(state).ofKey(side, key, max))
      .map((one) => ({ kind: `${one.side} event, ${one.isMatched ? 'matched' : 'waiting'}`, ...show(one) }));
  }

  /** Removes values that can no longer find a partner. */
  #expire(values: JoinValues<Payload>, watermarkMs: number): Expired<Payload> {
    return values.takeDue(watermarkMs - this.#rules.withinMs - 1);
  }

  /**
   * Stores a value, unless it has already expired.
   * @returns its partners so far, by time; null if it has expired without any, which may be because they are gone
   */
  #pair(
    state: StateStore,
    values: JoinValues<Payload>,
    arrival: Arrival<Payload>,
    watermarkMs: number,
  ): readonly Waiting<Payload>[] | null {
    const { side, key, timeMs, source, id, payload } = arrival;
    const { withinMs } = this.#rules;
    // Older values may still be stored because much was due at once. The result must not depend on that.
    const oldestMs = watermarkMs - withinMs;
    const isExpired = timeMs < oldestMs;
    if (!isExpired) this.#checkRoom(state, values, arrival, watermarkMs);
    const span = { side: OTHER[side], key, fromMs: Math.max(oldestMs, timeMs - withinMs), toMs: timeMs + withinMs };
    const partners = values.match(span);
    const isMatched = partners.length > 0;
    if (!isExpired) values.put({ side, key, timeMs, source, id, payload, isMatched });
    return isExpired && !isMatched ? null : partners;
  }

  #checkRoom(
    state: StateStore,
    values: JoinValues<Payload>,
    { side, key, timeMs }: Arrival<Payload>,
    watermarkMs: number,
  ): void {
    const { withinMs, outOfOrderMs, perKeyMax } = this.#rules;
    if (values.entries < perKeyMax) return;
    // Without a hold, the values that wait are no further from a new one. With one, far more may wait.
    const nearMs = withinMs + outOfOrderMs;
    // Values that only a hold has kept count only against others of their kind.
    const unheldMs = (this.#clock.progress(state)?.freeMs ?? watermarkMs) - withinMs;
    const fromMs = Math.max(watermarkMs - withinMs, timeMs >= unheldMs ? unheldMs : timeMs - nearMs);
    if (values.isFull({ side, key, fromMs, toMs: timeMs + nearMs }, perKeyMax))
      throw new RangeError(`${perKeyMax} events of ${JSON.stringify(key)} already wait on the ${side}`);
  }

  /** When the oldest value expires. */
  dueMs(state: StateStore): number {
    return this.#valuesIn(state).firstMs + this.#rules.withinMs + 1;
  }

  /** No value that may be emitted on its own is earlier. */
  pendingMs(state: StateStore): number {
    return this.#rules.unmatched === 'none' ? Infinity : this.#valuesIn(state).firstAloneMs();
  }

  #outlook(state: StateStore): ReturnType<TimedOperator['outlook']> {
    const reading = this.#clock.progress(state);
    if (reading === null) return null;
    const { outOfOrderMs, idleMs, newestMs, atMs, freeMs, finalMs } = reading;
    const [dueMs, timeMs, spanMs] = [this.dueMs(state), this.pendingMs(state), this.#rules.withinMs];
    const pending = { timeMs, fromMs: timeMs };
    return { outOfOrderMs, idleMs, newestMs, atMs, freeMs, finalMs, dueMs, heldDueMs: dueMs, pending, spanMs };
  }
}

/** A missing side has no id. */
export function idOfPair(left: { readonly id: string } | null, right: { readonly id: string } | null): string {
  return `${left?.id ?? ''}+${right?.id ?? ''}`;
}
