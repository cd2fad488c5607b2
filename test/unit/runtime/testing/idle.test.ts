import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { countFileJobs } from '../../../../runtime/testing/active-resources.ts';
import { untilIdle } from '../../../../runtime/testing/virtual-clock.ts';
import { testPlugin } from '../../../support/pipelines.ts';
import { assert, suite } from '../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../support/temporary-directory.ts';

const t = suite('runtime/testing/idle');
let topology: TestTopology | null = null;
// Without a clock, nothing else would.
countFileJobs();

t.after.each(async () => {
  await topology?.close();
  topology = null;
});

t('the thread is idle only after the last of many turns and promises', async () => {
  let done = 0;
  void (async () => {
    for (; done < 500; done += 1) {
      await new Promise((resolve) => setImmediate(resolve));
      for (let promises = 0; promises < 10; promises += 1) await Promise.resolve();
    }
  })();
  await untilIdle();
  assert.is(done, 500);
});

t('the thread is idle only after files are written and modules are loaded', async () => {
  const directory = makeTemporaryDirectory('idle');
  let found: unknown = null;
  void (async () => {
    const path = join(directory.path, 'module.mjs');
    for (let writes = 0; writes < 20; writes += 1) await writeFile(path, `export const found = ${writes};`);
    found = (await import(path)).found;
  })();
  await untilIdle();
  directory.remove();
  assert.is(found, 19);
});

t('real timers are not waited for', async () => {
  let rang = false;
  const timer = setTimeout(() => {
    rang = true;
  }, 3_600_000);
  await untilIdle();
  clearTimeout(timer);
  assert.is(rang, false);
});

const STILL_BUSY = /still busy after \d+ turns/;

t('a generator that only yields is an error, and can still be closed', async () => {
  const generator = { use: testPlugin('burst-generator'), options: { count: 1e9 } };
  await assert.rejects(testTopology({ pipelines: [{ name: 'p', topic: 'orders', generator }] }), STILL_BUSY);
  await untilIdle();
});

t('pipelines that send events in a circle are an error, and can still be closed', async () => {
  const pipelines = [
    { name: 'there', topic: 'a', operators: [{ use: 'sample', options: { rate: 1 } }], to: 'b' },
    { name: 'back', topic: 'b', handler: { use: 'forward', options: { topic: 'a' } } },
  ];
  topology = await testTopology({ pipelines });
  await assert.rejects(topology.publish('a', [{ type: 'first' }]), STILL_BUSY);
  await topology.close();
  await untilIdle();
});

t.run();
