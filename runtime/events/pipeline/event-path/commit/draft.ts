/** What one transaction will write to the store. Of several records for one key or note, only the last is written. */

import type { Delivery } from '../../../../../core/events/contracts.ts';
import type { Note, StoreRecord } from '../../../../../core/events/state/record-format.ts';
import type { Emission } from '../../base/topics/topics.ts';

export class Draft {
  /** Deliveries whose offsets it commits, beside those of its events. */
  readonly settles: Delivery[] = [];
  /** Partitions that must not have moved. */
  readonly guards = new Set<number>();
  /** If one of them is false once the offsets are held, the transaction is fenced. */
  readonly conditions: (() => boolean)[] = [];
  readonly nowMs: number;
  readonly emission: Emission;
  readonly #store: { noteOf(name: string): Note | null };
  readonly #keys = new Map<string, StoreRecord>();
  readonly #notes = new Map<string, Extract<StoreRecord, { type: 'note' }>>();
  /** The names of notes that the store does not have. */
  readonly #created = new Set<string>();
  readonly #others: StoreRecord[] = [];

  constructor(store: { noteOf(name: string): Note | null }, emission: Emission, nowMs: number) {
    this.#store = store;
    this.emission = emission;
    this.nowMs = nowMs;
  }

  /** Notes come last. */
  records(): readonly StoreRecord[] {
    return [...this.#others, ...this.#keys.values(), ...this.#notes.values()];
  }

  add(record: StoreRecord): void {
    if (record.type === 'key') this.#keys.set(record.key, record);
    else if (record.type !== 'note') this.#others.push(record);
    else if (record.text === null && this.#created.has(record.name)) this.#notes.delete(record.name);
    else this.#notes.set(record.name, record);
  }

  /** Adds a note that the store does not have. If this transaction also removes it, nothing is written. */
  create(note: Extract<StoreRecord, { type: 'note' }>): void {
    if (!this.#notes.has(note.name)) this.#created.add(note.name);
    this.add(note);
  }

  changesNote(name: string): boolean {
    return this.#notes.has(name);
  }

  /** The note as the commits so far leave it. */
  noteOf(name: string): Note | null {
    const added = this.#notes.get(name);
    if (added === undefined) return this.#store.noteOf(name);
    return added.text === null ? null : { ...added, text: added.text };
  }
}
