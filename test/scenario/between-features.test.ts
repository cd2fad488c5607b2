/** What the manual promises that one feature never does to another. */

import { Kafka, logLevel } from 'kafkajs';
import { start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/between features');
const go = { type: 'go', partitionkey: 'ada' };

let open: { close(): Promise<unknown> } | undefined;
t.after.each(async () => void (await open?.close()));

async function topologyOf(options: Parameters<typeof testTopology>[0]) {
  const topology = await testTopology(options);
  open = topology;
  return topology;
}

t('events are handled while tasks fill all their slots', async () => {
  const busy = defineHandler({
    name: 'busy',
    tasks: true,
    concurrency: 1,
    create: (_, { clock }) => ({
      handle: () => ({ state: 'handled', tasks: { slow: {} } }),
      runTask: (_task, { signal }) => clock.wait(1000, signal),
    }),
  });
  const topology = await topologyOf({ handlers: [busy] });
  for (const partitionkey of ['ada', 'bob']) await topology.publish('busy', { ...go, partitionkey });
  const { tasks } = await topology.statusOf('busy');
  assert.equal([tasks?.running, tasks?.waiting, await topology.stateOf('busy', 'bob')], [1, 1, 'handled']);
});

for (const outcome of ['reply', 'timeout']) {
  t(`a task with a request has no end in the stream after its ${outcome}`, async () => {
    const event = outcome === 'reply' ? go : { ...go, notbefore: '2999-01-01T00:00:00Z' };
    const other = defineHandler({ name: 'other', create: () => ({ handle: () => ({ reply: 1 }) }) });
    const caller = defineHandler({
      name: 'caller',
      tasks: true,
      create: () => ({
        handle: () => ({ tasks: { plain: {}, ask: { request: { topic: 'other', event }, timeoutMs: 1000 } } }),
        runTask: () => 1,
        onTask: ({ name, error }) => (name === 'ask' ? { state: error?.code ?? 'reply' } : {}),
      }),
    });
    const topology = await topologyOf({ handlers: [caller, other] });
    const seen: string[] = [];
    topology.stream('caller', 'ada').subscribe(({ type, task }) => seen.push(`${type} ${task}`));
    await topology.advance(0);
    await topology.publish('caller', go);
    await topology.advance(5000);
    assert.equal([await topology.stateOf('caller', 'ada'), seen], [outcome, ['end plain']]);
  });
}

t('a cancel during the last step does not undo a run that then returns', async () => {
  let undos = 0;
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    async run(_, { step }): Promise<void> {
      await step('ship', ({ signal }) => topology.clock.wait(1000, signal), { undo: () => ++undos });
    },
  });
  const topology = await topologyOf({ handlers: [order] });
  const runs = runsOf(topology, order);
  const { key } = await runs.start({});
  await runs.cancel(key);
  assert.is((await runs.get(key))?.status, 'running');
  await topology.advance(5000);
  assert.equal([(await runs.get(key))?.status, undos], ['done', 0]);
});

t("a consumer group's lag leaves out the events in the index", async () => {
  const pipelines = [{ name: 'mail', topic: 'mail', propagator: 'log', handler: () => {} }];
  const ensemble = { inMemory: true, clientPort: 0, kafkaPort: 0, replicas: 1 };
  const runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
  open = runtime;
  const eventLog = await runtime.eventLog();
  const lag = async () => (await eventLog.groups('mail'))[0]?.lag;
  await runtime.publish('mail', { ...go, notbefore: '2999-01-01T00:00:00Z' });
  await eventually(async () => (await runtime.statusOf('mail')).stored === 1 && (await lag()) === 0);
  const brokers = [`127.0.0.1:${(await runtime.status()).replicas[0]?.kafkaPort}`];
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin();
  try {
    await admin.connect();
    const [mail] = await admin.fetchOffsets({ groupId: 'mail', topics: ['mail'] });
    assert.is(mail?.partitions[0]?.offset, (await admin.fetchTopicOffsets('mail'))[0]?.high);
  } finally {
    await admin.disconnect();
  }
});

