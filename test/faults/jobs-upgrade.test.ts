/**
 * Data directories of earlier formats with jobs. In format 10 (commit 6b86ee65), a job was a workflow with one step. In format 11 (commit
 * 8b0faf1a), its record had its whole event. Each release ran upgraded-jobs.ts, paused the jobs, and got `kill -9`. The file `runs.json`
 * has what `stateOf` returned then, and the calls so far. Each key is named after its phase. For format 12, commit 3d92b42e
 * converted each job of format 11, and got `kill -9` too.
 */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DATA_FORMAT } from '../../core/events/topics/data-format.ts';
import { PRODUCER_IDS_PATH } from '../../core/events/topics/names.ts';
import { defineTopic } from '../../core/hooks/index.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import * as workflow from '../../plugins/workflow/index.ts';
import { defineApp, type Runtime } from '../../runtime/app/index.ts';
import { type ArchivePlace, type Place, placeArchive } from '../support/archive-places.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unpackFixture } from '../support/unpack-fixture.ts';
import { handlersOf } from './upgraded-jobs.ts';

const t = suite('faults/jobs upgrade');
const FORMATS = [10, 11, 12];
const { now } = Date;

let directory: ReturnType<typeof makeTemporaryDirectory>;
let before: { timeMs: number; runs: Record<string, workflow.WorkflowRun>; calls: string[] };
let placed: ArchivePlace | undefined;
let app: Runtime;
let jobs: workflow.RunsHandle;
let parents: workflow.RunsHandle;
let calls: string[];

t.after.each(async () => {
  await app?.close();
  await placed?.close();
  Date.now = now;
  directory.remove();
});

function unpack(format: number): void {
  directory = makeTemporaryDirectory('jobs-upgrade');
  unpackFixture(`data-directory-version-${format}-jobs`, directory.path);
  before = JSON.parse(readFileSync(join(directory.path, 'runs.json'), 'utf8'));
}

/** @param afterMs  since the kill */
async function open(afterMs: number, place: Place = 'log'): Promise<void> {
  const shiftMs = before.timeMs + afterMs - now();
  Date.now = () => now() + shiftMs;
  calls = [];
  const { job, parent } = handlersOf(workflow, defineTopic, { isUpgraded: true, calls });
  const ensemble = { clientPort: 0, replicas: 1, dataDir: join(directory.path, 'data') };
  placed = await placeArchive(ensemble.dataDir, place);
  const pipelines = [job, parent].map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  app = await start({ log: () => {}, config: { ensemble, propagator: placed.propagator, pipelines } });
  [jobs, parents] = [workflow.runsOf(app, job), workflow.runsOf(app, parent)];
}

/** `cancelling` only waits for its call, which the kill has ended. */
async function assertUnchanged(): Promise<void> {
  for (const [key, run] of Object.entries(before.runs))
    if (key !== 'cancelling') assert.equal(await app.stateOf('job', key), run, key);
}

const isConverted = async (key: string) =>
  (await collect(app.states('job', { prefix: key, raw: true, limit: 1 }))).some(
    ({ state }) => 'queue' in (state as object) && !('start' in propertiesOf(propertiesOf(state).job)),
  );

for (const format of FORMATS)
  t(`a job of format ${format} shows as it did, before and after its conversion`, async () => {
    unpack(format);
    await open(1000);
    await assertUnchanged();
    assert.is(await isConverted('done'), format === 12);
    for (const key of Object.keys(before.runs)) await app.setState('job', key, { timers: { look: { afterMs: 0 } } });
    for (const key of Object.keys(before.runs)) await eventually(() => isConverted(key));
    await assertUnchanged();
    const entries = async (key: string) =>
      (await collect(app.entries('job', key))).map(({ name }) => name.split('/')[0]);
    assert.equal(
      [await entries('done'), await entries('running'), await entries('large')],
      [[], [], ['data', 'result']],
    );
  });

