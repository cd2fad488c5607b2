import { setImmediate as nextTurn } from 'node:timers/promises';
import { concatMap, firstValueFrom, lastValueFrom, retry, take, toArray } from 'rxjs';
import { defineTopic, EventDataError, type Runtime, start } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { ASYNC_PAYMENT, PAYMENT } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';

const observables = suite('scenario/observables');
let runtime: Runtime;

async function run(use: string, options: object = {}): Promise<void> {
  const pipelines = [{ name: 'orders', topic: 'orders', propagator: { use, options } }];
  runtime = await start({ config: { ensemble: { clientPort: 0, inMemory: true, replicas: 1 }, pipelines } });
}

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const numbered = (count: number) => range(count).map((data) => ({ type: 'order', id: `${data}`, data }));
const sorted = (values: readonly unknown[]): number[] => values.map(Number).sort((a, b) => a - b);

observables.after.each(() => runtime.close());

for (const use of ['memory', 'log']) {
  observables(`a subscriber gets all of a burst of 5,000 events over ${use}, in order`, async () => {
    await run(use);
    const all = lastValueFrom(runtime.events('orders').pipe(toArray()));
    await runtime.publish('orders', numbered(5000));
    await runtime.close();
    assert.equal(
      (await all).map(({ data }) => data),
      range(5000),
    );
  });
}

observables('a subscriber gets neither duplicates that the topic dropped nor earlier events', async () => {
  await run('log', { dedupeMs: 600_000, partitions: 4 });
  await runtime.publish('orders', numbered(10));
  const all = lastValueFrom(runtime.events('orders').pipe(toArray()));
  await Promise.all([runtime.publish('orders', numbered(3000)), runtime.publish('orders', numbered(3000))]);
  await runtime.close();
  assert.equal(sorted((await all).map(({ data }) => data)), range(3000).slice(10));
});

observables('a typed subscriber gets the output in order, and a gap for an event that does not match', async () => {
  await run('log');
  const seen: unknown[] = [];
  const orders = defineTopic('orders', ASYNC_PAYMENT);
  runtime.events(orders, { onGap: ({ reason }) => seen.push(reason) }).subscribe(({ data }) => seen.push(data.euros));
  await runtime.publish(
    'orders',
    [100, 'x', 300].map((cents) => ({ type: 'order', id: `${cents}`, data: { cents } })),
  );
  await eventually(() => seen.length === 3);
  assert.equal(seen, [1, 'event x does not match the definition of topic orders: data.cents: expected a number', 3]);
});

observables(
  'with manual acks, only what was acknowledged is committed, in any order, and the rest is bounded',
  async () => {
    await run('log', { partitions: 1 });
    await runtime.publish('orders', numbered(100));
    const first = await runtime.consumer('orders', { group: 'report', ack: 'manual', unackedMax: 10 });
    const got: { readonly ack: () => Promise<void> }[] = [];
    const ended = new Promise<void>((complete) =>
      first.deliveries$.subscribe({ next: (one) => got.push(one), complete }),
    );
    await eventually(() => got.length >= 10);
    await Promise.all([7, 2, 2].map((at) => got[at]?.ack()));
    await eventually(() => got.length >= 12);
    void got[11]?.ack();
    await first.close();
    await ended;
    assert.ok(got.length <= 13);
    const second = await runtime.consumer('orders', { group: 'report', ack: 'manual' });
    const rest = await firstValueFrom(second.deliveries$.pipe(take(97), toArray()));
    assert.equal(
      rest.map(({ event }) => event.data),
      range(100).filter((at) => ![2, 7, 11].includes(at)),
    );
  },
);

observables('after a failed save, a new subscription starts with what was not acknowledged', async () => {
  await run('log', { partitions: 1 });
  await runtime.publish('orders', numbered(50));
  const consumer = await runtime.consumer('orders', { group: 'report', ack: 'manual', unackedMax: 8 });
  const failing = new Set<unknown>([0, 5, 30, 49]);
  const saved = consumer.deliveries$.pipe(
    concatMap(async ({ event, ack }) => {
      await nextTurn();
      if (failing.delete(event.data)) throw new Error('the database is away');
      void ack();
      return event.data;
    }),
    retry(),
  );
  assert.equal(await firstValueFrom(saved.pipe(take(50), toArray())), range(50));
});

observables('a typed consumer stops at an event that does not match, unless onInvalid takes it', async () => {
  await run('log', { partitions: 1 });
  const orders = defineTopic('orders', PAYMENT);
  await runtime.publish(
    'orders',
    [100, 'x', 300].map((cents) => ({ type: 'order', data: { cents } })),
  );
  const seen: unknown[] = [];
  const strict = await runtime.consumer(orders, { group: 'report', ack: 'manual' });
  const error = await strict.deliveries$
    .forEach(({ event, ack }) => void (seen.push(event.data.euros) && ack()))
    .catch((thrown: unknown) => thrown);
  assert.ok(error instanceof EventDataError);
  assert.match(error.message, /offset 1 of partition 0 .* \(set onInvalid to skip it\)$/);
  await strict.close();
  const lenient = await runtime.consumer(orders, {
    group: 'report',
    ack: 'manual',
    onInvalid: (_, { event }) => seen.push(event.data),
  });
  seen.push((await firstValueFrom(lenient.deliveries$)).event.data.euros);
  assert.equal(seen, [1, { cents: 'x' }, 3]);
});

observables.run();
