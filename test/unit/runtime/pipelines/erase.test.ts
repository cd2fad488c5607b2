/** Erasing a key in a test topology, in memory and on the log. */

import { defineOperator } from 'threadkeeper/plugin';
import { definePipeline } from 'threadkeeper/streams';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { ROUND_KEYS_MAX } from '../../../../core/events/erase/erased-records.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { PathRig } from '../../../support/path-rig.ts';
import customer from '../../../support/plugins/customer-handler.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('pipeline/erase');

const HOUR_MS = 3_600_000;
const of = (partitionkey: string, type: string, data: unknown = type) => ({ type, partitionkey, data });
const dataIn = (topology: TestTopology, topic: string) => topology.events(topic).map(({ event }) => event.data);

for (const propagator of ['memory', 'log']) {
  t(`${propagator}: nothing of the key runs afterwards, and other keys continue`, async () => {
    const pipelines = [{ name: 'carts', topic: 'items', handler: { use: customer } }];
    const topology = await testTopology({ propagator, topics: { items: { partitions: 2 }, mails: {} }, pipelines });
    const notbefore = new Date(topology.clock.now() + HOUR_MS / 2).toISOString();
    for (const key of ['ada', 'bob']) {
      const later = { ...of(key, 'mail', key), notbefore };
      await topology.publish('items', [of(key, 'add'), of(key, 'fail'), later]);
    }
    await topology.setState('carts', 'ada', { state: ['set'] });
    await topology.publish('items', [of('ada', 'retry'), of('ada', 'mail', 'behind the retry')]);
    await topology.erase('ada');
    assert.is(await topology.stateOf('carts', 'ada'), undefined);
    assert.equal(
      topology.deadLetters().map(({ event }) => propertiesOf(event).partitionkey),
      ['bob'],
    );
    await topology.advance(3 * HOUR_MS);
    await topology.publish('items', of('ada', 'add', 'afresh'));
    assert.equal([dataIn(topology, 'mails'), await topology.stateOf('carts', 'ada')], [['bob'], ['afresh']]);
    const { inFlight, stored, retrying } = topology.status().pipelines[0] ?? {};
    assert.equal([inFlight, stored, retrying], [0, 0, 0]);
    await topology.close();
  });

  t(`${propagator}: operators forget the key, and one that cannot is named`, async () => {
    const blind = defineOperator({ name: 'blind', create: () => ({ apply: (event) => [{ event, topic: null }] }) });
    const operators = [
      { use: blind },
      { use: 'dedupe', options: { by: ['partitionkey', 'data'], keysMax: 2 } },
      { use: 'window', options: { tumbling: { sizeMs: HOUR_MS }, idleMs: 1000, aggregates: { n: { by: 'count' } } } },
    ];
    const pipelines = [{ name: 'sums', topic: 'items', operators, to: 'totals' }];
    const topology = await testTopology({ propagator, topics: { totals: {} }, pipelines });
    await topology.publish('items', [of('bob', 'add'), of('ada', 'add')]);
    const { left } = await topology.erase('ada', { topics: [] });
    assert.match(left[0]?.detail ?? '', /operator blind of pipeline sums keeps its state/);
    // If the erased entry still counted, ada's would push bob's out.
    await topology.publish('items', [of('ada', 'add'), of('bob', 'add')]);
    await topology.advance(3 * HOUR_MS);
    const counts = topology.events('totals').map(({ event }) => `${event.partitionkey} ${propertiesOf(event.data).n}`);
    assert.equal(counts, ['ada 1', 'bob 1']);
    await topology.close();
  });
}

for (const propagator of ['memory', 'log']) {
  t(`${propagator}: a prefix erases the state, the backlog and the delayed events of one tenant`, async () => {
    const started: string[] = [];
    const rig = await PathRig.start({
      hasState: true,
      config: { propagator },
      settings: { limits: { perTenant: {} } },
      topic: { partitions: 12 },
      handler: (clock) => ({
        async handle({ partitionkey = '' }, { signal }) {
          started.push(partitionkey);
          await clock.wait(1000, signal);
          return { state: 1 };
        },
      }),
    });
    const keys = (stem: string) => Array.from({ length: 40 }, (_, n) => `${stem}${n}`);
    await rig.publish(keys('acme/later'), { notbefore: new Date(rig.clock.now() + 60_000).toISOString() });
    await rig.publish([...keys('acme/'), ...keys('acme0/'), 'acme']);
    await rig.clock.advance(9500);
    await rig.during(rig.pipelines.erase({ prefix: 'acme/' }), () => false);
    started.length = 0;
    await rig.clock.advance(HOUR_MS);
    assert.equal([started.filter((key) => key.startsWith('acme/')), rig.status.keys, rig.status.stored], [[], 41, 0]);
    await rig.close();
  });
}

