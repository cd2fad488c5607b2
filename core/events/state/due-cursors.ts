/**
 * Takes the entries of an index by time as they come due, so that those which are not due cost no memory.
 *
 * Each partition has a position, before which every entry has been taken. A commit that adds an entry there moves it back. So an
 * entry can be taken twice, and the caller has to recognize it.
 */

import type { DueEntry } from './key-store.ts';

interface Cursor {
  from: string;
  /** No entry from the position on is due before this. */
  nextMs: number;
}

type ReadDue = (partition: number, range: { readonly from: string; readonly limit: number }) => readonly DueEntry[];

export class DueCursors {
  /** Nothing is due before this, in wall time. */
  nextMs = Infinity;
  readonly #read: ReadDue;
  readonly #cursors = new Map<number, Cursor>();

  constructor(read: ReadDue) {
    this.#read = read;
  }

  /** Follows these partitions, each from its start. */
  reset(partitions: readonly number[]): void {
    this.#cursors.clear();
    this.nextMs = Infinity;
    for (const partition of partitions) this.rewind(partition, '', this.#read(partition, FIRST)[0]?.dueMs ?? Infinity);
  }

  /** An entry was added. */
  rewind(partition: number, at: string, dueMs: number): void {
    const cursor = this.#cursors.get(partition);
    if (cursor === undefined) this.#cursors.set(partition, { from: at, nextMs: dueMs });
    else {
      if (at < cursor.from) cursor.from = at;
      cursor.nextMs = Math.min(cursor.nextMs, dueMs);
    }
    this.nextMs = Math.min(this.nextMs, dueMs);
  }

  /**
   * Visits the entries that are due, at most as many of each partition as it has room for.
   * @param isFull  ends the visits of a partition early
   * @returns when there is more for the partitions that still have room
   */
  take(
    wallMs: number,
    roomOf: (partition: number) => number,
    visit: (partition: number, entry: DueEntry) => void,
    isFull: (partition: number) => boolean = () => false,
  ): number {
    if (this.nextMs > wallMs) return this.nextMs;
    let [nextMs, nextWithRoomMs] = [Infinity, Infinity];
    for (const [partition, cursor] of this.#cursors) {
      const room = cursor.nextMs <= wallMs ? roomOf(partition) : 1;
      if (cursor.nextMs <= wallMs && room > 0) this.#advance(partition, cursor, { wallMs, room }, visit, isFull);
      nextMs = Math.min(nextMs, cursor.nextMs);
      if (room > 0) nextWithRoomMs = Math.min(nextWithRoomMs, cursor.nextMs);
    }
    this.nextMs = nextMs;
    return nextWithRoomMs;
  }

  /** Most calls find one or two entries, so the pages start small. */
  #advance(
    partition: number,
    cursor: Cursor,
    { wallMs, room }: { readonly wallMs: number; readonly room: number },
    visit: (partition: number, entry: DueEntry) => void,
    isFull: (partition: number) => boolean,
  ): void {
    for (let [limit, left] = [4, room]; ; limit = Math.min(4 * limit, left + 1)) {
      const entries = this.#read(partition, { from: cursor.from, limit });
      for (const entry of entries) {
        cursor.nextMs = entry.dueMs;
        if (entry.dueMs > wallMs || left === 0 || isFull(partition)) return;
        cursor.from = `${entry.at}\0`;
        left -= 1;
        visit(partition, entry);
      }
      cursor.nextMs = Infinity;
      if (entries.length < limit) return;
    }
  }
}

const FIRST = { from: '', limit: 1 };
