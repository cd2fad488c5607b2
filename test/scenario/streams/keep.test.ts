/** `keep` writes in the commit of its steps, and each key has one home (E545). */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { definePipeline, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { type App, type AppConfiguration, defineApp } from '../../../runtime/app/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { findFreePorts } from '../../support/free-ports.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, topicOf } from './support.ts';

const t = suite('scenario/streams/keep', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('keep');
const opened: { stop(): Promise<unknown> }[] = [];
const lines: string[] = [];
let folders = 0;

const texts = topicOf<string | null>('texts');
const totals = definePipeline('totals', (from) => from(numbers).scan(add, 0).keep());
const latest = definePipeline('latest', (from) => from(texts).to('copies').keep());
const TOO_LARGE = 'x'.repeat(1_000_000);

async function inKit(options: Parameters<typeof testTopology>[0]): Promise<TestTopology> {
  const topology = await testTopology(options);
  opened.push({ stop: () => topology.close() });
  return topology;
}

async function open(definition: PipelineDefinition, config: AppConfiguration = {}, folder = ++folders): Promise<App> {
  const cwd = join(directory.path, String(folder));
  mkdirSync(cwd, { recursive: true });
  const app = defineApp({ handlers: [definition], cwd, config, log: (_, text) => void lines.push(text) });
  opened.push(app);
  await app.start();
  return app;
}

async function statesIn(app: Pick<App, 'states'>, name: string): Promise<Record<string, unknown>> {
  const states: Record<string, unknown> = {};
  for await (const { key, state } of app.states(name)) states[key] = state;
  return states;
}

t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.stop();
  lines.length = 0;
});
t.after(() => directory.remove());

t('on log, a backlog of one key is one record, without a transaction and without another topic', async () => {
  const app = await open(totals);
  await app.publish(numbers, at(0, 'a', 0));
  await app.catchUp('totals');
  await app.pause('totals');
  await app.publish(
    numbers,
    Array.from({ length: 20 }, (_, second) => at(second, 'a', 1)),
  );
  const seen: unknown[] = [];
  app.stateOf$(totals, 'a').subscribe((total) => seen.push(total));
  const transactions = async () => (await (await app.client()).exists('/threadkeeper/pipelines/totals'))?.version;
  const before = await transactions();
  await app.resume('totals');
  await eventually(() => seen.includes(20));
  assert.equal([seen, await transactions()], [[0, 20], before]);
  const { topics } = (await app.status()).pipelines;
  assert.equal(topics.map(({ name }) => name).sort(), ['numbers', 'totals.state']);
});

for (const propagator of ['log', 'memory']) {
  t(`on ${propagator}, a value that is too large fails alone, and its redrive continues at keep`, async () => {
    const topology = await inKit({ handlers: [latest], propagator });
    await topology.publish(texts, [at(1, 'a', 'small'), at(2, 'a', TOO_LARGE), at(3, 'b', 'other')]);
    assert.equal(await statesIn(topology, 'latest'), { a: 'small', b: 'other' });
    const [letter, second] = topology.deadLetters('latest');
    assert.match(letter?.cause.message ?? '', /its value cannot be kept: .* more than 950000/);
    assert.is(second, undefined);
    const edited = { ...(letter?.event as { type: string }), data: 'shorter' };
    await topology.redrive('latest', { edited, limit: 1 });
    assert.equal([await topology.stateOf(latest, 'a'), topology.events('copies').length], ['shorter', 3]);
  });
}

t('a full store in memory refuses new values and setState, and the outputs continue', async () => {
  const topology = await inKit({ handlers: [latest], pipelines: [{ name: 'latest', handling: { stateMiB: 1 } }] });
  const large = 'x'.repeat(250_000);
  for (const key of 'abcde') await topology.publish(texts, at(1, key, large));
  assert.equal([Object.keys(await statesIn(topology, 'latest')), topology.events('copies').length], [[...'abcd'], 5]);
  assert.match(topology.deadLetters('latest')[0]?.cause.message ?? '', /have reached stateMiB/);
  await assert.rejects(topology.setState('latest', 'f', { state: large }), /have reached stateMiB/);
});

