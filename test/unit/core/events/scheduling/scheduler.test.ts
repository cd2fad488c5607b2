/** The scheduler's rules, one by one. test/simulation/scheduler.test.ts combines them at random. */

import type { DeadLetter, Delivery } from '../../../../../core/events/contracts.ts';
import type { Instant } from '../../../../../core/events/envelope/event-times.ts';
import { type HandlingLimits, NO_LIMITS } from '../../../../../core/events/scheduling/handling-limits.ts';
import { PendingEvent } from '../../../../../core/events/scheduling/pending-event.ts';
import { Scheduler } from '../../../../../core/events/scheduling/scheduler.ts';
import { AS_DELAYED } from '../../../../../core/events/state/record-format.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/scheduling/scheduler');

/** The same time on both clocks. */
const at = (ms: number): Instant => ({ elapsedMs: ms, wallMs: ms });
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

function schedulerOf(keys: readonly (string | null)[], limits: Partial<HandlingLimits> = {}): Scheduler {
  const scheduler = new Scheduler({ limits: { ...NO_LIMITS, ...limits } });
  scheduler.offer(
    keys.map((key, offset) => delivery(offset, key)),
    at(0),
  );
  return scheduler;
}

/** Everything that may start. */
function take(scheduler: Scheduler, ms = 0, runMax = 100): PendingEvent[] {
  const taken: PendingEvent[] = [];
  scheduler.wake(at(ms));
  while (scheduler.peek(at(ms)) !== null) taken.push(...scheduler.takeRun(runMax, at(ms)));
  return taken;
}

function first(scheduler: Scheduler): PendingEvent {
  const [attempt] = scheduler.takeRun(1, at(0));
  assert.ok(attempt);
  return attempt;
}

const offsets = (attempts: readonly PendingEvent[]): number[] => attempts.map(({ delivery }) => delivery.offset);
const retryAt = (atMs: number) => ({ atMs, attempt: 2, isAlone: false, outage: null });

/** Stores what the plan wants. @returns the offsets */
function store(scheduler: Scheduler): number[] {
  const wanted = scheduler.index.take(100);
  for (const [id, { event, as, dueMs }] of wanted.entries())
    scheduler.onStored(event, { id, home: 0, as, dueMs, text: null, bytes: 10 });
  return offsets(wanted.map(({ event }) => event));
}

const parked = ({ counts }: Scheduler): number => counts.parked + counts.blocked;

t('a run is the next events of one key; events without a key never wait for each other', () => {
  const scheduler = schedulerOf(['a', 'b', 'a', null, null]);
  const runs = [1, 2, 3, 4, 5].map(() => offsets(scheduler.takeRun(10, at(0))));
  assert.equal(runs, [[0, 2], [1], [3], [4], []]);
});

t("a key's next event starts when the one before has its result, without waiting for the commit", () => {
  const scheduler = schedulerOf(['a', 'a']);
  const running = first(scheduler);
  assert.equal(take(scheduler), []);
  scheduler.end(running);
  assert.equal([offsets(take(scheduler)), scheduler.counts.committing], [[1], 1]);
});

t('when a result is refused, the later ones of its key are stale, and nothing starts until they are back', () => {
  const scheduler = schedulerOf(['a', 'a', 'a', 'a', 'b']);
  const [refused, ended, running] = scheduler.takeRun(3, at(0));
  assert.ok(refused && ended && running);
  scheduler.end(refused);
  scheduler.end(ended);
  scheduler.invalidateAfter([refused]);
  scheduler.retry(refused, retryAt(0), at(0));
  assert.equal([ended.status === 'stale', running.status === 'stale'], [true, true]);
  scheduler.putBack(running);
  assert.equal(offsets(take(scheduler)), [4]);
  scheduler.putBack(ended);
  const [again] = take(scheduler);
  assert.equal([again?.delivery.offset, again?.attempt, ended.attempt], [0, 2, 1]);
});

