/** Bugs in the plugin, which this file plants in its tables of actions. */

import { CANCEL_ACTIONS, OUTCOME_ACTIONS } from '../../../../plugins/job/actions.ts';
import type { Job } from '../../../../plugins/job/record.ts';
import { defineJob, type RunsHandle, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { takeViolations } from '../../../support/violations.ts';

const t = suite('plugins/job, invariants');
const { end } = OUTCOME_ACTIONS;
const { cancel } = CANCEL_ACTIONS;
const mail = defineJob({ name: 'mail', run: ({ data }) => data });
let topology: TestTopology;
let mails: RunsHandle;

function fixBugs(): void {
  OUTCOME_ACTIONS.end = end;
  CANCEL_ACTIONS.cancel = cancel;
}

t.before.each(async () => {
  topology = await testTopology({ handlers: [mail] });
  mails = runsOf(topology, mail);
});

t.after.each(async () => {
  fixBugs();
  await topology.close();
});

const BUGS: Readonly<Record<string, Partial<Job>>> = {
  'a job that is done has its result': { result: undefined },
  'a job that is done or has failed has no task': { task: 'left over' },
  'a job has a due time exactly while it is delayed': { dueAtMs: 1 },
  'a job has an end time exactly once it has ended': { phase: 'held' },
};

for (const [rule, damage] of Object.entries(BUGS))
  t(`an outcome that would break "${rule}" fails only its job, which a retry continues`, async () => {
    OUTCOME_ACTIONS.end = (turn, job, input) => {
      end(turn, job, input);
      if (job.result?.value === 'buggy') Object.assign(job, damage);
    };
    for (const key of ['buggy', 'other']) await mails.start(key, { key });
    assert.is(await mails.result('other'), 'other');
    await assert.rejects(mails.result('buggy'), new RegExp(`is failed.*would break the rule "${rule}"`));
    assert.match(takeViolations().join('\n'), rule);
    fixBugs();
    await mails.retry('buggy');
    assert.is(await mails.result('buggy'), 'buggy');
  });

t('a cancel that would break a rule changes nothing, and becomes a dead letter', async () => {
  await mails.start(1, { key: 'k', delayMs: 60_000 });
  const before = await mails.get('k');
  CANCEL_ACTIONS.cancel = (turn, job, why) => {
    cancel(turn, job, why);
    job.dueAtMs = 1;
  };
  await mails.cancel('k');
  assert.match(takeViolations().join('\n'), 'a job has a due time');
  assert.equal([await mails.get('k'), topology.deadLetters().length], [before, 1]);
  fixBugs();
  await topology.redrive('mail');
  await assert.rejects(mails.result('k'), /is cancelled/);
});

t.run();
