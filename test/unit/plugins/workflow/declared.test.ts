/** With a `version`, only a `NonRetryableError` undoes a run. Clients set `retryable: false` also for an expired session or token. */

import { defineHandler, fields, NonRetryableError, number } from '../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, declared failures');

class Declined extends NonRetryableError {
  override readonly name = 'Declined';
}

function fail(how: unknown): never {
  throw how === 'declared'
    ? new Declined('no')
    : Object.assign(new Error('the token has expired'), { retryable: false });
}

const child = defineHandler({
  name: 'child',
  state: fields({ n: number({ min: 0 }) }),
  create: () => ({ handle: ({ data }) => (data === 'schema' ? { state: { n: -1 } } : fail(data)) }),
});
const order = defineWorkflow({
  name: 'order',
  version: 1,
  async run({ data }, { key, step, call }) {
    if (key === 'step') await step('a', () => fail(data));
    else if (key === 'call') await call('a', 'child', { type: 'go', partitionkey: key, data });
    else fail(data);
  },
});

for (const key of ['run', 'step', 'call'])
  for (const how of ['declared', 'foreign', ...(key === 'call' ? ['schema'] : [])]) {
    const status = how === 'declared' ? 'failed' : 'held';
    t(`after a ${how} error in a ${key}, the run is ${status}`, async () => {
      const topology = await testTopology({ propagator: 'log', handlers: [order, child] });
      try {
        const runs = runsOf(topology, order);
        await runs.start(how, { key });
        await topology.advance(1000);
        assert.is((await runs.get(key))?.status, status);
      } finally {
        await topology.close();
      }
    });
  }

const BIG = 'x'.repeat(5_000_000);
const job = defineJob({ name: 'job', run: (_, { write }) => write(BIG) });
const refused = defineWorkflow({
  name: 'refused',
  version: 1,
  async run(_, { key, step, call }) {
    if (key === 'an oversized chunk') await step('a', ({ write }) => write(BIG));
    if (key === 'an oversized checkpoint') await step('a', ({ checkpoint }) => checkpoint(BIG));
    if (key === 'an oversized result') await step('a', () => BIG);
    if (key === 'a call without a key') await call('a', 'child', { type: 'go' });
    if (key === "a job's chunk") await call('a', 'job', { type: 'start', partitionkey: key });
    if (key === "a job's event type") await call('a', 'job', { type: 'go', partitionkey: key });
  },
});

for (const key of [
  'an oversized chunk',
  'an oversized checkpoint',
  'an oversized result',
  'a call without a key',
  "a job's chunk",
  "a job's event type",
])
  t(`if the runtime refuses ${key}, the run is held, also after a retry`, async () => {
    const topology = await testTopology({ propagator: 'log', handlers: [refused, child, job] });
    try {
      const runs = runsOf(topology, refused);
      for (const act of [() => runs.start(null, { key }), () => runs.retry(key)]) {
        await act();
        await topology.advance(60_000);
        assert.is((await runs.get(key))?.status, 'held');
      }
    } finally {
      await topology.close();
    }
  });

t.run();
