/** Gives each entry that an erase or a growth meets to its step's kind. It needs no step, because a deploy may have removed that. */

import type { StateStore } from 'threadkeeper/plugin';
import { joinedRecords, READ_ENTRY, type ReadRecord } from '../../core/events/backfill/read-record.ts';
import { adoptEntry } from '../../core/events/operators/moved-entries.ts';
import { isShared } from '../../core/events/operators/shared-entries.ts';
import { STEP_LIST_ENTRY } from '../../core/events/operators/state-log.ts';
import { KINDS, type Kind, kindOf } from './kinds.ts';
import { LACK_ENTRY } from './partial.ts';
import { keyOfPostponed } from './postponed.ts';
import type { StepEntries } from './step.ts';
import { joinedLayout, type Layout, movedPrefix, partOfState, placeOfEntry, prefixOf } from './step-state.ts';
import { adoptHighest } from './steps/waiting.ts';

export const ENTRIES: Required<StepEntries> = {
  keyOfEntry(entry) {
    const owner = isShared(entry) ? null : ownerOf(entry);
    return owner?.entries.keyOfEntry(owner.name) ?? keyOfPostponed(entry);
  },
  splitEntry(entry, table, erased) {
    if (isLeftOver(entry, table)) return table.delete(entry);
    const owner = ownerOf(entry);
    owner?.entries.splitEntry?.(owner.name, owner.partOf(table), erased);
  },
  onErase(entry, table) {
    const owner = isLeftOver(entry, table) ? null : ownerOf(entry);
    owner?.entries.onErase?.(owner.name, owner.partOf(table));
  },
  moves: {
    adopt(entry, table) {
      if (entry.name === READ_ENTRY) return adoptRecord(entry.value as ReadRecord, table);
      const owner = ownerOf(entry.name);
      const [from, to] = [entry.source, table].map((one) => one?.get(STEP_LIST_ENTRY) as Layout | undefined);
      if (entry.name === STEP_LIST_ENTRY) return table.put(entry.name, joinedLayout(to, entry.value as Layout));
      if (owner === null) return adoptEntry(entry, table);
      const [adopt, prefix] = [owner.entries.moves?.adopt ?? adoptEntry, movedPrefix(owner.prefix, from, to)];
      if (prefix !== null) adopt({ ...entry, name: owner.name, outOfOrderMs: 0 }, partOfState(table, prefix));
    },
    beforeJoining(entry, table) {
      const owner = isLeftOver(entry.name, table) ? null : ownerOf(entry.name);
      if (owner === null) return [];
      const names = owner.entries.moves?.beforeJoining?.({ ...entry, name: owner.name }, owner.partOf(table)) ?? [];
      return names.map((name) => owner.prefix + name);
    },
    onLeaving(entry, table) {
      const owner = isLeftOver(entry, table) ? null : ownerOf(entry);
      owner?.entries.moves?.onLeaving?.(owner.name, owner.partOf(table));
    },
    isLayout(entry) {
      const owner = ownerOf(entry);
      return owner?.entries.moves?.isLayout?.(owner.name) === true;
    },
  },
};

function adoptRecord(record: ReadRecord, table: StateStore): void {
  table.put(READ_ENTRY, joinedRecords((table.get(READ_ENTRY) as ReadRecord | undefined) ?? record, record));
}

/** No step reads such a generation. A crash in a backfill's switch may have left only a part of it, so its kind's rules don't hold. */
function isLeftOver(entry: string, table: StateStore): boolean {
  const layout = table.get(STEP_LIST_ENTRY) as Layout | undefined;
  return layout !== undefined && !layout.steps.some((step) => entry.startsWith(prefixOf(step)));
}

/** A step of any kind may have this entry. */
const OF_LACK: StepEntries = { keyOfEntry: () => null, moves: { adopt: adoptHighest } };

/** Null for an entry that belongs to no step. */
function ownerOf(entry: string) {
  const place = placeOfEntry(entry);
  const entries = place !== null && Object.hasOwn(KINDS, place.kind) ? kindOf(place.kind as Kind).entries : undefined;
  if (place === null || entries === undefined) return null;
  return {
    ...place,
    entries: place.name === LACK_ENTRY ? OF_LACK : entries,
    partOf: (table: StateStore) => partOfState(table, place.prefix),
  };
}
