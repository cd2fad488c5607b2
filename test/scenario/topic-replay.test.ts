/**
 * A recorded topic goes through a pipeline again, over the durable log: with a restart in the middle each event once, keys in
 * order, and the handler's effects are those of the first time.
 */

import { join } from 'node:path';
import type { EventInit } from '../../core/events/envelope/envelope.ts';
import type { PipelineSettings } from '../../runtime/app/config/configuration.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { visibleIn } from '../support/topic-progress.ts';

const t = suite('scenario/topic replay');

const KEYS = 5;
const EVENTS = 200;
const directory = makeTemporaryDirectory('topic-replay');
let runtime: Runtime | null = null;
const lines: string[] = [];

t.after(async () => {
  await runtime?.close();
  directory.remove();
});

async function begin(pipelines: readonly PipelineSettings[]): Promise<Runtime> {
  runtime = await start({
    config: { ensemble: { clientPort: 0, replicas: 3, dataDir: join(directory.path, 'data') }, pipelines },
    log: (_level, text) => void lines.push(text),
  });
  return runtime;
}

async function end(): Promise<void> {
  await runtime?.close();
  runtime = null;
}

const SOURCE = { name: 'source', topic: 'orders', propagator: { use: 'log', options: { partitions: 3 } } };
const replay = (options: object) => ({
  name: 'again',
  topic: 'orders-again',
  generator: { use: 'topic-replay', options: { topic: 'orders', times: 'event', ...options } },
  propagator: { use: 'log', options: { partitions: 3 } },
});

/** Half of them on the first of January, half an hour later. */
function orders(): readonly EventInit[] {
  return Array.from({ length: EVENTS }, (_, index) => {
    const time = new Date(Date.UTC(2024, 0, 1, index < EVENTS / 2 ? 0 : 1)).toISOString();
    return { type: 'order', id: `o${index}`, partitionkey: `k${index % KEYS}`, time, data: index };
  });
}

t('an interrupted replay continues after a restart and publishes each event once, in order', async () => {
  const first = await begin([SOURCE]);
  await first.publish('orders', orders());
  await end();
  const second = await begin([SOURCE, replay({})]);
  await eventually(async () => (await visibleIn(second, 'orders-again')) === EVENTS / 2);
  // What is published from now on is not of this replay.
  await second.publish('orders', [{ type: 'order', id: 'late', partitionkey: 'k0', time: '2024-01-01T02:00:00Z' }]);
  await second.killReplica('leader');
  await end();
  const third = await begin([SOURCE, replay({ speed: 'max' })]);
  await eventually(async () => (await visibleIn(third, 'orders-again')) === EVENTS);
  await eventually(() => third.pipelines.status().pipelines.some(({ generator }) => generator === 'ended'));
  const consumer = await third.consumer('orders-again', { group: 'check', ack: 'manual' });
  const byKey = new Map<string, number[]>();
  const marks = new Set<unknown>();
  for (let seen = 0; seen < EVENTS;) {
    const pulled = (await consumer.pull()) ?? [];
    seen += pulled.length;
    await consumer.settle(pulled);
    for (const { key, event } of pulled) {
      byKey.set(key ?? '', [...(byKey.get(key ?? '') ?? []), Number(event.data)]);
      marks.add(event.replayof);
      assert.match(event.id, /^o\d+~again\./);
    }
  }
  await consumer.close();
  assert.is(marks.size, EVENTS, 'each event once');
  for (let key = 0; key < KEYS; key += 1) {
    const expected = Array.from({ length: EVENTS / KEYS }, (_, index) => key + index * KEYS);
    assert.equal(byKey.get(`k${key}`), expected, `k${key}`);
  }
  assert.equal(
    lines.filter((line) => line.includes('topic-replay') && !line.includes('set gapMsMax')),
    [],
  );
});

t('a replay of a missing topic is failing with the reason, and starts once the topic exists', async () => {
  await end();
  const made = await begin([replay({ topic: 'returns', speed: 'max' })]);
  const replayed = () => made.pipelines.status().pipelines.find(({ name }) => name === 'again');
  await eventually(() => replayed()?.generator === 'failing');
  assert.match(String(replayed()?.generatorProblem), /there is no topic returns/);
  const returns = { name: 'returns', topic: 'returns', propagator: { use: 'log' } };
  await made.liveConfig.apply({ content: { pipelines: [replay({ topic: 'returns', speed: 'max' }), returns] } });
  await eventually(() => replayed()?.generator === 'ended');
});

t.run();
