/** What one transaction will write to the store. Of several records for one key or note, only the last is written. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { keyOfEntryRecord } from '../../../../core/events/entries/stored-entries.ts';
import { NEVER, type Note, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import { type StoredTask, taskText } from '../../../../core/events/tasks/task-record.ts';
import type { Emission } from '../../base/topics/topics.ts';

export class Draft {
  /** The transaction commits the offsets of these deliveries, beside those of its events. */
  readonly settles: Delivery[] = [];
  /** The transaction fails if one of these partitions has moved to another process. */
  readonly guards = new Set<number>();
  /** The transaction checks these conditions just before it writes. If one is false, it is refused as if its partition had moved. */
  readonly conditions: (() => boolean)[] = [];
  readonly nowMs: number;
  readonly emission: Emission;
  readonly #store: { noteOf(name: string): Note | null };
  readonly #keys = new Map<string, Extract<StoreRecord, { type: 'key' }>>();
  readonly #notes = new Map<string, Extract<StoreRecord, { type: 'note' }>>();
  /** The names of notes that the store does not have. */
  readonly #created = new Set<string>();
  /** New tasks stay objects until `records` is called. A short job's task is removed again by then, and is never encoded. */
  readonly #newTasks = new Map<string, StoredTask>();
  readonly #others: StoreRecord[] = [];

  constructor(store: { noteOf(name: string): Note | null }, emission: Emission, nowMs: number) {
    this.#store = store;
    this.emission = emission;
    this.nowMs = nowMs;
  }

  /**
   * Returns the records to write. Another process may read only the first of them. So a key's record follows its new entries, and
   * precedes the removal of old ones: the entries that it names are always there (E173).
   */
  records(): readonly StoreRecord[] {
    const newEntries = new Map<string, StoreRecord[]>();
    const notes: StoreRecord[] = [];
    for (const note of this.#notes.values()) {
      const key = note.text === null ? null : keyOfEntryRecord(note);
      if (key === null || !this.#keys.get(key)?.text) notes.push(note);
      else if (newEntries.has(key)) newEntries.get(key)?.push(note);
      else newEntries.set(key, [note]);
    }
    const records = [...this.#others];
    for (const record of this.#keys.values()) {
      const entries = newEntries.get(record.key);
      if (entries !== undefined) for (const entry of entries) records.push(entry);
      records.push(record);
    }
    return records.concat(notes, Array.from(this.#newTasks.values(), taskNote));
  }

  add(record: StoreRecord): void {
    if (record.type === 'key') this.#keys.set(record.key, record);
    else if (record.type !== 'note') this.#others.push(record);
    else this.#addNote(record);
  }

  #addNote(note: Extract<StoreRecord, { type: 'note' }>): void {
    if (this.#newTasks.size > 0) this.#newTasks.delete(note.name);
    if (note.text === null && this.#created.has(note.name)) this.#notes.delete(note.name);
    else this.#notes.set(note.name, note);
  }

  /** Adds a task that the store does not have. If this transaction also removes it, nothing is written. */
  addNewTask(task: StoredTask): void {
    const replacesRemoval = this.#notes.delete(task.ref);
    if (!replacesRemoval) this.#created.add(task.ref);
    this.#newTasks.set(task.ref, task);
  }

  /** Returns a task that was added and has not changed since. `changesNote` and `noteOf` don't see such a task. */
  newTask(ref: string): StoredTask | undefined {
    return this.#newTasks.get(ref);
  }

  changesKey(key: string): boolean {
    return this.#keys.has(key);
  }

  changesNote(name: string): boolean {
    return this.#notes.has(name);
  }

  /** Returns the note as it will be after the commits that were added so far. */
  noteOf(name: string): Note | null {
    const added = this.#notes.get(name);
    if (added === undefined) return this.#store.noteOf(name);
    return added.text === null ? null : { ...added, text: added.text };
  }
}

export function taskNote(task: StoredTask) {
  return { type: 'note', partition: task.home, name: task.ref, text: taskText(task), expiresMs: NEVER, task } as const;
}
