/** What a member of a group hands out is bounded in unpacked bytes. */

import type { Delivery } from '../../../../../../core/events/contracts.ts';
import { TOPIC_DEFAULTS } from '../../../../../../core/events/topics/topic-settings.ts';
import type { Subscription } from '../../../../../../core/hooks/steps.ts';
import { memoryFileSystem } from '../../../../../../runtime/events/storage/segments/memory-file-system.ts';
import { EventLogWorld } from '../../../../../support/event-log-world.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/event-log/bytes of a member');
const signal = new AbortController().signal;
let world: EventLogWorld | null = null;

t.after.each(() => world?.log.close());

/** A subscription to a compressed backlog. */
async function backlog(count: number, bytes: number, partitions = 1): Promise<Subscription> {
  world = new EventLogWorld({ files: memoryFileSystem(), directory: '/events' });
  const settings = { ...TOPIC_DEFAULTS, partitions, compression: 'gzip' } as const;
  const topic = await world.log.topic('t', settings, { from: 'start', prefetchBytes: 1 << 20 });
  const events = Array.from({ length: count }, (_, index) => {
    return { specversion: '1.0', source: '/t', type: 't', id: `${index}`, partitionkey: `${index}` } as const;
  });
  for (const event of events) await topic.publish([{ ...event, data: 'x'.repeat(bytes) }], signal);
  return topic.subscribe('g');
}

async function pulled(subscription: Subscription): Promise<readonly Delivery[]> {
  return (await subscription.pull(100_000)) ?? [];
}

t('a pull ends after 16 MiB, and a caller that settles nothing still gets everything', async () => {
  const subscription = await backlog(20, 1 << 20);
  assert.equal([(await pulled(subscription)).length, (await pulled(subscription)).length], [16, 4]);
});

const settlers = {
  settle: (subscription: Subscription, done: readonly Delivery[]) => subscription.settle(done),
  transaction: async (subscription: Subscription, done: readonly Delivery[]) => {
    const part = await subscription.progress?.(done);
    await world?.znodes.commit(part?.ops ?? []);
    part?.committed();
  },
};

for (const [way, settle] of Object.entries(settlers)) {
  t(`with a limit, a pull waits until room is made by ${way}, and gets no more than fits`, async () => {
    const subscription = await backlog(10, 10_000);
    subscription.limitUnsettled?.(30_000);
    const first = await pulled(subscription);
    assert.is(first.length, 3);
    const waiting = pulled(subscription);
    await settle(subscription, first.slice(1));
    assert.equal(
      (await waiting).map(({ offset }) => offset),
      [3, 4],
    );
  });
}

t('events that are larger than the limit come one by one, and all arrive', async () => {
  const subscription = await backlog(12, 10_000, 3);
  subscription.limitUnsettled?.(1000);
  const ids = new Set<string>();
  while (ids.size < 12) {
    const deliveries = await pulled(subscription);
    assert.is(deliveries.length, 1);
    for (const { event } of deliveries) ids.add(event.id);
    await subscription.settle(deliveries);
  }
});

t.run();
