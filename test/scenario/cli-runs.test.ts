/** `threadkeeper events runs`, and a run in `events timeline`. */

import { isDeepStrictEqual } from 'node:util';
import { type CloudEvent, fields } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, retryRun, runsOf } from '../../plugins/workflow/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { ask } from '../../runtime/cli/base/asking.ts';
import { AdminClient } from '../../runtime/kit/admin/admin-client.ts';
import { orderRuns, placeOrders, tripRuns } from '../page/order-runs.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import customer from '../support/plugins/customer-handler.ts';
import { countReads } from '../support/read-counts.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/cli runs');
const { carrier, pipeline } = orderRuns();
const trips = tripRuns();
const mailer = { isUp: false };
const mail = defineJob({
  name: 'mail',
  input: fields({}),
  retry: { attempts: 1 },
  run: async () => assert.ok(mailer.isUp, 'no mailer'),
});
const nap = defineWorkflow({
  name: 'naps',
  version: 1,
  retry: { attempts: 1 },
  async run({ data }, { step, waitFor }) {
    await step('check', () => assert.ok(data !== 'bad' || mailer.isUp));
    await waitFor('up');
  },
});
/** What another reader of its topic gets. */
const seen: string[] = [];
let [clientPort, metricsPort] = [0, 0];
let app: Runtime;
let reads: ReturnType<typeof countReads>;

const type = (line: string) => typeCommand(['events', ...line.split(' '), '--client-port', `${clientPort}`]);

async function output(line: string): Promise<string> {
  const { stdout, stderr, exitCode } = await type(line);
  assert.is(exitCode, 0, stderr);
  return stdout;
}

const json = async (line: string) => JSON.parse(await output(`${line} --json`));

t.before(async () => {
  reads = countReads();
  [clientPort = 0, metricsPort = 0] = await findFreePorts(2);
  const ensemble = { clientPort, metricsPort, replicas: 1, inMemory: true };
  const pipelines = [
    pipeline,
    ...trips.pipelines,
    { name: 'mail', topic: 'mail', handler: mail },
    { name: 'naps', topic: 'naps', handler: nap },
    { name: 'nap-log', topic: 'naps', handler: { use: ({ type }: CloudEvent) => void seen.push(type), threads: 0 } },
    { name: 'carts', topic: 'items', handler: customer },
  ];
  app = await start({ config: { ensemble, propagator: 'log', timeline: { keepMs: 3_600_000 }, pipelines }, log() {} });
  const many = Object.fromEntries(Array.from({ length: 101 }, (_, at) => [`us/${at}`, 'carrier'] as const));
  await placeOrders(app, { 'eu/1': 'approval', 'eu/2': 'carrier', 'eu/3': 'carrier', 'eu/4': 'refused', ...many });
});

t.after(async () => {
  reads.restore();
  await app.close();
});

t('counts and lists runs, with what they wait for and why they failed', async () => {
  assert.equal(await json('runs count orders'), { failed: 1, held: 103, running: 1 });
  assert.match(await output('runs count orders --prefix eu/'), /failed +1\nheld +2\nrunning +1/);
  assert.match(await output('runs list orders --status running'), /error\neu\/1 +running .*"approved" +-\s*$/);
  const { stdout, stderr } = await type('runs list orders --status held --after eu/2 --limit 1');
  assert.match(stdout, /error\neu\/3 +held .*502\s*$/);
  assert.match(stderr, '--after "eu/3"');
  assert.match(await output('timeline eu/2'), /task invoice .*invoice done.*run: held/s);
  assert.match(await output('timeline eu/2'), '502, code 14, caused by: its gateway hung up, code ECONNRESET');
});

