/** Jobs on real threads and disks, over `log` and `kafka`. `JOBS=200000` sets the size of the large backlog. */

import { firstValueFrom } from 'rxjs';
import { defineHandler } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, type RunsHandle, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { startTestEnsemble } from '../../runtime/app/testing.ts';
import { DiskStore } from '../../runtime/events/store/disk-store.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const JOBS = Number(process.env.JOBS ?? 3000);
const t = suite('scenario/jobs', { timeoutMs: 120_000 + 10 * JOBS });

let isDown = false;
const job = defineJob({ name: 'job', run: ({ data }, { write }) => write(data) ?? data });
const order = defineWorkflow({
  name: 'order',
  version: 1,
  run: (_, { call }) => call('charge', 'bank', { type: 'due' }),
});
const handle = async () => (isDown ? await Promise.reject(new Error('down')) : { reply: 'paid' });
const bank = defineHandler({ name: 'bank', retry: { attempts: 1 }, create: () => ({ handle }) });

let app: Runtime;
const closers: (() => unknown)[] = [];
t.after.each(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function open(use: 'log' | 'kafka'): Promise<RunsHandle> {
  const directory = makeTemporaryDirectory('jobs');
  const broker = use === 'kafka' ? await startTestEnsemble({ replicas: 1, kafka: true }) : null;
  closers.push(
    directory.remove,
    () => broker?.close(),
    () => app?.close(),
  );
  const propagator = { use, options: { partitions: 2, ...(broker && { brokers: broker.kafka.bootstrapServers }) } };
  const pipelines = [job, order, bank].map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  app = await start({
    log() {},
    config: { ensemble: { clientPort: 0, replicas: 1, dataDir: directory.path }, propagator, pipelines },
  });
  return runsOf(app, job);
}

const fill = (jobs: RunsHandle, length: number) => Promise.all(Array.from({ length }, () => jobs.start(0)));

for (const use of ['log', 'kafka'] as const)
  t(`over ${use}, a cancel covers unhandled starts and no later one, and a retry redrives a held call`, async () => {
    const jobs = await open(use);
    await jobs.pause();
    await fill(jobs, 150);
    const decided = firstValueFrom(jobs.changes$);
    const cancelled = jobs.cancel({});
    await decided;
    await jobs.start('first', { key: 'later' });
    assert.is(await cancelled, 150);
    await jobs.resume();
    assert.is(await jobs.result('later'), 'first');
    await jobs.start('second', { key: 'later' });
    const text = await jobs.streamResponse('later', new Request('http://localhost/')).text();
    assert.equal(text.match(/"(first|second|ended)"/g), ['"second"', '"ended"', '"ended"']);
    await eventually(async () => (await jobs.counts()).cancelled === 150);

    const orders = runsOf(app, order);
    isDown = true;
    const { key } = await orders.start();
    await eventually(async () => (await orders.counts()).held === 1);
    isDown = false;
    await orders.retry(key);
    assert.equal([await orders.result(key), await app.deadLetters('bank')], ['paid', []]);
  });

t('a job whose start is being handled counts as waiting', async () => {
  const jobs = await open('log');
  await jobs.pause();
  const filling = fill(jobs, 500);
  let most = 0;
  while ((await app.statusOf('job')).handled < 500) {
    most = Math.max(most, (await jobs.counts()).running);
    await new Promise(setImmediate);
  }
  await filling;
  assert.is(most, 0);
});

t('counts and the first page read at most twice the records with a larger backlog', async () => {
  const jobs = await open('log');
  const { get, keys } = DiskStore.prototype;
  let [reads, waiting] = [0, 0];
  closers.push(() => Object.assign(DiskStore.prototype, { get, keys }));
  DiskStore.prototype.get = function (key) {
    reads += 1;
    return get.call(this, key);
  };
  DiskStore.prototype.keys = function (range) {
    const found = keys.call(this, range);
    reads += found.length;
    return found;
  };
  const readsWith = async (count: number): Promise<number> => {
    for (; waiting < count; waiting += 1000) await fill(jobs, 1000);
    await app.catchUp('job');
    // The first poll also updates the index, for the last few jobs. How many those are depends on the commits.
    for (let poll = 0; poll < 2; poll += 1) {
      reads = 0;
      assert.is((await jobs.counts()).waiting, count);
      await jobs.list({ status: 'running' })[Symbol.asyncIterator]().next();
    }
    return reads;
  };
  await jobs.pause();
  const [few, many] = [await readsWith(Math.max(1000, JOBS / 100)), await readsWith(JOBS)];
  console.log(`${few} records, and ${many} with ${JOBS} jobs`);
  assert.ok(few > 0 && many <= 2 * few);
  const pending = jobs.result((await jobs.start(0)).key).catch(({ reason }) => reason);
  await app.close();
  assert.is(await pending, 'closed');
});

t.run();
