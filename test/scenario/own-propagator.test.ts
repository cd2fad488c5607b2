/** What the runtime does for a propagator that has only the required methods. */

import { once } from 'node:events';
import { start } from 'threadkeeper';
import { connectRuntime } from 'threadkeeper/client';
import { defineHandler, definePropagator, type ExternalTopic, NonRetryableError } from 'threadkeeper/plugin';
import { MapZnodes, testTopology } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { SmallBroker } from '../support/small-broker.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/own propagator');

const SALES = [1, 2, 3].map((data) => ({ type: 'sale', partitionkey: 'ada', data }));
const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };

const totals = defineHandler({
  name: 'totals',
  state: true,
  create: () => ({
    handle({ type, data }, { state = 0 }) {
      if (type === 'bad') throw new NonRetryableError('it is bad');
      return { state: Number(state) + 1, events: [{ topic: 'out', event: { type: 'receipt', data } }] };
    },
  }),
});

function shopOn(broker: SmallBroker) {
  const handler = { use: totals, deadLetter: { topic: 'out' } };
  return {
    znodes: new MapZnodes(),
    topics: { out: { propagator: broker.plugin() } },
    pipelines: [{ name: 'totals', topic: 'sales', propagator: 'log', handler }],
  };
}

for (const [what, type] of [
  ['emitted events', 'sale'],
  ['dead letters', 'bad'],
] as const) {
  t(`${what} survive a restart during an outage of their broker`, async () => {
    const broker = new SmallBroker();
    const shop = shopOn(broker);
    const first = await testTopology(shop);
    broker.stop();
    await first.publish(
      'sales',
      SALES.map((sale) => ({ ...sale, type })),
    );
    await first.close();
    broker.start();
    const second = await testTopology(shop);
    await second.close();
    assert.is(broker.eventsOf('out').length, SALES.length);
  });
}

t('a long outage holds the commit, names the topic, and keeps the order', async () => {
  const broker = new SmallBroker();
  const topology = await testTopology(shopOn(broker));
  broker.stop();
  await topology.publish('sales', SALES);
  await topology.advance(60_000);
  const { stall, handled } = topology.status().pipelines[0] ?? {};
  assert.match(String(stall?.detail), /topic out cannot be written/);
  assert.is(handled, 0);
  broker.start();
  await topology.advance(60_000);
  assert.equal(
    broker.eventsOf('out').map(({ data }) => data),
    [1, 2, 3],
  );
  await topology.close();
});

/** A shop whose dead letters have their default topic. */
function countingShopOn(propagator: ReturnType<SmallBroker['plugin']>) {
  const calls: unknown[] = [];
  const handler = ({ data }: { data?: unknown }) => {
    calls.push(data);
    return { events: [data].flat().map((item) => ({ topic: 'out', event: { type: 'receipt', data: item } })) };
  };
  const pipelines = [{ name: 'shop', topic: 'sales', propagator: 'log', handler }];
  return { calls, shop: { znodes: new MapZnodes(), topics: { out: { propagator } }, pipelines } };
}

const receiptsIn = (broker: SmallBroker) => broker.eventsOf('out').map(({ data }) => data);

t('an ordinary error repeats the publish, and not the handler', async () => {
  const broker = new SmallBroker();
  const { calls, shop } = countingShopOn(broker.plugin('fails'));
  const topology = await testTopology(shop);
  broker.stop();
  await topology.publish('sales', SALES);
  await topology.advance(500);
  broker.start();
  await topology.advance(60_000);
  assert.equal(calls, [1, 2, 3]);
  assert.equal(receiptsIn(broker), [1, 2, 3]);
  assert.match(JSON.stringify(topology.lines), /topic out has failed, and is tried again.*no connection/);
  await topology.close();
});

t('emitted events that keep failing become dead letters, which can be redriven after a restart', async () => {
  const broker = new SmallBroker();
  const { calls, shop } = countingShopOn(broker.plugin('fails'));
  const first = await testTopology(shop);
  broker.stop();
  await first.publish('sales', { type: 'sale', partitionkey: 'ada', data: [1, 2, 3] });
  await first.advance(300_000);
  const { handled, deadLetters } = first.status().pipelines[0] ?? {};
  assert.equal([handled, deadLetters], [1, 3]);
  await first.close();
  broker.start();
  const second = await testTopology(shop);
  await second.redrive('shop');
  assert.equal([calls.length, receiptsIn(broker).sort()], [1, [1, 2, 3]]);
  await second.close();
});