t('lists a phase in both directions, and reads only the runs that it prints, and one more', async () => {
  const keysOf = async (flags: string) =>
    (await json(`runs list orders ${flags}`)).map(({ key }: { key: string }) => key);
  const { runs } = await reads.during(async () => {
    assert.equal(await keysOf('--phase suspended'), ['eu/1']);
    assert.equal(await keysOf('--phase held --reverse --limit 2'), ['us/99', 'us/98']);
    assert.equal(await keysOf('--reverse --after eu/3'), ['eu/2', 'eu/1']);
  });
  assert.is(runs, 1 + 3 + 2);
});

t('a refused run counts as failed in the status and the metrics, and only held ones need attention', async () => {
  const { failedKeys, problemKeys } = await app.statusOf('orders');
  assert.equal([failedKeys, problemKeys], [1, 103]);
  const metrics = async () => await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  await eventually(async () => /pipeline_failed_keys\{.*\} 1\n/.test(await metrics()));
});

t('says why it retries nothing', async () => {
  await app.request('items', { type: 'add', partitionkey: 'ada', data: 'tea' });
  await app.pause('orders');
  for (const [line, code, message] of [
    ['orders', 2, '--key, --prefix or --all'],
    ['orders --key eu/1', 1, 'has no failed job, no held run'],
    ['orders --key eu/', 1, 'has no failed job, no held run'],
    ['orders --all', 1, 'resume it first'],
    ['carts --all', 1, 'not a workflow'],
  ] as const) {
    const { exitCode, stderr } = await type(`runs retry ${line}`);
    assert.match(stderr, message);
    assert.is(exitCode, code);
  }
  await app.resume('orders');
});

t('retries one run, those of a prefix, and all, but no failed one', async () => {
  carrier.isUp = true;
  assert.match(await output('runs retry orders --key eu/2'), 'retried 1 run of orders');
  assert.is((await json('runs retry orders --prefix us/')).retried, 101);
  assert.is((await json('runs retry orders --all')).retried, 1);
  await eventually(async () => (await app.countStates('orders', { by: 'status' })).running === 1);
  assert.equal(await json('runs count orders'), { done: 103, failed: 1, running: 1 });
  assert.is(carrier.shipped.length, 103);
  assert.match((await type('runs retry orders --key eu/4')).stderr, 'failed run is final: start a new one');
});

/** Copies a run as data format 6 has stored it. */
async function copyAsOld(from: string, to: string): Promise<void> {
  await app.setState('orders', to, { state: await app.stateOf('orders', from) }, { raw: true });
}

t('retries a run that its undo has stopped, also one of data format 6', async () => {
  carrier.isUp = false;
  await placeOrders(app, { 'stuck/new': 'stuck' });
  const shown = JSON.stringify({
    ...(await app.stateOf<object>('orders', 'stuck/new')),
    status: 'running',
    version: undefined,
  });
  const state = JSON.parse(shown.replace('"undo":{"status":"failed"', '"undo":{"status":"stuck"'));
  await app.setState('orders', 'stuck/old', { state }, { raw: true });
  assert.match(await output('runs list orders --prefix stuck/old'), /held .*the warehouse is closed/);
  carrier.isUp = true;
  for (const key of ['stuck/new', 'stuck/old']) await output(`runs retry orders --key ${key}`);
  await eventually(async () => (await json('runs count orders --prefix stuck/')).failed === 2);
});

t('runs of data format 6 say what they wait for, and count in the status after an upgrade', async () => {
  await copyAsOld('eu/1', 'old/1');
  await copyAsOld('eu/4', 'old/4');
  const listed = await output('runs list orders --prefix old/');
  assert.match(listed, 'waitFor "approved"');
  const { failedKeys = 0 } = await app.statusOf('orders');
  assert.match(await output('runs upgrade orders'), 'upgraded 2 runs of orders');
  assert.is((await app.statusOf('orders')).failedKeys, failedKeys + 1);
  assert.is(await output('runs list orders --prefix old/'), listed);
  assert.is((await json('runs upgrade orders')).upgraded, 0);
});

