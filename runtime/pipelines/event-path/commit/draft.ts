/** What one transaction will write to the store. Of several records for one key or note, only the last is written. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { NEVER, type Note, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import { type StoredTask, taskText } from '../../../../core/events/tasks/task-record.ts';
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
  /** By ref. They are encoded last, because a task that runs in one pass is removed again by then. */
  readonly #newTasks = new Map<string, StoredTask>();
  readonly #others: StoreRecord[] = [];

  constructor(store: { noteOf(name: string): Note | null }, emission: Emission, nowMs: number) {
    this.#store = store;
    this.emission = emission;
    this.nowMs = nowMs;
  }

  /** Notes come last. */
  records(): readonly StoreRecord[] {
    const tasks = Array.from(this.#newTasks.values(), taskNote);
    return [...this.#others, ...this.#keys.values(), ...this.#notes.values(), ...tasks];
  }

  add(record: StoreRecord): void {
    if (record.type === 'key') this.#keys.set(record.key, record);
    else if (record.type !== 'note') this.#others.push(record);
    else this.#addNote(record);
  }

  #addNote(note: Extract<StoreRecord, { type: 'note' }>): void {
    this.#newTasks.delete(note.name);
    if (note.text === null && this.#created.has(note.name)) this.#notes.delete(note.name);
    else this.#notes.set(note.name, note);
  }

  /** Adds a task that the store does not have. If this transaction also removes it, nothing is written. */
  addNewTask(task: StoredTask): void {
    const replacesRemoval = this.#notes.delete(task.ref);
    if (!replacesRemoval) this.#created.add(task.ref);
    this.#newTasks.set(task.ref, task);
  }

  /** A task that was added, and has not changed since. `changesNote` and `noteOf` don't know it. */
  newTask(ref: string): StoredTask | undefined {
    return this.#newTasks.get(ref);
  }

  changesKey(key: string): boolean {
    return this.#keys.has(key);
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

export function taskNote(task: StoredTask) {
  return { type: 'note', partition: task.home, name: task.ref, text: taskText(task), expiresMs: NEVER, task } as const;
}
