import {
  cleanToOf,
  countExpired,
  groupSegments,
  isWorthCompacting,
  LatestOffsets,
  ReplacedOffsets,
  staysInLog,
} from '../../../../../../core/events/log/partition/compaction.ts';
import { Prng } from '../../../../../simulation/prng.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('core/events/log/cleaning rules');

t('age removes from the front and stops at the first segment that is young enough', () => {
  const sealed = [10, 20, 30, 15, 40].map((lastTimeMs) => ({ bytes: 100, lastTimeMs }));
  const limits = { retentionMs: 50, retentionBytes: null, totalBytes: 600 };
  assert.equal(
    [60, 61, 70, 71, 80, 81, 90, 91].map((nowMs) => countExpired(sealed, { ...limits, nowMs })),
    [0, 1, 1, 2, 2, 4, 4, 5],
  );
  assert.is(countExpired(sealed, { retentionMs: null, retentionBytes: null, nowMs: 1e9, totalBytes: 600 }), 0);
});

t('size removes from the front as long as the limit stays', () => {
  const sealed = [100, 200, 300].map((bytes) => ({ bytes, lastTimeMs: 0 }));
  const count = (retentionBytes: number): number =>
    countExpired(sealed, { retentionMs: null, retentionBytes, nowMs: 0, totalBytes: 700 });
  assert.equal([700, 601, 600, 401, 400, 101, 100].map(count), [0, 0, 1, 1, 2, 2, 3]);
});

t('a pass is worth it by the part that is dirty, and never when nothing is', () => {
  const segments = [100, 200, 300].map((endOffset) => ({ baseOffset: endOffset - 100, endOffset, bytes: 10 }));
  const worth = (cleanTo: number, dirtyRatioMin: number): boolean =>
    isWorthCompacting(segments, { cleanTo, dirtyRatioMin });
  assert.equal(
    [worth(0, 1), worth(100, 0.6), worth(100, 0.7), worth(299, 0.3), worth(300, 0)],
    [true, true, false, true, false],
  );
  assert.not.ok(isWorthCompacting([], { cleanTo: 0, dirtyRatioMin: 0 }));
});

t('neighbours are put together as long as they fit one file, in order, none left out', () => {
  const segments = [5, 5, 5, 20, 1, 1, 9, 10].map((bytes, index) => {
    return { bytes, baseOffset: 10 * index, endOffset: 10 * index + 10 };
  });
  const grouped = (offsetsMax: number): number[][] =>
    groupSegments(segments, { bytesMax: 10, offsetsMax }).map((group) => group.map(({ bytes }) => bytes));
  assert.equal(grouped(100), [[5, 5], [5], [20], [1, 1], [9], [10]]);
  assert.equal(grouped(19), [[5], [5], [5], [20], [1], [1], [9], [10]]);
  assert.equal(groupSegments([], { bytesMax: 10, offsetsMax: 100 }), []);
});

t('the next pass begins behind the files that were gone through', () => {
  const segment = (baseOffset: number, cleanTo: number) => {
    return { baseOffset, endOffset: baseOffset + 10, bytes: 1, cleanTo };
  };
  assert.is(cleanToOf([]), 0);
  assert.is(cleanToOf([segment(5, -1)]), 5);
  assert.is(cleanToOf([segment(0, 10), segment(10, 20)]), 20);
  assert.is(cleanToOf([segment(0, 10), segment(10, 14), segment(20, 30)]), 14);
  assert.is(cleanToOf([segment(0, 10), segment(10, -1), segment(20, 30)]), 10);
});

/** A record of a small world; no value: a tombstone. */
interface Word {
  readonly key: string | null;
  readonly offset: number;
  readonly isTombstone: boolean;
}

/** What a table made of the words would hold, and which tombstones a reader would see. */
function stateOf(words: readonly Word[]): Map<string, number> {
  const state = new Map<string, number>();
  for (const { key, offset, isTombstone } of words) {
    if (key === null) continue;
    if (isTombstone) state.delete(key);
    else state.set(key, offset);
  }
  return state;
}

// The definition, applied pass by pass to logs of chance: a table built from what is left is the table built from all.
t('after any number of passes a reader builds the same table as from the whole log', () => {
  const prng = new Prng(11);
  for (let round = 0; round < 2000; round++) {
    let log: Word[] = [];
    let cleanTo = 0;
    let offset = 0;
    let whole: Word[] = [];
    for (let pass = 0; pass < 4; pass++) {
      for (let more = prng.between(0, 8); more > 0; more--) {
        const key = prng.chance(0.1) ? null : `k${prng.below(4)}`;
        const word = { key, offset, isTombstone: key !== null && prng.chance(0.3) };
        log.push(word);
        whole = [...whole, word];
        offset += 1;
      }
      const latest = new LatestOffsets(prng.between(1, 5));
      let mapTo = offset;
      for (const { key, offset: at } of log) {
        if (at < cleanTo || key === null || latest.put(key, at)) continue;
        mapTo = at;
        break;
      }
      const limits = { latest, mapTo, tombstonesTo: prng.between(0, cleanTo) };
      const left = log.filter((word) => staysInLog(word, limits));
      for (const { key, offset: at } of log) {
        if (key === null || at >= mapTo) assert.ok(left.some((word) => word.offset === at));
      }
      log = left;
      cleanTo = mapTo;
      assert.equal(stateOf(log), stateOf(whole), `round ${round}, pass ${pass}`);
    }
  }
});

t('a key that is in the map already is noted also when the map is full', () => {
  const latest = new LatestOffsets(2);
  assert.equal(
    [latest.put('a', 1), latest.put('b', 2), latest.put('c', 3), latest.put('a', 4)],
    [true, true, false, true],
  );
  assert.equal([latest.of('a'), latest.of('b'), latest.of('c')], [4, 2, -1]);
});

t('marks take a bounded number of pages, at any offset', () => {
  const replaced = new ReplacedOffsets(2);
  const far = 2 ** 51 + 9;
  for (const offset of [7, far, 8]) replaced.add(offset);
  assert.not.ok(replaced.isFull);
  for (const offset of [50_000, 4095]) replaced.add(offset);
  const marked = [6, 7, 8, 9, 4095, 4096, 50_000, far - 1, far].filter((offset) => replaced.has(offset));
  assert.equal([marked, replaced.isFull], [[7, 8, 4095, far], true]);
});

t.run();
