/**
 * A consumer of the program itself: one member of a group, as an async iterable and as an observable.
 *
 *     const consumer = await runtime.consumer('orders', { group: 'billing', from: 'start' });
 *     for await (const { event } of consumer) await bill(event);
 *
 * At least once. An event is settled when the loop asks for the next one. If you leave the loop while you handle an event, that event
 * comes first in the next loop, or at the next member if its partition moves. After a crash, events come again if their settling was not
 * committed yet. Within a partition, events come in the order of their offsets. At most `PULL_MAX` events are unsettled at once.
 */

import type { Observable } from 'rxjs';
import type { Delivery } from '../../../../core/events/contracts.ts';
import type { EventLog } from '../event-log.ts';
import type { MembershipOptions } from '../groups/consumer-group.ts';
import type { Member } from '../groups/member.ts';
import type { Place } from '../groups/place.ts';

const PULL_MAX = 256;

export interface ConsumerOptions extends Partial<MembershipOptions> {
  /** Members of one group share the partitions; every group sees every event. */
  readonly group: string;
}

/** Gives pulled events the data that their schema decodes. */
type Decode = (deliveries: readonly Delivery[]) => readonly Delivery[] | Promise<readonly Delivery[]>;

export async function openConsumer(
  log: EventLog,
  topic: string,
  options: ConsumerOptions,
  decode: Decode = (same) => same,
): Promise<EventConsumer> {
  const { group, ...membership } = options;
  const [member, { observeDeliveries }] = await Promise.all([
    log.join(topic, group, membership),
    import('./observe-deliveries.ts'),
  ]);
  return new EventConsumer({ log, member, topic, group, decode, observe: observeDeliveries });
}

interface ConsumerParts {
  readonly log: EventLog;
  readonly member: Member;
  readonly topic: string;
  readonly group: string;
  readonly decode: Decode;
  readonly observe: (deliveries: AsyncIterable<Delivery>) => Observable<Delivery>;
}

export class EventConsumer implements AsyncIterable<Delivery> {
  readonly topic: string;
  readonly group: string;
  readonly #log: EventLog;
  readonly #member: Member;
  readonly #decode: Decode;
  /** Events that a loop has pulled, and was left before it reached them. */
  #left: readonly Delivery[] = [];
  /** The same as the iterable: cold, for one subscriber. An event is settled when the subscriber takes the next one. */
  readonly deliveries$: Observable<Delivery>;

  /** Use `runtime.consumer`. */
  constructor({ log, member, topic, group, decode, observe }: ConsumerParts) {
    this.topic = topic;
    this.group = group;
    this.#log = log;
    this.#member = member;
    this.#decode = decode;
    this.deliveries$ = observe(this);
  }

  /** The present partitions of this member. */
  get partitions(): readonly number[] {
    return this.#member.partitions;
  }

  /** Events of the group that are visible and not settled. */
  get lag(): number {
    return this.#member.lag();
  }

  /** The next events, at least one and at most `max`; null once closed. Settle them yourself. */
  async pull(max: number = PULL_MAX): Promise<readonly Delivery[] | null> {
    const left = this.#left.filter((delivery) => this.#member.isOut(delivery));
    this.#left = left.slice(max);
    if (left.length > 0) return left.slice(0, max);
    const pulled = await this.#member.pull(max);
    return pulled === null ? null : await this.#decode(pulled);
  }

  /** Resolves once these are committed as consumed. */
  settle(deliveries: readonly Delivery[]): Promise<void> {
    this.#member.hurry();
    return this.#member.settle(deliveries);
  }

  /** Continues at another place, in all partitions of the topic or in one. */
  seek(to: Place, partition?: number): Promise<void> {
    return this.#log.seek(this.topic, this.group, to, partition);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Delivery> {
    for (let pulled = await this.pull(); pulled !== null; pulled = await this.pull()) {
      let handled = 0;
      let settled = 0;
      let settling = Promise.resolve();
      let turn: NodeJS.Immediate | undefined;
      const settle = (): void => {
        turn = undefined;
        settling = this.settle(pulled.slice(settled, handled));
        settling.catch(() => {}); // awaited below, or settled with later ones
        settled = handled;
      };
      try {
        for (const delivery of pulled) {
          // Not if its partition has moved to another member meanwhile, or the group continues at another place.
          if (this.#member.isOut(delivery)) yield delivery;
          handled += 1;
          // A loop that awaits nothing has handled all events before the next turn, and settles them at once.
          turn ??= setImmediate(settle);
        }
      } finally {
        clearImmediate(turn);
        this.#left = [...pulled.slice(handled), ...this.#left];
        if (settled < handled) settle();
        await settling;
      }
    }
  }

  /** Leaves the group. Unsettled events go to the other members. Idempotent. */
  close(): Promise<void> {
    return this.#member.close();
  }
}
