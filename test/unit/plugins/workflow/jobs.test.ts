/** `defineJob` and `runsOf` on virtual time. */

import { fields, number } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type JobContext,
  type RunsHandle,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, jobs');
const MINUTE = 60_000;
const k = { key: 'k' };
const parent = defineWorkflow({
  name: 'parent',
  version: 1,
  run: (_, { call }) => call('a', 'job', { type: 'start', partitionkey: 'k', data: { n: 1 } }, { cancelWith: 'stop' }),
});

let topology: TestTopology;
let jobs: RunsHandle;
let calls: unknown[];
let isDown: boolean;
t.after.each(() => topology.close());

async function work(n: number, { signal, write }: JobContext): Promise<unknown> {
  calls.push(n);
  write(n);
  await topology.clock.wait(5 * MINUTE, signal);
  if (isDown) throw new Error('down');
  return n;
}

async function open(settings: object = {}, run = work): Promise<void> {
  [calls, isDown] = [[], false];
  const job = defineJob({
    name: 'job',
    input: fields({ n: number() }),
    retry: { attempts: 1 },
    run: ({ data }, context) => run(data.n, context),
    ...settings,
  });
  topology = await testTopology({ propagator: 'log', handlers: [job, parent] });
  jobs = runsOf(topology, job);
}

const failure = (promise: Promise<unknown>) => promise.then(() => 'no failure', String);

t('a job of five minutes runs once, under a key that sorts by time', async () => {
  await open();
  const keys = [(await jobs.start({ n: 1 })).key, (await jobs.start({ n: 2 })).key];
  assert.equal([await jobs.result(keys[1] ?? ''), calls], [2, [1, 2]]);
  assert.equal(
    (await collect(jobs.list({ status: 'done' }))).map(({ key }) => key),
    keys,
  );
});

t('wrong calls are refused, and asking for a result starts nothing', async () => {
  await open();
  assert.match(await failure(jobs.start({ n: 'x' })), /EventDataError/);
  assert.match(await failure(jobs.start({ n: 1 }, unchecked({ delay: 5 }))), /no option "delay": use key, delayMs/);
  assert.match(await failure(jobs.cancel(unchecked<object>({ key: 'k' }))), /no option "key"/);
  assert.match(await failure(jobs.cancel(unchecked<string>(undefined))), /needs a key/);
  for (const call of [jobs.result('k'), jobs.retry('k')].map(failure)) assert.match(await call, /has no run/);
  await jobs.cancel('k');
  assert.equal(await collect(topology.states('job')), []);
});

t('a start replaces the data of a job that has not begun, and keeps its due time', async () => {
  await open();
  await jobs.start({ n: 1 }, { ...k, delayMs: MINUTE });
  await jobs.start({ n: 2 }, { ...k, delayMs: 9 * MINUTE });
  await topology.advance(MINUTE - 1);
  assert.equal([calls, (await jobs.counts()).delayed], [[], 1]);
  await topology.advance(1);
  assert.equal(calls, [2]);
});

for (const delayMs of [0, MINUTE])
  t(`a start replaces the priority and the attempts of a waiting job, with a delay of ${delayMs}`, async () => {
    await open({ concurrency: 1 });
    const seen: string[] = [];
    jobs.stream('k').subscribe(({ type, data }) => seen.push(`${type} ${data}`));
    for (const n of [1, 2]) await jobs.start({ n });
    for (const priority of [5, 4, 1]) await jobs.start({ n: 10 + priority }, { ...k, priority, delayMs });
    await topology.advance(20 * MINUTE);
    assert.equal(calls.splice(0), [1, 11, 2]);
    const ofReplacedTasks = delayMs === 0 ? ['end cancelled', 'end cancelled'] : [];
    assert.equal(seen, [...ofReplacedTasks, 'data 11', 'end done', 'ended done']);
    isDown = true;
    await jobs.pause();
    await Promise.all([1, 2, 3].map((n) => jobs.start({ n }, { ...k, attempts: n, delayMs })));
    await jobs.resume();
    assert.match(await failure(jobs.result('k')), /is failed: down$/);
    assert.equal(calls, [3, 3, 3]);
  });

