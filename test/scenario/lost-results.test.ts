/** Work whose result cannot be stored has run. Its failure says so, and nothing repeats it unless you name its key. */

import { defineHandler } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../runtime/app/testing.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/lost results');
const HAS_RUN = /its work has run, but its result is not JSON \(_parsers\.0 is a function\)/;

let topology: TestTopology;
let calls: string[];
let isFixed: boolean;

/** The key `lost` returns what a query with `pg` gives, and any other key throws. */
function charge(key: string): unknown {
  calls.push(key);
  if (isFixed) return 'charged';
  if (key !== 'lost') throw new Error('the bank is closed');
  return { rows: [], _parsers: [() => {}] };
}

const retry = { attempts: 1 };
const job = defineJob({ name: 'job', retry, run: ({ data }) => charge(String(data)) });
const flow = defineWorkflow({ name: 'flow', retry, run: (_, { key, step }) => step('charge', () => charge(key)) });
const parent = defineWorkflow({ name: 'parent', run: (_, { key, child }) => child('charge', job, key) });
const boss = defineWorkflow({ name: 'boss', run: (_, { key, child }) => child('charge', flow, null, { key }) });
const caller = defineWorkflow({
  name: 'caller',
  run: (_, { key, call }) => call('charge', 'job', { type: 'start', partitionkey: key, data: key }),
});
const patient = defineWorkflow({
  name: 'patient',
  retry: { thenEveryMs: 1000 },
  run: (_, { key, child }) => child('charge', job, key),
});
const tasks = defineHandler({
  name: 'tasks',
  state: true,
  tasks: true,
  create: () => ({ handle: () => ({ tasks: { charge: {} } }), runTask: () => charge('lost') }),
});

t.before.each(async () => {
  [calls, isFixed] = [[], false];
  topology = await testTopology({ handlers: [job, flow, parent, boss, caller, patient, tasks] });
});
t.after.each(() => topology.close());

for (const [definition, status] of [
  [job, 'failed'],
  [flow, 'held'],
  [parent, 'held'],
  [boss, 'held'],
  [caller, 'held'],
] as const) {
  t(
    `a retry of many runs of ${definition.name} leaves out the one whose result is lost, and one by key takes it`,
    async () => {
      const runs = runsOf(topology, definition);
      for (const key of ['lost', 'other']) await runs.start(key, { key });
      await topology.advance(60_000);
      assert.match((await runs.get('lost'))?.error ?? '', HAS_RUN);
      isFixed = true;
      assert.equal(
        [await runs.retry({}), await runs.retry({ status }), await runs.retry({ prefix: 'lost' })],
        [1, 0, 0],
      );
      await topology.advance(60_000);
      assert.equal(calls.toSorted(), ['lost', 'other', 'other']);
      assert.is(await runs.retry('lost'), 1);
      assert.is(await runs.result('lost'), 'charged');
    },
  );
}

t("a workflow's thenEveryMs does not repeat a job whose result is lost", async () => {
  await runsOf(topology, patient).start(null, { key: 'lost' });
  await topology.advance(10_000);
  assert.equal(calls, ['lost']);
});

t('a task whose result is lost says that it has run, and a redrive does not run it again', async () => {
  await topology.publish('tasks', { type: 'order', partitionkey: 'ada' });
  await topology.advance(60_000);
  assert.match(topology.deadLetters('tasks')[0]?.cause.message ?? '', HAS_RUN);
  await topology.redrive('tasks');
  await topology.advance(60_000);
  assert.equal(calls, ['lost']);
});

t.run();
