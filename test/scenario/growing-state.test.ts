/** A topic grows while its operators have open state: on the event log, and on Kafka with several processes. */

import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { definePipeline } from 'threadkeeper/streams';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { defineOperator } from '../../core/hooks/define.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { TransactionWriter } from '../../runtime/pipelines/base/effects/transaction-writer.ts';
import { eventually } from '../support/eventually.ts';
import { KEYS, OPERATORS, runningTotal, salesOf, stepsOn } from '../support/growing-operators.ts';
import { END, finalResults, grow, pipelineOf, pipelinesOf, resultsInOnePartition } from '../support/growth-results.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { second } from '../support/operator-bench.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';
import { typeCommand } from '../support/typed-commands.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/growing state', { timeoutMs: 180_000 });
const SALES = salesOf(1, 450);
const [FIRST, SECOND, THIRD] = [SALES.slice(0, 150), SALES.slice(150, 300), SALES.slice(300)];
const { apply } = TransactionWriter.prototype;
let site: KafkaSite;
let running: Runtime[] = [];
let lines: string[] = [];

t.before.each(async () => {
  site = await openKafkaSite(2);
  lines = [];
});
t.after.each(async () => {
  TransactionWriter.prototype.apply = apply;
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  await stopAll();
  await site.close();
});

async function stopAll(): Promise<void> {
  await Promise.all(running.map((one) => one.stop()));
  running = [];
}

async function run(config: object, cwd = site.path): Promise<Runtime> {
  running.push(await start({ cwd, config: unchecked(config), log: (_, text) => void lines.push(text) }));
  return running.at(-1) as Runtime;
}

/** It replaces the process that runs. */
async function onLog(pipelines: readonly unknown[], partitions = 2, changes = {}): Promise<Runtime> {
  await stopAll();
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(site.path, 'data') };
  return await run({ ensemble, propagator: 'log', topics: { in: { partitions }, out: {} }, pipelines, ...changes });
}

function onKafka(name: string, pipelines: readonly unknown[]): Promise<Runtime> {
  const { config, cwd } = site.optionsOf(name);
  return run({ ...config, topics: { out: {} }, pipelines }, cwd);
}

async function feed(runtime: Runtime, events: readonly EventInit[]): Promise<void> {
  await runtime.publish('in', events);
  for (const { name } of runtime.pipelines.status().pipelines) await runtime.catchUp(name);
}

async function assertResults(runtime: Runtime, wanted: readonly string[], isReprocessed = false): Promise<void> {
  assert.equal(await finalResults(runtime, wanted.length, isReprocessed), wanted);
  assert.equal(
    lines.filter((line) => /are in partitions|discards events|has missed/.test(line)),
    [],
  );
}

const expected = (pipelines: readonly { readonly name: string }[], events = SALES) =>
  resultsInOnePartition(pipelines, events);

t('operators and a definition continue through two growths, with tables on disk and restarts', async () => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '20000';
  const pipelines = [...pipelinesOf('sessions', 'join', 'history', 'keyless', 'own'), stepsOn('in', 'out')];
  let runtime = await onLog(pipelines);
  await feed(runtime, FIRST);
  runtime = await onLog(pipelines);
  await grow(runtime, 3);
  await feed(runtime, SECOND);
  await grow(runtime, 6);
  runtime = await onLog(pipelines, 6);
  await feed(runtime, THIRD);
  await assertResults(runtime, await expected(pipelines));
  assert.equal(
    lines.filter((line) => line.includes('cannot be used')),
    [],
  );
});

t('a reprocess moves the state again at each growth, also after a move to Kafka', async () => {
  const pipelines = pipelinesOf('panes');
  let runtime = await onLog(pipelines);
  await feed(runtime, FIRST);
  await grow(runtime, 3);
  await feed(runtime, SECOND);
  const { propagator } = site.optionsOf('').config;
  const where = ['--to', `kafka://${propagator.options.brokers}`, '--client-port', String(runtime.clientPorts[0])];
  const moved = await typeCommand(['events', 'move', '--all', '--partitions', '4', ...where]);
  assert.is(moved.exitCode, 0, moved.stderr);
  runtime = await onLog(pipelines, 4, { propagator });
  await feed(runtime, THIRD);
  const wanted = await expected(pipelines);
  await assertResults(runtime, wanted);
  await runtime.reprocess('panes');
  await assertResults(runtime, wanted, true);
});