t('a prefix may have more keys than one round, and what could erase too much is refused', async () => {
  const topology = await testTopology({ pipelines: [{ name: 'carts', topic: 'items', handler: { use: customer } }] });
  const count = ROUND_KEYS_MAX + 10;
  await topology.publish(
    'items',
    Array.from({ length: count }, (_, n) => of(`acme/${n}`, 'add')),
  );
  const misplaced = { prefix: 'acme/', dryRun: true };
  await assert.rejects(topology.erase(misplaced), /has no option "dryRun": use prefix/);
  await assert.rejects(topology.erase('ada', misplaced), /erase has no option "prefix"/);
  await assert.rejects(topology.erase({ prefix: '' }), /would erase every key/);
  await assert.rejects(topology.erase({ prefix: '😀'.slice(0, 1) }), /whole characters/);
  assert.is((await topology.erase({ prefix: 'acme/' })).found?.count, count);
  assert.is((await topology.erase({ prefix: 'acme/' }, { dryRun: true })).found?.count, 0);
  await topology.close();
});

/** Those of the topics that still have a record of the key. */
async function topicsWith(topology: TestTopology, key: string, topics: readonly string[]): Promise<readonly string[]> {
  const found = await topology.erase(key, { pipelines: [], topics, dryRun: true });
  return found.topics.flatMap(({ topic, records }) => (records > 0 ? topic : []));
}

t('without options, it covers the outputs that have the same key', async () => {
  const copied = definePipeline('copied', (from) => from('items').to('copies'));
  const pipelines = [
    { name: 'teed', topic: 'items', operators: [{ use: 'tee', options: { to: 'side' } }], to: 'main' },
  ];
  const topics = { copies: {}, side: {}, main: {} };
  const topology = await testTopology({ propagator: 'log', topics, pipelines, handlers: [copied] });
  await topology.publish('items', [of('ada', 'add'), of('bob', 'add')]);
  await topology.erase('ada');
  const outputs = Object.keys(topics).sort();
  assert.equal([await topicsWith(topology, 'ada', outputs), await topicsWith(topology, 'bob', outputs)], [[], outputs]);
  await topology.erase('bob', { topics: ['side'] });
  assert.equal(await topicsWith(topology, 'bob', outputs), ['copies', 'main']);
  await topology.close();
});

t('it rejects for an output that may have other keys, until you name the topics', async () => {
  const orders = definePipeline('orders', (from) =>
    from('items')
      .to('copies')
      .keyBy((order) => String(order))
      .to('by-order'),
  );
  const later = definePipeline('later', (from) => from('by-order').to('invoices'));
  const blind = defineOperator({ name: 'blind', create: () => ({ apply: (event) => [{ event, topic: null }] }) });
  const pipelines = [{ name: 'own', topic: 'items', operators: [{ use: blind }], to: 'unknown' }];
  const topics = { copies: {}, invoices: {}, unknown: {} };
  const topology = await testTopology({ propagator: 'log', topics, pipelines, handlers: [orders, later] });
  await topology.publish('items', [of('42', 'add', 7), of('bob', 'add', 42)]);
  for (const dryRun of [true, false])
    await assert.rejects(
      topology.erase('42', { dryRun }),
      /topic invoices may get other keys from pipeline later, and topic unknown .* pass \{ topics: \["copies"\] \}.* everywhere.*\(--topic copies --topic invoices --topic unknown\)/,
    );
  await assert.rejects(topology.erase('42', { pipelines: ['orders'] }), /topic by-order may get other keys/);
  assert.equal(await topicsWith(topology, '42', ['items', 'copies']), ['copies', 'items']);
  await topology.erase('42', { topics: ['copies'] });
  assert.equal(await topicsWith(topology, '42', ['items', 'copies', 'invoices']), ['invoices']);
  await topology.close();
});

t('it rejects for an output that a pipeline writes which it leaves out', async () => {
  const handlers = ['customers', 'orders'].map((name) => definePipeline(name, (from) => from(name).to('audit')));
  const topology = await testTopology({ propagator: 'log', topics: { audit: {} }, handlers });
  await topology.publish('orders', of('42', 'add'));
  await assert.rejects(topology.erase('42', { pipelines: ['customers'] }), /also written by pipeline orders/);
  assert.equal(await topicsWith(topology, '42', ['audit']), ['audit']);
  await topology.close();
});

t.run();
