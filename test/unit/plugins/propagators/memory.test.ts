import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { MemoryBudget } from '../../../../core/kit/memory-budget.ts';
import memory from '../../../../plugins/propagators/memory.ts';
import { makeBench, makePropagator } from '../../../support/plugin-bench.ts';
import { assert, suite } from '../../../support/suite.ts';

const propagator = suite('plugins/memory');

const NEVER = new AbortController().signal;

function events(count: number, from = 0): readonly CloudEvent[] {
  return Array.from({ length: count }, (_, index) => ({
    specversion: '1.0',
    id: String(from + index),
    source: '/t',
    type: 't',
    partitionkey: `k${index % 3}`,
  }));
}

async function isPending(promise: Promise<unknown>): Promise<boolean> {
  const pending = Symbol('pending');
  await new Promise((resolve) => setImmediate(resolve));
  return (await Promise.race([promise, Promise.resolve(pending)])) === pending;
}

propagator('deliveries arrive in order, with offsets from 0, and no more than requested', async () => {
  const topic = await makePropagator(memory, undefined, makeBench());
  const group = topic.subscribe('g');
  await topic.publish(events(5), NEVER);
  const first = await group.pull(3);
  const second = await group.pull(3);
  assert.equal(
    [...(first ?? []), ...(second ?? [])].map(({ offset, event }) => [offset, event.id]),
    [
      [0, '0'],
      [1, '1'],
      [2, '2'],
      [3, '3'],
      [4, '4'],
    ],
  );
});

propagator('publishing waits while a group is full', async () => {
  const topic = await makePropagator(memory, { capacity: 4 }, makeBench());
  const group = topic.subscribe('g');
  await topic.publish(events(2), NEVER);
  await topic.publish(events(2), NEVER);
  const third = topic.publish(events(2), NEVER);
  assert.ok(await isPending(third));
  const pulled = (await group.pull(4)) ?? [];
  // Pulled is not settled: the room is still taken.
  assert.ok(await isPending(third));
  await group.settle(pulled.slice(0, 2));
  await third;
});

propagator('a publisher that gives up publishes nothing, and the next one continues', async () => {
  const topic = await makePropagator(memory, { capacity: 2 }, makeBench());
  const group = topic.subscribe('g');
  await topic.publish(events(1, 0), NEVER);
  await topic.publish(events(1, 1), NEVER);
  const abort = new AbortController();
  const given = topic.publish(events(1, 50), abort.signal);
  const after = topic.publish(events(1, 2), NEVER);
  await isPending(given);
  abort.abort(new Error('gave up'));
  await assert.rejects(given, /gave up/);
  await group.settle((await group.pull(2)) ?? []);
  await after;
  assert.equal(
    (await group.pull(10))?.map(({ event }) => event.id),
    ['2'],
  );
});

propagator('every group sees every event; a second member of a group is refused', async () => {
  const topic = await makePropagator(memory, undefined, makeBench());
  const groups = [topic.subscribe('a'), topic.subscribe('b')];
  assert.throws(() => topic.subscribe('a'), /group a already has a member/);
  await topic.publish(events(2), NEVER);
  for (const group of groups) assert.is((await group.pull(10))?.length, 2);
});

propagator('a topic without consumers keeps nothing and never waits', async () => {
  const topic = await makePropagator(memory, { capacity: 2 }, makeBench());
  for (let round = 0; round < 10; round += 1) await topic.publish(events(1), NEVER);
  const late = topic.subscribe('late');
  assert.ok(await isPending(late.pull(1)));
  await topic.close();
});

propagator('closing ends an open pull with null and releases waiting publishers', async () => {
  const topic = await makePropagator(memory, { capacity: 2 }, makeBench());
  const full = topic.subscribe('full');
  const open = topic.subscribe('open');
  const waiting = open.pull(1);
  await topic.publish(events(1), NEVER);
  await waiting;
  const next = open.pull(1);
  await topic.publish(events(1), NEVER);
  await next;
  const held = topic.publish(events(1), NEVER);
  const last = open.pull(1);
  await full.close();
  await open.close();
  assert.is(await last, null);
  await held;
  assert.is(await full.pull(1), null);
});

