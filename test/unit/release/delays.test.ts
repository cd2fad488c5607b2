/** Which results count as delayed. */
import { findDelays, GAP_MS, type Timeline } from '../../release/promptness/delays.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('release/delays');
const END_MS = 10_000;

function timeline(...arrivals: readonly (readonly [reader: string, result: string, atMs: number])[]): Timeline {
  return { arrivals: arrivals.map(([reader, result, atMs]) => ({ reader, result, atMs })), endMs: END_MS };
}

t('a result is delayed from the gap on, and never if it is earlier or new', () => {
  const release = timeline(['near', 'a', 0], ['far', 'a', 0], ['early', 'a', 5000]);
  const change = timeline(['near', 'a', GAP_MS - 1], ['far', 'a', GAP_MS], ['early', 'a', 0], ['new', 'a', 9000]);
  assert.equal(findDelays(release, change), [{ reader: 'far', result: 'a', beforeMs: 0, afterMs: GAP_MS, count: 1 }]);
});

t('a missing result counts, unless the release had it only just before the end', () => {
  const release = timeline(['w', 'b', 2000], ['w', 'a', 1000], ['w', 'c', END_MS - GAP_MS + 1]);
  assert.equal(findDelays(release, timeline()), [
    { reader: 'w', result: 'a', beforeMs: 1000, afterMs: null, count: 2 },
  ]);
});

t('only the first arrival of a result counts', () => {
  assert.equal(findDelays(timeline(['w', 'a', 0]), timeline(['w', 'a', 0], ['w', 'a', 9000])), []);
  assert.is(findDelays(timeline(['w', 'a', 0], ['w', 'a', 9000]), timeline(['w', 'a', 9000])).length, 1);
});

t.run();