t('setState works in a pause, checks ifState, and yields to any later value', async () => {
  const topology = await inKit({ handlers: [latest], propagator: 'log' });
  await topology.publish(texts, at(9, 'a', 'nine'));
  await topology.pause('latest');
  await assert.rejects(
    topology.setState('latest', 'a', { state: 'set' }, { ifState: 'eight' }),
    /differs from ifState/,
  );
  await topology.setState('latest', 'a', { state: 'set' }, { ifState: 'nine' });
  await topology.setState('latest', 'b', { state: { rankMs: Date.UTC(2100), value: 'imported' } }, { raw: true });
  assert.equal(await statesIn(topology, 'latest'), { a: 'set', b: 'imported' });
  await assert.rejects(topology.setState('latest', 'a', { labels: { a: 'b' } }), /no labels/);
  await topology.resume('latest');
  await topology.publish(texts, [at(1, 'a', 'one'), at(1, 'b', 'one')]);
  assert.equal(await statesIn(topology, 'latest'), { a: 'one', b: 'imported' });
});

t('the table of a scan refuses setState, which its next event would undo', async () => {
  const doubled = definePipeline('doubled', (from) =>
    from(numbers)
      .scan(add, 0)
      .map((total) => 2 * total)
      .keep(),
  );
  const topology = await inKit({ handlers: [totals, doubled] });
  await topology.publish(numbers, at(1, 'a', 5));
  for (const name of ['totals', 'doubled']) {
    for (const state of [0, null]) await assert.rejects(topology.setState(name, 'a', { state }), /totals of a scan/);
    await assert.rejects(topology.setState(name, 'b', { state: { value: 1, rankMs: 0 } }, { raw: true }), /scan/);
  }
  assert.equal([await statesIn(topology, 'totals'), await statesIn(topology, 'doubled')], [{ a: 5 }, { a: 10 }]);
});

for (const [what, char, bytes] of [
  ['ASCII', 'x', 1],
  ['Chinese', '語', 3],
] as const)
  t(`a full list of ${what} texts is kept and can be imported, and only the events beyond it fail`, async () => {
    const lists = definePipeline('lists', (from) =>
      from(texts)
        .window({ days: {} }, { early: true })
        .aggregate({ all: { by: 'collect', of: (text) => text } })
        .keep({ historyMs: 86_400_000 }),
    );
    const app = await open(lists);
    const text = char.repeat(99_000 / bytes);
    await app.publish(
      texts,
      Array.from({ length: 11 }, (_, second) => at(second, 'a', text)),
    );
    await app.catchUp('lists');
    for await (const { state } of app.states('lists', { raw: true, prefix: 'a' }))
      await app.setState('lists', 'copy', { state }, { raw: true });
    const kept = [
      await app.stateOf(lists, 'a'),
      await app.stateOf(lists, 'copy'),
      ...(await app.historyOf(lists, 'a')),
    ];
    assert.equal(
      kept.map((one) => one?.all.length),
      [9, 9, 9],
    );
    const letters = await app.deadLetters('lists');
    assert.equal(
      letters.map(({ event }) => (event as { data: unknown }).data === text),
      [true, true],
    );
  });

t('the lists of a kept window share its limit, also those with a max', async () => {
  const rules = { all: { by: 'collect', of: String }, some: { by: 'collect', of: String, max: 100 } } as const;
  const lists = definePipeline('lists', (from) =>
    from(texts)
      .window({ days: {} }, { early: true })
      .aggregate(rules)
      .map(({ all, some }) => [all, some])
      .keep(),
  );
  const topology = await inKit({ handlers: [lists] });
  const text = 'x'.repeat(99_000);
  for (let second = 0; second < 6; second += 1) await topology.publish(texts, at(second, 'a', text));
  assert.equal((await topology.stateOf(lists, 'a'))?.flat().length, 8);
  assert.equal(
    topology.deadLetters('lists').map(({ event }) => (event as { data: unknown }).data === text),
    [true, true],
  );
});

t('the timeline has each value under its kept key, and a request resolves once its value is kept', async () => {
  const byParity = definePipeline('parity', (from) =>
    from(numbers)
      .filter((value) => value > 0)
      .keyBy((value) => (value % 2 ? 'odd' : 'even'))
      .keep(),
  );
  const topology = await inKit({ handlers: [byParity], propagator: 'log', timeline: { keepMs: 60_000 } });
  await topology.publish(numbers, [at(1, 'a', 1), at(3, 'a', 3), at(2, 'a', 7)]);
  await topology.setState('parity', 'odd', { state: 9 });
  const entries = await topology.timeline('odd', { pipeline: 'parity' });
  assert.equal(
    entries.map(({ outcome, state }) => [outcome, (state as { value: number } | undefined)?.value]),
    [
      ['handled', 1],
      ['handled', 3],
      ['handled', undefined],
      ['set', 9],
    ],
  );
  await topology.request(numbers, at(4, 'a', 4));
  assert.is(await topology.stateOf(byParity, 'even'), 4);
  await assert.rejects(topology.request(numbers, at(5, 'a', -1)), /the operators dropped it/);
});

