import { AttemptLimiter, NO_LIMITS, TokenBucket } from '../../../../../core/events/scheduling/handling-limits.ts';
import { assert, suite } from '../../../../support/suite.ts';

const limits = suite('core/events/scheduling/handling-limits');

limits('a bucket allows a burst, and then the rate', () => {
  const bucket = new TokenBucket({ perSecond: 10, burst: 3 }, 0);
  assert.is(bucket.take(5, 0), 3);
  assert.is(bucket.take(5, 99), 0);
  assert.is(bucket.nextMs(99), 100);
  assert.is(bucket.take(5, 100), 1);
  assert.is(bucket.take(5, 10_000), 3);
});

limits('over any time, no more attempts start than the rate and one burst allow', () => {
  const bucket = new TokenBucket({ perSecond: 7, burst: 4 }, 0);
  let taken = 0;
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 13) taken += bucket.take(2, nowMs);
  assert.ok(taken <= 4 + 7 * 60, `${taken} started`);
  assert.ok(taken >= 7 * 60, `only ${taken} started`);
});

limits('waiting until the reported time is enough for the next attempt', () => {
  for (const perSecond of [0.1, 3, 7, 999, 12_345]) {
    const bucket = new TokenBucket({ perSecond, burst: 1 }, 0);
    let nowMs = 0;
    for (let round = 0; round < 100; round += 1) {
      nowMs = bucket.nextMs(nowMs);
      assert.is(bucket.take(1, nowMs), 1, `${perSecond} a second, round ${round}`);
    }
  }
});

limits('a clock that goes back adds no tokens', () => {
  const bucket = new TokenBucket({ perSecond: 1, burst: 1 }, 1000);
  assert.is(bucket.take(1, 1000), 1);
  assert.is(bucket.take(1, 500), 0);
  assert.is(bucket.take(1, 2000), 1);
});

limits('buckets of keys are forgotten once they are full again', () => {
  const pace = new AttemptLimiter({ ...NO_LIMITS, perKey: { concurrent: null, rate: { perSecond: 1000, burst: 1 } } });
  for (let index = 0; index < 10_000; index += 1) pace.spend(`key-${index}`, 1, index);
  assert.ok(pace.keys <= 300, `${pace.keys} buckets`);
  assert.is(pace.roomOf('key-9999', 9999), 0);
  assert.is(pace.roomOf('key-1', 9999), 1);
});

limits.run();
