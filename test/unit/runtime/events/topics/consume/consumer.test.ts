import { setImmediate as nextTurn } from 'node:timers/promises';
import { firstValueFrom, retry, tap } from 'rxjs';
import type { Delivery } from '../../../../../../core/events/contracts.ts';
import { type DeliverySource, EventConsumer } from '../../../../../../runtime/events/topics/consume/consumer.ts';
import { collect } from '../../../../../support/collect.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/consume/consumer');

const done = async (): Promise<void> => {};
const source: DeliverySource = {
  partitions: () => [],
  lag: () => 0,
  pull: async () => null,
  isOut: () => false,
  settle: done,
  seek: done,
  close: done,
  ended: done(),
};

t('a subscriber that has not chosen an ack is warned once, and a loop never', async () => {
  for (const ack of [undefined, 'auto', 'manual'] as const) {
    const warnings: string[] = [];
    const options = { group: 'g', ...(ack && { ack }) };
    const consumer = new EventConsumer({ source, topic: 't', options, warn: (text) => warnings.push(text) });
    await collect(consumer);
    assert.is(warnings.length, 0);
    await consumer.deliveries$.forEach(done);
    await consumer.deliveries$.forEach(done);
    assert.is(warnings.length, ack === undefined ? 1 : 0);
  }
});

/** A consumer whose source hands out the batches that you `send`. */
function fed(ack: 'auto' | 'manual' = 'auto') {
  const batches: Delivery[][] = [];
  const settled: number[] = [];
  let wake = (): void => {};
  let isClosed = false;
  const feed: DeliverySource = {
    ...source,
    isOut: () => !isClosed,
    async pull() {
      if (batches.length === 0 && !isClosed)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      return batches.shift() ?? null;
    },
    async settle(deliveries) {
      if (!isClosed) settled.push(...deliveries.map(({ offset }) => offset));
    },
    async close() {
      isClosed = true;
      wake();
    },
  };
  const consumer = new EventConsumer({ source: feed, topic: 't', options: { group: 'g', ack }, warn() {} });
  function send(...offsets: number[]): void {
    batches.push(offsets.map((offset) => ({ offset }) as Delivery));
    wake();
  }
  return { consumer, settled, send };
}

for (const later of [[], [3]])
  t(`retry() continues at the event that failed, with ${later.length} batches behind it`, async () => {
    const { consumer, settled, send } = fed();
    const seen: number[] = [];
    send(0, 1, 2);
    for (const offset of later) send(offset);
    const failOnce = tap<Delivery>(({ offset }) => {
      if (seen.push(offset) === 2) throw new Error('busy');
    });
    consumer.deliveries$.pipe(failOnce, retry()).subscribe();
    await eventually(() => settled.length >= 3 + later.length);
    assert.equal(seen, [0, 1, 1, 2, ...later]);
    assert.equal(settled, [0, 1, 2, ...later]);
  });

for (const ack of ['auto', 'manual'] as const)
  t(`with ack ${ack}, retry() lets the thread do other work`, async () => {
    const { consumer, send } = fed(ack);
    let isUp = false;
    setImmediate(() => {
      isUp = true;
    });
    send(7);
    const save = tap<Delivery>(() => assert.ok(isUp));
    assert.is((await firstValueFrom(consumer.deliveries$.pipe(save, retry(100)))).offset, 7);
  });

t('a subscriber that left while idle takes nothing from the next one', async () => {
  const { consumer, send } = fed();
  const seen: number[] = [];
  consumer.deliveries$.subscribe().unsubscribe();
  consumer.deliveries$.subscribe(({ offset }) => seen.push(offset));
  await nextTurn();
  send(0, 1);
  await eventually(() => seen.length >= 2);
  assert.equal(seen, [0, 1]);
});

t('close() inside a loop or a subscriber commits the events before the current one', async () => {
  for (const isLoop of [true, false]) {
    const { consumer, settled, send } = fed();
    const closeAtTwo = ({ offset }: Delivery) => offset === 2 && consumer.close();
    send(0, 1, 2, 3);
    if (isLoop) for await (const delivery of consumer) await closeAtTwo(delivery);
    else await consumer.deliveries$.forEach(closeAtTwo);
    assert.equal(settled, [0, 1]);
  }
});

t.run();
