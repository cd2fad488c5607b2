/**
 * Writes the entries of results, and serves the handler's reads (E173).
 *
 * A key's next event starts before its last result is committed. So reads see the store with the key's uncommitted changes on top.
 */

import type { EntryChanges } from '../../../core/events/entries/entries.ts';
import { type StateView, shownState, storedChange } from '../../../core/events/entries/state-view.ts';
import { StoredEntries } from '../../../core/events/entries/stored-entries.ts';
import { viewedKey } from '../../../core/events/entries/viewed-key.ts';
import { parseKeyRecord } from '../../../core/events/state/key-record.ts';
import { type StateChange, unlessConflict } from '../../../core/events/state/set-state.ts';
import type { WorkAccount } from '../../../core/kit/memory-budget.ts';
import { TransientMap } from '../../../core/kit/transient-map.ts';
import { threadBudget } from '../../kit/thread-memory.ts';
import { RESOLVE_CHANGE, serveEntries } from '../base/handler/key-reads.ts';
import type { MainServices } from '../base/handler/main-calls.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import { addressOf, type Commit, type CommitPart } from '../event-path/commit/commit.ts';
import type { Draft } from '../event-path/commit/draft.ts';

/** So many bytes count as one more record, which bounds the size of a transaction. */
const RECORD_BYTES = 4096;
const USEFUL_BYTES = 32 << 20;

export class KeyEntries implements CommitPart {
  readonly #store: PipelineStore;
  /** By key, the oldest first. */
  readonly #uncommitted = new TransientMap<string, Set<EntryChanges>>();
  readonly #drafted = new WeakMap<Draft, Map<string, StoredEntries>>();
  readonly #memory: WorkAccount;

  constructor(store: PipelineStore, signal: AbortSignal) {
    this.#memory = threadBudget.workAccount(USEFUL_BYTES, signal);
    this.#store = store;
  }

  /** No event should start now: a handler can return entries faster than a disk takes them. */
  get isFull(): boolean {
    return this.#memory.room <= 0;
  }

  serve(main: MainServices, view: StateView | undefined): void {
    serveEntries(main, (key, use) => this.#read(key, use));
    main.serve(RESOLVE_CHANGE, ({ key, record, change: sent }) =>
      this.#read(key, (entries) => {
        const wanted: StateChange =
          sent.note === undefined ? sent : JSON.parse(this.#store.noteOf(sent.note)?.text ?? '');
        const viewed = () => viewedKey(key, parseKeyRecord(record), entries);
        if (view === undefined || wanted.raw === true) return unlessConflict(wanted, () => viewed().state);
        const change = unlessConflict(wanted, () => shownState(view, viewed()));
        return change && storedChange(view, viewed(), change);
      }),
    );
  }

  countOf({ result: { entries }, events }: Commit): number {
    // A key that has changed its partition needs a tombstone for each.
    const count = entries === undefined ? 0 : 2 * (entries.texts?.size ?? 1) + Math.floor(entries.bytes / RECORD_BYTES);
    return count + (events[0]?.kind.noteOf ? 1 : 0);
  }

  addRecords({ result: { entries }, events }: Commit, draft: Draft): void {
    const name = events[0]?.kind.noteOf?.(events[0].delivery);
    if (name === undefined && entries === undefined) return;
    const { key, partition } = addressOf(events);
    if (name !== undefined) draft.add({ type: 'note', partition, name, text: null, expiresMs: 0 });
    if (entries === undefined) return;
    const drafted = this.#drafted.get(draft) ?? new Map<string, StoredEntries>();
    const stored = drafted.get(key) ?? this.#store.mirror.read((records) => new StoredEntries(records, key));
    this.#drafted.set(draft, drafted.set(key, stored));
    for (const record of stored.recordsOf(entries, partition)) draft.add(record);
  }

  onAdded({ result: { entries }, events }: Commit): void {
    if (entries === undefined) return;
    const { key } = addressOf(events);
    this.#memory.bytes += entries.bytes;
    if (events[0]?.isDiscarded === false)
      this.#uncommitted.set(key, (this.#uncommitted.get(key) ?? new Set()).add(entries));
  }

  onCommitted({ result: { entries }, events }: Commit): void {
    if (entries === undefined) return;
    const { key } = addressOf(events);
    const changes = this.#uncommitted.get(key);
    this.#memory.bytes -= entries.bytes;
    if (changes?.delete(entries) && changes.size === 0) this.#uncommitted.delete(key);
  }

  onUndone({ result: { entries }, events }: Commit): void {
    this.#memory.bytes -= entries?.bytes ?? 0;
    if (events.length > 0) this.#uncommitted.delete(addressOf(events).key);
  }

  #read<Result>(key: string, use: (entries: StoredEntries) => Result): Promise<Result> {
    const { mirror } = this.#store;
    return mirror.whenReady(() =>
      mirror.read((records) => use(new StoredEntries(records, key, [...(this.#uncommitted.get(key) ?? [])]))),
    );
  }
}
