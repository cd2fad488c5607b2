/**
 * Pipelines over the durable log, with a real ensemble: dead letters in a topic, redrive, parked keys and a generator's place
 * hold what they promise where everything is a transaction.
 */

import type { PipelineSettings } from '../../runtime/app/config/configuration.ts';
import type { PipelineStatus, Runtime } from '../../runtime/app/index.ts';
import type { ObservableClient } from '../../runtime/client/index.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { feed } from '../support/plugins/scripted-generator.ts';
import { resetScript, script } from '../support/plugins/scripted-handler.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';

const overLog = suite('scenario/pipeline over log');

const LOG = { use: 'log', options: { partitions: 3 } };
const KEYS = 7;

let runtime: Runtime | null = null;
overLog.before.each(() => {
  resetScript();
  feed.reset();
});
overLog.after.each(async () => {
  await runtime?.close();
  runtime = null;
});

async function begin(pipelines: readonly PipelineSettings[]): Promise<Runtime> {
  runtime = await start({
    config: { ensemble: { inMemory: true, clientPort: 0, replicas: 1 }, pipelines },
    log: () => undefined,
  });
  return runtime;
}

function statusOf(of: Runtime, name: string): PipelineStatus {
  const status = of.pipelines.status().pipelines.find((one) => one.name === name);
  assert.ok(status);
  return status;
}

/** Its replica has all that was committed before. */
async function reader(of: Runtime): Promise<ObservableClient> {
  const client = of.client({ retry: { type: 'untilElapsed', elapsedMsMax: 30_000 } });
  await client.sync('/');
  return client;
}

async function handledBy(of: Runtime, name: string): Promise<number> {
  const { data } = await (await reader(of)).getData(`/handled/${name}`);
  const counts: Readonly<Record<string, number>> = JSON.parse(data?.toString() ?? '{}');
  return Object.values(counts).reduce((sum, count) => sum + count, 0);
}

/** Orders 0 to 299; every fiftieth is called bad. */
async function publishOrders(to: Runtime): Promise<void> {
  await to.publish(
    'orders',
    Array.from({ length: 300 }, (_, index) => {
      const id = index % 50 === 0 ? `bad${index}` : `good${index}`;
      return { type: 'order', id, partitionkey: `k${index % KEYS}` };
    }),
  );
}

overLog('dead letters are redriven once each, and every event is counted and passed on once', async () => {
  const handler = {
    use: testPlugin('scripted-handler'),
    threads: 0,
    options: { emit: 'out' },
    deadLetter: { topic: 'dead' },
    retry: { attempts: 2, delayMs: 5 },
  };
  const run = await begin([
    { name: 'p', topic: 'orders', propagator: LOG, handler },
    { name: 'out', topic: 'out', propagator: LOG },
  ]);
  script.act = ({ id }) => {
    if (/^bad\d+$/.test(id)) throw new Error('no');
    return undefined;
  };
  await publishOrders(run);
  await eventually(() => statusOf(run, 'p').handled === 294 && statusOf(run, 'p').deadLetters === 6);
  await eventually(async () => (await run.pipelines.lag('p')) === 0);
  const dry = await run.pipelines.redrive({ pipeline: 'p', dryRun: true });
  assert.equal([dry.from, dry.matched, dry.redriven], ['topic', 6, 0]);
  const some = await run.pipelines.redrive({ pipeline: 'p', filter: { key: 'k0' } });
  const rest = await run.pipelines.redrive({ pipeline: 'p' });
  assert.equal([some.matched > 0, some.redriven + rest.redriven], [true, 6]);
  assert.is((await run.pipelines.redrive({ pipeline: 'p' })).examined, 0);
  await eventually(() => statusOf(run, 'p').handled === 300);
  assert.is(await handledBy(run, 'p'), 300);
  const out = run.pipelines.status().topics.find(({ name }) => name === 'out');
  assert.is(out?.published, 300);
});

overLog(
  'what a generator yields and the topic never takes is a dead letter in its topic; the rest goes on',
  async () => {
    const handler = { use: testPlugin('scripted-handler'), threads: 0, deadLetter: { topic: 'dead' } };
    const generator = { use: testPlugin('scripted-generator') };
    const run = await begin([{ name: 'p', topic: 'lines', generator, propagator: LOG, handler }]);
    let deep: unknown = 'deep';
    for (let depth = 0; depth < 70; depth += 1) deep = [deep];
    const line = (id: string, data?: unknown) => ({ type: 'line', id, partitionkey: 'k', data });
    const noEvent = { nothing: 'of the kind' } as never;
    feed.push({ events: [line('1'), line('2', deep), noEvent, line('3')], checkpoint: 3 });
    feed.push([line('4'), line('5', deep)]);
    feed.push({ events: [line('6', deep), line('7')], refused: assert.unreachable });
    feed.push(line('8'));
    await eventually(() => statusOf(run, 'p').handled === 5);
    const { generated, deadLetters, generator: state } = statusOf(run, 'p');
    assert.equal([generated, deadLetters, state], [5, 4, 'running']);
    assert.equal(script.calls, ['1', '3', '4', '7', '8']);
    const found = await run.pipelines.redrive({ pipeline: 'p', dryRun: true });
    assert.equal([found.from, found.matched, found.unfit], ['topic', 4, 1]);
    const { data } = await (await reader(run)).getData('/threadkeeper/pipelines/p/checkpoint');
    assert.is(data?.toString(), '3');
  },
);

