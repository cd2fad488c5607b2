/** Renames, removals and changes of topic, at a start and at a reload, over `log` and `kafka`. The broker is another runtime's Kafka port. */

import { join } from 'node:path';
import { type Configuration, NonRetryableError, type PipelineSettings, type Runtime, start } from 'threadkeeper';
import { defineGenerator, defineHandler } from 'threadkeeper/plugin';
import { defineWorkflow } from 'threadkeeper/workflow';
import { CATALOG_PATH } from '../../runtime/app/services/catalog/catalog-znodes.ts';
import { formatStatus } from '../../runtime/cli/status.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/changed pipelines');
const directory = makeTemporaryDirectory('changed-pipelines');
const HOUR = 3_600_000;

let broker: Runtime;
let kafka: NonNullable<Configuration['propagator']>;
let running: Runtime | null = null;
let lives = 0;
let lines: string[] = [];
let handled: string[] = [];
let isBroken = true;

const counter = defineHandler({
  name: 'counter',
  state: true,
  create: () => ({
    handle({ type, data }, { state = 0 }) {
      if (type === 'poison' && isBroken) throw new NonRetryableError('broken');
      handled.push(String(data));
      return { state: Number(state) + 1, timers: { idle: { afterMs: HOUR } }, reply: Number(state) + 1 };
    },
    onTimer() {},
  }),
});
const plain = ({ data }: { readonly data?: unknown }): void => void handled.push(String(data));

t.before(async () => {
  const [kafkaPort] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  broker = await start({ config: { ensemble }, log: () => {} });
  kafka = { use: 'kafka', options: { brokers: `127.0.0.1:${kafkaPort}` } };
});
t.after(async () => {
  await running?.close();
  await broker.close();
  directory.remove();
});

/** A new data directory, and names that the broker does not know yet. */
async function newLife(side: 'log' | 'kafka' = 'log') {
  await running?.close();
  [running, lines, handled, isBroken] = [null, [], [], true];
  lives += 1;
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(directory.path, String(lives)) };
  const configOf = (pipelines: readonly PipelineSettings[], more: Configuration = {}): Configuration => {
    return { strict: true, propagator: side === 'log' ? 'log' : kafka, ensemble, pipelines, ...more };
  };
  const restart = async (config: Configuration, pipelines = true): Promise<Runtime> => {
    await running?.stop();
    running = null;
    lines = [];
    running = await start({ config, pipelines, log: (_, text) => void lines.push(text) });
    return running;
  };
  const reload = async (content: Configuration): Promise<Runtime> => {
    await now().liveConfig.apply({ content });
    return now();
  };
  const [a, b, c, topic] = [`a${lives}`, `b${lives}`, `c${lives}`, `t${lives}`] as const;
  return { configOf, restart, reload, a, b, c, topic };
}

function now(): Runtime {
  if (running === null) throw new Error('nothing runs');
  return running;
}

const ask = (topic: string, data: string) => now().request(topic, { type: 'item', partitionkey: 'ada', data });

/** State, a timer, a dead letter, and an event that is due in an hour. */
async function fill(name: string, topic: string): Promise<void> {
  const notbefore = new Date(Date.now() + HOUR).toISOString();
  await now().publish(topic, [
    { type: 'item', partitionkey: 'bob', data: 'later', notbefore },
    { type: 'poison', partitionkey: 'ada', data: 'poison' },
  ]);
  assert.is(await ask(topic, 'first'), 1);
  await eventually(async () => (await now().pipelines.lag(name)) === 0);
}

