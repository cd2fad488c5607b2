import { NonRetryableError } from '../../../../core/hooks/index.ts';
import { type TestTopology, type TestTopologyOptions, testTopology } from '../../../../runtime/app/testing.ts';
import { FAULTS_MAX } from '../../../../runtime/testing/injected-faults.ts';
import { testPlugin } from '../../../support/pipelines.ts';
import { feed } from '../../../support/plugins/scripted-generator.ts';
import { resetScript, script } from '../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/injected-faults');
let started: TestTopology[] = [];

t.before.each(() => {
  resetScript();
  script.act = ({ id }) => ({
    znodes: [{ type: 'combine', path: '/count', fields: { orders: { by: 'sum', value: 1 } } }],
    events: [{ topic: 'out', event: { type: 'shipped', id: `out-${id}` } }],
  });
});
t.after.each(async () => {
  await Promise.all(started.map((topology) => topology.close()));
  started = [];
});

async function start(options: TestTopologyOptions): Promise<TestTopology> {
  const topology = await testTopology(options);
  started.push(topology);
  return topology;
}

const LOG = { use: 'log', options: { partitions: 2 } };
const HANDLER = {
  use: testPlugin('scripted-handler'),
  timeoutMs: 5000,
  retry: { attempts: 3, delayMs: 100, maxDelayMs: 1000, jitter: 0 },
};
const PIPELINES = [
  { name: 'p', topic: 'orders', propagator: LOG, handler: HANDLER },
  { name: 'out', topic: 'out', propagator: LOG },
];

function outIds(topology: TestTopology): readonly (readonly [number, string])[] {
  return topology.events('out').map(({ atMs, event }) => [atMs, event.id]);
}

t('a handler fails the given number of times, on the matching events, and its retries follow the clock', async () => {
  const topology = await start({ pipelines: PIPELINES });
  const fault = topology.fail('p', { at: 'handler', times: 2, when: ({ id }) => id === 'a' });
  await topology.publish('orders', [
    { type: 'order', id: 'a', partitionkey: 'one' },
    { type: 'order', id: 'b', partitionkey: 'two' },
  ]);
  assert.equal([fault.hits, fault.left], [1, 1]);
  assert.equal(outIds(topology), [[0, 'out-b']]);
  await topology.advance(1000);
  assert.equal([fault.hits, fault.left], [2, 0]);
  assert.equal(outIds(topology), [
    [0, 'out-b'],
    [300, 'out-a'],
  ]);
  assert.equal(script.calls, ['b', 'a'], 'the handler itself saw each event once');
});

t('an injected NonRetryableError makes a dead letter immediately', async () => {
  const topology = await start({ pipelines: PIPELINES });
  topology.fail('p', { at: 'handler', with: new NonRetryableError('no such customer') });
  await topology.publish('orders', [{ type: 'order', id: 'a' }]);
  const [letter] = topology.deadLetters('p');
  assert.is(letter?.attempts, 1);
  assert.match(letter?.cause.message ?? '', /handler scripted: NonRetryableError: no such customer$/);
});

t('a handler that hangs fails exactly when its timeout has passed on the clock', async () => {
  const topology = await start({ pipelines: PIPELINES });
  topology.fail('p', { at: 'handler', with: 'hang' });
  await topology.publish('orders', [{ type: 'order', id: 'a' }]);
  await topology.advance(4999);
  assert.is(topology.status().pipelines[0]?.inFlight, 1);
  assert.equal(outIds(topology), []);
  await topology.advance(101);
  assert.equal(outIds(topology), [[5100, 'out-a']]);
});

for (const lost of ['request', 'reply'] as const) {
  t(`a transaction whose ${lost} is lost is applied once, for publishers and handlers`, async () => {
    const topology = await start({ pipelines: PIPELINES });
    const faults = (['publish', 'commit'] as const).map((at) => topology.fail('p', { at, lost, times: 2 }));
    // After a lost request the publisher waits on the clock.
    const publishing = topology.publish('orders', [{ type: 'order', id: 'a' }]);
    await topology.advance(10_000);
    await publishing;
    await topology.publish('orders', [{ type: 'order', id: 'b' }]);
    await topology.advance(10_000);
    assert.equal(
      faults.map(({ hits, left }) => [hits, left]),
      [
        [2, 0],
        [2, 0],
      ],
    );
    assert.equal(
      topology.events('orders').map(({ event }) => event.id),
      ['a', 'b'],
    );
    assert.equal(
      topology.events('out').map(({ event }) => event.id),
      ['out-a', 'out-b'],
    );
    assert.equal(topology.znodes.json('/count'), { orders: 2 });
    // A lost request is sent again after a pause; a lost reply needs none, because its transaction is found.
    const waits = topology.lines.some((line) => line.startsWith('p: waits: Error: the connection was lost'));
    assert.is(waits, lost === 'request');
  });
}

for (const lost of ['request', 'reply'] as const) {
  t(`the events of a generator and its checkpoint are one transaction, even if its ${lost} is lost`, async () => {
    feed.reset();
    const generator = { use: testPlugin('scripted-generator') };
    const topology = await start({ pipelines: [{ ...PIPELINES[0], generator }, PIPELINES[1]] });
    const fault = topology.fail('p', { at: 'checkpoint', lost });
    feed.push({ events: [{ type: 'order', id: 'a' }], checkpoint: 7 });
    await topology.advance(10_000);
    assert.is(fault.hits, 1);
    assert.equal(
      topology.events('orders').map(({ event }) => event.id),
      ['a'],
    );
    assert.is(topology.znodes.json('/threadkeeper/pipelines/p/checkpoint'), 7);
  });
}

t('a cancelled fault does not occur, and an impossible one is refused by name', async () => {
  const topology = await start({ pipelines: PIPELINES });
  const fault = topology.fail('p', { at: 'handler', times: 5 });
  fault.cancel();
  await topology.publish('orders', [{ type: 'order', id: 'a' }]);
  assert.equal([fault.hits, fault.left], [0, 0]);
  assert.equal(outIds(topology), [[0, 'out-a']]);
  assert.throws(() => topology.fail('out', { at: 'handler' }), /pipeline out has no handler/);
  assert.throws(() => topology.fail('q', { at: 'handler' }), /no pipeline q \(pipelines: p, out\)/);
  assert.throws(() => topology.fail('p', { at: 'handler', times: 0 }), /1 or more times, found 0/);
  for (let count = 0; count < FAULTS_MAX; count += 1) topology.fail('p', { at: 'handler' });
  assert.throws(() => topology.fail('p', { at: 'handler' }), /1000 faults are already pending/);
});

t('faults belong to one topology, and do not occur in another one on the same znodes', async () => {
  const topology = await start({ pipelines: PIPELINES });
  const fault = topology.fail('p', { at: 'commit', lost: 'request', times: 100 });
  await topology.close();
  const next = await start({ pipelines: PIPELINES, znodes: topology.znodes, seed: 2 });
  await next.publish('orders', [{ type: 'order', id: 'a' }]);
  assert.is(fault.hits, 0);
  assert.equal(outIds(next), [[0, 'out-a']]);
});

t.run();
