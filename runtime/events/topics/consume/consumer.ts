/**
 * A consumer in your program: one member of a group, as an async iterable and as an observable. Delivery is at least once, and in the
 * order of offsets within a partition.
 *
 *     const consumer = await runtime.consumer('orders', { group: 'billing', ack: 'manual' });
 *     for await (const { event, ack } of consumer) await bill(event).then(ack);
 *
 * With `ack: 'manual'`, only acknowledged deliveries are committed, and the next loop or subscription gets the others
 * first. Otherwise an event is settled when the loop asks for the next one, so only the event at which you left the
 * loop is redelivered.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Observable, Subscriber } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import {
  EventDataError,
  type EventOf,
  readEvent,
  type TopicRef,
  topicName,
} from '../../../../core/hooks/topic-definition.ts';
import { from, Observable as RxObservable } from '../../../kit/rxjs.ts';

const PULL_MAX = 256;
export const UNACKED_MAX = 100_000;
/** A consumer that has waited this long for an acknowledgment says so. */
const STALL_MS = 30_000;

/** Options for consuming a topic in a consumer group. */
export interface ConsumerOptions {
  /** Members of one group share the partitions; every group sees every event. */
  readonly group: string;
  /** Where the group starts if it has never committed an offset. Default `start`. */
  readonly from?: TopicPlace;
  /** How many bytes to prefetch. */
  readonly prefetchBytes?: number;
  /**
   * `manual` commits a delivery when you call its `ack`. `auto` commits it when you take the next one. Default `auto`.
   */
  readonly ack?: 'auto' | 'manual';
  /** With `ack: 'manual'`, delivery pauses while this many events are unacknowledged. Default 256. */
  readonly unackedMax?: number;
  /**
   * Called for an event that does not match the topic's definition; the event is then skipped. By default, the consumer
   * throws at that event.
   */
  readonly onInvalid?: (error: EventDataError, delivery: Delivery) => unknown;
}

export interface Acknowledgeable {
  /** Marks the delivery as done, and resolves after the commit. You don't have to await it. Idempotent. */
  readonly ack: () => Promise<void>;
}

/** What a consumer of a topic delivers. */
export type DeliveryOf<Topic, Ack = 'auto'> = Delivery & { readonly event: EventOf<Topic> } & (Ack extends 'manual'
    ? Acknowledgeable
    : unknown);

/** A member of a group, in this process or in another. */
export interface DeliverySource {
  partitions(): readonly number[];
  lag(): number;
  /** Waits for at least one delivery. Returns null once closed. Calls must not overlap. */
  pull(max: number): Promise<readonly Delivery[] | null>;
  /**
   * Whether the delivery is outstanding. False once it is settled, its partition has moved, or the group has seeked.
   */
  isOut(delivery: Delivery): boolean;
  settle(deliveries: readonly Delivery[]): Promise<void>;
  seek(to: TopicPlace, partition?: number): Promise<void>;
  close(): Promise<void>;
  /** Resolves once `pull` will only return null. */
  readonly ended: Promise<unknown>;
}

/** @throws TypeError, RangeError. A misspelled `ack` would otherwise commit events that were never handled. */
export function checkConsumerOptions({ ack = 'auto', unackedMax = PULL_MAX }: ConsumerOptions): void {
  if (ack !== 'auto' && ack !== 'manual')
    throw new TypeError(`ack: expected "auto" or "manual", found ${JSON.stringify(ack)}`);
  if (!Number.isInteger(unackedMax) || unackedMax < 1 || unackedMax > UNACKED_MAX)
    throw new RangeError(`unackedMax: expected a whole number from 1 to ${UNACKED_MAX}, found ${unackedMax}`);
}

interface ConsumerParts {
  readonly source: DeliverySource;
  readonly topic: TopicRef;
  readonly options: ConsumerOptions;
  readonly warn: (text: string) => void;
}

