/** Reloads with topics in memory, where a lost event is lost for good. Reloads with the durable log are in test/scenario. */

import { defineGenerator } from 'threadkeeper/plugin';
import type { PipelineStatus } from '../../../../../../runtime/app/index.ts';
import type { ReloadOutcome } from '../../../../../../runtime/pipelines/operations/reload/reload.ts';
import { eventually } from '../../../../../support/eventually.ts';
import {
  loadWithoutLog,
  type PipelinesUnderTest,
  startTestPipelines,
  testPlugin,
} from '../../../../../support/pipelines.ts';
import { feed } from '../../../../../support/plugins/scripted-generator.ts';
import { resetScript, script } from '../../../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/reload');

let running: PipelinesUnderTest | null = null;
t.before.each(() => {
  resetScript();
  feed.reset();
});
t.after.each(async () => {
  await running?.pipelines.close();
  running = null;
});

const SCRIPTED = { use: testPlugin('scripted-handler'), threads: 0 };
const FEED = { use: testPlugin('scripted-generator') };

async function start(pipelines: readonly unknown[], plugins: readonly unknown[] = []): Promise<PipelinesUnderTest> {
  running = await startTestPipelines({ pipelines, plugins });
  return running;
}

async function reload(
  { pipelines }: PipelinesUnderTest,
  inline: { readonly pipelines: readonly unknown[]; readonly plugins?: readonly unknown[] },
  commit?: () => Promise<void>,
): Promise<ReloadOutcome> {
  const { config: wanted } = await loadWithoutLog(inline);
  return await pipelines.reload({ wanted, ...(commit === undefined ? {} : { commit }) });
}

function statusOf({ pipelines }: PipelinesUnderTest, name: string): PipelineStatus {
  const found = pipelines.status().pipelines.find((one) => one.name === name);
  assert.ok(found);
  return found;
}

function events(from: number, count: number, key = (index: number) => `k${index % 3}`) {
  return Array.from({ length: count }, (_, index) => {
    return { type: 'order', id: `e${from + index}`, partitionkey: key(index) };
  });
}

t('unhandled deliveries go to the new handler, in order, and no event is handled twice', async () => {
  const under = await start([{ name: 'p', topic: 't', handler: { ...SCRIPTED, batchMax: 1 } }]);
  let letGo = (): void => {};
  const held = new Promise<void>((resolve) => {
    letGo = resolve;
  });
  script.act = async () => {
    await held;
    return { znodes: [] };
  };
  await under.pipelines.publish(
    't',
    events(0, 50, () => 'one'),
  );
  await eventually(() => script.calls.length === 1);
  assert.is(statusOf(under, 'p').inFlight, 50);
  const reloading = reload(under, { pipelines: [{ name: 'p', topic: 't', handler: { ...SCRIPTED, batchMax: 7 } }] });
  await under.pipelines.publish(
    't',
    events(50, 20, () => 'one'),
  );
  letGo();
  const { plan } = await reloading;
  assert.equal(plan.steps, [
    { type: 'change-pipeline', pipeline: 'p', stages: ['sink'], moves: false, keys: ['handler.batchMax'] },
  ]);
  await eventually(() => statusOf(under, 'p').handled === 70);
  assert.equal(
    script.calls,
    Array.from({ length: 70 }, (_, index) => `e${index}`),
  );
});

t('a generator keeps running while its handler is replaced, and the other way round', async () => {
  const generator = { use: testPlugin('burst-generator'), options: { count: 100_000 } };
  const pipeline = { name: 'p', topic: 't', generator, handler: SCRIPTED };
  const under = await start([pipeline]);
  await eventually(() => statusOf(under, 'p').handled > 500);
  const before = statusOf(under, 'p').generated;
  await reload(under, { pipelines: [{ ...pipeline, handler: { ...SCRIPTED, batchMax: 10 } }] });
  await eventually(() => statusOf(under, 'p').generated > before + 500);
  assert.is(statusOf(under, 'p').generator, 'running');
  await reload(under, { pipelines: [{ name: 'p', topic: 't', handler: { ...SCRIPTED, batchMax: 10 } }] });
  assert.is(statusOf(under, 'p').generator, 'no generator');
  const { generated } = statusOf(under, 'p');
  await eventually(() => statusOf(under, 'p').handled === generated);
  assert.is(new Set(script.calls).size, script.calls.length);
  assert.is(script.calls.length, generated);
});

