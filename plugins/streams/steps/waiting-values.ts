/**
 * The values of `lookup` and `process`, which each wait until the step's time has reached them.
 *
 *     add ─▶ the batch's queue ──flush──▶ the table: groups (value-groups.ts), or single entries (waiting.ts)
 *                   └─── take, by time and then by arrival ───┘
 *
 * So a value that is due within its batch changes no entry. One that meets an unavailable target goes into the table at once, and its
 * key is held (held-keys.ts).
 */

import type { WaitAlone } from '../../../core/events/operators/key-holder.ts';
import type { BatchCache, Cached, CacheKind, StateStore } from '../../../core/events/operators/state-store.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import type { TimedEntry } from '../../../core/events/operators/time-index.ts';
import { type Item, inheritedBy, itemWith } from '../item.ts';
import type { Result, StepNode, StepScope, StepSetup, StepState } from '../step.ts';
import { storedValue, valueIn } from '../stored.ts';
import { HeldKeys, WAITING_VALUES } from './held-keys.ts';
import { firstValueOf, type GroupHead, headAfter, isGroupHead, putCursor, putInGroups } from './value-groups.ts';
import { NEXT, numberOfWaiting, putValue, WAITING, type WaitingValue } from './waiting.ts';

/** What an entry takes in memory besides its value. */
const WAITING_BYTES = 400;

export class WaitingValues {
  readonly #step: string;
  readonly #waitAlone: WaitAlone | undefined;
  readonly #onWait: () => void;
  readonly #queues: CacheKind<Queue>;
  /** Null until a value has failed. */
  #held: WeakMap<StepState, HeldKeys> | null = null;
  /** The states from which it has taken a value since they were loaded. */
  readonly #tried = new WeakSet<StepState>();

  /** @param onWait  called when the value that was released last has to wait again */
  constructor({ name, context }: StepSetup, onWait = (): void => {}) {
    this.#queues = { create: (state, cache) => new Queue(state, cache) };
    this.#step = name;
    this.#waitAlone = context.waitAlone;
    this.#onWait = onWait;
  }

  /** @throws TypeError for a value that cannot be stored */
  add(given: Item, scope: StepScope): void {
    const item = storableItem(given);
    const mayMove = this.#mayHaveOutage(scope.state);
    this.#queueIn(scope.state).add(item, mayMove ? turnMsOf(item.timeMs, scope) : item.timeMs);
  }

