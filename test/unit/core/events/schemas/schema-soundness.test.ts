/** Checks that schemas called compatible are compatible: with difficult cases, and with random ones judged by ajv. */

import { type JsonSchema, refusals } from '../../../../../core/events/schemas/schema-compatibility.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import { compileJsonSchema } from '../../../../../runtime/events/registry/formats/json-validation.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const soundness = suite('events/schema-soundness');

const DRAFT_07 = 'http://json-schema.org/draft-07/schema#';
const DRAFT_04 = 'http://json-schema.org/draft-04/schema#';

/** The change, the reader, the writer, and data that the writer accepts and the reader refuses. */
const SHAPES: readonly (readonly [string, JsonSchema, JsonSchema, unknown])[] = [
  [
    'a bound beside a $ref that has one too',
    { $ref: '#/$defs/n', minimum: 5, $defs: { n: { minimum: 0 } } },
    { minimum: 0 },
    1,
  ],
  [
    'the same $ref to something else',
    { not: { $ref: '#/$defs/n' }, $defs: { n: { type: 'string' } } },
    { not: { $ref: '#/$defs/n' }, $defs: { n: { type: 'integer' } } },
    'text',
  ],
  [
    'a $ref to something else within the same allOf',
    { allOf: [{ $ref: '#/$defs/n' }], $defs: { n: { type: 'string' } } },
    { allOf: [{ $ref: '#/$defs/n' }], $defs: { n: { type: 'integer' } } },
    1,
  ],
  [
    'a named property that the writer had by a pattern',
    { properties: { xa: { type: 'string' } } },
    { patternProperties: { '^x': { type: 'integer' } }, additionalProperties: { type: 'string' } },
    { xa: 1 },
  ],
  [
    'the same additionalProperties without the patterns beside it',
    { additionalProperties: false },
    { patternProperties: { '^y': true }, additionalProperties: false },
    { y: 1 },
  ],
  [
    'the same unevaluatedProperties beside fewer properties',
    { properties: { a: true }, unevaluatedProperties: false },
    { properties: { a: true, b: true }, unevaluatedProperties: false },
    { b: 1 },
  ],
  [
    'the same items without the prefixItems before them',
    { items: { type: 'integer' } },
    { prefixItems: [{ type: 'string' }], items: { type: 'integer' } },
    ['text'],
  ],
  ['alternatives of oneOf that overlap', { oneOf: [{ type: 'integer' }, { type: 'number' }] }, { type: 'integer' }, 1],
  [
    'anyOf and oneOf side by side',
    { anyOf: [{ type: 'integer' }], oneOf: [{ type: 'string' }] },
    { type: 'integer' },
    1,
  ],
  [
    'an alternative with properties beside closed ones',
    { properties: { b: true }, additionalProperties: false },
    { properties: { a: true }, anyOf: [{ properties: { b: true } }], additionalProperties: false },
    { a: 1 },
  ],
  ['const and enum side by side', { const: 1, enum: [2] }, { const: 1 }, 1],
  [
    'a property that has the name of a method',
    { additionalProperties: { type: 'string' } },
    { properties: { toString: { type: 'integer' } }, additionalProperties: { type: 'string' } },
    { toString: 1 },
  ],
  [
    'contains without the minContains beside it',
    { contains: { type: 'null' } },
    { contains: { type: 'null' }, minContains: 0 },
    [],
  ],
  ['a type that was nullable', { type: 'string' }, { type: 'string', nullable: true }, null],
  [
    'an exclusive bound as draft-04 says it',
    { $schema: DRAFT_04, minimum: 1, exclusiveMinimum: true },
    { $schema: DRAFT_04, minimum: 1 },
    1,
  ],
  [
    'a list of items as draft-07 says it',
    { $schema: DRAFT_07, items: [{ type: 'string' }] },
    { $schema: DRAFT_07, items: [{ type: 'integer' }] },
    [1],
  ],
];

for (const [change, reader, writer, data] of SHAPES) {
  soundness(`not compatible: ${change}`, async () => {
    assert.is((await compileJsonSchema(writer)).faultOf(data), null, 'the writer accepts it');
    assert.ok((await compileJsonSchema(reader)).faultOf(data) !== null, 'the reader refuses it');
    assert.ok(refusals({ reader, writer }).length > 0, 'it is not called compatible');
  });
}

soundness('a schema that only refers to itself proves nothing', () => {
  const reader = { $defs: { n: { anyOf: [{ $ref: '#/$defs/n' }, { type: 'string' }] } }, $ref: '#/$defs/n' };
  assert.match(refusals({ reader, writer: { type: 'integer' } }).join(), /none of the alternatives/);
});

const DRAFTS = [DRAFT_04, DRAFT_07, 'https://json-schema.org/draft/2019-09/schema', undefined];
const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object'];
const NAMES = ['a', 'b', 'xa'];

/** Schemas from a few keywords for a few values, so that many pairs are compatible. */
class SchemaMaker {
  readonly #prng: Prng;
  readonly #draft: string | undefined;

  constructor(prng: Prng, draft: string | undefined) {
    this.#prng = prng;
    this.#draft = draft;
  }

  root(): JsonSchema {
    const n = this.schema(2, false);
    const draft = this.#draft === undefined ? {} : { $schema: this.#draft };
    return { ...draft, definitions: { n }, ...propertiesOf(this.schema(3, true)) };
  }

