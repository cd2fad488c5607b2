/** An app on a disk whose free space the test sets: warnings, refusals, held work, and `keepHandledMs`. */

import fs from 'node:fs';
import { join } from 'node:path';
import { defineHandler } from 'threadkeeper/plugin';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { propertiesOf } from '../../core/kit/properties.ts';
import type { Configuration } from '../../runtime/app/config/configuration.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { removeHandled } from '../../runtime/events/topics/disk/handled-retention.ts';
import { numbered } from '../support/event-runtime.ts';
import { eventually } from '../support/eventually.ts';
import { bytesIn } from '../support/folder-bytes.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/small disk');
const DAY_MS = 86_400_000;
const { statfsSync } = fs;
const { now } = Date;
/** Free MiB. With little data, the reserve is just over 16. */
const FREE = { ok: 2000, low: 500, full: 14, tight: 8, critical: 4, last: 1 };
let level: keyof typeof FREE;
/** Of the folder `other`, which is a disk of its own. */
let otherLevel: typeof level;
let directory: ReturnType<typeof makeTemporaryDirectory>;
let running: Runtime | null = null;
let lines: string[];

t.before.each(() => {
  [level, otherLevel, lines, directory] = ['ok', 'ok', [], makeTemporaryDirectory('small-disk')];
  const space = (path: string) => {
    if (path.startsWith(join(directory.path, 'other')))
      return { frsize: 1 << 20, blocks: 1 << 19, bavail: FREE[otherLevel] };
    return path.startsWith(directory.path)
      ? { frsize: 1 << 20, blocks: 1 << 20, bavail: FREE[level] }
      : statfsSync(path);
  };
  Object.assign(fs, { statfsSync: space });
});

t.after.each(async () => {
  await running?.stop();
  Object.assign(fs, { statfsSync });
  Date.now = now;
  directory.remove();
});

async function begin(config: Configuration, directories = {}): Promise<Runtime> {
  await running?.stop();
  const ensemble = {
    dataDir: join(directory.path, 'data'),
    ...directories,
    clientPort: 0,
    metricsPort: 0,
    replicas: 1,
  };
  running = await start({
    config: { ensemble, propagator: 'log', ...config },
    log: (_, text) => void lines.push(text),
  });
  return running;
}

async function reach(runtime: Runtime, wanted: typeof level): Promise<void> {
  level = wanted;
  await eventually(async () => (await runtime.status()).disk?.freeBytes === FREE[wanted] << 20);
}

const counter = defineHandler({
  name: 'counter',
  state: true,
  create: () => ({ handle: (_, { state = 0 }) => ({ state: Number(state) + 1 }) }),
});
const COUNTER = { name: 'counter', topic: 'counts', handler: counter };
const topicOf = async (runtime: Runtime, name: string) => (await runtime.eventLog()).openTopic(name);
const statusOf = (runtime: Runtime, pipeline: string) =>
  runtime.pipelines.status().pipelines.find(({ name }) => name === pipeline);

t('the log, status, the metrics and the page warn with the largest topic, and a large disk stops nothing', async () => {
  const runtime = await begin({ pipelines: [COUNTER] });
  await runtime.publish(
    'counts',
    numbered(0, 20, 1).map((event) => ({ ...event, data: 'x'.repeat(100_000) })),
  );
  assert.is((await runtime.status()).disk?.state, 'ok');
  await reach(runtime, 'low');
  const advice = /opic counts takes [\d.]+ MiB: set keepHandledMs/;
  await eventually(() => lines.some((line) => line.includes('the disk is running out') && advice.test(line)));
  const status = await runtime.status();
  assert.match(formatStatus(status), advice);
  assert.match(status.findings?.find(({ label }) => label === 'Disk low')?.advice ?? '', advice);
  const metrics = async () => (await fetch(`http://127.0.0.1:${status.replicas[0]?.metricsPort}/metrics`)).text();
  await eventually(async () => /disk_low\S* 1.*disk_full\S* 0.*disk_topic_bytes\S*"counts"/s.test(await metrics()));
  await runtime.publish('counts', numbered(0, 1, 1));
});

