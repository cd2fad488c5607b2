/** Deploys of an app in which jobs, workflows and handlers go missing, return, or reach the web process first. */

import { type App, defineApp, start } from 'threadkeeper';
import { defineHandler, type Plugin } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { formatStatus } from '../../runtime/cli/status.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { PAYMENT } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/deploy order');

const echo = (name: string) => defineJob({ name, run: ({ data }) => data });
const [mail, trial, extra] = [echo('mail'), echo('trial'), echo('extra')];
const order = defineWorkflow({
  name: 'order',
  version: 1,
  run: async (_event, { waitFor }) => (await waitFor('paid')).data,
});
const visits = defineHandler({
  name: 'visits',
  state: true,
  create: () => ({ handle: (_event, { state = 0 }) => ({ state: Number(state) + 1, reply: Number(state) + 1 }) }),
});
const NO_RUNS = { waiting: 0, delayed: 0, running: 0, held: 0, done: 0, failed: 0, cancelled: 0 };
const VISIT = { type: 'visit', partitionkey: 'ada' };

let folder: TemporaryDirectory;
let app: App | undefined;
let lines: string[];
let others: { close(): Promise<void> }[];

const log = (_level: string, text: string): void => void lines.push(text);
const waitingIn = async (one: App): Promise<string[]> =>
  ((await one.status()).leftBehind ?? []).map(({ problem }) => problem).filter((text) => text.startsWith('work waits'));
const untilWaiting = (one: App, ...wanted: RegExp[]) =>
  eventually(async () => {
    const found = await waitingIn(one);
    assert.ok(found.length === wanted.length && wanted.every((text) => text.test(found.join('\n'))), found.join('\n'));
    return true;
  });

async function deploy(handlers: readonly Plugin[], more: object = {}): Promise<App> {
  await app?.stop();
  lines = [];
  app = defineApp({ handlers, config: { ensemble: { dataDir: folder.path }, ...more }, log, signals: false });
  await app.start();
  return app;
}

async function finish(one: App, job: typeof mail): Promise<unknown> {
  return await runsOf(one, job).result((await runsOf(one, job).start('ok')).key);
}

t.before.each(() => {
  [folder, app, lines, others] = [makeTemporaryDirectory('deploy-order'), undefined, [], []];
});

t.after.each(async () => {
  await app?.stop();
  for (const one of others) await one.close();
  folder.remove();
});

t(
  'a missing job, workflow and handler keep their work, which is reported, and continues when they return',
  async () => {
    const first = await deploy([mail, trial, order, visits]);
    await finish(first, trial);
    await runsOf(first, trial).start('later', { key: 'delayed', delayMs: 3_600_000 });
    await runsOf(first, order).start(undefined, { key: 'o' });
    await first.request('visits', VISIT);
    await Promise.all([first.catchUp('trial'), first.catchUp('order')]);

    const without = await deploy([mail]);
    assert.is(await finish(without, mail), 'ok');
    await eventually(() => lines.some((text) => /work waits for trial, .*: 1 open run\./.test(text)));
    await runsOf(without, trial).start('meanwhile', { key: 'new' });
    await runsOf(without, order).send('o', 'paid', 7);
    await untilWaiting(
      without,
      /trial, which is missing from the code: 1 unhandled event, 1 open run$/m,
      /order, .*: 1 unhandled event, 1 open run$/m,
      /visits, .*: 1 key with state or timers$/m,
    );
    assert.match(formatStatus(await without.status()), /work waits for trial/);

    const back = await deploy([mail, trial, order, visits]);
    assert.equal([await runsOf(back, trial).result('new'), await runsOf(back, order).result('o')], ['meanwhile', 7]);
    assert.is(await back.request('visits', VISIT), 2);
    assert.is((await back.status()).leftBehind, undefined);
  },
);

