import { isDeepStrictEqual } from 'node:util';
import type { SchemaType } from '../../../../../../core/events/registry/registry-state.ts';
import { propertiesOf } from '../../../../../../core/kit/properties.ts';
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
    assert.is(hexOf((await parse('AVRO', { type: 'bytes', ...decimal })).encode(-1.29)), 'ff7f');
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

t('an Avro union picks a branch that holds the value unchanged, and rounds only if it has none', async () => {
  const price = { type: 'bytes', logicalType: 'decimal', precision: 4, scale: 2 };
  const cases: readonly (readonly [unknown, unknown, unknown?])[] = [
    [['float', 'double'], 1234567.89],
    [['null', 'float', 'double'], 1e300],
    [['float', 'long'], 2 ** 24 + 1],
    [['int', 'double'], -0],
    [[price, 'double'], 12.5],
    [['long', 'bytes'], '1234'],
    [[record('A', { n: 'float' }), record('B', { n: 'double' })], { n: 0.1 }, { B: { n: 0.1 } }],
    [['int', 'float'], 0.1, Math.fround(0.1)],
    [['float', 'double'], { float: 0.1 }, Math.fround(0.1)],
  ];
  for (const [union, value, read = value] of cases) {
    assert.ok(isDeepStrictEqual(again(await parse('AVRO', union), value), read), JSON.stringify(union));
  }
  const float = await parse('AVRO', ['null', 'float']);
  assert.throws(() => float.encode(1e300), /expected null or float, found 1e\+300/);
});

t('the Avro schema "bytes" has no length prefix, but bytes inside another type have one', async () => {
  const bytes = await parse('AVRO', '"bytes"');
  assert.equal([hexOf(bytes.encode('AP8=')), bytes.decode(Buffer.of(0, 255)), again(bytes, '')], ['00ff', 'AP8=', '']);
  assert.is(hexOf((await parse('AVRO', ['bytes'])).encode('AP8=')), '000400ff');
});

t('Avro names with a hyphen reach values as they are written', async () => {
  const state = { type: 'enum', name: 'the-state', symbols: ['in-stock'] };
  const fields = { 'order-id': 'int', a: state, b: 'my-shop.the-state', c: [record('x-1', {}), record('x-2', {})] };
  const schema = await parse('AVRO', { ...record('an-order', fields), namespace: 'my-shop' });
  const value = { 'order-id': 1, a: 'in-stock', b: 'in-stock', c: { 'my-shop.x-2': {} } };
  assert.equal(again(schema, value), value);
  assert.throws(() => schema.encode({ ...value, a: 'x' }), /data\.a: expected one of in-stock/);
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
  assert.is(hexOf(schema.encode({ count: 1 }, 'Line')), '0400020801');
  assert.equal(schema.decode(Buffer.from('0400020801', 'hex')), { count: 1 });
  for (const hex of ['000807', '0807']) assert.is(propertiesOf(schema.decode(Buffer.from(hex, 'hex'))).orderId, '7');
  assert.throws(() => schema.decode(Buffer.from('0208', 'hex')), /no message at the indexes \[4\]/);
});

const [PAID, REFUNDED] = ['message Paid { int32 paid = 1; }', 'message Refunded { int32 refunded = 1; }'];
const MAP = 'map<string, string> tags = 1;';
const JAVA_MAP = `repeated .shop.Shop.TagsEntry tags = 1;
  message TagsEntry { option map_entry = true; string key = 1; string value = 2; }`;
const shop = (...parts: readonly string[]) => parse('PROTOBUF', proto(`message Shop { ${parts.join(' ')} }`));

t("a map's entry type counts in the indexes where the map stands, however the schema is spelled", async () => {
  for (const map of [MAP, JAVA_MAP]) {
    const text = await shop(PAID, map, REFUNDED);
    for (const schema of [text, await parse('PROTOBUF', text.serialized)]) {
      assert.equal(
        ['Paid', 'Refunded'].map((name) => hexOf(schema.encode({}, name))),
        ['040000', '040004'],
      );
      assert.equal(schema.decode(Buffer.from('0400040807', 'hex')), { refunded: 7 });
      assert.equal(schema.decode(Buffer.from('000a060a016b120176', 'hex')), { tags: { k: 'v' } });
      assert.equal(again(schema, { tags: [{ key: 'k', value: 'v' }] }), { tags: { k: 'v' } });
      assert.equal(schema.problemsReading(await shop(PAID, REFUNDED, MAP)), []);
      assert.is(schema.canonical, (await shop(PAID, MAP, REFUNDED)).canonical);
    }
  }
});

