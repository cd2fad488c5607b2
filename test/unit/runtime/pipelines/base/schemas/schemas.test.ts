import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RegistryError } from '../../../../../../core/events/registry/registry-error.ts';
import { codeSource, jsonSource } from '../../../../../../core/events/registry/registry-input.ts';
import type { JsonSchema } from '../../../../../../core/events/schemas/schema-compatibility.ts';
import { ConfigError } from '../../../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../../../core/kit/properties.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import { compileJsonSchema } from '../../../../../../runtime/events/registry/formats/json-validation.ts';
import { apiOf } from '../../../../../../runtime/events/registry/registry-api.ts';
import { RegistryStore } from '../../../../../../runtime/events/registry/registry-store.ts';
import { SYSTEM_SEAMS } from '../../../../../../runtime/events/shared/seams.ts';
import { NEVER } from '../../../../../../runtime/kit/shared-abort.ts';
import {
  type Registration,
  registerConfigured,
} from '../../../../../../runtime/pipelines/base/schemas/configured-schemas.ts';
import { openSchemas } from '../../../../../../runtime/pipelines/base/schemas/open-schemas.ts';
import {
  loadStandardSchema,
  standardSchemaValidator,
  withDatesRevived,
} from '../../../../../../runtime/pipelines/base/schemas/validator.ts';
import { assert, suite } from '../../../../../support/suite.ts';
import { makeTemporaryDirectory } from '../../../../../support/temporary-directory.ts';
import { unchecked } from '../../../../../support/unchecked.ts';

const schemas = suite('runtime/pipelines/schemas');

const directory = makeTemporaryDirectory('schemas');
schemas.after(() => directory.remove());

const ORDER: JsonSchema = { type: 'object', properties: { total: { type: 'number' } }, required: ['total'] };

const jsonSchemaValidator = async (schema: JsonSchema) => (await compileJsonSchema(schema)).faultOf;

/** As another process would ask. */
const ask = (znodes: MapZnodes, path: string, body?: unknown) =>
  apiOf(new RegistryStore(znodes))(body === undefined ? 'GET' : 'POST', path, body);

/** @returns the versions of the topic's subject afterwards */
async function configure(znodes: MapZnodes, schema: JsonSchema, more: Partial<Registration> = {}): Promise<unknown> {
  const usual = {
    topic: 'orders',
    subject: 'orders-value',
    compatibility: 'backward',
    nowMs: 0,
    registers: true,
  } as const;
  await registerConfigured(znodes, { ...usual, source: jsonSource(schema), ...more });
  return await ask(znodes, '/subjects/orders-value/versions');
}

schemas(
  'configured schemas are versions in the registry; the same schema is the same version, whatever the order of its keys',
  async () => {
    const znodes = new MapZnodes();
    assert.equal(await configure(znodes, ORDER), [1]);
    assert.equal(
      await configure(znodes, { required: ['total'], properties: { total: { type: 'number' } }, type: 'object' }),
      [1],
    );
    assert.equal(await configure(znodes, { ...ORDER, required: [] }), [1, 2]);
    assert.equal(
      JSON.parse(unchecked<{ schema: string }>(await ask(znodes, '/subjects/orders-value/versions/1')).schema),
      ORDER,
    );
  },
);

schemas('an incompatible change is refused with its reasons, and changes nothing', async () => {
  const znodes = new MapZnodes();
  await configure(znodes, ORDER);
  const after: JsonSchema = { ...ORDER, required: ['total', 'currency'] };
  const error = await assert.rejects(configure(znodes, after), RegistryError);
  assert.match(error.message, /topic orders is not compatible with version 1: .*data\.currency is required/);
  assert.equal(await ask(znodes, '/subjects/orders-value/versions'), [1]);
  assert.equal(await configure(znodes, after, { compatibility: 'none' }), [1, 2]);
  assert.equal(await ask(znodes, '/config/orders-value'), { compatibilityLevel: 'NONE' });
});

schemas('of two concurrent registrations, the second is compared with the first', async () => {
  const znodes = new MapZnodes();
  await configure(znodes, ORDER);
  znodes.beforeCommit = async () => {
    znodes.beforeCommit = () => {};
    await ask(znodes, '/subjects/orders-value/versions', jsonSource({ ...ORDER, required: [] }));
  };
  await assert.rejects(configure(znodes, { ...ORDER, title: 'v2' }), /is not compatible with version 2/);
});

schemas('a restart adds no version and is not refused after a client has evolved the subject', async () => {
  const znodes = new MapZnodes();
  await configure(znodes, ORDER);
  await ask(znodes, '/subjects/orders-value/versions', jsonSource({ ...ORDER, required: [] }));
  assert.equal(await configure(znodes, ORDER), [1, 2]);
});

