/** Two apps share their pipelines over `kafka`. Whichever you ask speaks for both. */

import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { NonRetryableError, RetryLaterError } from '../../core/events/results/failure.ts';
import { defineHandler } from '../../core/hooks/define.ts';
import type { Dashboard } from '../../runtime/app/api/page-server/dashboard.ts';
import { type App, defineApp, type Runtime } from '../../runtime/app/index.ts';
import { ownFacts, PROCESSES_PATH } from '../../runtime/app/services/health/process-facts.ts';
import { openInbox } from '../../runtime/app/services/processes/process-calls.ts';
import { Sealer } from '../../runtime/app/services/processes/sealing.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { filesWith } from '../support/marked-files.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/all processes');

const directory = makeTemporaryDirectory('all-processes');
const log = (): void => {};
const running = new Set<string>();
let [server, a, b]: [Runtime, App, App] = unchecked([]);
let brokers = '';

const busyKey = { isOpen: false, isFed: true, handled: 0 };

/** Each event of the busy key is followed by a new one, so that key never runs out of work. */
async function handleBusy({ type }: { readonly type: string }) {
  await eventually(() => busyKey.isOpen);
  await sleep(10);
  busyKey.handled += 1;
  return { events: busyKey.isFed ? [{ topic: 'busy', event: { type, partitionkey: 'k' } }] : [] };
}

function appOf(name: string): App {
  const chat = defineHandler({
    name: 'chat',
    state: true,
    tasks: true,
    create: () => ({
      handle: ({ type, redriveof, data }) => {
        const hops = Number(data) + 1;
        if (type === 'hop')
          return { state: 1, events: [{ topic: 'chat', event: { type, partitionkey: `hop/${hops}`, data: hops } }] };
        if (type === 'bad' && redriveof === undefined) throw new NonRetryableError('no');
        if (type === 'busy') throw new RetryLaterError('busy', 3_600_000);
        return { state: 1, reply: name, ...(type === 'ask' && { tasks: { answer: {} } }) };
      },
      async runTask({ key }, { signal }) {
        running.add(key);
        await once(signal, 'abort');
        running.delete(key);
      },
      onTask: () => undefined,
    }),
  });
  const config = {
    ensemble: { connect: server.connectString, name },
    propagator: { use: 'kafka', options: { brokers, partitions: 4 } },
    timeline: { keepMs: 3_600_000 },
  };
  const parks = {
    name: 'parks',
    topic: 'parks',
    handler: { use: () => Promise.reject(new NonRetryableError('no')), onPoison: 'park' },
  };
  const busy = { name: 'busy', topic: 'busy', inFlightMax: 16, handler: { use: handleBusy, concurrency: 2 } };
  const pipelines = [{ name: 'chat', handler: { concurrency: 20 } }, parks, busy];
  return defineApp({
    handlers: [chat],
    config: unchecked({ ...config, pipelines }),
    cwd: join(directory.path, name),
    log,
  });
}

const keysOf = (tenant: string) => range(12, (n) => `${tenant}/${n}`);
const eventsOf = (tenant: string, type: string) => keysOf(tenant).map((partitionkey) => ({ type, partitionkey }));
const send = (tenant: string, type = 'said') =>
  Promise.all(eventsOf(tenant, type).map((event) => a.request('chat', event, { timeoutMs: 90_000 })));
const untilShared = () => eventually(async () => new Set(await send('who')).size === 2);
const statesOf = (app: App, tenant: string) => collect(app.states('chat', { prefix: `${tenant}/` }));

async function api<Answer>(app: App, name: string, params = {}): Promise<Answer> {
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(params) };
  const page = app.page({ base: '/', authorize: () => true });
  return unchecked(await (await page(new Request(`http://localhost/api/${name}`, init))).json());
}

/** A process that has its session, and never responds. */
async function addSilent(publicKey?: string) {
  const client = server.client();
  await openInbox(client, 'mute');
  await client.create(`${PROCESSES_PATH}/mute`, JSON.stringify(ownFacts('mute', publicKey)), { mode: 'ephemeral' });
  return client;
}

t.before(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { dataDir: join(directory.path, 'cluster'), clientPort: 0, replicas: 1, kafkaPort };
  server = await start({ config: { ensemble }, log });
  brokers = `127.0.0.1:${kafkaPort}`;
  [a, b] = [appOf('a'), appOf('b')];
  await Promise.all([a.start(), b.start()]);
  await untilShared();
});

t.after(async () => {
  await Promise.all([a?.stop(), b?.stop()]);
  await server?.close();
  directory.remove();
});