t('a full disk refuses new events, but lets the app start, finish its backlog and erase', async () => {
  let runtime = await begin({ pipelines: [COUNTER] });
  await runtime.pause('counter');
  await runtime.publish('counts', numbered(0, 20, 2));
  level = 'full';
  const feed = { name: 'feed', topic: 'made', generator: { use: 'load', options: { count: 5 } } };
  runtime = await begin({ pipelines: [COUNTER, feed] });
  const refusal = await runtime.publish('counts', numbered(20, 2, 2)).catch((error) => error);
  assert.equal([refusal?.code, refusal?.refused.length], ['DISK_FULL', 2]);
  await runtime.resume('counter');
  await eventually(async () => (await runtime.stateOf('counter', 'k0')) === 10);
  await runtime.erase('k0');
  assert.is(statusOf(runtime, 'feed')?.generated, 0);
  await reach(runtime, 'ok');
  await runtime.publish('counts', refusal.refused);
  await eventually(async () => (await runtime.stateOf('counter', 'k1')) === 11);
  await eventually(async () => (await runtime.stateOf('counter', 'k0')) === 1);
  await eventually(() => statusOf(runtime, 'feed')?.generated === 5);
});

t('a lower keepMs deletes ended jobs while the disk is full', async () => {
  const deploy = async (keepMs: number) => {
    const handler = defineJob({ name: 'mail', keepMs, run: () => 'sent' });
    return runsOf(await begin({ pipelines: [{ name: 'mail', topic: 'mail', handler }] }), handler);
  };
  const before = await deploy(DAY_MS);
  await Promise.all(Array.from({ length: 100 }, async () => before.result((await before.start('x'.repeat(5000))).key)));
  level = 'tight';
  const after = await deploy(1);
  await eventually(async () => (await after.counts()).done === 0);
});

t('an erase that finds no space at all says what to do, and can be repeated', async () => {
  const runtime = await begin({ pipelines: [COUNTER] });
  await runtime.publish('counts', numbered(0, 2, 1));
  await eventually(async () => (await runtime.stateOf('counter', 'k0')) === 2);
  const { openSync } = fs;
  const openOnFullDisk: typeof openSync = (path, ...rest) => {
    if (!String(path).includes('@erasing')) return openSync(path, ...rest);
    throw Object.assign(new Error('ENOSPC: no space left on device, open'), { code: 'ENOSPC' });
  };
  Object.assign(fs, { openSync: openOnFullDisk });
  const failure = await runtime.erase('k0').catch((error) => error);
  Object.assign(fs, { openSync });
  assert.match(failure.message, /erase is not finished, because the disk is full.*free some space, and repeat/);
  assert.equal([failure.code, failure.cause.code], ['ENOSPC', 'ENOSPC']);
  await runtime.erase('k0');
  assert.is(await runtime.stateOf('counter', 'k0'), undefined);
});

t('accepted work waits before it uses up the reserve, says why, can be erased, and resumes by itself', async () => {
  const ran: unknown[] = [];
  const handler = defineWorkflow({
    name: 'scan',
    startOn: 'numbered',
    run: ({ partitionkey }, { step }) => step('read', () => ran.push(partitionkey)),
  });
  const pipelines = [COUNTER, { name: 'scan', topic: 'counts', handler }];
  const runtime = await begin({ pipelines });
  for (const { name } of pipelines) await runtime.pause(name);
  await runtime.publish('counts', numbered(0, 2, 2));
  await reach(runtime, 'critical');
  for (const { name } of pipelines) await runtime.resume(name);
  for (const { name } of pipelines)
    await eventually(() => statusOf(runtime, name)?.stall?.detail.includes('disk is full'));
  const wayOut = /Only finished runs expire.*erase keys/;
  assert.match(formatStatus(await runtime.status()), wayOut);
  await eventually(() => lines.some((line) => wayOut.test(line)));
  await runtime.erase('k0');
  assert.is(statusOf(runtime, 'counter')?.handled, 0);
  assert.equal(ran, []);
  await reach(runtime, 'tight');
  await eventually(async () => (await runtime.stateOf('counter', 'k1')) === 1);
  await eventually(() => ran.length > 0);
  assert.equal(ran, ['k1']);
});