  /** Like `add` and `take` together, for a value that is due before all others. Null if a key is held. @throws like `add` */
  pass(given: Item, scope: StepScope): Result | null {
    const { state } = scope;
    if (this.heldIn(state) !== null) return null;
    const item = storableItem(given);
    this.#tried.add(state);
    const waitAlone = (error: unknown) =>
      this.#keep({ timeMs: item.timeMs, number: this.#queueIn(state).takeNumber(), item }, error, scope);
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
    return Math.min(WAITING.firstMs(state), this.#firstQueued(state)?.timeMs ?? Infinity);
  }

  /** When `take` has something to do. */
  dueMs(state: StepState): number {
    const held = this.heldIn(state);
    if (held === null) return this.oldestMs(state);
    return Math.min(held.firstFree(WAITING_VALUES)?.timeMs ?? Infinity, this.#firstQueued(state)?.timeMs ?? Infinity);
  }

  /** For the step's outlook. */
  overdueMs(state: StepState): number {
    return this.heldIn(state) === null ? Infinity : this.oldestMs(state);
  }

  /** Takes the next value, if it is due. */
  take(node: StepNode): void {
    const { state } = node;
    if (this.dueMs(state) > Math.round(node.watermarkMs)) return;
    const value = this.#takeFirst(state);
    this.#tried.add(state);
    if (isGroupHead(value)) this.#queueIn(state).follow(value);
    if (this.heldIn(state)?.has(value.item.key)) this.#queueIn(state).store(value);
    else node.result({ type: 'result', item: value.item, waitAlone: (error) => this.#keep(value, error, node) });
  }

  #takeFirst(state: StepState): WaitingValue {
    const [queued, held] = [this.#firstQueued(state), this.heldIn(state)];
    // Most values are before all in the table.
    if (queued !== undefined && queued.timeMs < WAITING.firstMs(state)) return this.#queueIn(state).shift();
    const entry = held === null ? WAITING.storedAfter(state, null) : held.firstFree(WAITING_VALUES);
    if (entry === undefined || (queued !== undefined && goesBefore(queued, entry))) return this.#queueIn(state).shift();
    state.delete(WAITING.nameOf(entry.timeMs, entry.rest));
    return firstValueOf(state, entry);
  }

  /** @returns whether the value waits for its target */
  #keep(value: WaitingValue, error: unknown, { state, partition }: StepScope): boolean {
    const { key, id } = value.item;
    const held = this.#held?.get(state) ?? new HeldKeys({ step: this.#step, partition }, state);
    if (this.#waitAlone?.(held, { key, id: `${value.timeMs} ${id}`, error }) !== true) return false;
    this.#held ??= new WeakMap();
    this.#held.set(state, held);
    held.hold(key);
    this.#queueIn(state).store(value);
    this.#onWait();
    return true;
  }

  #queueIn({ cache }: StepState): Queue {
    return (cache as BatchCache).of(this.#queues);
  }

  #firstQueued({ cache }: StepState): WaitingValue | undefined {
    return cache?.peek(this.#queues)?.values[0];
  }
}

/** The same as the table would give back. @throws TypeError for a value that cannot be stored */
function storableItem(given: Item): Item {
  const value = valueIn(storedValue(given.value, 'the value'));
  const { key, timeText, id } = given;
  const timeMs = Math.round(given.timeMs);
  const rankMs = given.rankMs === given.timeMs ? timeMs : given.rankMs;
  return itemWith({ value, key, timeMs, timeText, rankMs, id, cause: inheritedBy(given) });
}

/**
 * A late value goes after the values that would have left before it came, if their target had been there.
 * Only the table can tell, because no key is held after a restart.
 */
function turnMsOf(timeMs: number, { state, watermarkMs, earlierMs = watermarkMs }: StepScope): number {
  const reachedMs = Math.max(watermarkMs, earlierMs);
  return timeMs < reachedMs && WAITING.firstMs(state) <= reachedMs ? Math.floor(reachedMs) : timeMs;
}

function goesBefore({ timeMs, number }: WaitingValue, entry: TimedEntry): boolean {
  return timeMs === entry.timeMs ? number < numberOfWaiting(entry) : timeMs < entry.timeMs;
}

/** The new values that are not in the table, and the head of each group that the batch has opened. Bound: the changes of a batch. */
class Queue implements Cached {
  /** By time, and then by number. */
  readonly values: WaitingValue[] = [];
  readonly #state: StateStore;
  readonly #cache: BatchCache;
  /** An undo leaves a gap, which does no harm. */
  #next: number;

  constructor(state: StateStore, cache: BatchCache) {
    this.#state = state;
    this.#cache = cache;
    this.#next = Number(state.get(NEXT) ?? 0);
  }

  add(item: Item, timeMs: number): void {
    const bytes = WAITING_BYTES + bytesOf(item.value) + (item.cause.data_base64?.length ?? 0);
    this.#insert({ timeMs, number: this.takeNumber(), item, bytes });
  }

  takeNumber(): number {
    return this.#next++;
  }

  /** Queues the value that follows this one in its group. */
  follow(taken: GroupHead): void {
    const next = headAfter(this.#state, taken);
    if (next !== null) this.#insert(next);
  }

  /** Only if it has a value. */
  shift(): WaitingValue {
    const { values } = this;
    const first = values[0] as WaitingValue;
    this.#cache.onChange(() => values.unshift(first), -1, -(first.bytes ?? 0));
    values.shift();
    return first;
  }

  /** Puts a value that was taken into the table. */
  store(value: WaitingValue): void {
    putValue(this.#state, value);
    this.#keepNumbers();
  }

  flush(): void {
    const added: WaitingValue[] = [];
    for (const value of this.values) {
      if (isGroupHead(value)) putCursor(this.#state, value);
      else added.push(value);
    }
    if (added.length === 0) return;
    putInGroups(this.#state, added);
    this.#keepNumbers();
  }

  #keepNumbers(): void {
    if (this.#next > Number(this.#state.get(NEXT) ?? 0)) this.#state.put(NEXT, this.#next);
  }

  #insert(value: WaitingValue): void {
    const { values } = this;
    const at = placeOf(value, values);
    this.#cache.onChange(() => values.splice(at, 1), 1, value.bytes ?? 0);
    if (at === values.length) values.push(value);
    else if (at === 0) values.unshift(value);
    else values.splice(at, 0, value);
  }
}

function isBefore(one: WaitingValue, other: WaitingValue): boolean {
  return one.timeMs === other.timeMs ? one.number < other.number : one.timeMs < other.timeMs;
}

function placeOf(value: WaitingValue, sorted: readonly WaitingValue[]): number {
  let [low, high] = [0, sorted.length];
  // Most values come in order.
  if (high === 0 || isBefore(sorted[high - 1] as WaitingValue, value)) return high;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle] as WaitingValue, value)) low = middle + 1;
    else high = middle;
  }
  return low;
}