t('handling applies as it does without keep', async () => {
  const topology = await inKit({ handlers: [totals], pipelines: [{ name: 'totals', handling: { onPoison: 'stop' } }] });
  await topology.publish('numbers', at(1, 'a', 1));
  await topology.publish('numbers', [at(2, 'a', 'two'), at(3, 'a', 3)]);
  assert.equal([await statesIn(topology, 'totals'), topology.deadLetters()], [{ a: 1 }, []]);
});

t('keep is no pipeline, and no pipeline can read a topic of its own', async () => {
  const app = await open(totals);
  assert.equal(
    (await app.status()).pipelines.pipelines.map(({ name }) => name),
    ['totals'],
  );
  await assert.rejects(app.pause('totals.handler'), /there is no pipeline totals.handler/);
  const generator = { use: 'merge', options: { inputs: [{ topic: 'totals.handler' }, { topic: 'numbers' }] } };
  for (const reader of [
    { name: 'both', topic: 'both', generator },
    { name: 'audit', topic: 'totals.handler', handler: 'log' },
  ]) {
    const options = { handlers: [totals], propagator: 'log', pipelines: [reader] };
    await assert.rejects(testTopology(options as never), /Read a topic that totals writes with to\(\)/);
  }
});

t('on Kafka, values of one key from several processes meet at its home, also after a growth', async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort };
  const server = await start({ config: { ensemble }, log() {} });
  opened.push({ stop: () => server.close() });
  const config = {
    ensemble: { connect: server.connectString },
    propagator: { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}`, partitions: 4 } },
  };
  const lastDigit = definePipeline('digits', (from) =>
    from(numbers)
      .keyBy((value) => Math.abs(value) % 10)
      .map((value) => (value < 0 ? null : value))
      .keep(),
  );
  const both = [await open(lastDigit, config), await open(lastDigit, config)] as const;
  const ownOf = async (app: App) => (await app.status()).pipelines.pipelines[0]?.partitions?.own;
  await eventually(async () => (await ownOf(both[0])) === 2 && (await ownOf(both[1])) === 2, { withinMs: 60_000 });
  const expect = async (states: Record<string, unknown>): Promise<void> => {
    await both[0].catchUp('digits');
    for (const app of both) assert.equal(await statesIn(app, 'digits'), states);
  };
  // The newest first, so that only the ranks can give the result.
  const values = (from: number) =>
    Array.from({ length: 100 }, (_, n) => from + 99 - n).map((value) => at(value, `sender ${value % 7}`, value));
  const lastOf = (from: number) => Object.fromEntries(Array.from({ length: 10 }, (_, n) => [n, from + 90 + n]));
  await both[1].publish(numbers, values(0));
  await expect(lastOf(0));

  for (const [at, app] of both.entries())
    for (const key of '0123') await app.setState('digits', key, { state: at }, { ifState: at ? 0 : 90 + Number(key) });
  await assert.rejects(both[0].setState('digits', '0', { state: 5 }, { ifState: 0 }), /differs from ifState/);
  await both[0].publish(numbers, [at(100, 'x', -4), at(99, 'y', 14), at(99, 'z', 24)]);
  await both[0].catchUp('digits');
  await both[1].erase('5', { topics: [] });
  const { 4: _, 5: __, ...others } = lastOf(0);
  await expect({ ...others, 0: 1, 1: 1, 2: 1, 3: 1 });

  await (await server.eventLog()).growTopic('numbers', 6);
  await both[1].publish(numbers, values(200));
  await expect(lastOf(200));
  assert.not.match(lines.join('\n'), /two states|has moved from partition/);

  // With one partition for all values, that one has to write the keys of the others.
  for (const app of both) await app.stop();
  const merged = definePipeline('digits', (from) =>
    from(numbers)
      .keyBy((value) => Math.abs(value) % 20)
      .dedupe()
      .keep(),
  );
  const next = await open(merged, config);
  await next.publish(numbers, values(400));
  await next.catchUp('digits');
  assert.equal(await statesIn(next, 'digits'), Object.fromEntries(Array.from({ length: 20 }, (_, n) => [n, 480 + n])));
  await next.erase(['1', '2', '3'], { topics: [] });
  assert.is(Object.keys(await statesIn(next, 'digits')).length, 17);
});

t.run();
