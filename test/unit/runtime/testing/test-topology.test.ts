import { ConfigError } from '../../../../core/kit/errors.ts';
import {
  MapZnodes,
  type TestTopology,
  type TestTopologyOptions,
  testTopology,
  VirtualClock,
} from '../../../../runtime/app/testing.ts';
import { testPlugin } from '../../../support/pipelines.ts';
import { resetScript, script } from '../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/test-topology');
let started: TestTopology[] = [];

t.before.each(() => resetScript());
t.after.each(async () => {
  await Promise.all(started.map((topology) => topology.close()));
  started = [];
});

async function start(options: TestTopologyOptions): Promise<TestTopology> {
  const topology = await testTopology(options);
  started.push(topology);
  return topology;
}

const RETRY = { attempts: 3, delayMs: 100, maxDelayMs: 1000, jitter: 0.5 };
const HANDLED = {
  name: 'p',
  topic: 'orders',
  handler: { use: testPlugin('scripted-handler'), retry: RETRY, threads: 4 },
};
const TICKS = { name: 'ticks', topic: 'ticks', generator: { use: 'interval', options: { everyMs: 1000 } } };

t('a generator follows the clock exactly, and nothing happens while it stands still', async () => {
  const topology = await start({ pipelines: [TICKS] });
  const before = topology.events('ticks').length;
  await topology.advance(999);
  assert.is(topology.events('ticks').length, before);
  await topology.advance(2001);
  const times = topology.events('ticks').map(({ atMs }) => atMs);
  assert.equal(times.slice(-3), [1000, 2000, 3000]);
});

t('a handler always runs on this thread, and its znodes can be read', async () => {
  script.act = ({ id }) => ({ znodes: [{ type: 'put', path: `/orders/${id}`, data: 'done' }] });
  const topology = await start({ pipelines: [HANDLED] });
  await topology.publish('orders', [{ type: 'order', id: 'a' }]);
  assert.equal(script.calls, ['a']);
  assert.is(topology.znodes.text('/orders/a'), 'done');
  assert.is(topology.status().pipelines[0]?.handled, 1);
});

t('retries follow the clock, and end as a dead letter', async () => {
  script.act = () => {
    throw new Error('no stock');
  };
  const topology = await start({ pipelines: [HANDLED] });
  await topology.publish('orders', [{ type: 'order', id: 'a' }]);
  assert.equal([script.calls.length, topology.deadLetters('p').length], [1, 0]);
  await topology.advance(1000);
  assert.equal([script.calls.length, topology.deadLetters('p').length], [3, 1]);
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', /no stock/);
});

const LOG = { use: 'log', options: { partitions: 2 } };
const COUNTED = {
  pipelines: [
    { ...HANDLED, propagator: LOG },
    { name: 'out', topic: 'out', propagator: LOG },
  ],
};

t('over the log, effects and emitted events happen once, even if the reply is lost', async () => {
  script.act = ({ id }) => ({
    znodes: [{ type: 'combine', path: '/count', fields: { orders: { by: 'sum', value: 1 } } }],
    events: [{ topic: 'out', event: { type: 'shipped', id: `out-${id}` } }],
  });
  const topology = await start(COUNTED);
  await topology.publish('orders', [{ type: 'order', id: 'a' }]);
  const { commits } = topology.znodes;
  const fault = topology.fail('p', { at: 'commit', lost: 'reply' });
  await topology.publish('orders', [{ type: 'order', id: 'b' }]);
  assert.is(fault.hits, 1);
  // One commit of the publisher and one of the handler: a lost reply needs no second attempt.
  assert.is(topology.znodes.commits, commits + 2);
  assert.equal(topology.znodes.json('/count'), { orders: 2 });
  await topology.advance(60_000);
  assert.is(topology.znodes.commits, commits + 2, 'it was not sent a second time');
  assert.equal(topology.znodes.json('/count'), { orders: 2 });
  assert.equal(
    topology.events('out').map(({ event }) => event.id),
    ['out-a', 'out-b'],
  );
});

t('over the log, a second topology on the same znodes continues where the first one stopped', async () => {
  const znodes = new MapZnodes();
  const first = await start({ ...COUNTED, znodes });
  await first.publish('orders', [{ type: 'order', id: 'a' }]);
  await first.close();
  const second = await start({ ...COUNTED, znodes, seed: 2 });
  await second.publish('orders', [{ type: 'order', id: 'b' }]);
  assert.equal(script.calls, ['a', 'b']);
});

t('the log refuses another number of partitions', async () => {
  const znodes = new MapZnodes();
  await (await start({ ...COUNTED, znodes })).close();
  const other = { ...HANDLED, propagator: { use: 'log', options: { partitions: 3 } } };
  const changed = await assert.rejects(testTopology({ pipelines: [other], znodes }), Error);
  assert.match(changed.message, /topic orders has 2 partitions, not 3/);
});

