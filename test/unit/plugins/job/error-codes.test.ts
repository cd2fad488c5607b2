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

t('a start is published again only for an unknown topic, also if an older process sends no code', async () => {
  async function publishesAfter(error: unknown, more: object): Promise<number> {
    let count = 0;
    const publish = async () => {
      count += 1;
      throw error;
    };
    await assert.rejects(runsOf(unchecked<RunsRuntime>({ publish, ...more }), mail).start(1), /topic|large/);
    return count;
  }
  const errors = [refusal, new RangeError('there is no topic mail: create it'), new RangeError('it is too large')];
  assert.equal(await Promise.all(errors.map((error) => publishesAfter(error, { peek() {} }))), [2, 2, 1]);
  assert.is(await publishesAfter(new RangeError('rpc: unknown topic'), {}), 2, 'a hand-written runtime');
});

t('retryRun sets a timer if the runtime lacks the command, or its worker refuses that as unknown', async () => {
  await runsOf(topology, mail).start(1, { key: 'k' });
  const basic = { stateOf: topology.stateOf.bind(topology), setState: topology.setState.bind(topology) };
  const commandRun = () => Promise.reject(new Error('refused', { cause: { code: 'UNKNOWN_REQUEST' } }));
  for (const runtime of [basic, { ...basic, commandRun }]) {
    await retryRun(runtime, 'mail', 'k');
    await topology.advance(1);
  }
  assert.is(attempts, 3);
});

t.run();