t('an unchanged pipeline is the same object after a reload, and a new one runs', async () => {
  const stays = { name: 'stays', topic: 's', handler: SCRIPTED };
  const under = await start([stays]);
  await under.pipelines.publish('s', events(0, 10));
  const { plan } = await reload(under, { pipelines: [{ name: 'comes', topic: 's', handler: SCRIPTED }, stays] });
  assert.equal([plan.untouched, plan.steps], [['stays'], [{ type: 'add-pipeline', pipeline: 'comes' }]]);
  await under.pipelines.publish('s', events(10, 5));
  await eventually(() => statusOf(under, 'stays').handled === 15 && statusOf(under, 'comes').handled === 5);
});

t('a removed pipeline has handled all published events, and its topic closes for observers', async () => {
  const under = await start([
    { name: 'goes', topic: 'g', handler: SCRIPTED },
    { name: 'stays', topic: 's', handler: SCRIPTED },
  ]);
  let completed = false;
  under.pipelines.events('g').subscribe({
    complete: () => {
      completed = true;
    },
  });
  await under.pipelines.publish('g', events(0, 300));
  await reload(under, { pipelines: [{ name: 'stays', topic: 's', handler: SCRIPTED }] });
  assert.equal([script.calls.length, completed], [300, true]);
  assert.equal(
    under.pipelines.status().pipelines.map(({ name }) => name),
    ['stays'],
  );
  await assert.rejects(under.pipelines.publish('g', events(0, 1)), /no pipeline has the topic g/);
});

t('the next generator does not reuse event ids', async () => {
  const generator = { use: testPlugin('counting-generator'), options: { count: 1_000_000, keys: 3 } };
  const pipeline = { name: 'p', topic: 't', generator, handler: SCRIPTED };
  const under = await start([pipeline]);
  for (const overflowMax of [10, 20]) {
    await eventually(() => statusOf(under, 'p').handled > overflowMax);
    await reload(under, { pipelines: [{ ...pipeline, overflowMax }] });
  }
  const before = statusOf(under, 'p').handled;
  await eventually(() => statusOf(under, 'p').handled > before);
  await under.pipelines.drain('p');
  assert.is(new Set(script.calls).size, script.calls.length);
});

t('a new generator continues from the checkpoint of the old one', async () => {
  const pipeline = { name: 'p', topic: 't', generator: FEED, handler: SCRIPTED };
  const under = await start([pipeline]);
  feed.push({ events: events(0, 3), checkpoint: { line: 3 } });
  await eventually(() => statusOf(under, 'p').handled === 3);
  await reload(under, { pipelines: [{ ...pipeline, overflowMax: 7 }] });
  assert.equal(feed.started, [null, { line: 3 }]);
  feed.push({ events: events(3, 3), checkpoint: { line: 6 } });
  await eventually(() => statusOf(under, 'p').handled === 6);
  assert.is(statusOf(under, 'p').generated, 6);
});

t(
  'if a new handler cannot be created the old one stays, handles what has waited, and nothing else changes',
  async () => {
    const pipeline = { name: 'p', topic: 't', generator: FEED, handler: SCRIPTED };
    const under = await start([pipeline, { name: 'q', topic: 'u', handler: SCRIPTED }]);
    const broken = { use: testPlugin('broken-handler'), threads: 0 };
    const wanted = [
      { name: 'new', topic: 'n', handler: SCRIPTED },
      { ...pipeline, overflowMax: 5, handler: broken },
      { name: 'q', topic: 'u', handler: { ...SCRIPTED, batchMax: 3 } },
    ];
    await assert.rejects(
      reload(under, { pipelines: wanted }),
      /plugin broken failed in handler broken: no database here/,
    );
    await under.pipelines.publish('t', events(0, 10));
    await under.pipelines.publish('u', events(10, 10));
    feed.push(events(20, 2));
    await eventually(() => statusOf(under, 'p').handled === 12 && statusOf(under, 'q').handled === 10);
    assert.equal(
      under.pipelines.status().topics.map(({ name }) => name),
      ['t', 'u'],
    );
    assert.is(under.pipelines.config.pipelines.length, 2);
  },
);

t('if a thread cannot load a new handler, the old one stays', async () => {
  const pipeline = { name: 'p', topic: 't', handler: SCRIPTED };
  const under = await start([pipeline]);
  const broken = { use: testPlugin('broken-handler'), threads: 1 };
  await assert.rejects(
    reload(under, { pipelines: [{ ...pipeline, handler: broken }] }),
    /plugin broken failed in handler broken: no database here/,
  );
  await under.pipelines.publish('t', events(0, 10));
  await eventually(() => statusOf(under, 'p').handled === 10);
});

