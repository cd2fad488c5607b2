/** Gives each entry that an erase or a growth meets to its step's kind. It needs no step, because a deploy may have removed that. */

import type { StateStore } from 'threadkeeper/plugin';
import { adoptEntry } from '../../core/events/operators/moved-entries.ts';
import { isShared } from '../../core/events/operators/shared-entries.ts';
import { KINDS, type Kind, kindOf } from './kinds.ts';
import type { StepEntries } from './step.ts';
import { partOfState, placeOfEntry } from './step-state.ts';

export const ENTRIES: Required<StepEntries> = {
  keyOfEntry(entry) {
    const owner = isShared(entry) ? null : ownerOf(entry);
    return owner?.entries.keyOfEntry(owner.name) ?? null;
  },
  splitEntry(entry, table, erased) {
    const owner = ownerOf(entry);
    owner?.entries.splitEntry?.(owner.name, owner.partOf(table), erased);
  },
  onErase(entry, table) {
    const owner = ownerOf(entry);
    owner?.entries.onErase?.(owner.name, owner.partOf(table));
  },
  moves: {
    adopt(entry, table) {
      const owner = ownerOf(entry.name);
      if (owner === null) return adoptEntry(entry, table);
      const adopt = owner.entries.moves?.adopt ?? adoptEntry;
      adopt({ ...entry, name: owner.name, outOfOrderMs: 0 }, owner.partOf(table));
    },
    beforeJoining(entry, table) {
      const owner = ownerOf(entry.name);
      if (owner === null) return [];
      const names = owner.entries.moves?.beforeJoining?.({ ...entry, name: owner.name }, owner.partOf(table)) ?? [];
      return names.map((name) => owner.prefix + name);
    },
    onLeaving(entry, table) {
      const owner = ownerOf(entry);
      owner?.entries.moves?.onLeaving?.(owner.name, owner.partOf(table));
    },
    isLayout(entry) {
      const owner = ownerOf(entry);
      return owner?.entries.moves?.isLayout?.(owner.name) === true;
    },
  },
};

/** Null for an entry that belongs to no step. */
function ownerOf(entry: string) {
  const place = placeOfEntry(entry);
  const entries = place !== null && Object.hasOwn(KINDS, place.kind) ? kindOf(place.kind as Kind).entries : undefined;
  if (place === null || entries === undefined) return null;
  return { ...place, entries, partOf: (table: StateStore) => partOfState(table, place.prefix) };
}