for (const [guarantee, Refusal, attempts] of [
  ['at-least-once', Error, 17],
  ['at-least-once', NonRetryableError, 1],
  ['at-most-once', Error, 1],
] as const)
  t(`${guarantee}: only the event that causes the ${Refusal.name} is given up, in attempt ${attempts}`, async () => {
    const stored: unknown[] = [];
    let triedAlone = 0;
    const propagator = new SmallBroker().plugin('fails', {
      guarantee,
      async publish(events) {
        const items = events.map(({ data }) => data);
        if (items.join() === '2') triedAlone += 1;
        if (items.includes(2)) throw new Refusal('too large');
        stored.push(...items);
      },
    });
    const { calls, shop } = countingShopOn(propagator);
    const topology = await testTopology(shop);
    await topology.publish('sales', { type: 'sale', data: [1, 2, 3] });
    await topology.advance(300_000);
    const { deadLetters } = topology.status().pipelines[0] ?? {};
    assert.equal([calls.length, stored, triedAlone, deadLetters], [1, [1, 3], attempts, 1]);
    await topology.close();
  });

t('a dead letter whose publish fails keeps the result of onFailure', async () => {
  const broker = new SmallBroker();
  const use = defineHandler({
    name: 'strict',
    failures: true,
    state: true,
    create: () => ({
      handle: () => Promise.reject(new NonRetryableError('it is bad')),
      onFailure: () => ({ state: 'failed' }),
    }),
  });
  const topology = await testTopology({
    topics: { out: { propagator: broker.plugin('fails') } },
    pipelines: [{ name: 'strict', topic: 'sales', propagator: 'log', handler: { use, deadLetter: { topic: 'out' } } }],
  });
  broker.stop();
  await topology.publish('sales', { type: 'sale', partitionkey: 'ada' });
  await topology.advance(10_000);
  broker.start();
  await topology.advance(10_000);
  assert.equal([await topology.stateOf('strict', 'ada'), broker.eventsOf('out').length], ['failed', 1]);
  await topology.close();
});

const PATIENT = { attempts: 20, delayMs: 1000, maxDelayMs: 1000 };

/** A shop that counts each key's sales. Its broker refuses the receipts that `refuses` selects. */
async function patientShop(refuses: (receipt: string) => boolean, more: object = {}) {
  const [calls, stored]: [string[], string[]] = [[], []];
  const propagator = new SmallBroker().plugin('fails', {
    async publish(events) {
      const receipts = events.map(({ data }) => String(data));
      if (receipts.some(refuses)) throw new Error('no connection');
      stored.push(...receipts);
    },
  });
  const use = defineHandler<undefined, number>({
    name: 'count',
    state: true,
    create: () => ({
      handle({ partitionkey }, { state = 0 }) {
        const data = `${partitionkey} ${state + 1}`;
        calls.push(data);
        return { state: state + 1, events: [{ topic: 'out', event: { type: 'receipt', data } }] };
      },
    }),
  });
  const pipelines = [{ name: 'shop', topic: 'sales', propagator: 'log', handler: { use, retry: PATIENT, ...more } }];
  const topology = await testTopology({ topics: { out: { propagator } }, pipelines });
  const sell = (...keys: readonly string[]) =>
    topology.publish(
      'sales',
      keys.map((partitionkey) => ({ type: 'sale', partitionkey })),
    );
  return { topology, calls, stored, sell };
}

t('a publish is repeated for as long as retry says, while other keys continue', async () => {
  let isDown = true;
  const { topology, calls, stored, sell } = await patientShop((receipt) => isDown && receipt.startsWith('ada'));
  await sell('bob', 'ada', 'ada', 'bob');
  await sell('ada', 'bob');
  await topology.advance(18_500);
  assert.equal(stored, ['bob 1', 'bob 2', 'bob 3']);
  assert.equal([await topology.stateOf('shop', 'ada'), await topology.stateOf('shop', 'bob')], [undefined, 3]);
  assert.match(JSON.stringify(await topology.statusOf('shop')), 'topic out cannot be written: Error: no connection');
  isDown = false;
  await topology.advance(1000);
  assert.equal(stored.slice(3), ['ada 1', 'ada 2', 'ada 3']);
  assert.equal([calls.length, await topology.stateOf('shop', 'ada'), topology.deadLetters()], [6, 3, []]);
  await topology.close();
});