/** `keep` stores its data, and sets a timer. That deletes the key, unless its state is `grows`. */
function sessions(calls: string[], blocker?: Promise<void>) {
  return defineHandler({
    name: 'sessions',
    state: true,
    create: () => ({
      async handle({ type, data }, { key }) {
        calls.push(`${type} ${key}`);
        if (type === 'block') await blocker;
        return type === 'keep' ? { state: data, timers: { end: { afterMs: DAY_MS } } } : { timers: { end: null } };
      },
      onTimer(_, { key, state }) {
        calls.push(`timer ${key}`);
        return { state: state === 'grows' ? 'has grown' : null };
      },
    }),
  });
}

for (const [order, limits] of Object.entries({ arrival: {}, tenant: { perTenant: { concurrent: 5 } } }))
  t(`keys expire behind a held backlog in the order of ${order}, unless they have an event in it`, async () => {
    const calls: string[] = [];
    const handler = { use: sessions(calls), limits };
    const runtime = await begin({
      topics: { in: { partitions: 2 } },
      pipelines: [{ name: 'p', topic: 'in', inFlightMax: 64, handler }],
    });
    const send = (type: string, keys: string[], data = 'x') =>
      runtime.publish(
        'in',
        keys.map((partitionkey) => ({ type, partitionkey, data })),
      );
    const keysOf = (name: string, length: number) => Array.from({ length }, (_, n) => `t${n % 3}/${name}${n}`);
    await send('keep', ['growing'], 'grows');
    await send('keep', ['read', 'unread', ...keysOf('old', 300)]);
    await eventually(() => statusOf(runtime, 'p')?.keys === 303);
    await runtime.pause('p');
    await send('renew', ['read', ...keysOf('new', 100), 'unread']);
    await reach(runtime, 'last');
    Date.now = () => now() + 2 * DAY_MS;
    await runtime.resume('p');
    await eventually(() => statusOf(runtime, 'p')?.keys === 3);
    assert.equal(
      calls.slice(303).filter((call) => !call.includes('/old')),
      ['timer growing'],
    );
    assert.is(await runtime.stateOf('p', 'growing'), 'grows');
    await reach(runtime, 'ok');
    await eventually(() => statusOf(runtime, 'p')?.timers === 0);
    const states = await Promise.all(['read', 'unread', 'growing'].map((key) => runtime.stateOf('p', key)));
    assert.equal(states, ['x', 'x', 'has grown']);
    await eventually(() => calls.filter((call) => call.startsWith('renew')).length === 102);
  });

t('timers that have moved to the stored backlog pass it too', async () => {
  const calls: string[] = [];
  let unblock = (): void => {};
  const use = sessions(calls, new Promise((resolve) => (unblock = resolve)));
  const handler = { use, priorities: true, concurrency: 1, timeoutMs: 600_000 };
  const runtime = await begin({ pipelines: [{ name: 'p', topic: 'in', handler }] });
  const send = (type: string, ...keys: string[]) =>
    runtime.publish(
      'in',
      keys.map((partitionkey) => ({ type, partitionkey, data: 'x' })),
    );
  await send('keep', 'old', 'renewed', 'late');
  await eventually(() => statusOf(runtime, 'p')?.keys === 3);
  await send('block', 'slot');
  await send('renew', 'renewed');
  await eventually(() => statusOf(runtime, 'p')?.stored === 1);
  Date.now = () => now() + 2 * DAY_MS;
  await runtime.resume('p');
  await eventually(() => statusOf(runtime, 'p')?.lateTimers?.cause === 'busy' || statusOf(runtime, 'p')?.stored === 4);
  await send('renew', 'late', 'a', 'b');
  await eventually(() => statusOf(runtime, 'p')?.stored === 7);
  await reach(runtime, 'critical');
  unblock();
  await eventually(() => statusOf(runtime, 'p')?.keys === 1);
  assert.equal(calls.slice(4).sort(), ['timer late', 'timer old']);
  await reach(runtime, 'ok');
  await eventually(() => statusOf(runtime, 'p')?.stored === 0);
  assert.equal(calls.slice(6).sort(), ['renew a', 'renew b', 'renew late', 'renew renewed']);
});

