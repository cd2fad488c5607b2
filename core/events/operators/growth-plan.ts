/**
 * Where the entries of operators go when their topic grows, and which ones cannot go anywhere (E580).
 *
 * A key's partition is its hash modulo the number of partitions. So a partition gives keys only to its *heirs*: those with the same
 * remainder modulo the greatest common divisor of both numbers. If the new number is a multiple of the old one, no two partitions share an
 * heir, and nothing has to be joined.
 *
 *     an entry with a key      moves to that key's new partition
 *     an entry without one     is copied to all heirs
 *     an entry with several    is split first
 *
 * A move that was interrupted can begin again, because an entry arrives and leaves in one step, and a second copy changes nothing.
 */

import { partitionOfKey } from '../envelope/partitioner.ts';
import { CLOCK_ENTRY, earlierClock } from './event-clock.ts';
import { adoptEntry, type EntryMoves } from './moved-entries.ts';
import { isShared, keysIn } from './shared-entries.ts';
import { FEEDERS_ENTRY, type LoggedChange, STEP_LIST_ENTRY } from './state-log.ts';
import type { StateTable } from './state-table.ts';
import type { TimedOperator } from './timed-operator.ts';

/** The numbers of partitions. */
export interface Growth {
  readonly from: number;
  readonly to: number;
}

/** An operator with state. */
export interface PlacedOperator {
  /** In the change log. */
  readonly name: string;
  /** The index of its table. */
  readonly at: number;
  readonly operator: {
    keyOfEntry?(name: string): string | null;
    splitEntry?(name: string, state: StateTable): void;
    readonly moves?: EntryMoves | undefined;
    readonly timed?: TimedOperator | undefined;
  };
  /** Why its keys are not those of the topic's events, and what to do about it. Null if they are. */
  readonly obstacle: string | null;
  /** If all partitions become one, it takes each key's entries from any of them. */
  readonly joinsParts?: boolean;
}

const PAGE_NAMES = 250;
/** The engine and `EventClock` write these, so a user's `keyOfEntry` does not know them. */
const ENGINE_ENTRIES = [CLOCK_ENTRY, FEEDERS_ENTRY, STEP_LIST_ENTRY];

export function heirsOf(partition: number, { from, to }: Growth): readonly number[] {
  const step = divisorOf(from, to);
  return Array.from({ length: to / step }, (_, at) => at * step + (partition % step)).filter(
    (one) => one !== partition,
  );
}

function divisorOf(a: number, b: number): number {
  return b === 0 ? a : divisorOf(b, a % b);
}

/** Null if the entry has no key. Without `keyOfEntry` it may have any, so its name stands in. */
export function keyOfPlaced({ operator }: PlacedOperator, name: string): string | null {
  if (ENGINE_ENTRIES.includes(name)) return null;
  return operator.keyOfEntry === undefined ? name : (operator.keyOfEntry(name) ?? null);
}

/** All keys that an entry of the change log has. */
export function keysOfPlaced(placed: PlacedOperator, { key: name, value }: LoggedChange): readonly string[] {
  if (placed.operator.splitEntry !== undefined && isShared(name)) return keysIn(value);
  const key = keyOfPlaced(placed, name);
  return key === null ? [] : [key];
}

/**
 * What becomes of a key's entry:
 * - `stay`: its key keeps its partition. So do events without a key, which form the group with the empty name.
 * - `stray`: it is not in its key's partition, so we don't know where the key's events go.
 * - `blocked`: its operator has an obstacle.
 * - A number: its new partition.
 */
type Fate = 'stay' | 'stray' | 'blocked' | number;

export function fateOf(placed: PlacedOperator, key: string, partition: number, { from, to }: Growth): Fate {
  if (to === 1 && placed.joinsParts === true) return partition === 0 ? 'stay' : 0;
  if (placed.obstacle !== null) return 'blocked';
  if (key === '') return 'stay';
  if (partitionOfKey(key, from) !== partition) return 'stray';
  const home = partitionOfKey(key, to);
  return home === partition ? 'stay' : home;
}

/** What one step of a move has written. */
export interface MoveStep {
  readonly hasKey: boolean;
  readonly value: unknown;
}

