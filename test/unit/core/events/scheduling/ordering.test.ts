/** The scheduler's rules, one by one. test/simulation/scheduler.test.ts combines them at random. */

import type { DeadLetter, Delivery } from '../../../../../core/events/contracts.ts';
import type { Moment } from '../../../../../core/events/envelope/event-times.ts';
import { Attempt } from '../../../../../core/events/scheduling/attempt.ts';
import { type HandlingLimits, NO_LIMITS } from '../../../../../core/events/scheduling/handling-limits.ts';
import { KeyedOrder } from '../../../../../core/events/scheduling/ordering.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/ordering');

/** The same time on both clocks. */
const at = (ms: number): Moment => ({ elapsedMs: ms, wallMs: ms });
const iso = (ms: number): string => new Date(ms).toISOString();

const letter: DeadLetter = {
  pipeline: 'p',
  topic: 't',
  partition: 0,
  offset: 0,
  event: null,
  attempts: 1,
  time: iso(0),
  cause: { plugin: 'x', hook: 'handler x', message: 'no' },
};

function delivery(
  offset: number,
  key: string | null,
  { partition = 0, ...times }: Record<string, unknown> = {},
): Delivery {
  const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't', ...times } as const;
  return { topic: 't', partition: Number(partition), offset, key, event };
}

function orderOf(keys: readonly (string | null)[], limits: Partial<HandlingLimits> = {}): KeyedOrder {
  const order = new KeyedOrder({ limits: { ...NO_LIMITS, ...limits } });
  order.offer(
    keys.map((key, offset) => delivery(offset, key)),
    at(0),
  );
  return order;
}

/** Everything that may start. */
function take(order: KeyedOrder, ms = 0, runMax = 100): Attempt[] {
  const taken: Attempt[] = [];
  order.wake(at(ms));
  while (order.peek(at(ms)) !== null) taken.push(...order.takeRun(runMax, at(ms)));
  return taken;
}

function first(order: KeyedOrder): Attempt {
  const [attempt] = order.takeRun(1, at(0));
  assert.ok(attempt);
  return attempt;
}

const offsets = (attempts: readonly Attempt[]): number[] => attempts.map(({ delivery }) => delivery.offset);
const retryAt = (atMs: number) => ({ atMs, attempt: 2, isAlone: false, outage: null });

/** Stores what the plan wants. @returns the offsets */
function store(order: KeyedOrder): number[] {
  const wanted = order.plan.take(100, at(0));
  for (const [id, one] of wanted.entries()) order.markStored(one, { id, as: one.as, text: null, bytes: 10 });
  return offsets(wanted.map(({ attempt }) => attempt));
}

t('a run is the next events of one key; events without a key never wait for each other', () => {
  const order = orderOf(['a', 'b', 'a', null, null]);
  const runs = [1, 2, 3, 4, 5].map(() => offsets(order.takeRun(10, at(0))));
  assert.equal(runs, [[0, 2], [1], [3], [4], []]);
});

t("a key's next event starts when the one before has its result, without waiting for the commit", () => {
  const order = orderOf(['a', 'a']);
  const running = first(order);
  assert.equal(take(order), []);
  order.end(running);
  assert.equal([offsets(take(order)), order.ended], [[1], 1]);
});

t('when a result is refused, the later ones of its key are void, and nothing starts until they are back', () => {
  const order = orderOf(['a', 'a', 'a', 'a', 'b']);
  const [refused, ended, running] = order.takeRun(3, at(0));
  assert.ok(refused && ended && running);
  order.end(refused);
  order.end(ended);
  order.voidAfter([refused]);
  order.retry(refused, retryAt(0), at(0));
  assert.equal([ended.isVoid, running.isVoid], [true, true]);
  order.putBack(running);
  assert.equal(offsets(take(order)), [4]);
  order.putBack(ended);
  const [again] = take(order);
  assert.equal([again?.delivery.offset, again?.number, ended.number], [0, 2, 1]);
});

