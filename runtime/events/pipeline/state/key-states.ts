/**
 * Lets programs read the committed state and timers of keys. It outlives reloads.
 *
 * A key comes from the store in memory if this process has its partition. Otherwise it comes from the state topic: through a
 * mirror where processes share the pipeline, and by a scan while a single process still waits for its partitions.
 */

import { dueMsOf, type KeyTimer, parseKeyRecord } from '../../../../core/events/state/key-record.ts';
import { stateTopicOf } from '../../../../core/events/state/state-log.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { sharedAbort } from '../../../kit/shared-abort.ts';
import type { Sink } from '../sink/sink.ts';
import type { Topic } from '../topic.ts';
import type { Topics } from '../topics.ts';
import { StateMirror } from './state-mirror.ts';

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

interface KeyStatesOptions {
  readonly topics: Topics;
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
  #sink: Sink;
  #topic: Topic;
  #stopListening = (): void => {};
  #mirror: StateMirror | null = null;
  #scanning: Promise<ReadonlyMap<string, string>> | null = null;

  constructor(pipeline: string, { sink, topic }: { sink: Sink; topic: Topic }, options: KeyStatesOptions) {
    this.#pipeline = pipeline;
    this.#options = options;
    this.#sink = sink;
    this.#topic = topic;
    this.attach(sink, topic);
  }

  /** Switches to the new sink after a reload. */
  attach(sink: Sink, topic: Topic): void {
    const isOtherStore = sink.store !== this.#sink.store;
    this.#sink = sink;
    this.#topic = topic;
    this.#stopListening();
    // A mirror gets the commits of this process too, in order with those of the others.
    if (!this.#isMirrored) this.#stopListening = sink.store.onCommitted((key, record) => this.#tell(key, record));
    if (!isOtherStore) return;
    for (const [key, watchers] of this.#watchers) for (const watcher of watchers) this.#greet(key, watcher);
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
      this.#greet(key, watcher);
      return () => {
        watchers.delete(watcher);
        if (watchers.size === 0) this.#watchers.delete(key);
      };
    });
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

  get #stateTopic(): Topic | undefined {
    return this.#options.topics.get(stateTopicOf(this.#pipeline));
  }

  get #isMirrored(): boolean {
    const { kind } = this.#sink.store;
    return this.#options.isShared && kind === 'durable' && this.#stateTopic?.propagator.cursor !== undefined;
  }

  get #hasAllKeys(): boolean {
    const { kind, assignments, isLoaded } = this.#sink.store;
    if (kind !== 'durable') return true;
    if (this.#options.isShared && !this.#sink.isRunning) return false;
    if (!this.#sink.hasMovingPartitions) return isLoaded;
    return assignments.size === this.#topic.propagator.partitionCount?.();
  }

  async #recordOf(key: string): Promise<string | null> {
    if (this.#sink.isRunning) await this.#sink.loaded();
    const record = this.#sink.store.keys.committed(key);
    if (this.#hasAllKeys || (record !== null && this.#sink.isRunning)) return record;
    return (await this.#fromTopic()).get(key) ?? null;
  }

  /** Use them before the next `await`. */
  async #records(key: string | null): Promise<KeyRecords> {
    if (key !== null) {
      const text = await this.#recordOf(key);
      return text === null ? [] : [{ key, text }];
    }
    if (this.#sink.isRunning) await this.#sink.loaded();
    return this.#hasAllKeys ? this.#sink.store.keys.records() : recordsIn(await this.#fromTopic());
  }

  async #fromTopic(): Promise<ReadonlyMap<string, string>> {
    const { signal } = this.#ending;
    if (!this.#isMirrored) return await this.#scan(signal);
    this.#mirror ??= this.#startMirror(signal);
    const mirror = this.#mirror;
    await mirror.catchUp();
    return mirror.records;
  }

  #startMirror(signal: AbortSignal): StateMirror {
    const cursor = this.#stateTopic?.propagator.cursor?.('start', signal) ?? Promise.reject(signal.reason);
    const mirror = new StateMirror(cursor, signal, (key, record) => this.#tell(key, record));
    mirror.follow().catch((error: unknown) => {
      this.#mirror = null;
      if (!signal.aborted) for (const watcher of this.#allWatchers()) watcher.error(error);
    });
    return mirror;
  }

  /** One at a time. A scan that began before the call may miss a commit, so callers share the one after it. */
  async #scan(signal: AbortSignal): Promise<ReadonlyMap<string, string>> {
    await this.#scanning?.catch(() => {}); // its callers get the error
    this.#scanning ??= this.#sink.store.readKeys(signal).finally(() => {
      this.#scanning = null;
    });
    return await this.#scanning;
  }

  /** Gives a watcher the current record, unless a commit has given it a newer one meanwhile. */
  #greet(key: string, watcher: Watcher): void {
    let isOutdated = false;
    const stop = this.#sink.store.onCommitted((committed) => {
      isOutdated ||= committed === key;
    });
    const greet = async (): Promise<void> => {
      if (this.#isMirrored) return watcher.next((await this.#fromTopic()).get(key) ?? null);
      const record = await this.#recordOf(key);
      if (!isOutdated) watcher.next(record);
    };
    greet()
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

function* recordsIn(records: ReadonlyMap<string, string>): KeyRecords {
  for (const [key, text] of records) yield { key, text };
}
