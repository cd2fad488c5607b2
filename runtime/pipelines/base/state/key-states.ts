/**
 * Lets programs read the committed state and timers of keys. It outlives reloads.
 *
 * Everything comes from the store of keys, which first catches up with the topic where processes share the pipeline.
 */

import type { Observer } from 'rxjs';
import { exportedDeletion, withDeletedKeys } from '../../../../core/compat/kept-deletions.ts';
import { type StateView, shownState, viewedKeyOf } from '../../../../core/events/entries/state-view.ts';
import { type EntriesRange, type EntryPage, StoredEntries } from '../../../../core/events/entries/stored-entries.ts';
import { viewedKey } from '../../../../core/events/entries/viewed-key.ts';
import { copyData } from '../../../../core/events/envelope/data-copy.ts';
import { keyOfChunkRecord } from '../../../../core/events/key-streams/stream-notes.ts';
import type { KeyFilter } from '../../../../core/events/labels/label-index.ts';
import { KEPT_VIEW } from '../../../../core/events/results/kept-changes.ts';
import { hasTasks } from '../../../../core/events/results/key-tasks.ts';
import type { KeptState, KeptTableOutline } from '../../../../core/events/state/kept-values.ts';
import {
  exportedTimers,
  type KeyRecord,
  type KeyTimer,
  parseKeyRecord,
} from '../../../../core/events/state/key-record.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import { isPartialRecord } from '../../../../core/events/state/partial-mark.ts';
import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import {
  checkString,
  type KeyEntry,
  PAGE_CHARS_MAX,
  type StatePage,
  type StatePageRequest,
} from '../../../../core/events/state/state-pages.ts';
import type { StatesItem } from '../../../../core/events/state/state-updates.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { sharedAbort, sharedSignal } from '../../../kit/shared-abort.ts';
import { type OnPosition, PositionCounter, SharedFeeds } from '../../../kit/shared-feeds.ts';
import type { PipelineStore } from './pipeline-store.ts';
import { SelectedStates, type StatesSelection } from './selected-states.ts';

const PAGE = 256;

export interface KeyState {
  readonly key: string;
  readonly state: unknown;
}

export interface TimerOfKey extends KeyTimer {
  readonly key: string;
}

export interface KeySelection {
  /** Null selects all keys. */
  readonly key: string | null;
  readonly limit: number;
}

/**
 * Why a key may have changed. `finished`: an event has left its queue. `task`: a task of it has begun, or is due again. `loaded`: its store
 * is new, or has been loaded.
 */
export type Touch = StoreRecord | 'published' | 'finished' | 'task' | 'loaded';

type ShowKey = (records: KeyStore, key: string, record: KeyRecord) => unknown;

interface Watcher {
  next(json: string | undefined): void;
  error(error: unknown): void;
  complete(): void;
}

/** The subscribers of one key's state. */
class Watchers extends Set<Watcher> {
  readonly counter = new PositionCounter();
  #json: string | undefined;

