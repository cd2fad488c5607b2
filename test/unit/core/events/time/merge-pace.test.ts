/** How large the commits of a merge get, on links that are fast, distant or narrow. */

import { MergePace } from '../../../../../core/events/time/merge-pace.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/time/merge-pace');

/** @returns the thousands of events in each commit of a backlog */
function play(pace: MergePace, commits: number, tookMs: (thousands: number, at: number) => number): number[] {
  return Array.from({ length: commits }, (_, at) => {
    const { events } = pace.limit;
    pace.onStored({ events, bytes: 200 * events }, tookMs(events / 1000, at));
    return events / 1000;
  });
}

t('a fast link keeps usual batches, also after a slow commit', () => {
  const sizes = play(new MergePace(1000, 8000), 20, (thousands, at) => (at === 5 ? 900 : 45 * thousands));
  assert.equal(new Set(sizes), new Set([1]));
});

t('a distant link gets what a transaction takes, and usual batches again once it is fast', () => {
  const pace = new MergePace(1000, 6000);
  assert.equal(
    play(pace, 4, (thousands) => 300 + 45 * thousands),
    [1, 1, 6, 6],
  );
  assert.equal(play(pace, 18, (thousands) => 45 * thousands).slice(-4), [1, 1, 1, 1]);
});

t('a narrow link gets no commit that Kafka would abort', () => {
  for (const usualMs of [600, 1500, 3000, 9000]) {
    const sizes = play(new MergePace(1000, 8000), 40, (thousands) => usualMs * thousands);
    assert.ok(Math.max(...sizes) * usualMs <= Math.max(4000, usualMs), `${usualMs} ms`);
  }
  const narrowing = play(new MergePace(1000, 8000), 5, (thousands, at) => (at < 2 ? 400 : 1500 * thousands));
  assert.equal(narrowing, [1, 1, 8, 1, 2]);
});

t('small batches change nothing, and large events are bounded by their bytes', () => {
  const pace = new MergePace(1000, 8000);
  for (let count = 0; count < 5; count++) pace.onStored({ events: 3, bytes: 600 }, 400);
  assert.is(pace.limit.events, 1000);
  for (let count = 0; count < 5; count++) pace.onStored({ events: 3, bytes: 1_500_000 }, 400);
  assert.equal(pace.limit, { events: 1000, bytes: 1_400_000 });
});

t('large events on a narrow link get no commit that Kafka would abort, not even the first', () => {
  const pace = new MergePace(1000, 8000);
  for (let count = 0; count < 5; count++) {
    const { bytes } = pace.limit;
    const tookMs = bytes / 50;
    assert.ok(tookMs < 6000, `${bytes} bytes`);
    pace.onStored({ events: bytes / 5000, bytes }, tookMs);
  }
});

t.run();
