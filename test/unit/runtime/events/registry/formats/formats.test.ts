import type { SchemaType } from '../../../../../../core/events/registry/registry-state.ts';
import type { ParsedSchema } from '../../../../../../runtime/events/registry/formats/parsed-schema.ts';
import { parseSchema } from '../../../../../../runtime/events/registry/parse-schema.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/events/registry/formats');

function parse(schemaType: SchemaType, schema: unknown, others: Readonly<Record<string, unknown>> = {}) {
  const sourceOf = (value: unknown) => ({
    schemaType,
    schema: typeof value === 'string' ? value : JSON.stringify(value),
    references: [],
  });
  const references = Object.keys(others).map((name) => ({ name, subject: name, version: 1 }));
  return parseSchema({ ...sourceOf(schema), references }, ({ name }) => sourceOf(others[name]));
}

const again = (schema: ParsedSchema, value: unknown): unknown => schema.decode(Buffer.from(schema.encode(value)));
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const record = (name: string, fields: Readonly<Record<string, unknown>>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
});

t(
  'Avro values are plain JSON: longs keep their digits, bytes are base 64, decimals are strings, unions are their value',
  async () => {
    const decimal = { logicalType: 'decimal', precision: 9, scale: 2 };
    const schema = await parse(
      'AVRO',
      record('All', {
        longs: { type: 'array', items: { type: 'long', logicalType: 'timestamp-micros' } },
        bytes: 'bytes',
        prices: { type: 'array', items: { type: 'bytes', ...decimal } },
        fixed: { type: 'fixed', name: 'Price', size: 4, ...decimal },
        either: { type: 'map', values: ['null', 'long', 'string', record('Inner', { next: ['null', 'Inner'] })] },
        event: [record('Paid', {}), record('Sent', {})],
      }),
    );
    const value = {
      longs: [0, -1, Number.MAX_SAFE_INTEGER, '9007199254740993', '-9223372036854775808'],
      bytes: 'AP8=',
      prices: ['0.00', '1.27', '1.28', '-1.28', '-1.29', '-0.01', '1234567.89'],
      fixed: '-12.50',
      either: JSON.parse('{"a":null,"b":7,"c":"7","d":{"next":{"next":null}},"__proto__":"x"}'),
      event: { Sent: {} },
    };
    assert.is(JSON.stringify(again(schema, value)), JSON.stringify(value));
    assert.is(hexOf((await parse('AVRO', { type: 'bytes', ...decimal })).encode(-1.29)), '04ff7f');
    assert.is(again(await parse('AVRO', '"long"'), 2n ** 63n - 1n), '9223372036854775807');
  },
);

t('Avro fills in defaults, also those that do not match the first branch of their union', async () => {
  const fields = [
    { name: 'a', type: ['string', 'null'], default: null },
    { name: 'b', type: 'bytes', default: '\u00ff' },
    { name: 'c', type: record('C', { n: 'long' }), default: { n: 5 } },
  ];
  assert.equal(again(await parse('AVRO', { type: 'record', name: 'R', fields }), {}), {
    a: null,
    b: '/w==',
    c: { n: 5 },
  });
});

t('an Avro schema may have comments, and clients get it without them', async () => {
  assert.is((await parse('AVRO', '// what a shop sells\r\n["null", /* or */ "string"]')).text, '["null","string"]');
});

t('data that Avro would change is refused, with its place', async () => {
  const price = { type: 'bytes', logicalType: 'decimal', precision: 4, scale: 2 };
  const schema = await parse(
    'AVRO',
    record('R', { lines: ['null', { type: 'array', items: record('L', { n: 'long', price: ['null', price] }) }] }),
  );
  const refuses = (line: object, why: RegExp) => assert.throws(() => schema.encode({ lines: [line] }), why);
  refuses({ n: 2 ** 60 }, /data\.lines\[0\]\.n: expected long/);
  refuses({ n: '9223372036854775808' }, /expected long/);
  refuses({}, /data\.lines\[0\]\.n is missing/);
  refuses({ n: 1, m: 1 }, /data\.lines\[0\]\.m is not a field of L/);
  refuses({ n: 1, price: '1.234' }, /a decimal of 4 digits, 2 after the point/);
  refuses({ n: 1, price: '123.4' }, /a decimal of 4 digits/);
});

t('a damaged Avro value is refused at once, whatever count it claims', async () => {
  const huge = Buffer.from('feffffffffff7f', 'hex');
  for (const type of [
    { type: 'array', items: 'null' },
    { type: 'array', items: 'double' },
    { type: 'map', values: 'int' },
  ]) {
    const schema = await parse('AVRO', type);
    assert.throws(() => schema.decode(huge), /more items than the record has bytes/);
  }
  const text = await parse('AVRO', '"string"');
  assert.throws(() => text.decode(Buffer.of(8, 65)), /truncated/);
  assert.throws(() => text.decode(Buffer.of(2, 65, 65)), /trailing/);
});