t('a rejected commit restores everything, and the new stages have processed nothing', async () => {
  const pipeline = { name: 'p', topic: 't', handler: SCRIPTED };
  const under = await start([pipeline]);
  const wanted = [{ ...pipeline, handler: { use: testPlugin('relay-handler'), threads: 0 } }];
  const commit = async (): Promise<void> => {
    await under.pipelines.publish('t', events(0, 10));
    throw new Error('somebody else was faster');
  };
  await assert.rejects(reload(under, { pipelines: wanted }, commit), /somebody else was faster/);
  await eventually(() => statusOf(under, 'p').handled === 10);
  assert.is(script.calls.length, 10);
  assert.is(under.znodes.json('/relayed'), null);
});

t('an invalid configuration is refused before anything stops', async () => {
  const pipeline = { name: 'p', topic: 't', generator: FEED, handler: SCRIPTED };
  const under = await start([pipeline]);
  const bad = { ...pipeline, handler: { ...SCRIPTED, options: { emmit: 'x' } } };
  await assert.rejects(
    reload(under, { pipelines: [bad] }),
    /pipelines\[0\]\.handler\.options\.emmit: expected a known key/,
  );
  const partitions = { ...pipeline, propagator: { use: 'memory', options: { partitions: 2 } } };
  await assert.rejects(
    reload(under, { pipelines: [partitions] }),
    /partitions: expected 1, because a reload cannot change it/,
  );
  const capacity = { ...pipeline, propagator: { use: 'memory', options: { capacity: 2 } } };
  await assert.rejects(reload(under, { pipelines: [capacity] }), /memory accepts new ones only at a restart/);
  assert.is(feed.started.length, 1);
});

t('new plugins start once, existing ones not again, and those of a failed reload are stopped', async () => {
  const pipeline = { name: 'p', topic: 't', handler: SCRIPTED };
  const configured = [testPlugin('configured'), { greeting: 'hello' }];
  const under = await start([pipeline], [configured]);
  const told = (text: string): number => under.lines.filter((line) => line === text).length;
  const noisy = [testPlugin('lifecycle-log'), {}];
  const broken = { ...pipeline, handler: { use: testPlugin('broken-handler'), threads: 0 } };
  await assert.rejects(reload(under, { pipelines: [broken], plugins: [configured, noisy] }), /no database here/);
  assert.equal([told('lifecycle init'), told('lifecycle stop'), told('hello')], [1, 1, 1]);
  await reload(under, { pipelines: [pipeline], plugins: [configured, noisy] });
  assert.equal([told('lifecycle init'), told('lifecycle start'), told('hello')], [2, 1, 1]);
  await under.pipelines.publish('t', events(0, 1));
  await eventually(() => told('lifecycle handled') === 1);
});

t('a paused pipeline stays paused, and keeps its events', async () => {
  const pipeline = { name: 'p', topic: 't', handler: SCRIPTED };
  const under = await start([pipeline]);
  under.pipelines.pause('p');
  await under.pipelines.publish('t', events(0, 10));
  await reload(under, { pipelines: [{ ...pipeline, handler: { ...SCRIPTED, batchMax: 2 } }] });
  assert.equal([statusOf(under, 'p').state, script.calls.length], ['paused', 0]);
  under.pipelines.resume('p');
  await eventually(() => statusOf(under, 'p').handled === 10);
});

t('parked, delayed and retried events are handed over, and may succeed with the new handler', async () => {
  const handler = {
    ...SCRIPTED,
    onPoison: 'park',
    retry: { attempts: 2, delayMs: 60_000, maxDelayMs: 60_000, jitter: 0 },
  };
  const under = await start([{ name: 'p', topic: 't', handler }]);
  script.act = ({ id }) => {
    if (id === 'e0' || id === 'e1') throw Object.assign(new Error('no'), { retryable: id === 'e0' });
    return undefined;
  };
  await under.pipelines.publish('t', [
    ...events(0, 6),
    { type: 'late', id: 'late', notbefore: new Date(Date.now() + 3_600_000).toISOString() },
  ]);
  await eventually(() => statusOf(under, 'p').handled === 2 && statusOf(under, 'p').delayed === 1);
  script.act = () => undefined;
  await reload(under, { pipelines: [{ name: 'p', topic: 't', handler: { ...handler, batchMax: 3 } }] });
  await eventually(() => statusOf(under, 'p').handled === 6);
  assert.equal([statusOf(under, 'p').parked, statusOf(under, 'p').delayed], [0, 1]);
});

