import { isoTime, parseIsoTime } from '../../../../core/kit/iso-time.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('kit/iso-time');

t('times are written as `Date` writes them, in every year of four digits', () => {
  const oldest = Date.parse('0000-01-01T00:00:00Z');
  const newest = Date.parse('9999-12-31T23:59:59.999Z');
  const step = 9_876_543_210;
  const days = ['1970-01-01', '1900-02-28', '2000-02-29', '2024-02-29', '2024-03-01', '2023-12-31'].map(Date.parse);
  const some = Array.from({ length: Math.floor((newest - oldest) / step) }, (_, index) => oldest + index * step);
  for (const timeMs of [oldest, newest, -1, 0, ...days, ...some]) {
    assert.is(isoTime(timeMs), new Date(timeMs).toISOString());
  }
});

t('a time that has no such text becomes the nearest that has', () => {
  assert.is(isoTime(2 ** 60), '9999-12-31T23:59:59.999Z');
  assert.is(isoTime(-(2 ** 60)), '0000-01-01T00:00:00.000Z');
});

t('times are read as `Date.parse` reads them, also one after another of the same day', () => {
  const days = ['0000-01-01', '1969-12-31', '2024-02-29', '2023-02-31', '2024-13-01', '9999-12-31'];
  const times = ['12:34:56.789Z', '00:00:00.000Z', '23:59:59.999Z', '24:00:00.000Z', '10:00:60.000Z', '10:00:00+02:00'];
  // The last character has the low byte of a digit.
  const odd = ['2024-02-29T1x:00:00.000Z', '2024-02-29T10:00:00.00\u0130Z'];
  for (const text of [...days.flatMap((day) => times.map((time) => `${day}T${time}`)), ...odd])
    assert.is(String(parseIsoTime(text)), String(Date.parse(text)), text);
});

t.run();
