/**
 * The keys of one step and partition whose oldest value waits for an unavailable target (E715). Their values and timers stay where they
 * are, and the step passes over them.
 *
 * Nothing here is stored or undone. A key that is missing is tried again, with its oldest value first, and one too many only waits longer.
 * Bound: with more than `HELD_MAX` values, the engine undoes the call.
 */

import type { KeyHolder } from '../../../core/events/operators/key-holder.ts';
import type { TimedEntry, TimeIndex } from '../../../core/events/operators/time-index.ts';
import type { StepState } from '../step.ts';
import { keyOfSingle, WAITING } from './waiting.ts';

const HELD_MAX = 1000;

/** An index of the table, and the key of each of its entries. */
export interface KeyedIndex {
  readonly index: TimeIndex;
  keyOf(entry: TimedEntry): string | null;
  /** A search gives up after so many entries. */
  readonly heldMax: number;
}

/** The entries at the front of an index that belong to held keys. */
interface HeldFront {
  count: number;
  last: TimedEntry | null;
  /** The table's, when this was true. */
  readonly undos: number;
}

export const WAITING_VALUES: KeyedIndex = { index: WAITING, keyOf: keyOfSingle, heldMax: HELD_MAX };

export class HeldKeys implements KeyHolder {
  readonly step: string;
  readonly partition: number;
  readonly #state: StepState;
  readonly #keys = new Set<string>();
  readonly #fronts = new Map<KeyedIndex, HeldFront>();

  constructor({ step, partition }: Pick<KeyHolder, 'step' | 'partition'>, state: StepState) {
    this.step = step;
    this.partition = partition;
    this.#state = state;
  }

  get isEmpty(): boolean {
    return this.#keys.size === 0;
  }

  get isFull(): boolean {
    if (this.isEmpty) return false;
    this.firstFree(WAITING_VALUES);
    return this.#frontOf(WAITING_VALUES).count > HELD_MAX;
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  hold(key: string): void {
    this.#keys.add(key);
  }

  release(key: string): void {
    this.#keys.delete(key);
    this.#fronts.clear();
    // The step's outlook changes, although its state does not.
    this.#state.counters.changes += 1;
    this.#state.counters.headChanges += 1;
  }

  /** The oldest entry of the table that belongs to no held key. */
  firstFree(keyed: KeyedIndex): TimedEntry | undefined {
    const front = this.#frontOf(keyed);
    while (front.count <= keyed.heldMax) {
      const entry = keyed.index.storedAfter(this.#state, front.last);
      const key = entry === undefined ? null : keyed.keyOf(entry);
      if (key === null || !this.#keys.has(key)) return entry;
      front.count += 1;
      front.last = entry ?? null;
    }
    return undefined;
  }

  /** Without an undo, an entry that comes or goes in there changes the count. */
  #frontOf(keyed: KeyedIndex): HeldFront {
    const [known, state] = [this.#fronts.get(keyed), this.#state];
    if (known?.undos === state.undos && keyed.index.countStoredUpTo(state, known.last) === known.count) return known;
    const front = { count: 0, last: null, undos: state.undos };
    this.#fronts.set(keyed, front);
    return front;
  }
}
