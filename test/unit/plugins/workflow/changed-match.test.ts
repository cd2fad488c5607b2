/** An open wait follows the `match` of the deployed code, and the log says when that has changed. */

import { defineWorkflow, runsOf } from '../../../../plugins/workflow/index.ts';
import { MapZnodes, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, a changed match');

const orderWith = (match: Record<string, unknown>) =>
  defineWorkflow({
    name: 'order',
    version: 1,
    run: async (_, { waitFor }) => ((await waitFor('approved', { match, timeoutMs: 60_000 })) ? 'shipped' : 'refunded'),
  });

for (const [change, before, after, result, warning] of [
  ['repairs', { by: 'ad' }, { by: 'ada' }, 'shipped', /{"by":"ada"} in the code, and {"by":"ad"} in the stored run/],
  ['adds', {}, { by: 'bob' }, 'refunded', /{"by":"bob"} in the code, and none in the stored run/],
  ['removes', { by: 'bob' }, {}, 'shipped', /none in the code, and {"by":"bob"} in the stored run/],
  ['only reorders', { by: 'ada', level: 1 }, { level: 1, by: 'ada' }, 'shipped', null],
] as const)
  t(`after a deploy that ${change} a match, an order is ${result} with ${warning ? 'one' : 'no'} warning`, async () => {
    const place = { clock: new VirtualClock(), znodes: new MapZnodes() };
    const old = await testTopology({ ...place, handlers: [orderWith(before)] });
    const { key } = await runsOf(old, orderWith(before)).start(null);
    await old.close();
    const topology = await testTopology({ ...place, handlers: [orderWith(after)] });
    const orders = runsOf(topology, orderWith(after));
    await orders.send(key, 'approved', { by: 'ada', level: 1 });
    assert.is(await orders.result(key).finally(() => topology.close()), result);
    const lines = topology.lines.filter((line) => line.includes('the match of waitFor "approved"'));
    assert.is(lines.length, warning ? 1 : 0);
    if (warning) assert.match(lines.join(), warning);
  });

t.run();
