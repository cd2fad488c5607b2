/** The internal codes of errors: what they steer, and where they must never show. */

import { hasCode } from '../../../../core/kit/errors.ts';
import { defineJob, type RunsRuntime, retryRun, runsOf } from '../../../../plugins/workflow/index.ts';
import { errorOf, failureOf } from '../../../../runtime/app/calls/link/messages.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/job, codes of errors');

let topology: TestTopology;
let refusal: unknown;
let attempts: number;
function run(): never {
  attempts += 1;
  throw refusal;
}
const mail = defineJob({ name: 'mail', retry: { attempts: 1 }, run });

t.before.each(async () => {
  attempts = 0;
  topology = await testTopology({ handlers: [mail] });
  refusal = await topology.publish('typo', { type: 'note' }).catch((error: unknown) => error);
});
t.after.each(() => topology.close());

t('a code crosses a link, and is not stored with the job that fails with its error', async () => {
  refusal = errorOf(JSON.parse(JSON.stringify(failureOf(refusal))));
  assert.ok(refusal instanceof RangeError && hasCode(refusal, 'UNKNOWN_TOPIC'));
  await runsOf(topology, mail).start(1, { key: 'k' });
  const shown = JSON.stringify([refusal, await topology.stateOf('mail', 'k')]);
  assert.match(shown, 'no pipeline has the topic typo');
  assert.not(shown.includes('UNKNOWN_TOPIC'));
});

t('a start is published again only for an unknown topic', async () => {
  async function publishesAfter(error: unknown): Promise<number> {
    let count = 0;
    topology.publish = async () => {
      count += 1;
      throw error;
    };
    await assert.rejects(runsOf(topology, mail).start(1), /topic|large/);
    return count;
  }
  assert.equal([await publishesAfter(refusal), await publishesAfter(new RangeError('it is too large'))], [2, 1]);
});

t('runsOf and retryRun refuse a hand-written runtime, and name the test kit', async () => {
  const fake = unchecked<RunsRuntime>({ publish() {}, stateOf() {}, setState() {} });
  assert.throws(() => runsOf(fake, mail), /runsOf needs an app.*testTopology/);
  await assert.rejects(retryRun(fake, 'mail', 'k'), /retryRun needs an app.*testTopology/);
});

t('a stored retry timer of an earlier release retries its job once', async () => {
  await runsOf(topology, mail).start(1, { key: 'k' });
  const labels = { workflow: 'mail', status: 'running' };
  await topology.setState('mail', 'k', { timers: { retry: { afterMs: 0 } }, labels });
  await topology.advance(60_000);
  assert.equal([attempts, await topology.countStates('mail', { by: 'status' })], [2, { failed: 1 }]);
});

t.run();
