/**
 * The records of all keys of a handler with state, by partition, and their timers by due time.
 *
 * A key has a committed record, and may have a staged one: that of its latest result, which its next event sees. Only committed
 * timers fall due. A key is in the queue once, with its earliest timer, so setting a timer again leaves nothing behind.
 */

import { type DueItem, DueQueue } from '../scheduling/due-queue.ts';
import { dueMsOf } from './key-record.ts';

/** What a key costs in memory beside its characters. */
const ENTRY_BYTES = 160;

export interface KeyAddress {
  readonly partition: number;
  readonly key: string;
}

class Entry implements DueItem, KeyAddress {
  readonly partition: number;
  readonly key: string;
  text: string | null = null;
  /** Undefined: nothing is staged. */
  staged: string | null | undefined = undefined;
  /** Results that are staged and not committed. Their records cannot tell them apart: a state may return to an earlier value. */
  uncommitted = 0;
  /** Its timer waits in the key's line. */
  isFiring = false;
  dueMs = 0;
  turn = 0;
  heapIndex = -1;

  constructor({ partition, key }: KeyAddress) {
    this.partition = partition;
    this.key = key;
  }
}

export class KeyTable {
  readonly #partitions = new Map<number, Map<string, Entry>>();
  readonly #due = new DueQueue<Entry>();
  #bytes = 0;
  #keys = 0;
  #withTimers = 0;

  get keys(): number {
    return this.#keys;
  }

  get keysWithTimers(): number {
    return this.#withTimers;
  }

  /** An estimate of the memory that the committed records take. */
  get bytes(): number {
    return this.#bytes;
  }

  /** When the next timer is due, in wall time. Null if no timer is set. */
  get nextMs(): number | null {
    return this.#due.first?.dueMs ?? null;
  }

  /** The record that the key's next event sees. */
  latest(address: KeyAddress): string | null {
    const entry = this.#find(address);
    return entry === undefined ? null : entry.staged === undefined ? entry.text : entry.staged;
  }

  /** The committed record of a key, in whichever partition has it. */
  committed(key: string): string | null {
    for (const entries of this.#partitions.values()) {
      const text = entries.get(key)?.text ?? null;
      if (text !== null) return text;
    }
    return null;
  }

  /** All committed records. Don't change the table while iterating. */
  *records(): Iterable<KeyAddress & { readonly text: string }> {
    for (const entries of this.#partitions.values()) {
      for (const { partition, key, text } of entries.values()) if (text !== null) yield { partition, key, text };
    }
  }

  /** How many bytes the table grows by if this record is committed. */
  growth(address: KeyAddress, text: string | null): number {
    return sizeOf(address.key, text) - sizeOf(address.key, this.#find(address)?.text ?? null);
  }

  stage(address: KeyAddress, text: string | null): void {
    const entry = this.#entryOf(address);
    entry.staged = text;
    entry.uncommitted += 1;
  }

  /** Discards the key's staged results after they were rejected. */
  discard(address: KeyAddress): void {
    const entry = this.#find(address);
    if (entry === undefined) return;
    entry.staged = undefined;
    entry.uncommitted = 0;
    this.#file(entry);
  }

  commit(address: KeyAddress, text: string | null): void {
    const entry = this.#entryOf(address);
    this.#count(entry, -1);
    entry.text = text;
    this.#count(entry, 1);
    entry.uncommitted = Math.max(0, entry.uncommitted - 1);
    if (entry.uncommitted === 0) entry.staged = undefined;
    this.#file(entry);
  }

  /** Takes the key with the earliest timer, if that is due by `wallMs`. The key is not due again until `endFiring`. */
  takeDue(wallMs: number): KeyAddress | undefined {
    const entry = this.#due.takeDue(wallMs);
    if (entry !== undefined) entry.isFiring = true;
    return entry;
  }

  endFiring(address: KeyAddress): void {
    const entry = this.#find(address);
    if (entry === undefined) return;
    entry.isFiring = false;
    this.#file(entry);
  }

  /** Resets all firings for the next scheduler, which does not inherit the ones waiting in this one. */
  endAllFirings(): void {
    for (const entries of this.#partitions.values()) {
      for (const entry of entries.values()) if (entry.isFiring) this.endFiring(entry);
    }
  }

  dropPartition(partition: number): void {
    for (const entry of this.#partitions.get(partition)?.values() ?? []) {
      this.#due.remove(entry);
      this.#count(entry, -1);
    }
    this.#partitions.delete(partition);
  }

  #find({ partition, key }: KeyAddress): Entry | undefined {
    return this.#partitions.get(partition)?.get(key);
  }

  #entryOf(address: KeyAddress): Entry {
    const known = this.#find(address);
    if (known !== undefined) return known;
    const entry = new Entry(address);
    const entries = this.#partitions.get(address.partition) ?? new Map<string, Entry>();
    this.#partitions.set(address.partition, entries.set(address.key, entry));
    return entry;
  }

  #count({ key, text }: Entry, sign: 1 | -1): void {
    if (text === null) return;
    this.#keys += sign;
    this.#bytes += sign * sizeOf(key, text);
    if (dueMsOf(text) !== null) this.#withTimers += sign;
  }

  #file(entry: Entry): void {
    const dueMs = entry.isFiring ? null : dueMsOf(entry.text);
    if (dueMs === null) this.#due.remove(entry);
    else if (entry.heapIndex < 0 || entry.dueMs !== dueMs) this.#due.add(dueMs, entry);
    const isEmpty = entry.text === null && entry.staged === undefined && !entry.isFiring;
    if (isEmpty) this.#partitions.get(entry.partition)?.delete(entry.key);
  }
}

function sizeOf(key: string, text: string | null): number {
  return text === null ? 0 : ENTRY_BYTES + key.length + text.length;
}
