/** Mistakes that are easy to make, and must be neither silent nor endless. */

import { defineJob, defineWorkflow, type ProvidedContext, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, mistakes');
let topology: TestTopology;
t.after.each(() => topology.close());

const job = defineJob({
  name: 'job',
  run: ({ data }, { signal }) => topology.clock.wait(1000, signal).then(() => Number(data)),
});
const log = () => topology.lines.join('\n');

async function start(run: (context: ProvidedContext) => Promise<unknown>) {
  const flow = defineWorkflow({ name: 'flow', version: 1, run: (_, context) => run(context) });
  topology = await testTopology({ propagator: 'log', handlers: [flow, job] });
  const runs = runsOf(topology, flow);
  await runs.start(undefined, { key: 'k/é' });
  await topology.advance(5000);
  return runs;
}

t('a loop without await is broken off, and its run is held even if it catches that', async () => {
  let rounds = 0;
  const runs = await start(async ({ step }) => {
    try {
      for (rounds = 0; rounds < 60_000; rounds++) void step('poll', () => 1);
    } catch {}
  });
  assert.equal([rounds, (await runs.get('k/é'))?.status], [50_000, 'held']);
});

t('a run that calls itself is warned, and continues at its timeout', async () => {
  const runs = await start(({ key, call }) =>
    call('next', 'flow', { type: 'start', partitionkey: key }, { timeoutMs: 1000 }).catch(() => 7),
  );
  assert.is((await runs.get('k/é'))?.result, 7);
  assert.match(log(), /the run waits for itself/);
});

for (const isShared of [false, true])
  t(
    `a wait that several races use ${isShared ? 'may begin before them' : 'warns if it began in a loser'}`,
    async () => {
      await start(async ({ race, waitFor, sleep }) => {
        let hook = isShared ? waitFor('hook') : undefined;
        for (const name of ['a', 'b'])
          await race({ hook: () => (hook ??= waitFor('hook')), late: () => sleep(name, 1000) });
      });
      assert.is(/waitFor "hook" never settles/.test(log()), !isShared);
    },
  );

for (const gapMs of [0, 100])
  for (const last of [2, 3])
    t(`calls with 2 and ${last} to a job that ${gapMs > 0 ? 'runs' : 'waits'} warn only of other data`, async () => {
      await start(({ map, call, sleep }) =>
        map(gapMs > 0 ? [1, 2, last] : [2, last], async (data, at) => {
          await sleep(`gap ${at}`, at * gapMs);
          await call(`job ${at}`, 'job', { type: 'start', partitionkey: 'j', data, workflowdelayms: 10 });
        }),
      );
      assert.is(/run "j": .*result for the new data/.test(log()), last === 3);
    });

t('cancel and retry refuse a prefix that is undefined, and take an empty one or none', async () => {
  const runs = await start(({ waitFor }) => waitFor('never'));
  await assert.rejects(runs.cancel({ prefix: undefined }), /cancel needs a string as its prefix, found undefined/);
  await assert.rejects(runs.retry({ prefix: undefined, status: 'held' }), /retry needs a string as its prefix/);
  assert.equal(
    (await collect(runs.list({ prefix: undefined }))).map(({ run }) => run.phase),
    ['suspended'],
  );
  assert.is(await runs.cancel({ prefix: '' }), 1);
  await runs.start(undefined, { key: 'next' });
  assert.is(await runs.cancel({}), 1);
});

t('a promise in the data of a start or an event is refused, and nothing is stored', async () => {
  const runs = await start(({ waitFor }) => waitFor('paid'));
  const user = Promise.resolve('ada');
  await assert.rejects(runs.start(user), /start has a promise as data, .*await it/);
  await assert.rejects(runsOf(topology, job).start({ tags: new Set(), to: [{ user }] }), /promise as data.to.0.user/);
  await assert.rejects(runs.send('k/é', 'paid', { user }), /send has a promise as data.user/);
  assert.equal([topology.events('flow').length, topology.events('job').length], [1, 0]);
});

t.run();
