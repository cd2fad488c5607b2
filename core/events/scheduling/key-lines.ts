/**
 * All lines that have unfinished events, by key. Owned by `KeyedOrder`.
 *
 * Most lines live for one event, and a Map that grows and shrinks that fast spends its time on rehashing. So a line goes into
 * a table of fixed size, and only into the Map if its slot is taken. Keys that all collide cost little more than the Map alone.
 */

import { TransientMap } from '../../kit/transient-map.ts';
import { KeyLine } from './key-line.ts';

const SLOT_BITS = 12;
/** How many characters of each end of a key choose its slot. */
const HASHED_MAX = 6;

export class KeyLines {
  /** The lines are a list from here, by `older`. */
  newest: KeyLine | null = null;
  readonly #slots = new Array<KeyLine | null>(1 << SLOT_BITS).fill(null);
  readonly #overflow = new TransientMap<string, KeyLine>();
  /** By slot: how many of its lines are in the overflow. */
  readonly #overflowCounts = new Uint32Array(1 << SLOT_BITS);

  /** The key's line, which may be new. An event without a key always gets a new one. */
  open(key: string | null, elapsedMs: number): KeyLine {
    if (key === null) return this.#link(new KeyLine(null, elapsedMs));
    const slot = slotOf(key);
    const holder = this.#slots[slot] ?? null;
    if (holder?.key === key) return holder;
    const overflowCount = this.#overflowCounts[slot] ?? 0;
    const found = overflowCount === 0 ? undefined : this.#overflow.get(key);
    if (found !== undefined) return found;
    const line = new KeyLine(key, elapsedMs);
    line.slot = slot;
    if (holder === null) this.#slots[slot] = line;
    else {
      this.#overflow.add(key, line);
      this.#overflowCounts[slot] = overflowCount + 1;
    }
    return this.#link(line);
  }

  /** @returns false if the line was closed before */
  close(line: KeyLine): boolean {
    const { older, newer, key, slot } = line;
    if (newer === null && this.newest !== line) return false;
    if (older !== null) older.newer = newer;
    if (newer !== null) newer.older = older;
    else this.newest = older;
    line.older = null;
    line.newer = null;
    if (this.#slots[slot] === line) this.#slots[slot] = null;
    else if (key !== null) {
      this.#overflow.delete(key);
      this.#overflowCounts[slot] = (this.#overflowCounts[slot] ?? 1) - 1;
    }
    return true;
  }

  /** Oldest first. */
  all(): readonly KeyLine[] {
    const lines: KeyLine[] = [];
    for (let line = this.newest; line !== null; line = line.older) lines.push(line);
    return lines.reverse();
  }

  #link(line: KeyLine): KeyLine {
    line.older = this.newest;
    if (this.newest !== null) this.newest.newer = line;
    this.newest = line;
    return line;
  }
}

function slotOf(key: string): number {
  const { length } = key;
  let hash = length;
  for (let at = 0; at < HASHED_MAX && 2 * at < length; at += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(at) ^ (key.charCodeAt(length - 1 - at) << 8), 0x9e3779b1);
  }
  return Math.imul(hash ^ (hash >>> 15), 0x9e3779b1) >>> (32 - SLOT_BITS);
}