t('you can count, list, pause and empty a missing queue, and all of that holds when it returns', async () => {
  const ran: unknown[] = [];
  const run = ({ data }: { readonly data?: unknown }): void => {
    ran.push(data);
    if (data === 'bad') throw new Error('bad');
  };
  const old = defineJob({ name: 'old', topic: 'work', retry: { attempts: 1 }, run });
  const work = defineJob({ name: 'work', run });
  const first = runsOf(await deploy([mail, old]), old);
  for (const key of ['bad', 'good']) await first.result((await first.start(key, { key })).key).catch(() => {});
  await first.pause();
  await first.start('x'.repeat(300_000), { key: 'large' });
  await first.start('later', { key: 'later', delayMs: 3_600_000 });
  await (await deploy([mail, work], { pipelines: [{ name: 'work', formerly: 'old' }] })).catchUp('work');

  const jobs = runsOf(await deploy([mail]), work);
  for (const data of ['draft', 'final']) await jobs.start(data, { key: 'new' });
  assert.equal(await jobs.counts(), { ...NO_RUNS, waiting: 2, delayed: 1, done: 1, failed: 1 });
  const waiting = await collect(jobs.list({ phase: 'waiting' }));
  assert.equal(
    waiting.map(({ run }) => run.event?.data),
    ['x'.repeat(300_000), 'final'],
  );
  assert.equal(
    (await collect(jobs.list({ prefix: 'la', after: 'large' }))).map(({ key }) => key),
    ['later'],
  );
  assert.equal(
    (await collect(jobs.list({ reverse: true, after: 'large' }))).map(({ key }) => key),
    ['good', 'bad'],
  );
  assert.is(await jobs.isPaused(), true);
  await jobs.resume();
  assert.is(await jobs.isPaused(), false);
  assert.equal([await jobs.cancel({ keepRunning: true }), await jobs.cancel({})], [3, 0]);
  assert.is(await jobs.cancel({ phase: 'failed' }), 1);
  await jobs.start('after', { key: 'after' });
  assert.equal(await jobs.counts(), { ...NO_RUNS, waiting: 1, done: 1, cancelled: 4 });

  const back = runsOf(await deploy([mail, work]), work);
  await back.result('after');
  await app?.catchUp('work');
  assert.equal(ran, ['bad', 'good', 'after']);
  await eventually(async () => (await back.counts()).cancelled === 4);
});

t('a missing queue on Kafka lists no start that was erased or dropped while it was unread', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  others.push(await start({ config: { ensemble }, log: () => {} }));
  const config = { propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 1 } } };
  await (await deploy([mail, trial], config)).pause('trial');
  const paused = await deploy([mail, trial], config);
  for (const key of ['dropped', 'erased', 'kept']) await runsOf(paused, trial).start(key, { key });
  await paused.cancel('trial', { key: 'dropped' });
  await paused.erase('erased');
  const listed = await collect(runsOf(await deploy([mail], config), trial).list());
  assert.equal(
    listed.map(({ key }) => key),
    ['kept'],
  );
});

t('the runs of a missing workflow keep their phases, and a cancel ends them once it returns', async () => {
  await runsOf(await deploy([mail, order]), order).start(undefined, { key: 'old' });
  await app?.catchUp('order');
  const orders = runsOf(await deploy([mail]), order);
  await orders.start(undefined, { key: 'new' });
  assert.equal(await orders.counts({ by: 'phase' }), { ...NO_RUNS, waiting: 1, suspended: 1 });
  assert.equal([await orders.cancel({}), await orders.cancel({})], [2, 0]);
  const back = runsOf(await deploy([mail, order]), order);
  for (const key of ['old', 'new']) await assert.rejects(back.result(key), /is cancelled/);
});

t('a queue that nobody has used is empty and arrives paused, but a wrong pipeline name is refused', async () => {
  const worker = await deploy([mail]);
  const jobs = runsOf(worker, extra);
  assert.equal([await jobs.counts(), await collect(jobs.list()), await jobs.cancel({})], [NO_RUNS, [], 0]);
  await jobs.pause();
  const wrong = runsOf(worker, mail, { pipeline: 'typo' });
  await assert.rejects(wrong.get('1'), /there is no pipeline typo.*runsOf\(app, definition, \{ pipeline \}\)/);
  await assert.rejects(wrong.counts(), /there is no pipeline typo/);
  await assert.rejects(wrong.pause(), /there is no pipeline typo/);
  assert.is(await runsOf(await deploy([mail, extra]), extra).isPaused(), true);
});

t('a removal beside an addition is refused only if open work or state would be left, and formerly helps', async () => {
  const first = await deploy([mail, trial, visits]);
  await finish(first, trial);
  await runsOf(first, mail).start('later', { key: 'delayed', delayMs: 3_600_000 });
  await first.request('visits', VISIT);
  await first.catchUp('mail');
  await assert.rejects(deploy([trial, visits, extra]), /mail is missing.* adds extra.*"formerly": "mail"/s);
  await assert.rejects(deploy([mail, trial, extra]), /visits is missing.* adds extra.*"formerly": "visits"/s);
  assert.equal(await waitingIn(await deploy([mail, visits, extra])), []);
  const letters = echo('letters');
  const renamed = await deploy([letters, visits, extra], { pipelines: [{ name: 'letters', formerly: 'mail' }] });
  assert.is((await runsOf(renamed, letters).get('delayed'))?.status, 'running');
});

t('a job that an earlier deploy has removed stops no later addition', async () => {
  const first = await deploy([mail, trial]);
  await runsOf(first, trial).start('later', { delayMs: 3_600_000 });
  await first.catchUp('trial');
  await deploy([mail]);
  await untilWaiting(await deploy([mail, extra]), /trial/);
});

