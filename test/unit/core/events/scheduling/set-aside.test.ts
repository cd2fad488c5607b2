/** Lines that wait behind poison events, for a time, or for a rate; and expired events. */

import type { DeadLetter, Delivery } from '../../../../../core/events/contracts.ts';
import type { Moment } from '../../../../../core/events/envelope/event-times.ts';
import { type HandlingLimits, NO_LIMITS } from '../../../../../core/events/scheduling/handling-limits.ts';
import type { Attempt } from '../../../../../core/events/scheduling/key-line.ts';
import { KeyedOrder } from '../../../../../core/events/scheduling/ordering.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const aside = suite('core/events/scheduling/set-aside');

/** The same time on both clocks. */
const at = (ms: number): Moment => ({ elapsedMs: ms, wallMs: ms });

const LETTER: DeadLetter = {
  pipeline: 'p',
  topic: 't',
  partition: 0,
  offset: 0,
  event: null,
  attempts: 1,
  time: '2024-01-01T00:00:00Z',
  cause: { plugin: 'x', hook: 'handler x', message: 'no' },
};

interface Shape {
  readonly partition?: number;
  readonly notBeforeMs?: number;
  readonly expiresAtMs?: number;
}

function delivery(
  offset: number,
  key: string | null,
  { partition = 0, notBeforeMs, expiresAtMs }: Shape = {},
): Delivery {
  const event = {
    specversion: '1.0',
    id: String(offset),
    source: '/t',
    type: 't',
    ...(notBeforeMs === undefined ? {} : { notbefore: new Date(notBeforeMs).toISOString() }),
    ...(expiresAtMs === undefined ? {} : { expiresat: new Date(expiresAtMs).toISOString() }),
  } as const;
  return { topic: 't', partition, offset, key, event };
}

function offsets(batch: readonly Attempt[]): readonly number[] {
  return batch.map(({ delivery }) => delivery.offset);
}

function only(batch: readonly Attempt[]): Attempt {
  const [attempt] = batch;
  assert.ok(attempt !== undefined && batch.length === 1);
  return attempt;
}

aside(
  'when a partition is assigned anew, its waiting events are dropped, and its running attempts end without effect',
  () => {
    const order = new KeyedOrder();
    const there = { partition: 1 };
    order.offer([delivery(0, 'a'), delivery(1, 'a'), delivery(2, 'b'), delivery(3, 'c'), delivery(4, null)], at(0));
    order.offer([delivery(5, 'd', { notBeforeMs: 50 }), delivery(0, 'e', there), delivery(1, 'e', there)], at(0));
    order.offer([delivery(2, 'f', { ...there, notBeforeMs: 50 })], at(0));
    const [a, , b, c, d, e] = order.take(6, at(0));
    assert.ok(a && b && c && d && e);
    order.stop(b, LETTER);
    order.retry(c, { atMs: 10, attempt: 2 });
    order.dropPartition(0);
    assert.equal([order.parked, order.stoppedPartitions, order.delayed], [0, [], 1]);
    order.park(a, LETTER);
    order.offer([delivery(0, 'a'), delivery(3, 'c')], at(0));
    assert.equal(offsets(order.take(10, at(0))), [3]);
  },
);

aside('a parked key blocks its later events, other keys continue, and a release resumes it in order', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a'), delivery(1, 'a'), delivery(2, 'b')], at(0));
  order.park(only(order.take(1, at(0))), LETTER);
  order.offer([delivery(3, 'a')], at(0));
  assert.equal(offsets(order.take(10, at(1e9))), [2]);
  assert.equal([order.parked, order.held, order.waitMs(at(0))], [3, 4, null]);
  assert.equal(
    order.parkedKeys.map(({ scope, key, waiting }) => [scope, key, waiting]),
    [['key', 'a', 3]],
  );
  assert.equal([order.release({ key: 'a' }), order.parked], [1, 0]);
  const again = only(order.take(10, at(0)));
  assert.equal([again.delivery.offset, again.attempt], [0, 1]);
  order.finish(again);
  assert.equal(offsets(order.take(10, at(0))), [1, 3]);
});

aside('giving up a parked event leaves the events behind it in place', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a'), delivery(1, 'a')], at(0));
  order.park(only(order.take(1, at(0))), LETTER);
  const [taken] = order.takeParked({});
  assert.equal([taken?.attempt.delivery.offset, taken?.letter], [0, LETTER]);
  assert.equal(offsets(order.take(10, at(0))), [], 'its successor waits until it is settled');
  if (taken !== undefined) order.finish(taken.attempt);
  assert.equal(offsets(order.take(10, at(0))), [1]);
});

aside('an event before the poison event that comes back later still goes first', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a'), delivery(1, 'a')], at(0));
  const [first, poison] = order.take(10, at(0));
  assert.ok(first && poison);
  order.park(poison, LETTER);
  order.retry(first, { atMs: 0, attempt: 2 });
  assert.equal([order.take(10, at(0)), order.parked], [[], 2]);
  order.release({});
  const again = only(order.take(10, at(0)));
  assert.is(again.delivery.offset, 0);
  order.finish(again);
  assert.equal(offsets(order.take(10, at(0))), [1]);
});

