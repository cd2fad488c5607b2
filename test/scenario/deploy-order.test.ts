/** Deploys of an app in which jobs, workflows and handlers go missing, return, or reach the web process first. */

import { type App, defineApp, joinRuntime, start } from 'threadkeeper';
import { defineHandler, type Plugin } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { formatStatus } from '../../runtime/app/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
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
    if (first !== 'no worker') await assert.rejects(declared.get('200'), /no pipeline pay.*starts are stored/);

    const pay = defineJob({ name: 'pay', input: PAYMENT, run: (event) => [event.data.euros, 'awaitedby' in event] });
    const worker = await deploy([mail, pay], config);
    assert.equal(await runsOf(worker, pay).result('200'), [2, false]);
    await assert.rejects(runsOf(worker, pay).result('100'), /is cancelled/);
    await untilWaiting(worker);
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
