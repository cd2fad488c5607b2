/** Erasing a key in a test topology, in memory and on the log. */

import { defineOperator } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import customer from '../../../../support/plugins/customer-handler.ts';
import { assert, suite } from '../../../../support/suite.ts';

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

t.run();
