import {
  checked,
  fields,
  flag,
  list,
  number,
  object,
  oneOf,
  optional,
  record,
  text,
  znodePath,
} from '../../../../core/kit/fields.ts';
import { assert, suite } from '../../../support/suite.ts';

const options = suite('core/fields');

const schema = fields({
  file: text(),
  speed: number({ min: 0, otherwise: 1 }),
  loop: flag(false),
  mode: oneOf(['fast', 'slow'], 'fast'),
  key: optional(text()),
  groups: record(object({ by: text() })),
});

options('defaults fill what is absent', async () => {
  const result = await schema['~standard'].validate({ file: 'a' });
  assert.equal(result, { value: { file: 'a', speed: 1, loop: false, mode: 'fast', key: null, groups: {} } });
});

options('every fault is reported, with its path and what was expected', async () => {
  const given = { speed: -1, loop: 'yes', mode: 'medium', extra: 1, groups: { a: {} } };
  const { issues = [] } = await schema['~standard'].validate(given);
  const told = issues.map(({ path = [], message }) => `${path.join('.')}: ${message}`);
  assert.equal(told.sort(), [
    'extra: expected one of the keys file, speed, loop, mode, key, groups, found the unknown key extra',
    'file: expected a non-empty string, found nothing',
    'groups.a.by: expected a non-empty string, found nothing',
    'loop: expected true or false, found "yes"',
    'mode: expected one of fast, slow, found "medium"',
    'speed: expected a number of 0 or more, found -1',
  ]);
});

options('a check of its own judges what is of the right kind, one field or several together', async () => {
  const even = checked(number(), (value) => (value % 2 === 0 ? null : 'an even number'));
  const pair = fields({ low: even, high: even, path: optional(znodePath()) }, ({ low, high }) =>
    low <= high ? null : 'low of at most high',
  );
  const told = async (given: unknown): Promise<readonly string[]> => {
    const { issues = [] } = await pair['~standard'].validate(given);
    return issues.map(({ path = [], message }) => `${path.join('.')}: ${message}`);
  };
  assert.equal(await told({ low: 2, high: 4, path: '/a' }), []);
  assert.equal(await told({ low: 4, high: 2 }), [': expected low of at most high']);
  assert.equal(await told({ low: 'x', high: 1, path: 'a' }), [
    'low: expected a number, found "x"',
    'high: expected an even number, found 1',
    'path: expected the path of a znode (a path must start with /), found "a"',
  ]);
});

options('a list, a record and an object stop after 100 errors', async () => {
  const many = Array.from({ length: 5000 }, (_, at) => at);
  const all = fields({ list: list(list(text())), record: record(text()) });
  for (const value of [{ list: [many, many] }, { record: { ...many } }, { ...many }])
    assert.is((await all['~standard'].validate(value)).issues?.length, 100);
});

options.run();