/**
 * Moves an operator's entries out of one partition. You may commit after each step. Null stands for an entry that stays.
 * @param tables  the operator's, by partition
 */
export function* movesOutOf(
  partition: number,
  placed: PlacedOperator,
  tables: readonly StateTable[],
  growth: Growth,
): Generator<MoveStep | null> {
  const source = tables[partition] as StateTable;
  const { adopt = adoptEntry, onLeaving } = placed.operator.moves ?? {};
  const outOfOrderMs = placed.operator.timed?.outlook(source)?.outOfOrderMs ?? 0;
  const heirs = heirsOf(partition, growth);
  yield* splitsIn(placed, source);
  for (const name of namesToMove(partition, placed, source, growth)) {
    const key = keyOfPlaced(placed, name);
    const fate = key === null ? 'copy' : fateOf(placed, key, partition, growth);
    const hasKey = typeof fate === 'number';
    const targets = hasKey ? [fate] : fate === 'copy' ? heirs : [];
    if (targets.length === 0) yield null;
    for (const target of targets) {
      const value = source.peek(name);
      const table = tables[target] as StateTable;
      // A growth waits until all partitions have caught up. Those that become one may each have a backlog.
      if (name === CLOCK_ENTRY && growth.to < growth.from) table.put(name, earlierClock(table.get(name), value));
      else
        adopt(
          { name, value, hasKey, growth: growth.from, partition, outOfOrderMs, source, isJoin: growth.to === 1 },
          table,
        );
      if (hasKey) {
        onLeaving?.(name, source);
        source.delete(name);
      }
      yield { hasKey, value };
    }
  }
}

/** Each entry that a split changes counts as a step, so that the commit after it comes in time. */
function* splitsIn({ operator }: PlacedOperator, table: StateTable): Generator<MoveStep | null> {
  if (operator.splitEntry === undefined) return;
  for (const name of namesIn(table)) {
    const [value, before] = [isShared(name) ? table.peek(name) : undefined, table.changedKeys];
    if (value !== undefined) operator.splitEntry(name, table);
    const changes = table.changedKeys - before;
    yield value === undefined ? null : { hasKey: false, value };
    for (let step = 1; step < changes; step += 1) yield { hasKey: false, value: null };
  }
}

function* namesToMove(partition: number, placed: PlacedOperator, table: StateTable, { from, to }: Growth) {
  const beforeJoining = to % from === 0 ? undefined : placed.operator.moves?.beforeJoining;
  for (const name of namesIn(table)) {
    const joins = beforeJoining !== undefined && keyOfPlaced(placed, name) === null;
    if (joins) yield* beforeJoining({ name, growth: from, partition }, table);
    if (!joins || table.peek(name) !== undefined) yield name;
  }
}

function* namesIn(table: StateTable): Generator<string> {
  for (let page = table.names('', PAGE_NAMES); page.length > 0; page = table.names(`${page.at(-1)}\0`, PAGE_NAMES))
    yield* page;
}

/** The entries of a change log that a caller has chosen, as long as they live. */
export class LiveEntries {
  readonly #operators: ReadonlyMap<string, PlacedOperator>;
  readonly #isChosen: (placed: PlacedOperator, change: LoggedChange) => boolean;
  readonly #live = new Map<string, { readonly placed: PlacedOperator; readonly change: LoggedChange }>();

  /** It ignores the entries of other operators, as the pipeline does. */
  constructor(
    operators: readonly PlacedOperator[],
    isChosen: (placed: PlacedOperator, change: LoggedChange) => boolean,
  ) {
    this.#operators = new Map(operators.map((placed) => [placed.name, placed]));
    this.#isChosen = isChosen;
  }

  take(change: LoggedChange): void {
    const { partition, operator, key, value } = change;
    const placed = this.#operators.get(operator);
    if (placed === undefined) return;
    const isChosen = this.#isChosen(placed, change);
    // The keys of a shared entry are in its value, so an earlier one may have been chosen.
    if (!isChosen && !isShared(key)) return;
    const id = JSON.stringify([partition, operator, key]);
    if (value === undefined || !isChosen) this.#live.delete(id);
    else this.#live.set(id, { placed, change: keepsValue(placed, key) ? change : withOnlyKeys(change) });
  }