overLog('letters that are larger together than a batch of the log may be go there in several', async () => {
  const handler = {
    use: testPlugin('scripted-handler'),
    threads: 0,
    onPoison: 'park',
    retry: { attempts: 1 },
    deadLetter: { topic: 'dead' },
  };
  const run = await begin([{ name: 'p', topic: 'orders', propagator: { use: 'log' }, handler }]);
  script.act = () => {
    throw new Error('no');
  };
  const count = 90;
  const data = 'x'.repeat(200_000);
  const events = Array.from({ length: count }, (_, index) => ({ type: 'order', partitionkey: `k${index}`, data }));
  await run.publish('orders', events);
  await eventually(() => statusOf(run, 'p').parkedKeys === count);
  assert.is(await run.pipelines.release({ pipeline: 'p', by: 'dead-letter' }), count);
  assert.is(statusOf(run, 'p').deadLetters, count);
  await eventually(async () => (await run.pipelines.lag('p')) === 0);
});

overLog(
  'redriven events are for the pipeline that had failed alone, wherever new groups of its topics begin',
  async () => {
    const propagator = { use: 'log', options: { cleanup: 'compact', from: 'end' } };
    const handler = {
      use: testPlugin('scripted-handler'),
      threads: 0,
      retry: { attempts: 1 },
      deadLetter: { topic: 'dead' },
    };
    const run = await begin([
      { name: 'p', topic: 'orders', propagator, handler },
      { name: 'q', topic: 'orders', propagator, handler: { use: testPlugin('idle-handler'), threads: 0 } },
    ]);
    const dead = (await run.topics()).find(({ topic }) => topic === 'dead');
    assert.is(dead?.settings.cleanup, 'delete', 'of two letters of a key, compaction would leave one');
    script.act = () => {
      throw new Error('no');
    };
    await run.publish('orders', [{ type: 'order', id: '1', partitionkey: 'k' }]);
    await eventually(() => statusOf(run, 'p').deadLetters === 1 && statusOf(run, 'q').handled === 1);
    script.act = () => undefined;
    assert.is((await run.pipelines.redrive({ pipeline: 'p' })).redriven, 1);
    await eventually(() => statusOf(run, 'p').handled === 1);
    await eventually(async () => (await run.pipelines.lag('q')) === 0);
    assert.is(statusOf(run, 'q').handled, 1);
  },
);

overLog(
  'a pipeline whose group is sought back begins there, and nothing is applied of what it had pulled before',
  async () => {
    const handler = { use: testPlugin('scripted-handler'), threads: 0, batchMax: 1 };
    const run = await begin([{ name: 'p', topic: 'orders', propagator: { use: 'log' }, handler }]);
    let letGo = (): void => {};
    const held = new Promise<undefined>((resolve) => {
      letGo = () => resolve(undefined);
    });
    script.act = ({ id }) => (id === '5' ? held : undefined);
    const ids = Array.from({ length: 50 }, (_, index) => `${index}`);
    await run.publish(
      'orders',
      ids.map((id) => ({ type: 'order', id, partitionkey: 'k' })),
    );
    await eventually(() => script.calls.length === 6 && run.pipelines.status().pipelines[0]?.handled === 5);
    await (await run.eventLog()).seek('orders', 'p', 'start');
    letGo();
    await eventually(async () => script.calls.length >= 56 && (await run.pipelines.lag('p')) === 0);
    assert.equal(script.calls.slice(script.calls.lastIndexOf('0')), ids);
    assert.is(await handledBy(run, 'p'), 5 + ids.length);
  },
);

overLog('a parked key waits while the rest flows, and goes on in order when it is released', async () => {
  const handler = { use: testPlugin('scripted-handler'), threads: 0, onPoison: 'park', retry: { attempts: 1 } };
  const run = await begin([{ name: 'p', topic: 'orders', propagator: LOG, handler }]);
  script.act = ({ id }) => {
    if (id === 'bad0') throw new Error('no');
    return undefined;
  };
  await publishOrders(run);
  const behind = Math.ceil(300 / KEYS);
  await eventually(async () => {
    const { handled, parked } = statusOf(run, 'p');
    assert.equal([handled, parked, await run.pipelines.lag('p')], [300 - behind, behind, behind]);
    return true;
  });
  script.act = () => undefined;
  await run.pipelines.release({ pipeline: 'p' });
  await eventually(async () => (await run.pipelines.lag('p')) === 0);
  assert.is(await handledBy(run, 'p'), 300);
  const ofKey = script.calls.filter((id) => Number(id.replace(/\D+/, '')) % KEYS === 0).slice(1);
  assert.equal(
    ofKey.map((id) => Number(id.replace(/\D+/, ''))),
    Array.from({ length: behind }, (_, index) => index * KEYS),
  );
});

overLog('a generator’s place is in the transaction that shows its events', async () => {
  const run = await begin([
    { name: 'p', topic: 'lines', generator: { use: testPlugin('scripted-generator') }, propagator: LOG },
  ]);
  feed.push({ events: [{ type: 'line', id: '1' }], checkpoint: { line: 1 } });
  await eventually(() => statusOf(run, 'p').generated === 1);
  const client = await reader(run);
  const place = await client.getData('/threadkeeper/pipelines/p/checkpoint');
  const { children } = await client.getChildren('/threadkeeper/transactions');
  const outcomes = await Promise.all(
    children.map(async (producer) => (await client.getData(`/threadkeeper/transactions/${producer}`)).stat),
  );
  assert.equal(JSON.parse(place.data?.toString() ?? 'null'), { line: 1 });
  assert.ok(outcomes.some(({ mzxid }) => mzxid === place.stat.mzxid));
});

overLog.run();