t('an event is given up when retry ends, and the next one of its key gets its own attempts', async () => {
  let isDown = true;
  const { topology, calls, stored, sell } = await patientShop(() => isDown);
  await sell('ada', 'ada');
  await topology.advance(30_000);
  isDown = false;
  await topology.advance(1000);
  const lost = topology.deadLetters().map(({ event }) => propertiesOf(event).data);
  assert.equal([lost, stored, calls.length], [['ada 1'], ['ada 2'], 2]);
  await topology.close();
});

t('thousands of events of other keys pass a key whose publish fails', async () => {
  let isDown = true;
  const { topology, calls, stored, sell } = await patientShop((receipt) => isDown && receipt.startsWith('ada'));
  await sell(...Array.from({ length: 1500 }, () => 'ada'));
  await sell(...Array.from({ length: 1500 }, (_, at) => `key${at % 50}`));
  await topology.advance(10_000);
  assert.is(stored.length, 1500);
  isDown = false;
  await topology.advance(10_000);
  const inOrder = Array.from({ length: 1500 }, (_, at) => `ada ${at + 1}`);
  assert.equal([stored.slice(1500), calls.length], [inOrder, 3000]);
  await topology.close();
});

t('an erase leaves nothing of a key whose publish is being repeated', async () => {
  let isDown = true;
  const { topology, sell } = await patientShop(() => isDown);
  await sell('ada', 'ada');
  const erasing = topology.erase(['ada']);
  await topology.advance(3000);
  isDown = false;
  await topology.advance(3000);
  await erasing;
  assert.is(await topology.stateOf('shop', 'ada'), undefined);
  await topology.close();
});

t('an erase ends the repeats of its key, and of no other', async () => {
  let isDown = true;
  const { topology, stored, sell } = await patientShop(() => isDown, { retry: { ...PATIENT, attempts: 1000 } });
  await sell('ada', 'bob');
  await topology.advance(3000);
  await topology.erase(['ada']);
  isDown = false;
  await topology.advance(1000);
  assert.equal([stored, await topology.stateOf('shop', 'ada')], [['bob 1'], undefined]);
  await topology.close();
});

/** A runtime whose broker refuses the receipt `bad` for good, after the sales `bad` and `good` of one key. */
async function shopWithBadReceipt(stopTimeoutMs: number, propagator = 'memory') {
  const [calls, stored]: [unknown[], unknown[]] = [[], []];
  const broker = new SmallBroker().plugin('fails', {
    async publish(events) {
      if (events.some(({ data }) => data === 'bad')) throw new Error('it is too large');
      stored.push(...events.map(({ data }) => data));
    },
  });
  const use = ({ data }: { data?: unknown }) => {
    calls.push(data);
    return { events: [{ topic: 'out', event: { type: 'receipt', data } }] };
  };
  const handler = { use, retry: { ...PATIENT, attempts: 1000 }, stopTimeoutMs };
  const pipelines = [{ name: 'shop', topic: 'sales', propagator, handler }];
  const config = { ensemble, topics: { out: { propagator: { use: broker } } }, pipelines };
  const runtime = await start({ config, log() {} });
  await runtime.publish(
    'sales',
    ['bad', 'good'].map((data) => ({ type: 'sale', partitionkey: 'ada', data })),
  );
  await eventually(() => calls.length > 0);
  return { runtime, seen: () => ({ calls, stored, letters: runtime.pipelines.status().pipelines[0]?.deadLetters }) };
}

const GIVEN_UP = { calls: ['bad', 'good'], stored: ['good'], letters: 1 };

t('a reload gives up a publish that keeps failing, instead of failing itself', async () => {
  const { runtime, seen } = await shopWithBadReceipt(10_000);
  try {
    const { config } = runtime.pipelines;
    const pipelines = config.pipelines.map((one) => ({ ...one, handling: { ...one.handling, timeoutMs: 9000 } }));
    await runtime.pipelines.reload({ wanted: { ...config, pipelines } });
    await eventually(() => seen().stored.length > 0);
    assert.equal(seen(), GIVEN_UP);
  } finally {
    await runtime.close();
  }
});

