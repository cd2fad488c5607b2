import type { DeadLetter, Delivery } from '../../../../../core/events/contracts.ts';
import type { Moment } from '../../../../../core/events/envelope/event-times.ts';
import type { Attempt } from '../../../../../core/events/scheduling/key-line.ts';
import { KeyedOrder } from '../../../../../core/events/scheduling/ordering.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const ordering = suite('core/events/scheduling/ordering');

/** The same time on both clocks. */
const at = (ms: number): Moment => ({ elapsedMs: ms, wallMs: ms });

function delivery(offset: number, key: string | null): Delivery {
  const event = { specversion: '1.0', id: String(offset), source: '/t', type: 't' } as const;
  return { topic: 't', partition: 0, offset, key, event };
}

function deliveries(keys: readonly (string | null)[]): readonly Delivery[] {
  return keys.map((key, offset) => delivery(offset, key));
}

function offsets(batch: readonly Attempt[]): readonly number[] {
  return batch.map(({ delivery }) => delivery.offset);
}

ordering('while events of a key are running its later events wait, and other keys continue', () => {
  const order = new KeyedOrder();
  order.offer(deliveries(['a', 'a', 'b']), at(0));
  const first = order.take(1, at(0));
  assert.equal(offsets(first), [0]);
  assert.equal(offsets(order.take(10, at(0))), [2]);
  assert.equal(offsets(order.take(10, at(0))), []);
  for (const attempt of first) order.finish(attempt);
  assert.equal(offsets(order.take(10, at(0))), [1]);
});

ordering('events of one key may share a batch, in order', () => {
  const order = new KeyedOrder();
  order.offer(deliveries(['a', 'b', 'a', 'a']), at(0));
  assert.equal(offsets(order.take(10, at(0))), [0, 2, 3, 1]);
});

ordering('events without a key never wait for each other', () => {
  const order = new KeyedOrder();
  order.offer(deliveries([null, null, null]), at(0));
  assert.equal(offsets(order.take(1, at(0))), [0]);
  assert.equal(offsets(order.take(1, at(0))), [1]);
  assert.equal(offsets(order.take(1, at(0))), [2]);
});

ordering('a failed event waits for its retry, comes alone, and is not overtaken', () => {
  const order = new KeyedOrder();
  order.offer(deliveries(['a', 'a', 'b']), at(0));
  const [bad, skipped, other] = order.take(10, at(0));
  assert.ok(bad && skipped && other);
  order.retry(skipped, { atMs: 0, attempt: 1 });
  order.retry(bad, { atMs: 100, attempt: 2 });
  order.finish(other);
  assert.is(order.waitMs(at(0)), 100);
  assert.equal(order.take(10, at(99)), []);
  const again = order.take(10, at(100));
  assert.equal(
    again.map(({ delivery, attempt }) => [delivery.offset, attempt]),
    [[0, 2]],
  );
  for (const attempt of again) order.finish(attempt);
  assert.equal(offsets(order.take(10, at(100))), [1]);
});

ordering('events that come back unhandled start again before those that arrived meanwhile', () => {
  const order = new KeyedOrder();
  order.offer(deliveries(['a', 'a', 'a', 'a']), at(0));
  const taken = order.take(3, at(0));
  for (const [index, attempt] of taken.toReversed().entries()) {
    order.retry(attempt, { atMs: 0, attempt: 1 });
    order.offer([delivery(4 + index, 'a')], at(0));
  }
  assert.equal(offsets(order.take(6, at(0))), [0, 1, 2, 3, 4, 5]);
});

ordering('finished events are forgotten', () => {
  const order = new KeyedOrder();
  order.offer(deliveries(['a', null, 'b']), at(0));
  assert.is(order.held, 3);
  for (const attempt of order.take(10, at(0))) order.finish(attempt);
  assert.is(order.held, 0);
  assert.is(order.waitMs(at(0)), null);
});

ordering('an attempt that is not running cannot come back', () => {
  const order = new KeyedOrder();
  assert.throws(() => order.finish({ delivery: delivery(0, 'a'), attempt: 1, turn: 1, alone: false }), /E1/);
});

// Random interleavings: deliveries in bursts, batches of any size, failures, parking.
ordering('in random runs every event is handled once, in the order of its key, one at a time', () => {
  for (const seed of seedsToPlay(60)) simulate(seed);
});

