/** Lists the keys of a pipeline in key order, one page at a time, so that no list holds all of them. */

import type { KeyTimer } from './key-record.ts';

/** A key with its committed state and timers. */
export interface KeyEntry<State = unknown> {
  readonly key: string;
  /** Undefined if the key only has timers. */
  readonly state: State | undefined;
  /** The earliest first. */
  readonly timers: readonly KeyTimer[];
}

/** Selects the keys that `states` lists. */
export interface StatesOptions {
  /** Only keys that start with this string. */
  readonly prefix?: string | undefined;
  /** Only keys that come after this key. */
  readonly after?: string | undefined;
  /** Default: all keys. */
  readonly limit?: number | undefined;
}

export interface PageRequest {
  readonly prefix: string;
  readonly after: string | null;
  readonly limit: number;
}

export interface StatePage<State = unknown> {
  /** May have fewer entries than requested, even if more follow. */
  readonly entries: readonly KeyEntry<State>[];
  /** The `after` of the next page. Null at the end. */
  readonly next: string | null;
}

export const PAGE_KEYS_MAX = 1000;
/** A page of keys has its last key twice, and must fit into one response even if each character needs an escape. */
const KEY_CHARS_MAX = 65_536;

/** @throws RangeError for a key that would break every list of its pipeline's keys */
export function checkKeyLength({ length }: string): void {
  if (length > KEY_CHARS_MAX)
    throw new RangeError(
      `the key is too long: one with state may have ${KEY_CHARS_MAX} characters, and it has ${length}`,
    );
}
