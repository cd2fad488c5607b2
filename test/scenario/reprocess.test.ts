/** E530: what a reprocess deletes, keeps, repeats and refuses, mostly on a virtual clock. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineJob } from 'threadkeeper/workflow';
import { propertiesOf } from '../../core/kit/properties.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { TableDatabase } from '../support/table-database.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/reprocess');
const HOUR_MS = 3_600_000;
const WINDOW = { use: 'window', options: { tumbling: { sizeMs: 60_000 } } };
const MERGE = { use: 'merge', options: { inputs: [{ topic: 'readings', key: 'type' }] } };
const READINGS = ['00:10', '00:20', '01:10', '02:10'].map((at) => ({
  id: at,
  type: 'reading',
  partitionkey: 'boiler',
  time: `2020-05-01T10:${at}Z`,
}));

let topology: Awaited<ReturnType<typeof testTopology>>;
let callKeys: unknown[] = [];
let isFixed = false;
let canCreate = true;

t.after.each(async () => {
  [callKeys, isFixed, canCreate] = [[], false, true];
  await topology.close();
});

const count = defineHandler({
  name: 'count',
  state: true,
  create() {
    if (!canCreate) throw new Error('its database is away');
    return {
      handle({ id, redriveof, type }, { state = 0 }) {
        callKeys.push(redriveof ?? id);
        if (type === 'hard' && !isFixed) throw new NonRetryableError('a bug');
        const data = Number(state) + 1;
        const timers = isFixed ? {} : { wrong: { afterMs: HOUR_MS } };
        return { state: data, timers, reply: data, events: [{ topic: 'out', event: { type: 'counted', data } }] };
      },
      onTimer: () => ({ state: -1 }),
    };
  },
});
const COUNT = { use: count, threads: 0 };

async function open(pipeline: object, { more = [] as object[], options = {}, timeline = {} } = {}): Promise<void> {
  topology = await testTopology({
    ...timeline,
    propagator: { use: 'log', options: { partitions: 2, ...options } },
    topics: { readings: {}, out: {} },
    pipelines: [{ name: 'subject', topic: 'readings', ...pipeline }, ...more],
  } as never);
}

const results = () => topology.events('out').map(({ event }) => event);

const SHAPES = {
  'a handler': { pipeline: { handler: COUNT }, hasNewIds: true },
  'a window': { pipeline: { operators: [WINDOW], to: 'out' }, hasNewIds: true },
  'a map': { pipeline: { operators: [{ use: 'map' }], to: 'out' }, hasNewIds: false },
  'a window before a handler': {
    pipeline: { operators: [WINDOW], handler: { ...COUNT, order: 'key' } },
    hasNewIds: true,
  },
  'a merge before a window': {
    pipeline: { topic: 'merged', generator: MERGE, operators: [WINDOW], to: 'out' },
    hasNewIds: true,
  },
  'a merge alone': { pipeline: { topic: 'out', generator: MERGE }, hasNewIds: false },
};

for (const [shape, { pipeline, hasNewIds }] of Object.entries(SHAPES)) {
  t(`${shape} gives its results again at each reprocess, and dedupeMs takes them`, async () => {
    await open(pipeline, { options: { partitions: 1, dedupeMs: HOUR_MS } });
    await topology.publish('readings', READINGS);
    const first = results().map(({ data }) => data);
    assert.ok(first.length >= 2);
    await topology.reprocess('subject');
    await topology.reprocess('subject');
    await topology.advance(1000);
    assert.equal(
      results().map(({ data }) => data),
      [...first, ...first, ...first],
    );
    assert.is(new Set(results().map(({ id }) => id)).size, (hasNewIds ? 3 : 1) * first.length);
  });
}

for (const [index, settings] of Object.entries({
  plain: {},
  'with tenants': { limits: { perTenant: { concurrent: 1 } } },
})) {
  t(`timers and waiting events go, and the timeline stays (${index})`, async () => {
    const handler = { ...COUNT, onPoison: 'park', ...settings };
    await open({ handler }, { timeline: { timeline: { keepMs: 24 * HOUR_MS } } });
    const later = {
      type: 'reading',
      partitionkey: 'later',
      notbefore: new Date(topology.clock.now() + HOUR_MS).toISOString(),
    };
    const stuck = ['hard', ...Array(50).fill('reading')].map((type) => ({ type, partitionkey: 'acme/stuck' }));
    await topology.publish('readings', [...READINGS, later, ...stuck]);
    await topology.advance(60_000);
    isFixed = true;
    const { deletes } = await topology.reprocess('subject');
    assert.equal(deletes, { keys: 1, timers: 1, waitingEvents: 52, operators: [] });
    await topology.advance(2 * HOUR_MS);
    const states = ['boiler', 'later', 'acme/stuck'].map((key) => topology.stateOf('subject', key));
    assert.equal(await Promise.all(states), [4, 1, 51]);
    assert.is((await topology.timeline('boiler')).length, 8);
  });
}

t('entries, labels and tasks go, also large ones', async () => {
  const keep = defineHandler({
    name: 'keep',
    state: true,
    entries: true,
    labels: true,
    tasks: true,
    create: () => ({
      handle: () => ({
        state: 1,
        labels: { kind: 'old' },
        entries: { small: 1, large: 'x'.repeat(600_000) },
        tasks: { call: { retry: { attempts: 5, delayMs: HOUR_MS } } },
      }),
      runTask() {
        throw new Error(`call ${callKeys.push('task')} fails`);
      },
    }),
  });
  await open({ handler: { use: keep, threads: 0 } });
  await topology.publish('readings', READINGS.slice(0, 1));
  await topology.reprocess('subject', { from: 'end' });
  await topology.advance(3 * HOUR_MS);
  assert.equal(callKeys, ['task']);
  for await (const left of topology.entries('subject', 'boiler')) assert.unreachable(left.name);
  for await (const left of topology.states('subject')) assert.unreachable(left.key);
});

t('a request that was answered counts again, and a subscriber sees the key go and return', async () => {
  await open({ handler: COUNT });
  await topology.request('readings', { type: 'ask', id: 'a', partitionkey: 'ada' }, { onDuplicate: 'reply' });
  const seen: unknown[] = [];
  topology
    .stateOf$('subject', 'ada')
    .subscribe({ next: (state) => seen.push(state), error: (error) => seen.push(error) });
  await topology.advance(HOUR_MS / 2);
  await topology.reprocess('subject');
  assert.equal(seen, [1, undefined, 1]);
});

for (const [how, source] of Object.entries({
  'without merge': {},
  'with merge': { topic: 'merged', generator: MERGE },
})) {
  t(`redriveof ?? id stays the same through redrives and a reprocess, ${how}`, async () => {
    await open({ ...source, handler: COUNT });
    await topology.publish('readings', [{ type: 'hard', id: 'pay-1', partitionkey: 'ada' }]);
    await topology.redrive('subject');
    await topology.redrive('subject');
    isFixed = true;
    assert.match((await topology.reprocess('subject')).warnings.join(), /closes the dead letters/);
    assert.equal(callKeys, Array(4).fill('pay-1'));
  });
}

t('behind a merge, it closes the letters of the inputs, and keeps those of events that it skips', async () => {
  await open({ topic: 'merged', generator: MERGE, handler: COUNT });
  await topology.publish('readings', [{ type: 'hard', id: 'merged' }]);
  await topology.publish('merged', [{ type: 'hard', id: 'direct' }]);
  const lettered = () => topology.deadLetters().map(({ event }) => propertiesOf(event).id);
  await topology.reprocess('subject', { from: 'end' });
  assert.equal(lettered(), ['merged', 'direct']);
  isFixed = true;
  await topology.reprocess('subject');
  assert.equal([lettered(), results().length], [['direct'], 1]);
});

t('a dry run names what goes and who gets results, and changes nothing', async () => {
  await open({ operators: [WINDOW], to: 'means' }, { more: [{ name: 'next', topic: 'means', handler: COUNT }] });
  topology.consume('means', { group: 'mailer' }, () => {}).subscribe();
  await topology.publish('readings', READINGS);
  const { warnings, ...report } = await topology.reprocess('subject', { dryRun: true });
  assert.equal(report, {
    pipeline: 'subject',
    deletes: { keys: 0, timers: 0, waitingEvents: 0, operators: ['window'] },
    reads: [{ topic: 'readings', offsets: 4 }],
    results: [
      { topic: 'means', pipelines: ['next'], groups: ['mailer'] },
      { topic: 'out', pipelines: [], groups: [] },
    ],
  });
  assert.match(warnings.join(), /next keeps its state.*reprocess next --from end/);
  assert.is(results().length, 2);
});

t('after retention it needs from, and a paused pipeline stays paused', async () => {
  isFixed = true;
  await open({ handler: COUNT }, { options: { retentionMs: HOUR_MS, segmentMs: 1000 } });
  await topology.publish('readings', READINGS);
  await topology.advance(2 * HOUR_MS);
  await topology.publish('readings', READINGS.slice(0, 3));
  await assert.rejects(topology.reprocess('subject'), /no longer has its first events.*--from/);
  assert.is(await topology.stateOf('subject', 'boiler'), 7);
  await topology.pause('subject');
  assert.match((await topology.reprocess('subject', { from: 'start' })).warnings.join(), /lacks them.*is paused/);
  assert.is(await topology.stateOf('subject', 'boiler'), undefined);
  await topology.resume('subject');
  assert.is(await topology.stateOf('subject', 'boiler'), 3);
  await topology.reprocess('subject', { from: { offset: 6 } });
  assert.is(await topology.stateOf('subject', 'boiler'), 1);
});

t('it refuses jobs, topics in memory and wrong arguments, and deletes nothing then', async () => {
  const job = { name: 'mail', topic: 'mail', handler: { use: defineJob({ name: 'mail', run() {} }), threads: 0 } };
  await open(
    { handler: COUNT },
    { more: [job, { name: 'brief', topic: 'brief', propagator: 'memory', handler: COUNT }] },
  );
  await topology.publish('readings', READINGS);
  await assert.rejects(topology.reprocess('mail'), /jobs or workflows/);
  await assert.rejects(topology.reprocess('brief'), /needs topic brief on log or kafka/);
  await assert.rejects(topology.reprocess('missing'), /no pipeline missing/);
  await assert.rejects(topology.reprocess('subject', { from: 'yesterday' as never }), /from: expected/);
  await assert.rejects(topology.reprocess('subject', { from: { offset: 20200501 } }), /beyond the end/);
  await assert.rejects(topology.reprocess('subject', { dryRun: 'yes' as never }), /dryRun: expected/);
  await assert.rejects(topology.reprocess('subject', { dryrun: true } as never), /dryrun/);
  await assert.rejects(topology.reprocess('subject', 'end' as never), /needs an object for its options/);
  assert.is(results().length, 4);
});

t('if the handler cannot be created again, status says so, and the reprocess continues once it can', async () => {
  await open({ handler: COUNT });
  await topology.publish('readings', READINGS);
  canCreate = false;
  await assert.rejects(topology.reprocess('subject'), /has begun, and continues.*database is away/);
  await topology.advance(10_000);
  assert.match((await topology.statusOf('subject')).stall?.detail ?? '', /being reprocessed.*database is away/);
  await assert.rejects(topology.reprocess('subject'), /already being reprocessed/);
  await assert.rejects(topology.erase('boiler'), /is being reprocessed/);
  canCreate = true;
  await topology.advance(60_000);
  assert.equal([await topology.stateOf('subject', 'boiler'), results().length], [4, 8]);
});

for (const [shape, pipeline] of Object.entries({
  map: { operators: [{ use: 'map' }], to: 'between' },
  merge: { topic: 'between', generator: MERGE },
})) {
  t(`dedupeMs of a later topic takes the new results of a ${shape}`, async () => {
    topology = await testTopology({
      propagator: 'log',
      topics: { readings: {}, out: { dedupeMs: HOUR_MS } },
      pipelines: [
        { name: 'subject', topic: 'readings', ...pipeline },
        { name: 'next', topic: 'between', operators: [{ use: 'map' }], to: 'out' },
      ],
    } as never);
    await topology.publish('readings', READINGS);
    await topology.reprocess('subject');
    await topology.advance(1000);
    assert.is(results().length, 8);
  });
}

for (const age of ['pending', 'ended']) {
  t(`it warns that it forgets a cancel, and handles all events of the key (${age})`, async () => {
    await open({ handler: COUNT });
    await topology.publish('readings', READINGS.slice(0, 3));
    await topology.pause('subject');
    await topology.publish('readings', READINGS.slice(3));
    await topology.cancel('subject', { key: 'boiler' });
    if (age === 'ended') {
      await topology.resume('subject');
      await topology.advance(60_000);
    }
    assert.is(await topology.stateOf('subject', 'boiler'), 3);
    const { warnings } = await topology.reprocess('subject', { dryRun: true });
    await topology.reprocess('subject');
    await topology.resume('subject');
    assert.is(await topology.stateOf('subject', 'boiler'), 4);
    assert.match(warnings.join(), 'cancelled events');
  });
}

t('an event that is cancelled again before the resume stays out', async () => {
  await open({ handler: COUNT });
  await topology.publish('readings', READINGS);
  await topology.pause('subject');
  await topology.reprocess('subject');
  await topology.cancel('subject', { key: 'boiler', id: '00:20' });
  await topology.resume('subject');
  assert.is(await topology.stateOf('subject', 'boiler'), 3);
});

t.run();

// `sql` recognizes an id only in a topic that stores records.
const onDisk = suite('scenario/reprocess on disk', { timeoutMs: 180_000 });
let runtime: Awaited<ReturnType<typeof start>>;
const directory = makeTemporaryDirectory('reprocess');
onDisk.after(async () => {
  await runtime?.close();
  directory.remove();
});

function openTable() {
  const database = new TableDatabase({ written: ['id'] });
  Object.assign(globalThis, { reprocessDatabase: database });
  const driver = join(directory.path, 'driver.mjs');
  writeFileSync(driver, 'export default () => globalThis.reprocessDatabase;');
  const statement = 'INSERT INTO written (id) VALUES (?)';
  return { database, options: { driver, statement, params: ['id'], handled: 'handled' } };
}

onDisk('it warns that sql skips what a later handler emits with idFrom, and its advice works', async () => {
  const use = defineHandler({
    name: 'relay',
    create: () => ({ handle: ({ id }) => ({ events: [{ topic: 'out', event: { type: 'row' }, idFrom: id }] }) }),
  });
  const { database, options } = openTable();
  const pipelines = [
    { name: 'subject', topic: 'readings', operators: [{ use: 'map' }], to: 'between' },
    { name: 'relay', topic: 'between', handler: { use, threads: 0 } },
    { name: 'table', topic: 'out', handler: { use: 'sql', threads: 0, options } },
  ];
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(directory.path, 'data') };
  runtime = await start({ config: { ensemble, propagator: 'log', pipelines }, log() {} });
  const catchUp = async (): Promise<void> => {
    for (const { name } of pipelines) await runtime.catchUp(name);
  };
  await runtime.publish('readings', READINGS);
  await catchUp();
  const { warnings } = await runtime.reprocess('subject');
  await catchUp();
  assert.is(database.rows('written').length, 4);
  await runtime.reprocess('relay', { from: 'end' });
  await runtime.reprocess('subject');
  await catchUp();
  assert.is(database.rows('written').length, 8);
  assert.match(warnings.join('\n'), /relay emits with idFrom.*skips.*reprocess relay --from end/);
});

onDisk.run();
