/**
 * A consumer in your program: one member of a group, as an async iterable and as an observable. Delivery is at least once, and in the
 * order of offsets within a partition.
 *
 *     const consumer = await runtime.consumer('orders', { group: 'billing', ack: 'manual' });
 *     for await (const { event, ack } of consumer) await bill(event).then(ack);
 *
 * It commits only what you have acknowledged, because only your code knows when the work is done: a stream or an operator takes the
 * next event long before that. The next loop or subscription gets the other events first.
 *
 * A stop ends the loops and completes the observable. Then it waits for the open deliveries: those that the program has got and not
 * settled. It does not wait for those of a loop or a subscriber that has left, because most of them will never be acknowledged.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Observable, Subscriber } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import { EventDataError, type EventOf, type TopicRef, topicName } from '../../../../core/hooks/topic-definition.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { raceAbort, settlesWithin } from '../../../kit/race-abort.ts';
import { observable, Observable as RxObservable } from '../../../kit/rxjs.ts';
import { Acks } from './acks.ts';
import { type ConsumerOptions, checkPlace, PULL_MAX, STALL_MS, STOP_TIMEOUT_MS } from './consumer-options.ts';
import type { DeliverySource } from './delivery-source.ts';
import type { OpenConsumers } from './open-consumers.ts';
import { Readers } from './readers.ts';
import { describeEvents, holdUpBy } from './stuck-groups.ts';
import { readDelivery, reportInvalid } from './typed-deliveries.ts';

export interface Acknowledgeable {
  /**
   * Marks the delivery as done, and resolves after the commit. If the consumer has closed or lost the partition, it commits nothing,
   * and logs a warning. You don't have to await it. Idempotent.
   */
  readonly ack: () => Promise<void>;
}

/** What a consumer of a topic delivers. */
export type DeliveryOf<Topic> = Delivery & { readonly event: EventOf<Topic> } & Acknowledgeable;

/** A subscriber or a loop. */
interface Reader {
  readonly closed: boolean;
}

const SECOND_READER =
  'refuses a second subscriber, because each would miss events. Operators such as partition subscribe twice: put share() before them';
const DROPPED =
  'has no subscriber any more, so it leaves its partitions and unacknowledged events to the rest of its group. ' +
  'To hand them over at once, close() it when its subscription ends';

function stallText(unackedMax: number): string {
  return (
    `has waited ${STALL_MS / 1000} s for an ack, and delivers no more: ${unackedMax} deliveries are open (unackedMax). ` +
    'Acknowledge also what you filter out, and keep buffers such as bufferCount below that limit, or use consume()'
  );
}

interface ConsumerParts {
  readonly source: DeliverySource;
  /** Joins the group again, for a consumer that is read after it has given up its partitions. */
  readonly join: () => Promise<DeliverySource>;
  readonly topic: TopicRef;
  readonly options: ConsumerOptions;
  readonly consumers: OpenConsumers;
  readonly warn: (text: string) => void;
}

/** A member of a consumer group. Iterate over its deliveries, or subscribe to `deliveries$`. */
export class EventConsumer<Item extends Delivery = Delivery> implements AsyncIterable<Item>, AsyncDisposable {
  readonly topic: string;
  readonly group: string;
  /** The deliveries as a cold observable, for one subscriber at a time. */
  readonly deliveries$: Observable<Item>;
  readonly #parts: ConsumerParts;
  #source: DeliverySource;
  readonly #readers: Readers;
  /** Set while it is out of its group because nothing reads it. Resolves once it has left. */
  #away: Promise<void> | null = null;
  #rejoining: Promise<void> | null = null;
  #isClosed = false;
  /** The deliveries that were open when their reader left. Its work may still acknowledge them. */
  readonly #leftOpen = new WeakSet<Delivery>();
  /** Pulled, and not checked against the topic's definition yet. */
  #unread: Delivery[] = [];
  /** Ready to be delivered. */
  #left: Item[] = [];
  #filling: Promise<boolean> | null = null;
  /** In the order of delivery. */
  readonly #unacked = new Set<Delivery>();
  /** The deliveries that the user's code has received and not settled. A stop waits for them. */
  readonly #open = new Set<Delivery>();
  #acks: Acks;
  readonly #stopping = new AbortController();
  #onRoom: (() => void) | null = null;
  #onIdle: (() => void) | null = null;
  #finishing: Promise<boolean> | null = null;
  /** The present or last subscriber or loop. */
  #reader: Reader | null = null;
  /** The delivery that the body of a loop works on, until it is reported as hanging. */
  #inLoop: { readonly delivery: Delivery; readonly beganMs: number } | null = null;
  #hasEnded = false;
  readonly #refusals = new Set<string>();

