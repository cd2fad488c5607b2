/** Limiters against mock services that respond with 429. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import { start } from 'threadkeeper';
import { defineHandler, UnavailableError } from 'threadkeeper/plugin';
import { type TestTopology, testTopology } from 'threadkeeper/testing';
import { defineWorkflow } from 'threadkeeper/workflow';
import { propertiesOf } from '../../core/kit/properties.ts';
import { seededChance } from '../../runtime/testing/seeded-chance.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('scenario/limiters');

t('two pipelines and a workflow make 1000 calls at 10 per second, with few 429s and no dead letter', async () => {
  const chance = seededChance(1);
  const accepted: { readonly by: string; readonly atMs: number }[] = [];
  let refused = 0;
  // Calls arrive unevenly, and the service allows 10 in any second.
  async function call(by: string, { signal }: { readonly signal: AbortSignal }): Promise<undefined> {
    await topology.clock.wait(20 + 30 * chance(), signal);
    const atMs = topology.clock.now();
    if (atMs - (accepted.at(-10)?.atMs ?? -Infinity) >= 1000) return void accepted.push({ by, atMs });
    refused += 1;
    throw new UnavailableError('429', { retryAfterMs: 1000 });
  }
  const events = defineHandler({ name: 'events', create: () => ({ handle: (_, context) => call('events', context) }) });
  const tasks = defineHandler({
    name: 'tasks',
    tasks: true,
    create: () => ({
      handle: () => ({ tasks: { ask: { limiter: 'api' } } }),
      runTask: (_, context) => call('tasks', context),
    }),
  });
  const steps = defineWorkflow({
    name: 'steps',
    startOn: 'job',
    async run(_, { step }) {
      for (const name of ['ask', 'check'])
        await step(name, (context) => call('steps', context), { limiter: 'api', attempts: 1 });
    },
  });
  const handlers = { events: { use: events, limiter: 'api' }, tasks: { use: tasks }, steps: { use: steps } };
  const topology: TestTopology = await testTopology({
    propagator: 'log',
    limiters: { api: { perSecond: 10 } },
    pipelines: Object.entries(handlers).map(([name, handler]) => ({
      name,
      topic: 'jobs',
      handler: { ...handler, concurrency: 20, retry: { attempts: 1 } },
    })),
  });
  await topology.publish(
    'jobs',
    Array.from({ length: 250 }, (_, n) => ({ type: 'job', partitionkey: `k${n}` })),
  );
  await topology.advance(112_000);
  assert.equal([accepted.length, topology.deadLetters()], [1000, []]);
  assert.ok(refused > 0 && refused <= 5, `${refused} calls were refused`);
  const shares = Object.keys(handlers).map((name) => accepted.slice(100, 400).filter(({ by }) => by === name).length);
  assert.equal(shares, [100, 100, 100]);
  await topology.close();
});

t("a webhook's 429 on a worker thread pauses another pipeline, and costs no attempt", async () => {
  const paths: unknown[] = [];
  const server = createServer((request, response) => {
    paths.push(request.url);
    response.writeHead(429, { 'retry-after': '3600', connection: 'close' }).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const pipelines = ['a', 'b'].map((name) => {
    const options = { url: `http://127.0.0.1:${propertiesOf(server.address()).port}/${name}` };
    return {
      name,
      topic: name,
      handler: { use: 'webhook', options, limiter: 'api', stopTimeoutMs: 0, retry: { attempts: 1 } },
    };
  });
  const ensemble = { clientPort: 0, replicas: 1, inMemory: true };
  const config = { ensemble, propagator: 'log', limiters: { api: {} }, pipelines };
  const runtime = await start({ config, log: () => {} });
  const other = () => runtime.pipelines.status().pipelines[1];
  try {
    await runtime.publish('a', { type: 'job' });
    await eventually(() => other()?.limiters?.[0]?.heldBy === 'paused');
    await runtime.publish('b', { type: 'job' });
    await eventually(() => other()?.oldestMs !== null);
    assert.equal([paths, other()?.running, runtime.pipelines.deadLetters('a')], [['/a'], 0, []]);
  } finally {
    await runtime.stop();
    server.close();
  }
});

t.run();