schemas(
  'the versions that earlier releases stored move to the registry with their numbers, even if that is interrupted',
  async () => {
    const znodes = new MapZnodes();
    const loose = { ...ORDER, required: [] };
    const texts = [
      { kind: 'standard-schema', vendor: 'zod', version: 'a' },
      ...[loose, ORDER, loose].map((schema) => ({ kind: 'json-schema', schema })),
    ];
    znodes.put('/threadkeeper/schemas/orders', '{"latest":4,"compatibility":"none"}');
    for (const [at, text] of texts.entries())
      znodes.put(`/threadkeeper/schemas/orders/${at + 1}`, JSON.stringify(text));
    await assert.rejects(configure(znodes, ORDER, { registers: false }), /not compatible with version 4/);
    assert.is(znodes.commits, 0);
    znodes.faultOf = (commit) => (commit === 2 ? 'reply lost' : 'none');
    await assert.rejects(configure(znodes, loose), /connection was lost/);
    assert.equal(await configure(znodes, loose), [1, 2, 3, 4]);
    const stored = unchecked<{ id: number; schema: string }[]>(await ask(znodes, '/schemas')).map(({ id, schema }) => [
      id,
      JSON.parse(schema),
    ]);
    assert.equal(stored, [
      [1, { 'x-standard-schema': { vendor: 'zod', version: 'a' } }],
      [2, loose],
      [3, ORDER],
      [2, loose],
    ]);
    assert.is(znodes.text('/threadkeeper/schemas/orders'), null);
  },
);

schemas(
  'an error in a schema file names file, line and column, and excessive nesting has a clear message',
  async () => {
    const file = join(directory.path, 'broken.json');
    const open = (text: string) => {
      writeFileSync(file, text);
      const config = { schema: file, version: null, compatibility: 'backward' } as const;
      return openSchemas({ schemas: { t: config }, directory: directory.path, origin: 'rc.json', services: null });
    };
    const broken = await assert.rejects(open('{\n  "type": object\n}'), ConfigError);
    assert.match(broken.message, `${file}: line 2, column 11: expected a value, found object`);
    const nested = (levels: number): string => `${'{"allOf":['.repeat(levels)}true${']}'.repeat(levels)}`;
    const deep = await assert.rejects(open(nested(10_000)), ConfigError);
    assert.match(deep.message, /expected no more than 1000 levels/);
  },
);

schemas('a schema that is code has the version that its author sets, and is not compared', async () => {
  const znodes = new MapZnodes();
  const at = (version: string, compatibility: 'none' | 'full') =>
    configure(znodes, true, { source: codeSource({ vendor: 'zod', version }), compatibility });
  assert.equal(await at('1', 'full'), [1]);
  assert.equal(await at('1', 'full'), [1]);
  await assert.rejects(at('2', 'full'), /schemas that are code cannot be compared/);
  assert.equal(await at('2', 'none'), [1, 2]);
});

schemas('a Date that a schema took when it was published still passes when it is read back as a string', async () => {
  const validate = withDatesRevived((data) => (propertiesOf(data).at instanceof Date ? null : 'expected a Date'));
  assert.is(await validate({ at: new Date(0).toJSON() }), null);
  assert.is(await validate({ at: 'soon' }), 'expected a Date');
});

schemas('a JSON Schema reports what is wrong with the data, and where', async () => {
  const validate = await jsonSchemaValidator(ORDER);
  assert.is(validate({ total: 1 }), null);
  assert.match(String(validate({ total: 'x' })), /data\/total must be number/);
  assert.match(String(validate(undefined)), /must be object/);
  await assert.rejects(jsonSchemaValidator({ type: 'nonsense' }), /schema is invalid/);
});

/** A schema of each draft, valid data, and data that only this draft refuses. */
const DRAFTS: readonly (readonly [string, object, unknown, unknown])[] = [
  ['http://json-schema.org/draft-04/schema#', { minimum: 1, exclusiveMinimum: true }, 2, 1],
  ['http://json-schema.org/draft-06/schema#', { exclusiveMinimum: 1 }, 2, 1],
  ['http://json-schema.org/draft-07/schema#', { items: [{ type: 'string' }], additionalItems: false }, ['a'], ['a', 1]],
  ['https://json-schema.org/draft/2019-09/schema', { dependentRequired: { a: ['b'] } }, { a: 1, b: 1 }, { a: 1 }],
  [
    'https://json-schema.org/draft/2020-12/schema',
    { prefixItems: [{ type: 'string' }], items: false },
    ['a'],
    ['a', 1],
  ],
];