t('a backlog is handled first, and one that stays refuses the growth with nothing changed', async () => {
  const pipelines = pipelinesOf('tumbling');
  const runtime = await onLog(pipelines);
  await runtime.pause('tumbling');
  await runtime.publish('in', FIRST);
  await assert.rejects(grow(runtime, 3), /has not read 150 events/);
  await Promise.all([grow(runtime, 3), runtime.publish('in', SECOND), runtime.resume('tumbling')]);
  await runtime.catchUp('tumbling');
  await runtime.pause('tumbling');
  await grow(runtime, 5);
  await runtime.resume('tumbling');
  await feed(runtime, THIRD);
  await assertResults(runtime, await expected(pipelines));
});

t('new partitions that get no event close their windows by idleMs', async () => {
  const window = { use: 'window', options: { tumbling: { sizeMs: 1000 } } };
  let runtime = await onLog([pipelineOf('count', window)], 1);
  await feed(
    runtime,
    KEYS.map((partitionkey) => ({ type: 't', partitionkey, time: second(0.9) })),
  );
  await grow(runtime, 8);
  runtime = await onLog([pipelineOf('count', { ...window, options: { ...window.options, idleMs: 100 } })], 8);
  await eventually(async () => (await readVisible(runtime, 'out', () => {})) === KEYS.length);
});

t('a window by another part is refused, and grows once you follow the advice', async () => {
  const { options } = OPERATORS.months;
  let runtime = await onLog([pipelineOf('count', { use: 'window', options: { ...options, by: 'subject' } })], 1);
  await feed(
    runtime,
    FIRST.map(({ partitionkey = '', ...event }) => ({ ...event, subject: partitionkey })),
  );
  await assert.rejects(
    grow(runtime, 4),
    /keeps it by subject.* key of the topic's events, deploy the operator without "by"/,
  );
  const pipelines = [pipelineOf('count', OPERATORS.months)];
  runtime = await onLog(pipelines, 1);
  await grow(runtime, 4);
  await feed(runtime, [...SECOND, ...THIRD]);
  const wanted = await expected(pipelines);
  // The window cannot know that the keys are the same, so it marks the month of the change.
  const unmarked = (await finalResults(runtime, wanted.length, false)).map((one) => one.replace(',"partial":true', ''));
  assert.equal(unmarked, wanted);
});

t('so is one without open state, whose groups would be split until the next start', async () => {
  const window = { use: 'window', options: { ...OPERATORS.months.options, by: 'subject' } };
  await assert.rejects(grow(await onLog([pipelineOf('count', window)], 1), 4), /keyBy with "by": "subject" before it/);
  const runtime = await onLog([pipelineOf('count', { use: 'keyBy', options: { by: 'subject' } }, window)], 1);
  await grow(runtime, 4);
  const events = [...FIRST, ...SECOND, ...THIRD];
  await feed(
    runtime,
    events.map(({ partitionkey = '', ...event }) => ({ ...event, subject: partitionkey })),
  );
  const wanted = await expected([pipelineOf('count', OPERATORS.months)]);
  assert.equal(await finalResults(runtime, wanted.length, false), wanted);
});

t('state behind a new key is refused while it is open, whether or not the operator declares that key', async () => {
  const rekey = defineOperator({
    name: 'rekey',
    stateless: true,
    create: () => ({ apply: (event) => [{ event: { ...event, partitionkey: event.type }, topic: null }] }),
  });
  const declared = pipelineOf('declared', { use: 'map', options: { key: 'type' } }, OPERATORS.tumbling);
  const runtime = await onLog([declared, pipelineOf('hidden', { use: rekey }, OPERATORS.tumbling)], 1);
  await feed(runtime, FIRST);
  await assert.rejects(grow(runtime, 2), /pipeline declared .* gets its keys from operator map/);
  await runtime.advanceTime('declared', END);
  await assert.rejects(grow(runtime, 2), /pipeline hidden .* by another key .* events advance/);
  await runtime.advanceTime('hidden', END);
  await grow(runtime, 2);
});

