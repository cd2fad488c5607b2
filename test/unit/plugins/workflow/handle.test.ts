/** `runsOf` beside other features: shared topics, renames, restarts and schemas. */

import { fields, number } from '../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, retryRun, runsOf, type WorkflowRun } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, the handle');
const MINUTE = 60_000;
const k = { key: 'k' };

let topology: TestTopology;
let effects: string[];
t.before.each(() => {
  effects = [];
});
t.after.each(() => topology.close());

const failure = (promise: Promise<unknown>) => promise.then(() => 'no failure', String);
const workflow = (name: string) =>
  defineWorkflow({
    name,
    topic: 'orders',
    version: 1,
    restart: true,
    async run({ data }, { step, waitFor }) {
      await step('do', () => effects.push(`${name} ${data}`), {
        undo: (_, { signal }) => topology.clock.wait(1000, signal).then(() => effects.push(`undo ${name}`)),
      });
      return (await waitFor('approved', { timeoutMs: 10 * MINUTE }))?.data ?? data;
    },
  });
const [order, mail] = [workflow('order'), workflow('mail')];

for (const which of ['key', 'selection'])
  t(`a cancel by ${which} spares the other workflows of the topic`, async () => {
    topology = await testTopology({ propagator: 'log', handlers: [order, mail] });
    const mails = runsOf(topology, mail);
    await mails.start(1, k);
    await topology.advance(MINUTE);
    await (which === 'key' ? mails.cancel('k') : mails.cancel({}));
    assert.equal([await runsOf(topology, order).result('k'), effects.slice(2)], [1, ['undo mail']]);
  });

for (const pipeline of ['order', 'eu', 'europe'])
  t(`a stored cancel for ${pipeline} spares the definition's other pipeline`, async () => {
    const same = { topic: 'orders', handler: order };
    topology = await testTopology({
      propagator: 'log',
      pipelines: [
        { name: 'order', ...same },
        { name: 'europe', formerly: 'eu', ...same },
      ],
    });
    // As in a web process that reaches no worker.
    const refuse = () => Promise.reject(new Error('away'));
    const away = { publish: topology.publish.bind(topology), peek: refuse, peekUntil: refuse };
    for (const [key, runtime] of Object.entries({ near: topology, away: away as unknown as TestTopology })) {
      const runs = runsOf(runtime, order, { pipeline });
      await runs.start(1, { key });
      await runs.cancel(key);
      await topology.advance(MINUTE);
      const statusIn = async (name: string) => (await runsOf(topology, order, { pipeline: name }).get(key))?.status;
      const other = pipeline === 'order' ? 'europe' : 'order';
      assert.equal([await statusIn(pipeline), await statusIn(other)], ['cancelled', 'running']);
    }
  });

t('a retry spares the other jobs of the topic', async () => {
  const job = (name: string) =>
    defineJob({ name, topic: 'in', retry: { attempts: 1 }, run: () => Promise.reject(effects.push(name)) });
  topology = await testTopology({ propagator: 'log', handlers: [job('a'), job('b')] });
  const jobs = runsOf(topology, job('a'));
  await jobs.start(1, k);
  await topology.advance(MINUTE);
  await jobs.retry('k');
  await topology.advance(MINUTE);
  assert.equal(effects.slice(2), ['a']);
});

t('a cancel reaches a pipeline that is renamed with its workflow', async () => {
  topology = await testTopology({
    propagator: 'log',
    pipelines: [{ name: 'purchase', formerly: 'order', topic: 'orders', handler: order }],
  });
  const runs = runsOf(topology, workflow('purchase'));
  await runs.start(1, k);
  await runs.cancel('k');
  assert.match(await failure(runs.result('k')), /is cancelled/);
  assert.match(await failure(runsOf(topology, mail).cancel('k')), /RangeError.*mail/);
});

t('with restart, the first start after a cancel runs once the undo has ended, with its own events', async () => {
  topology = await testTopology({ propagator: 'log', handlers: [order] });
  const runs = runsOf(topology, order);
  await runs.start(1, k);
  await topology.advance(MINUTE);
  await runs.cancel('k');
  await runs.send('k', 'approved', 'for the first');
  for (const data of [2, 3, 2]) await runs.start(data, k);
  await runs.send('k', 'approved', 'for the second');
  assert.equal([await runs.result('k'), effects], ['for the second', ['order 1', 'undo order', 'order 2']]);
});

t("a start that the worker's schema refuses does not get the result of an earlier one", async () => {
  const job = defineJob({ name: 'job', input: fields({ n: number() }), run: ({ data }) => data.n });
  topology = await testTopology({ propagator: 'log', handlers: [job] });
  const ofOldServer = runsOf(topology, defineJob({ name: 'job', run: () => 0 }));
  const resultOf = (n: unknown) => ofOldServer.start({ n }, k).then(() => ofOldServer.result('k'));
  assert.equal(await resultOf(1), 1);
  assert.match(await failure(resultOf('two')), /latest start is a dead letter.*schema/);
  assert.equal([await resultOf(3), topology.deadLetters().length], [3, 1]);
  await ofOldServer.start({ n: 'four' }, { key: 'new' });
  assert.match(await failure(ofOldServer.result('new')), /latest start is a dead letter.*schema/);
});

t('with a timeout of 0, result asks once', async () => {
  topology = await testTopology({ propagator: 'log', handlers: [order] });
  const runs = runsOf(topology, order);
  await runs.start(1, k);
  assert.match(await failure(runs.result('k', { timeoutMs: 0 })), /has not ended within 0 ms$/);
  await topology.advance(20 * MINUTE);
  assert.is(await runs.result('k', { timeoutMs: 0 }), 1);
});

t('a stream waits for its run, and completes when its key is erased', async () => {
  topology = await testTopology({ propagator: 'log', handlers: [order] });
  const runs = runsOf(topology, order);
  let isOpen = true;
  const ended = runs
    .stream('k')
    .forEach(() => {})
    .then(() => (isOpen = false));
  await topology.advance(MINUTE);
  await runs.start(1, k);
  await topology.advance(MINUTE);
  assert.ok(isOpen);
  await topology.erase('k');
  await ended;
});

t("retryRun reaches a job although its pipeline's filter lets only starts through", async () => {
  let attempts = 0;
  const run = () => (++attempts === 1 ? Promise.reject(new Error('down')) : 'sent');
  const use = defineJob({ name: 'news', retry: { attempts: 1 }, run });
  const operators = [{ use: 'filter', options: { where: { part: 'data', above: 0 } } }];
  topology = await testTopology({
    propagator: 'log',
    pipelines: [{ name: 'news', topic: 'news', operators, handler: { use, order: 'key' } }],
  });
  await topology.publish('news', { type: 'start', partitionkey: 'k', data: 1 });
  await topology.advance(MINUTE);
  await retryRun(topology, 'news', 'k');
  await topology.advance(MINUTE);
  assert.is((await topology.stateOf<WorkflowRun>('news', 'k'))?.result, 'sent');
});

t.run();
