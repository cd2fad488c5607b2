/**
 * The names of the entries in panes.ts.
 *
 *     q <series>                        a series
 *     p <series> <block> <key> <chunk>  some panes of a key
 *
 * Within a block, the keys sort as they do among open windows.
 */

import { type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import type { FirstKey } from '../../../core/events/operators/state-store.ts';
import { SEPARATOR } from './windows.ts';

const SERIES = `q${SEPARATOR}`;
const PANES = `p${SEPARATOR}`;
/** After a separator, it sorts after every number. */
const PAST_NUMBERS = ':';
/** Stands for a separator in a key. It sorts after `PAST_NUMBERS`, so no key's entries lie among those of another. */
const ESCAPED = `${SEPARATOR}~`;
const SERIES_END = SERIES + PAST_NUMBERS;
const BLOCK_LENGTH = timeKey(0).length;
/** Digits of base 36. For the largest overlap, the first is still a decimal one. */
const CHUNK_LENGTH = 4;

export function firstSeries(state: StateStore): FirstKey {
  return state.first?.(SERIES, SERIES_END) as FirstKey;
}

/** The ids and values of a partition's series, in no useful order. */
export function storedSeries(state: StateStore): readonly (readonly [id: string, value: unknown])[] {
  if (firstSeries(state).key === undefined) return [];
  return state.range(SERIES, SERIES_END).map(([name, value]) => [name.slice(SERIES.length), value]);
}

/** The group of an entry with panes; null for any other entry. */
export function groupOfPanes(name: string): string | null {
  if (!name.startsWith(PANES)) return null;
  const fromIndex = name.indexOf(SEPARATOR, PANES.length) + BLOCK_LENGTH + 2;
  return name.slice(fromIndex, -CHUNK_LENGTH - 1).replaceAll(ESCAPED, SEPARATOR);
}

/**
 * The name that an entry gets when a topic grows. Each partition has closed its windows up to another time, so its series must stay
 * apart from those of the others. Entries that belong to no series keep their names.
 */
export function movedPaneEntry(name: string, origin: string): string {
  if (name.startsWith(SERIES)) return `${name}.${origin}`;
  if (!name.startsWith(PANES)) return name;
  const end = name.indexOf(SEPARATOR, PANES.length);
  return `${name.slice(0, end)}.${origin}${name.slice(end)}`;
}

export function seriesName(id: string): string {
  return SERIES + id;
}

/** The first block of a series that has entries and is not before `from`. Returns Infinity if no block matches. */
export function firstBlock(state: StateStore, id: string, from: number): number {
  const prefix = PANES + id + SEPARATOR;
  const name = state.range(prefix + timeKey(from), prefix + PAST_NUMBERS, 1)[0]?.[0];
  return name === undefined ? Infinity : timeOfKey(name.slice(prefix.length, prefix.length + BLOCK_LENGTH));
}

/** The entries of one block of a series. */
export class Block {
  readonly #prefix: string;
  readonly #end: string;

  constructor(id: string, block: number) {
    const name = PANES + id + SEPARATOR + timeKey(block);
    this.#prefix = name + SEPARATOR;
    this.#end = `${name}\u0001`;
  }

  /** @param chunk  its position in the block */
  nameOf(key: string, chunk: number): string {
    return this.#prefixOf(key) + chunk.toString(36).padStart(CHUNK_LENGTH, '0');
  }

  entriesOf(state: StateStore, key: string): readonly (readonly [name: string, value: unknown])[] {
    const prefix = this.#prefixOf(key);
    return state.range(prefix, prefix + PAST_NUMBERS);
  }

  /** The first key with entries that does not sort before `from`. Returns null if no key matches. */
  firstKey(state: StateStore, from: string): string | null {
    const name = state.range(this.#prefixOf(from), this.#end, 1)[0]?.[0];
    return name === undefined ? null : groupOfPanes(name);
  }

  #prefixOf(key: string): string {
    return this.#prefix + key.replaceAll(SEPARATOR, ESCAPED) + SEPARATOR;
  }
}