t('results that do not fit wait without an attempt, and hold up no erase', async () => {
  const ends: (() => void)[] = [];
  const large = () => new Promise<string>((resolve) => ends.push(() => resolve('x'.repeat(2_000_000))));
  const flow = defineWorkflow({
    name: 'flow',
    startOn: 'numbered',
    run: async (_, { step }) => (await step('read', large, { attempts: 1 })).length,
  });
  const runtime = await begin({
    pipelines: [{ name: 'flow', topic: 'in', handler: { use: flow, retry: { attempts: 1 } } }],
  });
  await runtime.publish('in', numbered(0, 3, 3));
  await eventually(() => ends.length === 3);
  await reach(runtime, 'tight');
  for (const end of ends) end();
  await eventually(() => lines.some((line) => line.includes('no room for its result')));
  await eventually(() => statusOf(runtime, 'flow')?.stall?.detail.includes('disk is full'));
  await runtime.erase('k0');
  assert.ok(bytesIn(join(directory.path, 'data/events/flow.state')) < 2_000_000);
  await reach(runtime, 'ok');
  for (const key of ['k1', 'k2'])
    await eventually(async () => propertiesOf(await runtime.stateOf('flow', key)).result === 2_000_000);
  assert.equal([ends.length, await runtime.stateOf('flow', 'k0')], [3, undefined]);
});

for (const kind of ['write', 'checkpoint'] as const)
  t(`a ${kind} that does not fit waits, says why, holds up no erase, and its timeout costs no attempt`, async () => {
    const signals = new Map<string, AbortSignal>();
    const job = defineJob({
      name: 'job',
      retry: { attempts: 1 },
      timeoutMs: 3000,
      async run(_, context) {
        if (level === 'ok') return context.attempt;
        if (!signals.has(context.key)) signals.set(context.key, context.signal);
        await context[kind]('x'.repeat(1_000_000));
        return await context.checkpoint(1).then(() => context.attempt);
      },
    });
    const runtime = await begin({ pipelines: [{ name: 'job', topic: 'job', handler: job }] });
    const jobs = runsOf(runtime, job);
    await jobs.pause();
    for (const key of ['a', 'b']) {
      await jobs.start({}, { key });
      await eventually(() => jobs.get(key));
    }
    await reach(runtime, 'tight');
    await jobs.resume();
    await eventually(() => lines.some((line) => /job "[ab]" waits for space/.test(line)));
    const [first = ''] = signals.keys();
    const second = first === 'a' ? 'b' : 'a';
    await runtime.erase(first);
    await eventually(
      () => signals.get(second)?.aborted && statusOf(runtime, 'job')?.stall?.detail.includes('disk is full'),
    );
    assert.ok(bytesIn(join(directory.path, 'data/events/job.state')) < 1_000_000);
    await reach(runtime, 'ok');
    assert.is(await jobs.result(second), 1);
  });

t('dead letters that do not fit wait, say why, and hold up no erase', async () => {
  const fails: (() => void)[] = [];
  const handle = async () => {
    if (fails.length < 3) await new Promise<void>((resolve) => fails.push(resolve));
    throw new Error('no');
  };
  const use = defineHandler({ name: 'bad', state: true, create: () => ({ handle }) });
  const runtime = await begin({
    pipelines: [{ name: 'bad', topic: 'in', handler: { use, concurrency: 3, retry: { attempts: 1 } } }],
  });
  for (const partitionkey of ['a', 'b', 'c'])
    await runtime.publish('in', { type: 'large', partitionkey, data: 'x'.repeat(500_000) });
  await eventually(() => fails.length === 3);
  await reach(runtime, 'critical');
  for (const fail of fails) fail();
  await eventually(() => lines.some((line) => line.includes('no room for its result')));
  await eventually(() => statusOf(runtime, 'bad')?.stall?.detail.includes('disk is full'));
  await runtime.erase('a');
  assert.is(statusOf(runtime, 'bad')?.deadLetters, 0);
  await reach(runtime, 'ok');
  await eventually(() => statusOf(runtime, 'bad')?.deadLetters === 2);
});

