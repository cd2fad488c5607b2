/** Many runs with large values leave the event loop its turns. */

import { defineWorkflow } from '../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, large copies');

t('of the runs that get a large value at one moment, only a few continue in each turn', async () => {
  const counts = { inTurn: 0, most: 0 };
  const flow = defineWorkflow({
    name: 'flow',
    version: 1,
    async run(_, { waitFor }) {
      await waitFor('rows');
      if (counts.inTurn === 0) setImmediate(() => (counts.inTurn = 0));
      counts.most = Math.max(counts.most, ++counts.inTurn);
    },
  });
  const topology = await testTopology({ handlers: [flow] });
  try {
    await topology.publish(
      'flow',
      Array.from({ length: 40 }, (_, n) => ({ type: 'start', partitionkey: `${n}` })),
    );
    const data = ['x'.repeat(100_000)];
    await topology.publish(
      'flow',
      Array.from({ length: 40 }, (_, n) => ({ type: 'rows', partitionkey: `${n}`, data })),
    );
    await topology.advance(10_000);
    assert.equal(await topology.countStates('flow', { by: 'status' }), { done: 40 });
    assert.ok(counts.most <= 10, `${counts.most} runs continued in one turn`);
  } finally {
    await topology.close();
  }
});

t.run();
