/** A member of a consumer group in this process as a `DeliverySource`: for the event log, for Kafka, and in a test topology. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { BrokerMember } from '../../../../core/hooks/steps.ts';
import type { EventLog } from '../event-log.ts';
import type { ConsumerOptions } from './consumer-options.ts';
import type { DeliverySource } from './delivery-source.ts';

/** Gives pulled events the data that their schema decodes. */
export type Decode = (deliveries: readonly Delivery[]) => readonly Delivery[] | Promise<readonly Delivery[]>;

interface MemberParts extends Pick<DeliverySource, 'lag' | 'seek' | 'close'> {
  readonly member: Pick<BrokerMember, 'partitions' | 'pull' | 'isOut' | 'settle' | 'hurry' | 'onAssigned'>;
  readonly decode: Decode;
  /** Makes the member await `finish` before a rebalance takes a partition. */
  readonly onLeaving: (finish: (partition: number) => Promise<void>) => void;
}

export class MemberSource implements DeliverySource {
  readonly ended: Promise<void>;
  readonly lag: DeliverySource['lag'];
  readonly seek: DeliverySource['seek'];
  /** Tells the reader that the member has ended without `close`. */
  end = (): void => {};
  readonly #parts: MemberParts;
  /** By partition, the function that lets it go. An entry stays until the member has lost the partition. */
  readonly #handovers = new Map<number, () => void>();
  #leaving: readonly number[] = [];
  #listener = (): void => {};
  #isTelling = false;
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

  async pull(max: number): Promise<readonly Delivery[] | null> {
    const pulled = await this.#parts.member.pull(max);
    if (pulled === null) this.end();
    return pulled === null ? null : await this.#parts.decode(pulled);
  }

  isOut(delivery: Delivery): boolean {
    return this.#parts.member.isOut(delivery);
  }

  async settle(deliveries: readonly Delivery[]): Promise<boolean> {
    const { member } = this.#parts;
    const ours = deliveries.filter((delivery) => member.isOut(delivery));
    member.hurry();
    const commit = member.settle(ours);
    this.#commits = Promise.allSettled([this.#commits, commit]).then(() => null);
    await commit;
    return ours.length === deliveries.length;
  }

  /** Resolves once each `settle` so far has its outcome. */
  committed(): Promise<unknown> {
    return this.#commits;
  }

  handOverWithin(ms: number): void {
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
    return this.#leaving;
  }

  release(partitions: readonly number[]): void {
    for (const partition of partitions) this.#handovers.get(partition)?.();
  }

  onChange(listener: () => void): void {
    this.#listener = listener;
  }

  close(): Promise<void> {
    this.end();
    return this.#parts.close();
  }

  #onChange(): void {
    for (const [partition, release] of this.#handovers) {
      if (this.partitions().includes(partition)) continue;
      this.#handovers.delete(partition);
      release();
    }
    this.#leaving = [...this.#handovers.keys()];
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
): Promise<DeliverySource> {
  const member = await log.join(topic, group, {
    ...(from === undefined ? {} : { from }),
    ...(prefetchBytes === undefined ? {} : { prefetchBytes }),
  });
  const source = new MemberSource({
    member,
    decode,
    lag: () => member.lag(),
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
