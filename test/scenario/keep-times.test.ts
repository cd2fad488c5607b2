/** Deploys that change `keepMs`. */

import { type App, defineApp } from 'threadkeeper';
import { NonRetryableError } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import {
  defineJob,
  defineWorkflow,
  type JobOptions,
  type RunPlugin,
  type RunsHandle,
  runsOf,
} from 'threadkeeper/workflow';
import { LabelIndex } from '../../core/events/labels/label-index.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/keep times');
const DAY = 86_400_000;
const { now } = Date;
const { candidates } = LabelIndex.prototype;

let folder: TemporaryDirectory;
let app: App | undefined;
let lines: string[];
let scans: number;

async function run({ data }: { readonly data?: unknown }): Promise<void> {
  if (data === 'bad') throw new NonRetryableError('bad');
}
const job = (keepMs?: JobOptions['keepMs']) => defineJob({ name: 'work', run, ...(keepMs && { keepMs }) });
const flow = (keepMs?: number) => defineWorkflow({ name: 'work', version: 1, run, ...(keepMs && { keepMs }) });

async function deploy(plugin: RunPlugin, day = 0): Promise<RunsHandle> {
  await app?.stop();
  Date.now = () => now() + day * DAY;
  [lines, scans] = [[], 0];
  const config = { ensemble: { dataDir: folder.path }, propagator: { use: 'log', options: { partitions: 2 } } };
  app = defineApp({ handlers: [plugin], config, log: (_, text) => void lines.push(text), signals: false });
  await app.start();
  return runsOf(app, plugin);
}

async function finish(runs: RunsHandle, count: number, data = 'ok'): Promise<void> {
  const one = async () => runs.result((await runs.start(data)).key).catch((error) => assert.is(error.reason, 'failed'));
  await Promise.all(Array.from({ length: count }, one));
}

const untilCovered = (count: number) =>
  eventually(() => lines.some((text) => text.includes(`also covers ${count} runs`)));
const untilDone = (runs: RunsHandle, count: number) => eventually(async () => (await runs.counts()).done === count);

t.before.each(() => {
  [folder, app] = [makeTemporaryDirectory('keep-times'), undefined];
  LabelIndex.prototype.candidates = function (where, range) {
    if (where.status === 'done') scans += 1;
    return candidates.call(this, where, range);
  };
});

t.after.each(async () => {
  await app?.stop();
  Date.now = now;
  LabelIndex.prototype.candidates = candidates;
  folder.remove();
});

for (const [kind, define] of Object.entries({ job, workflow: flow })) {
  t(`a ${kind}'s lower keepMs counts from the end of each earlier run, and spares open ones`, async () => {
    await finish(await deploy(define(Infinity)), 300);
    const second = await deploy(define(), 30);
    await finish(second, 2);
    await second.start('later', { key: 'open', delayMs: 100 * DAY });
    assert.equal([(await second.counts()).done, scans], [302, 0]);
    const lowered = await deploy(define(2 * DAY), 31);
    await untilCovered(302);
    await untilDone(lowered, 2);
    const later = await deploy(define(2 * DAY), 33);
    await untilDone(later, 0);
    assert.equal([(await later.get('open'))?.phase, scans], ['delayed', 0]);
  });

  t(`a ${kind} scans nothing for the same or a higher keepMs, and notices the way back`, async () => {
    for (const days of [1, 1, 5]) {
      await finish(await deploy(define(days * DAY)), 4);
      assert.is(scans, 0);
    }
    await deploy(define(DAY));
    await untilCovered(4);
    assert.ok(scans > 0);
  });
}

t('a time for done jobs leaves the failed ones as they were', async () => {
  const first = await deploy(job(100 * DAY));
  await Promise.all([finish(first, 2), finish(first, 3, 'bad')]);
  const second = await deploy(job({ done: DAY }), 30);
  await untilCovered(2);
  await untilDone(second, 0);
  assert.is((await second.counts()).failed, 3);
  const third = await deploy(job({ done: DAY, failed: DAY }), 30);
  await eventually(async () => (await third.counts()).failed === 0);
});

t('a job that is started again during the pass stays open', async () => {
  const keys = Array.from({ length: 600 }, (_, number) => `k${number}`);
  const first = await deploy(job());
  await Promise.all(keys.map((key) => first.start('ok', { key })));
  await untilDone(first, keys.length);
  await app?.pause('work');
  await Promise.all(keys.filter((_, at) => at % 2).map((key) => first.start('again', { key, delayMs: 9 * DAY })));
  const second = await deploy(job(DAY), 2);
  await second.resume();
  await untilDone(second, 0);
  await app?.catchUp('work');
  assert.is((await second.counts()).delayed, 300);
});

t('with Infinity, an ended run stays, and an early event waits for a week', async () => {
  const forever = flow(Infinity);
  const topology = await testTopology({ handlers: [forever] });
  try {
    const runs = runsOf(topology, forever);
    await finish(runs, 1);
    await runs.send('early', 'paid');
    await topology.advance(6 * DAY);
    assert.ok(await topology.stateOf('work', 'early'));
    await topology.advance(2 * DAY);
    assert.equal([await topology.stateOf('work', 'early'), (await runs.counts()).done], [undefined, 1]);
  } finally {
    await topology.close();
  }
});

t.run();
