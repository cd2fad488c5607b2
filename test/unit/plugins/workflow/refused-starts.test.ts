/** A start that the worker's schema refuses, as when an old web process sends it. */

import { defineJob, defineWorkflow, type RunsHandle, retryRun, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, refused starts');
const MINUTE = 60_000;
const k = { key: 'k' };

let topology: TestTopology;
let runs: RunsHandle;
let isFixed: boolean;
t.after.each(() => topology.close());

const validate = (value: unknown) => (value === 'bad' && !isFixed ? { issues: [{ message: 'too bad' }] } : { value });
const input = { '~standard': { version: 1, vendor: 'test', validate } } as const;
const common = { name: 'w', input, keepMs: 60 * MINUTE, retry: { attempts: 1 } };
const job = defineJob({
  ...common,
  async run({ data }, { write, signal }) {
    write(data);
    await topology.clock.wait(MINUTE, signal);
    assert.ok(data !== 'down' || isFixed);
    return data;
  },
});
const workflow = defineWorkflow({ ...common, version: 1, run: async (_, { waitFor }) => (await waitFor('go'))?.data });

async function open(handler = job): Promise<void> {
  isFixed = false;
  topology = await testTopology({ propagator: 'log', handlers: [handler] });
  runs = runsOf(topology, defineJob({ name: 'w', run: () => 0 }));
}

async function start(data: string, minutes = 2): Promise<void> {
  await runs.start(data, k);
  await topology.advance(minutes * MINUTE);
}

function follow(): string[] {
  const seen: string[] = [];
  runs.stream('k').subscribe(({ type, data }) => seen.push(`${type} ${data}`));
  return seen;
}

async function assertRefused(): Promise<void> {
  const [run, { done, failed }] = [await runs.get('k'), await runs.counts()];
  assert.equal([run?.status, run?.result, run?.steps, done, failed], ['failed', undefined, [], 0, 1]);
  assert.match(run?.error ?? '', /dead letter.*too bad/);
  assert.equal(await collect(runs.list({ status: 'failed' })), [{ key: 'k', run }]);
  // The dead letter already counts.
  assert.is((await topology.statusOf('w')).work.failed, 1);
}

for (const key of ['new', 'used']) {
  t(`a ${key} key is failed until its start is redriven, and no retry pretends to help`, async () => {
    await open();
    if (key === 'used') await start('first');
    await start('bad');
    const seen = follow();
    await assertRefused();
    await assert.rejects(runs.retry('k'), /redrive/);
    await assert.rejects(retryRun(topology, 'w', 'k'), /redrive/);
    assert.is(await runs.retry({ status: 'failed' }), 0);
    await topology.setState('w', 'k', { state: await runs.get('k') });
    await topology.advance(MINUTE);
    await assertRefused();
    assert.equal(seen, ['ended failed']);
    isFixed = true;
    await topology.redrive('w');
    await topology.advance(2 * MINUTE);
    assert.equal([(await runs.get('k'))?.result, (await runs.counts()).failed], ['bad', 0]);
  });

  t(`a ${key} key is kept for keepMs after its refused start`, async () => {
    await open();
    if (key === 'used') await start('first', 30);
    await start('bad', 59);
    await assert.rejects(runs.result('k'), /too bad/);
    await assertRefused();
    await topology.advance(2 * MINUTE);
    assert.equal(await collect(topology.states('w')), []);
  });
}

t('a running job finishes for its caller, and then the refusal shows', async () => {
  await open();
  const seen = follow();
  await start('first', 0.5);
  const [result] = await Promise.all([runs.result('k'), runs.start('bad', k)]);
  await topology.advance(MINUTE);
  assert.equal([result, seen], ['first', ['data first', 'end done', 'ended failed']]);
  await assertRefused();
});

t('you can still retry a job that had failed before', async () => {
  await open();
  await start('down');
  await start('bad');
  assert.equal([(await runs.get('k'))?.event?.data, await runs.retry({})], ['down', 1]);
});

t("a workflow's open stream ends, and its key keeps early events for a valid start", async () => {
  await open(workflow);
  const seen = follow();
  await start('bad', 30);
  await runs.send('k', 'go', 'early');
  await assertRefused();
  await topology.advance(40 * MINUTE);
  assert.equal([seen, await runs.get('k')], [['ended failed'], undefined]);
  await start('good');
  assert.is(await runs.result('k'), 'early');
});

t.run();