t('a reload and a stop name a result that waits for space, and the job runs again as the same attempt', async () => {
  const attempts: number[] = [];
  const job = defineJob({
    name: 'job',
    async run(_, { attempt }) {
      if (attempts.push(attempt) === 1) await reach(runtime, 'tight');
      return 'x'.repeat(1_000_000);
    },
  });
  const config = { pipelines: [{ name: 'job', topic: 'job', handler: { use: job, stopTimeoutMs: 200 } }] };
  const runtime: Runtime = await begin(config);
  const { key } = await runsOf(runtime, job).start({});
  await eventually(() => lines.some((line) => line.includes('no room for its result')));
  await eventually(() => lines.some((line) => line.includes('it is not moving')));
  const pipelines = runtime.pipelines.config.pipelines.map((one) => ({
    ...one,
    handler: one.handler && { ...one.handler, timeoutMs: 77_000 },
  }));
  const wanted = { ...runtime.pipelines.config, pipelines };
  await assert.rejects(runtime.pipelines.reload({ wanted }), /not stored, and the disk is full/);
  await runtime.stop();
  assert.ok(!lines.join().includes('it moves again'));
  assert.match(lines.join('\n'), /may run again.*1 tasks are not stored, and the disk is full/);
  level = 'ok';
  await runsOf(await begin(config), job).result(key);
  assert.equal(attempts, [1, 1]);
});

for (const [setting, state] of Object.entries({ storeDir: 'full', dataLogDir: 'low' }))
  t(`the disk of ${setting} is watched too`, async () => {
    const other = join(directory.path, 'other');
    fs.mkdirSync(other);
    const runtime = await begin({ pipelines: [COUNTER] }, { [setting]: join(other, 'new') });
    otherLevel = 'full';
    await eventually(() => lines.some((line) => line.includes(other) && line.includes('14.0 MiB')));
    assert.is((await runtime.status()).disk?.state, state);
    const refusal = await runtime.publish('counts', numbered(0, 1, 1)).catch((error) => error);
    assert.is(refusal?.code, state === 'full' ? 'DISK_FULL' : undefined);
    otherLevel = 'ok';
    await eventually(async () => (await runtime.status()).disk?.state === 'ok');
  });

t('a handler or a step that publishes waits for space, and uses no attempt', async () => {
  const refusals = { plain: 0, flow: 0 };
  const send = (partitionkey: keyof typeof refusals): Promise<void> =>
    runtime.publish('counts', { type: 'sent', partitionkey }).catch((error: unknown) => {
      refusals[partitionkey] += 1;
      throw error;
    });
  const retry = { attempts: 1 };
  const flow = defineWorkflow({
    name: 'flow',
    startOn: 'numbered',
    run: (_, { step }) => step('send', () => send('flow'), retry),
  });
  const senders = [
    { name: 'plain', topic: 'in', handler: { use: () => send('plain'), retry } },
    { name: 'flow', topic: 'in', handler: flow },
  ];
  const runtime = await begin({ pipelines: [COUNTER, ...senders] });
  for (const { name } of senders) await runtime.pause(name);
  await runtime.publish('in', numbered(0, 1, 1));
  await reach(runtime, 'full');
  for (const { name } of senders) await runtime.resume(name);
  await eventually(() => refusals.plain > 1 && refusals.flow > 1);
  await reach(runtime, 'ok');
  for (const { name } of senders) await eventually(async () => (await runtime.stateOf('counter', name)) === 1);
});

t('few tasks run at once while the disk has little room for their results', async () => {
  const ends: (() => void)[] = [];
  const handler = defineWorkflow({
    name: 'scan',
    startOn: 'numbered',
    run: (_, { step }) => step('read', () => new Promise<void>((resolve) => ends.push(resolve))),
  });
  const runtime = await begin({ pipelines: [{ name: 'scan', topic: 'scans', handler }] });
  await runtime.pause('scan');
  await runtime.publish('scans', numbered(0, 10, 10));
  await reach(runtime, 'full');
  await runtime.resume('scan');
  await eventually(() => ends.length === 4 && statusOf(runtime, 'scan')?.tasks?.reason?.includes('little room'));
  await reach(runtime, 'ok');
  await eventually(() => ends.length === 10);
  for (const end of ends) end();
});

