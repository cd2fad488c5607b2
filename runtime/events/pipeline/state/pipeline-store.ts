/**
 * What a pipeline keeps beside its offsets: the index of waiting events, and the state and timers of its keys.
 *
 * Everything is in memory, and durable in the topic `<pipeline>.state`, written by the transactions that move the offsets. A
 * partition's part is read when the partition is assigned to this member, and dropped when it moves. The store belongs to the
 * intake, so it outlives a reload.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { ToStore } from '../../../../core/events/scheduling/index-plan.ts';
import type { KeyAddress } from '../../../../core/events/scheduling/timers.ts';
import { isFiring } from '../../../../core/events/state/key-record.ts';
import { KeyTable } from '../../../../core/events/state/key-table.ts';
import {
  AS_DELAYED,
  headOf,
  type Note,
  type NoteChange,
  type StoredEvent,
  type StoreRecord,
  storeEvent,
  type WaitingEvent,
  type WaitingHead,
  waitingText,
} from '../../../../core/events/state/store-records.ts';
import { type KeyRange, memoryStore } from '../../../../core/events/store/ordered-store.ts';
import type { Seams } from '../../shared/seams.ts';
import type { Topics } from '../topics.ts';
import type { StateTopic } from './state-topic.ts';

/** What a waiting event costs in memory beside its text. */
const EVENT_BYTES = 200;
/** The `seek` of a redriven event. No seek clears it, because its topic would not deliver it again. */
const ANY_SEEK = -1;

/**
 * - `durable`: the propagator has transactions, `scan` and `progress`.
 * - `memory`: the propagator also loses its events on a restart.
 * - `none`: a durable propagator without those features, so a settled event could be lost.
 */
export type StoreKind = 'durable' | 'memory' | 'none';

interface PipelineStoreOptions {
  readonly pipeline: string;
  readonly kind: StoreKind;
  readonly topic: StateTopic;
  readonly topics: Topics;
  readonly seams: Seams;
}

/** One partition's part of the topic. */
export interface LoadedPartition {
  readonly waiting: Map<number, string>;
  readonly keys: Map<string, string>;
}

/** An event as the index will store it, and the topic changes that do that. */
export interface Encoded extends WaitingEvent {
  readonly events: readonly CloudEvent[];
}

type KeyListener = (address: KeyAddress, record: string | null) => void;

export class PipelineStore {
  readonly kind: StoreKind;
  readonly topic: StateTopic;
  readonly keys = new KeyTable();
  /** Waiting events that a seek has cleared, and that are still in the topic. */
  readonly cleared: StoreRecord[] = [];
  readonly #options: PipelineStoreOptions;
  readonly #listeners = new Set<KeyListener>();
  /** By name: `<partition>:<expiresMs>:<text>`. */
  readonly #notes = memoryStore();
  #nextId = 0;
  #lastRedrivenId = Number.MIN_SAFE_INTEGER;

  constructor(options: PipelineStoreOptions) {
    this.kind = options.kind;
    this.topic = options.topic;
    this.#options = options;
  }

