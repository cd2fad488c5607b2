/** A `merge` whose topics move to Kafka, and one whose feeders run in another pool. A second ensemble of ours is Kafka. */

import { join } from 'node:path';
import { plainRecord } from 'threadkeeper/plugin';
import { defineGenerator, defineOperator } from '../../core/hooks/define.ts';
import { definePipeline } from '../../plugins/streams/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { AllProcesses } from '../../runtime/app/services/processes/all-processes.ts';
import { untilAborted } from '../../runtime/kit/race-abort.ts';
import { eventually } from '../support/eventually.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/merge on kafka', { timeoutMs: 180_000 });

let site: KafkaSite;
let runtime: Runtime;
let lines: string[] = [];
t.before.each(async () => {
  site = await openKafkaSite(1);
  lines = [];
});
t.after.each(async () => {
  await runtime?.close();
  await site.close();
});

const inputs = [{ topic: 'a' }, { topic: 'b' }];
const MERGE = { name: 'm', topic: 'out', generator: { use: 'merge', options: { inputs } } };
const FEEDER = { name: 'feeder', topic: 'raw', operators: [{ use: 'map' }], to: 'a' };
const at = (second: number) => ({
  type: 't',
  time: new Date(Date.UTC(2020, 0, 1, 0, 0, second)).toISOString(),
  data: second,
});
const kafka = () => site.optionsOf('').config.propagator;

/** On Kafka, `catchUp` resolves once the ensemble has decided a commit. Its events become visible when the broker ends its transaction. */
async function untilVisible(): Promise<void> {
  const log = await site.server.eventLog();
  if (!(await log.hasTopic('out'))) return;
  const { partitions } = await log.openTopic('out');
  for (const partition of partitions) await eventually(async () => !(await partition.hasUndecided()));
}

async function mergedIn(host: Runtime): Promise<unknown[]> {
  await untilVisible();
  const data: unknown[] = [];
  await readVisible(host, 'out', ({ event }) => data.push(event.data));
  return data;
}

async function restart(changes: object = {}): Promise<void> {
  await runtime?.stop();
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(site.path, 'data') };
  const config = { ensemble, propagator: 'log', topics: { b: {} }, pipelines: [FEEDER, MERGE], ...changes };
  runtime = await start({ config, log: (_, text) => lines.push(text) });
}

async function move(...words: readonly string[]): Promise<void> {
  const where = [`kafka://${kafka().options.brokers}`, '--client-port', String(runtime.clientPorts[0])];
  const { exitCode, stderr } = await typeCommand(['events', 'move', ...words, ...where]);
  assert.is(exitCode, 0, stderr);
}

/** The feeder's transactions leave gaps, so the offsets of a copy differ. */
async function feed(...seconds: readonly number[]): Promise<void> {
  for (const second of seconds) {
    await runtime.publish('raw', at(second));
    await runtime.catchUp('feeder');
  }
}

const total = definePipeline('total', (from) =>
  from('a')
    .merge(from('b'))
    .keyBy(() => 'all')
    .scan((sum, value) => sum + Number(value), 0)
    .keep(),
);

t(
  'a paused definition gets a notice before Kafka deletes its unread events, and counts those of both kinds of inputs',
  async () => {
    const a = { propagator: { ...kafka(), options: { ...kafka().options, settings: { 'retention.ms': '7200000' } } } };
    await restart({ topics: { a, b: {} }, pipelines: [total] });
    const codes = async () => ((await runtime.status()).notices ?? []).map(({ code }) => code);
    await runtime.pause('total');
    await runtime.publish('a', plainRecord({ key: 'k', value: '1', timestamp: Date.now() - 5_400_000 }));
    await runtime.publish('b', at(2));
    await eventually(async () => (await codes()).includes('inputs-expire'));
    assert.match(lines.join('\n'), 'topic a has unread events that are older than half its retention of 2 hours');
    await runtime.resume('total');
    await runtime.catchUp('total');
    assert.is(await runtime.stateOf('total', 'all'), 3);
    await eventually(async () => !(await codes()).includes('inputs-expire'));
  },
);

t('a definition skips the unread events of an erased key on Kafka, also after a restart', async () => {
  const config = { topics: { a: { propagator: kafka() }, b: {} }, pipelines: [total] };
  const of = (partitionkey: string, value: number) => ({ ...at(value), partitionkey });
  await restart(config);
  await runtime.pause('total');
  await runtime.publish('a', [of('gone', 1), of('other', 2)]);
  await runtime.erase(['gone'], { topics: [] });
  await runtime.publish('a', of('gone', 4));
  await restart(config);
  await runtime.resume('total');
  await runtime.catchUp('total');
  assert.is(await runtime.stateOf('total', 'all'), 6);
});

t('the log warns of a merged topic with LogAppendTime', async () => {
  const hasWarned = () => lines.some((line) => line.includes('merge: topic out has LogAppendTime'));
  await restart();
  await feed(1);
  await runtime.catchUp('m');
  assert.not.ok(hasWarned());
  await (await runtime.eventLog()).openTopic('out', { kafkaConfigs: { 'message.timestamp.type': 'LogAppendTime' } });
  await restart();
  await eventually(hasWarned);
});

t('each event is merged once through a move of all topics to Kafka, and back', async () => {
  await restart();
  for (const [first, direction, propagator] of [
    [1, '--to', kafka()],
    [4, '--from', 'log'],
  ] as const) {
    await feed(first, first + 1);
    await runtime.catchUp('m');
    await runtime.pause('m');
    await feed(first + 2);
    await move('--all', direction);
    await restart({ propagator });
    await runtime.resume('m');
  }
  await runtime.catchUp('m');
  assert.equal(await mergedIn(runtime), [1, 2, 3, 4, 5, 6]);
  assert.not.match(lines.join('\n'), 'merge: topic');
});