propagator('events of a key share a partition', async () => {
  const topic = await makePropagator(memory, { partitions: 4 }, makeBench());
  const group = topic.subscribe('g');
  await topic.publish(events(30), NEVER);
  const partitions = new Map<string | null, Set<number>>();
  for (const { key, partition } of (await group.pull(100)) ?? []) {
    partitions.set(key, (partitions.get(key) ?? new Set()).add(partition));
  }
  assert.is(partitions.size, 3);
  for (const used of partitions.values()) assert.is(used.size, 1);
});

propagator('a publisher waits while large events fill capacityBytes, until they are settled', async () => {
  const topic = await makePropagator(memory, { capacityBytes: 15_000 }, makeBench());
  const group = topic.subscribe('g');
  const large = events(2).map((event) => ({ ...event, data: { lines: ['a'.repeat(10_000)] } }));
  await topic.publish(large, NEVER);
  const next = topic.publish(events(1), NEVER);
  const pulled = (await group.pull(1)) ?? [];
  assert.ok(await isPending(next));
  await group.settle(pulled);
  await next;
});

propagator('capacityBytes holds across batches, and is free again once everything is settled', async () => {
  const topic = await makePropagator(memory, { capacityBytes: 25_000 }, makeBench());
  const group = topic.subscribe('g');
  const large = events(1).map((event) => ({ ...event, data: 'a'.repeat(10_000) }));
  for (let round = 0; round < 2; round += 1) {
    for (let count = 0; count < 3; count += 1) await topic.publish(large, NEVER);
    const next = topic.publish(large, NEVER);
    assert.ok(await isPending(next));
    await group.settle((await group.pull(3)) ?? []);
    await next;
    await group.settle((await group.pull(1)) ?? []);
  }
});

propagator('lags count the unsettled events of each partition that has had any', async () => {
  const topic = await makePropagator(memory, { partitions: 4 }, makeBench());
  const group = topic.subscribe('g');
  const keyless = events(3).map(({ partitionkey: _, ...event }) => event);
  const lags = async (): Promise<unknown> => (await group.lags?.())?.map(({ lag }) => lag);
  await topic.publish(keyless, NEVER);
  await group.settle((await group.pull(3)) ?? []);
  assert.equal(await lags(), [0, 0, 0]);
  await topic.publish(keyless, NEVER);
  await topic.publish(keyless, NEVER);
  await group.settle((await group.pull(1)) ?? []);
  assert.equal(await lags(), [2, 1, 1, 1]);
});

propagator('a batch can be as large as batchMax, at the largest capacity', async () => {
  const topic = await makePropagator(memory, { capacity: 1_000_000 }, makeBench());
  const group = topic.subscribe('g');
  const batch = new Array<CloudEvent>(topic.batchMax).fill({ specversion: '1.0', id: '1', source: '/t', type: 't' });
  await topic.publish(batch, NEVER);
  await topic.publish(batch, NEVER);
  assert.is((await group.pull(1_000_000))?.length, 1_000_000);
});

propagator('data with a getter that throws is delivered, and fails no publisher', async () => {
  const topic = await makePropagator(memory, undefined, makeBench());
  const group = topic.subscribe('g');
  const data = {
    get lazy(): never {
      throw new Error('not loaded');
    },
  };
  await topic.publish(
    events(1).map((event) => ({ ...event, data })),
    NEVER,
  );
  await topic.publish(events(1), NEVER);
  assert.is((await group.pull(2))?.length, 2);
});

propagator('events count towards the memory budget, and beyond it wait only while memory is nearly full', async () => {
  let use = 0;
  const budget = new MemoryBudget(100_000, () => use);
  const bench = makeBench();
  const context = { ...bench.context, workAccount: () => budget.workAccount() };
  const topic = await makePropagator(memory, undefined, { ...bench, context });
  const group = topic.subscribe('g');
  const large = events(1).map((event) => ({ ...event, data: 'x'.repeat(30_000) }));
  await topic.publish(large, NEVER);
  await topic.publish(large, NEVER);
  use = 0.75;
  const third = topic.publish(large, NEVER);
  assert.ok(await isPending(third));
  assert.ok(budget.workBytes > 60_000);
  assert.match(topic.problem?.() ?? '', 'memory is nearly full');
  use = 0;
  await bench.clock.advance(250);
  await third;
  await group.close();
  assert.is(budget.workBytes, 0);
});

propagator.run();
