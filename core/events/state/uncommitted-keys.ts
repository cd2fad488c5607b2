/**
 * The record that a key's next event sees: that of its latest result, which may not be committed yet.
 *
 * A key has one record, whichever partition its events come from.
 */

import { TransientMap } from '../../kit/transient-map.ts';
import type { Trip } from '../tasks/trip.ts';

interface Staged {
  text: string | Trip | null;
  /** Results that are staged and not committed. Their records cannot tell them apart: a state may return to an earlier value. */
  uncommitted: number;
}

export class UncommittedKeys {
  readonly committed: (key: string) => string | null;
  readonly #staged = new TransientMap<string, Staged>();

  constructor(committed: (key: string) => string | null) {
    this.committed = committed;
  }

  /** How many keys have a result that is not committed. */
  get size(): number {
    return this.#staged.size;
  }

  latest(key: string): string | null {
    const staged = this.#staged.get(key);
    if (staged === undefined) return this.committed(key);
    const { text } = staged;
    return text === null || typeof text === 'string' ? text : text.queuedRecord();
  }

  stage(key: string, text: Staged['text']): void {
    this.#staged.set(key, { text, uncommitted: (this.#staged.get(key)?.uncommitted ?? 0) + 1 });
  }

  /** Discards the key's staged results after they were rejected. */
  discard(key: string): void {
    this.#staged.delete(key);
  }

  /** The key's oldest staged result is committed. */
  settle(key: string): void {
    const latest = this.#staged.get(key);
    if (latest !== undefined) latest.uncommitted -= 1;
    if (latest?.uncommitted === 0) this.#staged.delete(key);
  }
}