  /** Use `runtime.consumer`. */
  constructor(parts: ConsumerParts) {
    const { source, consumers } = parts;
    this.topic = topicName(parts.topic);
    this.group = parts.options.group;
    this.#parts = parts;
    this.#source = source;
    this.#acks = new Acks(source, (text) => this.#warn(text));
    this.#readers = new Readers({
      stopTimeoutMs: parts.options.stopTimeoutMs ?? STOP_TIMEOUT_MS,
      awaitsAcks: () => [...this.#unacked].some((one) => this.#leftOpen.has(one) && this.#source.isOut(one)),
      isGroupRead: () => consumers.isRead(this.topic, this.group),
      onDropped: () => {
        this.#away ??= this.#giveUpPartitions();
      },
    });
    this.deliveries$ = new RxObservable<Item>((subscriber) => {
      this.#readers.enter('subscriber');
      this.#emit(subscriber).then(
        () => subscriber.complete(),
        (error) => subscriber.error(error),
      );
      return () => this.#onLeft(subscriber);
    });
    // Makes RxJS's `from(consumer)` use the observable, which takes nothing ahead for a subscriber that has left.
    Object.defineProperty(this, observable, { value: () => this.deliveries$ });
    this.#follow(source);
  }

  #follow(source: DeliverySource): void {
    const { consumers } = this.#parts;
    const reads = (topic: string, group: string): boolean =>
      this.#readers.areReading && topic === this.topic && group === this.group;
    const isBusy = (): boolean => this.#open.size > 0;
    consumers.add({ isWork: false, isBusy, reads, finish: () => (this.#finishing ??= this.#finish()) }, source.ended);
    source.onChange(() => {
      for (const delivery of this.#open) if (!source.isOut(delivery)) this.#open.delete(delivery);
      this.#checkIdle();
    });
    const watching = setInterval(() => this.#checkLoop(), STALL_MS / 2).unref();
    void source.ended.then(() => {
      clearInterval(watching);
      this.#readers.stopWatching();
      this.#hasEnded = true;
      this.#onRoom?.();
      this.#onIdle?.();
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

  /**
   * Waits for events and returns 1 to `max` of them, or null once closed. Acknowledge each, or pass them to `settle`: it also waits
   * while `unackedMax` deliveries are unacknowledged.
   */
  async pull(max: number = PULL_MAX): Promise<readonly Item[] | null> {
    this.#readers.enter('pull');
    const pulled = await this.#take(max).finally(() => this.#readers.leave());
    for (const delivery of pulled ?? []) this.#open.add(delivery);
    return pulled;
  }

  /** Acknowledges these deliveries at once. */
  settle(deliveries: readonly Delivery[]): Promise<void> {
    for (const delivery of deliveries) {
      this.#unacked.delete(delivery);
      this.#open.delete(delivery);
    }
    this.#onRoom?.();
    const commit = this.#acks.send(deliveries);
    this.#checkIdle();
    return commit;
  }

  /** Moves the group to another position, in one partition or in all of them. */
  async seek(to: TopicPlace, partition?: number): Promise<void> {
    checkPlace('seek', to);
    await this.#source.seek(to, partition);
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Item> {
    const leaving = new AbortController();
    const loop = this.#loop(leaving.signal);
    return {
      next: () => loop.next(),
      // A stream reads ahead. A generator would let it end only with the next event, so its failure would show only then.
      return: () => {
        leaving.abort();
        return loop.return(undefined);
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /** Commits what was acknowledged, and leaves the group. Unsettled events go to the other members. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#rejoining !== null) await this.#rejoining.catch(() => {}); // its reader has the error
    await (this.#away ?? this.#leaveGroup());
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #leaveGroup(): Promise<void> {
    await this.#acks.settled();
    await this.#source.close();
  }

  /** Never rejects. */
  async #giveUpPartitions(): Promise<void> {
    this.#warn(DROPPED);
    await this.#leaveGroup().catch((error: unknown) => this.#warn(`cannot leave its group: ${messageOf(error)}`));
    await Promise.allSettled([this.#source.ended, this.#filling]);
    this.#unread = [];
    this.#left = [];
    this.#unacked.clear();
  }

  async #rejoin(): Promise<void> {
    await this.#away;
    if (this.#isClosed || this.#parts.consumers.isEnding) return;
    this.#source = await this.#parts.join();
    this.#acks = new Acks(this.#source, (text) => this.#warn(text));
    this.#away = null;
    this.#hasEnded = false;
    this.#follow(this.#source);
    // The reader may have left again meanwhile.
    this.#readers.watch();
  }

  #warn(text: string): void {
    this.#parts.warn(`consumer ${this.group} of topic ${this.topic} ${text}`);
  }

  #checkLoop(): void {
    if (this.#inLoop === null) return;
    const { delivery, beganMs } = this.#inLoop;
    const forMs = monotonicMs() - beganMs;
    if (forMs < STALL_MS || !this.#open.has(delivery)) return;
    this.#inLoop = null;
    this.#warn(`has worked on ${describeEvents(delivery, 1)} for ${Math.floor(forMs / 1000)} s, and keeps waiting`);
    this.#source.reportHoldUp(delivery, { events: 1, forMs });
  }

  #onFull(unackedMax: number): void {
    this.#warn(stallText(unackedMax));
    const [oldest] = this.#unacked;
    if (oldest !== undefined) this.#source.reportHoldUp(oldest, { events: 1, forMs: STALL_MS });
  }

  /** `retry()` hides the error, so the log gets it once. Its repeats wait for a turn, or they would block the thread. */
  async #refuse(text: string): Promise<never> {
    if (this.#refusals.has(text)) await nextTurn();
    else this.#warn(text);
    this.#refusals.add(text);
    throw new TypeError(`consumer ${this.group} of topic ${this.topic} ${text}`);
  }

  /** The new reader starts with what the last one has not acknowledged. */
  async #begin(reader: Reader): Promise<void> {
    // An operator may subscribe again just before it unsubscribes.
    await Promise.resolve();
    if (reader.closed) return;
    if (this.#reader?.closed === false) await this.#refuse(SECOND_READER);
    this.#reader = reader;
    // A second subscriber is refused before the first gets anything. And `retry()` does not block the thread while an event fails.
    await nextTurn();
    if (!reader.closed) this.#left = [...this.#unacked] as Item[]; // `#deliver` made them
  }

  #onLeft(reader: Reader): void {
    this.#readers.leave();
    if (!this.#hasEnded) this.#readers.watch();
    if (reader !== this.#reader || this.#stopping.signal.aborted) return;
    for (const delivery of this.#open) this.#leftOpen.add(delivery);
    this.#open.clear();
    this.#checkIdle();
  }

  /** Takes nothing ahead, because the next subscriber can begin at any moment, as with `retry()`. */
  async #emit(subscriber: Subscriber<Item>): Promise<void> {
    await this.#begin(subscriber);
    while (!subscriber.closed && (await this.#ready(PULL_MAX)) && !subscriber.closed) {
      const delivery = this.#left[0];
      if (delivery !== undefined && this.#mayDeliver(delivery)) {
        this.#open.add(delivery);
        subscriber.next(delivery);
        // An operator may have thrown.
        if (subscriber.closed) break;
      }
      this.#left.shift();
    }
  }

  async *#loop(leaving: AbortSignal): AsyncGenerator<Item> {
    const loop = { closed: false };
    this.#readers.enter('loop');
    try {
      await this.#begin(loop);
      while (await raceAbort(this.#ready(PULL_MAX), this.#left.length === 0 ? leaving : undefined)) {
        const delivery = this.#left.shift();
        if (delivery === undefined || !this.#mayDeliver(delivery)) continue;
        this.#open.add(delivery);
        this.#inLoop = { delivery, beganMs: monotonicMs() };
        yield delivery;
        this.#inLoop = null;
      }
    } catch (error) {
      if (!leaving.aborted) throw error;
    } finally {
      loop.closed = true;
      this.#onLeft(loop);
    }
  }

  async #take(max: number): Promise<readonly Item[] | null> {
    while (await this.#ready(max)) {
      const taken = this.#left.splice(0, max).filter((delivery) => this.#mayDeliver(delivery));
      if (taken.length > 0) return taken;
    }
    return null;
  }

  async #finish(): Promise<boolean> {
    const { stopTimeoutMs = STOP_TIMEOUT_MS } = this.#parts.options;
    const idle = new Promise<void>((resolve) => {
      this.#onIdle = resolve;
    });
    this.#stopping.abort();
    this.#checkIdle();
    const isInTime = await settlesWithin(
      idle.then(() => this.#acks.settled()),
      stopTimeoutMs,
    );
    if (isInTime || this.#open.size === 0) return true;
    const count = `${this.#open.size} ${this.#open.size === 1 ? 'delivery' : 'deliveries'}`;
    this.#warn(`has ${count} open after ${stopTimeoutMs} ms (stopTimeoutMs): the stop leaves them to the group`);
    return false;
  }

  /** Tells a stop when nothing is open: that of this runtime, or of the process that has the topic. */
  #checkIdle(): void {
    if (this.#open.size > 0) return;
    this.#source.release(this.#source.leaving());
    this.#onIdle?.();
  }

  /** A delivery that is skipped frees its room. */
  #mayDeliver(delivery: Delivery): boolean {
    if (this.#source.isOut(delivery) && !this.#source.leaving().includes(delivery.partition)) return true;
    if (this.#unacked.delete(delivery)) this.#onRoom?.();
    return false;
  }

  /** Waits until something can be delivered. @returns false once closed, and during a stop */
  async #ready(max: number): Promise<boolean> {
    const { signal } = this.#stopping;
    if (this.#away !== null) {
      this.#rejoining ??= this.#rejoin().finally(() => {
        this.#rejoining = null;
      });
      await this.#rejoining;
    }
    if (this.#acks.areStarved()) await this.#acks.catchUp();
    while (this.#left.length === 0 && !signal.aborted) {
      this.#filling ??= raceAbort(this.#fill(max), signal)
        .catch((error: unknown) => (signal.aborted ? false : Promise.reject(error)))
        .finally(() => {
          this.#filling = null;
        });
      if (!(await this.#filling)) return false;
    }
    return !signal.aborted && !this.#isClosed;
  }

  async #fill(max: number): Promise<boolean> {
    if (this.#unread.length === 0) {
      const room = await this.#room();
      const pulled = room === 0 ? null : await this.#source.pull(Math.min(max, room));
      if (pulled === null) return false;
      this.#unread = [...pulled];
    }
    const unread = this.#unread;
    let read = 0;
    try {
      for (const delivery of unread) {
        const reading = readDelivery(this.#parts.topic, delivery);
        const checked = reading instanceof Promise ? await reading : reading;
        if (!(checked instanceof EventDataError)) this.#deliver(checked);
        // The events before it come first.
        else if (this.#left.length > 0) break;
        else if (this.#source.isOut(delivery)) await this.#skip(delivery, checked);
        read += 1;
      }
    } finally {
      this.#unread = unread.slice(read);
    }
    return true;
  }

  async #skip(delivery: Delivery, error: EventDataError): Promise<void> {
    try {
      await reportInvalid(delivery, error, this.#parts.options);
    } catch (failure) {
      this.#source.reportHoldUp(delivery, holdUpBy(failure));
      throw failure;
    }
    void this.settle([delivery]);
  }

  #deliver(delivery: Delivery): void {
    let commit: Promise<void> | undefined;
    const ack = (): Promise<void> => (commit ??= this.settle([item]));
    const item: Delivery = Object.assign({ ack }, delivery);
    this.#unacked.add(item);
    // `runtime.consumer` derives `Item` from the same topic.
    this.#left.push(item as Item);
  }

  /** Waits until more may be delivered. @returns how many; 0 once closed */
  async #room(): Promise<number> {
    const { unackedMax = PULL_MAX } = this.#parts.options;
    while (this.#unacked.size >= unackedMax && !this.#hasEnded) {
      const stall = setTimeout(() => this.#onFull(unackedMax), STALL_MS).unref();
      await new Promise<void>((resolve) => {
        this.#onRoom = resolve;
      });
      clearTimeout(stall);
    }
    return this.#hasEnded ? 0 : unackedMax - this.#unacked.size;
  }
}
