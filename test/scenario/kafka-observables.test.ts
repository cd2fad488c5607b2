/** `events`, `consumer` and `connectRuntime` over the `kafka` propagator. The broker is another runtime's Kafka port. */

import { firstValueFrom, take, toArray } from 'rxjs';
import { type Runtime, start } from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/kafka observables');

const log = (): void => {};
let broker: Runtime;
let worker: Runtime;
let ports: readonly number[];
let runs = 0;
let orders: string;
let shipped: string;

async function startWorker(): Promise<void> {
  const [kafkaPort, port] = ports;
  const options = { brokers: `127.0.0.1:${kafkaPort}`, partitions: 3 };
  const propagator = { use: 'kafka', options };
  const pipelines = [orders, shipped].map((topic) => ({ name: topic, topic, propagator }));
  worker = await start({ config: { ensemble: { connect: broker.connectString, ui: { port } }, pipelines }, log });
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);
const order = (data: number) => ({ type: 'order', partitionkey: `key-${data % 7}`, data });
const sorted = (values: Iterable<unknown>): number[] => [...values].map(Number).sort((a, b) => a - b);

function watch(source: Pick<Runtime, 'events'>, topic: string) {
  const [seen, gaps]: [unknown[], string[]] = [[], []];
  const events$ = source.events(topic, { onGap: ({ reason }) => gaps.push(reason) });
  return { seen, gaps, ended: events$.forEach(({ data }) => void seen.push(data)) };
}

t.before(async () => {
  ports = await findFreePorts(2);
  broker = await start({
    config: {
      ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort: ports[0], kafkaInitialRebalanceDelayMs: 0 },
    },
    log,
  });
});

t.before.each(async () => {
  runs += 1;
  [orders, shipped] = [`orders-${runs}`, `shipped-${runs}`];
  await startWorker();
});

t.after.each(() => worker.close());

t.after(() => broker.close());

t('two subscriptions get each event before either gets the next', async () => {
  const seen: string[] = [];
  for (const name of ['a', 'b']) worker.events(orders).subscribe(({ data }) => seen.push(`${name}${data}`));
  await worker.publish(orders, [0, 7, 14].map(order));
  await eventually(() => seen.length === 6);
  assert.is(seen.join(' '), 'a0 b0 a7 b7 a14 b14');
});

t('a subscriber gets what any program writes after it subscribed, up to the close', async () => {
  await worker.publish(orders, order(-1));
  const early = watch(worker, orders);
  await worker.publish(orders, range(0, 100).map(order));
  const late = watch(worker, orders);
  await worker.publish(orders, order(100));
  await broker.publish(orders, range(101, 3000).map(order));
  await worker.close();
  await Promise.all([early.ended, late.ended]);
  assert.equal([sorted(early.seen), sorted(late.seen)], [range(0, 3000), range(100, 3000)]);
  const ofOneKey = early.seen.filter((data) => Number(data) % 7 === 0);
  assert.equal(ofOneKey, sorted(ofOneKey));
  assert.equal([early.gaps, late.gaps], [[], []]);
});

t('a remote subscriber resumes after a restart, and is told what was removed meanwhile', async () => {
  const remote = await connectRuntime(`http://127.0.0.1:${ports[1]}`, { log });
  const [whole, cut] = [watch(remote, orders), watch(remote, shipped)];
  await remote.publish(orders, range(0, 50).map(order));
  await worker.close();
  await broker.publish(orders, range(50, 100).map(order));
  await (await broker.eventLog()).deleteTopic(shipped);
  await startWorker();
  await remote.publish(shipped, order(0));
  await eventually(() => whole.seen.length >= 100 && cut.seen.length >= 1);
  await remote.close();
  assert.equal([sorted(whole.seen), whole.gaps], [range(0, 100), []]);
  assert.equal([cut.seen, cut.gaps], [[0], ['the topic was created again']]);
});

t('a consumer commits only what it acknowledges, and its group continues after a restart', async () => {
  await broker.publish(orders, range(0, 60).map(order));
  const consumer = await worker.consumer(orders, { group: 'report', ack: 'manual' });
  assert.equal([consumer.partitions, consumer.lag], [[0, 1, 2], 60]);
  for (const { event, ack } of await firstValueFrom(consumer.deliveries$.pipe(take(60), toArray())))
    if (Number(event.data) % 2 === 0) void ack();
  assert.is(consumer.lag, 30);
  const ended = consumer.deliveries$.forEach(() => {});
  await worker.close();
  await ended;
  await startWorker();
  const remote = await connectRuntime(`http://127.0.0.1:${ports[1]}`, { log });
  const next = await remote.consumer(orders, { group: 'report', ack: 'manual' });
  const rest = await firstValueFrom(next.deliveries$.pipe(take(30), toArray()));
  assert.equal(
    sorted(rest.map(({ event }) => event.data)),
    range(0, 30).map((half) => 2 * half + 1),
  );
  await next.seek('start');
  const all = await firstValueFrom(next.deliveries$.pipe(take(60), toArray()));
  assert.equal(sorted(all.map(({ event }) => event.data)), range(0, 60));
  await remote.close();
});

t('a new group begins at the end, at an offset or at a time', async () => {
  const ofAda = (data: number) => ({ type: 'order', partitionkey: 'ada', data });
  await broker.publish(orders, range(0, 5).map(ofAda));
  const places = ['end', { offset: 3 }, { timeMs: 0 }, { timeMs: Date.now() + 3_600_000 }] as const;
  const consumers = await Promise.all(
    places.map((from, at) => worker.consumer(orders, { group: `from-${at}`, from, ack: 'manual' })),
  );
  await broker.publish(orders, ofAda(5));
  const firsts = await Promise.all(consumers.map((consumer) => firstValueFrom(consumer.deliveries$)));
  assert.equal(
    firsts.map(({ event }) => event.data),
    [5, 3, 0, 5],
  );
});

t('members share a topic, whatever else their group reads, and a seek moves them all', async () => {
  const topics = [orders, orders, shipped];
  const members = await Promise.all(topics.map((topic) => worker.consumer(topic, { group: 'shared', ack: 'manual' })));
  await eventually(
    () =>
      members
        .map(({ partitions }) => partitions.length)
        .sort()
        .join() === '1,2,3',
  );
  const counts = range(0, 30).map(() => 0);
  for (const member of members)
    member.deliveries$.subscribe(({ event, ack }) => {
      counts.splice(Number(event.data), 1, Number(counts[Number(event.data)]) + 1);
      void ack();
    });
  await broker.publish(orders, range(0, 30).map(order));
  await eventually(() => counts.every((count) => count === 1));
  await members[0]?.seek('start');
  await eventually(() => counts.every((count) => count >= 2));
});

t.run();
