/** A cancelled child job is undone if a crash may have interrupted it, and not if it has only waited through a clean stop (E197). */

import { defineApp } from 'threadkeeper';
import { MapZnodes, testTopology } from 'threadkeeper/testing';
import { defineJob, defineWorkflow, type RunsRuntime, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/interrupted children', { timeoutMs: 120_000 });
const HOUR_MS = 3_600_000;
const cleanups: (() => unknown)[] = [];
let calls: string[];

t.before.each(() => {
  calls = [];
});
t.after.each(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** Unless it is declined, it ends only when it is aborted. */
const payment = defineJob({
  name: 'payment',
  timeoutMs: HOUR_MS,
  retry: { attempts: 5, delayMs: 10 * HOUR_MS, maxDelayMs: 10 * HOUR_MS },
  run({ data }, { signal }) {
    calls.push('charge');
    if (data === 'declined') throw new Error('declined');
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  },
});
const order = defineWorkflow({
  name: 'order',
  version: 1,
  run: ({ data }, { child }) => child('pay', payment, data, { undo: () => calls.push('refund') }),
});
const handlers = [order, payment];

const CANCELS = {
  'its parent': (runtime: RunsRuntime) => runsOf(runtime, order).cancel('a'),
  'a selection': (runtime: RunsRuntime) => runsOf(runtime, payment).cancel({}),
};

for (const [what, cancel] of Object.entries(CANCELS)) {
  t(`a child job that is left from a crash is undone after a cancel of ${what}`, async () => {
    const options = { handlers, znodes: new MapZnodes(), realWaitMs: 0 };
    const before = await testTopology(options);
    await runsOf(before, order).start(null, { key: 'a' });
    await before.advance(2000);
    await runsOf(before, payment).pause();
    await before.close();

    const after = await testTopology(options);
    cleanups.push(() => after.close());
    await cancel(after);
    await assert.rejects(runsOf(after, order).result('a'), /cancelled/);
    assert.equal(calls, ['charge', 'refund']);
  });

  for (const [data, expected] of [
    ['timed out', ['charge', 'refund']],
    ['declined', ['charge']],
  ] as const)
    t(
      `a child job that has ${data === 'declined' ? 'thrown is not' : 'timed out is'} undone after a cancel of ${what}`,
      async () => {
        const topology = await testTopology({ handlers, realWaitMs: 0 });
        cleanups.push(() => topology.close());
        await runsOf(topology, order).start(data, { key: 'a' });
        await topology.advance(2 * HOUR_MS);
        await cancel(topology);
        await assert.rejects(runsOf(topology, order).result('a'), /cancelled/);
        assert.equal(calls, expected);
      },
    );

  t(`a child job that has waited through a clean stop is not undone after a cancel of ${what}`, async () => {
    const folder = makeTemporaryDirectory('interrupted-children');
    cleanups.push(() => folder.remove());
    const [clientPort = 0] = await findFreePorts(1);
    const open = () => {
      const app = defineApp({ handlers, config: { ensemble: { dataDir: folder.path, clientPort } }, log() {} });
      cleanups.push(() => app.stop());
      return app;
    };
    const before = open();
    await runsOf(before, payment).pause();
    await runsOf(before, order).start(null, { key: 'a' });
    await eventually(async () => (await before.statusOf('payment')).tasks?.waiting === 1);
    await before.stop();

    const after = open();
    await cancel(after);
    await assert.rejects(runsOf(after, order).result('a'), /cancelled/);
    assert.equal(calls, []);
  });
}

t.run();