for (const change of [{ attempts: 2 }, { priority: 3 }, { priority: 4 }])
  t(`a waiting job keeps its place through a start with ${JSON.stringify(change)}`, async () => {
    await open({ concurrency: 1 });
    await jobs.start({ n: 1 });
    await jobs.start({ n: 10 }, k);
    await jobs.start({ n: 2 });
    await jobs.start({ n: 11 }, { ...k, ...change });
    await jobs.start({ n: 12 }, k);
    await topology.advance(20 * MINUTE);
    assert.equal([calls, (await jobs.get('k'))?.steps[0]?.attempts], [[1, 12, 2], 1]);
  });

t('a new priority for a job that is about to begin fails no task', async () => {
  await open({ concurrency: 1 });
  await jobs.start({ n: 1 });
  await jobs.start({ n: 2 }, k);
  await topology.advance(5 * MINUTE - 1);
  // The slot frees up while this start's commit waits for its retry.
  topology.fail('job', { at: 'commit', lost: 'request' });
  await jobs.start({ n: 3 }, { ...k, priority: 1 });
  assert.equal([await jobs.result('k'), (await topology.statusOf('job')).tasks?.failed], [3, 0]);
});

/** Each start takes 20 seconds to handle. */
async function openWithSlowStarts() {
  const validate = async (value: unknown) => {
    await topology.clock.wait(20_000, new AbortController().signal);
    return { value };
  };
  await open({ concurrency: 1, input: { '~standard': { version: 1, vendor: 'slow', validate } } });
  return (n: number, priority: number, partitionkey = `${n}`) =>
    topology.publish('job', { type: 'start', partitionkey, priority, data: { n } });
}

for (const [when, minutes] of [
  ['runs', 1],
  ['has ended', 7],
] as const)
  t(`the outcome of a low priority does not hold up an urgent start that comes when its job ${when}`, async () => {
    const start = await openWithSlowStarts();
    await start(1, 5, 'k');
    await topology.advance(MINUTE);
    for (let n = 10; n < 90; n++) await start(n, 3);
    await topology.advance(minutes * MINUTE);
    await start(2, 1, 'k');
    await topology.advance(15 * MINUTE);
    assert.equal(calls.slice(0, 3), [1, 10, 2]);
  });

t('a command does not count as waiting, neither in a paused pipeline nor once it is handled', async () => {
  await open();
  await jobs.pause();
  await jobs.start({ n: 1 }, k);
  await topology.pause('job');
  await jobs.cancel('other');
  assert.is((await jobs.counts()).waiting, 1);
  await topology.resume('job');
  await jobs.pause();
  assert.match(await failure(jobs.result('k', { timeoutMs: 1000 })), /has not ended/);
  const { waiting, running } = await jobs.counts();
  assert.is(waiting + running, 1);
});

t('a job that becomes urgent overtakes starts that are not handled yet', async () => {
  const start = await openWithSlowStarts();
  await start(1, 3);
  await start(2, 5, 'k');
  await topology.advance(MINUTE);
  for (let n = 10; n < 40; n++) await start(n, 3);
  await start(3, 1, 'k');
  await topology.advance(20 * MINUTE);
  assert.equal(calls.slice(0, 3), [1, 3, 10]);
});

t('a cancel right after a new priority ends the job, and a later start runs', async () => {
  await open();
  await jobs.pause();
  await jobs.start({ n: 1 }, k);
  await Promise.all([jobs.start({ n: 2 }, { ...k, priority: 1 }), jobs.cancel('k')]);
  await jobs.resume();
  assert.match(await failure(jobs.result('k')), /is cancelled/);
  await jobs.start({ n: 3 }, k);
  assert.equal([await jobs.result('k'), calls], [3, [3]]);
});