for (const format of FORMATS)
  for (const store of ['kept', 'lost', 'left behind by a move to Kafka'])
    t(
      `jobs of format ${format} in every phase continue with their ids and checkpoints, with a store that is ${store}`,
      async () => {
        unpack(format);
        if (store === 'lost') rmSync(join(directory.path, 'data/stores'), { recursive: true });
        // Delays and backoffs are over, and nothing has expired.
        await open(2 * 3_600_000, store.includes('Kafka') ? 'kafka' : 'log');
        await jobs.resume();
        for (const key of ['failed', 'held']) await jobs.retry(key);
        await parents.retry('called-failed');
        assert.equal([await parents.result('called'), await parents.result('called-failed')], ['hangs', 'throws']);
        const results = {
          waiting: 2,
          delayed: 1,
          running: 'second',
          backoff: 'throws',
          failed: 'throws',
          held: 'unfit',
        };
        for (const [key, result] of Object.entries({ ...results, done: 1, replaced: 2 }))
          assert.is(await jobs.result(key), result);
        await assert.rejects(jobs.result('failing'), /is failed: down/);
        await assert.rejects(jobs.result('cancelling'), /is cancelled/);
        await assert.rejects(jobs.result('refused'), /dead letter.*too bad/);

        const idOf = (key: string) =>
          before.calls.findLast((one) => one.startsWith(`${key} `) && one.endsWith('run'))?.split(' ')[3];
        const resumed = ['backoff 2', 'called 1', 'called-failed 1', 'failed 1', 'running 1'];
        assert.equal(
          calls.filter((one) => !one.includes('undefined')).sort(),
          [
            ...resumed.map((call) => `${call} half ${idOf(call.split(' ')[0] ?? '')}`),
            before.calls.findLast((one) => one.startsWith('failing ')),
          ].sort(),
        );
        const fresh = calls.filter((one) => one.includes('undefined')).sort();
        assert.equal(
          fresh.map((one) => one.split(' ')[0]),
          ['delayed', 'running', 'waiting'],
        );
        for (const key of ['delayed', 'waiting'])
          assert.ok(fresh.includes(`${key} 1 undefined ${before.runs[key]?.id}:step:1:run`));
        const stream = await jobs.streamResponse('called', new Request('http://localhost/')).text();
        assert.equal(stream.match(/"(old|new)"/g), ['"old"', '"new"']);
      },
    );

for (const format of FORMATS)
  t(`a start that a job of format ${format} has had is still recognized, and a cancel still ends it`, async () => {
    unpack(format);
    await open(1000);
    const { event } = before.runs.done ?? {};
    await app.publish('job', { ...event, type: 'start' });
    for (const key of ['waiting', 'running', 'failed']) await jobs.cancel(key);
    await jobs.resume();
    for (const key of ['waiting', 'running', 'failed']) await assert.rejects(jobs.result(key), /is cancelled/);
    assert.equal([await jobs.result('done'), await jobs.result('done', { id: event?.id })], [1, 1]);
    assert.equal(
      calls.filter((one) => /^(done|waiting|running|failed) /.test(one)),
      [],
    );
  });

t('a worker marks the data with the current format, and a web process alone leaves the format as it is', async () => {
  unpack(11);
  const { job, parent } = handlersOf(workflow, defineTopic, { isUpgraded: true, calls: [] });
  const config = { ensemble: { dataDir: join(directory.path, 'data') } };
  const formats = [];
  for (const pipelines of [false, true, false]) {
    const one = defineApp({ handlers: [job, parent], pipelines, config, signals: false, log() {} });
    await workflow
      .runsOf(one, job)
      .start(1)
      .finally(() => one.stop());
    app = await start({
      log: () => {},
      pipelines: false,
      config: { ensemble: { ...config.ensemble, clientPort: 0, replicas: 1 } },
    });
    const { data } = await app.client().getData(PRODUCER_IDS_PATH);
    formats.push(JSON.parse(Buffer.from(data ?? []).toString()).format);
    await app.close();
  }
  assert.equal(formats, [11, DATA_FORMAT, DATA_FORMAT]);
});

t.run();
