/** A move back, after either side has deleted its oldest records. */

import type { Deletion } from '../../../../../core/events/move/moved-records.ts';
import { Comparison } from '../../../../../runtime/events/move/comparison.ts';
import type { MoveSide } from '../../../../../runtime/events/move/move-sides.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('comparison of a move');

const END = 10;
const UNREAD = 6;

function sideFrom(start: number, settings: Partial<Deletion>): MoveSide {
  const records = Array.from({ length: END }, (_, offset) => {
    return { offset, timeMs: offset, origin: null, record: { key: null, value: Buffer.of(offset), headers: [] } };
  });
  return unchecked({
    settings: { retentionMs: null, retentionBytes: null, cleanup: 'delete', ...settings },
    startOf: async () => start,
    async *scan(_: number, from: number, end: number) {
      yield records.slice(Math.max(start, from), end);
    },
  });
}

for (const [who, onKafka, here, deleted] of [
  ['Kafka', 3, 0, 0],
  ['the event log', 0, 3, 3],
] as const) {
  t(`unread events that are older than keepHandledMs stay unread, if ${who} has deleted more`, async () => {
    const [source, target] = [sideFrom(onKafka, { retentionMs: 5000 }), sideFrom(here, { keepHandledMs: 100 })];
    const comparison = new Comparison({ source, target, nowMs: () => 1000, signal: new AbortController().signal }, 0);
    assert.ok((await comparison.compare({ source: END, copy: END }).next()).done);
    assert.is((await comparison.positionOf({ offset: UNREAD, ahead: [] })).offset, UNREAD);
    assert.equal([comparison.events, comparison.deletedThere], [7, deleted]);
  });
}

async function compareAt(nowMs: number, target: MoveSide): Promise<Comparison> {
  const sides = { source: sideFrom(0, {}), target, nowMs: () => nowMs, signal: new AbortController().signal };
  const comparison = new Comparison(sides, 0);
  await comparison.compare({ source: END, copy: END }).next();
  return comparison;
}

for (const limit of [{ keepHandledMs: 100 }, { retentionMs: 100 }])
  t(`what ${Object.keys(limit)} has deleted counts as deleted, even if the clock is behind now`, async () => {
    const comparison = await compareAt(0, sideFrom(3, limit));
    assert.equal([comparison.events, comparison.deletedThere], [7, 3]);
    assert.is((await comparison.positionOf({ offset: UNREAD, ahead: [] })).offset, UNREAD);
  });

t('young records that are missing are refused, if retention has not removed them', async () => {
  const withGap = { ...sideFrom(3, { retentionMs: 100 }), startOf: async () => 0 };
  for (const target of [withGap, sideFrom(3, {})]) await assert.rejects(compareAt(0, target), /the copy differs/);
});

/** Each letter is a record with that key, and each dash an offset without a record. */
function sideWith(letters: string, more: Partial<MoveSide> = {}): MoveSide {
  const records = [...letters].flatMap((letter, offset) => {
    const record = { key: Buffer.from(letter), value: null, headers: [] };
    return letter === '-' ? [] : [{ offset, timeMs: 0, origin: null, record }];
  });
  return {
    ...sideFrom(0, {}),
    async *scan(_: number, from: number, end: number) {
      yield records.filter(({ offset }) => offset >= from && offset < end);
    },
    ...more,
  };
}

async function compareWith(copy: string, mayHaveErased = true): Promise<Comparison> {
  const [source, target] = [sideWith('abcde'), sideWith(copy, { mayHaveErased: () => mayHaveErased })];
  const comparison = new Comparison({ source, target, nowMs: () => 0, signal: new AbortController().signal }, 0);
  await comparison.compare({ source: 5, copy: copy.length }).next();
  return comparison;
}

t('records that an aborted move back has copied may be erased since', async () => {
  const comparison = await compareWith('-a--d-');
  assert.equal([comparison.events, comparison.erasedThere], [2, 3]);
  assert.is((await comparison.positionOf({ offset: 1, ahead: [] })).offset, 4);
});

t('more missing records than unused offsets are refused, and so is a gap that no erase explains', async () => {
  await assert.rejects(compareWith('a-de'), /the copy differs/);
  await assert.rejects(compareWith('a--de', false), /the copy differs/);
});

t.run();
