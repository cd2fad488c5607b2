import { testTopology } from '../../../../runtime/app/testing.ts';
import { LINES_MAX, TopologyRecord } from '../../../../runtime/testing/topology-record.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/testing/topology-record');

t('a topic with more events than are kept cannot be read until forget()', async () => {
  const topology = await testTopology({ pipelines: [{ name: 'p', topic: 'orders' }], eventsMax: 3 });
  try {
    await topology.play('orders', 'abc');
    await topology.expect('orders', 'abc|');
    await topology.publish('orders', [{ type: 'd' }]);
    const refused = await assert.rejects(topology.expect('orders', 'abc|'), RangeError);
    assert.match(refused.message, /topic orders had 4 events, but only 3 are kept: raise eventsMax/);
    topology.forget();
    await topology.publish('orders', [{ type: 'e' }]);
    assert.equal(
      topology.events('orders').map(({ atMs, event }) => [atMs, event.type]),
      [[30, 'e']],
    );
  } finally {
    await topology.close();
  }
});

t('an invalid eventsMax is refused', async () => {
  const refused = await assert.rejects(testTopology({ pipelines: [], eventsMax: 0 }), RangeError);
  assert.match(refused.message, /as eventsMax, found 0/);
});

t('the last log lines are kept', () => {
  const record = new TopologyRecord();
  for (let line = 0; line <= LINES_MAX; line += 1) record.log.info(`line ${line}`);
  assert.equal([record.lines.length, record.lines[0]], [LINES_MAX, 'line 1']);
});

t.run();