t('keys that are started during each of their runs do not starve the others', async () => {
  await open({ concurrency: 1 });
  for (const [n, key] of ['a', 'b', 'other'].entries()) await jobs.start({ n }, { key });
  await topology.advance(MINUTE);
  for (let round = 0; round < 4; round++) {
    for (const [n, key] of ['a', 'b'].entries()) await jobs.start({ n }, { key });
    await topology.advance(5 * MINUTE);
  }
  assert.equal(calls, [0, 1, 2, 0, 1]);
});

t('starts during a job run next, once, and each caller gets the result of its own start, of any size', async () => {
  await open({}, async (n, context) => `${await work(n, context)}`.repeat(300_000));
  await jobs.start({ n: 1 }, k);
  const [first, , , last] = await Promise.all([
    jobs.result('k'),
    jobs.start({ n: 2 }, k),
    jobs.start({ n: 3 }, k),
    jobs.result('k'),
  ]);
  assert.equal(calls, [1, 3]);
  assert.ok(first === '1'.repeat(300_000) && last === '3'.repeat(300_000));
});

t('a failed job calls onFailure, and its retry has the same id and checkpoint', async () => {
  await open(
    { onFailure: ({ message }: Error) => calls.push(message) },
    async (_, { id, attempt, checkpoint, resumed }) => {
      if (resumed !== undefined && !isDown) return resumed === id;
      calls.push(attempt);
      await checkpoint(id);
      throw new Error('down');
    },
  );
  isDown = true;
  await jobs.start({ n: 1 }, { ...k, attempts: 2 });
  assert.match(await failure(jobs.result('k')), /is failed: down$/);
  isDown = false;
  assert.equal([await jobs.retry({}), await jobs.result('k'), calls], [1, true, [1, 2, 'down']]);
});

t('a timeout in the definition aborts the job', async () => {
  await open({ timeoutMs: 1000 });
  await jobs.start({ n: 1 }, k);
  assert.match(await failure(jobs.result('k')), /longer than 1000 ms/);
});

for (const retried of ['parent', 'job'])
  t(`a failed job holds its parent, and a retry of the ${retried} continues both`, async () => {
    await open();
    const parents = runsOf(topology, parent);
    isDown = true;
    await parents.start(undefined, k);
    assert.match(await failure(parents.result('k', { timeoutMs: 90 * MINUTE })), /It is held: .*down/);
    isDown = false;
    await (retried === 'job' ? jobs : parents).retry('k');
    assert.equal([await parents.result('k', { timeoutMs: 90 * MINUTE }), calls], [1, [1, 1]]);
  });

t('a cancel of its parent aborts a job', async () => {
  await open();
  await runsOf(topology, parent).start(undefined, k);
  await runsOf(topology, parent).cancel('k');
  assert.is((await jobs.get('k'))?.status, 'cancelled');
});

t('a stream has only the latest run, from its start, and then ends', async () => {
  await open();
  const [live, late]: [unknown[], unknown[]] = [[], []];
  const follow = (seen: unknown[]) =>
    jobs
      .stream('k')
      .subscribe({ next: ({ type, data }) => seen.push(`${type} ${data}`), complete: () => seen.push('.') });
  follow(live);
  for (const n of [1, 2]) await jobs.start({ n }, k);
  await jobs.result('k');
  follow(late);
  await topology.advance(1000);
  assert.equal(late, ['data 2', 'end done', 'ended done', '.']);
  assert.equal(live, ['data 1', 'end done', 'reset null', ...late]);
  assert.match(await jobs.streamResponse('k', new Request('http://localhost/')).text(), /"data":2.*id: ended/s);
  assert.is(
    jobs.streamResponse('k', new Request('http://localhost/', { headers: { 'last-event-id': 'ended' } })).status,
    204,
  );
});

t.run();
