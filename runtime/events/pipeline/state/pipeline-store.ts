/**
 * What a pipeline keeps beside its offsets: the index of waiting events, and the state and timers of its keys.
 *
 * Everything is in memory, and durable in the topic `<pipeline>.state`, written by the transactions that move the offsets. A
 * partition's part is read when the partition is assigned to this member, and dropped when it moves. The store belongs to the
 * group membership, so it outlives a reload.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { AS_DELAYED, Attempt, type StoredEvent } from '../../../../core/events/scheduling/attempt.ts';
import type { RestoredEvent } from '../../../../core/events/scheduling/ordering.ts';
import type { ToStore } from '../../../../core/events/scheduling/store-plan.ts';
import { KeyTable } from '../../../../core/events/state/key-table.ts';
import {
  headOf,
  readStoreEvent,
  type StoreRecord,
  storeEvent,
  waitingText,
} from '../../../../core/events/state/store-records.ts';
import { retry } from '../../../kit/retry.ts';
import type { Seams } from '../../shared/seams.ts';
import type { OwnTopic } from '../own-topic.ts';
import type { Topics } from '../topics.ts';

/** What a waiting event costs in memory beside its text. */
const EVENT_BYTES = 200;

/**
 * - `durable`: the propagator has transactions, `scan` and `progress`.
 * - `memory`: the propagator also loses its events on a restart.
 * - `none`: a durable propagator without those features, so a settled event could be lost.
 */
export type StoreKind = 'durable' | 'memory' | 'none';

interface PipelineStoreOptions {
  readonly pipeline: string;
  readonly kind: StoreKind;
  readonly topic: OwnTopic;
  readonly topics: Topics;
  readonly seams: Seams;
}

/** One partition's part of the topic. */
export interface LoadedPartition {
  readonly waiting: Map<number, string>;
  readonly keys: Map<string, string>;
}

/** An event as the index will store it, and the topic changes that do that. */
export interface Encoded {
  readonly stored: StoredEvent;
  readonly events: readonly CloudEvent[];
}

export class PipelineStore {
  readonly kind: StoreKind;
  readonly topic: OwnTopic;
  readonly keys = new KeyTable();
  /** The partitions that are loaded, each with the number of its assignment. */
  readonly assignments = new Map<number, number>();
  /** Waiting events on their way from one sink to its replacement. */
  handedOver: readonly RestoredEvent[] = [];
  /** Waiting events that a seek has cleared, and that are still in the topic. */
  readonly cleared: StoreRecord[] = [];
  /** For a subscription whose partitions never move. */
  isLoaded = false;
  readonly #options: PipelineStoreOptions;
  readonly #listeners = new Set<(key: string, record: string | null) => void>();
  #nextId = 0;

  constructor(options: PipelineStoreOptions) {
    this.kind = options.kind;
    this.topic = options.topic;
    this.#options = options;
  }

  /** Calls the listener with each committed record. @returns a function that removes the listener */
  onCommitted(listener: (key: string, record: string | null) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  commitKey(partition: number, key: string, record: string | null): void {
    this.keys.commit({ partition, key }, record);
    for (const listener of this.#listeners) listener(key, record);
  }

  /**
   * Reads the committed data of these partitions. A failed read is retried for as long as the pipeline lives, because
   * waiting is better than working with partial state.
   * @param has  selects the partitions
   * @throws the signal's reason
   */
  async read(
    has: (partition: number) => boolean,
    { signal, onFailure }: { readonly signal: AbortSignal; readonly onFailure: (error: unknown) => void },
  ): Promise<ReadonlyMap<number, LoadedPartition>> {
    if (this.kind !== 'durable') return new Map();
    return await retry(() => this.#scan(has, signal), {
      time: this.#options.seams,
      signal,
      passes: () => true,
      onFailure,
    });
  }

  /** Reads the committed records of all keys from the topic. @throws any error from the propagator */
  async readKeys(signal: AbortSignal): Promise<ReadonlyMap<string, string>> {
    const found = await this.#scan(() => true, signal);
    return new Map([...found.values()].flatMap(({ keys }) => [...keys]));
  }

  /** Installs what `read` found. @returns the partition's waiting events, by ascending id */
  install(partition: number, { waiting, keys }: LoadedPartition, seek: number): readonly RestoredEvent[] {
    for (const [key, record] of keys) this.commitKey(partition, key, record);
    const events: RestoredEvent[] = [];
    for (const id of Float64Array.from(waiting.keys()).sort()) {
      const text = waiting.get(id) ?? '';
      const head = headOf(text);
      this.#nextId = Math.max(this.#nextId, id + 1);
      if (seek !== 0 && head.seek !== seek) {
        this.cleared.push({ type: 'waiting', partition, id, text: null });
        continue;
      }
      const attempt = new Attempt(partition, null);
      attempt.number = Math.max(1, head.as);
      attempt.markStored({ id, as: head.as, text, bytes: EVENT_BYTES + text.length });
      events.push({ attempt, dueMs: head.dueMs });
    }
    const cleared = waiting.size - events.length;
    if (cleared > 0)
      this.#options.seams.log.warn(`a seek in partition ${partition} has cleared ${cleared} delayed or waiting events`);
    return events;
  }

  dropPartition(partition: number): void {
    this.assignments.delete(partition);
    this.keys.dropPartition(partition);
    const others = this.cleared.splice(0).filter((record) => record.partition !== partition);
    for (const record of others) this.cleared.push(record);
  }

  /** @returns why the event cannot be stored, as a string */
  encode({ attempt, as, dueMs }: ToStore, seek: number): Encoded | string {
    const { partition } = attempt;
    const keepsId = attempt.isStored && attempt.storedAs !== AS_DELAYED;
    const id = keepsId ? attempt.storeId : this.#nextId++;
    let text = '';
    try {
      text = waitingText({ dueMs, as, seek }, attempt.delivery);
    } catch (error) {
      if (this.kind === 'durable') return String(error);
    }
    const bytes = EVENT_BYTES + text.length;
    if (this.kind !== 'durable') return { stored: { id, as, text: null, bytes }, events: [] };
    const event = this.eventOf({ type: 'waiting', partition, id, text });
    const events = attempt.isStored && !keepsId ? [event, this.removalOf(attempt)] : [event];
    return this.topic.current?.faultOf(event) ?? { stored: { id, as, text, bytes }, events };
  }

  removalOf({ partition, storeId: id }: Attempt): CloudEvent {
    return this.eventOf({ type: 'waiting', partition, id, text: null });
  }

  eventOf(record: StoreRecord): CloudEvent {
    return this.#options.topics.complete(storeEvent(record), `/pipelines/${this.#options.pipeline}`);
  }

  async #scan(has: (partition: number) => boolean, signal: AbortSignal): Promise<ReadonlyMap<number, LoadedPartition>> {
    const found = new Map<number, LoadedPartition>();
    const topic = await this.topic.find();
    for await (const events of topic?.propagator.scan?.(signal) ?? []) {
      for (const event of events) {
        const record = readStoreEvent(event);
        if (record === null || !has(record.partition)) continue;
        const loaded = found.get(record.partition) ?? { waiting: new Map(), keys: new Map() };
        found.set(record.partition, loaded);
        if (record.type === 'key') put(loaded.keys, record.key, record.text);
        else put(loaded.waiting, record.id, record.text);
      }
    }
    return found;
  }
}

function put<Key>(map: Map<Key, string>, key: Key, text: string | null): void {
  if (text === null) map.delete(key);
  else map.set(key, text);
}