function simulate(seed: number): void {
  const chance = mulberry(seed);
  const order = new KeyedOrder();
  const all = Array.from({ length: 60 }, (_, offset) =>
    delivery(offset, chance() < 0.2 ? null : `k${Math.floor(chance() * 4)}`),
  );
  const handled: Delivery[] = [];
  const out = new Set<Attempt>();
  let offered = 0;
  for (let nowMs = 0; handled.length < all.length; nowMs += 1) {
    assert.ok(nowMs < 10_000, `seed ${seed} stands still`);
    if (offered < all.length && chance() < 0.5) {
      const count = 1 + Math.floor(chance() * 10);
      order.offer(all.slice(offered, offered + count), at(nowMs));
      offered = Math.min(all.length, offered + count);
    }
    for (const attempt of order.take(1 + Math.floor(chance() * 5), at(nowMs))) out.add(attempt);
    const keysOut = [...out].map(({ delivery }) => delivery.key).filter((key) => key !== null);
    for (const key of new Set(keysOut)) {
      const offsetsOut = [...out].filter(({ delivery }) => delivery.key === key).map(({ delivery }) => delivery.offset);
      const done = handled.filter((other) => other.key === key).map(({ offset }) => offset);
      assert.ok(Math.max(-1, ...done) < Math.min(...offsetsOut), `seed ${seed}: key ${key} was overtaken`);
    }
    settleSome(order, out, handled, chance, nowMs);
  }
  assert.is(order.held, 0);
}

/** Attempts of one key come back in order, as from one thread; after a failure the rest of the key is skipped. */
function letter(offset: number): DeadLetter {
  const cause = { plugin: 'p', hook: 'h', message: 'no' };
  return { pipeline: 'p', topic: 't', partition: 0, offset, event: null, attempts: 1, time: '', cause };
}

function settleSome(
  order: KeyedOrder,
  out: Set<Attempt>,
  handled: Delivery[],
  chance: () => number,
  nowMs: number,
): void {
  const failed = new Set<string>();
  const stays = new Set<string>();
  for (const attempt of [...out]) {
    const key = attempt.delivery.key ?? `none-${attempt.delivery.offset}`;
    if (stays.has(key) || chance() < 0.4) {
      stays.add(key);
      if (!failed.has(key)) continue;
    }
    out.delete(attempt);
    if (failed.has(key)) order.retry(attempt, { atMs: 0, attempt: attempt.attempt });
    else if (chance() < 0.3) {
      failed.add(key);
      order.retry(attempt, { atMs: nowMs + Math.floor(chance() * 20), attempt: attempt.attempt + 1 });
    } else {
      handled.push(attempt.delivery);
      order.finish(attempt);
    }
  }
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

ordering(
  'unsettled events are handed over by partition and offset, whatever they wait for, and nothing remains',
  () => {
    for (const seed of seedsToPlay(60)) {
      const chance = mulberry(seed);
      const order = new KeyedOrder();
      const settled = new Set<number>();
      const all = Array.from({ length: 40 }, (_, offset) => {
        const given = delivery(offset, chance() < 0.2 ? null : `k${Math.floor(chance() * 4)}`);
        if (chance() < 0.8) return given;
        const times =
          chance() < 0.5 ? { notbefore: '1970-01-01T00:01:00Z' } : { expiresat: '1970-01-01T00:00:00.005Z' };
        return { ...given, event: { ...given.event, ...times } };
      });
      order.offer(all, at(0));
      for (let step = 0; step < 10; step += 1) {
        for (const attempt of order.take(5, at(step))) {
          const { offset } = attempt.delivery;
          const drawn = chance();
          if (drawn < 0.4) {
            order.finish(attempt);
            settled.add(offset);
          } else if (drawn < 0.6) order.retry(attempt, { atMs: step + 1000, attempt: attempt.attempt + 1 });
          else if (drawn < 0.8) order.park(attempt, letter(offset));
          else order.stop(attempt, letter(offset));
        }
        // Expired events that were not taken yet are held like any other.
        if (chance() < 0.5) continue;
        for (const attempt of order.takeExpired()) {
          order.finish(attempt);
          settled.add(attempt.delivery.offset);
        }
      }
      assert.ok(order.isQuiet);
      const expected = all.map(({ offset }) => offset).filter((offset) => !settled.has(offset));
      assert.equal(
        order.takeUnsettled().map(({ offset }) => offset),
        expected,
        `seed ${seed}`,
      );
      assert.equal([order.held, order.parked, order.delayed, order.waitMs(at(0))], [0, 0, 0, null], `seed ${seed}`);
      assert.equal(order.take(100, at(1e9)), []);
    }
  },
);

ordering('events cannot be handed over while one is running', () => {
  const order = new KeyedOrder();
  order.offer(deliveries(['a', 'b']), at(0));
  const [attempt] = order.take(1, at(0));
  assert.ok(attempt);
  assert.throws(() => order.takeUnsettled(), /E38/);
  order.retry(attempt, { atMs: 0, attempt: 2 });
  assert.equal(
    order.takeUnsettled().map(({ offset }) => offset),
    [0, 1],
  );
});

ordering.run();
