/** A member of a consumer group in this process as a `DeliverySource`: for the event log, for Kafka, and in a test topology. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { BrokerMember } from '../../../../core/hooks/steps.ts';
import { settlesWithin, untilAborted } from '../../../kit/race-abort.ts';
import type { EventLog } from '../event-log.ts';
import { type ConsumerOptions, STOP_TIMEOUT_MS } from './consumer-options.ts';
import type { DeliverySource, HoldUp } from './delivery-source.ts';
import type { MemberNotes } from './stuck-groups.ts';

/** Gives pulled events the data that their schema decodes. */
export type Decode = (deliveries: readonly Delivery[]) => readonly Delivery[] | Promise<readonly Delivery[]>;

interface MemberParts extends Pick<DeliverySource, 'lag' | 'isAlone' | 'seek' | 'close'> {
  readonly member: Pick<BrokerMember, 'partitions' | 'pull' | 'isOut' | 'settle' | 'hurry' | 'onAssigned'>;
  readonly decode: Decode;
  /** Makes the member await `finish` before a rebalance takes a partition. */
  readonly onLeaving: (finish: (partition: number) => Promise<void>) => void;
}

interface Hold {
  /** The partitions in which the reader may still be working. */
  readonly busy: Set<number>;
  readonly idle: AbortController;
  readonly over: AbortController;
}

export class MemberSource implements DeliverySource {
  readonly ended: Promise<void>;
  readonly lag: DeliverySource['lag'];
  readonly seek: DeliverySource['seek'];
  /** Tells the reader that the member has ended without `close`. */
  end = (): void => {};
  /** Null in a test topology, which has no status of groups. */
  notes: MemberNotes | null = null;
  /** Called when its reader turns out to be a `consume`. */
  onConsume = (): void => {};
  readonly #parts: MemberParts;
  /** By partition, the function that lets it go. An entry stays until the member has lost the partition. */
  readonly #handovers = new Map<number, () => void>();
  #leaving: readonly number[] = [];
  #listener = (): void => {};
  #isTelling = false;
  /** The reader's time for a handover. Null: it is no `consume`, and hands nothing over. */
  #handoverMs: number | null = null;
  #hold: Hold | null = null;
  #commits: Promise<unknown> = Promise.resolve();

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.lag = parts.lag;
    this.seek = parts.seek;
    this.ended = new Promise((resolve) => {
      this.end = resolve;
    });
    parts.member.onAssigned?.(() => this.#onChange());
  }

  partitions(): readonly number[] {
    return this.#parts.member.partitions;
  }

  isAlone(): boolean {
    return this.#parts.isAlone?.() ?? false;
  }

  async pull(max: number): Promise<readonly Delivery[] | null> {
    const pulled = await this.#parts.member.pull(max);
    if (pulled === null) this.end();
    if (pulled === null || (this.#hold !== null && !(await this.#outlivesHold(this.#hold)))) return null;
    return await this.#parts.decode(pulled);
  }

  isOut(delivery: Delivery): boolean {
    return this.#parts.member.isOut(delivery);
  }

  async settle(deliveries: readonly Delivery[]): Promise<boolean> {
    const { member } = this.#parts;
    const ours = deliveries.filter((delivery) => member.isOut(delivery));
    this.notes?.settled(ours);
    member.hurry();
    const commit = member.settle(ours);
    this.#commits = Promise.allSettled([this.#commits, commit]).then(() => null);
    await commit;
    return ours.length === deliveries.length;
  }

  reportHoldUp(delivery: Delivery, holdUp: HoldUp): void {
    if (this.isOut(delivery)) this.notes?.heldUp(delivery, holdUp);
  }

  /** Resolves once each `settle` so far has its outcome. */
  committed(): Promise<unknown> {
    return this.#commits;
  }

  handOverWithin(ms: number): void {
    this.#handoverMs = ms;
    this.onConsume();
    this.#parts.onLeaving((partition) => {
      let timer: NodeJS.Timeout | undefined;
      return new Promise<void>((resolve) => {
        timer = setTimeout(resolve, ms);
        this.#handovers.set(partition, resolve);
        this.#onChange();
      }).finally(() => clearTimeout(timer));
    });
  }

  leaving(): readonly number[] {
    return this.#hold !== null && this.#handoverMs !== null ? this.partitions() : this.#leaving;
  }

  release(partitions: readonly number[]): void {
    for (const partition of partitions) {
      this.#handovers.get(partition)?.();
      this.#hold?.busy.delete(partition);
    }
    if (this.#hold?.busy.size === 0) this.#hold.idle.abort();
  }

  /**
   * Until `endHold`, the reader gets no events, and a `consume` starts none of those that it has. Idempotent.
   * @returns false if the running work of a `consume` is not committed within its time for a handover
   */
  async hold(): Promise<boolean> {
    this.#hold ??= { busy: new Set(this.partitions()), idle: new AbortController(), over: new AbortController() };
    const { idle } = this.#hold;
    this.#onChange();
    const ms = this.#handoverMs;
    const committed = Promise.race([ms === null ? null : untilAborted(idle.signal), this.ended]).then(() =>
      this.committed(),
    );
    return await settlesWithin(committed, ms ?? STOP_TIMEOUT_MS);
  }

  endHold(): void {
    if (this.#hold === null) return;
    this.#hold.idle.abort();
    this.#hold.over.abort();
    this.#hold = null;
    this.#onChange();
  }

  onChange(listener: () => void): void {
    this.#listener = listener;
  }

  close(): Promise<void> {
    this.end();
    return this.#parts.close();
  }

  #outlivesHold({ over }: Hold): Promise<boolean> {
    return Promise.race([untilAborted(over.signal).then(() => true), this.ended.then(() => false)]);
  }

  #onChange(): void {
    for (const [partition, release] of this.#handovers) {
      if (this.partitions().includes(partition)) continue;
      this.#handovers.delete(partition);
      release();
    }
    this.#leaving = [...this.#handovers.keys()];
    if (this.#hold !== null) this.release([...this.#hold.busy].filter((one) => !this.partitions().includes(one)));
    if (this.#isTelling) return;
    this.#isTelling = true;
    // Later, because the group is in the middle of moving partitions.
    queueMicrotask(() => {
      this.#isTelling = false;
      this.#listener();
    });
  }
}

export async function joinAsSource(
  log: EventLog,
  topic: string,
  { group, from, prefetchBytes }: ConsumerOptions,
  decode: Decode,
): Promise<MemberSource> {
  const member = await log.join(topic, group, {
    ...(from === undefined ? {} : { from }),
    ...(prefetchBytes === undefined ? {} : { prefetchBytes }),
  });
  const source = new MemberSource({
    member,
    decode,
    lag: () => member.lag(),
    isAlone: () => member.isAlone(),
    seek: (to, partition) => log.seek(topic, group, to, partition),
    close: () => member.close(),
    onLeaving: (finish) => {
      member.beforeMove = finish;
    },
  });
  const { signal } = log.groupServices;
  signal.addEventListener('abort', source.end, { once: true });
  void source.ended.then(() => signal.removeEventListener('abort', source.end));
  return source;
}
