// timeout: 600s
/** The processes of an app on Kafka have different handlers: a light pool runs the workflows, and a heavy pool their children. */

import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { type App, defineApp, type Runtime, start } from 'threadkeeper';
import { defineHandler, type Plugin } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, type RunPlugin, runsOf } from 'threadkeeper/workflow';
import { readStoreEvent } from '../../core/events/state/record-format.ts';
import { addressInNote } from '../../core/events/task-requests/task-reply.ts';
import { ownFacts, PROCESSES_PATH } from '../../runtime/app/services/health/process-facts.ts';
import { ProcessCalls } from '../../runtime/app/services/processes/process-calls.ts';
import { Sealer } from '../../runtime/app/services/processes/sealing.ts';
import { untilAborted } from '../../runtime/kit/race-abort.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/pools', { timeoutMs: 240_000 });
const PATIENT = { timeoutMs: 120_000 };
const RARELY = { everyMs: 200 };

const directory = makeTemporaryDirectory('pools');
const apps: App[] = [];
let server: Runtime;
let brokers: string;
let lines: string[];
let isBroken: boolean;
let machines = 0;

t.before.each(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  server = await start({ config: { ensemble }, log() {} });
  [brokers, lines, isBroken] = [`127.0.0.1:${kafkaPort}`, [], true];
});
t.after.each(async () => {
  await Promise.all(apps.splice(0).map((app) => app.stop()));
  await server.close();
});
t.after(() => directory.remove());

function newConfig() {
  const ensemble = { connect: `${server.connectString}/app`, storeDir: join(directory.path, String(++machines)) };
  return { ensemble, propagator: { use: 'kafka', options: { brokers, partitions: 1 } } };
}

async function machine(handlers: readonly Plugin[], settings = {}): Promise<App> {
  const config = { ...newConfig(), ...settings };
  // Apps in one folder would count as reloads of one app.
  const cwd = mkdtempSync(join(directory.path, 'app-'));
  const app = defineApp({ handlers, config, cwd, signals: false, log: (_, text) => void lines.push(text) });
  apps.push(app);
  await app.start();
  return app;
}

const encoder = (name: string) =>
  defineJob({
    name,
    topic: 'clips',
    timeoutMs: 600_000,
    retry: { attempts: 1 },
    async run({ data }, { signal }) {
      if (data === 'bad' && isBroken) throw new Error('no codec');
      if (data === 'endless') await untilAborted(signal).then(() => signal.throwIfAborted());
      return `encoded ${data}`;
    },
  });
const parentOf = (name: string, definition: RunPlugin) =>
  defineWorkflow({ name, version: 1, run: ({ data }, { key, child }) => child('part', definition, data, { key }) });
const video = encoder('video');
const upload = parentOf('upload', video);

const untilPhase = (app: App, definition: RunPlugin, key: string, phase: string) =>
  eventually(async () => (await runsOf(app, definition).get(key))?.phase === phase, RARELY);
const unhandledIn = async (app: App): Promise<string> =>
  ((await app.status()).findings ?? []).flatMap(({ code, detail }) => (code === 'no-handler' ? detail : [])).join();

t('a child waits for its first worker, and its parent gets the result after both pools have stopped', async () => {
  const first = await machine([upload]);
  await runsOf(first, upload).start('a', { key: 'a' });
  await eventually(async () => /video, which no worker has had yet/.test(await unhandledIn(first)), RARELY);
  await first.stop();

  const heavy = await machine([video], { strict: true });
  assert.is(await runsOf(heavy, video).result('a', PATIENT), 'encoded a');
  assert.is(await runsOf(heavy, video).remove('a'), 0, 'its parent still needs it');
  assert.match((await heavy.erase('nobody')).left.map(({ detail }) => detail).join(), /not covered: .*upload\.state/);
  await heavy.stop();

  const light = await machine([upload], { strict: true });
  const uploads = runsOf(light, upload);
  assert.is(await uploads.result('a', PATIENT), 'encoded a');
  await uploads.start('b', { key: 'b' });
  await eventually(
    async () => /video, which no running process has: 1 unhandled/.test(await unhandledIn(light)),
    RARELY,
  );

  const film = encoder('film');
  await assert.rejects(machine([film]), /film is new on topic clips/);
  const renamed = await machine([film], { pipelines: [{ name: 'film', formerly: 'video' }] });
  assert.is(await uploads.result('b', PATIENT), 'encoded b');
  await eventually(async () => (await unhandledIn(light)) === '', RARELY);
  assert.is(await runsOf(renamed, film).remove({ prefix: '' }), 2);
  assert.not.match(lines.join('\n'), /is missing|removed pipeline/);
});

