/** What the marks of an erase cover, and when they go. */

import { KeySelection } from '../../../../../core/events/envelope/key-selection.ts';
import { EraseMarks } from '../../../../../core/events/erase/erase-marks.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('erase marks');

const END = { topic: 'jobs', topicId: 'cluster/first', partition: 0, end: 10 };

function newMarks(): EraseMarks {
  const marks = new EraseMarks((text) => text);
  marks.load(marks.notesOf('1', new KeySelection({ keys: [], prefix: 'acme/' }), [END, { ...END, partition: 1 }]));
  return marks;
}

t('they cover the events below the ends, and none once the topic has moved', () => {
  const covers = (changed: object) => newMarks().cover(unchecked({ ...END, key: 'acme/1', offset: 9, ...changed }));
  assert.ok(covers({}));
  assert.equal(
    [{ offset: 10 }, { key: 'acme' }, { key: null }, { partition: 2 }, { topicId: 'second', timeMs: 1 }].filter(covers),
    [],
  );
});

t('they cover nothing in another topic or a recreated one, where a backfill may have earlier timestamps', () => {
  const covers = (changed: object) =>
    newMarks().cover(unchecked({ ...END, key: 'acme/1', offset: 9, timeMs: 1, ...changed }));
  assert.equal([{ topic: 'imports', topicId: 'second' }, { topicId: 'cluster/second' }].map(covers), [false, false]);
});

t('the hashes stay until the owner of every partition has removed its end', () => {
  const marks = newMarks();
  const sweep = (partition: number, unsettled: number): string => {
    const removals = marks.passed([{ ...END, partition, unsettled, end: 20 }]);
    for (const removal of removals) marks.apply(removal);
    return removals.map(({ name }) => name).join();
  };
  assert.equal(
    [sweep(0, 9), sweep(0, 10), sweep(0, 10), sweep(1, 10), sweep(1, 10), sweep(0, 10)],
    ['', 'erased/1/end/0', '', 'erased/1/end/1', '', 'erased/1/keys/0'],
  );
  assert.ok(marks.isEmpty);
});

t("those of an earlier release cover the backlog in each partition of a definition's stored copy", () => {
  const covers = ([partition, offset]: readonly number[]) =>
    newMarks().cover(unchecked({ key: 'acme/1', partition: 0, origin: { topicId: 'copy', partition, offset } }));
  assert.equal(
    [
      [1, 9],
      [1, 10],
      [2, 0],
    ].map(covers),
    [true, false, false],
  );
});

t.run();