aside('a stopped partition waits as a whole, including events without a key; other partitions continue', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a'), delivery(1, 'b'), delivery(2, null), delivery(3, 'c', { partition: 1 })], at(0));
  order.stop(only(order.take(1, at(0))), LETTER);
  assert.equal(offsets(order.take(10, at(0))), [3]);
  order.offer([delivery(4, 'b'), delivery(5, null)], at(0));
  assert.equal(offsets(order.take(10, at(0))), []);
  assert.equal([order.parked, order.stoppedPartitions], [5, [0]]);
  const [released] = order.takeParked({ partition: 0 });
  assert.ok(released);
  order.finish(released.attempt);
  assert.equal([...offsets(order.take(10, at(0)))].sort(), [1, 2, 4, 5]);
  assert.equal([order.parked, order.stoppedPartitions], [0, []]);
});

aside('a poison event without a key blocks no others', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, null), delivery(1, null)], at(0));
  order.park(only(order.take(1, at(0))), LETTER);
  assert.equal(offsets(order.take(10, at(0))), [1]);
  assert.is(order.takeParked({ key: null }).length, 1);
});

aside('a selection releases only the events that match', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a'), delivery(1, 'b', { partition: 1 })], at(0));
  for (const attempt of order.take(10, at(0))) order.park(attempt, LETTER);
  assert.is(order.takeParked({ key: 'c' }).length, 0);
  assert.is(order.takeParked({ partition: 1 }).length, 1);
  assert.equal(
    order.parkedKeys.map(({ key }) => key),
    ['a'],
  );
});

aside('a delayed event starts when it is due; earlier events of its key and others go first', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a', { notBeforeMs: 100 }), delivery(1, 'a'), delivery(2, 'b')], at(0));
  assert.equal([order.delayed, order.waitMs(at(0))], [1, 100]);
  const early = order.take(10, at(99));
  assert.equal(offsets(early), [1, 2]);
  for (const attempt of early) order.finish(attempt);
  order.offer([delivery(3, 'a', { notBeforeMs: 100 }), delivery(4, 'a', { notBeforeMs: 50 })], at(99));
  assert.equal(offsets(order.take(10, at(100))), [4, 0, 3], 'by due time, then by offset');
  assert.is(order.delayed, 0);
});

aside('a delayed event that is retried is not overtaken by later ones', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a', { notBeforeMs: 10 }), delivery(1, 'a')], at(0));
  order.offer([], at(10));
  const [one, delayed] = order.take(10, at(10));
  assert.ok(one && delayed);
  assert.equal(offsets([one, delayed]), [1, 0]);
  order.retry(delayed, { atMs: 0, attempt: 1 });
  order.retry(one, { atMs: 20, attempt: 2 });
  const again = order.take(10, at(20));
  assert.equal(offsets(again), [1]);
});

aside('expired events are returned as expired, whether new, waiting or delayed', () => {
  const order = new KeyedOrder();
  order.offer(
    [
      delivery(0, 'a', { expiresAtMs: 10 }),
      delivery(1, 'a'),
      delivery(2, 'a', { expiresAtMs: 15 }),
      delivery(3, 'b', { notBeforeMs: 50, expiresAtMs: 40 }),
    ],
    at(0),
  );
  assert.equal(offsets(order.takeExpired()), [3], 'it could never start in time');
  assert.equal(offsets(order.take(1, at(10))), [1]);
  assert.equal(offsets(order.takeExpired()), [0]);
  assert.equal(order.takeExpired(), []);
  assert.is(order.held, 4);
});

aside('an expired event does not block its key', () => {
  const order = new KeyedOrder();
  order.offer([delivery(0, 'a', { expiresAtMs: 5 }), delivery(1, 'a')], at(10));
  const [expired] = order.takeExpired();
  assert.ok(expired);
  const next = only(order.take(10, at(10)));
  order.finish(expired);
  assert.equal(offsets(order.take(10, at(10))), []);
  order.finish(next);
  assert.is(order.held, 0);
});

function limited(limits: Partial<HandlingLimits>): KeyedOrder {
  return new KeyedOrder({ ...NO_LIMITS, ...limits });
}

aside('concurrency limits hold, in all and for each key', () => {
  const order = limited({ concurrent: 3, perKey: { concurrent: 2, rate: null } });
  order.offer(
    [0, 1, 2, 3, 4, 5].map((offset) => delivery(offset, offset < 4 ? 'a' : 'b')),
    at(0),
  );
  const batch = order.take(10, at(0));
  assert.equal(offsets(batch), [0, 1, 4]);
  assert.equal(order.take(10, at(0)), []);
  for (const attempt of batch) order.finish(attempt);
  assert.is(order.take(10, at(0)).length, 3);
});