t('a failed event waits for its retry, comes by itself, and is not overtaken', () => {
  const scheduler = schedulerOf(['a', 'a', 'b']);
  const [bad, behind] = scheduler.takeRun(10, at(0));
  assert.ok(bad && behind);
  scheduler.retry(bad, retryAt(100), at(0));
  scheduler.putBack(behind);
  assert.equal([offsets(take(scheduler, 99)), scheduler.waitMs(at(0)), scheduler.counts.retrying], [[2], 100, 1]);
  assert.equal([offsets(take(scheduler, 100)), scheduler.counts.retrying], [[0], 0]);
  scheduler.finish(bad);
  assert.equal(offsets(take(scheduler, 100)), [1]);
});

t('a hold keeps a key from starting, even if its queue is empty meanwhile', () => {
  const scheduler = schedulerOf(['a']);
  const late = first(scheduler);
  const release = scheduler.hold(late);
  scheduler.finish(late);
  scheduler.offer([delivery(1, 'a')], at(0));
  assert.equal(take(scheduler), []);
  release();
  assert.equal(offsets(take(scheduler)), [1]);
});

t('an event that is not out cannot come back, and the settings cannot change while one is', () => {
  const scheduler = schedulerOf(['a', 'b']);
  assert.throws(() => scheduler.finish(new PendingEvent(0, delivery(0, 'a'))), /E1/);
  first(scheduler);
  assert.throws(() => scheduler.configure({}), /E38/);
});

t('new settings keep a backoff and its attempt, retry what is parked, and can join the keys of a partition', () => {
  const scheduler = schedulerOf(['a', 'b', 'c', 'b']);
  const [retried, poison] = [first(scheduler), first(scheduler)];
  scheduler.retry(retried, retryAt(5000), at(0));
  scheduler.park(poison, { scope: 'key', letter });
  scheduler.configure({ by: 'partition' });
  assert.equal([take(scheduler, 4999), parked(scheduler)], [[], 0]);
  assert.equal([offsets(take(scheduler, 5000)), retried.attempt], [[0], 2]);
  scheduler.finish(retried);
  assert.equal(offsets(take(scheduler, 5000)), [1, 2, 3]);
});

t('setting the wall clock moves delayed events, but not retries', () => {
  const scheduler = schedulerOf(['a']);
  scheduler.offer([delivery(1, 'b', { notbefore: iso(60_000) })], at(0));
  scheduler.retry(first(scheduler), retryAt(1000), at(0));
  const later = { elapsedMs: 10, wallMs: 3_600_000 };
  scheduler.wake(later);
  assert.equal(
    [offsets(scheduler.takeRun(1, later)), scheduler.peek(later), scheduler.waitMs(later)],
    [[1], null, 990],
  );
});

t('a parked key blocks its later events, other keys continue, and a release resumes it in order', () => {
  const scheduler = schedulerOf(['a', 'a', 'b']);
  const poison = first(scheduler);
  poison.attempt = 5;
  scheduler.park(poison, { scope: 'key', letter });
  scheduler.offer([delivery(3, 'a')], at(0));
  assert.equal([offsets(take(scheduler, 1e9)), parked(scheduler), scheduler.parked.keys()[0]?.waiting], [[2], 3, 3]);
  assert.equal([scheduler.unpark({ key: 'c' }), scheduler.unpark({ key: 'a' }), parked(scheduler)], [0, 1, 0]);
  assert.equal([offsets(take(scheduler)), poison.attempt], [[0, 1, 3], 1]);
});

t('a stopped partition waits as a whole, events without a key too, until its poison event is given up', () => {
  const scheduler = schedulerOf(['a', 'b', null]);
  scheduler.offer([delivery(3, 'c', { partition: 1 })], at(0));
  scheduler.park(first(scheduler), { scope: 'partition', letter });
  assert.equal([offsets(take(scheduler)), parked(scheduler), scheduler.parked.stoppedPartitions], [[3], 3, [0]]);
  assert.equal(scheduler.takeParked({ partition: 1 }), []);
  const [taken] = scheduler.takeParked({ partition: 0 });
  assert.equal([taken?.event.delivery.offset, taken?.letter], [0, letter]);
  assert.equal([offsets(take(scheduler)), parked(scheduler), scheduler.parked.stoppedPartitions], [[1, 2], 0, []]);
});

