/** What a copy of a topic is judged by. */

import type { RawRecord } from '../../../../../core/events/envelope/carried-record.ts';
import {
  isSameRecord,
  mayDelete,
  type RecordAtOffset,
  recordBytes,
  relate,
} from '../../../../../core/events/move/moved-records.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('core/events/move/moved-records');

const record = (value: string | null, more: Partial<RawRecord> = {}, timeMs = 5): RecordAtOffset => {
  const bytes = value === null ? null : Buffer.from(value);
  return { offset: 0, origin: null, timeMs, record: { key: null, value: bytes, headers: [], ...more } };
};
const placed = (offset: number, origin: number | null = null) => ({ ...record('v'), offset, origin });
const headers = (...names: readonly string[]) => names.map((name) => [name, Buffer.from(name)] as const);

t('records differ if any part does, even the order of their headers', () => {
  const one = record('v', { headers: headers('a', 'b') });
  const same = record('v', { headers: headers('a', 'b') });
  assert.ok(isSameRecord(one, same));
  assert.ok(recordBytes(one).equals(recordBytes(same)));
  const others = [
    record('w', { headers: one.record.headers }),
    record(null, { headers: one.record.headers }),
    record('', { headers: one.record.headers }),
    record('v', { headers: headers('a') }),
    record('v', { headers: headers('b', 'a') }),
    record('v', { headers: headers('a', 'b', 'b') }),
    record('v', { headers: [...headers('a'), ['b', null]] }),
    record('v', { headers: headers('a', 'c') }),
    record('v', { headers: one.record.headers }, 6),
    record('v', { headers: one.record.headers, key: Buffer.from('') }),
  ];
  for (const other of others) assert.not.ok(isSameRecord(one, other));
  assert.is(new Set([one, ...others].map((other) => recordBytes(other).toString('hex'))).size, 11);
});

t('a copy that names its origins is judged by them', () => {
  const relation = (origin: number, isEqual: boolean) => {
    return relate({ source: placed(7), copy: placed(90, origin), isEqual, mayBeDeleted: false });
  };
  assert.is(relation(7, true), 'same');
  assert.is(relation(7, false), 'changed');
  assert.is(relation(6, true), 'extra');
  assert.is(relation(8, true), 'missing');
});

t('one that does not is judged by its content', () => {
  const relation = (isEqual: boolean, mayBeDeleted: boolean) => {
    return relate({ source: placed(7), copy: placed(90), isEqual, mayBeDeleted });
  };
  assert.is(relation(true, true), 'same');
  assert.is(relation(false, false), 'extra');
  assert.is(relation(false, true), 'missing');
  assert.is(relate({ source: placed(7), copy: null, isEqual: false, mayBeDeleted: false }), 'missing');
});

t('a topic may have deleted what is too old, what is in front, and what has a key that came again', () => {
  const keepsAll = { retentionMs: null, retentionBytes: null, cleanup: 'delete' } as const;
  const old = record('v', { key: Buffer.from('k') }, 100);
  const [first, later] = [
    { nowMs: 1000, isFirst: true },
    { nowMs: 1000, isFirst: false },
  ];
  assert.is(mayDelete(keepsAll, old, first), false);
  assert.is(mayDelete({ ...keepsAll, retentionMs: 899 }, old, later), true);
  assert.is(mayDelete({ ...keepsAll, retentionMs: 901 }, old, later), false);
  assert.is(mayDelete({ ...keepsAll, retentionBytes: 1 }, old, first), true);
  assert.is(mayDelete({ ...keepsAll, retentionBytes: 1 }, old, later), false);
  assert.is(mayDelete({ ...keepsAll, cleanup: 'compact' }, old, later), true);
  assert.is(mayDelete({ ...keepsAll, cleanup: 'compact', retentionMs: 1 }, record('v'), first), false);
});

t.run();
