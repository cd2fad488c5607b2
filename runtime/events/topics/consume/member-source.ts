/** Joins a consumer group of the event log in this process, as the source of an `EventConsumer`. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { EventLog } from '../event-log.ts';
import type { ConsumerOptions, DeliverySource } from './consumer.ts';

/** Gives pulled events the data that their schema decodes. */
type Decode = (deliveries: readonly Delivery[]) => readonly Delivery[] | Promise<readonly Delivery[]>;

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
  const { signal } = log.groupServices;
  let end = (): void => {};
  const ended = new Promise<void>((resolve) => {
    end = resolve;
  });
  signal.addEventListener('abort', end, { once: true });
  return {
    ended,
    partitions: () => member.partitions,
    lag: () => member.lag(),
    isOut: (delivery) => member.isOut(delivery),
    seek: (to, partition) => log.seek(topic, group, to, partition),
    async pull(max) {
      const pulled = await member.pull(max);
      return pulled === null ? null : await decode(pulled);
    },
    settle(deliveries) {
      member.hurry();
      return member.settle(deliveries);
    },
    close() {
      signal.removeEventListener('abort', end);
      end();
      return member.close();
    },
  };
}
