import { parseJson, parseJsonConfig, parseStoredJson } from '../../../../core/kit/json-text.ts';
import { assert, suite } from '../../../support/suite.ts';

const json = suite('core/json-text');

json('whole numbers keep all their digits', () => {
  const text =
    '{"id":1234567890123456789,"low":-9223372036854775808,"list":[18446744073709551615,1714557600000000],' +
    '"text":"id 1234567890123456789, \\"1234567890123456789\\"","part":0.12345678901234566,"big":1.5e300,"x":-12345678901234568.5}';
  assert.equal(parseJson(text), {
    id: '1234567890123456789',
    low: '-9223372036854775808',
    list: ['18446744073709551615', 1714557600000000],
    text: 'id 1234567890123456789, "1234567890123456789"',
    part: 0.12345678901234566,
    big: 1.5e300,
    x: -12345678901234568,
  });
  assert.is(parseJson('12345678901234567890'), '12345678901234567890');
});

json('nesting ends at 1000 levels, in words; what is stored is read however deep it is', () => {
  const nested = (levels: number): string => `{"a":\n${'['.repeat(levels - 1)}${']'.repeat(levels - 1)}}`;
  assert.ok(parseJson(nested(1000)));
  for (const levels of [1001, 10_000, 200_000]) {
    assert.throws(
      () => parseJson(nested(levels)),
      (error: unknown) =>
        error instanceof SyntaxError &&
        error.message === 'line 2, column 1000: expected no more than 1000 levels, found [',
    );
    assert.ok(parseStoredJson(nested(levels)));
  }
});

json('what JSON.stringify writes of a number is that number again', () => {
  for (const number of [2 ** 53, 1e17, -1e20, 123456789012345680000, 1e21, 0.1 + 0.2])
    assert.is(parseJson(JSON.stringify(number)), number);
});

json('what is wrong is told with its line, its column and what was expected', () => {
  for (const [text, message] of [
    ['', 'line 1, column 1: expected a value, found the end of the text'],
    ['{"a":NaN}', 'line 1, column 6: expected a value, found NaN'],
    ['{\n  "a": 1\n  "b": 2\n}', 'line 3, column 3: expected a comma or the end, found "b'],
    ['{"a":1,}', 'line 1, column 8: expected a name in double quotes, found }'],
    ["{'a':1}", "line 1, column 2: expected a name in double quotes or }, found '"],
    ['[1,\r\n2,\r\n', 'line 3, column 1: expected a value, found the end of the text'],
    ['{"a" 1}', 'line 1, column 6: expected a colon, found 1'],
    ['[1}', 'line 1, column 3: expected a comma or the end, found }'],
    ['[] []', 'line 1, column 4: expected a comma or the end, found ['],
    ['[01]', 'line 1, column 2: expected a value or ], found 01'],
    [
      '["a\tb"]',
      'line 1, column 2: expected a string that ends on its line, with \\\\ for a backslash and \\t for a tab, found "a',
    ],
    [
      '{"dir":"C:\\data"}',
      'line 1, column 8: expected a string that ends on its line, with \\\\ for a backslash and \\t for a tab, found "C',
    ],
    ['["🙂", True]', 'line 1, column 8: expected a value, found True'],
  ] as const)
    assert.is(refusal(text, 1), message);
  assert.throws(() => parseJson('{', 7), /^line 7, column 2/);
  assert.throws(() => parseJson('[1,\n2'), /^line 2, column 2/);
  assert.throws(() => parseJson('{'), /^column 2/);
});

json('a fault is found wherever one is made, and however deep', () => {
  const text = JSON.stringify({ a: [1, -2.5e3, { b: null, c: 'd"\\ é' }], e: true, f: {}, g: [] }, null, 1);
  for (let at = 0; at < text.length; at += 1) {
    for (const change of ['', '}', ',', '"', 'x']) {
      const broken = text.slice(0, at) + change + text.slice(at + 1);
      const isWhole = isJson(broken);
      if (isWhole) assert.not.throws(() => parseJson(broken), broken);
      else assert.throws(() => parseJson(broken), /^line \d+, column \d+: expected /, broken);
    }
  }
  assert.throws(() => parseJson('['.repeat(1_000_000)), /column 1001: expected no more than 1000 levels/);
});

json('a configuration may have comments and commas at the end of lists', () => {
  const text = `// first
  { "a": "// no comment, ] /* here */", /* one
    , two */ "b": [1, 2, /* last */ ], // "c": 3,
    "url": "http://x/,}", }`;
  assert.equal(parseJsonConfig(text), { a: '// no comment, ] /* here */', b: [1, 2], url: 'http://x/,}' });
  assert.throws(() => parseJsonConfig('{ // why\n "a": 1,\n "b" }'), /line 3, column 6: expected a colon, found }/);
  assert.throws(() => parseJsonConfig('{ "a": [,] }'), /expected a value/);
  assert.throws(() => parseJsonConfig('{ "a": 1, /* open }'), /expected a name in double quotes, found \//);
});

function refusal(text: string, line?: number): string {
  try {
    return `read: ${parseJson(text, line)}`;
  } catch (error) {
    return error instanceof SyntaxError ? error.message : String(error);
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

json('a long whole number keeps its digits when a table wrote it with a fraction of zero', () => {
  const read = parseJson('[9007199254740993.0, -9007199254740993.00, 12.0, 1234567890123456.5, "9007199254740993.0"]');
  assert.equal(read, ['9007199254740993', '-9007199254740993', 12, 1234567890123456.5, '9007199254740993.0']);
});

json.run();
