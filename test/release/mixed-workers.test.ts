// timeout: 1200s
/** An upgrade on Kafka: a worker of the last release and a new one share a pipeline, beside a new web process. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { range } from '../support/handler-rig.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, builtUnnumbered, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { type Call, workerOf } from './mixed-worker.ts';

const t = suite('release/mixed-workers', { timeoutMs: 400_000 });
const cleanUps: (() => unknown)[] = [];

t.after.each(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

/** Make one call at a time. */
async function startOld(root: string, options: object): Promise<Call> {
  const child = fork(join(import.meta.dirname, 'mixed-worker.js'), [root, JSON.stringify(options)]);
  const ended = once(child, 'exit');
  cleanUps.push(() => child.kill('SIGKILL') && ended);
  await once(child, 'message');
  return async (...call) => {
    child.send(call);
    const [{ value, error }] = await once(child, 'message');
    if (error !== undefined) throw new Error(error);
    return value;
  };
}

async function startNew(options: object) {
  const worker = await workerOf(THIS_CHECKOUT, 'new', options);
  cleanUps.push(() => worker.app.stop());
  return worker;
}

/** Only a job's own process knows that it runs, so each read needs a call to the other release. */
async function useBothWorkers(call: Call, keys: readonly string[]): Promise<void> {
  for (const key of keys) await call('start', 'hangs', { key });
  for (const key of keys) await eventually(async () => (await call<{ phase: string }>('get', key)).phase === 'running');
  await eventually(async () => (await call<{ running: number }>('counts')).running === 2);
  assert.is(await call('cancel', { prefix: 'job' }), 2);
  for (const key of keys) await assert.rejects(call('result', key), /is cancelled/);
}

t('calls work both ways while they share it, and a web process gets its results throughout', async () => {
  const site = await openKafkaSite(2);
  cleanUps.push(site.close);
  const old = await startOld(await builtRelease(), site.optionsOf('old'));
  const web = (await startNew({ ...site.optionsOf('web'), pipelines: false })).call;
  const finish = (key: string) => web('start', null, { key }).then(() => web<string>('result', key));
  assert.is(await finish('before'), 'old');
  assert.is((await web<{ done: number }>('counts')).done, 1);
  assert.is(await web('remove', 'before'), 1);

  const next = await startNew(site.optionsOf('new'));
  await site.untilShared(next.app, 'who', 2);
  const keys = range(8, (number) => `job ${number}`);
  let releases: string[] = [];
  await eventually(async () => {
    releases = await Promise.all(keys.map(finish));
    return new Set(releases).size === 2;
  });
  const oneOfEach = ['old', 'new'].map((release) => keys[releases.indexOf(release)] ?? '');
  for (const call of [old, next.call, web]) await useBothWorkers(call, oneOfEach);

  await old('stop');
  assert.equal(await Promise.all(oneOfEach.map(finish)), ['new', 'new']);
});

t('a web process gets results from a worker that takes no calls from it, and a retry asks for an upgrade', async () => {
  const site = await openKafkaSite(2);
  cleanUps.push(site.close);
  await startOld(await builtUnnumbered(), site.optionsOf('old'));
  const web = (await startNew({ ...site.optionsOf('web'), pipelines: false })).call;
  await web('start', null, { key: 'before' });
  assert.is(await web('result', 'before'), 'old');
  assert.is((await web<{ done: number }>('counts')).done, 1);
  await assert.rejects(web('retry', 'before'), /older release.*upgrade one/);
});

t.run();