const OUT = { name: 'out', topic: 'out' };

t('marbles show when events are published, and when the resulting events appear', async () => {
  script.act = ({ type }) => ({ events: [{ topic: 'out', event: { type: `${type}!` } }] });
  const topology = await start({ pipelines: [HANDLED, OUT] });
  await topology.play('orders', 'a-b--(ab)|');
  await topology.expect('orders', 'a-b--(ab)|');
  await topology.expect('out', 'x-y--(xy)|', { x: { type: 'a!' }, y: { type: 'b!' } });
  await topology.play('orders', '-b');
  await topology.expect('out', '-y --|', { y: { type: 'b!' } });
});

t('marbles with values show retries in their frames', async () => {
  script.act = ({ data }) => {
    if (script.calls.length < 2) throw new Error('not yet');
    return { events: [{ topic: 'out', event: { type: 'done', data } }] };
  };
  const retry = { ...RETRY, jitter: 0 };
  const topology = await start({
    pipelines: [{ ...HANDLED, handler: { ...HANDLED.handler, retry } }, OUT],
    frameMs: 50,
  });
  await topology.play('orders', 'a', { a: { type: 'order', data: { cups: 2 } } });
  await topology.expect('out', '--d|', { d: { type: 'done', data: { cups: 2 } } });
});

t('different marbles are shown one below the other', async () => {
  const topology = await start({ pipelines: [OUT] });
  await topology.play('out', 'a-(bc)d', { c: { type: 'unnamed' } });
  const error = await assert.rejects(topology.expect('out', 'a-b-|'), Error);
  assert.is(error.message, 'topic out does not match\n  expected  a-b-|\n  found     a-(b?)d|');
  await assert.rejects(topology.expect('out', 'b--'), Error);
  await assert.rejects(topology.expect('out', 'a-(b'), SyntaxError);
  await assert.rejects(topology.play('out', 'a|b'), SyntaxError);
  await assert.rejects(testTopology({ pipelines: [OUT], frameMs: 0 }), RangeError);
});

/** Everything observable about a run, with times. */
async function transcript(seed: number): Promise<string> {
  resetScript();
  const clock = new VirtualClock();
  const calls: string[] = [];
  script.act = ({ id }) => {
    calls.push(`${clock.now()} ${id}`);
    throw new Error('no stock');
  };
  const topology = await start({ pipelines: [HANDLED, TICKS], seed, clock });
  await topology.publish('orders', [{ type: 'order', partitionkey: 'k' }]);
  await topology.advance(5000);
  return JSON.stringify([calls, topology.events('orders'), topology.events('ticks'), topology.deadLetters()]);
}

t('a second topology can replay a topic of the first one, by the times of its events', async () => {
  const znodes = new MapZnodes();
  const source = { name: 'source', topic: 'orders', propagator: { use: 'log', options: { partitions: 2 } } };
  const first = await start({ pipelines: [source], znodes });
  const time = (second: number): string => new Date(Date.UTC(2020, 0, 1, 0, 0, second)).toISOString();
  await first.publish(
    'orders',
    [0, 3, 4].map((second) => ({ type: 'order', id: `s${second}`, partitionkey: `k${second}`, time: time(second) })),
  );
  await first.close();
  const generator = { use: 'topic-replay', options: { topic: 'orders', ids: 'same' } };
  const again = { name: 'again', topic: 'again', generator, propagator: { use: 'log' } };
  const second = await start({ pipelines: [source, again], znodes });
  await second.advance(3500);
  const ids = () => second.events('again').map(({ event: { id } }) => id);
  assert.equal(ids(), ['s0', 's3']);
  await second.advance(500);
  assert.equal(ids(), ['s0', 's3', 's4']);
});

t('the same seed gives the same transcript, and another seed a different one', async () => {
  const first = await transcript(7);
  assert.is(await transcript(7), first);
  assert.is.not(await transcript(8), first);
});

t('an invalid configuration, an unknown topic and an invalid time are refused by name', async () => {
  const error = await assert.rejects(testTopology({ pipelines: [{ name: 'p' }] }), ConfigError);
  assert.ok(error.problems.some(({ key }) => key.includes('topic')));
  const topology = await start({ pipelines: [TICKS] });
  assert.throws(() => topology.events('tocks'), /no pipeline uses topic tocks/);
  await assert.rejects(topology.advance(-1), RangeError);
  await assert.rejects(testTopology({ pipelines: [TICKS], seed: 0.5 }), RangeError);
});

t.run();
