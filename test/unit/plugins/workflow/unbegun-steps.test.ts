/** A step that is known not to have begun has no undo, wherever it has waited. */

import { NonRetryableError, UnavailableError } from 'threadkeeper/plugin';
import { MapZnodes, type TestTopology, testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, type ProvidedContext, runsOf } from 'threadkeeper/workflow';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, unbegun steps');
let topology: TestTopology;
let calls: string[];

t.before.each(() => {
  calls = [];
});
t.after.each(() => topology.close());

function charge({ key, step }: Pick<ProvidedContext, 'key' | 'step'>, work = (): unknown => null, options = {}) {
  const action = () => {
    calls.push(`charge ${key}`);
    return work();
  };
  return step('charge', action, { undo: () => calls.push(`refund ${key}`), ...options });
}

const slowly = () => topology.clock.wait(5000, new AbortController().signal);

async function open(run: (context: ProvidedContext) => Promise<unknown>, definition: object, config: object = {}) {
  const order = defineWorkflow({ name: 'order', ...definition, run: (_, context) => run(context) });
  topology = await testTopology({ handlers: [order], realWaitMs: 0, ...config });
  return runsOf(topology, order);
}

t('a cancel in a pause undoes only the steps before it', async () => {
  const orders = await open(async (context) => {
    await context.step('reserve', () => {}, { undo: () => calls.push('release') });
    await context.waitFor('approved');
    await charge(context);
  }, {});
  await orders.start(null, { key: 'a' });
  await orders.pause();
  await topology.publish('order', { type: 'approved', partitionkey: 'a' });
  await orders.cancel('a');
  await orders.resume();
  assert.equal([(await orders.get('a'))?.phase, calls], ['cancelled', ['release']]);
});

for (const [place, limits, options] of [
  ['a slot', { concurrency: 1 }, {}],
  ['a limiter', {}, { limiter: 'bank' }],
] as const)
  t(`a step that waits for ${place} is not undone`, async () => {
    const config = { limiters: { bank: { concurrent: 1 } } };
    const orders = await open((context) => charge(context, slowly, options), { ...limits }, config);
    for (const key of ['a', 'b']) await orders.start(null, { key });
    await orders.cancel('b');
    await topology.advance(60_000);
    assert.equal([(await orders.get('b'))?.phase, calls], ['cancelled', ['charge a']]);
  });

t('a failure does not undo the waiting step of another branch', async () => {
  const orders = await open(async (context) => {
    const refuse = async () => {
      await context.sleep('check', 1000);
      throw new NonRetryableError('fraud');
    };
    await Promise.all([charge(context), refuse()]);
  }, {});
  await orders.pause();
  await orders.start(null, { key: 'a' });
  await topology.advance(2000);
  await orders.resume();
  assert.equal([(await orders.get('a'))?.phase, calls], ['failed', []]);
});

for (const [what, work, options] of [
  ['is aborted', slowly, { abortOnCancel: true }],
  ['waits for its retry', () => Promise.reject(new Error('reset')), {}],
  ['waits through an outage', () => Promise.reject(new UnavailableError('down')), {}],
  ['throws after the cancel', () => slowly().then(() => Promise.reject(new Error('reset'))), {}],
] as const)
  t(`a step that has begun and ${what} is undone`, async () => {
    const orders = await open((context) => charge(context, work, options), {});
    await orders.start(null, { key: 'a' });
    await orders.cancel('a');
    await topology.advance(60_000);
    assert.equal(calls, ['charge a', 'refund a']);
  });

t('a step that another process may have begun is undone', async () => {
  const znodes = new MapZnodes();
  const before = await open(charge, { version: 1 }, { znodes });
  await before.pause();
  await before.start(null, { key: 'a' });
  await topology.close();
  const orders = await open(charge, { version: 1 }, { znodes });
  await orders.cancel('a');
  await orders.resume();
  assert.equal(calls, ['refund a']);
});

for (const [kind, payment] of Object.entries({
  job: defineJob({ name: 'payment', run: () => void calls.push('charge') }),
  workflow: defineWorkflow({ name: 'payment', version: 1, run: async (_, context) => void (await charge(context)) }),
}))
  t(`a child ${kind} that waits in a pause is not undone`, async () => {
    const order = defineWorkflow({
      name: 'order',
      version: 1,
      run: (_, { child }) => child('pay', payment, null, { undo: () => calls.push('refund') }),
    });
    topology = await testTopology({ handlers: [order, payment] });
    const orders = runsOf(topology, order);
    await topology.pause('payment', { only: 'tasks' });
    await orders.start(null, { key: 'a' });
    await orders.cancel('a');
    await topology.resume('payment');
    assert.equal([(await orders.get('a'))?.phase, calls], ['cancelled', []]);
  });

t.run();
