/**
 * Entries of a step that hold the values of several keys (E717). No step writes new ones (plugins/compat/streams). All other entries belong to one key or to none.
 *
 * An erase and a growth go by keys, so they first have the step *split* such an entry. The change log keeps its earlier records, which
 * no step ever reads. So each record lists its keys in one form, and an erase finds them without the step.
 */

import type { KeyMatcher } from '../envelope/key-selection.ts';
import type { StateStore } from './state-store.ts';

/** What the name of such an entry begins with, after its step's prefix. The rest must not contain a key. */
export const SHARED = '\u0002shared\u0000';

/** How many entries a split may change. */
export const SPLIT_CHANGES_MAX = 512;

export interface SharedValue {
  /** Each key of which the value has any bytes, also if the step no longer needs those. */
  readonly keys: readonly string[];
}

/** Replaces the entry by entries that each have one key, and drops the values of the `erased` keys. */
export type SplitEntry = (name: string, state: StateStore, erased?: ErasedKeys) => void;
export type ErasedKeys = KeyMatcher;

const SHARED_AS_JSON = JSON.stringify(SHARED).slice(1, -1);
const NO_KEYS: readonly string[] = [];

/** @param name  with its step's prefix */
export function isShared(name: string): boolean {
  const end = name.indexOf('\u0000');
  return end >= 0 && name.startsWith(SHARED, end + 1);
}

/** False only if the entry with this key in the change log is not shared. It saves parsing that key. */
export function mayBeShared(topicKey: string): boolean {
  return topicKey.includes(SHARED_AS_JSON);
}

/** For an entry that `isShared`. Empty if it is deleted. */
export function keysIn(value: unknown): readonly string[] {
  const keys = (value as Partial<SharedValue> | null | undefined)?.keys;
  return Array.isArray(keys) ? keys : NO_KEYS;
}