const choice = (symbols: readonly string[], more = {}) => ({ type: 'enum', name: 'E', symbols, ...more });
/** Writer, reader, and the problem. */
const AVRO_CHANGES: readonly (readonly [unknown, unknown, RegExp | null])[] = [
  ['int', 'long', null],
  ['long', 'double', null],
  ['long', 'int', /long cannot be read as int/],
  ['string', ['null', 'string'], null],
  [['null', 'string'], 'string', /data\.x: null cannot be read as string/],
  [choice(['A', 'B']), choice(['A']), /symbol B is unknown/],
  [choice(['A', 'B']), choice(['A'], { default: 'A' }), null],
  [record('Old', {}), record('New', {}), /Old cannot be read as New/],
  [record('Old', {}), { ...record('New', {}), aliases: ['Old'] }, null],
  [record('a.Same', {}), record('b.Same', {}), null],
  [record('P', { a: 'int' }), { ...record('P', {}), fields: [{ name: 'b', type: 'int', aliases: ['a'] }] }, null],
  [record('T', { next: ['null', 'T'], n: 'long' }), record('T', { next: ['null', 'T'], n: 'int' }), /data\.x\.n: long/],
  [{ type: 'fixed', name: 'F', size: 2 }, { type: 'fixed', name: 'F', size: 3 }, /2 bytes cannot be read as 3/],
];

t('Avro schemas are compared by the rules of schema resolution', async () => {
  for (const [writer, reader, problem] of AVRO_CHANGES) {
    const problems = (await parse('AVRO', record('R', { x: reader }))).problemsReading(
      await parse('AVRO', record('R', { x: writer })),
    );
    if (problem === null) assert.equal(problems, []);
    else assert.match(problems.join(), problem);
  }
});

const proto = (body: string): string => `syntax = "proto3"; package shop; ${body}`;
const PLACE = { 'place.proto': 'syntax = "proto3"; package geo; message Place { string city = 1; }' };
const ORDER =
  proto(`import "place.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/struct.proto";
  import "google/type/money.proto";
  option java_package = "com.shop";
  message Order {
    reserved 20 to 22; reserved "old";
    uint64 order_id = 1; optional string note = 2; repeated int32 sizes = 3 [packed = false]; map<string, Line> order_lines = 4;
    oneof paid_by { string card = 5; google.type.Money cash = 6; }
    geo.Place place = 7; google.protobuf.Timestamp at = 8; State state = 9; bytes blob = 10 [json_name = "raw"];
    google.protobuf.Struct extra = 11;
    message Line { int32 count = 1; }
  }
  message Refund { string why = 1; }
  enum State { NEW = 0; PAID = 1; }
  service Shop { rpc Buy(Order) returns (stream Refund); }`);

t('Protobuf values are ProtoJSON, with the fields that have their default', async () => {
  const schema = await parse('PROTOBUF', ORDER, PLACE);
  const value = {
    orderId: '18446744073709551615',
    note: '',
    sizes: [1, 2],
    orderLines: { a: { count: 0 } },
    cash: { currencyCode: 'EUR', units: '5', nanos: 0 },
    place: { city: 'Oslo' },
    at: '2024-05-01T10:00:00.500Z',
    state: 'PAID',
    raw: 'AP8=',
    extra: { a: [1, null, 'x'] },
  };
  assert.equal(again(schema, value), value);
  assert.equal(again(schema, { order_id: 5n }), { orderId: '5', sizes: [], orderLines: {}, state: 'NEW', raw: '' });
  for (const wrong of [{ orderId: 'x' }, { unknown: 1 }, { state: 'LOST' }, { card: 'a', cash: {} }, 5]) {
    assert.throws(() => schema.encode(wrong));
  }
});

t('a Protobuf payload names its message by indexes; without any, it is the first message', async () => {
  const schema = await parse('PROTOBUF', ORDER, PLACE);
  assert.is(hexOf(schema.encode({ why: 'a' }, 'shop.Refund')), '02020a0161');
  assert.is(hexOf(schema.encode({ count: 1 }, 'Line')), '0400000801');
  assert.equal(schema.decode(Buffer.from('0400000801', 'hex')), { count: 1 });
  for (const hex of ['000807', '0807']) assert.is(Object(schema.decode(Buffer.from(hex, 'hex'))).orderId, '7');
  assert.throws(() => schema.decode(Buffer.from('0208', 'hex')), /no message at the indexes \[4\]/);
});

