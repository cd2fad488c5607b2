/** Finds the records that are not in their key's home (key-homes.ts), and says how to move them. No partition may run meanwhile. */

import { pageRange } from '../store/ordered-store.ts';
import { homeOf } from './key-homes.ts';
import type { KeyStore } from './key-store.ts';
import {
  ANY_SEEK,
  deliveryIn,
  headOf,
  isCleared,
  KEY_NOTE_KINDS,
  keyInNoteName,
  type StoreRecord,
  usualKeyIn,
  type WaitingEntry,
} from './record-format.ts';

const PAGE = 256;
/**
 * The kinds of notes that move with their key to another partition. Three kinds stay: a cancel's mark (`c`) refers to the offsets of
 * its partition, a timeline entry (`t`) never changes, and a running call may still be writing its note (`o`).
 */
const MOVING_KINDS = KEY_NOTE_KINDS.filter((kind) => kind !== 'c' && kind !== 't' && kind !== 'o');

interface StraySearch {
  /** It may throw, like the store. */
  readonly read: <Result>(use: (records: KeyStore) => Result) => Result;
  readonly partitions: number;
  readonly seekOf: (partition: number) => number;
  readonly keptBelowOf: (partition: number) => number;
}

/** A waiting event without its text, which may be large. */
interface Place extends Omit<WaitingEntry, 'text'> {
  readonly key: string | null;
  readonly isDelayed: boolean;
}

/** Each move has to be committed whole, and in order. An empty one stands for a record that stays, so that the caller can pause. */
export function* movesHome(search: StraySearch): Generator<readonly StoreRecord[]> {
  const { read, partitions } = search;
  // The store adds the tombstones of keys and notes.
  for (const stored of pages(
    (after) => read((all) => all.keys(pageRange({ after, limit: PAGE }))),
    ({ key }) => key,
  )) {
    const partition = homeOf(stored, partitions);
    yield partition === stored.partition ? [] : [{ type: 'key', ...stored, partition }];
  }
  for (const prefix of MOVING_KINDS.map((kind) => `${kind}/`)) {
    for (const name of pages(
      (after) => read((all) => all.noteNames(pageRange({ prefix, after, limit: PAGE }))),
      String,
    )) {
      const from = read((all) => all.noteHead(name))?.partition ?? 0;
      const partition = homeOf({ key: keyInNoteName(name), partition: from }, partitions);
      const note = partition === from ? null : read((all) => all.note(name));
      yield note === null ? [] : [{ type: 'note', ...note, partition }];
    }
  }
  yield* waitingMoves(search);
}

/**
 * An id is unique only in its partition, so events get new ones, in their old order. That includes the key's queued events that are home
 * already. The last event moves first, so the ids have that order also after a crash.
 */
function* waitingMoves(search: StraySearch): Generator<readonly StoreRecord[]> {
  const { read, partitions, seekOf, keptBelowOf } = search;
  const homes = read(({ counts }) => Object.keys(counts.partitions).map(Number));
  const queued = new Map(
    homes.map((home) => [home, new Map(read((all) => all.queued(home)).map((one) => [one.id, one]))]),
  );
  const entryAt = ({ partition, id, isDelayed }: Omit<Place, 'key'>): WaitingEntry | null =>
    queued.get(partition)?.get(id) ??
    read((all) => (isDelayed ? all.delayed(partition, id) : all.backlog.entry({ partition, id })));
  const isStray = (place: Place): boolean => homeOf(place, partitions) !== place.partition;
  const places: Place[] = [];
  for (const partition of homes) {
    for (const place of placesIn(partition, queued.get(partition)?.keys() ?? [], search)) {
      const entry = entryAt(place);
      if (entry !== null && !isCleared(entry, seekOf(partition), keptBelowOf(partition)))
        places.push({ ...place, key: usualKeyIn(entry.text) ?? deliveryIn(entry.text).key });
      yield [];
    }
  }
  const split = new Set(places.filter(isStray).map(({ key }) => key));
  const moving = places.filter((one) => isStray(one) || (!one.isDelayed && split.has(one.key)));
  let id = read(({ counts }) => counts.nextId) + moving.length;
  for (const place of moving.sort((a, b) => b.id - a.id)) {
    const [entry, partition] = [entryAt(place), homeOf(place, partitions)];
    if (entry === null) continue;
    id -= 1;
    yield [
      { type: 'waiting', ...entry, text: null },
      { type: 'waiting', partition, id, text: withSeek(entry.text, seekOf(partition)) },
    ];
  }
}

function* placesIn(partition: number, queued: Iterable<number>, { read }: StraySearch): Generator<Omit<Place, 'key'>> {
  const ranked = read(({ backlog }) => Array.from(backlog.placesIn(partition), ({ id }) => id));
  for (const id of [...queued, ...ranked]) yield { partition, id, isDelayed: false };
  const delayed = (after: string | null) =>
    read((all) => all.due('delayed', partition, { from: `${after ?? ''}\0`, limit: PAGE }));
  for (const { name } of pages(delayed, ({ at }) => at)) yield { partition, id: Number(name), isDelayed: true };
}

/** Otherwise an earlier seek of its new partition would clear it. */
function withSeek(text: string, seek: number): string {
  return headOf(text).seek === ANY_SEEK ? text : text.replace(/^([^,]*,[^,]*),[^,]*/, `$1,${seek}`);
}

function* pages<One>(
  pageAfter: (after: string | null) => readonly One[],
  nameOf: (one: One) => string,
): Generator<One> {
  for (let after: string | null = null; ;) {
    const page = pageAfter(after);
    const last = page.at(-1);
    if (last === undefined) return;
    yield* page;
    after = nameOf(last);
  }
}