t('--problems leaves out the runs that have refused their work', async () => {
  carrier.isUp = false;
  await placeOrders(app, { 'uk/1': 'carrier', 'uk/2': 'refused' });
  assert.match(await output('runs list orders --prefix uk/ --problems'), /error\nuk\/1 .*502\s*$/);
  assert.is((await json('runs retry orders --prefix uk/ --problems')).retried, 1);
});

t('held runs show with their cause and stack, and you can cancel or retry them', async () => {
  await trips.hold(app, ['a/1', 'a/2', 'b/1', 'c/1']);
  assert.match(await output('runs list trips --status held --stack'), /a\/1 +held .*503[\s\S]*at .*bookFlight/);
  assert.match((await typeCommand(['status', '--client-port', `${clientPort}`])).stdout, /trips: 4 runs are held.*503/);
  const metrics = async () => await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  await eventually(async () => /pipeline_held_keys\{.*trips.*\} 4/.test(await metrics()));
  assert.is((await type('runs cancel trips --yes')).exitCode, 2);
  assert.is((await json('runs cancel trips --key b/1')).cancelled, 1);
  assert.is((await json('runs cancel trips --prefix a/ --status held --yes')).cancelled, 2);
  await eventually(async () => (await json('runs count trips')).cancelled === 3);
  trips.airline.isUp = true;
  assert.is((await json('runs retry trips --all')).retried, 1);
  await eventually(async () => (await json('runs count trips')).done === 1);
  assert.match((await type('runs cancel trips --key c/1')).stderr, 'no run to cancel');
  assert.equal(
    [trips.airline.refunded.sort(), (await app.statusOf('trips')).heldKeys],
    [['a/1', 'a/2', 'b/1'], undefined],
  );
});

t('you can retry a failed job, and cancel a delayed one while its queue is paused', async () => {
  const jobs = runsOf(app, mail);
  const counts = (wanted: object) => eventually(async () => isDeepStrictEqual(await json('runs count mail'), wanted));
  await jobs.start({}, { key: 'now' });
  await jobs.start({}, { key: 'later', delayMs: 3_600_000 });
  await counts({ failed: 1, running: 1 });
  await jobs.pause();
  assert.is((await json('runs cancel mail --status running --yes')).cancelled, 1);
  await jobs.resume();
  mailer.isUp = true;
  assert.is((await json('runs retry mail --problems')).retried, 1);
  await counts({ cancelled: 1, done: 1 });
});

t('a refused start is listed with its cause, and is neither retried nor cancelled', async () => {
  for (const partitionkey of ['new', 'now']) await app.publish('mail', { type: 'start', partitionkey, data: 5 });
  await eventually(async () => (await json('runs count mail')).failed === 2);
  assert.match(await output('runs list mail --status failed'), /new +failed .*dead letter.*\nnow +failed .*schema/);
  assert.is((await json('runs retry mail --all')).retried, 0);
  assert.is((await json('runs cancel mail --all --yes')).cancelled, 0);
});

t('you can cancel a failed job by its key or its status, but a cancel of all spares it', async () => {
  const jobs = runsOf(app, mail);
  mailer.isUp = false;
  for (const key of ['bad/1', 'bad/2'])
    await assert.rejects(jobs.result((await jobs.start({}, { key })).key), /no mailer/);
  assert.is((await json('runs cancel mail --all --yes')).cancelled, 0);
  for (const [key, choice] of Object.entries({ 'bad/1': '--key bad/1', 'bad/2': '--status failed --yes' })) {
    assert.is((await json(`runs cancel mail ${choice}`)).cancelled, 1);
    await eventually(async () => (await jobs.get(key))?.status === 'cancelled');
  }
});

async function startNaps(data: string, ...keys: string[]): Promise<void> {
  const naps = runsOf(app, nap);
  for (const key of keys) await naps.start(data, { key });
  const rests = async (key: string) => ['suspended', 'held'].includes(String((await naps.get(key))?.phase));
  for (const key of keys) await eventually(() => rests(key));
}