const OTHER_SYNTAXES = [
  `package a; import "google/protobuf/descriptor.proto"; extend google.protobuf.FieldOptions { optional string unit = 50000; }
   message A { required int32 n = 1 [default = -3]; optional string s = 2 [default = "x y"]; extensions 100 to 199; optional E e = 3 [default = B]; }
   enum E { option allow_alias = true; A0 = 0; B = 1; C = 1; }`,
  'edition = "2023"; option features.field_presence = IMPLICIT; message A { int32 n = 1 [features.field_presence = EXPLICIT]; }',
];

t('a Protobuf schema is the same as text and as a descriptor', async () => {
  for (const source of [ORDER, ...OTHER_SYNTAXES]) {
    const text = await parse('PROTOBUF', source, PLACE);
    const printed = await parse('PROTOBUF', text.serialized, PLACE);
    assert.equal(JSON.parse(printed.canonical), JSON.parse(text.canonical));
    assert.match(printed.text, /^(syntax|edition) = /);
  }
});

const PROTOBUF_CHANGES: readonly (readonly [string, string, RegExp | null])[] = [
  ['int32 a = 1;', 'int64 renamed = 1; string b = 2;', null],
  ['int32 a = 1; string b = 2;', 'optional int32 a = 1;', null],
  ['string a = 1;', 'repeated bytes a = 1;', null],
  ['int32 a = 1;', 'string a = 1;', /shop\.M\.a \(field 1\): int32 cannot be read as string/],
  ['int32 a = 1;', 'sint32 a = 1;', /cannot be read as sint32/],
  ['repeated int32 a = 1;', 'int32 a = 1;', /repeated int32 cannot be read as int32/],
  ['message N {}', '', /message shop\.M\.N is missing/],
  ['int32 a = 1;', 'oneof o { int32 a = 1; int32 b = 2; }', null],
  ['int32 a = 1; int32 b = 2;', 'oneof o { int32 a = 1; int32 b = 2; }', /could be set together: a, b/],
  ['oneof o { int32 a = 1; int32 b = 2; }', 'oneof o { int32 a = 1; }', /lacks the field b/],
];

t('Protobuf schemas are compared by field numbers and encodings, imported messages too', async () => {
  for (const [writer, reader, problem] of PROTOBUF_CHANGES) {
    const message = (fields: string) => parse('PROTOBUF', proto(`message M { ${fields} }`));
    const problems = (await message(reader)).problemsReading(await message(writer));
    if (problem === null) assert.equal(problems, []);
    else assert.match(problems.join(), problem);
  }
  const changed = await parse('PROTOBUF', ORDER, { 'place.proto': PLACE['place.proto'].replace('string', 'double') });
  assert.match(changed.problemsReading(await parse('PROTOBUF', ORDER, PLACE)).join(), /geo\.Place\.city/);
});

t('a long number in JSON is a string for handlers, and a number on the wire where the schema wants one', async () => {
  const schema = await parse('JSON', { properties: { id: { type: 'integer' }, code: { type: 'string' } } });
  const json = '{"id":9223372036854775807,"code":"9223372036854775807"}';
  const value = schema.decode(Buffer.from(json));
  assert.equal(value, { id: '9223372036854775807', code: '9223372036854775807' });
  assert.is(Buffer.from(schema.encode(value)).toString(), json);
  assert.throws(() => schema.encode({ id: '7' }), /data\/id must be integer/);
});

t('the references of a JSON Schema count for validation and for compatibility', async () => {
  const order = { properties: { place: { $ref: 'place.json' } } };
  const place = (type: string) => ({
    'place.json': { properties: { zip: { $ref: '#/definitions/zip' } }, definitions: { zip: { type } } },
  });
  const [before, after] = [await parse('JSON', order, place('string')), await parse('JSON', order, place('integer'))];
  assert.throws(() => before.encode({ place: { zip: 1 } }), /data\/place\/zip must be string/);
  assert.equal(after.problemsReading(before), ['data.place.zip: string is not accepted']);
  assert.equal(before.problemsReading(before), []);
});

t('a JSON Schema without $schema may be draft-07, and what cannot be decided says so', async () => {
  const tuple = await parse('JSON', { items: [{ type: 'string' }] });
  assert.throws(() => tuple.encode([1]), /data\/0 must be string/);
  const problems = (await parse('JSON', { pattern: '^a+$' })).problemsReading(
    await parse('JSON', { pattern: '^aa*$' }),
  );
  assert.equal(problems, ['data: pattern has changed and cannot be compared']);
});

t.run();
