/**
 * Joins the parts that several partitions have of one window, when their operator begins to gather them (E795).
 *
 * Only fixed windows and sessions need that. Panes stay in their partition's series, and a result merges all series.
 */

import { type StateStore, timeKey, timeOfKey } from 'threadkeeper/plugin';
import type { EntryMoves } from '../../../core/events/operators/moved-entries.ts';
import { mergeAccumulators } from './aggregates.ts';
import { changeIn, type Layout, Reader, type StoredWindow } from './changes.ts';
import { OPEN } from './due-windows.ts';
import { CLOSED, type Entry, entryOf, windowsIn } from './fixed-windows.ts';
import { movedWindow, originOf, WINDOW_MOVES } from './moves.ts';
import { AggregatePieces } from './pieces.ts';
import { ENDS, groupOfSession, idOf, SESSION, type Session } from './sessions.ts';
import { SEPARATOR } from './windows.ts';

/** One group in the table that gets all parts. */
interface Group {
  readonly state: StateStore;
  readonly key: string;
  readonly reader: Reader;
}

const TIME_LENGTH = timeKey(0).length;

/** @param layoutIn  the options that a table was written under */
export function joiningParts(layoutIn: (state: StateStore) => Layout): EntryMoves {
  return {
    ...WINDOW_MOVES,
    adopt(entry, state) {
      const { name } = entry;
      const ofFixed = OPEN.restOf(name) ?? CLOSED.restOf(name);
      const key = ofFixed ?? (name.startsWith(SESSION) ? groupOfSession(name) : null);
      if (entry.isJoin !== true || key === null) return WINDOW_MOVES.adopt(entry, state);
      const [layout, change] = [layoutIn(state), changeIn(state)];
      const [group, part] = [
        { state, key, reader: new Reader(layout, change) },
        movedWindow(entry.value, originOf(entry)),
      ];
      if (ofFixed !== null) joinFixed(group, name, part as Entry);
      else joinSession(group, part as Session, layout.session?.gapMs ?? change?.gapMs ?? 0);
    },
  };
}

/** If one part is still open, so is the window. Its result then has the parts that were emitted too. */
function joinFixed(group: Group, name: string, part: Entry): void {
  const { state, key, reader } = group;
  const endMs = timeOfKey(name.slice(-key.length - SEPARATOR.length - TIME_LENGTH, -key.length - SEPARATOR.length));
  const [openName, closedName] = [OPEN.nameOf(endMs, key), CLOSED.nameOf(endMs, key)];
  const [open, closed] = [state.get(openName), state.get(closedName)] as (Entry | undefined)[];
  if (open === undefined && closed === undefined) return state.put(name, part);
  // Other time zones or options give windows with the same end, and another start.
  const windows = [closed, open, part].flatMap((entry) => (entry === undefined ? [] : windowsIn(entry)));
  const joined = Array.from(
    Map.groupBy(windows, (window) => reader.startOf(window, endMs)),
    ([startMs, parts]) => {
      const revision = Math.max(...parts.map((one) => one.revision));
      const isPartial = parts.some((one) => reader.isPartial(one, startMs, endMs));
      return reader.labelled({ ...whole(group, parts), revision }, startMs, isPartial);
    },
  );
  state.delete(closedName);
  state.put(open === undefined ? name : openName, entryOf(joined));
}

function joinSession(group: Group, part: Session, gapMs: number): void {
  const { state, key, reader } = group;
  const touched = state
    .range(SESSION + key + SEPARATOR, SESSION + idOf(key, part.lastMs + gapMs))
    .filter(([name, stored]) => groupOfSession(name) === key && (stored as Session).lastMs + gapMs > part.startMs)
    .map(([, stored]) => stored as Session);
  if (touched.length === 0) return state.put(SESSION + idOf(key, part.startMs), part);
  const parts = [...touched, part];
  for (const { startMs, lastMs } of parts) {
    state.delete(SESSION + idOf(key, startMs));
    ENDS.delete(state, lastMs + gapMs, idOf(key, startMs));
  }
  const [startMs, lastMs] = [Math.min(...parts.map((one) => one.startMs)), Math.max(...parts.map((one) => one.lastMs))];
  const isPartial = parts.some((one) => reader.isPartial(one, one.startMs, one.startMs));
  state.put(
    SESSION + idOf(key, startMs),
    reader.labelled({ startMs, lastMs, ...whole(group, parts) }, startMs, isPartial),
  );
  state.put(ENDS.nameOf(lastMs + gapMs, idOf(key, startMs)), key);
}

/** It counts the early results of all parts, so that no id comes again. */
function whole({ state, key, reader }: Group, parts: readonly StoredWindow[]): StoredWindow {
  const pieces = new AggregatePieces(state, key);
  const sum = parts
    .map((part) => reader.takeSum(state, part))
    .reduce((all, one) => mergeAccumulators(reader.rules, all, one, pieces));
  const early = parts.reduce((count, part) => count + (part.early ?? 0), 0);
  return early === 0 ? { sum } : { sum, early };
}