for (const side of ['log', 'kafka'] as const) {
  for (const way of ['restart', 'reload'] as const) {
    t(
      `a pipeline on ${side} keeps everything through renames by ${way}, also without formerly later, and back`,
      async () => {
        const { configOf, a, b, c, topic, ...life } = await newLife(side);
        const as = (name: string, formerly?: string) => configOf([{ name, formerly, topic, handler: counter }]);
        await life.restart(as(a));
        await fill(a, topic);
        await assert.rejects(life[way](as(b)), new RegExp(`set "formerly": "${a}"`));
        await life[way](as(b, a));
        assert.is(await ask(topic, 'second'), 2);
        await life[way](as(b));
        await life[way](as(c, b));
        assert.is(await ask(topic, 'third'), 3);
        assert.is(await now().stateOf(c, 'ada'), 3);
        const [{ timers, stored } = { timers: 0, stored: 0 }] = now().pipelines.status().pipelines;
        assert.equal({ timers, stored }, { timers: 1, stored: 1 });
        isBroken = false;
        assert.is((await now().pipelines.redrive({ pipeline: c })).redriven, 1);
        await eventually(async () => (await now().stateOf(c, 'ada')) === 4);
        await life[way](as(a));
        assert.is((await now().pipelines.redrive({ pipeline: a })).redriven, 0);
        assert.is(await ask(topic, 'fourth'), 5);
        assert.equal(handled, ['first', 'second', 'third', 'poison', 'fourth']);
      },
    );
  }

  t(
    `a removal on ${side} is refused, or reported until the pipeline is forgotten; its name then starts afresh`,
    async () => {
      const { configOf, restart, reload, a, topic } = await newLife(side);
      const whole = configOf([{ name: a, topic, handler: counter }]);
      await restart(whole);
      await fill(a, topic);
      await assert.rejects(now().forget(a), /is in use/);
      const left = new RegExp(
        `${a} is missing, and leaves 1 key with state, 1 timer, 1 waiting event and 1 dead letter behind`,
      );
      await assert.rejects(reload(configOf([])), left);
      assert.is(await ask(topic, 'second'), 2);
      await now().pipelines.pause(a);
      await assert.rejects(restart(configOf([])), left);
      await restart(whole, false);
      assert.equal([lines.filter((line) => !line.startsWith('[')), (await now().status()).leftBehind], [[], undefined]);
      await restart(configOf([], { strict: false }));
      const status = await now().status();
      for (const text of [
        lines.join('\n'),
        formatStatus(status),
        status.findings?.find(({ pipeline }) => pipeline === a)?.detail ?? '',
      ])
        assert.match(text, left);
      const [shown] = await now().forget(a, { dryRun: true });
      assert.is(shown?.places[0]?.left?.deadLetters, 1);
      assert.is((await now().status()).leftBehind?.length, 1);
      await now().forget(a);
      assert.is((await now().status()).leftBehind, undefined);
      const topics = await (side === 'log' ? now() : broker).topics();
      assert.equal(
        topics.filter((one) => one.topic.startsWith(`${a}.`)),
        [],
      );
      handled = [];
      await reload(whole);
      assert.is(await ask(topic, 'third'), 3);
      assert.equal(handled, ['first', 'second', 'third']);
    },
  );

  t(`a change of topic on ${side} is refused while events are unhandled, and then keeps the state`, async () => {
    const { configOf, restart, reload, a, topic } = await newLife(side);
    const next = `${topic}-next`;
    const on = (name: string, partitions: number) =>
      configOf([{ name: a, topic: name, handler: counter }], { topics: { [name]: { partitions } } });
    await restart(on(topic, 2));
    await ask(topic, 'first');
    await now().pipelines.pause(a);
    await now().publish(topic, { type: 'item', partitionkey: 'ada', data: 'second' });
    await assert.rejects(
      reload(on(next, 2)),
      new RegExp(`no longer reads topic ${topic} on ${side}, and leaves 1 unhandled event behind`),
    );
    await now().pipelines.resume(a);
    await eventually(async () => (await now().stateOf(a, 'ada')) === 2);
    if (side === 'kafka') await assert.rejects(reload(on(next, 3)), /Use a topic with "partitions": 2/);
    await reload(on(next, side === 'kafka' ? 2 : 3));
    assert.is(await ask(next, 'third'), 3);
    assert.is((await now().status()).leftBehind, undefined);
  });
}

t('the catalog is still readable after operators with state have changed their topic', async () => {
  const { configOf, restart, a, topic } = await newLife();
  const on = (name: string) => configOf([{ name: a, topic: name, operators: ['dedupe'], handler: plain }]);
  await restart(on(topic));
  await ask(topic, 'first');
  await eventually(async () => (await now().pipelines.lag(a)) === 0);
  await restart(on('next'));
  await restart(on('next'));
  await ask('next', 'second');
  assert.equal(handled, ['first', 'second']);
});

t('a topic with other partitions is refused while operators have state', async () => {
  const { configOf, restart, reload, a, topic } = await newLife();
  const operators = [{ use: 'dedupe', options: { withinMs: 3_600_000 } }];
  const on = (name: string, partitions: number) =>
    configOf([{ name: a, topic: name, operators, to: 'out' }], { topics: { [name]: { partitions }, out: {} } });
  await restart(on(topic, 2));
  await now().publish(topic, { type: 'item', partitionkey: 'ada' });
  await eventually(async () => (await now().pipelines.lag(a)) === 0);
  await assert.rejects(reload(on(`${topic}-next`, 3)), /its operators would not find their state/);
});

t('a change of propagator is refused while it would leave state, until that is forgotten', async () => {
  const { configOf, restart, a, topic } = await newLife();
  const pipelines = [{ name: a, topic, handler: counter }];
  await restart(configOf(pipelines));
  await ask(topic, 'first');
  const moved = configOf(pipelines, { propagator: kafka });
  await assert.rejects(restart(moved), /on log, and leaves 1 key with state and 1 timer behind. .*events move --all/);
  await restart(moved, false);
  await now().forget(a);
  await restart(moved);
  assert.is(await ask(topic, 'again'), 1);
  await assert.rejects(restart(configOf(pipelines)), /what it has left on kafka cannot be read/);
});

