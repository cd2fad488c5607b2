/** A decision tells earlier jobs from later ones by their offsets, which a growth or a move mixes up (E470). */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { defineJob, defineWorkflow, type RunsHandle, runsOf } from '../../plugins/workflow/index.ts';
import { LogTopic } from '../../runtime/events/move/log-topic.ts';
import { OpenMarks } from '../../runtime/events/move/open-marks.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/selections and growth');
const UNFINISHED = /pipeline resize has not finished the cancel or retry of a selection/;
const SPARED = /the cancel of a selection spares/;
const validate = (value: unknown) => (value === 'invalid' ? { issues: [{ message: 'invalid' }] } : { value });
const input = { '~standard': { version: 1, vendor: 'test', validate } } as const;
const job = defineJob({ name: 'resize', input, run() {} });
const workflow = defineWorkflow({ name: 'resize', version: 1, run: (_, { step }) => step('resize', () => {}) });

let directory: ReturnType<typeof makeTemporaryDirectory>;
let runtime: Awaited<ReturnType<typeof start>>;
let jobs: RunsHandle;
let lines: string[];

async function open(use: typeof job | typeof workflow = job, topic = 'resize'): Promise<void> {
  runtime = await start({
    log: (_, line) => void lines.push(line),
    config: {
      ensemble: { clientPort: 0, dataDir: directory.path, replicas: 1 },
      propagator: 'log',
      topics: { [topic]: { partitions: 1 } },
      pipelines: [{ name: 'resize', topic, handler: { use, threads: 0, onPoison: 'park' } }],
    },
  });
  jobs = runsOf(runtime, use, { topic });
}

t.before.each(() => {
  lines = [];
  directory = makeTemporaryDirectory('selections');
});
t.after.each(async () => {
  await runtime.close();
  directory.remove();
});

const fill = (prefix: string, length: number) =>
  Promise.all(Array.from({ length }, (_, at) => jobs.start(null, { key: `${prefix}${at}` })));
const grow = async () => await (await runtime.eventLog()).growTopic('resize', 8);

async function moveRefusal(): Promise<string | null> {
  const log = await runtime.eventLog();
  const state = await log.findTopic('resize.state');
  assert.ok(state);
  const marks = new OpenMarks(state.name, new LogTopic(log, state), new AbortController().signal);
  return await marks.refusal(() => undefined);
}

const GROWN = {
  jobs: { use: job, restarts: false },
  'jobs, after a restart,': { use: job, restarts: true },
  'workflows, after a restart,': { use: workflow, restarts: true },
};

for (const [what, { use, restarts }] of Object.entries(GROWN))
  t(`a cancel covers ${what} from before a growth, although later starts get the same offsets`, async () => {
    await open(use);
    await jobs.pause();
    const old = await fill('old/', 20);
    await runtime.catchUp('resize');
    await grow();
    // A key's record moves with its next event.
    for (const { key } of old) await jobs.start(null, { key, ...(use === job && { ifOpen: 'ignore' }) });
    await runtime.catchUp('resize');
    await runtime.pipelines.pause('resize');
    assert.is(await jobs.cancel({}), 20);
    await fill('new/', 40);
    if (restarts) await runtime.close().then(() => open(use));
    for (const { key } of old) {
      const run = await jobs.get(key);
      assert.is(use === job ? run?.phase : run?.undoing, 'cancelled');
    }
    await jobs.resume();
    await eventually(async () => (await jobs.counts()).cancelled === 20);
    await eventually(async () => (await jobs.counts()).done === 40);
    assert.not.match(lines.join('\n'), SPARED);
  });

for (const [what, use] of Object.entries({ job, workflow }))
  t(`a restarted cancel warns if it spares a ${what} from another topic, and a second cancel covers it`, async () => {
    await open(use);
    await jobs.start(null, { key: 'old/0', delayMs: 3_600_000 });
    await runtime.catchUp('resize');
    await runtime.close().then(() => open(use, 'moved'));
    await runtime.pipelines.pause('resize');
    await jobs.cancel({});
    await fill('new/', 2);
    await runtime.close().then(() => open(use, 'moved'));
    await jobs.resume();
    await eventually(async () => (await moveRefusal()) === null);
    assert.match(lines.find((line) => SPARED.test(line)) ?? '', '"old/0"');
    await jobs.cancel('old/0');
    await assert.rejects(jobs.result('old/0'), /cancelled/);
  });

t('an open decision shows in status, and its queue can neither grow nor move', async () => {
  await open();
  await jobs.pause();
  await fill('old/', 400);
  await runtime.catchUp('resize');
  await runtime.pipelines.pause('resize');
  await jobs.cancel({});
  await assert.rejects(grow(), UNFINISHED);
  assert.match(String(await moveRefusal()), UNFINISHED);

  const tasks = () => runtime.pipelines.status().pipelines[0]?.tasks;
  const reasons = new Set<unknown>();
  const resumed = jobs.resume();
  for (; tasks()?.waiting; await nextTurn()) reasons.add(tasks()?.reason);
  await resumed;
  assert.match([...reasons].join(), /the cancel of a selection/);
  await eventually(async () => (await moveRefusal()) === null);
  await grow();
});

t('a parked key holds up no other job, and gets its cancel once it is released', async () => {
  await open();
  await jobs.pause();
  await fill('old/', 2);
  await runtime.publish('resize', { type: 'start', partitionkey: 'parked', data: 'invalid' });
  await jobs.start(null, { key: 'parked' });
  await eventually(() => runtime.pipelines.status().pipelines[0]?.parkedKeys === 1);
  assert.is(await jobs.cancel({ phase: 'delayed' }), 0);
  const count = jobs.cancel({});
  await eventually(async () => (await jobs.counts()).cancelled === 2);
  await jobs.resume();
  await runtime.pipelines.release({ pipeline: 'resize', by: 'dead-letter' });
  assert.equal([await count, (await jobs.get('parked'))?.phase], [3, 'cancelled']);
});

t.run();