t('keepHandledMs waits for every group, and spares topics without one, tables and dead letters', async () => {
  const failing = { use: () => Promise.reject(new Error('no')), retry: { attempts: 1 } };
  const runtime = await begin({
    propagator: { use: 'log', options: { keepHandledMs: 1 } },
    topics: { unread: {}, table: { cleanup: 'both' }, young: { keepHandledMs: 3_600_000 }, last: { partitions: 2 } },
    pipelines: [
      COUNTER,
      { name: 'slow', topic: 'counts', handler: failing },
      ...['table', 'young', 'last'].map((name) => ({ name, topic: name, handler: () => {} })),
    ],
  });
  const startOf = async (name: string) =>
    (await topicOf(runtime, name)).partitions.reduce((sum, one) => sum + one.start, 0);
  await runtime.pause('slow');
  const events = numbered(0, 8, 8).map((event) => ({ ...event, data: 'x'.repeat(10_000) }));
  const kept = ['counts', 'unread', 'table', 'young'];
  for (const name of kept) await runtime.publish(name, events);
  for (const end of [8, 16]) {
    await runtime.publish('last', events);
    await eventually(async () => (await startOf('last')) === end);
  }
  assert.equal(await Promise.all(kept.map(startOf)), [0, 0, 0, 0]);
  await runtime.resume('slow');
  await eventually(() => bytesIn(join(directory.path, 'data/events/counts')) < 10_000);
  const own = (await runtime.topics()).filter(({ topic }) => topic.includes('.'));
  assert.ok(own.length >= 2 && own.every(({ settings }) => settings.keepHandledMs == null));
});

t('a pipeline without offsets has handled nothing, and a delayed event outlives its place in the topic', async () => {
  const config = { topics: { counts: { keepHandledMs: 1 } }, pipelines: [COUNTER] };
  let runtime = await begin({ pipelines: [COUNTER] });
  await runtime.publish('counts', { type: 'later', partitionkey: 'k', notbefore: '2999-01-01T00:00:00Z' });
  const log = await runtime.eventLog();
  const topic = await log.openTopic('counts');
  const remove = (...groups: string[]) =>
    removeHandled(topic, { beforeMs: Date.now() + 1, groups: async () => groups, znodes: log.znodes });
  await runtime.publish('counts', numbered(0, 3, 1));
  await eventually(async () => (await remove('counter', 'new')) === 'new');
  assert.is(topic.partition(0).start, 0);
  runtime = await begin(config);
  await eventually(async () => (await topicOf(runtime, 'counts')).partition(0).start === 4);
  runtime = await begin(config);
  await eventually(() => statusOf(runtime, 'counter')?.delayed === 1);
});

t("a definition's keepHandledMs applies only to a topic that it creates, and the configuration wins", async () => {
  const handler = defineHandler({ name: 'job', keepHandledMs: 5000, create: () => ({ handle: () => {} }) });
  await begin({ topics: { old: {} } });
  const names = ['old', 'fresh', 'chosen'];
  const pipelines = names.map((name) => ({ name, topic: name, handler }));
  const runtime = await begin({ topics: { chosen: { keepHandledMs: null } }, pipelines });
  const found = await Promise.all(names.map(async (name) => (await topicOf(runtime, name)).settings.keepHandledMs));
  assert.equal(found, [undefined, 5000, null]);
});

t('dead letters that a pipeline reads get no default keepHandledMs, only their own', async () => {
  const job = defineHandler({ name: 'job', keepHandledMs: 5000, create: () => ({ handle: () => {} }) });
  const defaults = [
    { name: 'inherited', options: { keepHandledMs: 5000 }, handler: () => {} },
    { name: 'defined', options: {}, handler: job },
  ];
  for (const { name, options, handler } of defaults) {
    const names = [`${name}.dead-letters`, `${name}-failed`, `${name}-own.dead-letters`, `${name}-events`] as const;
    const runtime = await begin({
      propagator: { use: 'log', options },
      topics: { [names[2]]: { keepHandledMs: 7000 } },
      pipelines: [
        { name, topic: name, handler: { use: () => {}, deadLetter: { topic: names[1] } } },
        ...names.map((topic, at) => ({ name: `${name}-alert-${at}`, topic, handler })),
      ],
    });
    const found = names.map(async (topic) => (await topicOf(runtime, topic)).settings.keepHandledMs ?? null);
    assert.equal(await Promise.all(found), [null, null, 7000, 5000]);
  }
});

