/** Lists the keys of a pipeline in key order, one page at a time, so that no list holds all of them. */

import type { LabelFilter, Labels } from '../labels/labels.ts';
import type { KeyTimer } from './key-record.ts';

/** A key with its committed state and timers. */
export interface KeyEntry<State = unknown> {
  readonly key: string;
  /** Undefined if the key has no state. */
  readonly state: State | undefined;
  /** The earliest first. With `raw`, a timer that has a trace or a priority has them in `origin`. */
  readonly timers: readonly KeyTimer[];
  /** Absent if it has none. */
  readonly labels?: Labels;
  /** Only for a value of `keep` that may lack events. A backfill makes it whole. */
  readonly partial?: true;
  /** Only with `raw`, and only if the key has entries. */
  readonly hasEntries?: true;
  /** Only with `raw`, and only if the key has tasks. */
  readonly hasTasks?: true;
  /** Only with `raw`, and only if the handler has a view. Pass it on to `setState`. */
  readonly raw?: true;
}

/** Selects the keys that `states` lists, and their order. `Field` has the names that `orderBy` may have. */
export interface StatesOptions<Field extends string = never> {
  /** Only keys that start with this string. */
  readonly prefix?: string | undefined;
  /** Only keys that come after this key. With `orderBy`, its present state gives its place. */
  readonly after?: string | undefined;
  /** Default: all keys. */
  readonly limit?: number | undefined;
  /**
   * Sorts by a field of the state, such as `'total.cents'`, or with `true` by the state itself. Numbers sort before strings. Keys without
   * the field come last, and ties go by key, also with `reverse`. A listing reads all keys, and sorts them once. Default: by key.
   */
  readonly orderBy?: Field | true | undefined;
  /** Begins with the largest value, or without `orderBy` with the last key. Default false. */
  readonly reverse?: boolean | undefined;
  /** Only keys that have all these labels. `true` matches any value. */
  readonly where?: LabelFilter | undefined;
  /** Lists states as they are stored, without the handler's `view`. Default false. */
  readonly raw?: boolean | undefined;
  /** Lists the responses of the view's `read` to this query, in place of the states. It sees no unhandled events. */
  readonly query?: unknown;
}

/** The options of `countStates`. */
export interface CountOptions {
  /** The name of a label. Keys without it are not counted. */
  readonly by: string;
  /** Only keys that start with this string. */
  readonly prefix?: string | undefined;
}

export interface PageRequest {
  readonly prefix: string;
  readonly after: string | null;
  readonly limit: number;
}

export type StatePageRequest = PageRequest &
  Pick<StatesOptions<string>, 'where' | 'raw' | 'query' | 'orderBy' | 'reverse'>;

export interface StatePage<State = unknown> {
  /** May have fewer entries than requested, even if more follow. */
  readonly entries: readonly KeyEntry<State>[];
  /** The `after` of the next page. Null at the end. */
  readonly next: string | null;
}

export const PAGE_KEYS_MAX = 1000;
/** The first page with `orderBy` reads all keys. A request for this many says that more pages will follow. */
export const SORTED_PAGE_KEYS_MAX = 5000;
/** A page ends after so many characters, so that it fits into one response. */
export const PAGE_CHARS_MAX = 1 << 19;
/** A page of keys has its last key twice, and must fit into one response even if each character needs an escape. */
const KEY_CHARS_MAX = 65_536;

/** @throws RangeError for a key that would break every list of its pipeline's keys */
export function checkKeyLength({ length }: string): void {
  if (length > KEY_CHARS_MAX)
    throw new RangeError(
      `the key is too long: one with state may have ${KEY_CHARS_MAX} characters, and it has ${length}`,
    );
}

/** Another type would match nothing, which looks like an empty result. @throws TypeError */
export function checkString(value: unknown, what: 'key' | 'prefix'): void {
  if (typeof value !== 'string')
    throw new TypeError(`expected a string as the ${what}, found ${value === null ? 'null' : typeof value}`);
}
