/** Event time stands still while no events come. */

import window from '../../../../../plugins/operators/window.ts';
import { operatorBench, second } from '../../../../support/operator-bench.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('plugins/streams/windows without events');

t('without idleMs, the last window stays open', async () => {
  const bench = await operatorBench(window, { tumbling: { sizeMs: 10_000 } });
  bench.feed({ time: second(3), data: 1, partitionkey: 'k' });
  bench.nowMs += 86_400_000;
  assert.equal(bench.tick(), []);
  assert.is(bench.feed({ time: second(20), data: 1, partitionkey: 'k' }).length, 1);
});

t.run();