t('dead letters that a pipeline reads get no default retention, only their own', async () => {
  const names = ['a.dead-letters', 'b.dead-letters', 'events'];
  const runtime = await begin({
    propagator: { use: 'log', options: { retentionMs: 5000, retentionBytes: 9000 } },
    topics: { 'b.dead-letters': { retentionMs: 7000 } },
    pipelines: names.map((topic, at) => ({ name: `alert-${at}`, topic, handler: () => {} })),
  });
  const topics = await Promise.all(names.map((name) => topicOf(runtime, name)));
  const found = topics.map(({ settings }) => `${settings.retentionMs} ${settings.retentionBytes}`);
  assert.equal(found, ['null null', '7000 null', '5000 9000']);
});

t('a seek back keeps the delayed events that have left the topic', async () => {
  const handled: string[] = [];
  const use = ({ id }: { id: string }): void => void handled.push(id);
  const runtime = await begin({ pipelines: [{ name: 'p', topic: 'in', handler: { use } }] });
  const later = { notbefore: '2999-01-01T00:00:00Z' };
  for (const event of [{ id: 'removed', ...later }, { id: 'once' }, { id: 'again', ...later }, { id: 'now' }])
    await runtime.publish('in', { type: 'job', partitionkey: 'k', ...event });
  await eventually(() => statusOf(runtime, 'p')?.stored === 2 && handled.length === 2);
  await (await topicOf(runtime, 'in')).partition(0).removeBefore(1);
  await (await runtime.eventLog()).seek('in', 'p', { offset: 2 });
  await eventually(() => handled.length === 3);
  assert.match(lines.join(), 'has cleared 1 delayed');
  await eventually(() => statusOf(runtime, 'p')?.delayed === 2);
});

t('a seek to the start keeps the waiting events that have left the topic', async () => {
  const handled: string[] = [];
  let isBroken = true;
  const use = ({ id }: { id: string }): void => {
    if (isBroken && id === 'parked') throw new Error('no');
    handled.push(id);
  };
  const config: Configuration = {
    pipelines: [{ name: 'p', topic: 'in', handler: { use, retry: { attempts: 1 }, onPoison: 'park' } }],
  };
  let runtime = await begin(config);
  const send = (id: string, more = {}) => runtime.publish('in', { type: 'job', id, partitionkey: 'k', ...more });
  const later = { notbefore: '2999-01-01T00:00:00Z' };
  await send('removed', later);
  await send('parked');
  await send('still there', later);
  await eventually(() => statusOf(runtime, 'p')?.stored === 3);
  await (await topicOf(runtime, 'in')).partition(0).removeBefore(2);
  await (await runtime.eventLog()).seek('in', 'p', 'start');
  await send('other', { partitionkey: 'other' });
  await eventually(() => handled.length === 1);
  assert.match(lines.join(), 'has cleared 1 delayed');
  isBroken = false;
  runtime = await begin(config);
  await eventually(() => handled.includes('parked') && statusOf(runtime, 'p')?.delayed === 2);
  // Until its result is committed, the seek would clear that event too.
  await eventually(() => statusOf(runtime, 'p')?.stored === 2);
  await (await topicOf(runtime, 'in')).partition(0).removeBefore(4);
  await (await runtime.eventLog()).seek('in', 'p', 'end');
  await eventually(() => lines.join().includes('has cleared 2 delayed'));
  assert.equal(handled, ['other', 'parked']);
});

