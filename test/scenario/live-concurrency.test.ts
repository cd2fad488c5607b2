/** `concurrency` as a znode. */

import { type App, defineApp } from 'threadkeeper';
import { defineZnode, type Plugin } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { NUMBER } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';
import { flow, handler, job, slots } from './live-concurrency-work.ts';

const t = suite('scenario/live concurrency');

let folder: TemporaryDirectory;
let app: App | undefined;
let lines: string[];

const began = (): string[] => lines.flatMap((text) => /began <(.)>/.exec(text)?.[1] ?? []);

async function deploy(plugin: Plugin, settings: object): Promise<App> {
  await app?.stop();
  lines = [];
  const config = { ensemble: { dataDir: folder.path }, pipelines: [{ name: plugin.name, handler: settings }] };
  app = defineApp({ handlers: [plugin], config, log: (_, text) => void lines.push(text), signals: false });
  await app.start();
  return app;
}

t.before.each(() => {
  [folder, app] = [makeTemporaryDirectory('live-concurrency'), undefined];
});

t.after.each(async () => {
  await app?.stop();
  folder.remove();
});

for (const plugin of [handler, job, flow])
  for (const threads of [0, 1])
    t(`a ${plugin.name} on ${threads} threads starts with the stored value, and follows each change`, async () => {
      const { name } = plugin;
      await (await deploy(plugin, { threads })).set(slots, 2);
      const worker = await deploy(plugin, { threads });
      const expect = async (count: number, wanted: number): Promise<void> => {
        await eventually(async () => began().length >= count && (await worker.statusOf(name)).slots === wanted);
        // A write gives a surplus call the time to begin.
        await worker.set('/other', `${count}/${wanted}`);
        assert.is(began().length, count);
      };
      assert.is((await worker.statusOf(name)).slots, 2);
      await Promise.all([...'abcdefgh'].map((partitionkey) => worker.publish(name, { type: 'start', partitionkey })));
      await expect(2, 2);
      await worker.set(slots, 5);
      await expect(5, 5);
      await worker.set(slots, 1);
      await expect(5, 1);
      await worker.set('/released', began().join());
      await expect(6, 1);
      await worker.set('/released', 'abcdefgh');
      await expect(8, 1);
      assert.is(began().sort().join(''), 'abcdefgh');
    });

t('a value out of range is reported, and the last good one stays for each thread, also after a restart', async () => {
  const first = await deploy(job, { threads: 0 });
  for (const value of [7, 0, 1.5, 10_001]) await first.set(slots, value);
  await eventually(() => lines.some((text) => text.includes('from 1 to 10000, found 10001')));
  await eventually(async () => (await first.statusOf('job')).slots === 7);
  const second = await deploy(job, { threads: 2 });
  assert.is((await second.statusOf('job')).slots, 14);
  assert.is((await second.status()).invalidZnodes?.[0]?.path, slots.path);
});

t('the configuration overrides the znode, and the log says so at the start and at each change', async () => {
  const worker = await deploy(job, { threads: 0, concurrency: 4 });
  assert.match(lines.join('\n'), /overrides znode \/settings\/slots, so its concurrency is 4.* znode's 3/);
  await worker.set(slots, 8);
  await eventually(() => lines.some((text) => /concurrency is 4.* znode's 8/.test(text)));
  assert.is((await worker.statusOf('job')).slots, 4);
});

t('a test topology follows the znode, and isPaused sees both kinds of pause', async () => {
  const slow = defineJob({
    name: 'slow',
    concurrency: slots,
    run: (_, { signal }): Promise<void> => topology.clock.wait(1000, signal),
  });
  const topology = await testTopology({ handlers: [slow] });
  try {
    const jobs = runsOf(topology, slow);
    for (let count = 0; count < 20; count += 1) await jobs.start();
    for (const [value, ms, running] of [
      [3, 1, 3],
      [8, 1, 8],
      [2, 1, 8],
      [2, 1100, 2],
    ] as const) {
      await topology.set(slots, value);
      await topology.advance(ms);
      assert.is((await jobs.counts()).running, running);
    }
    for (const pause of [() => jobs.pause(), () => topology.pause('slow')]) {
      assert.is(await jobs.isPaused(), false);
      await pause();
      assert.is(await jobs.isPaused(), true);
      await jobs.resume();
    }
  } finally {
    await topology.close();
  }
});

t('a definition refuses a znode whose default is missing or out of range', () => {
  const define = (concurrency: unknown) => () => defineJob({ name: 'a', concurrency: unchecked(concurrency) });
  assert.throws(define(defineZnode('/a', NUMBER)), /give that znode a default/);
  assert.throws(define(defineZnode('/a', NUMBER, { default: 0 })), /default of znode \/a.*from 1 to 10000/);
  assert.throws(define('/a'), /from 1 to 10000, found \/a/);
});

t.run();
