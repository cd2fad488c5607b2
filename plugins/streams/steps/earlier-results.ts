/**
 * For a `keep` behind a window and a `filter` that deletes. If the filter drops a window whose result is the key's value, that of the
 * key's window before it takes its place, as in SQL (E843). So this remembers the results that have passed, while a later one can change.
 *
 * State: `p <JSON key> <rank, negated>` holds a result, so a key's latest comes first. `q <rank> <key>` says when it is *settled*: it has
 * closed, and has left every history.
 */

import { type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import { DUE_MAX, TimeIndex } from '../../../core/events/operators/time-index.ts';
import { charsMaxOf, type EarlierValue, mayBeTooLarge } from '../../../core/events/state/kept-values.ts';
import { withPartialField } from '../../../core/events/state/partial-mark.ts';
import type { Item } from '../item.ts';
import { isPartial } from '../partial.ts';
import type { StepScope } from '../step.ts';

const RESULT = 'p';
const SETTLING = new TimeIndex({ prefix: 'q' });
const TIME_LENGTH = timeKey(0).length;
/** A key's last settled window still takes late values, so the one before it has to stay too. */
const SETTLED_MAX = 2;

type Stored = Omit<EarlierValue, 'rankMs'>;

interface EarlierRules {
  /** How long after its end a window can change, unless it is its key's last. */
  readonly changesForMs: number;
  /** Infinity if the table has none. */
  readonly ttlMs: number;
}

/** Null for an entry of something else. */
export function keyOfEarlierResult(name: string): string | null {
  return name.startsWith(RESULT) ? JSON.parse(name.slice(RESULT.length, -TIME_LENGTH)) : SETTLING.restOf(name);
}

export class EarlierResults {
  readonly #ttlMs: number;
  readonly #settlesMs: number;
  readonly #lowestRankOf: (item: Item) => number;

  /** @param lowestRankOf  the lowest rank that a result's window has had */
  constructor({ changesForMs, ttlMs }: EarlierRules, lowestRankOf: (item: Item) => number) {
    this.#lowestRankOf = lowestRankOf;
    this.#ttlMs = ttlMs;
    // A rank is its window's last instant.
    this.#settlesMs = 1 + Math.min(changesForMs, ttlMs);
  }

  /** @param item  its value is the step's own */
  add(item: Item, state: StateStore): void {
    const [{ key, rankMs, value }, fromMs] = [item, this.#lowestRankOf(item)];
    // The table refuses it too.
    if (mayBeTooLarge(charsMaxOf(value)) && mayBeTooLarge(Buffer.byteLength(JSON.stringify(value)))) return;
    if (fromMs < rankMs) forget(state, key, fromMs, rankMs - 1);
    const name = nameOf(key, rankMs);
    if (state.get(name) === undefined) state.put(SETTLING.nameOf(rankMs, key), 0);
    state.put(name, { value, ...(isPartial(item) && { partial: true }) } satisfies Stored);
  }

  /** Forgets the window of a dropped result. @returns the latest result before it, if the table would still have that */
  remove(item: Item, { state, watermarkMs }: StepScope): EarlierValue | undefined {
    const [{ key, rankMs }, fromMs] = [item, this.#lowestRankOf(item)];
    forget(state, key, fromMs, rankMs);
    const [earlier] = resultsUpTo(state, key, fromMs - 1, 1);
    if (earlier === undefined || earlier.rankMs + this.#ttlMs <= watermarkMs) return undefined;
    // A deploy has marked the table's values, and this one was not among them.
    const isOutdated = earlier.rankMs <= (state.outdatedMs ?? -Infinity);
    return isOutdated ? { ...earlier, value: withPartialField(earlier.value), partial: true } : earlier;
  }

  dueMs(state: StateStore): number {
    return SETTLING.firstMs(state) + this.#settlesMs;
  }

  /** Forgets some results that nothing can fall back to any more. @param expired  the keys whose values have just expired */
  settle({ state, watermarkMs }: StepScope, expired: readonly { readonly key: string }[]): void {
    const settledMs = watermarkMs - this.#settlesMs;
    const due = SETTLING.takeDue(state, settledMs).entries.map(({ rest }) => rest);
    for (const key of [...due, ...expired.map((one) => one.key)]) {
      const settled = resultsUpTo(state, key, settledMs, SETTLED_MAX + 1);
      for (const [at, { rankMs }] of settled.entries())
        if (at === SETTLED_MAX || rankMs + this.#ttlMs <= watermarkMs) state.delete(nameOf(key, rankMs));
    }
  }
}

function forget(state: StateStore, key: string, fromMs: number, toMs: number): void {
  for (const [name] of state.range(nameOf(key, toMs), nameOf(key, fromMs - 1), DUE_MAX)) {
    state.delete(name);
    state.delete(SETTLING.nameOf(rankIn(name), key));
  }
}

/** The latest first. */
function resultsUpTo(state: StateStore, key: string, rankMs: number, max: number): readonly EarlierValue[] {
  const entries = state.range(nameOf(key, rankMs), `${RESULT}${JSON.stringify(key)}:`, max);
  return entries.map(([name, stored]) => ({ ...(stored as Stored), rankMs: rankIn(name) }));
}

function nameOf(key: string, rankMs: number): string {
  return RESULT + JSON.stringify(key) + timeKey(-rankMs);
}

function rankIn(name: string): number {
  return -timeOfKey(name.slice(-TIME_LENGTH));
}