for (const priorities of [false, true])
  t(`runs that fill the disk can be cancelled and then expire, with priorities: ${priorities}`, async () => {
    const flow = defineWorkflow({
      name: 'flow',
      version: 1,
      startOn: 'numbered',
      keepMs: DAY_MS,
      priorities,
      run: (_, { waitFor }) => waitFor('approved'),
    });
    const runtime = await begin({ pipelines: [{ name: 'flow', topic: 'flow', inFlightMax: 256, handler: flow }] });
    const runs = runsOf(runtime, flow);
    await runtime.publish('flow', numbered(0, 300, 300));
    await eventually(() => statusOf(runtime, 'flow')?.keys === 300);
    await reach(runtime, 'last');
    await assert.rejects(runs.cancel('k0'), /the disk is full/);
    await reach(runtime, 'critical');
    await assert.rejects(runs.send('k0', 'approved'), /the disk is full/);
    await runs.cancel('k0');
    assert.is(await runs.cancel({ prefix: 'k' }), 299);
    assert.is((await runs.counts()).cancelled, 300);
    Date.now = () => now() + 2 * DAY_MS;
    await runtime.resume('flow');
    await eventually(() => statusOf(runtime, 'flow')?.keys === 0);
  });

for (const whose of ['its own', 'an external'])
  t(`the disk of the stores is watched with all topics on Kafka, and ${whose} ensemble`, async () => {
    const [kafkaPort = 0, metricsPort = 0] = await findFreePorts(2);
    const cluster = await start({
      config: { ensemble: { replicas: 1, clientPort: 0, inMemory: true, kafkaPort } },
      log: () => {},
    });
    try {
      const ensemble =
        whose === 'its own'
          ? { dataDir: directory.path, replicas: 1, clientPort: 0, metricsPort }
          : { connect: cluster.connectString, storeDir: join(directory.path, 'new'), metricsPort };
      const propagator = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } };
      const runtime = await begin({ ensemble, propagator, pipelines: [COUNTER] });
      level = 'full';
      await eventually(() => lines.some((line) => /running out.*14.0 MiB.*stores of keys/.test(line)));
      const status = await runtime.status();
      assert.match(formatStatus(status), /the disk is running out/);
      assert.ok(status.findings?.some(({ label }) => label === 'Disk low'));
      await eventually(async () =>
        /disk_low\S* 1/.test(await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text()),
      );
      await runtime.publish('counts', numbered(0, 1, 1));
      await eventually(async () => (await runtime.stateOf('counter', 'k0')) === 1);
      await reach(runtime, 'ok');
      assert.is((await runtime.status()).disk?.state, 'ok');
    } finally {
      await running?.stop();
      await cluster.close();
    }
  });

t('seeks back keep the delayed events before their offset, and each runs once', async () => {
  const handled: string[] = [];
  const use = ({ id }: { id: string }): void => {
    handled.push(id);
    if (id === 'parked') throw new Error('no');
  };
  const config: Configuration = {
    pipelines: [{ name: 'p', topic: 'in', handler: { use, retry: { attempts: 1 }, onPoison: 'park' } }],
  };
  let runtime = await begin(config);
  const send = (id: string, more = {}) => runtime.publish('in', { type: 'job', id, partitionkey: id, ...more });
  const seek = async (offset: number) => (await runtime.eventLog()).seek('in', 'p', { offset });
  const later = { notbefore: new Date(now() + DAY_MS).toISOString() };
  await send('a', later);
  await send('parked');
  for (const id of ['b', 'c']) await send(id, later);
  await eventually(() => statusOf(runtime, 'p')?.stored === 4);
  for (const offset of [2, 3, 4]) {
    await seek(offset);
    await runtime.pipelines.keys.catchUp('p', {});
    runtime = await begin(config);
    await eventually(() => statusOf(runtime, 'p')?.delayed === 3 && statusOf(runtime, 'p')?.stored === 3);
  }
  Date.now = () => now() + 2 * DAY_MS;
  await send('last');
  await eventually(() => handled.includes('last') && statusOf(runtime, 'p')?.stored === 0);
  assert.equal(handled.sort(), ['a', 'b', 'c', 'last', 'parked']);

  await send('cleared', { notbefore: '2999-01-01T00:00:00Z' });
  await eventually(() => statusOf(runtime, 'p')?.stored === 1);
  await runtime.pause('p');
  await send('skipped');
  await seek(7);
  await runtime.resume('p');
  await send('after');
  await eventually(() => handled.includes('after') && statusOf(runtime, 'p')?.delayed === 0);
});

t.run();