aside('the common rate delays all keys until the next token, and reports when that is', () => {
  const order = limited({ rate: { perSecond: 10, burst: 2 } });
  order.offer(
    [0, 1, 2].map((offset) => delivery(offset, `k${offset}`)),
    at(0),
  );
  assert.equal(offsets(order.take(10, at(0))), [0, 1]);
  assert.equal([order.take(10, at(50)), order.waitMs(at(0))], [[], 100]);
  assert.equal(offsets(order.take(10, at(100))), [2]);
  assert.is(order.waitMs(at(0)), null);
});

aside('the rate of one key delays only that key', () => {
  const order = limited({ perKey: { concurrent: null, rate: { perSecond: 1, burst: 1 } } });
  order.offer([delivery(0, 'a'), delivery(1, 'a'), delivery(2, 'b')], at(0));
  const first = order.take(10, at(0));
  assert.equal(offsets(first), [0, 2]);
  for (const attempt of first) order.finish(attempt);
  assert.equal([order.take(10, at(0)), order.waitMs(at(0))], [[], 1000]);
  assert.equal(offsets(order.take(10, at(1000))), [1]);
});

/** Combines bursts, failures, parking, stopping, releases, delays, expiry and limits. */
aside('in random runs every event has one outcome, keys keep their order, and all counters return to zero', () => {
  for (const seed of seedsToPlay(60)) simulate(seed);
});

function simulate(seed: number): void {
  const chance = mulberry(seed);
  const order = limited({
    concurrent: chance() < 0.5 ? 6 : null,
    rate: chance() < 0.5 ? { perSecond: 400, burst: 5 } : null,
    perKey: { concurrent: chance() < 0.5 ? 2 : null, rate: chance() < 0.5 ? { perSecond: 200, burst: 2 } : null },
  });
  const all = Array.from({ length: 60 }, (_, offset) => {
    const key = chance() < 0.2 ? null : `k${Math.floor(chance() * 4)}`;
    const partition = key === 'k0' || key === 'k1' ? 1 : 0;
    const delayed = chance() < 0.2 ? { notBeforeMs: Math.floor(chance() * 200) } : {};
    const expiring = chance() < 0.2 ? { expiresAtMs: 50 + Math.floor(chance() * 200) } : {};
    return delivery(offset, key, { partition, ...delayed, ...expiring });
  });
  const out = new Set<Attempt>();
  const done: Attempt[] = [];
  let finished = 0;
  let offered = 0;
  for (let nowMs = 0; finished < all.length; nowMs += 1) {
    assert.ok(nowMs < 20_000, `seed ${seed} stands still at ${finished}`);
    if (offered < all.length && chance() < 0.3) {
      const count = 1 + Math.floor(chance() * 10);
      order.offer(all.slice(offered, offered + count), at(nowMs));
      offered = Math.min(all.length, offered + count);
    }
    for (const attempt of order.take(1 + Math.floor(chance() * 5), at(nowMs))) {
      const { key } = attempt.delivery;
      const others = [...out].filter(({ delivery }) => key !== null && delivery.key === key);
      assert.ok(
        others.every(({ turn }) => turn < attempt.turn),
        `seed ${seed}: ${key} is out of order`,
      );
      const before = done.filter(({ delivery }) => key !== null && delivery.key === key);
      assert.ok(
        before.every(({ turn }) => turn < attempt.turn),
        `seed ${seed}: ${key} was overtaken`,
      );
      out.add(attempt);
    }
    for (const attempt of order.takeExpired()) {
      order.finish(attempt);
      finished += 1;
    }
    // The attempts of a key come back in order, as from one thread.
    const stays = new Set<string>();
    const failed = new Set<string>();
    for (const attempt of [...out]) {
      const name = attempt.delivery.key ?? `none-${attempt.delivery.offset}`;
      if (stays.has(name) || (!failed.has(name) && chance() < 0.3)) {
        stays.add(name);
        continue;
      }
      out.delete(attempt);
      const draw = chance();
      if (failed.has(name)) order.retry(attempt, { atMs: 0, attempt: attempt.attempt });
      else if (draw < 0.15)
        order.retry(attempt, { atMs: nowMs + Math.floor(chance() * 20), attempt: attempt.attempt + 1 });
      else if (draw < 0.2) order.park(attempt, LETTER);
      else if (draw < 0.25) order.stop(attempt, LETTER);
      else {
        order.finish(attempt);
        finished += 1;
        done.push(attempt);
        continue;
      }
      failed.add(name);
    }
    // A later event that failed would overtake one still running, so the rest of the key keeps running too.
    if (chance() < 0.1) {
      const selection = chance() < 0.5 ? {} : { partition: chance() < 0.5 ? 0 : 1 };
      if (chance() < 0.5) order.release(selection);
      else {
        for (const { attempt } of order.takeParked(selection)) {
          order.finish(attempt);
          finished += 1;
          done.push(attempt);
        }
      }
    }
    assert.ok(order.parked >= 0 && order.parked + order.delayed <= order.held, `seed ${seed}: counters`);
  }
  assert.equal([order.held, order.parked, order.delayed, order.parkedKeys.length], [0, 0, 0, 0], `seed ${seed}`);
  assert.equal([order.stoppedPartitions, order.waitMs(at(0))], [[], null], `seed ${seed}`);
}

function mulberry(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

aside.run();
