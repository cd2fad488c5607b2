/** A bug in the plugin, which this file plants: a run that returns loses its starting event. */

import { defineWorkflow, runsOf } from '../../../../plugins/workflow/index.ts';
import { Run } from '../../../../plugins/workflow/stored/run.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { takeViolations } from '../../../support/violations.ts';

const t = suite('plugins/workflow, invariants');
const RULE = /would break the rule "a started run has its event"/;
const { setResult } = Run.prototype;
let topology: TestTopology;

function plantBug(): void {
  Run.prototype.setResult = function (this: Run, result) {
    setResult.call(this, result);
    if (result?.value === 'buggy') this.setStart(undefined);
  };
}

function fixBug(): void {
  Run.prototype.setResult = setResult;
}

t.after.each(async () => {
  fixBug();
  await topology.close();
});

for (const last of ['start', 'step', 'sleep', 'event'] as const)
  t(
    `a turn after a ${last} that would break an invariant commits nothing, holds its run, and fails the tests`,
    async () => {
      const flow = defineWorkflow({
        name: 'flow',
        version: 1,
        async run(_, { key, step, sleep, waitFor, emit }) {
          if (last === 'step') await step('work', () => {});
          if (last === 'sleep') await sleep('nap', 1000);
          if (last === 'event') await waitFor('go');
          emit('note', 'out', { type: key });
          return key;
        },
      });
      topology = await testTopology({ propagator: 'log', topics: { out: {} }, handlers: [flow] });
      const runs = runsOf(topology, flow);
      const emitted = () => topology.events('out').map(({ event }) => event.type);
      plantBug();
      for (const key of ['buggy', 'other']) {
        await runs.start('data', { key });
        if (last === 'event') await runs.send(key, 'go');
      }
      assert.is(await runs.result('other'), 'other');
      await topology.advance(60_000);

      const { status, error, event, result } = (await runs.get('buggy')) ?? {};
      assert.equal([status, event?.data, result], ['held', 'data', undefined]);
      assert.equal([emitted(), topology.deadLetters()], [['other'], []]);
      assert.match(String(error), RULE);
      assert.match(topology.lines.join('\n'), RULE);
      // The ledger fails each test file that leaves one of these.
      assert.match(takeViolations().join('\n'), RULE);

      fixBug();
      await runs.retry('buggy');
      assert.equal([await runs.result('buggy'), emitted()], ['buggy', ['other', 'buggy']]);
    },
  );

t.run();
