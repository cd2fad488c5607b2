/**
 * What a pipeline keeps beside its offsets: the state and timers of its keys, the index of waiting events, and notes.
 *
 * They are durable in the topic `<pipeline>.state`, written by the transactions that move the offsets, and read from its mirror in a
 * local store. The store belongs to the intake, so it outlives a reload.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { ToStore } from '../../../../core/events/scheduling/index-plan.ts';
import { isFiring } from '../../../../core/events/state/key-record.ts';
import { PACK_CHARS_MAX } from '../../../../core/events/state/packs.ts';
import {
  ANY_SEEK,
  AS_DELAYED,
  deliveryIn,
  EVENT_BYTES,
  type Note,
  type StoredEvent,
  type StoreRecord,
  storeEvent,
  usualKeyIn,
  type WaitingEntry,
  type WaitingEvent,
  type WaitingHead,
  waitingText,
} from '../../../../core/events/state/record-format.ts';
import { UncommittedKeys } from '../../../../core/events/state/uncommitted-keys.ts';
import type { KeyRange } from '../../../../core/events/store/ordered-store.ts';
import { type MirrorListener, type MirrorOptions, StateMirror } from './state-mirror.ts';
import type { StateTopic } from './state-topic.ts';

const LONGEST_ID = 'x'.repeat(32);

/**
 * - `durable`: the propagator has transactions, `scan` and `progress`.
 * - `memory`: the propagator also loses its events on a restart.
 * - `none`: a durable propagator without those features, so a settled event could be lost.
 */
export type StoreKind = 'durable' | 'memory' | 'none';

interface StoreListener extends Partial<Omit<MirrorListener, 'onApplying'>> {
  /** Like `onRecords`, for each record. */
  onRecord?(record: StoreRecord): void;
  /** If it is set, `onRecord` gets only the notes whose names begin with it. */
  readonly notes?: string;
}

interface PipelineStoreOptions extends MirrorOptions {
  readonly kind: StoreKind;
  readonly topic: StateTopic;
}

/** An event as the index will store it, and the records that do that. */
export interface Encoded extends WaitingEvent {
  readonly records: readonly StoreRecord[];
}

export class PipelineStore {
  readonly kind: StoreKind;
  readonly topic: StateTopic;
  readonly mirror: StateMirror;
  readonly keys = new UncommittedKeys((key) => this.mirror.read((records) => records.key(key)?.text ?? null));
  /** @internal Called before committed records apply. It is set only while somebody compares keys with what they were. */
  onApplying: ((records: readonly StoreRecord[]) => void) | null = null;
  /** Call it when a key has changed without a record: an event of it has come or gone, or a task of it has begun. */
  touch: (key: string, why?: 'published' | 'finished') => void = () => {};
  /** Whether a program follows the key's commits. */
  isObserved: (key: string) => boolean = () => false;
  /** Call it before you show a program the records of a key, or of all keys. It commits the results that eager tasks hold back. */
  reveal: (key: string | null) => Promise<void> | undefined = () => undefined;
  readonly #options: PipelineStoreOptions;
  readonly #listeners = new Set<StoreListener>();
  #nextId = 0;
  #takesPacks: boolean | undefined;
  #lastRedrivenId = Number.MIN_SAFE_INTEGER;

  constructor(options: PipelineStoreOptions) {
    this.kind = options.kind;
    this.topic = options.topic;
    this.#options = options;
    const listeners = this.#listeners;
    this.mirror = new StateMirror(
      { ...options, topic: options.kind === 'durable' ? options.topic : null },
      {
        onApplying: (records) => this.onApplying?.(records),
        onRecords(records) {
          // One that begins to listen meanwhile finds all these records in the store.
          for (const listener of [...listeners]) {
            if (listeners.has(listener)) listener.onRecords?.(records);
            for (let at = 0; at < records.length && listener.onRecord !== undefined; at += 1) {
              const record = records[at] as StoreRecord;
              const name = record.type === 'note' ? record.name : '';
              if (name.startsWith(listener.notes ?? '') && listeners.has(listener)) listener.onRecord(record);
            }
          }
        },
        onDue(kind, partition, at, dueMs) {
          for (const listener of listeners) listener.onDue?.(kind, partition, at, dueMs);
        },
        onLoaded() {
          for (const listener of listeners) listener.onLoaded?.();
        },
        onHalted(cause) {
          for (const listener of listeners) listener.onHalted?.(cause);
        },
      },
    );
  }

  get clock(): MirrorOptions['seams']['clock'] {
    return this.#options.seams.clock;
  }

