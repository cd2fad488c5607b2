/** The record of what a definition has read never forgets a lost event, stays small, and keeps an import apart. */

import { type InputFacts, lossesIn, overlaps } from '../../../../../core/events/backfill/losses.ts';
import {
  joinedRecords,
  type ReadRecord,
  readRecordIn,
  sourceIn,
  spanAt,
  withEvent,
} from '../../../../../core/events/backfill/read-record.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('backfill/read-record');
const PLACE = { topic: 'in', topicId: 'id', partition: 0 };
const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];

/** @returns also how often it was written */
function recordOf(times: readonly number[], offsets = times.keys()): { record: ReadRecord; writes: number } {
  let [record, writes] = [readRecordIn(undefined, -Infinity), 0];
  for (const offset of offsets) {
    const [source, timeMs = 0] = [sourceIn(record, PLACE), times[offset]];
    if (source !== undefined && (spanAt(source, timeMs)?.[2] ?? Infinity) <= offset) continue;
    record = withEvent(record, { ...PLACE, offset, timeMs, steps: ['keep'] });
    writes += 1;
  }
  return { record, writes };
}

function lostBelow(record: ReadRecord, start: number) {
  const facts = { copiedFrom: [], isCut: true, guessedWholeMs: 0, isCompacted: false, hasGrown: false };
  const input: InputFacts = { ...PLACE, ...facts, starts: [start] };
  return lossesIn([record], [input]).flatMap(({ spans }) => spans);
}

t(
  'each removed event lies in a lost span, in any order of times and of reading, and after two records are joined',
  () => {
    const times = Array.from({ length: 3000 }, (_, at) =>
      at % 5 === 0 ? ((at * 7919) % 1009) * DAY_MS : at * 777_777,
    );
    const half = (rest: number) => [...times.keys()].filter((at) => at % 2 === rest).reverse();
    const joined = joinedRecords(recordOf(times, half(0).values()).record, recordOf(times, half(1).values()).record);
    for (const record of [recordOf(times).record, joined]) {
      assert.ok((record.sources[0]?.spans.length ?? 0) <= 128);
      for (const start of [1, 17, 1500, 2999]) {
        const lost = lostBelow(record, start);
        assert.ok(times.slice(0, start).every((timeMs) => overlaps(lost, timeMs, timeMs)));
      }
    }
  },
);

t('a year of events writes once per hour, and still proves its last week and an older import', () => {
  const live = Array.from({ length: 365 * 24 * 6 }, (_, at) => 1000 * DAY_MS + (at * HOUR_MS) / 6);
  const imported = Array.from({ length: 2000 }, (_, at) => 900 * DAY_MS + at * HOUR_MS);
  const { record, writes } = recordOf([...live, ...imported]);
  assert.ok(writes < 365 * 24 + imported.length + 160, `${writes}`);
  const lost = lostBelow(record, live.length - 7 * 24 * 6);
  assert.not(overlaps(lost, 1359 * DAY_MS, Infinity));
  assert.not(overlaps(lost, -Infinity, 999 * DAY_MS));
});

t.run();
