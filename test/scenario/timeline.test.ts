/** The timeline of a key: what is recorded, how it is paged, what comes from the present, and what it survives. */

import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ENTRY_RECORD_MAX } from '../../core/events/timeline/entry.ts';
import { defineHandler } from '../../core/hooks/index.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import { connectRuntime } from '../../runtime/app/client.ts';
import { start, type TimelineEntry } from '../../runtime/app/index.ts';
import { testTopology, VirtualClock } from '../../runtime/app/testing.ts';
import { timelineRows } from '../../runtime/cli/events/timeline.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { reading, windowOf } from '../support/time-topology.ts';

const timeline = suite('scenario/timeline');

const HOUR_MS = 3_600_000;
const ON = { keepMs: 24 * HOUR_MS };

const carts = defineHandler({
  name: 'carts',
  state: true,
  create: () => ({
    handle({ type, data }, { state = 0, attempt }) {
      if (type === 'bad' || (type === 'flaky' && attempt === 1)) throw new Error(`${type} item`);
      if (type === 'look') return undefined;
      if (type === 'put') return { state: data };
      return { state: Number(state) + 1, timers: { idle: { afterMs: HOUR_MS } } };
    },
    onTimer: () => ({ state: null, events: [{ topic: 'mail', event: { type: 'reminder', partitionkey: 'bob' } }] }),
  }),
});

function pipelinesWith(handling: object = {}, name = 'carts') {
  return [
    { name, topic: 'items', handler: { use: carts, retry: { attempts: 2, delayMs: 1 }, ...handling } },
    { name: 'mailer', topic: 'mail', handler: () => undefined },
  ];
}

const of = (partitionkey: string, ...types: readonly string[]) => types.map((type) => ({ type, partitionkey }));
const linesOf = (entries: readonly TimelineEntry[]) =>
  entries.map(({ event, outcome, attempts }) => `${event.timer ?? event.type} ${outcome} ${attempts}`);

for (const propagator of ['memory', 'log']) {
  timeline(`over ${propagator}, events, failures, redrives and timers each have one entry`, async () => {
    const topology = await testTopology({ propagator, timeline: ON, pipelines: pipelinesWith() });
    await topology.publish('items', of('ada', 'add', 'look', 'flaky', 'bad'));
    await topology.advance(2 * HOUR_MS);
    const entries = await topology.timeline('ada');
    assert.equal(linesOf(entries), [
      'add handled 1',
      'look handled 1',
      'flaky handled 2',
      'bad dead-letter 2',
      'idle handled 1',
    ]);
    assert.equal(
      entries.map(({ state }) => state),
      [1, undefined, 2, undefined, null],
    );
    assert.equal(
      entries.map(({ timers }) => timers?.length),
      [1, undefined, 1, undefined, 0],
    );
    assert.match(entries[2]?.error ?? '', 'flaky item');
    assert.match(entries[3]?.error ?? '', 'bad item');
    const [reminder] = await topology.timeline('bob');
    assert.equal(entries[4]?.emitted, [{ topic: 'mail', id: reminder?.event.id, key: 'bob' }]);
    assert.is(reminder?.pipeline, 'mailer');
    await topology.redrive('carts');
    await topology.advance(1000);
    const [again] = await topology.timeline('ada', { limit: 1 });
    assert.equal([again?.outcome, again?.event.redriveOf], ['dead-letter', entries[3]?.event.id]);
    await topology.close();
  });
}

timeline('setState and a cancelled event have entries, and a refused setState has none', async () => {
  const topology = await testTopology({ timeline: ON, pipelines: pipelinesWith() });
  await topology.setState('carts', 'ada', { state: 5 });
  assert.instance(await topology.setState('carts', 'ada', { state: 6 }, { ifState: 4 }).catch((error) => error), Error);
  await topology.publish('items', [{ type: 'later', partitionkey: 'ada', notbefore: '2030-01-01T00:00:00Z' }]);
  await topology.cancel('carts', { key: 'ada' });
  const entries = await topology.timeline('ada');
  assert.equal(linesOf(entries), ['threadkeeper.set set 0', 'later cancelled 0']);
  assert.is(entries[0]?.state, 5);
  await topology.close();
});

timeline('pages cover all pipelines once, and a key is not mixed with keys that begin like it', async () => {
  const topology = await testTopology({ timeline: ON, pipelines: pipelinesWith() });
  for (let round = 0; round < 5; round += 1) {
    await topology.publish(
      'items',
      ['a', 'a/', 'a"', 'a"/0', 'a\0'].flatMap((key) => of(key, 'add')),
    );
    await topology.publish('mail', of('a', 'sent'));
  }
  const all = await topology.timeline('a');
  assert.equal(
    all.map(({ pipeline }) => pipeline),
    Array(5).fill(['carts', 'mailer']).flat(),
  );
  const paged: TimelineEntry[] = [];
  for (let page = await topology.timeline('a', { limit: 3 }); page.length > 0;) {
    paged.unshift(...page);
    page = await topology.timeline('a', { limit: 3, before: page[0]?.cursor });
  }
  assert.equal(paged, all);
  assert.is((await topology.timeline('a', { pipeline: 'mailer' })).length, 5);
  assert.equal(
    (await topology.timeline('a"')).map(({ state }) => state),
    [1, 2, 3, 4, 5],
  );
  for (const options of [{ limit: 0 }, { before: 'yesterday' }, { pipeline: 'nothing' }])
    assert.instance(await topology.timeline('a', options).catch((error) => error), RangeError);
  await topology.close();
});