t('a merge continues in a single moved input, and warns if it has run on after the copy', async () => {
  await restart();
  await runtime.publish('b', at(1));
  await runtime.catchUp('m');
  await runtime.pause('m');
  await runtime.publish('b', at(2));
  await move('b', '--to');
  await runtime.resume('m');
  await runtime.catchUp('m');
  await restart({ topics: { b: { propagator: kafka() } } });
  await runtime.catchUp('m');
  assert.equal(await mergedIn(runtime), [1, 2, 2]);
  assert.match(lines.join('\n'), 'merge: topic b: it continues where it was at the last events move');
});

t('a merge sees at once the partitions that another process has added to an input', async () => {
  await restart({ propagator: kafka() });
  const { bounds } = runtime.pipelines.services.topics.named('b').propagator;
  const broker = await site.server.eventLog();
  for (const partitions of [2, 3, 4, 5]) {
    await broker.growTopic('b', partitions);
    assert.is((await bounds?.extent(new AbortController().signal))?.ends.length, partitions);
  }
});

function startPool(name: string, ...pipelines: readonly object[]) {
  const flow: object = { topics: { raw: {}, a: {}, b: {} }, pipelines };
  return site.startApp(name, { config: { ...site.optionsOf(name).config, ...flow } });
}

t('a merge waits for the events that a feeder of another pool has left, also while that pool is stopped', async () => {
  let feeding = await startPool('feeding', FEEDER);
  let merging = await startPool('merging', MERGE);
  await feeding.pause('feeder');
  await merging.publish('raw', at(1));
  await merging.publish('b', at(2));
  await feeding.resume('feeder');
  await merging.catchUp('m');

  for (const app of [feeding, merging]) await app.stop();
  merging = await startPool('merging', MERGE);
  await merging.publish('b', at(3));
  await merging.catchUp('m');
  await merging.publish('raw', at(4));
  await merging.publish('b', at(5));
  feeding = await startPool('feeding', FEEDER);
  await feeding.catchUp('feeder');
  await merging.catchUp('m');
  assert.equal(await mergedIn(site.server), [1, 2, 3, 4, 5]);
});

t('a merge waits for a source of another pool that is down', async () => {
  let [starts, backAt] = [0, Infinity];
  const use = defineGenerator({
    name: 'broker',
    acknowledges: true,
    restart: true,
    async *generate() {
      starts += 1;
      if (starts < backAt) throw new Error('the broker is down');
      yield at(1);
    },
  });
  await startPool('feeding', { name: 'ingest', topic: 'a', generator: { use } });
  const merging = await startPool('merging', MERGE);
  await merging.publish('b', at(2));
  backAt = starts + 2;
  await eventually(() => starts >= backAt);
  await merging.catchUp('m');
  assert.equal(await mergedIn(site.server), [1, 2]);
});

t('a merge waits for a pool that misses the first question about its feeders, and a later one', async () => {
  const { respond } = AllProcesses.prototype;
  let questions = 0;
  AllProcesses.prototype.respond = async function (name, params, signal) {
    if (name === 'feeders') questions += 1;
    if (name === 'feeders' && [1, 3].includes(questions)) await untilAborted(signal);
    return await respond.call(this, name, params, signal);
  };
  try {
    let isDown = true;
    const use = defineGenerator({
      name: 'broker',
      acknowledges: true,
      async *generate() {
        await eventually(() => !isDown);
        yield at(1);
      },
    });
    await startPool('feeding', { name: 'ingest', topic: 'a', generator: { use } });
    const generator = { use: 'merge', options: { inputs, idleMs: 600_000 } };
    const merging = await startPool('merging', { ...MERGE, generator });
    await merging.publish('b', at(2));
    await eventually(async () => questions > 3 || (await mergedIn(site.server)).length > 0);
    isDown = false;
    await eventually(async () => (await mergedIn(site.server)).length === 2);
    assert.equal(await mergedIn(site.server), [1, 2]);
  } finally {
    AllProcesses.prototype.respond = respond;
  }
});

t('the hold waits for a feeder of another pool, and asks it nothing while no event flows', async () => {
  const { respond } = AllProcesses.prototype;
  let [questions, ticks] = [0, 0];
  AllProcesses.prototype.respond = function (name, params, signal) {
    if (name.startsWith('feeder')) questions += 1;
    return respond.call(this, name, params, signal);
  };
  try {
    const tick = () => {
      ticks += 1;
      return [];
    };
    const own = defineOperator({
      name: 'ticking',
      create: () => ({ apply: (event) => [{ event, topic: null }], tick }),
    });
    const window = { use: 'window', options: { tumbling: { sizeMs: 10_000 } } };
    const feeding = await startPool('feeding', FEEDER, { ...FEEDER, name: 'other', topic: 'b' });
    const counting = await startPool('counting', {
      name: 'w',
      topic: 'a',
      operators: [window, { use: own }],
      to: 'out',
    });
    await counting.publish(
      'raw',
      Array.from({ length: 2000 }, () => at(1)),
    );
    await counting.publish('b', at(15));
    for (const name of ['feeder', 'other']) await feeding.catchUp(name);
    await counting.catchUp('w');
    assert.equal(
      (await mergedIn(site.server)).map((data) => (data as { count: number }).count),
      [2000],
    );
    const untilTicks = (count: number, from = ticks) => eventually(() => ticks >= from + count);
    await untilTicks(2);
    const asked = questions;
    await untilTicks(3);
    assert.equal([asked > 0, questions], [true, asked]);
  } finally {
    AllProcesses.prototype.respond = respond;
  }
});

t.run();