t('an old name stays in use, even without strict', async () => {
  const { configOf, restart, reload, a, b, topic } = await newLife();
  const loose = (...pipelines: PipelineSettings[]) => configOf(pipelines, { strict: false });
  await restart(loose({ name: a, topic, handler: plain }));
  await reload(loose({ name: b, formerly: a, topic, handler: plain }));
  const kept = new RegExp(`pipeline ${b} was called ${a}`);
  await assert.rejects(reload(loose({ name: b, topic, handler: plain }, { name: a, topic, handler: plain })), kept);
  await assert.rejects(now().forget(a), /is in use/);
  await reload(loose());
  await assert.rejects(reload(loose({ name: a, topic: 'other', handler: plain })), kept);
  await assert.rejects(now().forget(a), /is in use/);
  await now().forget(b);
  await reload(loose({ name: a, topic: 'other', handler: plain }));
});

t('operators that would part a handler from its state are refused, and so is their removal', async () => {
  const { configOf, restart, reload, a, topic } = await newLife();
  const alone = [{ name: a, topic, handler: { use: counter } }];
  const split = [{ name: a, topic, operators: ['dedupe'], handler: { use: counter, order: 'key' } }];
  const lost = /would lose its 1 key with state and 1 timer/;
  await restart(configOf(alone));
  await ask(topic, 'ada');
  await assert.rejects(reload(configOf(split)), lost);
  await assert.rejects(restart(configOf(split)), lost);
  await restart(configOf(split, { strict: false }));
  assert.is(await ask(topic, 'ada'), 1);
  await restart(configOf(split));
  const { strict: _, ...byDefault } = configOf(alone);
  await assert.rejects(restart(byDefault), lost);
});

t('so are operators that would hide the runs of a workflow', async () => {
  const { configOf, restart, a, topic } = await newLife();
  const use = defineWorkflow({ name: a, run: (_, { waitFor }) => waitFor('paid') });
  await restart(configOf([{ name: a, topic, handler: { use } }]));
  await now().publish(topic, { type: 'order', partitionkey: 'ada' });
  await now().catchUp(a);
  const split = [{ name: a, topic, operators: ['dedupe'], handler: { use, order: 'key' } }];
  await assert.rejects(restart(configOf(split)), /would lose its 1 key with state/);
});

t('a rename keeps the pause, the checkpoint, and the events between operators and their handler', async () => {
  const { configOf, restart, reload, a, b, c, topic } = await newLife();
  const generator = { use: 'load', options: { count: 20 } };
  const steps = { topic, generator, operators: ['dedupe'], handler: { use: counter, order: 'key' } };
  await restart(configOf([{ name: a, ...steps }]));
  await eventually(() => handled.length === 20);
  await now().pipelines.pause(`${a}.handler`);
  await now().publish(topic, { type: 'item', partitionkey: 'ada', data: 'between' });
  await eventually(async () => (await now().pipelines.lag(`${a}.handler`)) === 1);
  await reload(configOf([{ name: b, formerly: a, ...steps }]));
  const states = now()
    .pipelines.status()
    .pipelines.map(({ name, state }) => `${name} ${state}`);
  assert.equal(states, [`${b} running`, `${b}.handler paused`]);
  await restart(configOf([{ name: c, formerly: b, ...steps }]));
  await now().pipelines.resume(`${c}.handler`);
  assert.is(await ask(topic, 'last'), 2);
  assert.equal(handled.slice(20), ['between', 'last']);
  await restart(configOf([]), false);
  assert.equal(
    (await now().forget(c)).map(({ pipeline }) => pipeline),
    [c, `${c}.handler`],
  );
  assert.equal(
    (await now().topics()).map((one) => one.topic),
    [topic],
  );
  assert.equal((await now().client().getChildren('/threadkeeper/pipelines')).children, []);
});

for (const way of ['restart', 'reload'] as const) {
  t(`a generator that is renamed by ${way} is refused, and continues from its checkpoint with formerly`, async () => {
    const { configOf, a, b, topic, ...life } = await newLife();
    const starts: unknown[] = [];
    const generator = defineGenerator({
      name: 'source',
      async *generate(_options, { checkpoint }) {
        starts.push(checkpoint);
        yield { events: [{ type: 'item', data: 'first' }], checkpoint: 1 };
      },
    });
    const reader = { name: 'reader', topic, handler: plain };
    const as = (name: string, formerly?: string) =>
      configOf([{ name, formerly, topic, generator }, reader], { strict: undefined });
    await life.restart(as(a));
    await eventually(() => handled.length === 1);
    await assert.rejects(life[way](as(b)), new RegExp(`set "formerly": "${a}"`));
    await life[way](as(b, a));
    await eventually(() => starts.at(-1) === 1);
    assert.is(starts.filter((start) => start !== 1).length, 1);
  });
}

