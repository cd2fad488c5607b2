/**
 * A member of a consumer group in another process. It is a member while its stream is open. After a break it joins again, and the
 * group delivers again whatever was not committed. Its other half is requests/relayed-member.ts.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { Delivery } from '../../../../core/events/contracts.ts';
import { withRecordJson } from '../../../../core/events/envelope/record-json.ts';
import type { TopicPlace } from '../../../../core/hooks/topic-access.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { ConsumerOptions, DeliverySource, HoldUp } from '../../../events/topics.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { type HttpLink, RuntimeConnectionError } from '../link/http-link.ts';
import { type DeliveriesPiece, type MemberStatus, type Outcome, valueIn } from '../link/messages.ts';

const RETRY_MS = 100;
const HEARTBEATS_PER_SESSION = 3;
const LEAVE_WITHIN_MS = 2000;
/** More than a member is ever assigned partitions. */
const ASSIGNMENTS = 2 ** 32;
const NONE: readonly number[] = [];

/** One period of membership in the group. */
class Membership {
  readonly id: string;
  readonly queue: Delivery[] = [];
  /** The numbers of the deliveries that are not settled, by partition and offset. */
  readonly out = new Map<string, number>();
  received = 0;
  readonly ending = new AbortController();
  /** Numbers for the next acknowledgment, and those of them that it has not committed. */
  next: { readonly numbers: number[]; readonly lost: Promise<ReadonlySet<number>> } | null = null;
  leaving = NONE;
  /** Those of `leaving` that the reader has released. */
  released: readonly number[] = [];
  /** Until the process has confirmed that it hands partitions over, it may give them to another member at any time. */
  awaitsHandovers = true;
  /** The latest report, until it is sent. */
  holdUp: (HoldUp & { readonly delivery: number }) | null = null;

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
  #listener = (): void => {};
  #handoverMs: number | null = null;
  /** The longest time between two heartbeats, in any membership. It shows how long this process may block and still wake up. */
  #longestGapMs = 0;
  #isClosed = false;