t('a failed event waits for its retry, comes by itself, and is not overtaken', () => {
  const order = orderOf(['a', 'a', 'b']);
  const [bad, behind] = order.takeRun(10, at(0));
  assert.ok(bad && behind);
  order.retry(bad, retryAt(100), at(0));
  order.putBack(behind);
  assert.equal([offsets(take(order, 99)), order.waitMs(at(0)), order.retrying], [[2], 100, 1]);
  assert.equal([offsets(take(order, 100)), order.retrying], [[0], 0]);
  order.finish(bad);
  assert.equal(offsets(take(order, 100)), [1]);
});

t('a hold keeps a key from starting, even if its line is empty meanwhile', () => {
  const order = orderOf(['a']);
  const late = first(order);
  const release = order.hold(late);
  order.finish(late);
  order.offer([delivery(1, 'a')], at(0));
  assert.equal(take(order), []);
  release();
  assert.equal(offsets(take(order)), [1]);
});

t('an attempt that is not out cannot come back, and nothing is handed over while one is', () => {
  const order = orderOf(['a', 'b']);
  assert.throws(() => order.finish(new Attempt(0, delivery(0, 'a'))), /E1/);
  const running = first(order);
  assert.throws(() => order.takeUnsettled(), /E38/);
  order.retry(running, retryAt(50), at(0));
  assert.equal(
    order.takeUnsettled().deliveries.map(({ offset }) => offset),
    [0, 1],
  );
  assert.equal([order.held, order.waitMs(at(0)), take(order, 1e9)], [0, null, []]);
});

t('a parked key blocks its later events, other keys continue, and a release resumes it in order', () => {
  const order = orderOf(['a', 'a', 'b']);
  const poison = first(order);
  poison.number = 5;
  order.park(poison, { scope: 'key', letter });
  order.offer([delivery(3, 'a')], at(0));
  assert.equal([offsets(take(order, 1e9)), order.parked, order.parkedKeys[0]?.waiting], [[2], 3, 3]);
  assert.equal([order.release({ key: 'c' }), order.release({ key: 'a' }), order.parked], [0, 1, 0]);
  assert.equal([offsets(take(order)), poison.number], [[0, 1, 3], 1]);
});

t('a stopped partition waits as a whole, events without a key too, until its poison event is given up', () => {
  const order = orderOf(['a', 'b', null]);
  order.offer([delivery(3, 'c', { partition: 1 })], at(0));
  order.park(first(order), { scope: 'partition', letter });
  assert.equal([offsets(take(order)), order.parked, order.stoppedPartitions], [[3], 3, [0]]);
  assert.equal(order.takeParked({ partition: 1 }), []);
  const [taken] = order.takeParked({ partition: 0 });
  assert.equal([taken?.attempt.delivery.offset, taken?.letter], [0, letter]);
  assert.equal([offsets(take(order)), order.parked, order.stoppedPartitions], [[1, 2], 0, []]);
});

t('delayed events join their key by due time, then by offset', () => {
  const order = new KeyedOrder();
  const delayed = [100, 100, 50].map((ms, offset) => delivery(offset, 'a', { notbefore: iso(ms) }));
  order.offer([...delayed, delivery(3, 'a')], at(0));
  const [now] = take(order, 49);
  assert.ok(now);
  assert.equal([now.delivery.offset, order.delayed, order.waitMs(at(0))], [3, 3, 50]);
  order.finish(now);
  assert.equal(offsets(take(order, 100)), [2, 0, 1]);
});

t('expired events leave without blocking their key, whether new, waiting or delayed', () => {
  const order = new KeyedOrder();
  const never = delivery(2, 'b', { notbefore: iso(50), expiresat: iso(40) });
  order.offer([delivery(0, 'a', { expiresat: iso(10) }), delivery(1, 'a'), never], at(0));
  assert.equal(offsets(order.takeExpired()), [2]);
  assert.equal([offsets(take(order, 10)), offsets(order.takeExpired()), order.takeExpired()], [[1], [0], []]);
});

