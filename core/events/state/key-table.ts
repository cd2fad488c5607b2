/**
 * The records of all keys of a handler with state, by partition.
 *
 * A key has a committed record, and may have a staged one: that of its latest result, which its next event sees.
 */

import type { KeyAddress } from '../scheduling/timers.ts';
import { dueMsOf } from './key-record.ts';

/** What a key costs in memory beside its characters. */
const ENTRY_BYTES = 160;

interface Staged {
  text: string | null;
  /** Results that are staged and not committed. Their records cannot tell them apart: a state may return to an earlier value. */
  uncommitted: number;
}

interface PartitionKeys {
  readonly committed: Map<string, string>;
  readonly staged: Map<string, Staged>;
}

export class KeyTable {
  keys = 0;
  keysWithTimers = 0;
  /** An estimate of the memory that the committed records take. */
  bytes = 0;
  readonly #partitions = new Map<number, PartitionKeys>();

  /** The record that the key's next event sees. */
  latest({ partition, key }: KeyAddress): string | null {
    const keys = this.#partitions.get(partition);
    const staged = keys?.staged.get(key);
    return staged === undefined ? (keys?.committed.get(key) ?? null) : staged.text;
  }

  /** The committed record of a key, in whichever partition has it. */
  committed(key: string): string | null {
    for (const { committed } of this.#partitions.values()) {
      const text = committed.get(key);
      if (text !== undefined) return text;
    }
    return null;
  }

  /** All committed records. Don't change the table while iterating. */
  *records(): Iterable<KeyAddress & { readonly text: string }> {
    for (const [partition, { committed }] of this.#partitions) {
      for (const [key, text] of committed) yield { partition, key, text };
    }
  }

  /** How many bytes the table grows by if this record is committed. */
  growth({ partition, key }: KeyAddress, text: string | null): number {
    return sizeOf(key, text) - sizeOf(key, this.#of(partition).committed.get(key) ?? null);
  }

  stage({ partition, key }: KeyAddress, text: string | null): void {
    const { staged } = this.#of(partition);
    staged.set(key, { text, uncommitted: (staged.get(key)?.uncommitted ?? 0) + 1 });
  }

  /** Discards the key's staged results after they were rejected. */
  discard({ partition, key }: KeyAddress): void {
    this.#partitions.get(partition)?.staged.delete(key);
  }

  commit({ partition, key }: KeyAddress, text: string | null): void {
    const { committed, staged } = this.#of(partition);
    this.#count(key, committed.get(key) ?? null, -1);
    this.#count(key, text, 1);
    if (text === null) committed.delete(key);
    else committed.set(key, text);
    const latest = staged.get(key);
    if (latest !== undefined) latest.uncommitted -= 1;
    if (latest?.uncommitted === 0) staged.delete(key);
  }

  dropPartition(partition: number): void {
    for (const [key, text] of this.#of(partition).committed) this.#count(key, text, -1);
    this.#partitions.delete(partition);
  }

  #of(partition: number): PartitionKeys {
    let keys = this.#partitions.get(partition);
    if (keys === undefined) {
      keys = { committed: new Map(), staged: new Map() };
      this.#partitions.set(partition, keys);
    }
    return keys;
  }

  #count(key: string, text: string | null, sign: 1 | -1): void {
    if (text === null) return;
    this.keys += sign;
    this.bytes += sign * sizeOf(key, text);
    if (dueMsOf(text) !== null) this.keysWithTimers += sign;
  }
}

function sizeOf(key: string, text: string | null): number {
  return text === null ? 0 : ENTRY_BYTES + key.length + text.length;
}
