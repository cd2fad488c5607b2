import type { Origin } from '../../../../../core/events/contracts.ts';
import { InputLedger, type NumberSpan, type SettledPosition } from '../../../../../core/events/groups/input-ledger.ts';
import { placesOf } from '../../../../../core/events/groups/merge-position.ts';
import { isSettled } from '../../../../../core/events/groups/offset-tracker.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/groups/input-ledger');
const TOPICS = ['a', 'b'];
const START: SettledPosition = {
  merged: TOPICS.map((topic) => ({ topic, topicId: topic, offsets: [0, 0] })),
  seen: [],
  count: 0,
};

function covers({ merged }: SettledPosition, { topicId, partition, offset }: Origin): boolean {
  const place = merged.filter((one) => one.topicId === topicId).flatMap(placesOf)[partition];
  return place !== undefined && isSettled(place, offset);
}

/** Adds these events, and moves the position of the merge past them. */
function add(ledger: InputLedger, origins: readonly Origin[]): readonly number[] {
  const merged = ledger.read.merged.map((input) => {
    const own = origins.filter(({ topicId }) => topicId === input.topicId);
    const lastIn = (at: number) => own.findLast(({ partition }) => partition === at)?.offset;
    return { ...input, offsets: input.offsets.map((next, at) => (lastIn(at) ?? next - 1) + 1) };
  });
  const first = ledger.next;
  const offsets = origins.map(({ offset }) => offset);
  ledger.add({ length: origins.length, items: origins, offsets }, { merged, seen: [] });
  return origins.map((_, at) => first + at);
}

const spansOf = (numbers: readonly number[]): readonly NumberSpan[] => numbers.map((number) => [number, number + 1]);

const origin = (topicId: string, partition: number, offset: number): Origin => ({ topicId, partition, offset });

t(
  'a position stops at the first open event of each partition, and has ranges only for what is settled out of turn',
  () => {
    const ledger = new InputLedger(START);
    add(ledger, [origin('a', 0, 0), origin('b', 1, 3), origin('a', 0, 2), origin('a', 0, 5), origin('a', 0, 9)]);
    const [a, b] = ledger.positionWith([[1, 4]]).merged;
    assert.equal(a, { topic: 'a', topicId: 'a', offsets: [0, 0], ahead: [[0, 2, 6]] });
    assert.equal(b, { topic: 'b', topicId: 'b', offsets: [0, 4] });
    assert.equal(ledger.positionWith([[0, 1]]).merged[0], { topic: 'a', topicId: 'a', offsets: [2, 0] });
    assert.equal([ledger.unsettled, ledger.open], [0, 5]);
  },
);

t('through any crashes, the stored position covers exactly the settled events', () => {
  for (let seed = 1; seed <= 50; seed += 1) {
    const prng = new Prng(seed);
    const lanes = TOPICS.flatMap((topic) =>
      [0, 1].map((partition) => Array.from({ length: 12 }, (_, at) => origin(topic, partition, 2 * at))),
    );
    const settled = new Set<Origin>();
    for (let stored = START; settled.size < lanes.flat().length;) {
      const ledger = new InputLedger(stored);
      const left = lanes.map((lane) => lane.filter((one) => !covers(stored, one)));
      const read = Array.from({ length: 16 }, () => prng.pick(left).shift() ?? []).flat();
      const numbers = add(ledger, read);
      const chosen = numbers.filter(() => prng.chance(0.6));
      const early = prng.between(0, chosen.length);
      ledger.settle(spansOf(chosen.slice(0, early)));
      stored = ledger.positionWith(spansOf(chosen.slice(early)));
      ledger.settle(spansOf(chosen.slice(early)));
      for (const number of chosen) settled.add(read[numbers.indexOf(number)] as Origin);
      assert.equal(ledger.positionWith([]), stored, `seed ${seed}`);
      assert.is(stored.count, settled.size, `seed ${seed}`);
      for (const topic of TOPICS) {
        const open = read.filter((one) => one.topicId === topic && !settled.has(one));
        assert.is(ledger.openByTopic().get(topic) ?? 0, open.length, `seed ${seed}`);
      }
      for (const one of lanes.flat()) assert.is(covers(stored, one), settled.has(one), `seed ${seed}`);
    }
  }
});

t('it keeps an open event while thousands pass it, and after they are dropped', () => {
  const ledger = new InputLedger(START);
  const next = (from: number) => Array.from({ length: 100 }, (_, at) => origin('a', 0, 2 * (from + at)));
  for (let from = 0; from < 9000; from += 100) {
    add(ledger, next(from));
    ledger.settle([[from === 1000 ? 1001 : from, from + 99]]);
    if (from === 3000) ledger.settle([[1000, 1001]]);
    const open = from >= 1000 && from < 3000 ? 1000 : from + 99;
    assert.is(ledger.positionWith([]).merged[0]?.offsets[0], 2 * open);
    ledger.settle([[from + 99, from + 100]]);
  }
  assert.equal([ledger.open, ledger.openByTopic().get('a')], [0, 0]);
});

t('an event cannot be settled twice', () => {
  const ledger = new InputLedger(START);
  add(
    ledger,
    [0, 1, 2, 3].map((offset) => origin('a', 0, offset)),
  );
  ledger.settle(spansOf([0, 2]));
  for (const numbers of [[0], [2], [1, 1], [4]]) assert.throws(() => ledger.settle(spansOf(numbers)), /E610/);
  assert.throws(() => ledger.settle([[1, 4]]), /E610/);
});

t.run();
