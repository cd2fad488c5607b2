import { PieceSize } from '../../../../core/kit/piece-size.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('core/kit/piece-size');

/** 1,024 items wait before each piece. @returns the limit after each */
function limitsAfter(itemTimesMs: readonly number[]): number[] {
  const size = new PieceSize(64);
  return itemTimesMs.map((itemMs) => {
    const items = Math.min(1024, size.max);
    size.onDone(items, { tookMs: items * itemMs, allowedMs: 4 });
    return size.max;
  });
}

t('pieces shrink until they fit their time, but not below the minimum', () => {
  assert.equal(limitsAfter(Array(5).fill(1 / 32)), [512, 256, 128, 128, 128]);
  assert.equal(limitsAfter(Array(5).fill(1)), [512, 256, 128, 64, 64]);
});

t('pieces that take no time have no limit, and one slow piece is soon forgotten', () => {
  assert.equal(limitsAfter([0, 1, 0, 0]), [Infinity, 512, 1024, 2048]);
});

t('a cautious size begins small, and one quick piece raises it only a little', () => {
  const size = new PieceSize(32, { first: 128, growth: 1.25 });
  size.onDone(size.max, { tookMs: 0, allowedMs: 4 });
  assert.is(size.max, 160);
});

t.run();
