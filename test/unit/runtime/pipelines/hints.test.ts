import { start } from 'threadkeeper';
import { type CloudEvent, defineHandler } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { formatStatus } from '../../../../runtime/cli/status.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('pipeline/hints');
let topology: TestTopology;
const hints = () => topology.lines.filter((line) => line.includes('waits for itself'));

/** A handler that sends a request to the key in its event's data. */
async function askFor(key: string, concurrency: number): Promise<readonly string[]> {
  const errors: string[] = [];
  const use = async ({ type, data }: CloudEvent): Promise<void> => {
    if (type !== 'outer') return;
    const inner = topology.request('accounts', { type: 'inner', partitionkey: String(data) }, { timeoutMs: 10_000 });
    await inner.catch(({ message }: Error) => errors.push(message));
  };
  topology = await testTopology({
    pipelines: [{ name: 'accounts', topic: 'accounts', handler: { use, concurrency } }],
  });
  await topology.publish('accounts', { type: 'outer', id: 'first', partitionkey: 'ada', data: key });
  await topology.advance(20_000);
  return errors;
}

t.after.each(() => topology?.close());

t('a handler that sends a request to its own key gets a hint, in the log and in the error', async () => {
  const [error = ''] = await askFor('ada', 4);
  assert.match(error, /waits for event first, which holds its key "ada"/);
  assert.is(hints().length, 1);
});

t('so does a handler that holds the only slot', async () => {
  assert.match(String(await askFor('bob', 1)), /holds the last free slot.*raise concurrency/);
});

t('a request to another key, or one whose own handler is slow, gets no hint', async () => {
  assert.equal(await askFor('bob', 2), []);
  topology.fail('accounts', { at: 'handler', with: 'hang' });
  const slow = topology.request('accounts', { type: 'inner', partitionkey: 'ada' }, { timeoutMs: 6000 });
  await assert.rejects(slow, /may still handle the event$/);
  assert.equal(hints(), []);
});

t('the first duplicate of a topic is logged, and all are counted', async () => {
  const propagator = { use: 'log', options: { dedupeMs: 3_600_000 } };
  topology = await testTopology({ pipelines: [{ name: 'orders', topic: 'orders', propagator }] });
  for (let count = 0; count < 3; count += 1)
    await topology.publish('orders', { type: 'order', source: '/shop', id: '7' });
  assert.is(topology.lines.filter((line) => line.includes('dropped event "7" from /shop as a duplicate')).length, 1);
  assert.is(topology.status().topics[0]?.dropped, 2);
});

t('status counts the duplicates that a handler emits too, and a topic without a pipeline logs its first', async () => {
  const lines: string[] = [];
  const propagator = { use: 'log', options: { dedupeMs: 3_600_000 } };
  const order = { type: 'order', source: '/shop', id: 'order-7' };
  const use = () => ({ events: [{ topic: 'orders', event: order }] });
  const pipelines = [
    { name: 'orders', topic: 'orders', propagator },
    { name: 'again', topic: 'again', propagator: { use: 'log' }, handler: { use } },
  ];
  const runtime = await start({
    config: { ensemble: { inMemory: true, replicas: 1, clientPort: 0 }, pipelines },
    log: (_, line) => lines.push(line),
  });
  try {
    await runtime.publish('orders', [order, order]);
    await runtime.request('again', { type: 'again' });
    assert.match(formatStatus(await runtime.status()), 'topic orders has dropped 2 duplicate events');
    await (await runtime.eventLog()).topic('alone', { dedupeMs: 3_600_000 }, { from: 'start', prefetchBytes: 1024 });
    for (let count = 0; count < 3; count += 1) await runtime.publish('alone', order);
    assert.is(lines.filter((line) => line.includes('topic alone dropped event "order-7"')).length, 1);
  } finally {
    await runtime.close();
  }
});

const linesWith = (text: RegExp): number => topology.lines.filter((line) => text.test(line)).length;

t('a priority without priorities gets one hint, and a delay is refused with its remedy', async () => {
  const pipelines = [true, false].map((priorities) => {
    const name = priorities ? 'ranked' : 'plain';
    return { name, topic: name, handler: { use: () => {}, priorities } };
  });
  topology = await testTopology({ propagator: 'log', pipelines });
  await topology.publish('ranked', { type: 'job', priority: 1 });
  for (const data of [5, 6]) await topology.publish('plain', { type: 'job', priority: 1, data });
  assert.equal([/ranked has/, /plain has a priority/].map(linesWith), [0, 1]);
  await assert.rejects(topology.publish('plain', { type: 'job', delay: 5 }), /delay: .*set notbefore/);
  await assert.rejects(topology.publish('plain', { type: 'job', delayMs: 5 }), /delayMs: .*set notbefore/);
});

t('a wrong argument of a local call is named: in its error, or once in the log if the call works', async () => {
  const handler = defineHandler({ name: 'a', state: true, create: () => ({ handle: () => ({ state: 1 }) }) });
  topology = await testTopology({ propagator: 'log', pipelines: [{ name: 'a', topic: 'a', handler }] });
  await topology.publish('a', { type: 'job', partitionkey: '42' });
  const call = (method: string, ...args: unknown[]) => Reflect.get(topology, method).apply(topology, args);
  assert.equal([await call('stateOf', 'a', '42'), linesWith(/wrong argument/)], [1, 0]);
  assert.equal([await call('stateOf', 'a', 42), await call('stateOf', 'a', 43)], [1, undefined]);
  assert.is(await call('stateOf', 'a', 42n), 1);
  assert.is(linesWith(/stateOf .* argument key: .*found 4/), 1);
  await assert.rejects(call('redrive', 'a', { key: '42' }), /redrive has no option "key"/);
  await assert.rejects(call('stateOf', handler, '42'), /wrong argument pipeline: expected a non-empty string/);
  await assert.rejects(call('cancel', 'a'), /expected the key/);
  await assert.rejects(call('countStates', 'a'), /wrong argument by/);
});

t.run();