t('a cancel leaves a running and a waiting task alone', async () => {
  const busy = defineHandler({
    name: 'busy',
    tasks: true,
    concurrency: 1,
    create: (_, { clock }) => ({
      handle: () => ({ tasks: { slow: {} } }),
      runTask: (_task, { signal }) => clock.wait(1000, signal),
      onTask: ({ error, attempt }) => ({ state: error?.code ?? `done in attempt ${attempt}` }),
    }),
  });
  const topology = await topologyOf({ handlers: [busy] });
  const keys = ['ada', 'bob'];
  for (const partitionkey of keys) await topology.publish('busy', { ...go, partitionkey });
  for (const key of keys) await topology.cancel('busy', { key });
  const { tasks } = await topology.statusOf('busy');
  assert.equal([tasks?.running, tasks?.waiting], [1, 1]);
  await topology.advance(5000);
  for (const key of keys) assert.is(await topology.stateOf('busy', key), 'done in attempt 1');
});

for (const [when, afterMs] of [
  ['runs', 500],
  ['is in a backoff', 1200],
  ['has failed', 60_000],
] as const) {
  t(`a key's latest start runs, if it comes when a failing job ${when}`, async () => {
    const index = defineJob({
      name: 'index',
      retry: { attempts: 2 },
      async run({ data }, { signal }): Promise<unknown> {
        await topology.clock.wait(1000, signal);
        if (data === 'old') throw new Error('down');
        return data;
      },
    });
    const topology = await topologyOf({ handlers: [index] });
    const jobs = runsOf(topology, index);
    const { key } = await jobs.start('old');
    await topology.advance(afterMs);
    await jobs.start('new', { key });
    assert.is(await jobs.result(key), 'new');
  });
}

t('a step is stored before its action runs', async () => {
  const order = defineWorkflow({
    name: 'order',
    version: 1,
    run: (_, { step }): Promise<unknown> => step('charge', storedSteps),
  });
  const topology = await topologyOf({ handlers: [order] });
  const runs = runsOf(topology, order);
  const storedSteps = async (): Promise<unknown> => (await runs.get('ada'))?.steps.map(({ name }) => name);
  await runs.start({}, { key: 'ada' });
  assert.equal(await runs.result('ada'), ['charge']);
});

t('a held run still has its caller after 100 days', async () => {
  let isFixed = false;
  const child = defineWorkflow({
    name: 'child',
    version: 1,
    run: (_, { step }) => step('ship', () => (isFixed ? 'shipped' : Promise.reject(new Error('down')))),
  });
  const parent = defineWorkflow({
    name: 'parent',
    version: 1,
    run: (_, { call }) => call('child', 'child', { type: 'start', partitionkey: 'ada' }),
  });
  const topology = await topologyOf({ handlers: [parent, child] });
  const [parents, children] = [runsOf(topology, parent), runsOf(topology, child)];
  const { key } = await parents.start({});
  await topology.advance(100 * 86_400_000);
  assert.is((await children.get('ada'))?.status, 'held');
  isFixed = true;
  await children.retry('ada');
  assert.is(await parents.result(key), 'shipped');
});

t('with tenants, events that find a free slot are not stored in the index', async () => {
  const slow = defineHandler({
    name: 'slow',
    concurrency: 50,
    limits: { perTenant: {} },
    create: (_, { clock }) => ({ handle: (_event, { signal }) => clock.wait(20_000, signal) }),
  });
  const topology = await topologyOf({ handlers: [slow] });
  const storedAfter = async (tenant: string): Promise<number> => {
    await topology.publish(
      'slow',
      Array.from({ length: 50 }, (_, n) => ({ ...go, partitionkey: `${tenant}/${n}` })),
    );
    await topology.advance(5000);
    return (await topology.statusOf('slow')).stored;
  };
  assert.is(await storedAfter('first'), 0);
  assert.ok((await storedAfter('second')) > 0);
});

t('a start leaves a configured znode alone if it exists', async () => {
  const directory = makeTemporaryDirectory('znodes');
  try {
    for (const data of ['first', 'second']) {
      const config = { ensemble: { clientPort: null, replicas: 1 }, znodes: { '/flag': data } };
      const runtime = await start({ config, cwd: directory.path, log: () => {} });
      const found = await runtime
        .client()
        .getData('/flag')
        .finally(() => runtime.close());
      assert.equal([String(found.data), found.stat.version], ['first', 0]);
    }
  } finally {
    directory.remove();
  }
});

t.run();
