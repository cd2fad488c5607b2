/** Gives each entry that a growth moves to the rules of its step's kind. */

import { adoptEntry, type EntryMoves } from '../../core/events/operators/moved-entries.ts';
import { partOfState, placeOfEntry } from './step-state.ts';
import { REACHED } from './steps/process.ts';
import { keyOfWaiting, NEXT } from './steps/waiting.ts';

/** These numbers only rise, so the highest one counts. */
const RISING = [NEXT, REACHED];

export function stepMoves(movesOf: (kind: string) => EntryMoves | undefined): EntryMoves {
  return {
    adopt(entry, table) {
      const place = placeOfEntry(entry.name);
      if (place === null) return adoptEntry(entry, table);
      const { kind, name, prefix } = place;
      const state = partOfState(table, prefix);
      if (RISING.includes(name))
        return state.put(name, Math.max(Number(entry.value), Number(state.get(name) ?? -Infinity)));
      // A result that waits in a window's step is not the operator's.
      const { adopt = adoptEntry } = (keyOfWaiting(name) === null && movesOf(kind)) || {};
      adopt({ ...entry, name, outOfOrderMs: 0 }, state);
    },
    onLeaving(entry, table) {
      const place = placeOfEntry(entry);
      if (place !== null) movesOf(place.kind)?.onLeaving?.(place.name, partOfState(table, place.prefix));
    },
    isLayout(entry) {
      const place = placeOfEntry(entry);
      return place !== null && movesOf(place.kind)?.isLayout?.(place.name) === true;
    },
  };
}
