// timeout: 900s
/** Release 0.1.0 continues after a reprocess, takes no part in one, and refuses the names for streams that it lacks. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { joinRuntime } from 'threadkeeper';
import { startTestEnsemble } from 'threadkeeper/testing';
import { propertiesOf } from '../../core/kit/properties.ts';
import { builtRelease, commandFile, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { startThreadkeeper } from '../support/threadkeeper-process.ts';

const t = suite('release/streams', { timeoutMs: 400_000 });
const ROOTS = { new: THIS_CHECKOUT, old: await builtRelease(RELEASES['0.1.0']) };
const MINUTE = { tumbling: { sizeMs: 60_000 } };
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

function newFolder(): string {
  const { path, remove } = makeTemporaryDirectory('release-streams');
  cleanUps.push(remove);
  return path;
}

async function started(age: keyof typeof ROOTS, cwd: string, settings: object = {}) {
  const load = (entry: string) => import(pathToFileURL(entryFile(ROOTS[age], entry)).href);
  const { start }: typeof import('threadkeeper') = await load('.');
  const { defineHandler }: typeof import('threadkeeper/plugin') = await load('./plugin');
  const list = defineHandler({
    name: 'list',
    state: true,
    create: () => ({ handle: ({ data }, { state = '' }) => ({ state: `${state}${propertiesOf(data).count}` }) }),
  });
  const pipelines = [
    { name: 'minutes', topic: 'readings', operators: [{ use: 'window', options: MINUTE }], to: 'counts' },
    { name: 'list', topic: 'counts', handler: { use: list, threads: 0 } },
  ];
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines, ...settings };
  const runtime = await start({ config, cwd, env: {}, log() {} });
  cleanUps.push(() => runtime.close());
  const countsAfter = async (...minutes: readonly number[]): Promise<unknown> => {
    for (const minute of minutes)
      await runtime.publish('readings', { type: 'reading', partitionkey: 'a', time: `2020-05-01T10:0${minute}:30Z` });
    for (const { name } of pipelines) await runtime.catchUp(name);
    return await runtime.stateOf('list', 'a');
  };
  return { runtime, countsAfter };
}

t('release 0.1.0 continues with the state, open windows and offsets that a reprocess has left', async () => {
  const cwd = newFolder();
  const first = await started('old', cwd);
  assert.is(await first.countsAfter(0, 0, 0, 1), '3');
  await first.runtime.stop();

  const upgraded = await started('new', cwd);
  await upgraded.runtime.reprocess('list', { from: 'end' });
  await upgraded.runtime.reprocess('minutes', { from: { offset: 2 } });
  assert.is(await upgraded.countsAfter(), '1');
  await upgraded.runtime.stop();

  const back = await started('old', cwd);
  assert.is(await back.countsAfter(1, 2), '12');
  await back.runtime.stop();
  assert.is(await (await started('new', cwd)).countsAfter(3), '121');
});

async function besideProcessOf(root: string) {
  const site = await startTestEnsemble({ replicas: 1, kafka: true });
  cleanUps.push(() => site.close());
  const shared = {
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 1 } },
    pipelines: [{ name: 'minutes', topic: 'readings', operators: [{ use: 'window', options: MINUTE }], to: 'counts' }],
  };
  // Two copies of the package in one process would give their runtimes the same id.
  const cwd = newFolder();
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(shared));
  const old = await startThreadkeeper([], { cwd, main: commandFile(root) });
  cleanUps.push(() => old.kill9());
  return (await started('new', newFolder(), shared)).runtime;
}

t('countLate, downstream and an advance are refused while a process of release 0.1.1 shares the pipeline', async () => {
  const runtime = await besideProcessOf(await builtRelease(RELEASES['0.1.1']));
  await assert.rejects(runtime.reprocess('minutes', { countLate: true }), /does not know reprocess with countLate/);
  await assert.rejects(runtime.reprocess('minutes', { downstream: true }), /does not know reprocess with downstream/);
  await assert.rejects(runtime.advanceTime('minutes', 0), /does not know advanceTime/);
  await runtime.reprocess('minutes');
});

t('an owner of release 0.1.1 makes its guest say the same', async () => {
  const cwd = newFolder();
  const pipelines = [
    { name: 'minutes', topic: 'readings', operators: [{ use: 'window', options: MINUTE }], to: 'counts' },
  ];
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config));
  const old = await startThreadkeeper([], { cwd, main: commandFile(await builtRelease(RELEASES['0.1.1'])) });
  cleanUps.push(() => old.kill9());
  const guest = await joinRuntime({ cwd, env: {}, log() {} });
  cleanUps.push(() => guest.close());
  await assert.rejects(guest.reprocess('minutes', { countLate: true }), /does not know reprocess with countLate/);
  await assert.rejects(guest.advanceTime('minutes', 0), /does not know advanceTime/);
  await guest.reprocess('minutes', { countLate: false, downstream: false });
});

t('a reprocess is refused while a process of release 0.1.0 shares the pipeline', async () => {
  const runtime = await besideProcessOf(ROOTS.old);
  await assert.rejects(runtime.reprocess('minutes'), /needs all processes that run pipeline minutes/);
});

const TOP = { by: 'max', of: 'data.price', take: 'data.bidder' };
const NEW_NAMES = {
  merge: { generator: { use: 'merge', options: { inputs: [{ topic: 'bids' }] } }, operators: [{ use: 'map' }] },
  time: { operators: [{ use: 'map', options: { time: 'data.start' } }] },
  take: { operators: [{ use: 'window', options: { ...MINUTE, aggregates: { top: TOP } } }] },
};

for (const [name, steps] of Object.entries(NEW_NAMES)) {
  t(`release 0.1.0 refuses a configuration with ${name}`, async () => {
    const settings = { topics: { bids: {} }, pipelines: [{ name: 'one', topic: 'in', to: 'out', ...steps }] };
    await assert.rejects(started('old', newFolder(), settings), new RegExp(`\\b${name}\\b`));
  });
}

t.run();
