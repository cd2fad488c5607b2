/** A topology's clock waits for real work, and a test that waits in vain learns why. */

import { mock } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { defineApp } from 'threadkeeper';
import { defineHandler, type Plugin } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, runsOf, type StepContext } from 'threadkeeper/workflow';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('testing/real-waits');
const DAY_MS = 86_400_000;
const forever = () => new Promise<never>(() => {});
let topology: TestTopology;
let printed: string;

t.before.each(() => {
  printed = '';
  mock.method(console, 'error', (text: string) => (printed += `${text}\n`));
});
t.after.each(async () => {
  mock.restoreAll();
  await topology.close();
});

/** Without a limit, a wait that should not happen never ends, and a slow machine does no harm. */
async function open(handler: Plugin, realWaitMs = Infinity): Promise<void> {
  topology = await testTopology({ handlers: [handler], topics: { orders: {} }, realWaitMs });
}

async function startStep(action: (context: StepContext) => unknown, realWaitMs?: number) {
  const flow = defineWorkflow({ name: 'flow', version: 1, run: (_event, { step }) => step('work', action) });
  await open(flow, realWaitMs);
  const runs = runsOf(topology, flow);
  await runs.start(null, { key: 'k' });
  return runs;
}

t('advance waits for each attempt of a step, and concurrent calls add up', async () => {
  const runs = await startStep(async ({ attempt }) => {
    await pause(20);
    if (attempt < 3) throw new Error('busy');
    return attempt;
  });
  await Promise.all([topology.advance(DAY_MS), topology.advance(5)]);
  assert.equal([(await runs.get('k'))?.result, topology.clock.elapsedMs(), printed], [3, DAY_MS + 5, '']);
});

t('advance waits for real work after a chunk, a checkpoint, or a call of the topology', async () => {
  const job = defineJob({
    name: 'job',
    async run({ data }, { attempt, write, checkpoint }): Promise<number> {
      write('begun');
      await checkpoint(1);
      await pause(20);
      if (data === 'first') await topology.publish('job', { type: 'start', partitionkey: 'next' });
      await pause(100);
      return topology.clock.elapsedMs() + attempt;
    },
  });
  await open(job);
  const jobs = runsOf(topology, job);
  await jobs.start('first', { key: 'k' });
  await topology.advance(DAY_MS);
  assert.equal([(await jobs.get('k'))?.result, (await jobs.get('next'))?.result], [1, 1]);
});

t('advance waits for a consumer, also that of another topology on its clock', async () => {
  await startStep(() => {});
  const other = await testTopology({ clock: topology.clock });
  const times: number[] = [];
  topology.consume('orders', { group: 'g' }, () => pause(50)).subscribe(() => times.push(topology.clock.elapsedMs()));
  await topology.publish('orders', { type: 'order' });
  await other.advance(1000);
  await other.close();
  assert.equal(times, [0]);
});

t('a step that waits for the virtual clock does not stop it', async () => {
  const runs = await startStep(({ signal }) => topology.clock.wait(500, signal).then(() => pause(20, 'late')));
  await topology.advance(500);
  assert.is((await runs.get('k'))?.result, 'late');
});

t('start, publish and injected hangs never wait', async () => {
  await startStep(forever);
  await topology.publish('orders', { type: 'order' });
  await topology.close();
  await open(defineHandler({ name: 'p', create: () => ({ handle() {} }) }));
  topology.fail('p', { at: 'handler', with: 'hang', times: 15 });
  await topology.publish('p', { type: 'order' });
  await topology.advance(DAY_MS);
  assert.is(topology.deadLetters().length, 1);
});

t('a step that hangs times out, and its pipeline gets real time again after a retry', async () => {
  let work: () => Promise<string> = forever;
  const runs = await startStep(() => work(), 500);
  await topology.advance(DAY_MS);
  assert.is((await runs.get('k'))?.phase, 'held');
  assert.is(printed.match(/pipeline flow has not ended within 500 real ms/g)?.length, 1);
  work = () => pause(20, 'fixed');
  await runs.retry('k');
  await topology.advance(0);
  assert.is((await runs.get('k'))?.result, 'fixed');
});