t("a user's operator needs keyOfEntry, and a definition that merges keeps one partition", async () => {
  const blind = defineOperator({
    name: 'total',
    create: () => ({
      apply(event, { state }) {
        state.put(`of/${event.partitionkey}`, 5);
        return [];
      },
    }),
  });
  const merging = definePipeline('merging', (from) =>
    from('in')
      .keyBy(() => 'all')
      .scan((sum) => sum + 1, 0)
      .keep(),
  );
  let runtime = await onLog([pipelineOf('own', { use: blind }), merging]);
  await runtime.publish(
    'in',
    KEYS.map((partitionkey) => ({ type: 't', partitionkey })),
  );
  await eventually(async () => (await runtime.stateOf('merging', 'all')) === KEYS.length);
  await assert.rejects(grow(runtime, 4), /Give it a keyOfEntry/);
  await assert.rejects(grow(runtime, 4, 'merging.merged'), /no topic.*merging.merged/);
  runtime = await onLog([pipelineOf('own', { use: runningTotal }), merging]);
  await grow(runtime, 4);
  await feed(
    runtime,
    KEYS.map((partitionkey) => ({ type: 't', partitionkey, data: { n: 1 } })),
  );
  const totals: unknown[] = [];
  await readVisible(runtime, 'out', ({ event }) => void totals.push(event.data));
  assert.equal(totals, Array(KEYS.length).fill({ total: 6, unit: 'cents' }));
  await eventually(async () => (await runtime.stateOf('merging', 'all')) === 2 * KEYS.length);
});

t('a delayed event whose key would move refuses the growth until it is cancelled', async () => {
  const runtime = await onLog(pipelinesOf('own'), 1);
  const partitionkey = KEYS.find((key) => partitionOfKey(key, 2) === 1) ?? '';
  const event = { type: 't', partitionkey, data: { n: 1 } };
  await feed(runtime, [event, { ...event, notbefore: new Date(Date.now() + 3_600_000).toISOString() }]);
  await assert.rejects(grow(runtime, 2), /delayed or redriven events.* cancel them/);
  await runtime.pipelines.cancel('own', { key: partitionkey });
  await grow(runtime, 2);
});

t('so does a delayed event that is still in the backlog when the growth begins', async () => {
  const runtime = await onLog(pipelinesOf('own'), 1);
  const partitionkey = KEYS.find((key) => partitionOfKey(key, 2) === 1) ?? '';
  const event = { type: 't', partitionkey, data: { n: 1 } };
  await feed(runtime, [event]);
  const log = await runtime.eventLog();
  const { withMovers } = log;
  log.withMovers = (topic, partitions, run) =>
    withMovers(topic, partitions, (movers) => {
      if (movers === null) throw new Error('expected the pipeline to take part');
      const check = movers.check.bind(movers);
      movers.check = async (from) => {
        const refusal = await check(from);
        await feed(runtime, [{ ...event, notbefore: new Date(Date.now() + 3_600_000).toISOString() }]);
        return refusal;
      };
      return run(movers);
    });
  await assert.rejects(grow(runtime, 2), /delayed or redriven events/);
  assert.is((await log.openTopic('in')).partitions.length, 1);
});

const passing = defineOperator({ name: 'pass', create: () => ({ apply: (event) => [{ event, topic: null }] }) });

t('on Kafka, operators that store nothing let their topic grow during a slow call, and raise no finding', async () => {
  let [calls, release] = [0, (): void => {}];
  const gate = new Promise<void>((resolve) => (release = resolve));
  const handler = { use: () => (++calls === 1 ? gate : undefined), threads: 0 };
  const runtime = await onKafka('one', [{ name: 'slow', topic: 'in', operators: [{ use: passing }], handler }]);
  await runtime.publish('in', FIRST.slice(0, 1));
  await eventually(() => calls === 1);
  await runtime.publish('in', SECOND);
  await grow(runtime, 4).finally(release);
  await feed(runtime, THIRD);
  assert.is(calls, 1 + SECOND.length + THIRD.length);
  assert.not.match(lines.join('\n'), 'has missed');
});

t('on Kafka, a writer that cannot pause refuses a growth only if there is state', async () => {
  const runtime = await onKafka('one', pipelinesOf('tumbling'));
  Object.assign(runtime.allProcesses ?? {}, { pauseOthers: async () => 'process web is too old' });
  await grow(runtime, 3);
  await feed(runtime, FIRST);
  await assert.rejects(grow(runtime, 6), /have to pause, but process web is too old/);
});

