/**
 * Operators over the event log of a real runtime: what they remember and what they emit is exact while replicas end and
 * partitions change hands. (The process itself is killed in test/faults/operators-kill.test.ts.)
 */

import type { CloudEvent, EventInit } from '../../core/events/envelope/envelope.ts';
import type { StepSettings } from '../../runtime/app/config/configuration.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { eventually } from '../support/eventually.ts';
import { testPlugin } from '../support/pipelines.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/operators');
const WITHIN = { everyMs: 50 };
const log = { use: 'log', options: { partitions: 4 } };
let runtime: Runtime | null = null;

t.after.each(async () => {
  await runtime?.close();
  runtime = null;
});

async function begin(operators: readonly StepSettings[]): Promise<Runtime> {
  runtime = await start({
    config: {
      // A consumer stands for another member of the pipeline's group.
      strict: false,
      ensemble: { clientPort: 0, inMemory: true },
      pipelines: [{ name: 'p', topic: 'in', propagator: log, operators, to: 'out', handling: { batchMax: 50 } }],
    },
    log: () => undefined,
  });
  return runtime;
}

/** All that a topic shows, in the order of its partitions. */
async function readAll(reader: Runtime, topic: string): Promise<readonly CloudEvent[]> {
  const events: CloudEvent[] = [];
  await readVisible(reader, topic, ({ event }) => events.push(event));
  return events;
}

async function untilHandled(reader: Runtime): Promise<void> {
  await eventually(async () => (await reader.pipelines.lag('p')) === 0, WITHIN);
}

/** Events of keys k0 to k9 in turn, each with a number. */
function numbered(count: number): readonly EventInit[] {
  return Array.from({ length: count }, (_, n) => {
    return { type: 'n', id: `e${n}`, source: '/test', partitionkey: `k${n % 10}`, data: n };
  });
}

t('dedupe: of events that come three times each passes once, in order, while a replica ends', async () => {
  const reader = await begin([{ use: 'dedupe' }]);
  const events = numbered(600);
  for (let at = 0; at < events.length; at += 100) {
    const some = events.slice(at, at + 100);
    await reader.publish('in', some);
    if (at === 200) await reader.killReplica(2);
    await reader.publish('in', [...some, ...events.slice(0, at)].slice(0, 200));
  }
  await untilHandled(reader);
  const passed = await readAll(reader, 'out');
  assert.is(passed.length, 600);
  const last = new Map<string, number>();
  for (const { partitionkey = '', data } of passed) {
    assert.ok(
      Number(data) > (last.get(partitionkey) ?? -1),
      `${partitionkey}: ${data} after ${last.get(partitionkey)}`,
    );
    last.set(partitionkey, Number(data));
  }
});

t('join: every pair of two streams is emitted once, whichever comes first, while a replica ends', async () => {
  const side = (is: string) => ({ part: 'type', is });
  const reader = await begin([
    { use: 'join', options: { left: side('order'), right: side('payment'), withinMs: 60_000 } },
  ]);
  const time = '2024-01-01T00:00:00Z';
  const made = (type: string, n: number) => ({
    type,
    id: `${type}-${n}`,
    time,
    partitionkey: `customer ${n}`,
    data: n,
  });
  const numbers = Array.from({ length: 300 }, (_, n) => n);
  await reader.publish(
    'in',
    numbers.map((n) => made(n % 2 === 0 ? 'order' : 'payment', n)),
  );
  await reader.killReplica(1);
  await reader.publish(
    'in',
    numbers.map((n) => made(n % 2 === 0 ? 'payment' : 'order', n)),
  );
  await untilHandled(reader);
  const pairs = (await readAll(reader, 'out')).map(({ data }) => unchecked<{ left: number; right: number }>(data));
  assert.is(pairs.length, 300);
  assert.equal(
    pairs
      .map(({ left, right }) => (left === right ? left : `${left} with ${right}`))
      .sort((a, b) => Number(a) - Number(b)),
    numbers,
  );
});

t('partitions that go to another member and come back bring their state with them', async () => {
  const reader = await begin([{ use: testPlugin('counting-operator') }]);
  await reader.publish('in', numbered(200));
  await untilHandled(reader);
  const guest = await reader.consumer('in', { group: 'p', ack: 'manual' });
  await eventually(() => guest.partitions.length === 2, WITHIN);
  await guest.close();
  await reader.publish(
    'in',
    numbered(200).map((event) => ({ ...event, id: `again ${event.id}` })),
  );
  await untilHandled(reader);
  const counts = (await readAll(reader, 'out')).map(({ id }) => Number(id.split('=')[1]));
  // Ten keys, forty events of each.
  assert.equal(
    [...counts].sort((a, b) => Number(a) - Number(b)),
    Array.from({ length: 400 }, (_, n) => Math.floor(n / 10) + 1),
  );
});

t.run();