t('an erase names the topics of a pool whose only process is stopping', async () => {
  const atRoot = () => ({ ensemble: { ...newConfig().ensemble, connect: server.connectString } });
  const [light, heavy] = [await machine([upload], atRoot()), await machine([video], atRoot())];
  const leftByErase = async () => (await heavy.erase('nobody')).left.map(({ detail }) => detail).join('\n');
  assert.not.match(await leftByErase(), 'took no part');
  await light.stop();

  // A stopping process is still a member, and responds to each call of an erase with null.
  const [client, sealer, ending] = [server.client(), new Sealer(), new AbortController()];
  const callee = { id: 'stopping', respond: async () => null };
  new ProcessCalls({ client, sealer, callee, ended: ending.signal, warn() {} }).serve();
  const facts = { ...ownFacts(callee.id, sealer.publicKey), pipelines: ['upload'] };
  await client.create(`${PROCESSES_PATH}/stopping`, JSON.stringify(facts), { mode: 'ephemeral' });
  const left = await leftByErase().finally(() => ending.abort());
  await client.close();
  assert.match(left, /topics upload, upload\.state, .* took no part/);
});

t('a release of parked events ignores a process of another pool that has not named its pipelines yet', async () => {
  await machine([video]);
  const client = server.client();
  const [name] = (await client.getChildren(`/app${PROCESSES_PATH}`)).children;
  const path = `/app${PROCESSES_PATH}/${name}`;
  const light = await machine([upload]);
  const { pipelines, ...starting } = JSON.parse(String((await client.getData(path)).data));
  assert.equal(pipelines, ['video']);
  await client.setData(path, JSON.stringify(starting));

  const body = JSON.stringify({ pipeline: 'upload', by: 'retry', everywhere: true });
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  const page = light.page({ base: '/admin', authorize: () => true });
  const response = await page(new Request('http://shop/admin/api/pipelines.release', post));
  assert.equal(await response.json(), { released: 0 });
});

t('children run in both directions, and a retry, a cancel and an erase cross the pools', async () => {
  const album = parentOf('album', upload);
  const shared = { pipelines: [{ name: 'video', handler: { concurrency: 3 } }] };
  const [light, heavy] = await Promise.all([machine([upload], shared), machine([video, album], shared)]);
  assert.match(lines.join('\n'), 'the settings of video have no effect in this process');
  const albums = runsOf(heavy, album);
  await albums.start('bad', { key: 'retried' });
  for (const key of ['cancelled', 'erased']) await albums.start('endless', { key });

  await untilPhase(heavy, album, 'retried', 'held');
  isBroken = false;
  await albums.retry('retried');
  assert.is(await albums.result('retried', PATIENT), 'encoded bad');

  const removedReplies: string[] = [];
  const removals = heavy.events('video.state').subscribe((event) => {
    const record = readStoreEvent(event);
    if (record?.type === 'note' && record.text === null && addressInNote(record.name)) removedReplies.push(record.name);
  });
  await untilPhase(heavy, video, 'cancelled', 'running');
  await albums.cancel('cancelled');
  await assert.rejects(albums.result('cancelled', PATIENT), /is cancelled/);
  await untilPhase(heavy, video, 'cancelled', 'cancelled');
  await eventually(() => removedReplies.length > 0).finally(() => removals.unsubscribe());

  await untilPhase(heavy, video, 'erased', 'running');
  await heavy.erase('erased', { pipelines: ['video'] });
  await assert.rejects(runsOf(light, upload).result('erased', PATIENT), /gone without a reply/);
});

t("a retry redrives a call's dead letter in the other pool, and a schedule runs where its job runs", async () => {
  const handle = () => {
    if (isBroken) throw new Error('no ink');
    return { reply: 'printed' };
  };
  const printer = defineHandler({ name: 'printer', create: () => ({ handle }) });
  let hasTicked = false;
  const tick = defineJob({ name: 'tick', schedule: '*/2 * * * * *', run: () => (hasTicked = true) });
  const letter = defineWorkflow({
    name: 'letter',
    version: 1,
    run: (_, { key, call }) => call('print', 'printer', { type: 'print', partitionkey: key }),
  });
  const light = await machine([letter]);
  await machine([printer, tick], { pipelines: [{ name: 'printer', handler: { retry: { attempts: 1 } } }] });
  const letters = runsOf(light, letter);
  await letters.start(null, { key: 'k' });
  await untilPhase(light, letter, 'k', 'held');
  isBroken = false;
  await letters.retry('k');
  assert.is(await letters.result('k', PATIENT), 'printed');
  await eventually(() => hasTicked);
});

t('forgetting a stopped pool ends the parents that wait for it, and the job can return', async () => {
  const [light, heavy] = await Promise.all([machine([upload]), machine([video])]);
  const uploads = runsOf(light, upload);
  await runsOf(heavy, video).pause();
  await uploads.start('a', { key: 'a' });
  await untilPhase(heavy, video, 'a', 'waiting');
  await heavy.stop();
  await eventually(() => lines.some((text) => text.includes('work waits for video, which no running process has')));
  const tool = await start({ config: newConfig(), pipelines: false, log() {} });
  await tool.forget('video').finally(() => tool.close());
  await assert.rejects(uploads.result('a', PATIENT), /its pipeline was forgotten/);
  await machine([video]);
  await uploads.start('b', { key: 'b' });
  assert.is(await uploads.result('b', PATIENT), 'encoded b');
});

t.run();