t('on Kafka, two processes stay exact while one publishes and the other grows the topic', async () => {
  const pipelines = [...pipelinesOf('panes', 'pieces', 'lookup'), stepsOn('in', 'out')];
  const [one, two] = [await onKafka('one', pipelines), await onKafka('two', pipelines)];
  for (const { name } of pipelines) await site.untilShared(one, name, 2);
  await feed(one, FIRST);
  let isGrowing = true;
  // A busy machine may take more than five seconds for a few events.
  const growOrWait = () =>
    grow(two, 3).then(
      () => true,
      (error: unknown) => void lines.push(String(error)),
    );
  const growing = eventually(growOrWait).finally(() => (isGrowing = false));
  const rest = [...SECOND, ...THIRD];
  for (let left = 200; isGrowing && left > 0; left -= 1) await one.publish('in', rest.splice(0, 1));
  await growing;
  await feed(one, rest);
  await assertResults(one, await expected(pipelines));
  assert.equal((await one.status()).findings, []);
});

/** An app opens the topics of its worker's pipelines at its start, and a plain runtime at its first publish. */
const WEB_PROCESSES: Readonly<Record<string, (config: object) => Promise<Pick<Runtime, 'publish'>>>> = {
  defineApp: (config) => site.startApp('web', { config: unchecked(config), pipelines: false }),
  async start(config) {
    const web = await start({ cwd: site.optionsOf('web').cwd, config: unchecked(config), pipelines: false, log() {} });
    running.push(web);
    return web;
  },
};

for (const [name, startWeb] of Object.entries(WEB_PROCESSES))
  t(`on Kafka, a web process from ${name} pauses during a growth too, and learns of the new partitions`, async () => {
    const pipelines = pipelinesOf('tumbling');
    const worker = await onKafka('one', pipelines);
    const web = await startWeb({ ...site.optionsOf('web').config, pipelines });
    await web.publish('in', FIRST);
    await worker.catchUp(pipelines[0]?.name ?? '');
    let isGrowing = true;
    const growing = grow(worker, 3).finally(() => (isGrowing = false));
    const rest = [...SECOND, ...THIRD];
    for (let left = 200; isGrowing && left > 0; left -= 1) await web.publish('in', rest.splice(0, 1));
    await growing;
    await web.publish('in', rest);
    await assertResults(worker, await expected(pipelines));
  });

t('on Kafka, another process continues a move that its owner has left half done', async () => {
  const pipelines = pipelinesOf('own');
  const keys = Array.from({ length: 1500 }, (_, at) => `key-${at}`);
  const events = keys.map((partitionkey) => ({ type: 't', partitionkey, time: second(0), data: { n: 1 } }));
  const first = await onKafka('one', pipelines);
  await feed(first, events);
  let commits = 0;
  TransactionWriter.prototype.apply = async function (effects, writes) {
    const isMove = writes?.settles.length === 0 && writes.publishes.length > 0;
    if (isMove && ++commits > 1) throw new Error('the process is about to end');
    await apply.call(this, effects, writes);
  };
  const growing = grow(first, 5).catch(String);
  await eventually(() =>
    first.pipelines.statusOf('own').partitionProblem?.includes('cannot move to the new partitions yet'),
  );
  await stopAll();
  assert.match(String(await growing), 'moves its state when it runs again');
  TransactionWriter.prototype.apply = apply;
  const next = await onKafka('two', pipelines);
  await feed(next, events);
  await assertResults(next, await expected(pipelines, [...events, ...events]));
});

const findingsOf = async (runtime: Runtime) =>
  ((await runtime.status()).findings ?? []).filter(({ code }) => code === 'split-state');

t("partitions from Kafka's tools are a finding if they split open state, and a later growth works", async () => {
  const runtime = await onKafka('one', pipelinesOf('lookup', 'tumbling'));
  await feed(runtime, FIRST);
  await runtime.advanceTime('tumbling', END);
  await (await site.server.eventLog()).growTopic('in', 4);
  await eventually(async () => (await findingsOf(runtime)).length > 0);
  assert.equal(
    (await findingsOf(runtime)).map(({ pipeline }) => pipeline),
    ['lookup'],
  );
  await grow(runtime, 8);
});

t('a Kafka producer that has not learned of a growth is a finding', async () => {
  const runtime = await onKafka('one', pipelinesOf('lookup'));
  await feed(runtime, FIRST);
  await grow(runtime, 4);
  const key = KEYS.find((one) => partitionOfKey(one, 4) >= 2) ?? '';
  const { brokers } = site.optionsOf('').config.propagator.options;
  const producer = new Kafka({ brokers: [brokers], logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  await producer.send({ topic: 'in', messages: [{ key, value: '1', partition: partitionOfKey(key, 2) }] });
  await producer.disconnect();
  await eventually(async () => (await findingsOf(runtime)).length > 0);
  assert.match(JSON.stringify(await findingsOf(runtime)), 'a producer has not learned');
});

t.run();