  get all(): readonly { readonly placed: PlacedOperator; readonly change: LoggedChange }[] {
    return [...this.#live.values()];
  }
}

function withOnlyKeys(change: LoggedChange): LoggedChange {
  return { ...change, value: isShared(change.key) ? { keys: keysIn(change.value) } : null };
}

function keepsValue({ operator }: PlacedOperator, name: string): boolean {
  return operator.moves?.isLayout?.(name) === true;
}

/** Finds the open state that a growth cannot place. Give it the whole change log. */
export class Obstacles {
  readonly #growth: Growth;
  readonly #leftBehindBy: readonly number[];
  readonly #unplaced: LiveEntries;
  /** The layouts, and the clocks of their operators. Those show which partitions have had events. */
  readonly #layouts: LiveEntries;

  /** @param leftBehindBy  the numbers of partitions before the growths that have moved no state. Their strays stay where they are */
  constructor(operators: readonly PlacedOperator[], growth: Growth, leftBehindBy: readonly number[]) {
    this.#growth = growth;
    this.#leftBehindBy = leftBehindBy;
    this.#unplaced = new LiveEntries(operators, (placed, change) => this.#unplacedKeyIn(placed, change) !== undefined);
    this.#layouts = new LiveEntries(operators, (placed, { key }) => key === CLOCK_ENTRY || keepsValue(placed, key));
  }

  take(change: LoggedChange): void {
    this.#unplaced.take(change);
    this.#layouts.take(change);
  }

  /** It begins with `operator`. Null if all can be placed. */
  get refusal(): string | null {
    const [first] = this.#unplaced.all;
    if (first === undefined) return this.disagreeing && this.#disagreement(this.disagreeing);
    const { placed, change } = first;
    if (placed.obstacle !== null) return `operator ${placed.name} has open state, and ${placed.obstacle}`;
    const key = JSON.stringify(this.#unplacedKeyIn(placed, change));
    const what = `operator ${placed.name} has open state for key ${key} in partition ${change.partition}, where that key does not belong`;
    return `${what}. Give all producers Kafka's default partitioner. ${UNTIL_CLOSED}`;
  }

  #unplacedKeyIn(placed: PlacedOperator, change: LoggedChange): string | undefined {
    const { partition } = change;
    return keysOfPlaced(placed, change).find((key) => {
      const fate = fateOf(placed, key, partition, this.#growth);
      if (fate !== 'stray') return fate === 'blocked';
      return !this.#leftBehindBy.some((count) => partitionOfKey(key, count) === partition);
    });
  }

  #disagreement(operator: string): string {
    const { from, to } = this.#growth;
    const what = `operator ${operator} has changed its options, and not all partitions have passed that change yet`;
    return `${what}. Grow to a multiple of ${from} partitions, such as ${from * Math.ceil(to / from)}`;
  }

  /** The operator whose partitions would join their keys, but read them by different options. */
  get disagreeing(): string | null {
    const { from, to } = this.#growth;
    const step = divisorOf(from, to);
    const { all } = this.#layouts;
    const byPlace = new Map(all.map(({ change: one }) => [`${one.partition} ${one.operator} ${one.key}`, one.value]));
    const clocks = all.filter(({ change }) => change.key === CLOCK_ENTRY).map(({ change }) => change);
    for (const { operator, key, value, partition } of all.map(({ change }) => change)) {
      if (key === CLOCK_ENTRY) continue;
      const joined = clocks.filter((one) => one.operator === operator && (one.partition - partition) % step === 0);
      const others = joined.map((one) => byPlace.get(`${one.partition} ${operator} ${key}`));
      // A step that has had no event in a partition has recorded no options there.
      if (others.every((other) => other === value || (other === undefined && key.endsWith(STEP_LIST_ENTRY)))) continue;
      return operator;
    }
    return null;
  }
}

/** The advice that fits all open state. */
export const UNTIL_CLOSED =
  'Then repeat the growth once that state has closed, as "threadkeeper events advance" makes windows and joins do. Or use a new pipeline on a new topic';