  constructor(link: HttpLink, topic: string, options: ConsumerOptions, isEarly?: () => Promise<boolean>) {
    const { group, from, prefetchBytes, unackedMax } = options;
    this.#link = link;
    this.#names = { topic, group };
    const { promise: joining, resolve: onJoined } = Promise.withResolvers<void>();
    const following = link.follow<DeliveriesPiece>('runtime.consume', {
      subject: `consumer ${group} of topic ${topic}`,
      params: () => ({ topic, group, from, prefetchBytes, unackedMax }),
      signal: this.#stream.signal,
      isEarly,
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
      const membership = this.#membership;
      const isEarly = membership === null || (membership.awaitsHandovers && this.#handoverMs !== null);
      const pulled = isEarly ? [] : membership.queue.splice(0, max);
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
  async settle(deliveries: readonly Delivery[]): Promise<boolean> {
    const membership = this.#membership;
    if (membership === null) return deliveries.length === 0;
    membership.next ??= { numbers: [], lost: this.#acks.run(() => this.#acknowledge(membership)) };
    const numbers: number[] = [];
    for (const place of deliveries.map(placeOf)) {
      const number = membership.out.get(place);
      if (number === undefined) continue;
      membership.out.delete(place);
      membership.next.numbers.push(number);
      numbers.push(number);
    }
    const lost = await membership.next.lost;
    return numbers.length === deliveries.length && !numbers.some((number) => lost.has(number));
  }

  reportHoldUp(delivery: Delivery, holdUp: HoldUp): void {
    const membership = this.#membership;
    const number = membership?.out.get(placeOf(delivery));
    if (membership === null || number === undefined) return;
    membership.holdUp = { ...holdUp, delivery: number };
    // In the queue of acknowledgments, for which `close` waits.
    this.#acks.run(() => this.#sendHoldUp(membership)).catch(() => {}); // this process's log has it
  }

  handOverWithin(ms: number): void {
    this.#handoverMs = ms;
    this.#askForHandovers();
  }

  leaving(): readonly number[] {
    return this.#membership?.leaving ?? NONE;
  }

  release(partitions: readonly number[]): void {
    const membership = this.#membership;
    const fresh = partitions.filter((partition) => !membership?.released.includes(partition));
    if (membership === null || fresh.length === 0) return;
    membership.released = [...membership.released, ...fresh];
    this.#tell(membership, 'runtime.release', { partitions: fresh });
  }

  onChange(listener: () => void): void {
    this.#listener = listener;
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

  #take(piece: DeliveriesPiece): void {
    const { member, deliveries, records, leaving, lost, handsOver, sessionTimeoutMs, ...status } = piece;
    if (member === this.#left) return;
    const isNew = this.#membership?.id !== member;
    if (this.#membership === null || isNew) {
      this.#membership = new Membership(member);
      this.#joins += 1;
      this.#startHeartbeats(this.#membership, sessionTimeoutMs);
    }
    const membership = this.#membership;
    const hasChanged = lost.length + leaving.length + this.leaving().length > 0;
    this.#status = status;
    membership.leaving = leaving;
    membership.released = membership.released.filter((partition) => leaving.includes(partition));
    if (handsOver) membership.awaitsHandovers = false;
    if (isNew) this.#askForHandovers();
    const gone = new Set(lost);
    if (gone.size > 0) for (const [place, number] of membership.out) if (gone.has(number)) membership.out.delete(place);
    for (const [at, sent] of deliveries.entries()) {
      const event = withRecordJson(sent.event, records?.[at]);
      const delivery = { ...sent, event, assignment: this.#joins * ASSIGNMENTS + (sent.assignment ?? 0) };
      membership.out.set(placeOf(delivery), membership.received++);
      membership.queue.push(delivery);
    }
    this.#wake?.();
    if (hasChanged) this.#listener();
  }

  #startHeartbeats(membership: Membership, sessionTimeoutMs: number): void {
    let lastMs = monotonicMs();
    const measure = (): number => {
      this.#longestGapMs = Math.max(this.#longestGapMs, Math.round(monotonicMs() - lastMs));
      lastMs = monotonicMs();
      return this.#longestGapMs;
    };
    // The first one precedes the request for handovers, so a `consume` starts no work before the process watches it.
    this.#tell(membership, 'runtime.heartbeat', { longestGapMs: measure() });
    const { signal } = membership.ending;
    const body = () => JSON.stringify({ member: membership.id, longestGapMs: measure() });
    // The others must not wait behind a slow commit, or behind publishes that fill the small pool of connections.
    const beat = () => this.#link.call('runtime.heartbeat', body(), { signal, isLong: true }).catch(() => {}); // another follows
    const timer = setInterval(beat, sessionTimeoutMs / HEARTBEATS_PER_SESSION).unref();
    signal.addEventListener('abort', () => {
      clearInterval(timer);
      measure();
    });
  }

  async #sendHoldUp(membership: Membership): Promise<void> {
    const { holdUp } = membership;
    membership.holdUp = null;
    if (holdUp !== null) await this.#send(membership, 'runtime.holdUp', holdUp);
  }

  #askForHandovers(): void {
    const membership = this.#membership;
    if (membership !== null && this.#handoverMs !== null)
      this.#tell(membership, 'runtime.handOver', { withinMs: this.#handoverMs });
  }

  /** Sends it after the acknowledgments so far. */
  #tell(membership: Membership, route: string, params: object): void {
    // If it fails, a handover takes its full time or none, and the acknowledgments that this costs are logged.
    this.#acks
      .run(() => this.#send(membership, route, params))
      .catch(() => {
        membership.awaitsHandovers = false;
        this.#wake?.();
      });
  }

  async #acknowledge(membership: Membership): Promise<ReadonlySet<number>> {
    const numbers = membership.next?.numbers ?? [];
    membership.next = null;
    const outcome = numbers.length === 0 ? null : await this.#send(membership, 'runtime.ack', { numbers });
    return new Set(outcome === null ? numbers : valueIn(outcome));
  }

  /** @returns null if the membership has ended first */
  async #send(membership: Membership, route: string, params: object): Promise<Outcome<number[] | undefined> | null> {
    const body = JSON.stringify({ member: membership.id, ...params });
    // Try until it arrives. A repeated request does no harm, but after a lost acknowledgment, its deliveries would count against
    // `unackedMax` forever.
    while (membership === this.#membership) {
      try {
        return await this.#link.call(route, body, { signal: membership.ending.signal });
      } catch (error) {
        if (membership !== this.#membership) break;
        if (!(error instanceof RuntimeConnectionError) || error.code === 'REFUSED') throw error;
        await pause(RETRY_MS);
      }
    }
    return null;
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
    this.#listener();
  }
}

function placeOf({ assignment, partition, offset }: Delivery): string {
  return `${assignment}/${partition}/${offset}`;
}