t("two cancels or retries at once count a run once, and the topic's other readers see none", async () => {
  mailer.isUp = false;
  await startNaps('bad', 'twice', 'again');
  const twice = async (name: 'runs.retry' | 'runs.cancel'): Promise<unknown> => {
    const client = await AdminClient.connect(clientPort);
    const send = () => ask(client, name, { pipeline: 'naps', keys: ['twice'] });
    return (await Promise.all([send(), send()]).finally(() => client.close())).flatMap(Object.values).sort();
  };
  mailer.isUp = true;
  assert.equal(await twice('runs.retry'), [0, 1]);
  assert.equal(await twice('runs.cancel'), [0, 1]);
  await retryRun(app, 'naps', 'again');
  assert.is((await runsOf(app, nap).get('again'))?.status, 'running');
  await app.catchUp('nap-log');
  assert.equal(seen, ['start', 'start']);
});

t('a paused pipeline stores a cancel, which follows the events before it', async () => {
  const naps = runsOf(app, nap);
  await startNaps('good', 'paused/1', 'paused/2');
  await app.pause('naps');
  await naps.send('paused/2', 'up');
  assert.equal(await json('runs cancel naps --prefix paused/ --yes'), { pipeline: 'naps', cancelled: 0, stored: 2 });
  assert.match(await output('runs cancel naps --key paused/1'), /cancelled 0 runs.*paused: 1 more/);
  await app.resume('naps');
  await assert.rejects(naps.result('paused/1'), /is cancelled/);
  await naps.result('paused/2');
});

t('send refuses an event for a run that has ended, and stores nothing', async () => {
  const { exitCode, stderr } = await type('runs send naps --key paused/2 --type up');
  assert.match(stderr, 'nothing was sent, because the run of key "paused/2" is done');
  await app.catchUp('naps');
  assert.equal([exitCode, await app.deadLetters('naps')], [1, []]);
});

t(
  'a cancel of more runs than one request names is one decision, which a pause stores, and covers unread starts',
  async () => {
    const mails = runsOf(app, mail);
    const keys = Array.from({ length: 220 }, (_, at) => `many/${at % 2}/${at}`);
    await Promise.all(keys.map((key) => mails.start({}, { key, delayMs: 3_600_000 })));
    await app.catchUp('mail');
    assert.equal(await json('runs cancel mail --prefix many/0/ --yes'), { pipeline: 'mail', cancelled: 110 });
    await app.pause('mail');
    await mails.start({}, { key: 'many/unread', delayMs: 3_600_000 });
    assert.equal(await json('runs cancel mail --prefix many/ --yes'), { pipeline: 'mail', cancelled: 0, stored: 111 });
    await app.resume('mail');
    await eventually(async () => (await app.countStates('mail', { by: 'status', prefix: 'many/' })).cancelled === 221);
  },
);

t('remove deletes the ended runs that you choose, once you have confirmed that', async () => {
  const mails = runsOf(app, mail);
  for (const key of ['old/1', 'old/2', 'old/3']) await mails.start({}, { key, delayMs: 3_600_000 });
  await mails.cancel({ prefix: 'old/' });
  await mails.start({}, { key: 'old/open', delayMs: 3_600_000 });
  assert.is((await type('runs remove mail --yes')).exitCode, 2);
  assert.is.not((await type('runs remove mail --prefix old/')).exitCode, 0);
  assert.match((await type('runs remove mail --key old/open')).stderr, 'has no ended run');
  assert.match(await output('runs remove mail --key old/1'), 'removed 1 run of mail');
  assert.is((await json('runs remove mail --prefix old/ --status done --yes')).removed, 0);
  assert.equal(await json('runs remove mail --prefix old/ --yes'), { pipeline: 'mail', removed: 2 });
  assert.equal(await app.countStates('mail', { by: 'status', prefix: 'old/' }), { running: 1 });
});

t.run();
