/** The sweep of expired runs (E445), and `remove` (E446). */

import { lastValueFrom, toArray } from 'rxjs';
import { NonRetryableError } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type RunPlugin,
  type RunsHandle,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, removal');
const HOUR = 3_600_000;
/** More than a page. */
const MANY = 120;

let topology: TestTopology;
let calls: unknown[];
t.before.each(() => {
  calls = [];
});
t.after.each(() => topology.close());

function work(data: unknown, { write }: { write(chunk: unknown): void }): unknown {
  calls.push(data);
  if (data === 'bad') throw new NonRetryableError('bad');
  if (data === 'down') throw new Error('down');
  if (typeof data === 'number') write(data);
  return data;
}

const common = { name: 'work', keepMs: HOUR, retry: { attempts: 1 } };
const job = defineJob({ ...common, run: ({ data }, context) => work(data, context) });
const workflow = defineWorkflow({
  ...common,
  version: 1,
  run: ({ data }, { step }) => step('work', (context) => work(data, context)),
});

async function open(plugin: RunPlugin, ...others: RunPlugin[]) {
  topology = await testTopology({ propagator: 'log', handlers: [plugin, ...others], realWaitMs: 0 });
  return runsOf(topology, plugin);
}

const fill = (runs: RunsHandle, prefix: string, length: number, data = 'ok') =>
  Promise.all(Array.from({ length }, (_, at) => runs.start(data, { key: `${prefix}${at}` })));
const keysLeft = async () => (await collect(topology.states('work', { raw: true }))).map(({ key }) => key);

for (const [kind, plugin] of Object.entries({ job, workflow })) {
  t(`an expired ${kind} is no waiting work, and goes with its entries without a call of its handler`, async () => {
    const runs = await open(plugin);
    await fill(runs, 'k', MANY);
    await runs.start('x'.repeat(20_000));
    await topology.advance(HOUR - 1);
    await topology.pause('work');
    await topology.advance(HOUR);
    const { work, handled, lateTimers } = await topology.statusOf('work');
    assert.equal([work.waiting, lateTimers, (await runs.counts()).done], [0, null, MANY + 1]);
    await topology.resume('work');
    await topology.advance(0);
    assert.equal([await keysLeft(), (await topology.statusOf('work')).handled], [[], handled]);
  });

  t(
    `the repeated start of a ${kind} runs only if it was stored after the expiry, however late it is read`,
    async () => {
      const runs = await open(plugin);
      const start = (key: string) => runs.start(key, { key, id: 'once' });
      for (const key of ['early', 'late']) await runs.result((await start(key)).key);
      await topology.pause('work');
      await runs.start('other');
      await topology.advance(HOUR - 1000);
      await start('early');
      await topology.advance(2000);
      await start('late');
      await topology.resume('work');
      await topology.advance(1000);
      assert.equal(calls.sort(), ['early', 'late', 'late', 'other']);
      assert.equal([await runs.get('early'), await runs.result('late')], [undefined, 'late']);
    },
  );

  t(`remove counts the ended ${kind}s that it selects, and spares open ones`, async () => {
    const runs = await open(plugin);
    await Promise.all([fill(runs, 'a/', MANY), fill(runs, 'b/', 2), fill(runs, 'a/bad', 3, 'bad')]);
    for (const key of ['a/open', 'unwanted']) await runs.start('ok', { key, delayMs: HOUR });
    await topology.advance(1000);
    await runs.cancel('unwanted');
    const removed: number[] = [];
    for (const which of ['unwanted', 'unwanted', 'a/open', { phase: 'failed' }, { prefix: 'a/' }] as const)
      removed.push(await runs.remove(which));
    assert.equal(removed, [1, 0, 0, 3, MANY]);
    assert.equal(await keysLeft(), ['a/open', 'b/0', 'b/1']);
    const [first, second] = await Promise.all([runs.remove({}), runs.remove({})]);
    assert.is(first + second, 2);
  });

  t(`the callers of a removed ${kind} get its end, and its key forgets its id and its stream`, async () => {
    const runs = await open(plugin);
    const streamed = async () =>
      (await lastValueFrom(runs.stream('k').pipe(toArray())))
        .filter(({ type }) => type === 'data' || type === 'ended')
        .map(({ data }) => data);
    for (const data of [1, 2]) {
      await runs.start(data, { key: 'k', id: 'once' });
      await topology.advance(1000);
      assert.equal(await Promise.all([runs.result('k'), streamed(), runs.remove('k')]), [data, [data, 'done'], 1]);
      await assert.rejects(runs.result('k'), /has no run/);
    }
  });
}

