import { type JsonSchema, refusals } from '../../../../../core/events/schemas/schema-compatibility.ts';
import { assert, suite } from '../../../../support/suite.ts';

const compatibility = suite('events/schema-compatibility');

const USER: JsonSchema = {
  type: 'object',
  properties: { name: { type: 'string', maxLength: 50 }, age: { type: 'integer' } },
  required: ['name'],
  additionalProperties: false,
};

function changed(change: Readonly<Record<string, unknown>>): JsonSchema {
  return { ...(USER as object), ...change };
}

function withProperty(name: string, schema: unknown, required: readonly string[] = ['name']): JsonSchema {
  const { properties } = USER as { readonly properties: object };
  return changed({ properties: { ...properties, [name]: schema }, required });
}

compatibility(
  'a new optional field is backward compatible, and forward compatible only if unknown fields were accepted',
  () => {
    const after = withProperty('mail', { type: 'string' });
    assert.equal(refusals({ writer: USER, reader: after }), []);
    assert.equal(refusals({ reader: USER, writer: after }), ['data.mail: nothing is accepted any more']);
    const open = changed({ additionalProperties: true });
    const openAfter = { ...(after as object), additionalProperties: true };
    assert.equal(refusals({ reader: open, writer: openAfter }), []);
    // An unknown field may have had any value before.
    assert.is(refusals({ writer: open, reader: openAfter }).length, 1);
  },
);

compatibility('a schema can list 150,000 examples', () => {
  const after = changed({ examples: Array.from({ length: 150_000 }, (_, index) => index) });
  assert.equal(refusals({ writer: USER, reader: after }), []);
});

compatibility('a schema with 150,000 parts in allOf can be compared', () => {
  const large = changed({ allOf: Array.from({ length: 150_000 }, (_, index) => ({ maxProperties: 9 + index })) });
  assert.equal(refusals({ writer: large, reader: USER }), []);
});

compatibility('a new required field is not backward compatible; making a field optional is', () => {
  const after = withProperty('mail', { type: 'string' }, ['name', 'mail']);
  assert.match(refusals({ writer: USER, reader: after }).join(), /data\.mail is required now, and may be missing/);
  assert.equal(refusals({ writer: USER, reader: changed({ required: [] }) }), []);
  assert.is(refusals({ reader: USER, writer: changed({ required: [] }) }).length, 1);
});

compatibility('a lower maxLength refuses old data, and a new title does not', () => {
  const after = withProperty('name', { type: 'string', maxLength: 10 });
  assert.is(refusals({ writer: USER, reader: after }).length, 1);
  assert.equal(refusals({ writer: USER, reader: { ...(USER as object), title: 'User' } }), []);
});

/** Reader, writer, whether the reader accepts everything. */
const CASES: readonly (readonly [JsonSchema, JsonSchema, boolean])[] = [
  [{ type: 'number' }, { type: 'integer' }, true],
  [{ type: 'integer' }, { type: 'number' }, false],
  [{ type: ['string', 'null'] }, { type: 'string' }, true],
  [{ type: 'string' }, { type: ['string', 'null'] }, false],
  [{ type: 'string' }, {}, false],
  [{ type: 'string' }, { enum: ['a', 'b'] }, true],
  [{ enum: ['a', 'b', 'c'] }, { enum: ['a', 'b'] }, true],
  [{ enum: ['a'] }, { enum: ['a', 'b'] }, false],
  [{ const: { a: 1, b: 2 } }, { const: { b: 2, a: 1 } }, true],
  [{ enum: ['a'] }, { type: 'string' }, false],
  [{ minimum: 0 }, { minimum: 1 }, true],
  [{ minimum: 1 }, { minimum: 0 }, false],
  [{ maxItems: 5 }, {}, false],
  [{ items: { type: 'number' } }, { items: { type: 'integer' } }, true],
  [{ items: { type: 'number' } }, { items: true }, false],
  [{ anyOf: [{ type: 'string' }, { type: 'number' }] }, { type: 'integer' }, true],
  [{ anyOf: [{ type: 'string' }, { type: 'number' }] }, { oneOf: [{ type: 'integer' }, { type: 'string' }] }, true],
  [{ anyOf: [{ type: 'string' }] }, { anyOf: [{ type: 'string' }, { type: 'null' }] }, false],
  [{ pattern: '^a' }, { pattern: '^a' }, true],
  [{ pattern: '^a' }, { pattern: '^ab' }, false],
  [
    { $ref: '#/$defs/x', $defs: { x: { type: 'number' } } },
    { $ref: '#/$defs/y', $defs: { y: { type: 'integer' } } },
    true,
  ],
  [{ $ref: '#/$defs/none' }, { type: 'string' }, false],
  [{ $ref: 'https://example.org/other.json' }, { type: 'string' }, false],
  [true, { type: 'string' }, true],
  [false, { type: 'string' }, false],
  [{ type: 'string' }, false, true],
];

for (const [reader, writer, reads] of CASES) {
  compatibility(
    `${JSON.stringify(reader)} ${reads ? 'reads all' : 'may refuse some'} of ${JSON.stringify(writer)}`,
    () => {
      assert.is(refusals({ reader, writer }).length === 0, reads, refusals({ reader, writer }).join('; '));
    },
  );
}

compatibility('a schema with many references to itself is compared completely', () => {
  const tree = (leaf: string): JsonSchema => {
    const branches = Object.fromEntries(
      Array.from({ length: 8 }, (_, index) => [`b${index}`, { $ref: '#/$defs/node' }]),
    );
    const node = { type: 'object', properties: { value: { type: leaf }, ...branches } };
    return { $defs: { node }, $ref: '#/$defs/node' };
  };
  assert.equal(refusals({ reader: tree('number'), writer: tree('integer') }), []);
  assert.match(
    refusals({ reader: tree('integer'), writer: tree('number') }).join(),
    /data\.value: number is not accepted/,
  );
});

compatibility('an alternative that failed once is checked again the next time', () => {
  const [a, b] = [{ type: 'string' }, { type: 'integer' }];
  const reader = {
    $defs: { a, b },
    properties: { x: { anyOf: [{ $ref: '#/$defs/a' }, { $ref: '#/$defs/b' }] }, y: { $ref: '#/$defs/a' } },
  };
  const writer = { $defs: { b }, properties: { x: { $ref: '#/$defs/b' }, y: { $ref: '#/$defs/b' } } };
  assert.match(refusals({ reader, writer }).join(), /data\.y: integer is not accepted/);
});

compatibility('deeply nested alternatives do not take for ever', () => {
  let reader: JsonSchema = { type: 'string' };
  let writer: JsonSchema = { type: 'integer' };
  for (let depth = 0; depth < 24; depth += 1) {
    reader = { anyOf: [reader, { type: 'array', items: reader }, { type: 'object', properties: { x: reader } }] };
    writer = { anyOf: [writer, { type: 'array', items: writer }, { type: 'object', properties: { x: writer } }] };
  }
  assert.ok(refusals({ reader, writer }).length > 0);
});

compatibility.run();