  /** Calls the listener with each record that is committed or loaded. @returns a function that removes the listener */
  onCommitted(listener: KeyListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  commitKey(address: KeyAddress, record: string | null): void {
    this.keys.commit(address, record);
    for (const listener of this.#listeners) listener(address, record);
  }

  /** The committed note; null if there is none, or it has expired. */
  noteOf(name: string): Note | null {
    const note = this.#storedNote(name);
    return note !== null && note.expiresMs > this.#options.seams.clock.now() ? note : null;
  }

  /** The committed notes in a range of names, in order. Expired ones are among them until they are removed. */
  notes(range: KeyRange): Note[] {
    return this.#notes.keys(range).flatMap((name) => this.#storedNote(name) ?? []);
  }

  commitNote({ partition, name, text, expiresMs }: NoteChange): void {
    this.#notes.set(name, text === null ? null : `${partition}:${expiresMs}:${text}`);
  }

  #storedNote(name: string): Note | null {
    const value = this.#notes.get(name);
    if (value === null) return null;
    const first = value.indexOf(':');
    const second = value.indexOf(':', first + 1);
    const [partition, expiresMs] = [Number(value.slice(0, first)), Number(value.slice(first + 1, second))];
    return { partition, name, text: value.slice(second + 1), expiresMs };
  }

  /** Reads the committed records that `has` selects, by partition. It takes their notes in at once. @throws the signal's reason */
  async read(
    has: (record: StoreRecord) => boolean,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<number, LoadedPartition>> {
    const create = (): Map<number, LoadedPartition> => new Map();
    if (this.kind !== 'durable') return create();
    return await this.topic.load('handler', signal, create, (found, record) => {
      if (record.type === 'operator' || !has(record)) return;
      if (record.type === 'note') return this.commitNote(record);
      const loaded = found.get(record.partition) ?? { waiting: new Map(), keys: new Map() };
      found.set(record.partition, loaded);
      if (record.type === 'key') put(loaded.keys, record.key, record.text);
      else put(loaded.waiting, record.id, record.text);
    });
  }

  /** The waiting events that `read` has found, by ascending id. A seek clears those from before it, except redriven ones. */
  waitingIn(partition: number, { waiting }: LoadedPartition, seek: number): readonly WaitingEvent[] {
    const events: WaitingEvent[] = [];
    for (const id of Float64Array.from(waiting.keys()).sort()) {
      const text = waiting.get(id) ?? '';
      const { as, dueMs, seek: itsSeek } = headOf(text);
      this.#nextId = Math.max(this.#nextId, id + 1);
      if (seek !== 0 && itsSeek !== seek && itsSeek !== ANY_SEEK)
        this.cleared.push({ type: 'waiting', partition, id, text: null });
      else events.push({ partition, stored: { id, as, dueMs, text, bytes: EVENT_BYTES + text.length } });
    }
    const cleared = waiting.size - events.length;
    if (cleared > 0)
      this.#options.seams.log.warn(`a seek in partition ${partition} has cleared ${cleared} delayed or waiting events`);
    return events;
  }

  dropPartition(partition: number): void {
    this.keys.dropPartition(partition);
    const others = this.cleared.splice(0).filter((record) => record.partition !== partition);
    for (const record of others) this.cleared.push(record);
  }

  /** @returns why the event cannot be stored, as a string */
  encode({ event: { partition, stored, delivery }, as, dueMs }: ToStore, seek: number): Encoded | string {
    const keepsId = stored !== null && stored.as !== AS_DELAYED;
    const head = { as, dueMs, seek: delivery.offset < 0 && !isFiring(delivery) ? ANY_SEEK : seek };
    const encoded = this.#encode(keepsId ? stored.id : this.#nextId++, head, delivery);
    if (typeof encoded === 'string' || stored === null || keepsId || this.kind !== 'durable') return encoded;
    return { ...encoded, events: [...encoded.events, this.removalOf(partition, stored)] };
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
    return this.#encode(this.#lastRedrivenId, { as: AS_DELAYED, dueMs, seek: ANY_SEEK }, delivery);
  }

  removalOf(partition: number, { id }: StoredEvent): CloudEvent {
    return this.eventOf({ type: 'waiting', partition, id, text: null });
  }

  eventOf(record: StoreRecord): CloudEvent {
    return this.#options.topics.complete(storeEvent(record), `/pipelines/${this.#options.pipeline}`);
  }

  #encode(id: number, head: WaitingHead, delivery: Delivery): Encoded | string {
    const { partition } = delivery;
    const { as, dueMs } = head;
    let text = '';
    try {
      text = waitingText(head, delivery);
    } catch (error) {
      if (this.kind === 'durable') return String(error);
    }
    const bytes = EVENT_BYTES + text.length;
    if (this.kind !== 'durable')
      return { partition, delivery, stored: { id, as, dueMs, text: null, bytes }, events: [] };
    const event = this.eventOf({ type: 'waiting', partition, id, text });
    return (
      this.topic.own.current?.faultOf(event) ?? { partition, stored: { id, as, dueMs, text, bytes }, events: [event] }
    );
  }
}

/** A record without a text deletes its key. */
export function put<Key>(map: Map<Key, string>, key: Key, text: string | null): void {
  if (text === null) map.delete(key);
  else map.set(key, text);
}
