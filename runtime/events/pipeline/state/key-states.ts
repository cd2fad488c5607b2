/**
 * Lets programs read the committed state and timers of keys. It outlives reloads.
 *
 * A key comes from the store in memory if this process has its partition. Otherwise it comes from the state topic: through a
 * copy that follows it where processes share the pipeline, and by a scan while a single process still waits for its partitions.
 */

import { dueMsOf, type KeyTimer, parseKeyRecord } from '../../../../core/events/state/key-record.ts';
import type { KeyEntry, PageRequest, StatePage } from '../../../../core/events/state/state-pages.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import { type PipelineStore, put } from './pipeline-store.ts';
import type { StateRecord } from './state-topic.ts';

/** A page ends after so many characters, so that it fits into one response. */
const PAGE_CHARS_MAX = 1 << 19;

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

/** The sink that has the pipeline's keys in this process. */
interface KeyOwner {
  readonly isRunning: boolean;
  readonly intake: { readonly store: PipelineStore; readonly hasAllPartitions: boolean; loaded(): Promise<void> };
}

interface KeyStatesOptions {
  /** Whether other processes run the same pipelines. */
  readonly isShared: boolean;
}

interface Watcher {
  next(record: string | null): void;
  error(error: unknown): void;
  complete(): void;
}

type KeyRecords = Iterable<{ readonly key: string; readonly text: string }>;

/** The keys of one pipeline. */
export class KeyStates {
  readonly #pipeline: string;
  readonly #options: KeyStatesOptions;
  readonly #watchers = new Map<string, Set<Watcher>>();
  readonly #ending = sharedAbort();
  #sink: KeyOwner;
  #stopListening = (): void => {};
  /** Catches up with the state topic, and returns all its keys. */
  #mirror: (() => Promise<ReadonlyMap<string, string>>) | null = null;
  #scanning: Promise<ReadonlyMap<string, string>> | null = null;

  constructor(pipeline: string, sink: KeyOwner, options: KeyStatesOptions) {
    this.#pipeline = pipeline;
    this.#options = options;
    this.#sink = sink;
    this.attach(sink);
  }

