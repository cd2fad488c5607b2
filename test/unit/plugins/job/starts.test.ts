/** `ifOpen`, waits that use no attempt, `keepMs` by outcome, and large values, on virtual time. */

import { defineTopic, fields, NonRetryableError, number, RetryLaterError } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type JobContext,
  type RunsHandle,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/job, starts');
const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
const k = { key: 'k' };

let topology: TestTopology;
let jobs: RunsHandle;
let restart: () => Promise<void>;
/** The data of each call, and its minute. */
let calls: string[];
t.after.each(() => topology?.close());

type Run = (data: unknown, context: JobContext) => unknown;
const work: Run = (data, { signal }) => topology.clock.wait(5 * MINUTE, signal).then(() => data);
const later = (ms: number) => new RetryLaterError('not yet', ms, { usesAttempt: false });
const failure = (promise: Promise<unknown>) => promise.then(() => 'no failure', String);

async function open(settings: object = {}, run = work): Promise<void> {
  const clock = new VirtualClock();
  const sinceMs = clock.now();
  const job = defineJob({
    name: 'job',
    retry: { attempts: 1 },
    run({ data }, context) {
      calls.push(`${String(data).slice(0, 9)} at ${Math.round((clock.now() - sinceMs) / MINUTE)}`);
      return run(data, context);
    },
    ...settings,
  });
  const place = { propagator: 'log', handlers: [job], clock, znodes: new MapZnodes() };
  let seed = 0;
  restart = async () => {
    if (seed > 0) await topology.close();
    topology = await testTopology({ ...place, seed: ++seed });
    jobs = runsOf(topology, job);
  };
  calls = [];
  await restart();
}

function start(data: unknown, delayMs: number, ifOpen?: string): Promise<void> {
  const attributes = { workflowdelayms: String(delayMs), ...(ifOpen && { workflowifopen: ifOpen }) };
  return topology.publish('job', { type: 'start', partitionkey: 'k', data, ...attributes });
}

/** The first start is due at minute 10, and runs until 15. The second has a delay of 10 minutes too. */
const SECOND_STARTS = {
  delayed: { minute: 4, update: ['b at 10'], reschedule: ['b at 14'], ignore: ['a at 10'] },
  running: { minute: 12, update: ['a at 10', 'b at 22'], reschedule: ['a at 10', 'b at 22'], ignore: ['a at 10'] },
  done: {
    minute: 20,
    update: ['a at 10', 'b at 30'],
    reschedule: ['a at 10', 'b at 30'],
    ignore: ['a at 10', 'b at 30'],
  },
};

for (const [phase, { minute, ...expected }] of Object.entries(SECOND_STARTS))
  for (const [ifOpen, wanted] of Object.entries(expected))
    for (const place of ['definition', 'start'])
      t(`with ${ifOpen} in the ${place}, a start of a ${phase} job gives ${wanted.join(', ')}`, async () => {
        const other = ifOpen === 'ignore' ? 'update' : 'ignore';
        await open({ ifOpen: place === 'start' ? other : ifOpen });
        await start('a', 10 * MINUTE);
        await topology.advance(minute * MINUTE);
        await start('b', 10 * MINUTE, place === 'start' ? ifOpen : undefined);
        assert.equal([await jobs.result('k'), calls], [wanted.at(-1)?.[0], wanted]);
      });

t('reschedule also moves a job that waits for a slot, and one that waits for the running one', async () => {
  await open({ ifOpen: 'reschedule' });
  await jobs.pause();
  await start('a', 0);
  await start('b', 10 * MINUTE);
  await jobs.resume();
  assert.is((await jobs.counts()).delayed, 1);
  await topology.advance(11 * MINUTE);
  await start('c', 60 * MINUTE);
  await start('d', 9 * MINUTE);
  assert.equal([await jobs.result('k'), calls], ['d', ['b at 10', 'd at 20']]);
});

t('a failed or cancelled job is not open, so ignore lets the next start run', async () => {
  await open(
    { ifOpen: 'ignore', onFailure: (_: Error, __: unknown, call: JobContext) => work(0, call) },
    (data, context) => {
      if (data === 'bad') throw new NonRetryableError('bad');
      return work(data, context);
    },
  );
  await start('bad', 0);
  await topology.advance(MINUTE);
  await start('a', 0);
  await start('dropped', 0);
  await topology.advance(5 * MINUTE);
  await Promise.all([jobs.cancel('k'), start('b', 0)]);
  assert.equal([await jobs.result('k'), calls], ['b', ['bad at 0', 'a at 5', 'b at 6']]);
});