t('limits hold for running events, in all and for each key', () => {
  const order = orderOf(['a', 'a', 'a', 'b', 'b'], { concurrent: 3, perKey: { concurrent: 2, rate: null } });
  assert.equal(offsets(take(order)), [0, 1, 3]);
});

t('the common rate delays all keys, and the rate of a key only that key', () => {
  const common = orderOf(['a', 'b', 'c'], { rate: { perSecond: 10, burst: 2 } });
  assert.equal([offsets(take(common)), common.waitMs(at(0)), offsets(take(common, 100))], [[0, 1], 100, [2]]);
  const own = orderOf(['a', 'a', 'b'], { perKey: { concurrent: null, rate: { perSecond: 1, burst: 1 } } });
  const started = take(own);
  for (const attempt of started) own.finish(attempt);
  assert.equal([offsets(started), take(own), own.waitMs(at(0)), offsets(take(own, 1000))], [[0, 2], [], 1000, [1]]);
});

t('a partition that moves takes its waiting events along, and its running ones end without a trace', () => {
  const order = orderOf(['a', 'a', 'b']);
  order.offer([delivery(3, 'c', { notbefore: iso(50) }), delivery(0, 'd', { partition: 1 })], at(0));
  const [running, poison] = [first(order), first(order)];
  order.park(poison, { scope: 'partition', letter });
  order.dropPartition(0);
  assert.equal([order.held, order.parked, order.delayed, order.stoppedPartitions], [2, 0, 0, []]);
  order.offer([delivery(10, 'a')], at(0));
  assert.equal(offsets(take(order)), [0], 'the key still waits for its running event');
  order.retry(running, retryAt(1e6), at(0));
  assert.equal(offsets(take(order)), [10]);
});

t('long delays and pauses go to the index and give their credits back; short ones stay', () => {
  const order = orderOf(['a', 'b', 'a', 'b']);
  order.plan.policy = 'all';
  order.offer([delivery(4, 'c', { notbefore: iso(900) }), delivery(5, 'c', { notbefore: iso(5000) })], at(0));
  order.retry(first(order), retryAt(5000), at(0));
  order.retry(first(order), retryAt(900), at(0));
  assert.equal([store(order), order.credits, order.stored, order.storedDue], [[0, 2, 5], 3, 3, 2]);
  order.offer([delivery(6, 'a'), delivery(7, 'b')], at(0));
  assert.equal(store(order), [6]);
});

t('a slow key is stored from its running event on, but only when asked for relief', () => {
  const order = orderOf(['a', 'a', 'a', 'a', 'a', 'b']);
  order.plan.policy = 'all';
  take(order, 0, 1);
  order.plan.relieve(10, { meanMs: 1, isOutage: false });
  assert.equal(store(order), []);
  order.plan.relieve(10, { meanMs: 500, isOutage: false });
  assert.equal([store(order), order.credits], [[0, 1, 2, 3, 4], 1]);
});

t('a batch takes runs of several keys, up to its size, and an event that has failed comes alone', () => {
  const order = orderOf(['a', 'b', 'a', 'c', 'c', 'd']);
  const batch = order.takeBatch(4, at(0));
  assert.equal(offsets(batch), [0, 2, 1, 3]);
  for (const attempt of batch) {
    if (attempt.delivery.key === 'b') order.retry(attempt, retryAt(0), at(0));
    else order.finish(attempt);
  }
  order.wake(at(0));
  order.offer([delivery(6, 'e')], at(0));
  const batches = Array.from({ length: 4 }, () => offsets(order.takeBatch(4, at(0))));
  assert.equal(batches, [[5, 4], [1], [6], []]);
});

t.run();