t('delayed events join their key by due time, then by offset', () => {
  const scheduler = new Scheduler();
  const delayed = [100, 100, 50].map((ms, offset) => delivery(offset, 'a', { notbefore: iso(ms) }));
  scheduler.offer([...delayed, delivery(3, 'a')], at(0));
  const [now] = take(scheduler, 49);
  assert.ok(now);
  assert.equal([now.delivery.offset, scheduler.counts.delayed, scheduler.waitMs(at(0))], [3, 3, 50]);
  scheduler.finish(now);
  assert.equal(offsets(take(scheduler, 100)), [2, 0, 1]);
});

t('expired events leave without blocking their key, whether new, waiting or delayed', () => {
  const scheduler = new Scheduler();
  const never = delivery(2, 'b', { notbefore: iso(50), expiresat: iso(40) });
  scheduler.offer([delivery(0, 'a', { expiresat: iso(10) }), delivery(1, 'a'), never], at(0));
  assert.equal(offsets(scheduler.takeExpired()), [2]);
  assert.equal(
    [offsets(take(scheduler, 10)), offsets(scheduler.takeExpired()), scheduler.takeExpired()],
    [[1], [0], []],
  );
});

t('limits hold for running events, in all and for each key', () => {
  const scheduler = schedulerOf(['a', 'a', 'a', 'b', 'b'], { concurrent: 3, perKey: { concurrent: 2, rate: null } });
  assert.equal(offsets(take(scheduler)), [0, 1, 3]);
});

t('the common rate delays all keys, and the rate of a key only that key', () => {
  const common = schedulerOf(['a', 'b', 'c'], { rate: { perSecond: 10, burst: 2 } });
  assert.equal([offsets(take(common)), common.waitMs(at(0)), offsets(take(common, 100))], [[0, 1], 100, [2]]);
  const own = schedulerOf(['a', 'a', 'b'], { perKey: { concurrent: null, rate: { perSecond: 1, burst: 1 } } });
  const started = take(own);
  for (const attempt of started) own.finish(attempt);
  assert.equal([offsets(started), take(own), own.waitMs(at(0)), offsets(take(own, 1000))], [[0, 2], [], 1000, [1]]);
});

t('a partition that moves takes its waiting events along, and its running ones end without a trace', () => {
  const scheduler = schedulerOf(['a', 'a', 'b']);
  scheduler.offer([delivery(3, 'c', { notbefore: iso(50) }), delivery(0, 'd', { partition: 1 })], at(0));
  const [running, poison] = [first(scheduler), first(scheduler)];
  scheduler.park(poison, { scope: 'partition', letter });
  scheduler.dropPartition(0);
  assert.equal(
    [scheduler.totals.unfinished, parked(scheduler), scheduler.counts.delayed, scheduler.parked.stoppedPartitions],
    [2, 0, 0, []],
  );
  scheduler.offer([delivery(10, 'a')], at(0));
  assert.equal(offsets(take(scheduler)), [0], 'the key still waits for its running event');
  scheduler.retry(running, retryAt(1e6), at(0));
  assert.equal(offsets(take(scheduler)), [10]);
});

t('long delays and pauses go to the index and give their credits back; short ones stay', () => {
  const scheduler = schedulerOf(['a', 'b', 'a', 'b']);
  scheduler.index.policy = 'all';
  scheduler.offer([delivery(4, 'c', { notbefore: iso(900) }), delivery(5, 'c', { notbefore: iso(5000) })], at(0));
  scheduler.retry(first(scheduler), retryAt(5000), at(0));
  scheduler.retry(first(scheduler), retryAt(900), at(0));
  assert.equal(
    [store(scheduler), scheduler.totals.credits, scheduler.totals.stored, scheduler.totals.storedDue],
    [[0, 2, 5], 3, 3, 2],
  );
  scheduler.offer([delivery(6, 'a'), delivery(7, 'b')], at(0));
  assert.equal(store(scheduler), [6]);
});

