/** The cancel and the retry of a selection as one decision (E470), and a retry in a backoff (E471). */

import { firstValueFrom } from 'rxjs';
import { RetryLaterError, UnavailableError } from '../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, type RunsHandle, runsOf } from '../../../../plugins/workflow/index.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, selections');
const HOUR = 3_600_000;
/** More than two pages of a sweep. */
const MANY = 300;

let topology: TestTopology;
let calls: unknown[];
t.before.each(() => {
  calls = [];
});
t.after.each(() => topology.close());

const slow = (options: object = {}) =>
  defineJob({
    name: 'slow',
    concurrency: 2,
    ...options,
    async run({ data }, { signal }) {
      calls.push(data);
      await topology.clock.wait(10_000, signal);
      return data;
    },
  });

async function open(job = slow(), propagator: string | { use: string; options: object } = 'log'): Promise<RunsHandle> {
  topology = await testTopology({ propagator, handlers: [job], realWaitMs: 0 });
  return runsOf(topology, job);
}

const fill = (jobs: RunsHandle, prefix: string, length = MANY) =>
  Promise.all(Array.from({ length }, (_, at) => jobs.start(prefix, { key: `${prefix}${at}` })));

for (const [name, options, propagator] of [
  ['on log', {}, 'log'],
  ['on kafka', {}, { use: 'kafka', options: { brokers: 'localhost:9092' } }],
  ['with tenants', { limits: { perTenant: { concurrent: 2 } } }, 'log'],
] as const)
  t(`${name}, an emptied queue tells its observers, and its running jobs and other prefixes finish`, async () => {
    const jobs = await open(slow(options), propagator);
    await fill(jobs, 'a/');
    await fill(jobs, 'b/', 1);
    const ends: string[] = [];
    jobs.changes$.subscribe(({ phase }) => ends.push(phase));
    assert.is(await jobs.cancel({ prefix: 'a/', keepRunning: true }), MANY - 2);
    const { waiting, running, cancelled } = await jobs.counts();
    assert.equal([waiting, running, cancelled, ends.length], [1, 2, MANY - 2, MANY - 2]);
    await topology.advance(HOUR);
    assert.equal([calls, (await jobs.counts()).done], [['a/', 'a/', 'b/'], 3]);
  });

t('a job that a selection has cancelled shows as after the cancel of its key', async () => {
  const jobs = await open();
  await jobs.pause();
  await Promise.all([fill(jobs, 'a', 1), fill(jobs, 'b', 1)]);
  await jobs.cancel('a0');
  assert.is(await jobs.cancel({}), 1);
  const shown = async (key: string) => ({ ...(await jobs.get(key)), id: null, event: null });
  assert.equal(await shown('b0'), await shown('a0'));
});

for (const ifOpen of ['ignore', 'update'] as const)
  t(`a start with ${ifOpen} between the decision and its sweep is a new job`, async () => {
    const jobs = await open();
    await jobs.pause();
    await fill(jobs, 'a/', 2 * MANY);
    await jobs.start('old', { key: 'z', delayMs: 100 * HOUR });
    await topology.pause('slow');
    assert.is(await jobs.cancel({}), 2 * MANY + 1);
    assert.is((await jobs.get('z'))?.phase, 'cancelled');
    await jobs.start('new', { key: 'z', ifOpen });
    assert.is((await jobs.get('z'))?.phase, 'waiting');
    await jobs.resume();
    await topology.advance(HOUR);
    assert.equal([calls, (await jobs.counts()).cancelled], [['new'], 2 * MANY]);
  });

for (const [phase, spared] of [
  ['delayed', 'waiting'],
  ['waiting', 'delayed'],
] as const)
  t(`a cancel of ${phase} jobs goes by the time of its decision, although a delay ends before its sweep`, async () => {
    const jobs = await open();
    await jobs.pause();
    await jobs.start('waiting');
    await jobs.start('delayed', { delayMs: HOUR });
    await topology.pause('slow');
    assert.is(await jobs.cancel({ phase }), 1);
    await topology.advance(2 * HOUR);
    await jobs.resume();
    await topology.advance(HOUR);
    assert.equal(calls, [spared]);
  });

t('a repeated decision returns its count, and spares later jobs', async () => {
  const jobs = await open();
  const all = { id: 'one', command: 'cancel', prefix: '', where: [{ status: 'running' }], filter: {} } as const;
  await fill(jobs, 'a/', 3);
  assert.is(await topology.commandRuns('slow', all), 3);
  await jobs.start('later', { key: 'b' });
  assert.equal([await topology.commandRuns('slow', all), await jobs.result('b')], [3, 'later']);
});

t('a key that is erased between the decision and its sweep stays erased', async () => {
  const jobs = await open();
  await jobs.pause();
  await fill(jobs, 'a/', 3);
  await topology.pause('slow');
  await jobs.cancel({});
  await topology.erase(['a/1']);
  await jobs.resume();
  await topology.advance(HOUR);
  assert.equal([await jobs.get('a/1'), (await jobs.counts()).cancelled, calls], [undefined, 2, []]);
});

t('a parent learns of a cancelled selection as of a cancelled key, and its own cancel reaches its child', async () => {
  const job = slow();
  const parent = defineWorkflow({
    name: 'parent',
    version: 1,
    run: (_, { key, child }) => child('work', job, null, { key }),
  });
  topology = await testTopology({ propagator: 'log', handlers: [job, parent] });
  const [jobs, parents] = [runsOf(topology, job), runsOf(topology, parent)];
  await jobs.pause();
  for (const key of ['a', 'b', 'c']) await parents.start(null, { key });
  await jobs.cancel('a');
  assert.equal([await jobs.cancel({ prefix: 'b' }), await parents.cancel({ prefix: 'c' })], [1, 1]);
  await topology.advance(HOUR);
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map(async (key) => (await parents.get(key))?.status));
  assert.is.not(a, 'running');
  assert.equal([b, c, (await jobs.counts()).cancelled], [a, 'cancelled', 3]);
});