  /** @param mayRefer  a definition may refer to itself only deeper in the data */
  schema(depth: number, mayRefer: boolean): JsonSchema {
    const prng = this.#prng;
    if (depth === 0) return this.#draft === DRAFT_04 ? {} : prng.pick([true, {}, { type: prng.pick(TYPES) }]);
    const made: Record<string, unknown> = {};
    for (let count = prng.between(1, 3); count > 0; count -= 1) Object.assign(made, this.#keyword(depth - 1, mayRefer));
    return made;
  }

  /** The schema with a change at one place. */
  changed(schema: JsonSchema): JsonSchema {
    const prng = this.#prng;
    if (typeof schema === 'boolean') return this.schema(1, true);
    const names = Object.keys(schema).filter((name) => name !== '$schema');
    if (names.length === 0 || prng.chance(0.2)) return { ...schema, ...this.#keyword(1, true) };
    const name = prng.pick(names);
    const { [name]: value, ...rest } = schema;
    if (typeof value === 'number') return { ...rest, [name]: Math.max(0, value + prng.between(-1, 1)) };
    if (name !== 'definitions' && prng.chance(0.4)) return rest;
    return { ...rest, [name]: this.#changedInside(name, value) };
  }

  #changedInside(name: string, value: unknown): unknown {
    const prng = this.#prng;
    if (['definitions', 'properties', 'patternProperties'].includes(name)) {
      const inner = prng.pick(Object.keys(propertiesOf(value)));
      return { ...propertiesOf(value), [inner]: this.changed(unchecked(propertiesOf(value)[inner])) };
    }
    if (Array.isArray(value) && value.length > 0 && name.endsWith('Of')) {
      const at = prng.below(value.length);
      return value.map((one, index) => (index === at ? this.changed(one) : one));
    }
    if (['items', 'additionalProperties', 'not'].includes(name) && !Array.isArray(value))
      return this.changed(value as JsonSchema);
    return value;
  }

  #keyword(depth: number, mayRefer: boolean): object {
    const prng = this.#prng;
    const inner = (): JsonSchema => this.schema(depth, true);
    const beside = (): JsonSchema => this.schema(depth, mayRefer);
    const bound = prng.between(0, 2);
    const isLatest = this.#draft === undefined;
    const makers: (() => object)[] = [
      () => ({ type: prng.pick(TYPES) }),
      () => ({ type: [...new Set([prng.pick(TYPES), prng.pick(TYPES)])] }),
      () => ({ enum: [bound, 'a', null].slice(0, prng.between(1, 3)) }),
      () => ({ minimum: bound }),
      () => ({ maximum: bound }),
      () => (this.#draft === DRAFT_04 ? { minimum: bound, exclusiveMinimum: true } : { exclusiveMinimum: bound }),
      () => ({ maxLength: bound }),
      () => ({ minItems: bound }),
      () => ({ maxProperties: bound }),
      () => ({ properties: { [prng.pick(NAMES)]: inner(), [prng.pick(NAMES)]: inner() } }),
      () => ({ patternProperties: { [prng.pick(['^x', 'a$'])]: inner() } }),
      () => ({ additionalProperties: prng.chance(0.5) ? false : inner() }),
      () => ({ required: [prng.pick(NAMES)] }),
      () => ({ items: inner() }),
      () => (isLatest ? { prefixItems: [inner(), inner()] } : { items: [inner()], additionalItems: inner() }),
      () => ({ allOf: [beside(), beside()] }),
      () => ({ anyOf: [beside(), beside()] }),
      () => ({ oneOf: [beside(), beside()] }),
      () => ({ not: beside() }),
      () => (mayRefer ? { $ref: '#/definitions/n' } : { type: 'object' }),
      () => ({ uniqueItems: true }),
    ];
    return prng.pick(makers)();
  }
}

function anyData(prng: Prng, depth: number): unknown {
  const kind = prng.below(depth === 0 ? 5 : 9);
  if (kind < 5) return [null, true, prng.between(0, 3), 1.5, prng.pick(['', 'a', 'abc'])][kind];
  if (kind < 6) return Array.from({ length: prng.below(4) }, () => anyData(prng, depth - 1));
  const names = NAMES.filter(() => prng.chance(0.5));
  return Object.fromEntries(names.map((name) => [name, anyData(prng, depth - 1)]));
}

soundness('for random schemas: if they are called compatible, all data of one is valid for the other', async () => {
  const seeds = seedsToPlay(100);
  let compatible = 0;
  for (const seed of seeds) {
    const prng = new Prng(seed);
    const draft = prng.pick(DRAFTS);
    const maker = new SchemaMaker(prng, draft);
    const writer = maker.root();
    const reader = prng.chance(0.8) ? maker.changed(writer) : new SchemaMaker(prng, prng.pick(DRAFTS)).root();
    if (refusals({ reader, writer }).length > 0) continue;
    const [writes, reads] = [(await compileJsonSchema(writer)).faultOf, (await compileJsonSchema(reader)).faultOf];
    compatible += 1;
    for (let count = 0; count < 60; count += 1) {
      const data = anyData(prng, 2);
      if (writes(data) !== null) continue;
      const shown = JSON.stringify({ seed, reader, writer, data });
      assert.is(reads(data), null, shown);
    }
  }
  assert.ok(compatible > seeds.length / 5, `${compatible} were compatible`);
});

soundness.run();