t('a process without a partition warns, in its log and on the page', async () => {
  const lines: string[] = [];
  const config = {
    ensemble: { connect: `${server.connectString}/spare` },
    propagator: { use: 'kafka', options: { brokers, partitions: 1 } },
    pipelines: [{ name: 'narrow', topic: 'narrow', handler: () => undefined }],
  };
  const appIn = (folder: string): App =>
    defineApp({ config, cwd: join(directory.path, folder), log: (level, text) => void lines.push(`${level} ${text}`) });
  const [first, second] = [appIn('first'), appIn('second')];
  try {
    await Promise.all([first.start(), second.start()]);
    await eventually(() => lines.some((line) => /^warn .*has no partition of topic narrow/.test(line)));
    for (const app of [first, second])
      await eventually(async () => JSON.stringify(await api(app, 'dashboard')).includes('has no partition'));
  } finally {
    await Promise.all([first.stop(), second.stop()]);
  }
});

t('each shows the running tasks of both, and an erase ends them and leaves the keys in no store or znode', async () => {
  await send('secret-tenant', 'ask');
  await eventually(() => running.size === 12);
  for (const key of keysOf('secret-tenant'))
    await eventually(async () => (await collect(a.tasks('chat', key)))[0]?.status === 'running');
  const { found, left } = await a.erase({ prefix: 'secret-tenant/' });
  assert.equal([found?.count, left.filter(({ kind }) => kind === 'process')], [12, []]);
  assert.equal([await statesOf(a, 'secret-tenant'), await statesOf(b, 'secret-tenant')], [[], []]);
  assert.equal(
    ['a', 'b', 'cluster/version-2'].flatMap((folder) => filesWith(join(directory.path, folder), 'secret-tenant')),
    [],
  );
  assert.is((await statesOf(b, 'who')).length, 12);
  await eventually(() => running.size === 0);
});

t('keys that keep creating each other across the processes do not outlast an erase', async () => {
  await a.publish(
    'chat',
    [0, 1, 2].map((n) => ({ type: 'hop', partitionkey: 'hop/first', data: 1e6 * n })),
  );
  await eventually(async () => (await statesOf(a, 'hop')).length > 10);
  await b.erase({ prefix: 'hop/' });
  // These come after the unread events of every partition.
  await send('who');
  assert.equal(await statesOf(a, 'hop'), []);
});

t('erases that begin in both at once both finish, also with more keys than a znode takes', async () => {
  await Promise.all([send('one'), send('two')]);
  await Promise.all([
    a.erase([...range(3000, (n) => `${n}`.padEnd(200, 'x')), ...keysOf('one')]),
    b.erase(keysOf('two')),
  ]);
  assert.equal([await statesOf(b, 'one'), await statesOf(a, 'two')], [[], []]);
});

t('a process that does not respond is named, and an erase waits until it has gone', async () => {
  await send('three');
  const mute = await addSilent(new Sealer().publicKey);
  const erasing = a.erase({ prefix: 'three/' });
  const { findings } = await api<Dashboard>(b, 'dashboard');
  await eventually(async () => (await statesOf(b, 'three')).length === 0);
  await mute.close();
  assert.ok(findings.some(({ detail }) => detail === 'process mute does not respond'));
  assert.match((await erasing).left[0]?.detail ?? '', /^process mute has left during the erase/);
});

t('an erase and a waiting task name a process that does not respond', async () => {
  await a.pause('chat', { only: 'tasks' });
  await eventually(async () => (await b.statusOf('chat')).tasks?.isPaused);
  await a.request('chat', { type: 'ask', partitionkey: 'ada' });
  const mute = await addSilent();
  const [task] = await collect(a.tasks('chat', 'ada'));
  const error = await a.erase('ada').catch((thrown) => thrown);
  await mute.close();
  await a.resume('chat');
  assert.match(String(task?.doubt), /process mute/);
  assert.match(`${error.code} ${error.message}`, /^ERASE_UNFINISHED .*process mute does not respond/);
});

t('each page shows and releases the parked events of both', async () => {
  await a.publish('parks', eventsOf('parked', 'bad'));
  await eventually(async () => {
    const card = (await api<Dashboard>(a, 'dashboard')).pipelines.find(({ name }) => name === 'parks');
    return (
      card?.parked === 12 && card.findings.some(({ detail }) => detail.startsWith('in process b, failed events block'))
    );
  });
  assert.equal(await api(b, 'pipelines.release', { pipeline: 'parks', by: 'dead-letter', everywhere: true }), {
    released: 12,
  });
});

t('each waits for the stored queue of a busy key in catchUp, but not for what that key gets later', async () => {
  const COUNT = 64;
  await a.publish(
    'busy',
    Array.from({ length: COUNT }, () => ({ type: 'call', partitionkey: 'k' })),
  );
  const storedIn = async (app: App) => (await app.statusOf('busy')).stored ?? 0;
  await eventually(async () => (await storedIn(a)) + (await storedIn(b)) >= COUNT - 16);
  const handledThen = [a, b].map((app) => app.catchUp('busy').then(() => busyKey.handled));
  busyKey.isOpen = true;
  for (const handled of await Promise.all(handledThen)) assert.ok(handled >= COUNT, String(handled));
  busyKey.isFed = false;
});

