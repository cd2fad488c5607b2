/** `threadkeeper events state PIPELINE KEY` shows what operators hold for a key. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { startTestEnsemble } from 'threadkeeper/testing';
import { defineHandler, defineOperator } from '../../core/hooks/index.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { HELD_EVENTS, HOLDING_PIPELINES } from '../support/holding-pipelines.ts';
import { second } from '../support/operator-bench.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/held-state');

const closed = defineOperator({
  name: 'closed',
  create: () => ({
    apply(event, { state }) {
      state.put('last', event.id);
      return [{ event, topic: null }];
    },
  }),
});
const counting = defineHandler({
  name: 'counting',
  state: true,
  create: () => ({ handle: (_event, { state = 0 }) => ({ state: Number(state) + 1 }) }),
});
const handler = { use: counting, threads: 0, order: 'key' };
const pipelines = [...HOLDING_PIPELINES, { name: 'both', topic: 'sales', operators: [{ use: closed }], handler }];
const directory = makeTemporaryDirectory('held-state');
let runtime: Runtime;

const state = (...words: readonly string[]) =>
  typeCommand(['events', 'state', ...words, '--client-port', `${runtime.clientPorts[0]}`]);

async function held(pipeline: string, key = 'ada'): Promise<readonly unknown[]> {
  const rows: readonly Record<string, unknown>[] = JSON.parse((await state(pipeline, key, '--json')).stdout);
  return rows.map(({ kind, name, start, end, value }) =>
    [kind, name, start, end, value].filter((one) => one !== undefined),
  );
}

t.before(async () => {
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', pipelines };
  const open = () => start({ config, cwd: directory.path, env: {}, log() {} });
  const first = await open();
  await first.publish('sales', HELD_EVENTS);
  for (const { name } of pipelines) await first.catchUp(name);
  await first.pause('priced');
  await first.stop();
  runtime = await open();
  for (const { name } of pipelines)
    await eventually(async () => !(await state(name, 'ada')).stderr.includes('missing'));
});

t.after(async () => {
  await runtime.close();
  directory.remove();
});

t('each operator shows what it holds for the key and for no other, also after a restart and while paused', async () => {
  assert.equal(await held('totals'), [
    ['closed window', second(0), second(60), { total: 3, sales: 1 }],
    ['open window', second(60), second(120), { total: 12, sales: 2 }],
  ]);
  assert.equal(await held('priced'), [
    ['row', second(20), { plan: 'pro', seats: 5 }],
    ['replaced row', second(0), second(20), { plan: 'free' }],
  ]);
  assert.equal(await held('paid'), [
    ['left event, waiting', 'at-65', second(65), { amount: 5 }],
    ['left event, waiting', 'at-70', second(70), { amount: 7 }],
  ]);
  assert.equal(await held('once'), [
    ['seen event', second(0), ['ada', 'plan']],
    ['seen event', second(10), ['ada', 'sale']],
  ]);
  assert.equal(await held('own'), [['entry', 'visits/ada', 5]]);
});

t('it prints a table, and says what it leaves out', async () => {
  assert.match((await state('totals', 'ada')).stdout, /^window +open window +\S+ +\S+ +{"total":12,"sales":2}$/m);
  assert.match((await state('totals', 'bob')).stdout, /holds nothing for key "bob"/);
  assert.match((await state('totals', 'ada', '--limit', '1')).stderr, /there are more than 1/);
  assert.match((await state('totals', 'ada', '--prefix', 'a')).stderr, /KEY selects one key/);
  assert.match((await state('nobody', 'ada')).stderr, /there is no pipeline nobody/);
  assert.match((await state('totals', '--key', 'ada')).stderr, /events state totals KEY/);
});

t("a handler's state is shown too, and an operator without keyOfEntry is named", async () => {
  assert.equal(await held('both'), [['state of the handler', 5]]);
  assert.match((await state('both', 'ada')).stderr, /operator closed is not shown, because it has no keyOfEntry/);
});

t('each process shows the keys of the partitions that the other one runs', async () => {
  const site = await startTestEnsemble({ replicas: 1, kafka: true });
  const config = {
    ensemble: { connect: site.connectString },
    propagator: { use: 'kafka', options: { brokers: site.kafka.brokers, partitions: 4 } },
    pipelines: HOLDING_PIPELINES.slice(0, 1),
  };
  const both: Runtime[] = [];
  try {
    for (const name of ['a', 'b']) {
      const cwd = join(directory.path, name);
      mkdirSync(cwd);
      both.push(await start({ config, cwd, env: {}, log() {} }));
    }
    const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    await both[0]?.publish(
      'sales',
      keys.map((partitionkey) => ({ type: 'sale', partitionkey, data: { amount: 1 } })),
    );
    await eventually(
      async () => {
        const request = { limit: 9, charsMax: 9999, searchMax: null };
        const counts = both.map(async (one) => {
          const own = await Promise.all(keys.map((key) => one.pipelines.keys.held('totals', { ...request, key })));
          const others = await Promise.all(keys.map((key) => one.allProcesses?.held('totals', { ...request, key })));
          return [own, others].map((all) => all.flatMap((held) => held?.rows ?? []).length);
        });
        return (await Promise.all(counts)).every(([own = 0, others = 0]) => own > 0 && own + others === keys.length);
      },
      { everyMs: 500 },
    );
  } finally {
    for (const one of both) await one.close();
    await site.close();
  }
});

t.run();