  /** Switches to the new sink after a reload. */
  attach(sink: KeyOwner): void {
    const isOtherStore = sink.intake.store !== this.#store;
    this.#sink = sink;
    this.#stopListening();
    // A mirror gets the commits of this process too, in order with those of the others.
    if (!this.#isMirrored) this.#stopListening = this.#store.onCommitted(({ key }, record) => this.#tell(key, record));
    if (!isOtherStore) return;
    for (const [key, watchers] of this.#watchers) for (const watcher of watchers) this.#sendCurrent(key, watcher);
  }

  /** Returns undefined if the key has no state. */
  async stateOf(key: string): Promise<unknown> {
    return parseKeyRecord(await this.#recordOf(key)).state;
  }

  /** Emits the current state, then each committed change. Cold; completes when the pipeline is removed or closed. */
  stateOf$(key: string): Observable<unknown> {
    return new Observable((subscriber) => {
      if (this.#ending.signal.aborted) return subscriber.complete();
      let last: string | undefined | null = null;
      const watcher: Watcher = {
        next: (record) => {
          const { state } = parseKeyRecord(record);
          // A record also changes when only its timers do.
          const text = JSON.stringify(state);
          if (text === last) return;
          last = text;
          subscriber.next(state);
        },
        error: (error) => subscriber.error(error),
        complete: () => subscriber.complete(),
      };
      const watchers = this.#watchers.get(key) ?? new Set();
      this.#watchers.set(key, watchers.add(watcher));
      this.#sendCurrent(key, watcher);
      return () => {
        watchers.delete(watcher);
        if (watchers.size === 0) this.#watchers.delete(key);
      };
    });
  }

  /** The committed records of the first keys that have the prefix and come after `after`, in key order. */
  async page({ prefix, after, limit }: PageRequest): Promise<{ readonly key: string; readonly text: string }[]> {
    const records = [...(await this.#records(null))];
    const found = records.filter(({ key }) => key.startsWith(prefix) && (after === null || key > after));
    return found.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit);
  }

  /** Like `page`, but parsed, and with a bound on its size. */
  async entries(request: PageRequest): Promise<StatePage> {
    const records = await this.page(request);
    const entries: KeyEntry[] = [];
    let chars = 0;
    for (const { key, text } of records) {
      const { state, timers } = parseKeyRecord(text);
      if (state !== undefined || timers.length > 0) entries.push({ key, state, timers });
      chars += key.length + text.length;
      if (chars > PAGE_CHARS_MAX) return { entries, next: key };
    }
    return { entries, next: records.length < request.limit ? null : (records.at(-1)?.key ?? null) };
  }

  /** Keys with a state, in no particular order. */
  async states({ key, limit }: KeySelection): Promise<readonly KeyState[]> {
    const found: KeyState[] = [];
    for (const record of await this.#records(key)) {
      const { state } = parseKeyRecord(record.text);
      if (state !== undefined && found.push({ key: record.key, state }) === limit) break;
    }
    return found;
  }

  /** The timers that are due first. */
  async timers({ key, limit }: KeySelection): Promise<readonly TimerOfKey[]> {
    const earliest = (timers: TimerOfKey[]): TimerOfKey[] => timers.sort((a, b) => a.atMs - b.atMs).slice(0, limit);
    let found: TimerOfKey[] = [];
    let latestMs = Infinity;
    for (const record of await this.#records(key)) {
      if ((dueMsOf(record.text) ?? Infinity) >= latestMs) continue;
      for (const timer of parseKeyRecord(record.text).timers) found.push({ key: record.key, ...timer });
      if (found.length < 2 * limit) continue;
      found = earliest(found);
      latestMs = found.at(-1)?.atMs ?? Infinity;
    }
    return earliest(found);
  }

  /** Completes the observables. Idempotent. */
  close(): void {
    this.#ending.abort(new Error(`pipeline ${this.#pipeline} was closed`));
    this.#stopListening();
    for (const watcher of this.#allWatchers()) watcher.complete();
  }

  get #store(): PipelineStore {
    return this.#sink.intake.store;
  }

  get #isMirrored(): boolean {
    return this.#options.isShared && this.#store.kind === 'durable' && this.#store.topic.canFollow;
  }

  get #hasAllKeys(): boolean {
    if (this.#store.kind !== 'durable') return true;
    return (!this.#options.isShared || this.#sink.isRunning) && this.#sink.intake.hasAllPartitions;
  }

  async #recordOf(key: string): Promise<string | null> {
    if (this.#sink.isRunning) await this.#sink.intake.loaded();
    const record = this.#store.keys.committed(key);
    if (this.#hasAllKeys || (record !== null && this.#sink.isRunning)) return record;
    return (await this.#fromTopic()).get(key) ?? null;
  }

  /** Use them before the next `await`. */
  async #records(key: string | null): Promise<KeyRecords> {
    if (key !== null) {
      const text = await this.#recordOf(key);
      return text === null ? [] : [{ key, text }];
    }
    if (this.#sink.isRunning) await this.#sink.intake.loaded();
    return this.#hasAllKeys ? this.#store.keys.records() : recordsIn(await this.#fromTopic());
  }

  async #fromTopic(): Promise<ReadonlyMap<string, string>> {
    const { signal } = this.#ending;
    if (!this.#isMirrored) return await this.#scan(signal);
    this.#mirror ??= this.#startMirror(signal);
    return await this.#mirror();
  }

  #startMirror(signal: AbortSignal): () => Promise<ReadonlyMap<string, string>> {
    const records = new Map<string, string>();
    let hasCaughtUp = false;
    const { catchUp, ended } = this.#store.topic.follow(signal, (record) => {
      keep(records, record);
      if (hasCaughtUp && record.type === 'key') this.#tell(record.key, record.text);
    });
    ended.catch((error: unknown) => {
      this.#mirror = null;
      if (!signal.aborted) for (const watcher of this.#allWatchers()) watcher.error(error);
    });
    return async () => {
      await catchUp();
      hasCaughtUp = true;
      return records;
    };
  }

  /** One at a time. A scan that began before the call may miss a commit, so callers share the one after it. */
  async #scan(signal: AbortSignal): Promise<ReadonlyMap<string, string>> {
    await this.#scanning?.catch(() => {}); // its callers get the error
    const records = new Map<string, string>();
    this.#scanning ??= this.#store.topic
      .read('handler', signal, (record) => keep(records, record))
      .then(() => records)
      .finally(() => (this.#scanning = null));
    return await this.#scanning;
  }

  /** Gives a watcher the current record, unless a commit has given it a newer one meanwhile. */
  #sendCurrent(key: string, watcher: Watcher): void {
    let isOutdated = false;
    const stop = this.#store.onCommitted((committed) => {
      isOutdated ||= committed.key === key;
    });
    const send = async (): Promise<void> => {
      if (this.#isMirrored) return watcher.next((await this.#fromTopic()).get(key) ?? null);
      const record = await this.#recordOf(key);
      if (!isOutdated) watcher.next(record);
    };
    send()
      .catch((error: unknown) => watcher.error(error))
      .finally(stop);
  }

  #tell(key: string, record: string | null): void {
    if (this.#watchers.size > 0) for (const watcher of this.#watchers.get(key) ?? []) watcher.next(record);
  }

  #allWatchers(): readonly Watcher[] {
    return [...this.#watchers.values()].flatMap((watchers) => [...watchers]);
  }
}

function keep(records: Map<string, string>, record: StateRecord): void {
  if (record.type === 'key') put(records, record.key, record.text);
}

function* recordsIn(records: ReadonlyMap<string, string>): KeyRecords {
  for (const [key, text] of records) yield { key, text };
}