t('each lists the retries of both, also in a timeline', async () => {
  await a.publish('chat', eventsOf('busy', 'busy'));
  const list = () => api<unknown[]>(b, 'pipelines.unfinished', { pipeline: 'chat', kind: 'retrying' });
  await eventually(async () => (await list()).length === 12);
  for (const key of keysOf('busy')) await eventually(async () => (await a.timeline(key)).length === 1);
});

t("a timeline's event is found on Kafka, also if its offset has changed", async () => {
  const { topic, id, partition, offset } = (await a.timeline('who/3'))[0]?.event ?? {};
  for (const at of [offset, 1e15]) {
    const found = await api<{ key: string; offset: number }>(b, 'events.find', { topic, id, partition, offset: at });
    assert.equal([found.key, found.offset], ['who/3', offset]);
  }
});

t('each lists the dead letters of both, without those that the other has redriven or erased', async () => {
  await a.publish('chat', eventsOf('dead', 'bad'));
  await eventually(async () => (await a.deadLetters('chat')).length === 12);
  await b.redrive('chat', { filter: { key: 'dead/5' } });
  await b.erase('dead/6');
  assert.equal([(await a.deadLetters('chat')).length, (await b.deadLetters('chat')).length], [10, 10]);
});

t('each counts the work of both, and a pause of tasks holds those of both', async () => {
  const untilWork = (expected: string) =>
    eventually(async () => {
      const works = [(await a.statusOf('chat')).work, (await api<Dashboard>(b, 'dashboard')).pipelines[0]?.work];
      return works.every((work) => [work?.waiting, work?.delayed, work?.running, work?.failed].join() === expected);
    });
  await a.pause('chat', { only: 'tasks' });
  await eventually(async () => (await b.statusOf('chat')).tasks?.isPaused);
  await send('counted', 'ask');
  await untilWork('12,12,0,10');
  await b.resume('chat');
  await untilWork('0,12,12,10');
  await a.erase({ prefix: 'counted/' });
  await untilWork('0,12,0,10');
});

t('dead letters count beyond the thousand that are listed', async () => {
  const { failed } = (await a.statusOf('chat')).work;
  await a.publish(
    'chat',
    range(1100, String).map((n) => ({ type: 'bad', partitionkey: `many/${n}` })),
  );
  await eventually(async () => (await b.statusOf('chat')).work.failed === failed + 1100);
  await b.erase({ prefix: 'many/' });
  await eventually(async () => (await a.statusOf('chat')).work.failed === failed);
});

t(
  'an erase covers the partitions of a process that stops meanwhile, whose dead letters stay in the health',
  async () => {
    await send('four');
    await Promise.all([b.stop(), a.erase({ prefix: 'four/' })]);
    assert.equal(await statesOf(a, 'four'), []);
    await eventually(async () => (await api<Dashboard>(a, 'dashboard')).pipelines[0]?.letters === 10);
  },
);

t('erased unread events stay skipped in the next process, which then removes the marks', async () => {
  await a.pause('chat');
  // The pull that began before the pause takes one of these.
  await a.publish('chat', eventsOf('first', 'said'));
  for (const tenant of ['by-prefix', 'by-list', 'kept']) await a.publish('chat', eventsOf(tenant, 'said'));
  await a.erase({ prefix: 'by-prefix/' });
  await a.erase([...range(5000, String), ...keysOf('by-list')]);
  await a.publish('chat', { type: 'said', partitionkey: 'by-prefix/later' });
  await a.stop();
  a = appOf('c');
  await a.resume('chat');
  await send('who');
  await eventually(async () => (await statesOf(a, 'kept')).length === 12);
  await eventually(async () => (await a.stateOf('chat', 'by-prefix/later')) === 1);
  const left = [...(await statesOf(a, 'by-prefix')), ...(await statesOf(a, 'by-list'))];
  assert.equal(
    left.map(({ key }) => key),
    ['by-prefix/later'],
  );

  const reader = await (await server.eventLog()).reader('chat.state');
  const notes = new Map<string, unknown>();
  await eventually(async () => {
    const { events } = await reader.read(0, 0, 1 << 26);
    for (const { event } of events)
      if (event.partitionkey?.includes('/erased/')) notes.set(event.partitionkey, event.data);
    return notes.size > 0 && [...notes.values()].every((text) => text === undefined);
  });
  const { events } = await reader.read(0, 0, 1 << 26);
  const marks = events.filter(({ event }) => notes.has(event.partitionkey ?? ''));
  assert.ok(marks.every(({ event }) => !/by-(list|prefix)/.test(`${event.partitionkey} ${event.data}`)));
});

t.run();