for (const [$schema, keywords, right, wrong] of DRAFTS) {
  schemas(`a schema of ${$schema} follows the rules of that draft`, async () => {
    const validate = await jsonSchemaValidator({ $schema, ...keywords });
    assert.is(validate(right), null);
    assert.ok(validate(wrong) !== null);
  });
}

schemas('before 2019-09 a reference replaces everything beside it', async () => {
  const keywords = { $ref: '#/definitions/n', maximum: 1, definitions: { n: { type: 'integer' } } };
  const old = await jsonSchemaValidator({ $schema: 'http://json-schema.org/draft-07/schema#', ...keywords });
  assert.is(old(5), null);
  assert.ok((await jsonSchemaValidator(keywords))(5) !== null);
});

schemas('an asynchronous schema, or one of an unknown draft, is refused with the reason', async () => {
  await assert.rejects(
    jsonSchemaValidator({ $async: true, type: 'object' }),
    /\$async is not a keyword of JSON Schema/,
  );
  await assert.rejects(
    jsonSchemaValidator({ $schema: 'http://json-schema.org/draft-03/schema#' }),
    /supported are draft-04, draft-06, draft-07, 2019-09 and 2020-12/,
  );
});

schemas('two topics may have schemas with the same identifier', async () => {
  const schema = { $id: 'https://example.org/order', type: 'object' };
  await jsonSchemaValidator(schema);
  assert.is((await jsonSchemaValidator({ ...schema, required: [] }))({}), null);
});

schemas('a file is JSON whatever the case of its extension, also in UTF-16 and with comments', async () => {
  const text = `\ufeff// what a shop sells\r\n${JSON.stringify(ORDER)}`;
  writeFileSync(join(directory.path, 'ORDER.JSON'), Buffer.from(`\ufeff${text}`, 'utf16le'));
  const config = { schema: './ORDER.JSON', version: null, compatibility: 'backward' } as const;
  const options = { schemas: { orders: config }, directory: directory.path, origin: 'test' };
  const services = { znodes: new MapZnodes(), seams: SYSTEM_SEAMS, closing: NEVER };
  const schema = (await openSchemas({ ...options, services })).get('orders');
  const event = { specversion: '1.0', id: '1', source: '/', type: 't', data: {} } as const;
  assert.match(String(await schema?.write(event)), /required property 'total'/);
});

schemas('a .proto file may end its lines in any way, and must have the message that is to be published', async () => {
  writeFileSync(join(directory.path, 'order.proto'), 'syntax = "proto3";\r// an order\rmessage Order {}\r');
  const open = (message: string) => {
    const config = { schema: './order.proto', message, version: null, compatibility: 'backward' } as const;
    return openSchemas({ schemas: { orders: config }, directory: directory.path, origin: 'test', services: null });
  };
  await open('Order');
  await assert.rejects(open('Refund'), /the schema has no message Refund/);
});

schemas('a Standard Schema of any library works too, even an asynchronous one', async () => {
  const file = join(directory.path, 'schema.mjs');
  writeFileSync(
    file,
    `export default { '~standard': { version: 1, vendor: 'own', validate: async (value) =>
      typeof value?.total === 'number' ? { value } : { issues: [{ message: 'expected a number', path: ['total'] }] } } };`,
  );
  const validate = standardSchemaValidator(await loadStandardSchema(file));
  assert.is(await validate({ total: 1 }), null);
  assert.is(await validate({}), 'data/total expected a number');
  writeFileSync(join(directory.path, 'none.mjs'), 'export default 1;');
  await assert.rejects(loadStandardSchema(join(directory.path, 'none.mjs')), /expected a Standard Schema/);
});

schemas('data that makes a schema throw is refused, and has no other effect', async () => {
  const judge = (validate: (value: unknown) => never | Promise<never>) =>
    standardSchemaValidator({ '~standard': { version: 1, vendor: 'own', validate } });
  const fail = (): never => {
    throw new TypeError('no lines');
  };
  assert.is(await judge(fail)({}), 'the schema threw TypeError: no lines');
  assert.is(await judge(async () => fail())({}), 'the schema threw TypeError: no lines');
});

schemas('a name that every object inherits does not count as present', async () => {
  assert.match((await compileJsonSchema({ required: ['constructor'] })).faultOf({}) ?? '', 'constructor');
  assert.is((await compileJsonSchema({ properties: { toString: { type: 'string' } } })).faultOf({}), null);
});

schemas.run();
