/** Erasing a key in a test topology, in memory and on the log. */

import { defineOperator } from 'threadkeeper/plugin';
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
    const { left } = await topology.erase('ada');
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
  await assert.rejects(topology.erase(misplaced), /found dryRun: options go in the second argument/);
  await assert.rejects(topology.erase('ada', misplaced), /keys or a prefix, not both/);
  await assert.rejects(topology.erase({ prefix: '' }), /would erase every key/);
  await assert.rejects(topology.erase({ prefix: '😀'.slice(0, 1) }), /whole characters/);
  assert.is((await topology.erase({ prefix: 'acme/' })).found?.count, count);
  assert.is((await topology.erase({ prefix: 'acme/' }, { dryRun: true })).found?.count, 0);
  await topology.close();
});

t.run();
