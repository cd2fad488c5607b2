/** `batchWaitMs` and `batchMax`: when a batch starts, and how large it gets. */

import { start } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { testTopology } from 'threadkeeper/testing';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/batch wait');

const HOUR = 3_600_000;
const ensemble = { inMemory: true, clientPort: 0, replicas: 1 };
const rows = (length: number) => Array.from({ length }, (_, at) => ({ type: 'row', partitionkey: `key ${at % 7}` }));

function loader(settings: object, ofPipeline: object = {}) {
  const sizes: number[] = [];
  const use = defineHandler({
    name: 'load',
    ...settings,
    create: () => ({ handleBatch: ({ length }) => void sizes.push(length) }),
  });
  return {
    sizes,
    use,
    pipelines: [{ name: 'load', topic: 'rows', propagator: 'log', handler: { use }, ...ofPipeline }],
  };
}

t('a batch starts when it is full, or when its oldest event has waited', async () => {
  const { sizes, pipelines } = loader({ batchWaitMs: 1000, batchMax: 10 });
  const topology = await testTopology({ pipelines });
  await topology.publish('rows', rows(2));
  await topology.advance(999);
  await topology.publish('rows', rows(3));
  assert.equal(sizes, []);
  await topology.advance(1);
  assert.equal(sizes, [5]);
  await topology.publish('rows', rows(23));
  assert.equal(sizes, [5, 10, 10]);
  await topology.advance(1000);
  assert.equal(sizes, [5, 10, 10, 3]);
  await topology.close();
});

for (const [limit, ofPipeline, expected] of [
  ['batchMax', {}, 5000],
  ['inFlightMax', { inFlightMax: 2500 }, 2500],
  ["its topic's capacity", { propagator: { use: 'memory', options: { capacity: 1000 } } }, 1000],
] as const) {
  t(`a large batch starts as soon as it reaches ${limit}`, async () => {
    const { sizes, pipelines } = loader({ batchWaitMs: HOUR, batchMax: 5000 }, ofPipeline);
    const topology = await testTopology({ pipelines });
    await topology.publish('rows', rows(5000));
    assert.equal(sizes, Array(5000 / expected).fill(expected));
    await topology.close();
  });
}

t('a large batchMax alone does not make a batch outgrow its transaction', async () => {
  const use = defineHandler({
    name: 'copy',
    create: () => ({
      handleBatch: ({ length }) => ({ events: rows(3 * length).map((event) => ({ topic: 'out', event })) }),
    }),
  });
  const handler = { use, batchMax: 5000, retry: { attempts: 1 } };
  const topology = await testTopology({
    topics: { out: { propagator: 'log' } },
    pipelines: [{ name: 'copy', topic: 'rows', propagator: 'log', handler }],
  });
  await topology.publish('rows', rows(2000));
  assert.is(topology.status().pipelines[0]?.handled, 2000);
  await topology.close();
});

for (const propagator of ['log', 'memory']) {
  t(`a request, a drain and a stop each end the wait, on ${propagator}`, async () => {
    const { sizes, pipelines } = loader({ batchWaitMs: HOUR }, { propagator });
    const runtime = await start({ config: { ensemble, pipelines }, log: () => {} });
    const addThree = async (): Promise<void> => {
      await runtime.publish('rows', rows(3));
      await eventually(() => runtime.pipelines.status().pipelines[0]?.inFlight === 3);
    };
    try {
      await addThree();
      await runtime.request('rows', { type: 'row' });
      await addThree();
      assert.ok(await runtime.pipelines.drain('load'));
      await runtime.pipelines.resume('load');
      await addThree();
      assert.equal(sizes, [4, 3]);
      assert.ok(await runtime.stop());
      assert.equal(sizes, [4, 3, 3]);
    } finally {
      await runtime.close();
    }
  });
}

for (const [ofPipeline, expected] of [
  [{}, /^$/],
  [{ inFlightMax: 50 }, /batchMax is 5000, but a batch has at most 50 events: raise inFlightMax/],
  [{ handler: { use: loader({}).use, batchMax: 5000 } }, /at most 1024 events: raise inFlightMax/],
  [{ propagator: 'memory' }, /topic rows holds at most 1024 events/],
  [{ operators: [{ use: 'map', options: { type: 'other' } }] }, /no effect after operators/],
  [{ handler: { use: () => {}, batchWaitMs: 5 } }, /has no handleBatch/],
] as const) {
  t(`the start names a setting of batches that has no effect: ${expected.source}`, async () => {
    const { pipelines } = loader({ batchWaitMs: HOUR, batchMax: 5000 }, ofPipeline);
    const lines: string[] = [];
    const runtime = await start({ config: { ensemble, pipelines }, log: (_, text) => lines.push(text) });
    await runtime.close();
    assert.match(lines.filter((line) => line.includes('batch')).join(), expected);
  });
}

t.run();