  /** Counts a change once, however many watchers get it. */
  onState(json: string | undefined): void {
    if (json !== this.#json) this.counter.advance();
    this.#json = json;
  }
}

/** Looks at a key before a commit. The function that it returns looks again afterwards, and lists what has changed. */
export type Comparison<Change = unknown> = (records: KeyStore, key: string) => (records: KeyStore) => readonly Change[];

interface CommitsOptions {
  /** Subscribers with equal subjects share one comparison. */
  readonly subject?: unknown;
  readonly onPosition?: OnPosition | undefined;
}

interface SelectedOptions {
  /** Emitted when any key may have changed without a commit: the store has been loaded, or the handler has another view. */
  readonly afterLoad: StatesItem;
  readonly onPosition: OnPosition;
}

interface Comparer {
  readonly compare: Comparison;
  readonly observer: Observer<unknown>;
  /** The keys that the current commit changes. */
  readonly changing: Set<string>;
}

/** The keys of one pipeline. */
export class KeyStates {
  readonly storedName: string;
  /** @internal Those of a stream's `keep`. A reload may change them. */
  tables: readonly KeptTableOutline[] = [];
  readonly #watchers = new Map<string, Watchers>();
  readonly #streamReaders = new Map<string, Set<Observer<'added' | 'removed'>>>();
  readonly #touchListeners = new Map<string, Set<Observer<Touch>>>();
  /** By key: how many callers wait for the end of its run. */
  readonly #awaited = new Map<string, number>();
  /** All that follow the commits, each with what it gets after a load. */
  readonly #commitObservers = new Map<Observer<unknown>, unknown>();
  readonly #recordObservers = new Set<Observer<unknown>>();
  readonly #comparers = new Set<Comparer>();
  readonly #selected = new SelectedStates({
    read: (use) => this.#store.mirror.readIfReady(use),
    shownIn: (records, key) => {
      const text = records.key(key)?.text ?? null;
      const json = JSON.stringify(this.stateIn(records, key, parseKeyRecord(text)));
      return { json, isPartial: this.#isPartial(text) };
    },
  });
  readonly #comparisons = new SharedFeeds<unknown>((change) => copyData(change, 'shared'));
  readonly #ending = sharedAbort();
  #store: PipelineStore;
  #view: StateView | undefined;
  #stopListening = (): void => {};
  /** Set while it follows what other processes commit. */
  #following: AbortController | null = null;

  constructor(storedName: string, store: PipelineStore, view?: StateView) {
    this.storedName = storedName;
    this.#store = store;
    this.attach(store, view);
  }

  get view(): StateView | undefined {
    return this.#view;
  }

  /** @internal A reload may replace it. */
  get store(): PipelineStore {
    return this.#store;
  }

  get isClosed(): boolean {
    return this.#ending.signal.aborted;
  }

