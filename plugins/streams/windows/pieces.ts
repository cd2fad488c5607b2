/**
 * What an aggregate stores beside its window, one entry for each piece, so that an event writes only what it changes (E542).
 *
 * State: `a <set> <piece> <key>` holds a piece, and the window names its sets. `g <set>` lists the sets of a window that is gone, until
 * `sweep` has deleted their pieces. A window has one set, except for a while after two large sessions have merged.
 * Bound: one call moves or deletes a fixed number of pieces, because it has to fit into one transaction.
 */

import type { StateStore } from 'threadkeeper/plugin';
import { NamedRows } from '../../../core/events/operators/cell-rows.ts';
import { type Cell, opened, pastPrefix } from '../../../core/events/operators/cells.ts';
import type { FirstKey } from '../../../core/events/operators/state-store.ts';
import { DUE_MAX } from '../../../core/events/operators/time-index.ts';
import { SEPARATOR } from './windows.ts';

/** A set that has come from another partition has a string. */
export type SetId = number | string;
/** New pieces go to the first one. */
export type Sets = readonly [first: SetId, ...others: SetId[]];

/** Sorts before the windows. So an erase deletes a window after its pieces, and `release` gets those that were added meanwhile. */
const PIECE = `a${SEPARATOR}`;
const RELEASED = `g${SEPARATOR}`;
const AFTER_RELEASED = pastPrefix(RELEASED);
const LAST_SET = '!set';
const MOVE_MAX = DUE_MAX / 2;
const SETS = NamedRows.opener(PIECE, '<row>\0<name>\0<tail>');

/** The pieces of one group. A piece's name must not contain `SEPARATOR`. */
export class AggregatePieces {
  key: string;
  readonly #state: StateStore;
  /** By the text of a set's id, and with the key as their tail. */
  readonly rows: NamedRows;

  constructor(state: StateStore, key: string) {
    this.#state = state;
    this.key = key;
    this.rows = opened(state, SETS);
  }

  /** A number is never used again, because the pieces of a released set may still be stored. */
  newSet(): number {
    const set = Number(this.#state.get(LAST_SET) ?? 0) + 1;
    this.#state.put(LAST_SET, set);
    this.rows.begin(String(set));
    return set;
  }

  /** The cell of a piece that the set has. */
  find<Value>(set: SetId, piece: string): Cell<Value> | undefined {
    return this.rows.find(String(set), piece, this.key);
  }

  isIn(sets: readonly SetId[], piece: string): boolean {
    return sets.some((set) => this.find(set, piece) !== undefined);
  }

  get(set: SetId, piece: string): unknown {
    return this.find(set, piece)?.value;
  }

  put(set: SetId, piece: string, value: unknown): void {
    this.rows.put(String(set), piece, value, this.key);
  }

  *namesIn(set: SetId): Iterable<string> {
    let page = pageOf(this.#state, set, DUE_MAX);
    for (let last = page.at(-1); last !== undefined; last = page.at(-1)) {
      for (const [name] of page) yield pieceOf(name);
      page = pageOf(this.#state, set, DUE_MAX, last[0] + SEPARATOR);
    }
  }

  /**
   * Moves some pieces of the last set to the first one.
   * @param combine  for a piece that both have
   * @returns the sets that are left
   */
  compact(sets: Sets, combine: (a: unknown, b: unknown) => unknown): Sets {
    const [first, ...others] = sets;
    const last = others.pop();
    if (last === undefined) return sets;
    const page = pageOf(this.#state, last, MOVE_MAX);
    for (const [name, value] of page) {
      const known = this.get(first, pieceOf(name));
      this.#state.delete(name);
      this.put(first, pieceOf(name), known === undefined ? value : combine(known, value));
    }
    return page.length < MOVE_MAX ? [first, ...others] : sets;
  }
}

/** The group of a piece's entry; null for any other entry. */
export function groupOfPiece(name: string): string | null {
  return name.startsWith(PIECE) ? name.split(SEPARATOR).slice(3).join(SEPARATOR) : null;
}

/** A piece, or a list of released sets, as another partition stores it. Null for any other entry. */
export function movedPieceEntry(name: string, value: unknown, origin: string): { name: string; value: unknown } | null {
  if (name.startsWith(RELEASED)) return { name: `${name}.${origin}`, value: movedSets(value as Sets, origin) };
  if (!name.startsWith(PIECE)) return null;
  const end = name.indexOf(SEPARATOR, PIECE.length);
  return { name: `${name.slice(0, end)}.${origin}${name.slice(end)}`, value };
}

/** The state of an aggregate, as another partition stores it. */
export function withMovedSets(stored: unknown, origin: string): unknown {
  return hasSets(stored) ? { ...stored, sets: movedSets(stored.sets, origin) } : stored;
}

function movedSets(sets: Sets, origin: string): readonly SetId[] {
  return sets.map((set) => `${set}.${origin}`);
}

/** Leaves the pieces of these states of aggregates to `sweep`. It needs no options, which may have changed. */
export function release(state: StateStore, states: readonly unknown[]): void {
  if (!states.some(hasSets)) return;
  const sets = states.filter(hasSets).flatMap((one) => one.sets);
  state.put(RELEASED + sets[0], sets);
}

export function hasSets(stored: unknown): stored is { readonly sets: Sets } {
  return typeof stored === 'object' && stored !== null && 'sets' in stored;
}

export function firstReleased(state: StateStore): FirstKey {
  return state.first?.(RELEASED, AFTER_RELEASED) as FirstKey;
}

/** Deletes about `max` entries of released sets. @returns whether more may be left */
export function sweep(state: StateStore, max: number): boolean {
  for (let left = max; left > 0;) {
    const first = state.firstKey?.(RELEASED, AFTER_RELEASED);
    if (first === undefined) return false;
    for (const set of state.get(first) as Sets) {
      left -= opened(state, SETS).clear(String(set), left);
      if (left === 0) return true;
    }
    state.delete(first);
    left -= 1;
  }
  return true;
}

function pageOf(state: StateStore, set: SetId, max: number, from = prefixOf(set)) {
  return state.range(from, pastPrefix(prefixOf(set)), max);
}

function prefixOf(set: SetId): string {
  return PIECE + set + SEPARATOR;
}

function pieceOf(name: string): string {
  return name.split(SEPARATOR, 3)[2] ?? '';
}