  /** Where its stores are, and those of its operators. */
  get place(): Pick<MirrorOptions, 'pipeline' | 'directory'> {
    return { pipeline: this.#options.pipeline, directory: this.#options.directory };
  }

  /** Whether other processes write to its topic. */
  get isShared(): boolean {
    return this.#options.isShared && this.kind === 'durable';
  }

  /** Whether its topic takes records of that size. Ask once the topic is open. */
  get takesPacks(): boolean {
    // Three bytes for each character, and room for the times of retries.
    this.#takesPacks ??= !this.#faultOf({ type: 'waiting', partition: 0, id: 0, text: 'x'.repeat(4 * PACK_CHARS_MAX) });
    return this.#takesPacks;
  }

  /** @returns a function that removes the listener */
  listen(listener: StoreListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Runs a query on all that was committed before the call. Waits while the store is loaded. @throws Error once it is closed */
  async query<Result>(read: () => Result): Promise<Result> {
    if (this.isShared) await this.mirror.catchUp();
    return await this.mirror.whenReady(read);
  }

  /** The committed note; null if it is missing or has expired. */
  noteOf(name: string): Note | null {
    const note = this.mirror.read((records) => records.note(name));
    return note !== null && note.expiresMs > this.#options.seams.clock.now() ? note : null;
  }

  /** The committed notes in a range of names, in order. Expired ones are among them until they are removed. */
  notes(range: KeyRange): Note[] {
    return this.mirror.read((records) => records.notes(range));
  }

  /** The stored delayed events of a key that match. */
  delayedOf(key: string | null, matches?: (entry: WaitingEntry) => boolean): WaitingEntry[] {
    return this.mirror.read((records) => records.delayedOf(key, matches));
  }

  /** The delayed and queued events of a key, in the partitions of all processes. */
  waitingOf(key: string | null): Delivery[] {
    const mayMatch = ({ text }: WaitingEntry): boolean => (usualKeyIn(text) ?? key) === key;
    const homes = Object.keys(this.mirror.counts.partitions).map(Number);
    const queued = this.mirror.read((records) => homes.flatMap((home) => records.queued(home).filter(mayMatch)));
    return [...this.delayedOf(key), ...queued]
      .map(({ text }) => deliveryIn(text))
      .filter((delivery) => delivery.key === key);
  }

  /** @returns why the event cannot be stored, as a string */
  encode({ event, as, dueMs, rank }: ToStore, seek: number): Encoded | string {
    const { partition, stored, delivery } = event;
    const isBackoff = as !== AS_DELAYED && dueMs !== 0 && !event.isPostponed;
    const keepsId = stored !== null && stored.as !== AS_DELAYED;
    const head = { as, dueMs, rank, isBackoff, seek: delivery.offset < 0 && !isFiring(delivery) ? ANY_SEEK : seek };
    this.#nextId = Math.max(this.#nextId, this.mirror.counts.nextId);
    const encoded = this.#encode(keepsId ? stored : { id: this.#nextId++, home: partition }, head, delivery);
    if (typeof encoded === 'string' || stored === null || keepsId || this.kind !== 'durable') return encoded;
    return { ...encoded, records: [...encoded.records, removalOf(stored)] };
  }

  /**
   * A redriven event, as one that is due now. Any process may redrive, and only a partition's owner counts ids up from 0. So these are
   * negative, and count up from the time and a random number.
   * @returns why the event cannot be stored, as a string
   */
  encodeRedriven(delivery: Delivery): Encoded | string {
    const { clock, random } = this.#options.seams;
    const dueMs = Math.floor(clock.now());
    const fromTime = Number.MIN_SAFE_INTEGER + Math.floor((dueMs + random()) * 1024);
    this.#lastRedrivenId = Math.max(this.#lastRedrivenId + 1, fromTime);
    return this.#encode(
      { id: this.#lastRedrivenId, home: delivery.partition },
      { as: AS_DELAYED, dueMs, seek: ANY_SEEK },
      delivery,
    );
  }

  #encode({ id, home }: Pick<StoredEvent, 'id' | 'home'>, head: WaitingHead, delivery: Delivery): Encoded | string {
    const { as, dueMs, rank } = head;
    let text = '';
    try {
      text = waitingText(head, delivery);
    } catch (error) {
      if (this.kind === 'durable') return String(error);
    }
    const bytes = EVENT_BYTES + text.length;
    if (this.kind !== 'durable')
      return { partition: home, delivery, stored: { id, home, as, dueMs, text: null, bytes }, records: [] };
    const record = { type: 'waiting', partition: home, id, text } as const;
    const fault = rank !== undefined && text.length <= PACK_CHARS_MAX && this.takesPacks ? null : this.#faultOf(record);
    return fault ?? { partition: home, stored: { id, home, as, dueMs, text, bytes, rank }, records: [record] };
  }

  #faultOf(record: StoreRecord): string | null {
    const { topics, pipeline } = this.#options;
    const event = topics.complete(storeEvent(record, LONGEST_ID), `/pipelines/${pipeline}`);
    return this.topic.own.current?.faultOf(event) ?? null;
  }
}

export function removalOf({ id, home }: Pick<StoredEvent, 'id' | 'home'>): StoreRecord {
  return { type: 'waiting', partition: home, id, text: null };
}