const SLOW: Record<string, (work: () => Promise<void>) => Plugin> = {
  job: (run) => defineJob({ name: 'slow', timeoutMs: 20, run }),
  step: (work) =>
    defineWorkflow({ name: 'slow', version: 1, run: (_, { step }) => step('work', work, { timeoutMs: 20 }) }),
  handler: (handle) => defineHandler({ name: 'slow', timeoutMs: 20, create: () => ({ handle }) }),
};
for (const [kind, define] of Object.entries(SLOW)) {
  t(`the clock waits for a ${kind} no longer than its timeout`, async () => {
    let calls = 0;
    await open(define(async () => void (++calls < 3 && (await forever()))));
    await topology.publish('slow', { type: 'start', partitionkey: 'k' });
    await topology.advance(DAY_MS);
    assert.equal([calls, printed], [3, '']);
  });
}

t('a call that outlasts its timeout fails, although it ends while the clock waits for another', async () => {
  const service = async () => {
    // Each of these lets the clock count at least a millisecond.
    for (let count = 0; count < 100; count += 1) await pause(2).then(() => topology.clock.advance(0));
  };
  let response: Promise<void> | undefined;
  const hasty = defineJob({ name: 'hasty', timeoutMs: 5, retry: { attempts: 1 }, run: () => response });
  const patient = defineJob({ name: 'patient', run: () => response?.then(() => pause(20)) });
  topology = await testTopology({ handlers: [hasty, patient], realWaitMs: Infinity });
  response = service();
  const handles = [runsOf(topology, hasty), runsOf(topology, patient)];
  for (const jobs of handles) await jobs.start(null, { key: 'k' });
  await topology.advance(1000);
  assert.equal(await Promise.all(handles.map(async (jobs) => (await jobs.get('k'))?.phase)), ['failed', 'done']);
});

t('a pipeline that keeps timing out gets no more real time', async () => {
  await open(defineJob({ name: 'slow', timeoutMs: 5, retry: { attempts: 100 }, run: forever }), 110);
  await topology.publish('slow', { type: 'start', partitionkey: 'k' });
  await topology.advance(100 * DAY_MS);
  assert.match(printed, 'has kept timing out');
});

t('the result of a held run prints why, with the stack, and still comes after a retry', async () => {
  let isBroken = true;
  const runs = await startStep(function charge() {
    if (isBroken) throw new Error('no such card');
    return 'paid';
  });
  const result = runs.result('k');
  await eventually(() => printed !== '');
  assert.match(printed, /result keeps waiting for run "k" of flow, which is held: .*no such card[\s\S]*charge/);
  isBroken = false;
  await runs.retry('k');
  assert.is(await result, 'paid');
});

t('the result of a run that waits for an event names that event', async () => {
  const flow = defineWorkflow({ name: 'flow', version: 1, run: (_event, { waitFor }) => waitFor('paid') });
  await open(flow);
  const runs = runsOf(topology, flow);
  await runs.start(null, { key: 'k' });
  const result = runs.result('k');
  await eventually(() => printed !== '');
  assert.match(printed, 'which is suspended at "paid"');
  await runs.send('k', 'paid');
  await result;
});

const FAILING_WAITS: Record<string, (runs: Awaited<ReturnType<typeof startStep>>) => Promise<unknown>> = {
  result: (runs) => runs.result('k', { timeoutMs: 100 }),
  request: () => topology.request('flow', { type: 'start', partitionkey: 'other' }, { timeoutMs: 100 }),
  expect: () => topology.expect('orders', 'a'),
};
for (const [name, wait] of Object.entries(FAILING_WAITS)) {
  t(`${name} prints the warnings when it fails`, async () => {
    const runs = await startStep(() => Promise.reject(new Error('no such card')));
    assert.is(printed, '');
    await assert.rejects(wait(runs), /100 ms|does not match/);
    assert.match(printed, /latest warnings:\n.*no such card/);
  });
}

t('an app and a topology each warn once of fake timers that begin after their start', async () => {
  await startStep(() => {});
  const app = defineApp({ config: { ensemble: { inMemory: true } }, log: () => {} });
  await app.start();
  Object.assign(setTimeout, { clock: {} });
  try {
    await Promise.all([app.status(), app.status(), topology.advance(1), topology.advance(1)]);
  } finally {
    Reflect.deleteProperty(setTimeout, 'clock');
    await app.stop();
  }
  assert.is(printed.match(/fake timers are on/g)?.length, 2);
});

t('an invalid realWaitMs is refused', async () => {
  for (const realWaitMs of [-1, Number.NaN]) await assert.rejects(testTopology({ realWaitMs }), /as realWaitMs/);
});

t.run();