t('remove spares the jobs that start after it, also under a selected key', async () => {
  const jobs = await open(job);
  await fill(jobs, 'k', MANY);
  await topology.advance(1000);
  const removing = jobs.remove({});
  await Promise.all(['k0', 'k99', 'new'].map((key) => jobs.start('later', { key })));
  await removing;
  await topology.advance(1000);
  assert.equal(await keysLeft(), ['k0', 'k99', 'new']);
});

t('remove spares a run that the command of a selection has yet to reach', async () => {
  const runs = await open(workflow);
  await Promise.all([fill(runs, 'a', 1, 'bad'), fill(runs, 'b', 1, 'bad')]);
  await topology.advance(1000);
  await topology.pause('work');
  assert.is(await runs.cancel({ prefix: 'a', status: 'failed' }), 1);
  assert.equal([await runs.remove({ status: 'failed' }), await keysLeft()], [1, ['a0']]);
  await topology.resume('work');
  await topology.advance(1000);
  assert.is(await runs.remove({}), 1);
});

t('remove spares a child for as long as its parent needs it', async () => {
  const parent = defineWorkflow({
    name: 'parent',
    version: 1,
    async run(_, { child }) {
      for (const key of ['ok', 'down']) await child(key, job, key, { key });
    },
  });
  const jobs = await open(job, parent);
  const parents = runsOf(topology, parent);
  await parents.start(null, { key: 'p' });
  await topology.advance(1000);
  assert.equal([(await parents.get('p'))?.phase, (await jobs.get('down'))?.phase], ['held', 'failed']);
  assert.equal([await jobs.remove({}), await jobs.remove('down'), await keysLeft()], [1, 0, ['down']]);
  await parents.cancel('p');
  await assert.rejects(parents.result('p'), /is cancelled/);
  assert.is(await jobs.remove({}), 1);
});

t('a removed job no longer counts as a recent failure', async () => {
  const jobs = await open(job);
  for (const key of ['first', 'second'])
    await assert.rejects(jobs.result((await jobs.start('down', { key })).key), /down/);
  await jobs.remove('first');
  assert.is((await topology.statusOf('work')).signs?.failedRuns?.count, 1);
});

t('remove refuses a choice that may be a mistake', async () => {
  const jobs = await open(job);
  await fill(jobs, 'k', 1);
  await assert.rejects(jobs.remove({ prefix: undefined }), /needs a string as its prefix/);
  await assert.rejects(jobs.remove({ phase: 'waiting' }), /only ended runs.*cancel them first/);
  await assert.rejects(jobs.remove({ staus: 'failed' } as never), /staus/);
  await assert.rejects(jobs.remove(undefined as never), /needs a key/);
  await assert.rejects(jobs.remove(''), /expected a run's key/);
  assert.equal(await keysLeft(), ['k0']);
});

t('remove says why it leaves a job that was cancelled in a paused pipeline', async () => {
  const runs = await open(job);
  const warnings = () => topology.lines.filter((line) => line.includes('remove spares'));
  for (const key of ['a', 'b']) await runs.start('ok', { key, delayMs: HOUR });
  await topology.pause('work');
  assert.equal([await runs.remove({}), warnings()], [0, []]);
  assert.is(await runs.cancel({ prefix: 'a' }), 1);
  assert.is(await runs.remove('a'), 0);
  assert.match(warnings().join(), 'resume the pipeline');
  await runs.cancel('b');
  await assert.rejects(runs.remove('b'), /is paused/);
  await topology.resume('work');
  await topology.advance(1000);
  assert.equal([await runs.remove({}), warnings().length], [2, 1]);
});

t.run();