t('the text of a descriptor spells out an entry type only if it shifts an index, which Java has to see', async () => {
  const printed = async (...parts: string[]) => (await parse('PROTOBUF', (await shop(...parts)).serialized)).text;
  assert.match(await printed(MAP, PAID), /message TagsEntry \{\s+option map_entry = true;.*message Paid/s);
  assert.match(await printed(PAID, MAP), /message Paid.*map<string, string> tags/s);
});

t('the index of an entry type means the only nested message, and is refused if there are several', async () => {
  const payload = Buffer.from('0400000807', 'hex');
  assert.equal((await shop(MAP, PAID)).decode(payload), { paid: 7 });
  const several = await shop(MAP, PAID, REFUNDED);
  assert.throws(() => several.decode(payload), /no message at the indexes \[0, 0\]/);
});

t('a type name means what protoc finds, not a deeper type of that name', async () => {
  const schema = await parse('PROTOBUF', proto(`message A { Paid p = 1; message B { message Paid {} } } ${PAID}`));
  assert.equal(again(schema, { p: { paid: 7 } }), { p: { paid: 7 } });
});

t('an Any has its fields if its type is known, and otherwise its bytes', async () => {
  const envelope = `import "google/protobuf/any.proto"; message Envelope { repeated google.protobuf.Any all = 1; } ${PAID}`;
  const schema = await parse('PROTOBUF', proto(envelope));
  const all = [
    { '@type': 'type.googleapis.com/shop.Paid', paid: 0 },
    { '@type': 'type.googleapis.com/google.protobuf.Duration', value: '1.500s' },
    { '@type': 'type.googleapis.com/other.Paid', '@value': 'CAU=' },
    { '@type': 'type.googleapis.com/Paid', '@value': '' },
  ];
  assert.equal(again(schema, { all }), { all });
  assert.match(hexOf(schema.encode({ all: [all[2]] })), /12020805$/);
  assert.throws(() => schema.encode({ all: [{ '@type': 'x/other.Paid', paid: 1 }] }), /unknown field/);
});

t('the imports that clients never register are built in', async () => {
  const types = {
    'google/type/interval': 'google.type.Interval',
    'google/type/color': 'google.type.Color',
    'google/type/phone_number': 'google.type.PhoneNumber',
    'google/type/localized_text': 'google.type.LocalizedText',
    'google/protobuf/api': 'google.protobuf.Api',
    'confluent/type/variant': 'confluent.type.Variant',
    'confluent/types/decimal': 'confluent.type.Decimal',
  };
  for (const [file, type] of Object.entries(types)) {
    const schema = await parse('PROTOBUF', proto(`import "${file}.proto"; message A { ${type} a = 1; }`));
    assert.ok(propertiesOf(again(schema, { a: {} })).a, file);
  }
});

t('an import may be unused, or named unlike its reference, but its types must be found', async () => {
  const text = proto('import "validate/validate.proto"; import "geo/v1.proto"; message A { geo.Place at = 1; }');
  const twice = { ...PLACE, again: PLACE['place.proto'] };
  assert.equal(again(await parse('PROTOBUF', text, twice), { at: { city: 'Oslo' } }), { at: { city: 'Oslo' } });
  await assert.rejects(parse('PROTOBUF', text), /geo\.Place.*geo\/v1\.proto, but has no reference of that name/);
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

t('multipleOf counts in decimal digits, and patterns may have the syntax of Java and Python', async () => {
  const cents = await parse('JSON', { multipleOf: 0.01 });
  for (const value of [19.99, 0.07, -1.15, 0, 1e21, 35 * 0.01, 'text']) assert.is(again(cents, value), value);
  for (const value of [19.991, 1e-7]) assert.throws(() => cents.encode(value), /data must be multiple of 0\.01/);
  const phones = await parse('JSON', { patternProperties: { '^x\\-': { pattern: '^\\d\\-\\d$' } } });
  assert.equal(again(phones, { 'x-a': '1-2' }), { 'x-a': '1-2' });
  assert.throws(() => phones.encode({ 'x-a': '12' }), /must match pattern/);
  assert.equal(phones.problemsReading(phones), []);
});

const closed = (properties: object, more = {}) => ({ properties, unevaluatedProperties: false, ...more });
const BASE = { $ref: '#/$defs/base', $defs: { base: { properties: { id: { type: 'integer' } } } } };
/** Writer, reader, and whether it can read. */
const JSON_CHANGES: readonly (readonly [object, object, boolean])[] = [
  [{ type: 'string' }, { type: 'string', format: 'email', 'connect.index': 1 }, true],
  [{ type: 'object' }, { type: 'object', propertyNames: { maxLength: 9 } }, true],
  [{ properties: { a: {} } }, { properties: { a: { default: null } }, required: ['a'] }, true],
  [{ properties: { a: {} } }, { properties: { a: {} }, required: ['a'] }, false],
  [closed({}), closed({ a: { type: 'string' } }), true],
  [closed({}, BASE), closed({ a: { type: 'string' } }, BASE), true],
  [closed({}, BASE), closed({}), false],
  [closed({}, { anyOf: [{ properties: { a: {} } }] }), closed({ a: { type: 'string' } }), false],
  [{ multipleOf: 0.3 }, { multipleOf: 0.1 }, true],
  [{ type: 'integer' }, { multipleOf: 0.01 }, true],
  [{ multipleOf: 0.1 }, { multipleOf: 0.3 }, false],
];

t("JSON Schemas may change as they may in Confluent's registry", async () => {
  for (const [writer, reader, reads] of JSON_CHANGES) {
    const problems = (await parse('JSON', reader)).problemsReading(await parse('JSON', writer));
    assert.is(problems.length === 0, reads, `${JSON.stringify(reader)}: ${problems}`);
  }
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