t('a removed handler leaves no events behind in a topic that does not store them', async () => {
  const under = await start([{ name: 'p', topic: 't', handler: SCRIPTED }]);
  await under.pipelines.publish('t', events(0, 200));
  await reload(under, { pipelines: [{ name: 'p', topic: 't' }] });
  assert.is(script.calls.length, 200);
  await under.pipelines.publish('t', events(200, 2000));
});

/** A pipeline whose first generator ignores its signal until `letGo`. With `hasPort`, no other can be created meanwhile. */
function stubbornPipeline(hasPort: boolean) {
  const state = { started: 0, letGo: (): void => {} };
  async function* values(number: number) {
    yield { type: 'begun' };
    if (number > 1) return;
    await new Promise<void>((resolve) => {
      state.letGo = resolve;
    });
    yield { type: 'late' };
  }
  const generator = defineGenerator({
    name: 'stubborn',
    generate() {
      if (hasPort && state.started > 0) throw new Error('the port is taken');
      return values(++state.started);
    },
  });
  const pipeline = { name: 'p', topic: 't', generator, handler: { ...SCRIPTED, stopTimeoutMs: 1 } };
  return { state, pipeline, changed: { ...pipeline, overflowMax: 3, handler: SCRIPTED } };
}

t('a generator that does not end is abandoned, stores nothing more, and is replaced', async () => {
  const { state, pipeline, changed } = stubbornPipeline(false);
  const under = await start([pipeline]);
  await eventually(() => script.calls.length === 1);
  await reload(under, { pipelines: [changed] });
  assert.match(under.lines.join(), /its generator has not ended within 1000 ms .* is abandoned/);
  await eventually(() => script.calls.length === 2);
  state.letGo();
  await eventually(() => under.lines.join().includes('up to 1 events of its generator are not stored'));
  await under.pipelines.drain();
  assert.is(script.calls.length, 2);
});

t('if an abandoned generator keeps the next from starting, status says so, and the handler continues', async () => {
  const { pipeline, changed } = stubbornPipeline(true);
  const under = await start([pipeline]);
  await eventually(() => script.calls.length === 1);
  await assert.rejects(reload(under, { pipelines: [changed] }), /the port is taken/);
  const { generator, stall } = statusOf(under, 'p');
  assert.is(generator, 'failed');
  assert.match(stall?.detail ?? '', /the port is taken\. An earlier generator .* restart the process/);
  await under.pipelines.publish('t', events(0, 1));
  await eventually(() => script.calls.length === 2);
});

t(
  'a generator that waits for a full topic fails the reload, loses nothing, and restarts once it has ended',
  async () => {
    let started = 0;
    const generator = defineGenerator({
      name: 'flood',
      async *generate() {
        if (++started > 1) return;
        yield events(0, 3000);
        yield events(3000, 1);
      },
    });
    let letGo = (): void => {};
    const held = new Promise<undefined>((resolve) => {
      letGo = () => resolve(undefined);
    });
    script.act = () => held;
    const pipeline = { name: 'p', topic: 't', generator, inFlightMax: 1, handler: { ...SCRIPTED, stopTimeoutMs: 1 } };
    const later = { name: 'z', topic: 'z', generator: FEED, handler: SCRIPTED };
    const under = await start([pipeline, later]);
    await eventually(() => script.calls.length === 1);
    const wanted = [pipeline, later].map((one) => ({ ...one, overflowMax: 3 }));
    await assert.rejects(reload(under, { pipelines: wanted }), /its generator did not end in time/);
    assert.is(under.pipelines.config.pipelines[0]?.overflowMax, 1024);
    // The other pipeline had not been touched yet.
    assert.is(feed.started.length, 1);
    letGo();
    await eventually(() => started === 2 && statusOf(under, 'p').handled === 3001);
  },
);

t('a second reload is refused during the first, and none starts once the pipelines drain', async () => {
  const pipeline = { name: 'p', topic: 't', handler: SCRIPTED };
  const under = await start([pipeline]);
  const wanted = { pipelines: [{ ...pipeline, inFlightMax: 5 }] };
  const first = reload(under, wanted, async () => {
    await assert.rejects(reload(under, wanted), /another reload of the pipelines is in progress/);
  });
  await first;
  await under.pipelines.drain();
  await assert.rejects(reload(under, { pipelines: [pipeline] }), /the pipelines are draining/);
});

t.run();