t('by default, state outlasts a restart, a rename is refused, and a removal is not', async () => {
  const { configOf, restart, a, b, topic } = await newLife();
  const defaults = { strict: undefined, propagator: undefined };
  const as = (name: string) => configOf([{ name, topic, handler: counter }], defaults);
  // Until 0.2, its topic was in memory.
  await restart({ ...as(a), strict: false, propagator: 'memory' });
  await ask(topic, 'in memory');
  await restart(as(a));
  assert.is(await ask(topic, 'first'), 1);
  await assert.rejects(restart(as(b)), new RegExp(`set "formerly": "${a}"`));
  await restart(configOf([], defaults));
  await restart(as(a));
  assert.is(await ask(topic, 'second'), 2);
});

t('with connect, a configuration that has topics must name their propagator', async () => {
  const config = { ensemble: { connect: broker.connectString }, topics: { orders: {} } };
  await assert.rejects(start({ config, log() {} }), /expected kafka, or memory .*set "propagator"/);
});

t('a rename by reload keeps the state of a topic in memory', async () => {
  const { configOf, restart, reload, a, b, topic } = await newLife();
  const inMemory = { strict: false, propagator: 'memory' };
  await assert.rejects(
    restart(configOf([{ name: a, topic, handler: counter }], { propagator: 'memory' })),
    /a restart would lose \(strict\)/,
  );
  await restart(configOf([{ name: a, topic, handler: counter }], inMemory));
  await ask(topic, 'first');
  await reload(configOf([{ name: b, formerly: a, topic, handler: counter }], inMemory));
  assert.is(await ask(topic, 'second'), 2);
});

t("a consumer in a pipeline's group is a warning, and refused under strict, whichever comes first", async () => {
  const { configOf, restart, reload, a, b, topic } = await newLife();
  const pipeline = { name: a, topic, handler: plain };
  await restart(configOf([pipeline], { strict: false }));
  await (await now().consumer(topic, { group: a, ack: 'manual' })).close();
  assert.match(lines.join('\n'), `takes events of topic ${topic} away from pipeline ${a}`);
  await reload(configOf([pipeline]));
  await assert.rejects(now().consumer(topic, { group: a, ack: 'manual' }), /give it another group/);
  const consumer = await now().consumer(topic, { group: b, ack: 'manual' });
  await assert.rejects(reload(configOf([pipeline, { ...pipeline, name: b }])), new RegExp(`would share group ${b}`));
  await consumer.close();
});

t('data from before the catalog is compared through its history of configurations', async () => {
  const { configOf, restart, a, b, topic } = await newLife();
  const as = (name: string, formerly?: string) => [
    { name, formerly, topic, propagator: { use: 'log' }, handler: { use: counter } },
  ];
  await restart(configOf(as(a), { strict: undefined, propagator: undefined }));
  await ask(topic, 'first');
  const client = now().client();
  for (const name of (await client.getChildren(CATALOG_PATH)).children) await client.delete(`${CATALOG_PATH}/${name}`);
  await client.delete(CATALOG_PATH);
  await assert.rejects(restart(configOf(as(b))), new RegExp(`set "formerly": "${a}"`));
  await restart(configOf(as(b, a)));
  assert.is(await ask(topic, 'second'), 2);
});

t('processes that share a pipeline follow its rename, and one that returns with the old file does too', async () => {
  const { configOf, restart, reload, a, b, topic } = await newLife('kafka');
  const ensemble = { connect: `${broker.connectString}/${topic}` };
  const steps = { topic, handler: 'log' };
  const old = configOf([{ name: a, ...steps }], { ensemble });
  const renamed = [
    { name: b, formerly: a, ...steps },
    { name: topic, topic, handler: 'log' },
  ];
  const namesIn = ({ pipelines }: Runtime): string =>
    pipelines
      .status()
      .pipelines.map(({ name }) => name)
      .join();
  const other = await start({ config: old, log: () => {} });
  try {
    await restart(old);
    await reload(configOf(renamed, { ensemble }));
    await eventually(() => namesIn(other) === `${b},${topic}`);
    await restart(old);
    await eventually(() => namesIn(now()) === `${b},${topic}`);
    assert.not.match(lines.join('\n'), 'is missing');
    await restart(configOf([], { ensemble }), false);
    await assert.rejects(now().forget(b), /in use by other processes/);
  } finally {
    await other.stop();
  }
});

t.run();
