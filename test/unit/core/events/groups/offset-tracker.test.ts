import { combinePlaces, joinRanges, OffsetTracker } from '../../../../../core/events/groups/offset-tracker.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/groups/offset-tracker');

const rangesOf = (offsets: readonly number[]) => joinRanges(offsets.map((offset) => [offset, offset + 1]));

/** Delivers offsets 0, 2, 4 …: every second one was compacted. */
function withGaps(count: number): OffsetTracker {
  const tracker = new OffsetTracker({ offset: 0, ahead: [] });
  for (let index = 0; index < count; index += 1) tracker.deliver(index * 2);
  tracker.passTo(count * 2);
  return tracker;
}

t('offsets in gaps, beyond the deliveries, or settled before are ignored', () => {
  const tracker = withGaps(5);
  tracker.settle(rangesOf([0, 0, 4, 4, 3, 7, 10, 2 ** 40]));
  const out = Array.from({ length: 12 }, (_, offset) => offset).filter((offset) => tracker.isOut(offset));
  assert.equal([out, tracker.lagTo(10, 0)], [[2, 6, 8], 3]);
});

t(
  'in any order of settling, the committed offset is the first unsettled one, with all that is settled beyond it',
  () => {
    for (const order of permutations([0, 1, 2, 3])) {
      const tracker = withGaps(4);
      const settled = new Set<number>();
      for (const index of order) {
        settled.add(index);
        const expected = [0, 1, 2, 3].find((candidate) => !settled.has(candidate)) ?? 4;
        const preview = tracker.placeWith(rangesOf([index * 2]));
        tracker.settle(rangesOf([index * 2]));
        assert.is(tracker.placeWith().offset, expected * 2, `${order}`);
        assert.equal(tracker.placeWith(), preview, 'the preview was right');
        const covered = [0, 1, 2, 3].filter((one) =>
          preview.ahead.some(([first, next]) => first <= one * 2 && one * 2 < next),
        );
        assert.equal(covered, [...settled].filter((one) => one > expected).sort());
      }
      assert.equal(tracker.placeWith(), { offset: 8, ahead: [] });
      assert.ok([0, 2, 4, 6].every((offset) => !tracker.isOut(offset)));
    }
  },
);

t('adjacent settled offsets form one range', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [] });
  for (let offset = 0; offset < 100; offset++) tracker.deliver(offset);
  tracker.settle(rangesOf([28, 29, 30, 31, 80]));
  assert.equal(tracker.placeWith(), {
    offset: 0,
    ahead: [
      [28, 32],
      [80, 81],
    ],
  });
});

t('events settled ahead before a restart are not delivered again, and stay committed until passed', () => {
  const tracker = new OffsetTracker({
    offset: 3,
    ahead: [
      [4, 6],
      [9, 10],
    ],
  });
  assert.ok(tracker.deliver(3));
  assert.not(tracker.deliver(4));
  assert.equal(tracker.placeWith(), {
    offset: 3,
    ahead: [
      [4, 6],
      [9, 10],
    ],
  });
  assert.not(tracker.deliver(5));
  assert.ok(tracker.deliver(6));
  tracker.settle(rangesOf([3]));
  assert.equal(tracker.placeWith(), { offset: 6, ahead: [[9, 10]] });
  tracker.settle(rangesOf([6]));
  for (const offset of [7, 8]) assert.ok(tracker.deliver(offset));
  tracker.settle(rangesOf([7, 8]));
  assert.not(tracker.deliver(9));
  assert.equal(tracker.placeWith(), { offset: 10, ahead: [] });
});

t('a range that was settled before a restart is forgotten once it is skipped, as after compaction', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [[5, 7]] });
  tracker.passTo(10);
  assert.equal(tracker.placeWith(), { offset: 10, ahead: [] });
});

t('among many deliveries, with and without gaps, each one is out until it is settled', () => {
  for (const seed of seedsToPlay(200)) {
    const prng = new Prng(seed);
    let next = prng.chance(0.5) ? 0 : 2 ** 40;
    const tracker = new OffsetTracker({ offset: next, ahead: [] });
    const delivered: number[] = [];
    const out = new Set<number>();
    for (let round = 0; round < 10; round++) {
      for (let count = prng.between(0, 80); count > 0; count--) {
        const offset = prng.chance(0.03) ? next + prng.between(1, 40) : next;
        assert.ok(tracker.deliver(offset));
        delivered.push(offset);
        out.add(offset);
        next = offset + 1;
      }
      const share = prng.between(0, 4) / 4;
      const settled = delivered.filter(() => prng.chance(share));
      const preview = tracker.placeWith(rangesOf(settled));
      tracker.settle(rangesOf(prng.chance(0.5) ? settled : settled.toReversed()));
      for (const offset of settled) out.delete(offset);
      const [first = next] = out;
      const ahead = preview.ahead.flatMap(([from, to]) => Array.from({ length: to - from }, (_, at) => from + at));
      const seen = [
        preview.offset,
        ahead.filter((one) => delivered.includes(one)),
        delivered.filter((one) => tracker.isOut(one)),
        tracker.lagTo(next, 0),
      ];
      const expected = [first, delivered.filter((one) => one > first && !out.has(one)), [...out], out.size];
      assert.equal(seen, expected, `seed ${seed}`);
      assert.equal(tracker.placeWith(), preview, `seed ${seed}`);
    }
  }
});