  /** Switches to the store of the new sink after a reload. */
  attach(store: PipelineStore, view?: StateView): void {
    const isOtherStore = store !== this.#store;
    const isOtherView = view !== this.#view;
    const sendAll = (): void => {
      for (const [key, watchers] of this.#watchers) for (const watcher of watchers) this.#sendCurrent(key, watcher);
      if (this.#hasObservers) this.#follow();
      for (const key of this.#touchListeners.keys()) this.#touch(key, 'loaded');
      for (const readers of this.#streamReaders.values()) for (const reader of readers) reader.next('removed');
      this.#announceLoad();
    };
    // A key that changes its partition has two records in one commit, so the store says which one counts.
    const changed = new Set<string>();
    const tell = (key: string): void => {
      const watchers = [...(this.#watchers.get(key) ?? [])];
      changed.delete(key);
      try {
        store.mirror.attempt(() => {
          const json = JSON.stringify(store.mirror.read((records) => this.stateIn(records, key)));
          for (const watcher of watchers) watcher.next(json);
        });
      } catch (error) {
        for (const watcher of watchers) watcher.error(error);
      }
    };
    const onRecord = (record: StoreRecord): void => {
      if (this.#streamReaders.size > 0) this.#wakeChunkReaders(record);
      if (this.#watchers.size + this.#touchListeners.size === 0) return;
      const key = this.#keyOf(record);
      if (key !== null) this.#touch(key, record);
      if (key === null || !this.#watchers.has(key) || changed.has(key)) return;
      if (view === undefined) return tell(key);
      // A view reads several records, so it waits for the rest of the commit.
      changed.add(key);
      queueMicrotask(() => tell(key));
    };
    this.#store = store;
    this.#view = view;
    store.touch = (key, why) => this.#touch(key, why ?? 'task');
    store.isObserved = (key) => this.#commitObservers.size > 0 || this.#watchers.has(key);
    this.#listenToCommits();
    this.#stopListening();
    this.#stopListening = store.listen({
      onRecords: (records) => {
        if (this.#streamReaders.size + this.#watchers.size + this.#touchListeners.size > 0) records.forEach(onRecord);
      },
      onLoaded: sendAll,
      onHalted: (cause) => this.#fail(cause),
    });
    if (isOtherStore) {
      this.#stopFollowing();
      sendAll();
    } else if (isOtherView) this.#announceLoad();
  }

  #announceLoad(): void {
    for (const [observer, afterLoad] of this.#commitObservers) if (afterLoad !== undefined) observer.next(afterLoad);
  }

  /** Returns undefined if the key has no state. */
  async stateOf(key: string): Promise<unknown> {
    return await this.show(key, (records) => this.stateIn(records, key));
  }

  /** Emits the current state, then each committed change. Cold; completes when the pipeline is removed or closed, and fails if it halts. */
  stateOf$(key: string, onPosition?: OnPosition): Observable<unknown> {
    return new Observable((subscriber) => {
      if (this.#endIfOver(subscriber)) return;
      const watchers = this.#watchers.get(key) ?? new Watchers();
      let last: string | undefined | null = null;
      const watcher: Watcher = {
        next: (text) => {
          // A record also changes when only its timers do.
          if (text === last) return;
          last = text;
          watchers.onState(text);
          subscriber.next(text === undefined ? undefined : JSON.parse(text));
          onPosition?.(watchers.counter.position);
        },
        error: (error) => subscriber.error(error),
        complete: () => subscriber.complete(),
      };
      this.#watchers.set(key, watchers.add(watcher));
      this.#sendCurrent(key, watcher);
      return () => {
        watchers.delete(watcher);
        if (watchers.size === 0) this.#watchers.delete(key);
        if (!this.#hasObservers) this.#stopFollowing();
      };
    });
  }

  /** @internal Emits when the key's stream has grown, or may have lost a task. It ends like `stateOf$`. */
  streamChanges$(key: string): Observable<'added' | 'removed'> {
    return this.#observe(this.#streamReaders, key);
  }

  /** @internal Emits when the key may have changed, also in the middle of a commit, and for `PipelineStore.touch`. It ends like `stateOf$`. */
  touches$(key: string): Observable<Touch> {
    return this.#observe(this.#touchListeners, key);
  }

  #observe<Item>(byKey: Map<string, Set<Observer<Item>>>, key: string): Observable<Item> {
    return new Observable((subscriber) => {
      if (this.#endIfOver(subscriber)) return;
      const observers = byKey.get(key) ?? new Set();
      byKey.set(key, observers.add(subscriber));
      this.#follow();
      return () => {
        observers.delete(subscriber);
        if (observers.size === 0) byKey.delete(key);
        if (!this.#hasObservers) this.#stopFollowing();
      };
    });
  }

  #touch(key: string, touch: Touch): void {
    if (this.#touchListeners.size === 0) return;
    for (const listener of this.#touchListeners.get(key) ?? []) listener.next(touch);
  }

  /** @internal Emits what `compare` finds for each key of each later commit. It ends like `stateOf$`. */
  commits$<Change>(compare: Comparison<Change>, options: CommitsOptions = {}): Observable<Change> {
    const { subject = compare, onPosition } = options;
    const changes = this.#fromCommits((observer) => {
      const comparer = { compare, observer, changing: new Set<string>() };
      this.#comparers.add(comparer);
      return () => this.#comparers.delete(comparer);
    });
    return this.#shared(subject, changes, onPosition);
  }

  /** @internal Emits what each later commit changes among the selected keys. It ends like `stateOf$`. */
  selected$(selection: StatesSelection, { afterLoad, onPosition }: SelectedOptions): Observable<StatesItem> {
    const changes = this.#fromCommits((observer) => this.#selected.add(selection, observer), afterLoad);
    return this.#shared(selection, changes, onPosition);
  }

  /** @internal Emits each record of a later commit just before it applies, and null when any key may have changed. It ends like `stateOf$`. */
  records$(): Observable<StoreRecord | null> {
    const add = (observer: Observer<unknown>) => {
      this.#recordObservers.add(observer);
      return () => this.#recordObservers.delete(observer);
    };
    return this.#fromCommits(add, null) as Observable<StoreRecord | null>;
  }

  #shared<Change>(subject: unknown, changes: Observable<unknown>, onPosition?: OnPosition): Observable<Change> {
    const shared = this.#comparisons.observe(subject, changes, onPosition);
    return new Observable((observer) => {
      if (this.#endIfOver(observer)) return;
      // An equal subject stands for the same comparison.
      const join = () => observer.closed || (shared as Observable<Change>).subscribe(observer);
      const end = () => this.#endIfOver(observer) || observer.complete();
      // The mirror may lag behind other processes. Catch up first, so that their earlier commits are not reported as new.
      if (this.#store.isShared) this.query(() => {}).then(join, end);
      else join();
    });
  }

  /** @param add  returns a function that removes the observer */
  #fromCommits(add: (observer: Observer<unknown>) => () => void, afterLoad?: unknown): Observable<unknown> {
    return new Observable((observer) => {
      if (this.#endIfOver(observer)) return;
      const remove = add(observer);
      this.#commitObservers.set(observer, afterLoad);
      this.#listenToCommits();
      this.#follow();
      return () => {
        remove();
        this.#commitObservers.delete(observer);
        this.#listenToCommits();
        if (!this.#hasObservers) this.#stopFollowing();
      };
    });
  }

  #listenToCommits(): void {
    const onApplying = (records: readonly StoreRecord[]): void => {
      for (const record of records) {
        const key = this.#keyOf(record);
        if (key === null) continue;
        // A kept value does not depend on its history.
        if (record.type === 'key' || this.#view !== KEPT_VIEW) this.#selected.onApplying(key);
        for (const observer of this.#recordObservers) observer.next(record);
        for (const comparer of this.#comparers) this.#compare(comparer, key);
      }
    };
    this.#store.onApplying = this.#commitObservers.size === 0 ? null : onApplying;
  }

  #compare({ compare, observer, changing }: Comparer, key: string): void {
    if (changing.has(key)) return;
    const read = <Result>(use: (records: KeyStore) => Result): Result | undefined => {
      try {
        return this.#store.mirror.readIfReady(use);
      } catch (error) {
        return void observer.error(error);
      }
    };
    const changesIn = read((records) => compare(records, key));
    changing.add(key);
    queueMicrotask(() => {
      changing.delete(key);
      for (const change of (changesIn && read(changesIn)) ?? []) observer.next(change);
    });
  }

  /** The key whose shown state the record may change. */
  #keyOf(record: StoreRecord): string | null {
    if (record.type === 'key') return record.key;
    return this.#view === undefined ? null : viewedKeyOf(record);
  }

  get #hasObservers(): boolean {
    return this.#watchers.size + this.#streamReaders.size + this.#touchListeners.size + this.#commitObservers.size > 0;
  }

  /** @internal Makes `remove` wait for a caller. @returns a function to call once, when the caller has its response */
  awaitEnd(key: string): () => void {
    this.#awaited.set(key, (this.#awaited.get(key) ?? 0) + 1);
    return () => {
      const left = (this.#awaited.get(key) ?? 0) - 1;
      if (left > 0) this.#awaited.set(key, left);
      else this.#awaited.delete(key);
    };
  }

  /** @internal */
  isAwaited(key: string): boolean {
    return this.#awaited.has(key);
  }

  /** @internal */
  hasChunkReader(key: string): boolean {
    return this.#streamReaders.has(key);
  }

  #wakeChunkReaders(record: StoreRecord): void {
    const key = keyOfChunkRecord(record);
    if (key === null) return;
    for (const reader of this.#streamReaders.get(key) ?? []) reader.next(record.text === null ? 'removed' : 'added');
  }

  /**
   * The first keys that have the prefix and come after `after`, in key order. It reads only the records that fit into the page.
   * @param show  returns what to list as a key's state
   */
  entries(request: StatePageRequest, show?: ShowKey): Promise<StatePage> {
    const { raw, where } = request;
    const isExportOfKeep = raw === true && this.#view === KEPT_VIEW && Object.keys(where ?? {}).length === 0;
    const filterIn = (records: KeyStore) => (isExportOfKeep ? withDeletedKeys(records) : records.filter(where ?? {}));
    return this.show(null, (records) => this.pageIn(records, request, filterIn(records), show));
  }

  /** @internal Like `entries`, for any filter. Call it inside a query. */
  pageIn(
    records: KeyStore,
    { prefix, after, limit, reverse, raw = false }: StatePageRequest,
    filter: KeyFilter,
    show: ShowKey = (_, key, record) => this.stateIn(records, key, record),
  ): StatePage {
    const keys = filter.candidates(pageRange({ prefix, after, limit, reverse }));
    const entries: KeyEntry[] = [];
    let chars = 0;
    for (const key of keys.filter((one) => filter.matches(one))) {
      const text = records.key(key)?.text ?? null;
      const record = parseKeyRecord(text);
      const { timers, labels } = record;
      const state = raw ? record.state : show(records, key, record);
      const deletion = raw ? this.#deletionOf(records, key) : null;
      const hasEntries = (): boolean =>
        deletion !== null || new StoredEntries(records, key).names({ limit: 1 }).length > 0;
      const hasMore = (): boolean =>
        timers.length > 0 || labels !== undefined || hasEntries() || hasTasks(records, key);
      if (state !== undefined || ((raw || !this.#view?.listsOnlyStates) && hasMore()))
        entries.push({
          key,
          state,
          timers: deletion ? [deletion.timer] : raw ? exportedTimers(record) : timers,
          ...(labels && this.#view !== KEPT_VIEW && { labels }),
          ...(!raw && this.#isPartial(text) && { partial: true }),
          ...(raw && hasEntries() && { hasEntries: true }),
          ...(raw && hasTasks(records, key) && { hasTasks: true }),
          ...(raw && this.#view && { raw }),
        });
      chars += key.length + (text?.length ?? 0) + (state === record.state ? 0 : JSON.stringify([state]).length);
      if (chars > PAGE_CHARS_MAX) return { entries, next: key };
    }
    return { entries, next: keys.length < limit ? null : (keys.at(-1) ?? null) };
  }

  #isPartial(record: string | null): boolean {
    return this.#view === KEPT_VIEW && isPartialRecord(record);
  }

  #deletionOf(records: KeyStore, key: string) {
    return this.#view === KEPT_VIEW ? exportedDeletion(records, key) : null;
  }

  /** One page of a key's committed entries. */
  async entriesOf(key: string, options: EntriesRange & { readonly limit: number }): Promise<EntryPage<unknown>> {
    checkString(key, 'key');
    const { entries, next } = await this.query((records) => {
      const page = new StoredEntries(records, key).page(options);
      // A history asks for a range, and its windows sort before this entry.
      const entry = page.next === null && !('from' in options) ? this.#deletionOf(records, key)?.entry : undefined;
      const isListed = entry?.name.startsWith(options.prefix ?? '') && entry.name > (options.after ?? '');
      return entry && isListed ? { ...page, entries: [...page.entries, entry] } : page;
    });
    return { entries: entries.map(({ name, value }) => ({ name, value: JSON.parse(value) })), next };
  }

  states(selection: KeySelection): Promise<readonly KeyState[]> {
    return firstStates(this, selection);
  }

  /** The timers that are due first. */
  timers({ key, limit }: KeySelection): Promise<readonly TimerOfKey[]> {
    return this.show(key, (records) => {
      const firsts = (partition: string) => records.due('timer', Number(partition), { limit });
      const earliest = key !== null ? [] : Object.keys(records.counts.partitions).flatMap(firsts);
      const keys =
        key !== null
          ? [key]
          : earliest
              .sort((a, b) => a.dueMs - b.dueMs)
              .slice(0, limit)
              .map(({ name }) => name);
      const timersOf = (key: string) =>
        parseKeyRecord(records.key(key)?.text ?? null).timers.map((timer) => ({ key, ...timer }));
      return keys
        .flatMap(timersOf)
        .sort((a, b) => a.atMs - b.atMs)
        .slice(0, limit);
    });
  }

  /** Completes the observables. Idempotent. */
  close(): void {
    this.#ending.abort(new Error(`pipeline ${this.storedName} was closed`));
    this.#stopListening();
    for (const watcher of this.#allWatchers()) watcher.complete();
  }

  /** @internal A reload may replace the store meanwhile. `local` does not ask what other processes have committed. */
  async query<Result>(use: (records: KeyStore) => Result, scope?: 'local'): Promise<Result> {
    for (;;) {
      const store = this.#store;
      try {
        const read = (): Result => store.mirror.read(use);
        return await (scope === 'local' ? store.mirror.whenReady(read) : store.query(read));
      } catch (error) {
        if (store === this.#store) throw error;
      }
    }
  }

  /** @internal A query for the state, timers or tasks of a key, or of all keys. */
  show<Result>(key: string | null, use: (records: KeyStore) => Result): Promise<Result> {
    const revealed = this.#store.reveal(key);
    return revealed === undefined ? this.query(use) : revealed.then(() => this.query(use));
  }

  /** @internal The state that programs see. Call it inside a query. */
  stateIn(records: KeyStore, key: string, record: KeyRecord = parseKeyRecord(records.key(key)?.text ?? null)): unknown {
    if (this.#view === undefined || record.state === undefined) return record.state;
    // A kept value is JSON already, and needs no entries.
    if (this.#view === KEPT_VIEW) return (record.state as KeptState).value ?? undefined;
    return shownState(this.#view, viewedKey(key, record, new StoredEntries(records, key)));
  }

  #sendCurrent(key: string, watcher: Watcher): void {
    this.#follow();
    this.show(key, (records) => watcher.next(JSON.stringify(this.stateIn(records, key)))).catch((error: unknown) =>
      watcher.error(error),
    );
  }

  #follow(): void {
    const { topic, mirror, isShared } = this.#store;
    if (!isShared || this.#following !== null) return;
    this.#following = new AbortController();
    const signal = sharedSignal(this.#following.signal, this.#ending.signal);
    topic
      .follow(signal, () => mirror.catchUp())
      .catch((error: unknown) => {
        if (!signal.aborted) this.#fail(error);
      });
  }

  #stopFollowing(): void {
    this.#following?.abort();
    this.#following = null;
  }

  /** Ends a new observer at once if no change can follow. @returns whether it has */
  #endIfOver(observer: Omit<Watcher, 'next'>): boolean {
    const { halted } = this.#store.mirror;
    if (this.isClosed) observer.complete();
    else if (halted !== null) observer.error(halted);
    return this.isClosed || halted !== null;
  }

  #fail(error: unknown): void {
    for (const watcher of this.#allWatchers()) watcher.error(error);
  }

  #allWatchers(): readonly Omit<Watcher, 'next'>[] {
    const byKey = [...this.#watchers.values(), ...this.#streamReaders.values(), ...this.#touchListeners.values()];
    return [...byKey.flatMap((watchers) => [...watchers]), ...this.#commitObservers.keys()];
  }
}

/** Keys with a state, in their order. */
export async function firstStates(
  keys: Pick<KeyStates, 'stateOf' | 'entries'>,
  { key, limit }: KeySelection,
): Promise<readonly KeyState[]> {
  if (key !== null) {
    const state = await keys.stateOf(key);
    return state === undefined ? [] : [{ key, state }];
  }
  const found: KeyState[] = [];
  for (let after: string | null = null; found.length < limit;) {
    const { entries, next }: StatePage = await keys.entries({ prefix: '', after, limit: PAGE });
    for (const { key, state } of entries) if (state !== undefined) found.push({ key, state });
    if (next === null) break;
    after = next;
  }
  return found.slice(0, limit);
}