t('a retry of all runs each failed job once, although it fails again during the sweep', async () => {
  const run = () => Promise.reject(new Error(`down ${calls.push(1)}`));
  const jobs = await open(defineJob({ name: 'slow', retry: { attempts: 1 }, run }));
  await fill(jobs, 'a/');
  assert.is(await jobs.retry({}), MANY);
  await topology.advance(HOUR);
  assert.is(calls.length, 2 * MANY);
});

function fail({ data }: { readonly data?: unknown }): never {
  calls.push(data);
  throw new Error('down');
}

const failingJob = (retry: object) => defineJob({ name: 'down', retry, run: fail });
const failingFlow = defineWorkflow({
  name: 'down',
  version: 1,
  run: (event, { step }) => step('work', () => fail(event), { attempts: 1 }),
});

for (const [kind, handler, status, filter] of [
  ['failed job', failingJob({ attempts: 1 }), 'failed', {}],
  [
    'job in a backoff',
    failingJob({ attempts: 9, delayMs: 100 * HOUR, maxDelayMs: 100 * HOUR }),
    'running',
    { phase: 'delayed', endsBackoff: true },
  ],
  ['held run', failingFlow, 'held', {}],
] as const)
  t(`an interrupted retry of all reaches each ${kind} once, and the next retry reaches it again`, async () => {
    const place = { propagator: 'log', clock: new VirtualClock(), znodes: new MapZnodes(), handlers: [handler] };
    topology = await testTopology(place);
    const retryAll = (id: string) =>
      topology.commandRuns('down', { id, command: 'retry', prefix: '', where: [{ status }], filter });
    const first = runsOf(topology, handler);
    await fill(first, 'a/');
    const closed = firstValueFrom(first.changes$).then(() => topology.close());
    await assert.rejects(retryAll('first'));
    await closed;
    assert.ok(calls.length > MANY && calls.length < 2 * MANY, `it was interrupted after ${calls.length} calls`);
    topology = await testTopology(place);
    // A close loses the outcomes that are not stored yet, so we count the committed retries, and not the calls.
    assert.is(await retryAll('first'), MANY);
    await topology.advance(60_000);
    assert.is(await retryAll('next'), MANY);
  });

const retry = { attempts: 5, delayMs: HOUR };
const WAITS = {
  wait: () => new RetryLaterError('not yet', HOUR, { usesAttempt: false }),
  outage: () => new UnavailableError('away'),
};

/** Its first attempt fails. Its second one waits, if its data says how. */
const flaky: Parameters<typeof defineJob>[0]['run'] = async ({ data }, { id, attempt, resumed, checkpoint }) => {
  calls.push([id, attempt, resumed]);
  await checkpoint('half');
  if (attempt === 1) throw new Error('down');
  if (data === 'wait' || data === 'outage') throw WAITS[data]();
};
const flakyJob = defineJob({ name: 'flaky', retry, run: flaky });
const flakyFlow = defineWorkflow({
  name: 'flaky',
  version: 1,
  async run(event, { key, step, sleep }) {
    await step('work', (context) => flaky(event, { ...context, key, options: undefined }), retry);
    await sleep('rest', HOUR);
  },
});

for (const [kind, handler] of Object.entries({ job: flakyJob, step: flakyFlow }))
  for (const next of ['end', 'wait', 'outage'])
    t(`a retry ends the backoff of a ${kind}, and does nothing after its ${next}`, async () => {
      topology = await testTopology({ propagator: 'log', handlers: [handler] });
      const runs = runsOf(topology, handler);
      await runs.start(next, { key: 'k' });
      await topology.advance(1000);
      assert.is(await runs.retry('k'), 1);
      await topology.advance(1000);
      await assert.rejects(runs.retry('k'), /you can only retry/);
      await topology.advance(1000);
      const [id] = calls.flat();
      assert.equal(calls.flat(), [id, 1, undefined, id, 2, 'half']);
    });

for (const [kind, handler] of Object.entries({ job: flakyJob, step: flakyFlow }))
  t(`among selections, only a job's delayed phase ends a backoff, and never a delay: ${kind}`, async () => {
    topology = await testTopology({ propagator: 'log', handlers: [handler] });
    const runs = runsOf(topology, handler);
    await runs.start('end');
    await runs.start('end', { key: 'later', delayMs: HOUR });
    await topology.advance(1000);
    await assert.rejects(runs.retry('later'), /you can only retry/);
    assert.equal([await runs.retry({}), await runs.retry({ status: 'running' })], [0, 0]);
    const retried = await runs.retry({ phase: 'delayed' });
    await topology.advance(1000);
    assert.equal([retried, calls.length], kind === 'job' ? [1, 2] : [0, 1]);
  });

t('a retry in a paused pipeline leaves the clock to the test, and resolves after the resume', async () => {
  const run = () => assert.ok(calls.push(1) > 1);
  const jobs = await open(defineJob({ name: 'slow', retry: { attempts: 1 }, run }));
  await fill(jobs, 'a', 1);
  await topology.advance(1000);
  await topology.pause('slow');
  const pausedMs = topology.clock.elapsedMs();
  const retried = jobs.retry({});
  await topology.advance(1000);
  await topology.advance(1000);
  assert.equal([topology.clock.elapsedMs() - pausedMs, calls.length], [2000, 1]);
  await topology.resume('slow');
  assert.equal([await retried, calls.length], [1, 2]);
});

t.run();