t('a request that ignore drops gets the result of the open job', async () => {
  await open({ ifOpen: 'ignore' });
  await start('a', 0);
  const event = { type: 'start', partitionkey: 'k', data: 'b' };
  assert.is(await topology.request('job', event, { timeoutMs: DAY }), 'a');
  assert.match(topology.lines.join('\n'), /run "k": a start is dropped/);
});

t('wrong settings are refused', async () => {
  const define = (settings: object) => () => defineJob({ name: 'job', run: () => 0, ...settings });
  assert.throws(define({ ifOpen: 'replace' }), /update, reschedule, ignore for ifOpen/);
  assert.throws(define({ keepMs: { fail: 1 } }), /no option "fail"/);
  assert.throws(define({ keepMs: { done: 0 } }), /keepMs above 0/);
  await open();
  await start('a', 0, 'replace');
  assert.match(await failure(jobs.result('k')), /dead letter.*ifOpen needs one of/);
});

t('a job that asks to wait keeps its attempt and its checkpoint, also through a restart', async () => {
  await open({}, async (_, { attempt, checkpoint, resumed }) => {
    const count = Number(resumed ?? 0) + 1;
    if (count === 3) return attempt;
    await checkpoint(count);
    throw later(30 * DAY);
  });
  await jobs.start('a', k);
  await topology.advance(DAY);
  await restart();
  const { delayed, running, waiting, failed } = await jobs.counts();
  assert.equal(
    [delayed, running, waiting, failed, (await jobs.get('k'))?.steps[0]?.error],
    [1, 0, 0, 0, 'RetryLaterError: not yet'],
  );
  await topology.advance(60 * DAY);
  assert.equal([await jobs.result('k'), calls], [1, ['a at 0', 'a at 43200', 'a at 86400']]);
});

for (const [when, minute] of [
  ['during the wait', 7],
  ['before the job asks to wait', 2],
] as const)
  t(`a start ${when} ends that wait, and those who waited get its result`, async () => {
    await open({}, async (data, context) => {
      if (data === 'b') return [data, context.resumed ?? null];
      await context.checkpoint(await work(data, context));
      throw later(DAY);
    });
    const first = topology.request('job', { type: 'start', partitionkey: 'k', data: 'a' }, { timeoutMs: DAY });
    const after = (minutes: number) => topology.clock.wait(minutes * MINUTE, new AbortController().signal);
    const early = after(1).then(() => jobs.result('k'));
    const late = after(minute).then(() => jobs.start('b', k).then(() => jobs.result('k')));
    const results = await Promise.all([first, early, late]);
    assert.equal([results, calls], [Array(3).fill(['b', null]), ['a at 0', `b at ${Math.max(5, minute)}`]]);
  });

t('a cancel ends a job that waits', async () => {
  await open({}, () => Promise.reject(later(DAY)));
  await jobs.start('a', k);
  await topology.advance(MINUTE);
  await jobs.cancel('k');
  await topology.advance(2 * DAY);
  assert.equal([(await jobs.get('k'))?.status, calls], ['cancelled', ['a at 0']]);
});

t('each outcome is kept for its own time, and leaves nothing behind', async () => {
  await open({ keepMs: { done: DAY + 0.5, failed: 30 * DAY } }, (data) => data ?? Promise.reject(new Error('down')));
  const keys = async () => (await collect(jobs.list())).map(({ key }) => key);
  await jobs.start('x'.repeat(9000), { key: 'done' });
  await jobs.start(undefined, { key: 'failed' });
  await jobs.start(1, { key: 'cancelled', delayMs: DAY });
  await jobs.cancel('cancelled');
  await topology.advance(DAY - MINUTE);
  assert.equal(await keys(), ['cancelled', 'done', 'failed']);
  await topology.advance(29 * DAY);
  assert.equal([await keys(), await collect(topology.entries('job', 'done'))], [['failed'], []]);
  await topology.advance(2 * MINUTE);
  assert.equal(await keys(), []);
});

t('the backoff doubles up to maxDelayMs', async () => {
  const times: number[] = [];
  await open({ retry: { attempts: 6, delayMs: MINUTE, maxDelayMs: 8 * MINUTE } }, () => {
    times.push(topology.clock.now());
    throw new Error('down');
  });
  await jobs.start(1, k);
  await topology.advance(DAY);
  // Jitter takes up to a quarter off each delay.
  const minutes = times.slice(1).map((ms, at) => 2 ** Math.ceil(Math.log2((ms - (times[at] ?? 0)) / MINUTE)));
  assert.equal(minutes, [1, 2, 4, 8, 8]);
});