t('a slow key is stored from its running event on, but only when asked for relief', () => {
  const scheduler = schedulerOf(['a', 'a', 'a', 'a', 'a', 'b']);
  scheduler.index.policy = 'all';
  take(scheduler, 0, 1);
  scheduler.index.relieve(10, { meanMs: 1 });
  assert.equal(store(scheduler), []);
  scheduler.index.relieve(10, { meanMs: 500 });
  assert.equal([store(scheduler), scheduler.totals.credits], [[0, 1, 2, 3, 4], 1]);
});

/** Timers for these keys come due at 100 ms, when their partition ends at the offset `end`. */
function withDueTimers(keys: readonly string[], end: number): Scheduler {
  const scheduler = new Scheduler({ hasTimers: true });
  for (const key of keys) scheduler.timers.set({ partition: 0, key }, 100);
  scheduler.wake(at(100));
  scheduler.timers.markEnd(0, { atMs: 100, end });
  return scheduler;
}

t('a timer runs after the events that were stored before it came due, and before the later ones', () => {
  const scheduler = withDueTimers(['a'], 2);
  assert.equal([take(scheduler, 100), scheduler.timers.overdue?.unread], [[], 2]);
  scheduler.offer(
    [0, 1, 2].map((offset) => delivery(offset, 'a')),
    at(200),
  );
  const order: number[] = [];
  for (let run = take(scheduler, 200); run.length > 0; run = take(scheduler, 200)) {
    order.push(...offsets(run));
    scheduler.timers.set({ partition: 0, key: 'a' }, order.includes(-1) ? null : 100);
    for (const event of run) scheduler.finish(event);
  }
  assert.equal([order, scheduler.totals.unfinished, scheduler.counts.armed], [[0, 1, -1, 2], 0, 0]);
});

t('a partition that is not read holds up only its own timers', () => {
  const scheduler = withDueTimers(['a'], 5);
  scheduler.timers.set({ partition: 1, key: 'b' }, 150);
  scheduler.wake(at(150));
  scheduler.timers.markEnd(1, { atMs: 150, end: 0 });
  assert.equal([take(scheduler, 150).map(({ delivery }) => delivery.key), [...scheduler.timers.behind]], [['b'], [0]]);
});

t('a new event waits behind a bounded number of due timers, and timers take turns with a backlog of events', () => {
  const scheduler = withDueTimers(
    Array.from({ length: 10_000 }, (_, n) => `timer ${n}`),
    0,
  );
  scheduler.peek(at(100));
  scheduler.offer(
    Array.from({ length: 1000 }, (_, n) => delivery(n, `event ${n}`)),
    at(100),
  );
  const firsts = offsets(take(scheduler, 100).slice(0, 2000));
  assert.equal([firsts.indexOf(0), firsts.filter((offset) => offset >= 0).length], [257, 872]);
});

t('after the clock is set back, a timer that comes due again needs a new mark', () => {
  const scheduler = withDueTimers([], 0);
  scheduler.timers.markEnd(0, { atMs: 9000, end: 0 });
  scheduler.wake({ elapsedMs: 9000, wallMs: 1000 });
  scheduler.timers.set({ partition: 0, key: 'a' }, 2000);
  const now = { elapsedMs: 10_000, wallMs: 2000 };
  scheduler.wake(now);
  assert.equal([scheduler.peek(now), scheduler.timers.needsMark(0)], [null, true]);
});

t('events from the index have no credits, and still wait while thousands of results are uncommitted', () => {
  const scheduler = new Scheduler();
  const waiting = Array.from({ length: 5000 }, (_, id) => ({
    partition: 0,
    delivery: delivery(id, `key-${id}`),
    stored: { id, home: 0, as: AS_DELAYED, dueMs: 0, text: null, bytes: 1 },
  }));
  scheduler.restore(waiting, at(0));
  const ended: PendingEvent[] = [];
  const handleAll = (): void => {
    for (scheduler.wake(at(0)); scheduler.peek(at(0)) !== null; scheduler.wake(at(0))) {
      const event = first(scheduler);
      scheduler.end(event);
      ended.push(event);
    }
  };
  handleAll();
  assert.is(ended.length, 4096);
  for (const event of ended) scheduler.finish(event);
  handleAll();
  assert.is(ended.length, 5000);
});

t.run();
