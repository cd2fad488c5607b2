/** With default settings, a job or a workflow loses no start, no event and no failure. */

import { NonRetryableError } from '../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, type RunPlugin, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, nothing is dropped');
const [MINUTE, WEEK] = [60_000, 7 * 86_400_000];
const k = { key: 'k' };

let topology: TestTopology;
t.after.each(() => topology.close());

async function open(definition: RunPlugin, more: object = {}) {
  topology = await testTopology({ propagator: 'log', handlers: [definition], ...more });
  return runsOf(topology, definition);
}

const letters = () => topology.deadLetters().map(({ cause }) => cause.message);
const payoutOf = (settings: { readonly restart?: boolean } = {}) =>
  defineWorkflow({
    name: 'payout',
    ...settings,
    run: async ({ data }, { waitFor }) => [data, (await waitFor('go')).data],
  });

t('an outage holds the run of a workflow that names no version, and undoes nothing', async () => {
  const effects: string[] = [];
  const orders = await open(
    defineWorkflow({
      name: 'order',
      async run(_, { step }) {
        await step('charge', () => effects.push('charge'), { undo: () => effects.push('refund') });
        await step('ship', () => Promise.reject(new Error('the warehouse is down')));
      },
    }),
  );
  await orders.start(null, k);
  await topology.advance(MINUTE);
  const { phase, version } = (await orders.get('k')) ?? {};
  assert.equal([phase, version, effects], ['held', 1, ['charge']]);
});

t(
  'a second start with other data is one dead letter, and result rejects until the first call is repeated',
  async () => {
    const payouts = await open(payoutOf());
    await payouts.start(500, { ...k, id: 'first' });
    await payouts.send('k', 'go', 1);
    await topology.pause('payout');
    await payouts.start(900, { ...k, id: 'second' });
    const resuming = topology.clock.wait(1000, new AbortController().signal).then(() => topology.resume('payout'));
    await assert.rejects(payouts.result('k'), /latest start is a dead letter.*other data/);
    await resuming;
    await payouts.start(900, { ...k, id: 'second' });
    await assert.rejects(payouts.result('k'), /latest start is a dead letter.*other data/);
    assert.equal(await payouts.result('k', { id: 'first' }), [500, 1]);
    await payouts.start(500, k);
    assert.equal([await payouts.result('k'), letters().length], [[500, 1], 1]);
  },
);

for (const way of ['remove', 'restart'])
  t(`the redrive of a refused start runs after a ${way}`, async () => {
    const payouts = await open(payoutOf({ restart: way === 'restart' }));
    for (const cents of [500, 900]) await payouts.start(cents, k);
    await payouts.send('k', 'go', 1);
    if (way === 'remove') await payouts.remove('k');
    await topology.redrive('payout');
    await payouts.send('k', 'go', 2);
    assert.equal([await payouts.result('k'), letters()], [[900, 2], []]);
  });

t('an event for an ended run is one dead letter, a request rejects each time, and a repeat is harmless', async () => {
  const payouts = await open(payoutOf());
  await payouts.start(500, k);
  for (const _ of [1, 2]) await payouts.send('k', 'go', 1, { id: 'read' });
  assert.equal(letters(), []);
  for (const _ of [1, 2]) {
    await payouts.send('k', 'chargeback', 500, { id: 'late' });
    const request = topology.request('payout', { type: 'refund', id: 'asked', partitionkey: 'k' });
    await assert.rejects(request, /"refund" is unread: its run has ended/);
  }
  assert.match(letters().join(), /^[^,]*event "chargeback" is unread: its run has ended$/);
});

t('each event that a run leaves unread is a dead letter, and its redrive reaches the next run', async () => {
  const payouts = await open(payoutOf({ restart: true }));
  for (let n = 0; n < 60; n += 1) await payouts.send('k', 'go', n);
  await payouts.start('first', k);
  assert.equal([await payouts.result('k'), letters().length], [['first', 0], 59]);
  await payouts.start('second', k);
  await topology.redrive('payout');
  assert.equal(await payouts.result('k'), ['second', 1]);
});

t('a filter in a second pipeline keeps unrelated events out of the dead letters', async () => {
  const operators = [{ use: 'filter', options: { where: { part: 'type', in: ['start', 'go'] } } }];
  const payouts = await open(payoutOf(), { pipelines: [{ name: 'sift', topic: 'payments', operators, to: 'payout' }] });
  for (const partitionkey of ['k', 'cancelled'])
    await topology.publish('payments', { type: 'start', partitionkey, data: 500 });
  for (const partitionkey of ['k', 'no run']) await topology.publish('payments', { type: 'viewed', partitionkey });
  await topology.publish('payments', { type: 'go', partitionkey: 'k', data: 1 });
  await topology.advance(MINUTE);
  assert.equal(await payouts.result('k'), [500, 1]);
  await payouts.cancel('cancelled');
  await assert.rejects(payouts.result('cancelled'), /cancelled/);
  await topology.advance(2 * WEEK);
  assert.equal(letters(), []);
});

const mailOf = (settings: { readonly keepMs?: number } = {}) =>
  defineJob({
    name: 'mail',
    ...settings,
    run: ({ data }) => (data === 'bad' ? Promise.reject(new NonRetryableError('bounced')) : 'sent'),
  });

for (const [name, before] of Object.entries({ 'the default': {}, "a week's timer": { keepMs: WEEK } }))
  t(`a job that has failed with ${name} stays until you remove it, while others expire`, async () => {
    const old = await open(mailOf(before));
    await old.start('good', { key: 'good' });
    for (const key of ['bad', 'dismissed']) await old.start('bad', { key });
    await old.cancel('dismissed');
    const { clock, znodes } = topology;
    await topology.close();
    const mails = await open(mailOf(), { clock, znodes, seed: 2 });
    await topology.advance(2 * WEEK);
    assert.equal(await topology.countStates('mail', { by: 'status' }), { failed: 1 });
    assert.is(await mails.remove('bad'), 1);
  });

t.run();
