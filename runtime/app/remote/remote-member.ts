/**
 * A member of a consumer group in another process. It is a member while its stream is open. After a break it joins again, and the
 * group delivers again whatever was not committed.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Delivery } from '../../../core/events/contracts.ts';
import { withRecordJson } from '../../../core/events/envelope/record-json.ts';
import type { TopicPlace } from '../../../core/hooks/topic-access.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import type { ConsumerOptions, DeliverySource } from '../../events/topics/consume/consumer.ts';
import { type HttpLink, RuntimeConnectionError } from './http-link.ts';
import { type DeliveriesPiece, type MemberStatus, type Outcome, valueIn } from './messages.ts';

/** How many deliveries a consumer with `ack: 'auto'` is sent ahead of its commits. */
const AHEAD_MAX = 4096;
const RETRY_MS = 100;
const LEAVE_WITHIN_MS = 2000;
/** More than a member is ever assigned partitions. */
const ASSIGNMENTS = 2 ** 32;

/** One period of membership in the group. */
class Membership {
  readonly id: string;
  readonly queue: Delivery[] = [];
  /** The numbers of the deliveries that are not settled, by partition and offset. */
  readonly out = new Map<string, number>();
  received = 0;
  readonly ending = new AbortController();
  /** Numbers for the next acknowledgment, and its outcome. */
  next: { readonly numbers: number[]; readonly sent: Promise<void> } | null = null;

  constructor(id: string) {
    this.id = id;
  }
}

export class RemoteMember implements DeliverySource {
  readonly ended: Promise<unknown>;
  /** Resolves once it has joined for the first time. */
  readonly joined: Promise<void>;
  readonly #link: HttpLink;
  readonly #names: { readonly topic: string; readonly group: string };
  readonly #stream = new AbortController();
  #membership: Membership | null = null;
  /** The membership that a seek has ended. Its stream may still bring pieces. */
  #left: string | null = null;
  #status: MemberStatus = { partitions: [], lag: 0 };
  /** Keeps assignments apart: their numbers start over with each membership. */
  #joins = 0;
  readonly #acks = new SerialQueue();
  #wake: (() => void) | null = null;
  #isClosed = false;

  constructor(link: HttpLink, topic: string, options: ConsumerOptions) {
    const { group, from, prefetchBytes, ack, unackedMax = ack === 'manual' ? undefined : AHEAD_MAX } = options;
    this.#link = link;
    this.#names = { topic, group };
    let onJoined = (): void => {};
    const joining = new Promise<void>((resolve) => {
      onJoined = resolve;
    });
    const following = link.follow<DeliveriesPiece>('runtime.consume', {
      subject: `consumer ${group} of topic ${topic}`,
      params: () => ({ topic, group, from, prefetchBytes, unackedMax }),
      signal: this.#stream.signal,
      onPiece: (piece) => {
        this.#take(piece);
        onJoined();
      },
      onBreak: () => this.#drop(),
    });
    this.joined = Promise.race([joining, following]);
    this.ended = Promise.allSettled([following]).then(() => {
      this.#isClosed = true;
      this.#drop();
      this.#wake?.();
    });
  }

  partitions(): readonly number[] {
    return this.#membership === null ? [] : this.#status.partitions;
  }

  lag(): number {
    return this.#status.lag;
  }

  async pull(max: number): Promise<readonly Delivery[] | null> {
    while (!this.#isClosed) {
      const pulled = this.#membership?.queue.splice(0, max) ?? [];
      if (pulled.length > 0) return pulled;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    return null;
  }

  isOut(delivery: Delivery): boolean {
    return this.#membership?.out.has(placeOf(delivery)) === true;
  }

  /** Like a member whose partition has moved, one that lost its connection commits nothing and does not fail. */
  settle(deliveries: readonly Delivery[]): Promise<void> {
    const membership = this.#membership;
    if (membership === null) return Promise.resolve();
    if (membership.next === null) {
      const sent = this.#acks.run(() => this.#acknowledge(membership));
      membership.next = { numbers: [], sent };
    }
    for (const place of deliveries.map(placeOf)) {
      const number = membership.out.get(place);
      if (number !== undefined) membership.next.numbers.push(number);
      membership.out.delete(place);
    }
    return membership.next.sent;
  }

  async seek(to: TopicPlace, partition?: number): Promise<void> {
    const body = JSON.stringify({ ...this.#names, member: this.#membership?.id, to, partition });
    valueIn(await this.#link.call<Outcome>('runtime.seek', body));
    await this.#rejoin();
  }

  async close(): Promise<void> {
    await this.#acks.settled();
    const membership = this.#membership;
    this.#stream.abort();
    await this.ended;
    // So that the others have its partitions when this resolves.
    await this.#leave(membership);
  }

  #take({ member, deliveries, records, ...status }: DeliveriesPiece): void {
    if (this.#membership?.id !== member) {
      if (member === this.#left) return;
      this.#membership = new Membership(member);
      this.#joins += 1;
    }
    const membership = this.#membership;
    this.#status = status;
    for (const [at, sent] of deliveries.entries()) {
      const event = withRecordJson(sent.event, records?.[at]);
      const delivery = { ...sent, event, assignment: this.#joins * ASSIGNMENTS + (sent.assignment ?? 0) };
      membership.out.set(placeOf(delivery), membership.received++);
      membership.queue.push(delivery);
    }
    this.#wake?.();
  }

  async #acknowledge(membership: Membership): Promise<void> {
    const numbers = membership.next?.numbers ?? [];
    membership.next = null;
    const body = JSON.stringify({ member: membership.id, numbers });
    // Sending it twice does no harm, and one that is lost would keep its room forever.
    while (membership === this.#membership && numbers.length > 0) {
      try {
        return void valueIn(await this.#link.call<Outcome>('runtime.ack', body, { signal: membership.ending.signal }));
      } catch (error) {
        if (membership !== this.#membership) return;
        if (!(error instanceof RuntimeConnectionError) || error.code === 'REFUSED') throw error;
        await pause(RETRY_MS);
      }
    }
  }

  /** Forgets what was sent ahead of a seek. */
  async #rejoin(): Promise<void> {
    const membership = this.#membership;
    this.#left = membership?.id ?? null;
    this.#drop();
    await this.#leave(membership);
  }

  async #leave(membership: Membership | null): Promise<void> {
    if (membership === null) return;
    const signal = AbortSignal.timeout(LEAVE_WITHIN_MS);
    // The end of the stream has the same effect, only later.
    await this.#link.call('runtime.leave', JSON.stringify({ member: membership.id }), { signal }).catch(() => {});
  }

  #drop(): void {
    this.#membership?.ending.abort();
    this.#membership = null;
  }
}

function placeOf({ assignment, partition, offset }: Delivery): string {
  return `${assignment}/${partition}/${offset}`;
}
