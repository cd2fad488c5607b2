/** What a stored cancel covers once its topic has moved. */

import { markText, parseMark } from '../../../../../core/compat/old-records.ts';
import { type CancelMark, covers } from '../../../../../core/events/scheduling/cancel-marks.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('cancel marks');

const FORMAT_9: CancelMark = {
  key: 'a',
  name: 'c/"a"/1000-x',
  partition: 0,
  atMs: 1000,
  topic: 'jobs',
  topicId: 'first',
  ends: { 0: 10 },
  redriven: [],
};

function coveredTimes(stored: string): number[] {
  const moved = { key: 'a', topic: 'jobs', topicId: 'cluster/second', partition: 0, offset: 5, event: { id: 'e' } };
  return [999, 1000, 1001].filter((timeMs) => covers(parseMark(stored), unchecked({ ...moved, timeMs })));
}

t('a cancel that an older release has moved still covers its unread events', () => {
  assert.equal(coveredTimes(JSON.stringify(FORMAT_9)), [999]);
});

t("a new one ignores a record's time, which its producer sets", () => {
  assert.is(markText(FORMAT_9), JSON.stringify({ ...FORMAT_9, ignoresTimes: true }));
  assert.equal(coveredTimes(markText(FORMAT_9)), []);
});

t.run();
