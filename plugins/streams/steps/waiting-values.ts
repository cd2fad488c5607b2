/**
 * The values of `lookup` and `process`, which each wait until the step's time has reached them (waiting.ts). They leave by time, and then
 * by arrival. One that meets an unavailable target goes back to its place, and its key is held (held-keys.ts).
 */

import type { WaitAlone } from '../../../core/events/operators/key-holder.ts';
import { isPlainData } from '../../../core/kit/plain-data.ts';
import { isCursor, splitAt } from '../../compat/streams/value-groups.ts';
import { type Item, inheritedBy, itemWith, withOwnValue } from '../item.ts';
import type { Result, StepNode, StepScope, StepSetup, StepState } from '../step.ts';
import { storedValue, valueIn } from '../stored.ts';
import { HeldKeys, WAITING_VALUES } from './held-keys.ts';
import { putValue, takeNumber, WAITING, type WaitingValue, waitingValueIn } from './waiting.ts';

export class WaitingValues {
  readonly #step: string;
  readonly #waitAlone: WaitAlone | undefined;
  readonly #onWait: () => void;
  /** Null until a value has failed. */
  #held: WeakMap<StepState, HeldKeys> | null = null;
  /** The states from which it has taken a value since they were loaded. */
  readonly #tried = new WeakSet<StepState>();

  /** @param onWait  called when the value that was released last has to wait again */
  constructor({ name, context }: StepSetup, onWait = (): void => {}) {
    this.#step = name;
    this.#waitAlone = context.waitAlone;
    this.#onWait = onWait;
  }

  /** @throws TypeError for a value that cannot be stored */
  add(given: Item, scope: StepScope): void {
    const value = storedValue(given.value, 'the value');
    const item = withWholeTime(given);
    const { state } = scope;
    const timeMs = this.#mayHaveOutage(state) ? turnMsOf(item.timeMs, scope) : item.timeMs;
    putValue(state, { timeMs, number: takeNumber(state), item }, value);
  }

  /** Like `add` and `take` together, for a value that is due before all others. Null if a key is held. @throws like `add` */
  pass(given: Item, scope: StepScope): Result | null {
    const { state } = scope;
    if (this.heldIn(state) !== null) return null;
    const isPlain = isPlainData(given.value);
    const item = withWholeTime(isPlain ? given : given.copy(valueIn(storedValue(given.value, 'the value'))));
    this.#tried.add(state);
    const waitAlone = (error: unknown) =>
      this.#keep({ timeMs: item.timeMs, number: takeNumber(state), item: withOwnValue(item) }, error, scope);
    return { type: 'result', item, waitAlone };
  }

  /** After a start, no key is held until a value is tried again. Without an outage, a late value keeps its own turn. */
  #mayHaveOutage(state: StepState): boolean {
    return this.#held?.has(state) === true || !this.#tried.has(state);
  }

  /** Null unless a key is held. */
  heldIn(state: StepState): HeldKeys | null {
    const held = this.#held?.get(state);
    return held === undefined || held.isEmpty ? null : held;
  }

  /** Infinity if no value waits. */
  oldestMs(state: StepState): number {
    return WAITING.firstMs(state);
  }

  /** When `take` has something to do. */
  dueMs(state: StepState): number {
    const held = this.#held && this.heldIn(state);
    if (held === null) return WAITING.firstMs(state);
    return held.firstFree(WAITING_VALUES)?.timeMs ?? Infinity;
  }

  /** For the step's outlook. */
  overdueMs(state: StepState): number {
    return this.#held === null || this.heldIn(state) === null ? Infinity : this.oldestMs(state);
  }

  /** Takes the next value, if it is due. */
  take(node: StepNode): void {
    const { state } = node;
    const [timer, held] = [WAITING.in(state), this.heldIn(state)];
    const first = held === null ? timer.first() : held.firstFree(WAITING_VALUES);
    if (first === undefined || first.timeMs > Math.round(node.watermarkMs)) return;
    if (isCursor(first.value)) return splitAt(state, { timeMs: first.timeMs, rest: first.rest, value: first.value });
    const value = waitingValueIn(first);
    if (held === null) timer.takeFirst(first.timeMs);
    else WAITING.delete(state, first.timeMs, first.rest);
    this.#tried.add(state);
    node.result({ type: 'result', item: value.item, waitAlone: (error) => this.#keep(value, error, node) });
  }

  /** @returns whether the value waits for its target */
  #keep(value: WaitingValue, error: unknown, { state, partition }: StepScope): boolean {
    const { key, id } = value.item;
    const held = this.#held?.get(state) ?? new HeldKeys({ step: this.#step, partition }, state);
    if (this.#waitAlone?.(held, { key, id: `${value.timeMs} ${id}`, error }) !== true) return false;
    this.#held ??= new WeakMap();
    this.#held.set(state, held);
    held.hold(key);
    putValue(state, value);
    this.#onWait();
    return true;
  }
}

/** As the table would give it back. */
function withWholeTime(given: Item): Item {
  if (Number.isInteger(given.timeMs)) return given;
  const { value, key, timeText, id } = given;
  const timeMs = Math.round(given.timeMs);
  const rankMs = given.rankMs === given.timeMs ? timeMs : given.rankMs;
  return itemWith({ value, key, timeMs, timeText, rankMs, id, cause: inheritedBy(given) });
}

/**
 * A late value goes after the values that would have left before it came, if their target had been there.
 * Only the table can tell, because no key is held after a restart.
 */
function turnMsOf(timeMs: number, { state, watermarkMs }: StepScope): number {
  return timeMs < watermarkMs && WAITING.firstMs(state) <= watermarkMs ? Math.floor(watermarkMs) : timeMs;
}