t('a stop gives up a publish that keeps failing, before a topic in memory loses the events behind it', async () => {
  const { runtime, seen } = await shopWithBadReceipt(4000);
  try {
    assert.is(await runtime.pipelines.drain(), true);
    assert.equal(seen(), GIVEN_UP);
  } finally {
    await runtime.close();
  }
});

t('a stop is clean although a publish keeps failing, and leaves the events in their durable topic', async () => {
  const { runtime, seen } = await shopWithBadReceipt(4000, 'log');
  try {
    assert.is(await runtime.pipelines.stop(), true);
    const { stored, letters } = seen();
    assert.equal([stored, letters, runtime.pipelines.status().pipelines[0]?.handled], [[], 0, 0]);
  } finally {
    await runtime.close();
  }
});

for (const seed of [1, 2, 3]) {
  t(`with random errors of publish, each key's receipts are stored once and in order (seed ${seed})`, async () => {
    let chance = seed;
    const below = (limit: number): number => {
      chance = (chance * 48_271) % 2_147_483_647;
      return chance % limit;
    };
    const { topology, calls, stored, sell } = await patientShop(() => below(3) === 0, { concurrency: 4 });
    for (let round = 0; round < 20; round += 1) {
      await sell(...Array.from({ length: 1 + below(9) }, () => `key${below(5)}`));
      await topology.advance(below(400));
    }
    await topology.advance(120_000);
    const byKey = (list: readonly string[]) => list.toSorted((a, b) => a.slice(0, 4).localeCompare(b.slice(0, 4)));
    assert.equal([byKey(stored), new Set(calls).size], [byKey(calls), calls.length]);
    await topology.close();
  });
}

/** Each topic's handler emits a sale to the next topic, and the last one a receipt to the first. */
function ringOn(propagator: ReturnType<SmallBroker['plugin']>, names: readonly string[], onSale = () => {}) {
  const pipelines = names.map((name, at) => {
    const handler = ({ type }: { type: string }) => {
      if (type !== 'sale') return {};
      onSale();
      const next = names[at + 1];
      return { events: [{ topic: next ?? 'a', event: { type: next === undefined ? 'receipt' : 'sale' } }] };
    };
    return { name, topic: name, propagator, handler };
  });
  return testTopology({ pipelines });
}

for (const names of [['a'], ['a', 'b']]) {
  t(`a full topic does not stall a cycle of ${names.length}`, async () => {
    const broker = new SmallBroker();
    broker.capacity = 1;
    const topology = await ringOn(broker.plugin(), names);
    await topology.publish('a', { type: 'sale' });
    await topology.advance(11_000);
    const { handled, deadLetters } = topology.status().pipelines.at(-1) ?? {};
    assert.equal([handled, deadLetters], [1, 1]);
    await topology.close();
  });
}

t('a cycle waits through an outage', async () => {
  const broker = new SmallBroker();
  const topology = await ringOn(broker.plugin(), ['a'], () => broker.stop());
  await topology.publish('a', { type: 'sale' });
  await topology.advance(30_000);
  broker.start();
  await topology.advance(30_000);
  assert.equal([broker.eventsOf('a').length, topology.status().pipelines[0]?.deadLetters], [2, 0]);
  await topology.close();
});

t('a cycle repeats a publish after an ordinary error', async () => {
  const broker = new SmallBroker();
  const topology = await ringOn(broker.plugin('fails'), ['a'], () => broker.stop());
  await topology.publish('a', { type: 'sale' });
  await topology.advance(500);
  broker.start();
  await topology.advance(30_000);
  assert.equal([broker.eventsOf('a').length, topology.status().pipelines[0]?.deadLetters], [2, 0]);
  await topology.close();
});

t('a cycle repeats a publish for as long as retry says', async () => {
  const broker = new SmallBroker();
  const use = ({ type }: { type: string }) => {
    if (type !== 'sale') return {};
    broker.stop();
    return { events: [{ topic: 'a', event: { type: 'receipt' } }] };
  };
  const pipeline = { name: 'a', topic: 'a', propagator: { use: broker.plugin('fails') } };
  const topology = await testTopology({ pipelines: [{ ...pipeline, handler: { use, retry: PATIENT } }] });
  await topology.publish('a', { type: 'sale' });
  await topology.advance(15_000);
  broker.start();
  await topology.advance(1000);
  assert.equal([broker.eventsOf('a').length, topology.status().pipelines[0]?.deadLetters], [2, 0]);
  await topology.close();
});