t('a range is delivered as its events would be one by one', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [] });
  const offsets = Array.from({ length: 100 }, (_, at) => 5 + at);
  tracker.deliver(4);
  tracker.deliverRange(5, 100);
  assert.equal(
    [tracker.areOut(rangesOf(offsets)), tracker.areOut(rangesOf([104, 105])), tracker.lagTo(105, 0)],
    [true, false, 101],
  );
  assert.equal(tracker.placeWith(rangesOf(offsets)), { offset: 4, ahead: [[5, 105]] });
  tracker.settle(rangesOf(offsets.slice(20, 70)));
  assert.equal(
    [tracker.areOut(rangesOf(offsets)), tracker.placeWith(rangesOf([4]))],
    [false, { offset: 5, ahead: [[25, 75]] }],
  );
  assert.throws(() => tracker.deliverRange(104, 2), /E15/);
});

t('what two places say is settled is settled', () => {
  const place = { offset: 3, ahead: [[5, 7] as const, [12, 13] as const] };
  assert.equal(combinePlaces(place, { offset: 0, ahead: [] }), place);
  assert.equal(combinePlaces({ offset: 5, ahead: [[9, 12]] }, place), { offset: 7, ahead: [[9, 13]] });
  assert.equal(combinePlaces(place, { offset: 1, ahead: [[2, 20]] }), { offset: 20, ahead: [] });
});

t('a gap at the end is skipped once all events before it are settled', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [] });
  tracker.deliver(0);
  tracker.passTo(5);
  assert.is(tracker.placeWith().offset, 0);
  tracker.settle(rangesOf([0]));
  assert.is(tracker.placeWith().offset, 5);
});

t('the lag counts what is not settled, and no offset without an event once it is passed', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [[8, 9]] });
  tracker.deliver(0);
  tracker.deliver(2);
  assert.is(tracker.lagTo(10, 0), 2 + 6);
  tracker.passTo(4);
  assert.is(tracker.lagTo(10, 0), 2 + 5);
  tracker.settle(rangesOf([0]));
  assert.is(tracker.lagTo(10, 0), 1 + 5);
  assert.is(tracker.lagTo(4, 0), 1);
  assert.is(tracker.lagTo(10, 9), 1 + 1, 'retention has removed what was not read');
});

t('settling an offset twice, or one that is not in progress, changes nothing', () => {
  const tracker = withGaps(2);
  tracker.settle(rangesOf([2, 2, 99, 1]));
  assert.equal(tracker.placeWith(), { offset: 0, ahead: [[1, 4]] });
});

t('all that passes one unsettled event is one range, whatever gaps it has', () => {
  const tracker = withGaps(1);
  for (let offset = 2; offset < 20_000; offset += 2) {
    tracker.deliver(offset);
    tracker.settle(rangesOf([offset]));
  }
  assert.equal([tracker.placeWith(), tracker.isOut(0)], [{ offset: 0, ahead: [[1, 19_999]] }, true]);
});

t('one commit may leave very many holes', () => {
  const tracker = new OffsetTracker({ offset: 0, ahead: [] });
  tracker.deliver(0);
  tracker.deliverRange(2, 400_000);
  tracker.deliver(500_000);
  tracker.settle(rangesOf(Array.from({ length: 200_000 }, (_, at) => 2 + 2 * at)));
  const out = [0, 2, 3, 400_000, 400_001, 500_000].map((offset) => tracker.isOut(offset));
  assert.equal([out, tracker.lagTo(500_001, 0)], [[true, false, true, false, true, true], 200_002]);
});

t('an offset that goes back violates an invariant', () => {
  const tracker = withGaps(2);
  assert.throws(() => tracker.deliver(1), /E15/);
});

function permutations(items: readonly number[]): number[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item) => permutations(items.filter((other) => other !== item)).map((rest) => [item, ...rest]));
}

t.run();
