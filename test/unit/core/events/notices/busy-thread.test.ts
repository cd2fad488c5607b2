/** When a definition's share of the app's thread becomes a notice, and when that ends. */

import { BusyThread, type ThreadUse } from '../../../../../core/events/notices/busy-thread.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/notices/busy-thread');

/** @param phases  each lasts so many seconds, and the steps run for that share of it */
function detailsAfter(...phases: readonly (readonly [seconds: number, percent: number])[]): readonly string[] {
  let nowMs = 0;
  const busy = new BusyThread(
    () => nowMs,
    () => () => {},
    () => ({ partitions: 4, storesState: true }),
  );
  for (const [seconds, percent] of phases) {
    for (let piece = 0; piece < 10 * seconds; piece += 1) {
      busy.onRun();
      nowMs += percent;
      busy.onYield();
      nowMs += 100 - percent;
    }
  }
  return Array.from(busy.list(), ({ detail }) => detail);
}

t('most of ten seconds is a notice, whenever they begin', () => {
  assert.equal(detailsAfter([7, 1], [11, 80]), ["its steps have taken 80 % of the app's thread for ten seconds"]);
});

t('a short burst raises no notice, and neither does a lasting small share', () => {
  assert.equal(detailsAfter([4, 100], [30, 1]), []);
  assert.equal(detailsAfter([60, 45]), []);
});

t('it ends a minute after the load', () => {
  assert.is(detailsAfter([11, 80], [55, 1]).length, 1);
  assert.is(detailsAfter([11, 80], [60, 1]).length, 0);
});

t('the advice names only threads that would have work', () => {
  const adviceFor = (use: ThreadUse) => {
    let nowMs = 0;
    const busy = new BusyThread(
      () => nowMs,
      () => () => {},
      () => use,
    );
    busy.onRun();
    nowMs = 10_000;
    busy.onYield();
    return [...busy.list()][0]?.advice ?? '';
  };
  assert.match(adviceFor({ partitions: 4, storesState: true }), /pipeline, set threads: .* threads: 2,/);
  assert.match(adviceFor({ partitions: 1, storesState: true }), /pipeline, set threads: .* threads: 1,/);
  assert.match(adviceFor({ partitions: 1, storesState: false }), /propagator log or kafka, and set threads/);
});

t.run();