timeline('unfinished events say why they wait, even with the timeline off', async () => {
  const clock = new VirtualClock();
  const retry = { attempts: 2, delayMs: HOUR_MS, maxDelayMs: HOUR_MS };
  const topology = await testTopology({ clock, pipelines: pipelinesWith({ retry, onPoison: 'park' }) });
  const notbefore = new Date(clock.now() + 10 * HOUR_MS).toISOString();
  await topology.publish('items', [
    ...of('ada', 'add', 'bad', 'look'),
    { type: 'later', partitionkey: 'ada', notbefore },
  ]);
  const waiting = await topology.timeline('ada');
  assert.equal(linesOf(waiting), ['bad retrying 1', 'look waiting 0', 'later waiting 0']);
  assert.match(waiting[1]?.reason ?? '', 'an earlier event');
  assert.is(waiting[2]?.dueMs, Date.parse(notbefore));
  await topology.advance(2 * HOUR_MS);
  const [parked] = await topology.timeline('ada');
  assert.equal([parked?.outcome, parked?.attempts], ['parked', 2]);
  assert.match(parked?.error ?? '', 'bad item');
  await topology.close();
});

timeline('a large state is cut and marked, and entries go after keepMs', async () => {
  const topology = await testTopology({ timeline: ON, pipelines: pipelinesWith() });
  await topology.publish('items', [{ type: 'put', partitionkey: 'ada', data: { text: 'x'.repeat(ENTRY_RECORD_MAX) } }]);
  await topology.advance(ON.keepMs - 1);
  const [entry] = await topology.timeline('ada');
  assert.is(entry?.isCut, true);
  assert.match(String(entry?.state), /^{"text":"x{100,1000}$/);
  await topology.advance(2);
  assert.equal(await topology.timeline('ada'), []);
  await topology.close();
});

timeline('more entries than one commit can remove all leave the store after keepMs, and later ones stay', async () => {
  const topology = await testTopology({ propagator: 'log', timeline: ON, pipelines: pipelinesWith() });
  await topology.publish('mail', Array.from({ length: 5000 }, (_, index) => of(`old-${index}`, 'sent')).flat());
  await topology.advance(HOUR_MS);
  await topology.publish('mail', of('recent', 'sent'));
  await topology.advance(ON.keepMs - HOUR_MS / 2);
  const removed = topology.events('mailer.state').flatMap(({ event }) => (event.data ? [] : `${event.partitionkey}`));
  const countOf = (key: string): number => new Set(removed.filter((name) => name.includes(key))).size;
  assert.equal([countOf('old-'), countOf('recent')], [5000, 0]);
  await topology.close();
});

timeline('events that pass through operators have entries, with what was emitted for their key', async () => {
  const pipelines = [{ name: 'copy', topic: 'in', operators: [{ use: 'sample', options: { rate: 1 } }], to: 'out' }];
  const topology = await testTopology({ propagator: 'log', timeline: ON, pipelines });
  await topology.publish('in', [...of('ada', 'a', 'b'), ...of('bob', 'c')]);
  const entries = await topology.timeline('ada');
  assert.equal(linesOf(entries), ['a handled 1', 'b handled 1']);
  assert.equal(
    entries.flatMap(({ emitted }) => emitted.map(({ key }) => key)),
    ['ada', 'ada'],
  );
  await topology.close();
});

timeline('entries survive a restart and a rename, and a reload turns recording off', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'threadkeeper-timeline-'));
  const ensemble = { replicas: 1, clientPort: 0, dataDir };
  const startWith = (pipelines: object) =>
    start({ config: { ensemble, propagator: 'log', timeline: ON, pipelines } as object, log: () => undefined });
  let runtime = await startWith(pipelinesWith());
  try {
    await runtime.request('items', { type: 'add', partitionkey: 'ada' });
    await runtime.publish('mail', of('ada', 'sent'));
    await eventually(async () => (await runtime.timeline('ada'))[1]?.outcome === 'handled');
    await runtime.close();
    const [renamed, mailer] = pipelinesWith({}, 'baskets');
    runtime = await startWith([{ ...renamed, formerly: 'carts' }, mailer]);
    await runtime.request('items', { type: 'add', partitionkey: 'ada' });
    await runtime.pipelines.reload({ wanted: { ...runtime.pipelines.config, timeline: { keepMs: 0 } } });
    await runtime.request('items', { type: 'add', partitionkey: 'ada' });
    const entries = await runtime.timeline('ada');
    assert.equal(
      entries.map(({ pipeline, state }) => `${pipeline} ${state}`),
      ['baskets 1', 'mailer undefined', 'baskets 2'],
    );
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true, force: true });
  }
});

