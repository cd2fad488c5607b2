import { addFilter, parsePlace } from '../../../../../runtime/cli/events/arguments.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('cli/events/arguments');

const NOW = Date.UTC(2024, 4, 2);

t('a place is start, end, an offset, a time or an age', () => {
  assert.is(parsePlace('start', NOW), 'start');
  assert.is(parsePlace('end', NOW), 'end');
  assert.equal(parsePlace('0', NOW), { offset: 0 });
  assert.equal(parsePlace('123456789012345', NOW), { offset: 123_456_789_012_345 });
  assert.equal(parsePlace('2024-05-01T10:00:00Z', NOW), { timeMs: Date.UTC(2024, 4, 1, 10) });
  assert.equal(parsePlace('2024-05-01T12:00:00.5+02:00', NOW), { timeMs: Date.UTC(2024, 4, 1, 10) + 500 });
  for (const text of ['2024-05-01', '2024-05-01 00:00', '1 May 2024', '1714521600000'])
    assert.equal(parsePlace(text, NOW), { timeMs: Date.UTC(2024, 4, 1) }, text);
  // The last one is from a restore, which makes offsets jump to its time in microseconds.
  for (const offset of [2024, 20240501, 1714521600, 171452160000, 1714521600000007])
    assert.equal(parsePlace(String(offset), NOW), { offset });
  for (const [text, ms] of [
    ['250ms', 250],
    ['90s', 90_000],
    ['15m', 900_000],
    ['2h', 7_200_000],
    ['1d', 86_400_000],
  ] as const) {
    assert.equal(parsePlace(text, NOW), { timeMs: NOW - ms });
  }
  assert.equal(parsePlace('999999999d', NOW), { timeMs: 0 }, 'an age beyond 1970');
});

t('any other place is refused with what was expected', () => {
  for (const text of [
    '',
    '-1',
    '1.5',
    'yesterday',
    '5 m',
    '5y',
    '2024-13-01',
    '2024-05-01T25:00Z',
    '1e3',
    'May 1',
    '12345678901234567890123',
    '01.02.24',
  ]) {
    assert.throws(() => parsePlace(text, NOW), /expected start, end, an offset, a time/, text);
  }
});

t('a date with two readings is refused with both', () => {
  assert.throws(() => parsePlace('01.02.2024', NOW), /"01.02.2024" is 2024-02-01 or 2024-01-02/);
});

t('filters combine, and the value is everything after the first =', () => {
  const texts = ['type=order', 'cause=a=b', 'since=2024-05-01T00:00:00Z', 'key='];
  const filter = texts.reduce((before, text) => addFilter(text, before), {});
  assert.equal(filter, { type: 'order', cause: 'a=b', since: '2024-05-01T00:00:00Z', key: null });
});

t('an invalid or repeated filter is refused', () => {
  for (const text of ['', 'type', 'type=', '=order', 'colour=red', 'toString=1', '__proto__=1']) {
    assert.throws(() => addFilter(text, {}), /expected FIELD=VALUE with one of type, key, id/, text);
  }
  assert.throws(() => addFilter('id=b', { id: 'a' }), /id is given twice/);
  assert.throws(() => addFilter('since=01.02.2024', {}), /since: "01.02.2024" is 2024-02-01 or 2024-01-02/);
  assert.throws(() => addFilter('until=soon', {}), /until: expected a time such as 2024-05-01T10:00:00Z, found "soon"/);
});

t.run();
