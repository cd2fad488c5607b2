/**
 * Finds repeated events of a partition, by the ids in its window of deduplication.
 *
 * It is kept in this thread, through which pipelines and programs publish, so it survives the loss of an owner. After a start of the
 * process, its first use reads it back from the end of the log, as far as its time and count reach. An event counts as soon as it is sent:
 * an event that repeats it before the answer gets the same answer. Events of Kafka clients are not checked: those number their batches.
 */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import {
  DedupeWindow,
  identityOf,
  isNewlyEmitted,
  type OnForgotten,
  type WindowBounds,
} from '../../../../core/events/topics/dedupe-window.ts';
import type { TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { readEvents } from '../batches.ts';
import type { Partition } from '../partition.ts';
import { windowBoundsOf } from './window-bounds.ts';

const SCAN_BYTES = 1 << 20;

/** The outcome of events that were sent. */
export class SendOutcome {
  readonly outcome: Promise<void>;
  #isDone = false;
  #resolve: () => void = () => {};
  #reject: (error: Error) => void = () => {};

  constructor() {
    this.outcome = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    // Mostly no event repeats them, and nothing waits for the outcome.
    this.outcome.catch(() => undefined);
  }

  /** They are in the topic. */
  get isDone(): boolean {
    return this.#isDone;
  }

  settle(): void {
    this.#isDone = true;
    this.#resolve();
  }

  fail(error: Error): void {
    this.#reject(error);
  }
}

/** The events of a publish without the repeated ones. */
export interface Admission {
  readonly fresh: readonly CloudEvent[];
  /** The outcome of the new events. Settle it, or fail it with `withdraw`. */
  readonly fate: SendOutcome;
  /** Outcomes of earlier events that some of them repeat, and that are not decided yet. */
  readonly pending: readonly Promise<void>[];
}

export class DuplicateFilter {
  readonly #partition: Partition;
  readonly #clock: Clock;
  readonly #bounds: WindowBounds;
  readonly #window: DedupeWindow<SendOutcome>;
  #windowRead: Promise<void> | null = null;

  constructor(partition: Partition, settings: TopicSettings, clock: Clock, onForgotten: OnForgotten) {
    this.#partition = partition;
    this.#bounds = windowBoundsOf(settings);
    this.#clock = clock;
    this.#window = new DedupeWindow<SendOutcome>(this.#bounds, (fate) => fate.isDone);
    this.#window.onForgotten = onForgotten;
  }

  /** Resolves once the window knows the end of the log. */
  windowReady(): Promise<void> {
    this.#windowRead ??= this.#readWindow();
    return this.#windowRead;
  }

  /** Outcomes of earlier events that some of these repeat, and that are not decided yet. */
  pendingOf(events: readonly CloudEvent[]): readonly Promise<void>[] {
    const elapsedMs = this.#clock.elapsedMs();
    return events.flatMap((event) => {
      const fate = this.#window.find(identityOf(event), elapsedMs);
      return fate === null || fate.isDone ? [] : [fate.outcome];
    });
  }

  hasRoomFor(events: readonly CloudEvent[]): boolean {
    return this.#window.hasRoomFor(events, this.#clock.elapsedMs());
  }

  /** Adds the new ones to the window. */
  admit(events: readonly CloudEvent[], by: 'publish' | 'transaction'): Admission {
    const elapsedMs = this.#clock.elapsedMs();
    const pending = this.pendingOf(events);
    const fate = new SendOutcome();
    const fresh = events.filter((event) => {
      const identity = identityOf(event);
      if (this.#window.find(identity, elapsedMs) !== null)
        return by === 'transaction' && isNewlyEmitted(event, this.#partition.topic);
      this.#window.add(identity, elapsedMs, fate);
      return true;
    });
    return { fresh, fate, pending };
  }

  /** They were refused, so they may be published again. */
  withdraw({ fresh, fate }: Admission, error: Error): void {
    for (const event of fresh) this.#window.remove(identityOf(event), fate);
    fate.fail(error);
  }

  async #readWindow(): Promise<void> {
    const partition = this.#partition;
    const { windowMs, countMax, prints } = this.#bounds;
    const end = (await partition.visibleEnd()) ?? 0;
    const openedMs = this.#clock.now();
    const byTime = await partition.offsetAt(openedMs - windowMs);
    const [nowMs, elapsedMs] = [this.#clock.now(), this.#clock.elapsedMs()];
    const known = new SendOutcome();
    known.settle();
    for (let from = Math.max(byTime ?? end, partition.jumps.back(end, prints?.idsMax ?? countMax), 0); from < end;) {
      const reply = await partition.read(from, SCAN_BYTES);
      if (reply === null || reply.next <= from) return;
      const events = readEvents(reply, { ...placeOf(partition), from, onProblem: () => undefined });
      for (let read = events.next(); read.done !== true; read = events.next()) {
        const ageMs = Math.max(0, nowMs - read.value.timeMs);
        this.#window.add(identityOf(read.value.event()), elapsedMs - ageMs, known);
      }
      from = reply.next;
    }
  }
}

function placeOf({ topic, index: partition }: Partition) {
  return { topic, partition };
}