t('an explicit strict refuses to lack a job with finished runs', async () => {
  await finish(await deploy([mail, trial]), trial);
  await assert.rejects(deploy([mail], { strict: true }), /\(strict\).*pipeline trial is missing/s);
});

for (const first of ['no worker', 'an older worker', 'an older worker on Kafka'])
  t(`with ${first}, a web process adds a job that it defines without run, and a later worker runs it`, async () => {
    const [port = 0, kafkaPort = 0] = await findFreePorts(2);
    let config: object = { ensemble: { dataDir: folder.path, ui: { port } } };
    if (first.endsWith('Kafka')) {
      const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
      const broker = await start({ config: { ensemble }, log: () => {} });
      others.push(broker);
      const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 2 } };
      config = { ensemble: { connect: `${broker.connectString}/app`, ui: { port } }, propagator };
    }
    const old = await deploy(first === 'no worker' ? [] : [mail], config);
    const web =
      first === 'no worker' ? old : defineApp({ remote: { url: `http://127.0.0.1:${port}` }, log, signals: false });
    others.unshift(web);
    const declared = runsOf(web, defineJob({ name: 'pay', input: PAYMENT }));
    await Promise.all([100, 200].map((cents) => declared.start({ cents }, { key: `${cents}` })));
    await eventually(() => lines.some((text) => text.includes('work waits for pay, which no worker has had yet')));
    await untilWaiting(web, /pay, .*: 2 unhandled events$/);
    if (first !== 'no worker') await untilWaiting(await deploy([mail], config), /pay, .*: 2 unhandled events$/);
    await assert.rejects(runsOf(web, defineJob({ name: 'typo' })).send('100', 'note'), /there is no topic typo/);
    await declared.send('100', 'note');
    await declared.cancel('100');
    if (first !== 'no worker') {
      assert.is((await declared.get('200'))?.phase, 'waiting');
      await declared.start({ cents: 300 }, { key: '300' });
      assert.is(await declared.cancel({ prefix: '3' }), 1);
      assert.equal(await declared.counts(), { ...NO_RUNS, waiting: 1, cancelled: 2 });
      await declared.pause();
      assert.is(await declared.isPaused(), true);
      await declared.resume();
    }

    const pay = defineJob({ name: 'pay', input: PAYMENT, run: (event) => [event.data.euros, 'awaitedby' in event] });
    const worker = await deploy([mail, pay], config);
    assert.equal(await runsOf(worker, pay).result('200'), [2, false]);
    await assert.rejects(runsOf(worker, pay).result('100'), /is cancelled/);
    await untilWaiting(worker);
  });

t('result waits for the next worker if the present one lacks the job, but not for a wrong name', async () => {
  const old = await deploy([mail]);
  const ensemble = { dataDir: folder.path, replicas: 1, clientPort: 0 };
  const pipelines = [mail, extra].map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  const next = await joinRuntime({ config: { ensemble, propagator: 'log', pipelines }, log });
  others.push(next);
  const jobs = runsOf(next, extra);
  await jobs.start('ok', { key: 'k' });
  await untilWaiting(old, /extra/);
  const result = jobs.result('k').catch(String);
  await assert.rejects(
    jobs.result('k', { timeoutMs: 600 }),
    /no pipeline extra.*starts are stored|No worker has responded/,
  );
  await assert.rejects(runsOf(next, mail, { pipeline: 'typo' }).result('k'), /there is no pipeline typo/);
  await old.stop();
  assert.is(await result, 'ok');
});

t("such a job's topic gives its space back, and a publish to an unknown topic still fails", async () => {
  const worker = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, propagator: 'log' },
    log,
  });
  others.push(worker);
  await runsOf(worker, defineJob({ name: 'pay' })).start();
  assert.is((await (await worker.eventLog()).openTopic('pay')).settings.keepHandledMs, 7 * 86_400_000);
  await assert.rejects(worker.publish('typo', VISIT), /there is no topic typo/);
});

t('a worker refuses a job without run', async () => {
  await assert.rejects(deploy([defineJob({ name: 'pay' })]), /job pay needs a function run/);
});

t('a second worker says which of its jobs will not run', async () => {
  await deploy([mail]);
  const pipelines = [mail, extra].map((handler) => ({ name: handler.name, topic: handler.name, handler }));
  const ensemble = { dataDir: folder.path, replicas: 1, clientPort: 0 };
  const second = await joinRuntime({ config: { ensemble, propagator: 'log', pipelines }, log });
  await second.stop();
  assert.match(lines.join('\n'), /^extra will not run until this process takes over/m);
});

t.run();
