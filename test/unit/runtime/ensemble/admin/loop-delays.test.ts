import { LoopDelays } from '../../../../../runtime/ensemble/admin/loop-delays.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('admin/loop delays');

t('a delay is what a tick took beyond its interval, and is forgotten a minute later, once it was read', () => {
  let nowMs = 5000;
  let slowestMs = 120;
  const ticks = {
    count: 10,
    mean: 30_000_000,
    percentile: (percentile: number) => (percentile === 100 ? slowestMs : 19.5) * 1_000_000,
    reset: () => {
      slowestMs = 20;
      Object.assign(ticks, { count: 0, mean: Number.NaN });
    },
  };
  const delays = new LoopDelays(ticks, 20, () => nowMs);
  assert.equal(delays.read([0.5, 1]), [0, 100]);
  nowMs += 60_000;
  assert.equal(delays.read([0.5, 1]), [0, 100]);
  assert.equal(delays.read([0.5, 1]), [0, 0]);
  assert.equal(delays.totals(), { count: 10, sumMs: 100 });
});

t.run();
