/** What the manual promises that one feature never does to another. */

import { start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { defineWorkflow, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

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
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };
  const runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
  open = runtime;
  const eventLog = await runtime.eventLog();
  const lag = async () => (await eventLog.groups('mail'))[0]?.lag;
  await runtime.publish('mail', { ...go, notbefore: '2999-01-01T00:00:00Z' });
  await eventually(async () => (await runtime.statusOf('mail')).stored === 1 && (await lag()) === 0);
});

t.run();
