/** Where jobs and steps run: on a worker thread with a free slot, or on the main thread between the host's requests (E199). */

import { once } from 'node:events';
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { NonRetryableError, type Plugin } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { type Runtime, start } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { blockFor, narrow, single, steps, wide } from '../support/plugins/thread-work.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/task threads');
const folder = makeTemporaryDirectory('task-threads');
const block = join(folder.path, 'block');
let runtime: Runtime | null = null;
let warnings: string[] = [];

t.after.each(async () => {
  rmSync(block, { force: true });
  await runtime?.close();
});
t.after(() => folder.remove());

async function startWith(...handlers: readonly Plugin[]): Promise<Runtime> {
  const pipelines = handlers.map((use) => ({ name: use.name, topic: use.name, handler: { use } }));
  const config = { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, propagator: 'log', pipelines };
  warnings = [];
  runtime = await start({ config, log: (level, text) => void (level === 'warn' && warnings.push(text)) });
  return runtime;
}

function keysOf(count: number): string[] {
  return Array.from({ length: count }, (_, n) => `key-${n}`);
}

for (const job of [narrow, wide]) {
  t(`while a long job blocks one thread, the other runs all later jobs: ${job.name}`, async () => {
    const jobs = runsOf(await startWith(job), job);
    await jobs.start({ block }, { key: 'long' });
    await eventually(() => existsSync(block));
    await Promise.all(keysOf(40).map((key) => jobs.start(null, { key })));
    const threads = new Set(await Promise.all(keysOf(40).map((key) => jobs.result(key))));
    rmSync(block);
    assert.is(threads.size, 1);
    assert.not.ok(threads.has(await jobs.result('long')));
  });
}

t('a thread that was blocked gets work again, and every job runs in its first attempt', async () => {
  const running = await startWith(wide);
  const jobs = runsOf(running, wide);
  await Promise.all(keysOf(30).map((key, n) => jobs.start({ ms: n % 3 === 0 ? 80 : 0 }, { key })));
  await Promise.all(keysOf(30).map((key) => jobs.result(key)));
  const threads = new Set<number>();
  for (let n = 0; threads.size < 2; n += 1) {
    await jobs.start(null, { key: `later-${n}` });
    threads.add(await jobs.result(`later-${n}`));
  }
  assert.is(running.pipelines.status().pipelines[0]?.tasks?.retried, 0);
});

t('a job that has a slot and waits for its blocked thread never begins after its cancel', async () => {
  const running = await startWith(single);
  const jobs = runsOf(running, single);
  await jobs.pause();
  await jobs.start({ block }, { key: 'long' });
  for (const key of ['unwanted', 'wanted']) await jobs.start(null, { key });
  await running.catchUp('single');
  await jobs.resume();
  await eventually(() => existsSync(block));
  await jobs.cancel('unwanted');
  const run = await jobs.get('unwanted');
  rmSync(block);
  assert.equal([await jobs.result('wanted'), run?.phase], [['long', 'wanted'], 'cancelled']);
  await running.catchUp('single');
  assert.is((await jobs.get('unwanted'))?.status, 'cancelled');
});

t('runs move between threads with their results, past a step that blocks one', async () => {
  const runs = runsOf(await startWith(steps), steps);
  await runs.start({ block }, { key: 'long' });
  await eventually(() => existsSync(block));
  await Promise.all(keysOf(12).map((key) => runs.start({ ms: 5 }, { key })));
  const behind = await Promise.all(keysOf(12).map((key) => runs.result(key)));
  rmSync(block);
  await Promise.all(keysOf(30).map((key) => runs.start({ ms: 30 }, { key: `more-${key}` })));
  const later = await Promise.all(keysOf(30).map((key) => runs.result(`more-${key}`)));
  const counts = [...behind, ...later, await runs.result('long')].map(({ count }) => count);
  assert.equal([...new Set(counts)], [5]);
  assert.is(new Set(later.flatMap(({ threads }) => threads)).size, 2);
});

t('on the main thread, a message that arrives during a job is served before any other job', async () => {
  const { port1, port2 } = new MessageChannel();
  const seen: string[] = [];
  port2.on('message', () => seen.push('request'));
  const run = (): void => {
    seen.push('job');
    port1.postMessage(null);
    blockFor(5);
  };
  const both = [defineJob({ name: 'a', run }), defineJob({ name: 'b', run })];
  const running = await startWith(...both);
  await Promise.all(both.flatMap((job) => keysOf(8).map((key) => runsOf(running, job).start(null, { key }))));
  await eventually(() => seen.length === 32);
  port1.close();
  await once(port2, 'close');
  assert.is(seen.join(' '), Array(16).fill('job request').join(' '));
});

t(
  'jobs that wait for their turn on the main thread do not begin after a pause, and all run once afterwards',
  async () => {
    const begun: string[] = [];
    const run = (_: unknown, { key }: { readonly key: string }): void => {
      begun.push(key);
      blockFor(50);
    };
    const job = defineJob({ name: 'resize', run });
    const running = await startWith(job);
    const jobs = runsOf(running, job);
    await Promise.all(keysOf(30).map((key) => jobs.start(null, { key })));
    await eventually(() => begun.length > 0);
    await jobs.pause();
    const atPause = begun.length;
    await eventually(() => running.pipelines.status().pipelines[0]?.tasks?.running === 0);
    assert.is(begun.length, atPause);
    await jobs.resume();
    await Promise.all(keysOf(30).map((key) => jobs.result(key)));
    assert.equal(begun.toSorted(), keysOf(30).sort());
  },
);

t('jobs that block the main thread for 3 seconds together are named in a warning, with the remedy', async () => {
  const job = defineJob({ name: 'resize', run: () => blockFor(1600) });
  const jobs = runsOf(await startWith(job), job);
  await Promise.all(keysOf(2).map((key) => jobs.start(null, { key })));
  await eventually(() => warnings.some((text) => /blocked for \d+ s by resize.*file: import\.meta\.url/.test(text)));
});

t('a run that fails while its steps wait for their thread undoes only those that have begun', async () => {
  const [charged, refunded] = [new Set<string>(), new Set<string>()];
  const charge = (name: string) => {
    charged.add(name);
    blockFor(10);
  };
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    async run(_, { step }) {
      const check = step('check', () => Promise.reject(new NonRetryableError('fraud')));
      const charges = keysOf(40).map((name) => step(name, () => charge(name), { undo: () => void refunded.add(name) }));
      await Promise.all([check, ...charges]);
    },
  });
  const orders = runsOf(await startWith(order), order);
  await orders.start(null, { key: 'a' });
  await assert.rejects(orders.result('a'), /fraud/);
  assert.equal([...refunded].sort(), [...charged].sort());
});

t.run();