t('the start warns of dead letters that are less durable than their events', async () => {
  const propagator = new SmallBroker().plugin();
  const pipelines = [null, 'memory', 'log', 'small'].map((topic) => ({
    name: `to-${topic}`,
    topic: 'sales',
    handler: { use: () => {}, deadLetter: topic === null ? null : { topic } },
  }));
  const lines: string[] = [];
  const topics = { memory: { propagator: 'memory' }, log: { propagator: 'log' } };
  const runtime = await start({
    config: { ensemble, propagator, topics, pipelines },
    log: (_, text) => lines.push(text),
  });
  await runtime.close();
  const warned = lines.filter((line) => line.includes('a restart loses its dead letters'));
  assert.equal(
    warned.map((line) => /to-\w+/.exec(line)?.[0]),
    ['to-null', 'to-memory'],
  );
});

t('consume says why it cannot read a topic that exists', async () => {
  const topics = { sales: { propagator: new SmallBroker().plugin() }, clicks: { propagator: 'memory' } };
  const runtime = await start({ config: { ensemble, topics }, log: () => {} });
  try {
    await assert.rejects(
      runtime.consumer('sales', { group: 'g', ack: 'manual' }),
      /its propagator has no external.join/,
    );
    await assert.rejects(runtime.consumer('clicks', { group: 'g', ack: 'manual' }), /it is in memory/);
  } finally {
    await runtime.close();
  }
});

t('another process can publish while it observes an external topic that has yielded nothing', async () => {
  const place = { topicId: 'test', offsets: [0] };
  const external: ExternalTopic = {
    end: async () => place,
    async *follow(_, signal) {
      if (!signal.aborted) await once(signal, 'abort');
      yield { deliveries: [], gaps: [], place };
    },
    join() {
      throw new Error('it has no groups');
    },
  };
  const [broker, ui] = [new SmallBroker(), { port: await findFreePortRun(1), password: 'a password' }];
  const topics = { sales: { propagator: broker.plugin('unavailable', { external }) } };
  const runtime = await start({ config: { ensemble: { ...ensemble, ui }, topics }, log: () => {} });
  const remote = await connectRuntime(`http://127.0.0.1:${ui.port}`, { password: ui.password, log: () => {} });
  try {
    remote.events('sales').subscribe();
    await remote.publish('sales', SALES);
    assert.is(broker.eventsOf('sales').length, SALES.length);
  } finally {
    await remote.close();
    await runtime.close();
  }
});

t('a test topology keeps the offsets of brokerGroups through a restart', async () => {
  const handled: unknown[] = [];
  const stored = [0, 1, 2].map((offset) => ({
    offset,
    event: { specversion: '1.0', id: String(offset), source: '/test', type: 'sale' } as const,
  }));
  let end = 0;
  const propagator = definePropagator({
    name: 'grouped',
    async create(_, { topic, brokerGroups }) {
      assert.ok(brokerGroups);
      const groups = await brokerGroups();
      const nothing = async () => {};
      const subscribe = (group: string) => {
        const member = groups.join({
          topic,
          group,
          broker: () => 'test',
          setElsewhere: async () => new Map(),
          begin: async () => new Map([[0, 0]]),
          ends: async () => new Map([[0, end]]),
          confirm: nothing,
          onCommitted: nothing,
          onClose: nothing,
        });
        void member.assign([0]).then(() => {
          const from = member.wanted().get(0) ?? 0;
          member.offer({ partition: 0, from, events: stored.slice(from, end), next: end });
        });
        return member;
      };
      return { guarantee: 'at-least-once', batchMax: 10, publish: nothing, subscribe, close: nothing };
    },
  });
  const pipelines = [
    { name: 'p', topic: 'sales', propagator, handler: ({ id }: { id: string }) => void handled.push(id) },
  ];
  const znodes = new MapZnodes();
  for (end of [2, 3]) {
    const topology = await testTopology({ znodes, pipelines });
    await topology.advance(5000);
    await topology.close();
  }
  assert.equal(handled, ['0', '1', '2']);
});

t.run();
