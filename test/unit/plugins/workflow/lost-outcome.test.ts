/** A rebalance discards a step's outcome that the cached run has seen already. */

import { propertiesOf } from '../../../../core/kit/properties.ts';
import { defineWorkflow } from '../../../../plugins/workflow/index.ts';
import { PathRig } from '../../../support/path-rig.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow/lost outcome');
t.after.each(() => PathRig.closeAll());

t('the step runs again when its partition comes back, and the run does not fail', async () => {
  let starts = 0;
  const use = defineWorkflow({
    name: 'order',
    startOn: 'job',
    async run(_, { key, step, sleep }): Promise<void> {
      if (key === 'other') return;
      await step('work', ({ signal }) => {
        starts += 1;
        return rig.clock.wait(1000, signal);
      });
      await sleep('rest', 1000);
    },
  });
  const rig = await PathRig.start({ handler: () => ({}), pipeline: { handler: { use } } });
  await rig.publish(['ada']);
  // The outcome queues behind the commit of the other key.
  const stop = rig.znodes.interfere((ops) =>
    ops.some(({ path }) => path.endsWith('/pipelines/p')) ? 'request lost' : 'none',
  );
  await rig.publish(['other']);
  await rig.clock.advance(1500);
  await rig.reassign();
  stop();
  await rig.clock.advance(30_000);
  const [run] = await rig.pipelines.keysOf('p').states({ key: 'ada', limit: 1 });
  assert.equal([propertiesOf(run?.state).status, starts], ['done', 2]);
  assert.match(rig.lines.join('\n'), /the step starts again if the run still needs it/);
});

t.run();