t('large data and results are entries, which go when their job is replaced', async () => {
  await open();
  const names = async () => (await collect(topology.entries('job', 'k'))).map(({ name }) => name.split('/')[0]);
  const [a, b, c] = ['a', 'b', 'c'].map((letter) => letter.repeat(100_000));
  for (const data of [a, b, c]) {
    await jobs.start(data, k);
    await topology.advance(MINUTE);
  }
  assert.equal(await names(), ['data', 'next']);
  await topology.advance(3 * MINUTE);
  assert.equal(await names(), ['next', 'outcome']);
  assert.ok((await jobs.result('k')) === c && (await jobs.get('k'))?.event?.data === c);
  assert.equal(await names(), ['next', 'result']);
  await jobs.start('small', k);
  await topology.advance(20 * MINUTE);
  assert.equal(await names(), []);
});

t('a start with more data than an entry takes shows as failed', async () => {
  await open();
  await start('x'.repeat(5_000_000), 0);
  await topology.advance(MINUTE);
  assert.match((await jobs.get('k'))?.error ?? '', /dead letter.*more than 4500000/);
});

t("a result that the topic's reply schema refuses holds the job, and a retry does not repeat its work", async () => {
  let isFixed = false;
  const validate = (value: unknown) => (isFixed ? { value } : { issues: [{ message: 'too bad' }] });
  const reply = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  await open({ topic: defineTopic('job', fields({ n: number() }), { reply }) }, (data) => data);
  await jobs.start({ n: 1 }, k);
  await topology.advance(MINUTE);
  assert.equal([(await jobs.get('k'))?.status, (await jobs.counts()).held], ['held', 1]);
  isFixed = true;
  await jobs.retry('k');
  assert.equal([await jobs.result('k'), calls.length], [{ n: 1 }, 1]);
});

t('setState writes a job back unchanged, repairs it, and deletes it', async () => {
  await open({}, (data, context) => (data === 'bad' ? Promise.reject(new Error('bad')) : work(data, context)));
  const edit = async (change: object) => {
    const run = await jobs.get('k');
    await topology.setState('job', 'k', { state: { ...run, ...change } });
    await topology.advance(MINUTE);
    return run;
  };
  await jobs.start('bad', k);
  await topology.advance(MINUTE);
  const failed = await edit({});
  assert.equal(await jobs.get('k'), failed);
  await edit({ status: 'running', event: { ...failed?.event, data: 'good' } });
  await edit({});
  assert.equal([await jobs.result('k'), calls], ['good', ['bad at 0', 'good at 2']]);
  await jobs.start('last', k);
  await topology.advance(MINUTE);
  await topology.setState('job', 'k', { state: null });
  await topology.advance(DAY);
  assert.equal([await collect(topology.states('job')), await collect(topology.entries('job', 'k'))], [[], []]);
});

t('a job that setState ends answers its caller', async () => {
  await open();
  const repair = async () => {
    await topology.clock.wait(MINUTE, new AbortController().signal);
    await topology.setState('job', 'k', { state: { ...(await jobs.get('k')), status: 'done', result: 'by hand' } });
  };
  const asked = topology.request('job', { type: 'start', partitionkey: 'k', data: 'a' }, { timeoutMs: DAY });
  assert.equal([(await Promise.all([asked, repair()]))[0], await jobs.result('k')], ['by hand', 'by hand']);
});

t('if a workflow becomes a job, its open runs fail and say why, and a retry runs them as jobs', async () => {
  const place = { propagator: 'log', clock: new VirtualClock(), znodes: new MapZnodes() };
  const workflow = defineWorkflow({ name: 'job', version: 1, run: (_, { sleep }) => sleep('long', 30 * DAY) });
  topology = await testTopology({ ...place, handlers: [workflow] });
  await runsOf(topology, workflow).start('a', k);
  await topology.advance(DAY);
  await topology.close();
  const job = defineJob({ name: 'job', run: ({ data }) => data });
  topology = await testTopology({ ...place, handlers: [job], seed: 2 });
  await topology.advance(30 * DAY);
  assert.match(await failure(runsOf(topology, job).result('k')), /started as a workflow/);
  await runsOf(topology, job).retry('k');
  assert.is(await runsOf(topology, job).result('k'), 'a');
});

t("a stored request of an earlier release's handle changes nothing", async () => {
  await open({});
  await start('aaa', 0);
  const send = (command: string, data: object) =>
    topology.request('job', { type: `threadkeeper.run.${command}`, partitionkey: 'k', data }, { timeoutMs: DAY });
  await Promise.all([send('result', { run: 0 }), send('cancel', { unless: { pipeline: 'job' } })]);
  await topology.advance(DAY);
  assert.equal([await topology.countStates('job', { by: 'status' }), topology.deadLetters()], [{ done: 1 }, []]);
});

t.run();