timeline('connectRuntime has the same entries, pages, filter and errors', async () => {
  const [port, password] = [await findFreePortRun(1), 'a password'];
  const ensemble = { replicas: 1, clientPort: 0, inMemory: true, ui: { port, password } };
  const config = { ensemble, propagator: 'log', timeline: ON, pipelines: pipelinesWith() };
  const runtime = await start({ config: config as object, log: () => undefined });
  const remote = await connectRuntime(`http://127.0.0.1:${port}`, { password, log: () => undefined });
  try {
    for (const topic of ['items', 'mail', 'items']) await remote.request(topic, { type: 'flaky', partitionkey: 'ada' });
    const all = await runtime.timeline('ada');
    assert.is(all.length, 3);
    assert.equal(await remote.timeline('ada'), all);
    assert.equal(await remote.timeline('ada', { limit: 1, before: all[2]?.cursor }), [all[1]]);
    assert.equal(await remote.timeline('ada', { pipeline: 'carts' }), [all[0], all[2]]);
    assert.equal(await remote.timeline('nobody'), []);
    for (const options of [{ limit: 0 }, { before: 'yesterday' }, { pipeline: 'nothing' }])
      assert.instance(await remote.timeline('ada', options).catch((error) => error), RangeError);
  } finally {
    await remote.close();
    await runtime.close();
  }
});

timeline('a search for keys that meets damage in the store waits for its rebuild', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'threadkeeper-timeline-'));
  const ensemble = { replicas: 1, clientPort: 0, dataDir };
  const config = { ensemble, propagator: 'log', timeline: ON, pipelines: pipelinesWith() };
  const run = () => start({ config: config as object, log: () => undefined });
  let runtime = await run();
  try {
    const events = Array.from({ length: 2000 }, (_, index) => of(`customer-${1000 + index}`, 'sent')).flat();
    await runtime.publish('mail', events);
    await runtime.pipelines.drain('mailer');
    await runtime.close();
    const stores = readdirSync(join(dataDir, 'stores'), { recursive: true, encoding: 'utf8' });
    for (const file of stores.map((name) => join(dataDir, 'stores', name)).filter((path) => statSync(path).isFile()))
      writeFileSync(file, readFileSync(file, 'latin1').replaceAll('customer-2345', 'customer-234x'), 'latin1');
    runtime = await run();
    assert.equal(await runtime.pipelines.keys.keysWithTimeline('customer-2345', 8), ['customer-2345']);
  } finally {
    await runtime.close();
    rmSync(dataDir, { recursive: true, force: true });
  }
});

timeline('an event that an operator drops says so, with its cause, and keeps its outcome', async () => {
  const window = { ...windowOf(1), options: { ...windowOf(1).options, discarded: null } };
  const topology = await testTopology({
    propagator: 'log',
    timeline: ON,
    pipelines: [{ name: 'counts', topic: 'in', operators: [window], to: 'out' }],
  });
  await topology.publish('in', [reading('ada', 5), reading('ada', 0), reading('ada', 5)]);
  const entries = await topology.timeline('ada');
  await topology.close();
  assert.equal(
    entries.map(({ outcome, discarded }) => [outcome, discarded?.operator, discarded?.cause]),
    [
      ['handled', undefined, undefined],
      ['handled', 'window', 'late'],
      ['handled', undefined, undefined],
    ],
  );
  const rows = timelineRows(entries);
  assert.equal(
    rows.map((cells) => cells[3]),
    ['handled', 'discarded', 'handled'],
  );
  assert.match(rows[1]?.[5] ?? '', /^late in window: event .* behind the watermark/);
});

timeline('a result that is discarded later is not the discard of the event that has closed its window', async () => {
  const sides = { left: { part: 'type', is: 'x' }, right: { part: 'data.count', is: 1 } };
  const join = { use: 'join', options: { ...sides, by: 'data.region', withinMs: 1000 } };
  const defined = definePipeline('defined', (from) =>
    from('in')
      .window({ tumbling: { sizeMs: 60_000 } })
      .aggregate({ count: { by: 'count' } })
      .keyBy(() => '')
      .keep(),
  );
  const topology = await testTopology({
    propagator: 'log',
    timeline: ON,
    handlers: [defined],
    pipelines: [{ name: 'counts', topic: 'in', operators: [windowOf(1), join], to: 'out' }],
  });
  await topology.publish('in', [reading('ada', 0), reading('bob', 5)]);
  const discarded = await Promise.all(
    ['counts', 'defined'].map(async (one) => (await topology.statusOf(one)).discarded),
  );
  const entries = await topology.timeline('bob');
  await topology.close();
  assert.equal(discarded, [{ 'no-key': 1 }, { 'no-key': 1 }]);
  assert.equal(
    entries.map((entry) => entry.discarded),
    [undefined, undefined],
  );
});

timeline.run();
