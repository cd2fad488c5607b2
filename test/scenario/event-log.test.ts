/** Topics of the durable event log in a whole runtime: what is published stays, who reads gets it, what the znodes say. */
import type { Delivery } from '../../core/events/contracts.ts';
import { TOPIC_DEFAULTS } from '../../core/events/topics/topic-settings.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { type EventRuntimeOptions, numbered, numberOf, startEventRuntime } from '../support/event-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/event log');
let running: Runtime | null = null;

t.after.each(async () => {
  await running?.close();
  running = null;
});

async function begin(options: EventRuntimeOptions): Promise<Runtime> {
  running = (await startEventRuntime(options)).runtime;
  return running;
}

/** Reads until so many events have come, settles them, leaves. */
async function consume(runtime: Runtime, topic: string, group: string, count: number): Promise<readonly Delivery[]> {
  const consumer = await runtime.consumer(topic, { group, ack: 'manual' });
  const deliveries: Delivery[] = [];
  while (deliveries.length < count) {
    const pulled = await consumer.pull(count - deliveries.length);
    assert.ok(pulled !== null);
    deliveries.push(...pulled);
    await consumer.settle(pulled);
  }
  await consumer.close();
  return deliveries;
}

function assertOrderedByKey(deliveries: readonly Delivery[]): void {
  const last = new Map<string, number>();
  for (const delivery of deliveries) {
    const key = delivery.key ?? '';
    assert.ok(numberOf(delivery) > (last.get(key) ?? -1), `${key}: ${numberOf(delivery)} after ${last.get(key)}`);
    last.set(key, numberOf(delivery));
  }
}

t(
  'what was published outlives the process, in the order of each key, and a group goes on where it settled',
  async () => {
    const directory = makeTemporaryDirectory('event-log');
    try {
      const options = { dataDir: directory.path, topics: { orders: { partitions: 5 } } };
      const first = await begin(options);
      for (let from = 0; from < 300; from += 50) await first.publish('orders', numbered(from, 50, 7));
      const read = await consume(first, 'orders', 'billing', 120);
      await first.close();

      const second = await begin(options);
      const rest = await consume(second, 'orders', 'billing', 180);
      assertOrderedByKey([...read, ...rest]);
      assert.equal(
        [...read, ...rest].map(numberOf).sort((a, b) => a - b),
        Array.from({ length: 300 }, (_, number) => number),
      );
      assert.is((await (await second.eventLog()).groups('orders'))[0]?.lag, 0);
    } finally {
      await running?.close();
      running = null;
      directory.remove();
    }
  },
);

t('owners, offsets and members are znodes that any client can read', async () => {
  const runtime = await begin({ topics: { orders: { partitions: 2 } } });
  await runtime.publish('orders', numbered(0, 10, 1));
  const read = await consume(runtime, 'orders', 'billing', 10);
  const partition = read[0]?.partition ?? -1;
  // A replica that stands still on a busy machine is replaced: what a read has lost then is asked again.
  const client = runtime.client({ retry: { type: 'untilElapsed', elapsedMsMax: 30_000 } });
  await client.sync('/');
  const json = async (path: string) => JSON.parse((await client.getData(path)).data?.toString() ?? 'null');
  const { epoch, owner } = await json(`/threadkeeper/topics/orders/partitions/${partition}`);
  assert.is(epoch, 1);
  assert.ok([1, 2, 3].includes(owner));
  assert.is((await json(`/threadkeeper/groups/billing/orders/${partition}`)).offset, 10);
  assert.is((await json('/threadkeeper/topics/orders')).partitions, 2);
  assert.equal((await json('/threadkeeper/groups/billing/orders')).members, {});
});

t('a topic of the event log needs no pipeline', async () => {
  const runtime = await begin({ topics: {} });
  const log = await runtime.eventLog();
  await log.openTopic('loose', { ...TOPIC_DEFAULTS, partitions: 2 });
  await runtime.publish('loose', numbered(0, 9, 3));
  assert.is((await consume(runtime, 'loose', 'g', 9)).length, 9);
  await assert.rejects(runtime.publish('nowhere', numbered(0, 1, 1)), /there is no topic nowhere/);
});

t('every group sees every event; the members of one share them', async () => {
  const runtime = await begin({ topics: { orders: { partitions: 4 } } });
  await runtime.publish('orders', numbered(0, 200, 40));
  const [a, b] = await Promise.all([
    runtime.consumer('orders', { group: 'shared', ack: 'manual' }),
    runtime.consumer('orders', { group: 'shared', ack: 'manual' }),
  ]);
  const shares = [new Set<number>(), new Set<number>()];
  const seen = new Set<number>();
  await Promise.all(
    [a, b].map(async (consumer, index) => {
      for await (const delivery of consumer) {
        shares[index]?.add(delivery.partition);
        seen.add(numberOf(delivery));
        void delivery.ack();
        if (seen.size === 200) await Promise.all([a.close(), b.close()]);
      }
    }),
  );
  assert.is(seen.size, 200);
  assert.equal(
    [a, b].map(({ partitions }) => partitions.length),
    [0, 0],
  );
  const everything = await consume(runtime, 'orders', 'other', 200);
  assert.is(new Set(everything.map(numberOf)).size, 200);
});

t('the event at which a consumer loop was left comes first in the next loop', async () => {
  const runtime = await begin({ topics: { orders: {} } });
  await runtime.publish('orders', numbered(0, 10, 3));
  const consumer = await runtime.consumer('orders', { group: 'g', ack: 'manual' });
  const seen: number[] = [];
  for (const last of [3, 9]) {
    for await (const delivery of consumer) {
      seen.push(numberOf(delivery));
      if (numberOf(delivery) === last) break;
      await delivery.ack();
    }
  }
  assert.equal(seen, [0, 1, 2, 3, 3, 4, 5, 6, 7, 8, 9]);
  assert.is(consumer.lag, 1);
});

t('an event of a loop is settled by its ack, and not when the next one is asked for', async () => {
  const runtime = await begin({ topics: { orders: {} } });
  await runtime.publish('orders', numbered(0, 10, 3));
  const consumer = await runtime.consumer('orders', { group: 'g', ack: 'manual' });
  for await (const delivery of consumer) {
    if (numberOf(delivery) < 2) await delivery.ack();
    if (numberOf(delivery) === 5) break;
  }
  assert.is(consumer.lag, 8);
});

t('a group seeks to the end, to an offset and to a time, and a topic that is not there is an error', async () => {
  const runtime = await begin({ topics: { orders: {} } });
  await runtime.publish('orders', numbered(0, 20, 3));
  await using consumer = await runtime.consumer('orders', { group: 'g', from: 'end', ack: 'manual' });
  await consumer.seek({ offset: 15 });
  assert.equal((await consumer.pull(100))?.map(numberOf), [15, 16, 17, 18, 19]);
  await consumer.seek({ timeMs: 0 });
  assert.is((await consumer.pull(100))?.length, 20);
  await consumer.seek('end');
  assert.is(consumer.lag, 0);
  await runtime.publish('orders', numbered(20, 1, 3));
  assert.equal((await consumer.pull(100))?.map(numberOf), [20]);
  await assert.rejects(runtime.consumer('orderz', { group: 'g', ack: 'manual' }), /there is no topic orderz/);
});

t.run();