/** A member of a consumer group. Iterate over its deliveries, or subscribe to `deliveries$`. */
export class EventConsumer<Item extends Delivery = Delivery> implements AsyncIterable<Item> {
  readonly topic: string;
  readonly group: string;
  /**
   * The deliveries as a cold observable, for one subscriber at a time. An observable cannot wait for its subscriber, so
   * use `ack: 'manual'` for asynchronous work: `auto` commits an event as soon as `next` returns.
   */
  readonly deliveries$: Observable<Item>;
  readonly #parts: ConsumerParts;
  readonly #source: DeliverySource;
  /** Pulled, and not checked against the topic's definition yet. */
  #unread: Delivery[] = [];
  /** Ready to be delivered. */
  #left: Item[] = [];
  #filling: Promise<boolean> | null = null;
  /** In the order of delivery. */
  readonly #unacked = new Set<Delivery>();
  /** With `ack: 'auto'`: done, and not settled yet. */
  readonly #handled: Delivery[] = [];
  #turn: NodeJS.Immediate | undefined;
  #handledCommit = Promise.resolve();
  #onRoom: (() => void) | null = null;
  #lastCommit: Promise<unknown> = Promise.resolve();
  #loops = 0;
  #hasEnded = false;
  #hasWarned = false;

  /** Use `runtime.consumer`. */
  constructor(parts: ConsumerParts) {
    this.topic = topicName(parts.topic);
    this.group = parts.options.group;
    this.#parts = parts;
    this.#source = parts.source;
    this.deliveries$ = this.#isManual
      ? from(this)
      : new RxObservable<Item>((subscriber) => {
          this.#emit(subscriber).then(
            () => subscriber.complete(),
            (error) => subscriber.error(error),
          );
        });
    void parts.source.ended.then(() => {
      this.#hasEnded = true;
      this.#onRoom?.();
    });
  }

  /** This member's current partitions. */
  get partitions(): readonly number[] {
    return this.#source.partitions();
  }

  /** The number of visible events that the group has not settled. */
  get lag(): number {
    return this.#source.lag();
  }

  /** Waits for events and returns 1 to `max` of them, or null once closed. You must `settle` them yourself. */
  async pull(max: number = PULL_MAX): Promise<readonly Item[] | null> {
    while (await this.#ready(max)) {
      const pulled = this.#left.splice(0, max).filter((delivery) => this.#isOut(delivery));
      if (pulled.length > 0) return pulled;
    }
    return null;
  }

  /** Commits these deliveries as consumed. */
  settle(deliveries: readonly Delivery[]): Promise<void> {
    for (const delivery of deliveries) this.#unacked.delete(delivery);
    this.#onRoom?.();
    const commit = this.#source.settle(deliveries);
    this.#lastCommit = commit.catch(() => {}); // the caller gets the error
    return commit;
  }

  /** Moves the group to another position, in one partition or in all of them. */
  seek(to: TopicPlace, partition?: number): Promise<void> {
    return this.#source.seek(to, partition);
  }

  [Symbol.asyncIterator](): AsyncGenerator<Item> {
    return this.#isManual ? this.#untilAcked() : this.#settling();
  }

  /** Commits what was acknowledged, and leaves the group. Unsettled events go to the other members. Idempotent. */
  async close(): Promise<void> {
    if (this.#isManual) await this.#lastCommit;
    else void this.#settleHandled();
    await this.#source.close();
  }

  get #isManual(): boolean {
    return this.#parts.options.ack === 'manual';
  }

  #warnOfDefaultAck(): void {
    if (this.#parts.options.ack === undefined && !this.#hasWarned) {
      this.#hasWarned = true;
      this.#parts.warn(
        `consumer ${this.group} of topic ${this.topic} commits each event as soon as deliveries$ has emitted it, ` +
          'so a crash loses those that wait in concatMap or other asynchronous work. ' +
          "Set ack: 'manual' and call ack() after the work, or ack: 'auto' if the work is synchronous",
      );
    }
  }

  /** Takes nothing ahead, because the next subscriber can begin at any moment, as with `retry()`. */
  async #emit(subscriber: Subscriber<Item>): Promise<void> {
    this.#warnOfDefaultAck();
    if (++this.#loops > 1) await nextTurn(); // as in `#untilAcked`
    while (!subscriber.closed && (await this.#ready(PULL_MAX)) && !subscriber.closed) {
      const delivery = this.#left[0];
      if (delivery !== undefined && this.#isOut(delivery)) {
        subscriber.next(delivery);
        // An operator may have thrown.
        if (subscriber.closed) break;
        this.#noteHandled(delivery);
      }
      this.#left.shift();
      if (this.#left.length === 0) await this.#settleHandled();
    }
    await this.#settleHandled();
  }

  async *#untilAcked(): AsyncGenerator<Item> {
    // An earlier loop may still wait here although its subscriber has gone.
    const loop = ++this.#loops;
    this.#left = [...this.#unacked] as Item[]; // `#deliver` made them
    // Otherwise `retry()` would block the thread for as long as an event fails.
    if (loop > 1) await nextTurn();
    while ((await this.#ready(PULL_MAX)) && loop === this.#loops) {
      const delivery = this.#left.shift();
      if (delivery !== undefined && this.#isOut(delivery)) yield delivery;
    }
  }

  async *#settling(): AsyncGenerator<Item> {
    for (let pulled = await this.pull(); pulled !== null; pulled = await this.pull()) {
      let handled = 0;
      try {
        for (const delivery of pulled) {
          if (this.#isOut(delivery)) yield delivery;
          handled += 1;
          this.#noteHandled(delivery);
        }
      } finally {
        this.#left = [...pulled.slice(handled), ...this.#left];
        await this.#settleHandled();
      }
    }
  }

  /** A loop that awaits nothing has handled all events before the next turn, and settles them at once. */
  #noteHandled(delivery: Delivery): void {
    this.#handled.push(delivery);
    this.#turn ??= setImmediate(() => this.#settleHandled());
  }

  #settleHandled(): Promise<void> {
    clearImmediate(this.#turn);
    this.#turn = undefined;
    if (this.#handled.length > 0) this.#handledCommit = this.settle(this.#handled.splice(0));
    return this.#handledCommit;
  }

  /** A delivery that is skipped frees its room. */
  #isOut(delivery: Delivery): boolean {
    if (this.#source.isOut(delivery)) return true;
    if (this.#unacked.delete(delivery)) this.#onRoom?.();
    return false;
  }

  /** Waits until something can be delivered. @returns false once closed */
  async #ready(max: number): Promise<boolean> {
    while (this.#left.length === 0) {
      this.#filling ??= this.#fill(max).finally(() => {
        this.#filling = null;
      });
      if (!(await this.#filling)) return false;
    }
    return true;
  }

  async #fill(max: number): Promise<boolean> {
    if (this.#unread.length === 0) {
      const room = this.#isManual ? await this.#room() : max;
      const pulled = room === 0 ? null : await this.#source.pull(Math.min(max, room));
      if (pulled === null) return false;
      this.#unread = [...pulled];
    }
    const { topic, options } = this.#parts;
    const unread = this.#unread;
    let read = 0;
    try {
      for (const delivery of unread) {
        const reading = typeof topic === 'string' ? delivery.event : readEvent(topic, delivery.event);
        const event = reading instanceof Promise ? await reading : reading;
        if (!(event instanceof EventDataError)) this.#deliver(delivery, event);
        // The events before it come first.
        else if (this.#left.length > 0) break;
        else if (this.#source.isOut(delivery)) await this.#skip(delivery, event, options);
        read += 1;
      }
    } finally {
      this.#unread = unread.slice(read);
    }
    return true;
  }

  async #skip(delivery: Delivery, error: EventDataError, { onInvalid }: ConsumerOptions): Promise<void> {
    error.message = `the event at offset ${delivery.offset} of partition ${delivery.partition} ${error.message}`;
    if (onInvalid === undefined) throw Object.assign(error, { message: `${error.message} (set onInvalid to skip it)` });
    await onInvalid(error, delivery);
    void this.settle([delivery]);
  }

  #deliver(delivery: Delivery, event: CloudEvent): void {
    let item = event === delivery.event ? delivery : { ...delivery, event };
    if (this.#isManual) {
      let commit: Promise<void> | undefined;
      const ack = (): Promise<void> => {
        commit ??= this.settle([item]);
        return commit;
      };
      item = Object.assign({ ack }, item);
      this.#unacked.add(item);
    }
    // `runtime.consumer` derives `Item` from the same topic and options.
    this.#left.push(item as Item);
  }

  /** Waits until more may be delivered. @returns how many; 0 once closed */
  async #room(): Promise<number> {
    const { unackedMax = PULL_MAX } = this.#parts.options;
    while (this.#unacked.size >= unackedMax && !this.#hasEnded) {
      const text = `consumer ${this.group} of topic ${this.topic} has waited ${STALL_MS / 1000} s for an ack`;
      const stall = setTimeout(
        () => this.#parts.warn(`${text}: ${unackedMax} deliveries are open (unackedMax)`),
        STALL_MS,
      ).unref();
      await new Promise<void>((resolve) => {
        this.#onRoom = resolve;
      });
      clearTimeout(stall);
    }
    return this.#hasEnded ? 0 : unackedMax - this.#unacked.size;
  }
}
