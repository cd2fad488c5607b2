import { once } from 'node:events';
import { Readable } from 'node:stream';
import { mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { bufferCount, firstValueFrom, merge, partition, repeat, retry, share, take, tap } from 'rxjs';
import type { Delivery } from '../../../../../../core/events/contracts.ts';
import { type Acknowledgeable, EventConsumer } from '../../../../../../runtime/events/topics/consume/consumer.ts';
import type { DeliverySource } from '../../../../../../runtime/events/topics/consume/delivery-source.ts';
import { OpenConsumers } from '../../../../../../runtime/events/topics/consume/open-consumers.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/topics/consume/consumer');

const done = async (): Promise<void> => {};
const source: DeliverySource = {
  partitions: () => [],
  lag: () => 0,
  pull: async () => null,
  isOut: () => false,
  settle: async () => true,
  seek: done,
  handOverWithin() {},
  leaving: () => [],
  release() {},
  onChange() {},
  reportHoldUp() {},
  close: done,
  ended: done(),
};

/** A consumer whose source hands out the batches that you `send`. */
function fed() {
  const batches: Delivery[][] = [];
  const settled: number[] = [];
  let wake = (): void => {};
  let isClosed = false;
  const feed: DeliverySource = {
    ...source,
    ended: new Promise(() => {}),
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
      return !isClosed;
    },
    async close() {
      isClosed = true;
      wake();
    },
  };
  const [consumers, warnings] = [new OpenConsumers(), [] as string[]];
  const options = { group: 'g', ack: 'manual', unackedMax: 4, stopTimeoutMs: 100_000 } as const;
  const consumer = new EventConsumer<Delivery & Acknowledgeable>({
    source: feed,
    join: async () => feed,
    topic: 't',
    options,
    consumers,
    warn: (text) => warnings.push(text),
  });
  function send(...offsets: number[]): void {
    batches.push(offsets.map((offset) => ({ offset }) as Delivery));
    wake();
  }
  return { consumer, consumers, settled, send, warnings };
}

for (const later of [[], [3]])
  t(`retry() continues at the event that failed, with ${later.length} batches behind it`, async () => {
    const { consumer, settled, send } = fed();
    const seen: number[] = [];
    send(0, 1, 2);
    for (const offset of later) send(offset);
    const failOnce = tap<Delivery & Acknowledgeable>(({ offset, ack }) => {
      if (seen.push(offset) === 2) throw new Error('busy');
      void ack();
    });
    consumer.deliveries$.pipe(failOnce, retry()).subscribe();
    await eventually(() => settled.length >= 3 + later.length);
    assert.equal(seen, [0, 1, 1, 2, ...later]);
    assert.equal(settled, [0, 1, 2, ...later]);
  });

t(`retry() lets the thread do other work`, async () => {
  const { consumer, send } = fed();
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
    const closeAtTwo = ({ offset, ack }: Delivery & Acknowledgeable) => (offset === 2 ? consumer.close() : ack());
    send(0, 1, 2, 3);
    if (isLoop) for await (const delivery of consumer) await closeAtTwo(delivery);
    else await consumer.deliveries$.forEach(closeAtTwo);
    assert.equal(settled, [0, 1]);
  }
});

t(`a second subscriber gets an error that names share, and a repeated one does not`, async () => {
  const { consumer, send, settled, warnings } = fed();
  send(0, 1, 2);
  await consumer.deliveries$.pipe(take(1), repeat(2)).forEach(done);
  await firstValueFrom(merge(...partition(consumer.deliveries$.pipe(share()), Boolean)));
  assert.equal(warnings, []);
  const both$ = merge(...partition(consumer.deliveries$, Boolean));
  await assert.rejects(both$.forEach(done), /consumer g of topic t refuses a second subscriber.*share\(\)/);
  assert.equal(settled, []);
});

t(`the first subscriber gets every event while a second one is refused`, async () => {
  const { consumer, send } = fed();
  const seen: number[] = [];
  consumer.deliveries$.subscribe(({ offset }) => seen.push(offset));
  send(0, 1);
  await assert.rejects(consumer.deliveries$.pipe(retry(3)).forEach(done), /second subscriber/);
  send(2);
  await eventually(() => seen.length >= 3);
  assert.equal(seen, [0, 1, 2]);
});

t('a consumer that waits at unackedMax logs the usual causes', async () => {
  const { consumer, send, warnings } = fed();
  send(0, 1, 2, 3);
  mock.timers.enable({ apis: ['setTimeout'] });
  try {
    consumer.deliveries$.pipe(bufferCount(5)).subscribe();
    await nextTurn();
    await nextTurn();
    mock.timers.tick(10_000);
  } finally {
    mock.timers.reset();
  }
  assert.match(warnings.join(), /4 deliveries are open \(unackedMax\).*filter out.*bufferCount/);
});

t("a stop waits for a loop's body, and starts no further event", async () => {
  const { consumer, consumers, settled, send } = fed();
  send(0, 1, 2);
  let stopped: Promise<number[]> | undefined;
  for await (const { ack } of consumer) {
    stopped = consumers.finish('all').then(() => [...settled]);
    await nextTurn();
    void ack();
  }
  assert.equal(await stopped, [0]);
});

t('a stream that waits for an event ends at once, and the next reader gets what it has not acknowledged', async () => {
  const { consumer, send } = fed();
  const stream = Readable.from(consumer).resume();
  send(7);
  await once(stream, 'data');
  await nextTurn();
  await once(stream.destroy(), 'close');
  assert.is((await firstValueFrom(consumer.deliveries$)).offset, 7);
});

t('a stop does not wait for the deliveries of a subscriber that has left', async () => {
  const { consumer, consumers, send } = fed();
  send(0, 1, 2);
  await firstValueFrom(consumer.deliveries$);
  assert.is(await consumers.finish('all'), true);
});

t('without a subscriber, it leaves only after its acks or their time, and only for a reader of its group', async () => {
  const cases = [
    { other: 'g', after: 'ack', leavesAtSecond: 1 },
    { other: 'g', after: 'nothing', leavesAtSecond: 100 },
    { other: 'another group', after: 'ack', leavesAtSecond: null },
    { other: 'g', after: 'loop', leavesAtSecond: null },
    { other: 'g', after: 'pull', leavesAtSecond: null },
  ];
  for (const { other, after, leavesAtSecond } of cases) {
    const { consumer, consumers, send, warnings } = fed();
    consumers.all.add({ isWork: true, reads: (_, group) => group === other, finish: async () => true });
    send(0, 1);
    mock.timers.enable({ apis: ['setInterval'] });
    try {
      const first = await firstValueFrom(consumer.deliveries$);
      if (after === 'ack') await consumer.settle([first]);
      if (after === 'loop') await consumer[Symbol.asyncIterator]().next();
      if (after === 'pull') await consumer.pull();
      let seconds = 0;
      for (; seconds < 200 && warnings.length === 0; seconds += 1) mock.timers.tick(1000);
      assert.is(warnings.length === 0 ? null : seconds, leavesAtSecond, `${other}, ${after}`);
    } finally {
      mock.timers.reset();
    }
  }
});

t.run();
