import { RegistryError } from '../../../../../core/events/registry/registry-error.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import { MapZnodes } from '../../../../../runtime/app/testing.ts';
import { copyRegistry } from '../../../../../runtime/events/registry/copy-registry.ts';
import { apiOf, PlainText, type RegistryApi } from '../../../../../runtime/events/registry/registry-api.ts';
import { RegistryStore } from '../../../../../runtime/events/registry/registry-store.ts';
import { SchemaCache } from '../../../../../runtime/events/registry/schema-cache.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('runtime/events/registry/registry-api');

const open = (znodes = new MapZnodes()): RegistryApi => apiOf(new RegistryStore(znodes));
const record = (...fields: readonly object[]) => ({
  schema: JSON.stringify({ type: 'record', name: 'Order', fields }),
});
const ITEM = { name: 'item', type: 'string' };
const NOTE = { name: 'note', type: 'string' };
const PLACE = { schema: '{"type":"record","name":"Place","fields":[]}' };
const WITH_PLACE = {
  ...record({ name: 'at', type: 'Place' }),
  references: [{ name: 'Place', subject: 'place', version: 1 }],
};

async function register(api: RegistryApi, subject: string, body: object): Promise<readonly number[]> {
  const { id, version } = unchecked<{ id: number; version: number }>(
    await api('POST', `/subjects/${subject}/versions`, body),
  );
  return [id, version];
}

async function codeOf(call: Promise<unknown>): Promise<number> {
  return (await assert.rejects(call, RegistryError)).errorCode;
}

t('a schema has one id in all subjects, and registering it again adds no version', async () => {
  const api = open();
  assert.equal(await register(api, 'a', record(ITEM)), [1, 1]);
  assert.equal(await register(api, 'a', record(ITEM, { ...NOTE, default: '' })), [2, 2]);
  const spaced = { schema: JSON.stringify(JSON.parse(record(ITEM).schema), null, 2) };
  assert.equal(await register(api, 'a', spaced), [1, 1]);
  assert.equal(await register(api, 'b%2Fc.proto', record(ITEM)), [1, 1]);
  assert.equal(await api('GET', '/subjects'), ['a', 'b/c.proto']);
  assert.equal(await api('GET', '/schemas/ids/1/subjects'), ['a', 'b/c.proto']);
  assert.is(propertiesOf(await api('POST', '/subjects/a', spaced)).version, 1);
  assert.is(propertiesOf(await api('GET', '/subjects/a/versions/-1')).id, 2);
  assert.equal(await api('GET', '/subjects/a/versions/1/schema'), new PlainText(record(ITEM).schema));
  assert.is(propertiesOf(await api('GET', '/schemas?latestOnly=true&subjectPrefix=a')).length, 1);
});

t('wrong requests get the codes that clients test', async () => {
  const api = open();
  await register(api, 'a', record(ITEM));
  const cases: readonly (readonly [number, string, string, unknown?])[] = [
    [40401, 'GET', '/subjects/nobody/versions'],
    [40401, 'POST', '/subjects/nobody', record(ITEM)],
    [40402, 'GET', '/subjects/a/versions/2'],
    [40402, 'POST', '/compatibility/subjects/a/versions/2', record(ITEM)],
    [40402, 'POST', '/compatibility/subjects/nobody/versions/1', record(ITEM)],
    [40403, 'GET', '/schemas/ids/2'],
    [40403, 'POST', '/subjects/a', record(NOTE)],
    [40408, 'GET', '/config/a'],
    [40409, 'GET', '/mode/a'],
    [409, 'POST', '/subjects/a/versions', record(ITEM, NOTE)],
    [409, 'POST', '/subjects/a/versions', { schemaType: 'JSON', schema: '{}' }],
    [42201, 'POST', '/subjects/a/versions', { schema: '{"type":"nonsense"}' }],
    [42201, 'POST', '/subjects/a/versions', { schema: {} }],
    [42201, 'POST', '/subjects/a/versions'],
    [42201, 'POST', '/subjects/a/versions', WITH_PLACE],
    [
      42201,
      'POST',
      '/subjects/b/versions',
      { schemaType: 'PROTOBUF', schema: 'import "/etc/other.proto"; message A { optional B b = 1; }' },
    ],
    [42202, 'GET', '/subjects/a/versions/first'],
    [42203, 'PUT', '/config', { compatibility: 'SIDEWAYS' }],
    [42204, 'PUT', '/mode', {}],
    [42205, 'POST', '/subjects/b/versions', { ...record(NOTE), id: 7 }],
    [42205, 'PUT', '/mode/a', { mode: 'IMPORT' }],
    [42208, 'POST', '/subjects/a%00/versions', record(ITEM)],
    [42209, 'POST', '/subjects/b/versions', record({ ...ITEM, doc: 'x'.repeat(1_000_000) })],
    [42210, 'POST', '/subjects/b/versions', { ...record(ITEM), ruleSet: { domainRules: [{ type: 'ENCRYPT' }] } }],
    [400, 'GET', '/subjects/%zz/versions'],
    [404, 'GET', '/associations'],
    [405, 'DELETE', '/schemas/ids/1'],
  ];
  for (const [code, method, path, body] of cases)
    assert.is(await codeOf(api(method, path, body)), code, `${method} ${path}`);
  assert.equal(await api('GET', '/subjects'), ['a']);
});

t('a transitive level compares with every version, the others with the latest', async () => {
  const api = open();
  await register(api, 'a', record(ITEM));
  await register(api, 'a', record(ITEM, { ...NOTE, default: '' }));
  const passes = async (compatibility: string, body: object) => {
    await api('PUT', '/config/a', { compatibility });
    return propertiesOf(await api('POST', '/compatibility/subjects/a/versions', body)).is_compatible;
  };
  const levels = ['NONE', 'BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FULL', 'FULL_TRANSITIVE'];
  const outcomes = async (body: object) => {
    const passed = [];
    for (const level of levels) if (await passes(level, body)) passed.push(level);
    return passed;
  };
  assert.equal(await outcomes(record(ITEM, NOTE)), ['NONE', 'BACKWARD', 'FORWARD', 'FULL']);
  assert.equal(await outcomes(record()), ['NONE', 'BACKWARD', 'BACKWARD_TRANSITIVE']);
  assert.equal(await api('POST', '/compatibility/subjects/a/versions/1?verbose=True', record(ITEM, NOTE)), {
    is_compatible: false,
    messages: ['the new schema refuses data of version 1: data.note is missing, and has no default'],
  });
});

t('a soft deletion keeps the id readable; a hard one must follow it, and frees the schema but not its id', async () => {
  const znodes = new MapZnodes();
  const api = open(znodes);
  await register(api, 'a', record(ITEM));
  assert.is(await codeOf(api('DELETE', '/subjects/a?permanent=true')), 40405);
  assert.is(await codeOf(api('DELETE', '/subjects/a/versions/1?permanent=true')), 40407);
  assert.is(await api('DELETE', '/subjects/a/versions/latest'), 1);
  assert.is(await codeOf(api('DELETE', '/subjects/a/versions/1')), 40406);
  assert.is(await codeOf(api('DELETE', '/subjects/a')), 40404);
  assert.equal([await api('GET', '/subjects'), await api('GET', '/subjects?deleted=true')], [[], ['a']]);
  assert.is(propertiesOf(await api('GET', '/schemas/ids/1')).schema, record(ITEM).schema);
  assert.equal(await register(api, 'a', record(NOTE)), [2, 2]);
  assert.equal(await api('DELETE', '/subjects/a'), [2]);
  assert.equal(await api('DELETE', '/subjects/a?permanent=true'), [1, 2]);
  assert.is(await codeOf(api('GET', '/schemas/ids/1')), 40403);
  assert.is(znodes.text('/threadkeeper/registry/schema-1'), null);
  assert.equal(await register(open(znodes), 'a', record(ITEM)), [3, 1]);
});

t("a subject's settings outlast a soft deletion, and go with its last version", async () => {
  const api = open();
  for (const hard of ['/subjects/a?permanent=true', '/subjects/a/versions/1?permanent=true']) {
    await register(api, 'a', record(ITEM));
    await api('PUT', '/config/a', { compatibility: 'FULL' });
    await api('DELETE', '/subjects/a');
    assert.equal(await api('GET', '/config/a'), { compatibilityLevel: 'FULL' });
    await api('DELETE', hard);
    assert.is(await codeOf(api('GET', '/config/a')), 40408);
  }
});

t('an invalid schema is called that, and gets a verdict from a verbose check', async () => {
  const api = open();
  for (const body of [{ schema: '{' }, { schema: '' }, WITH_PLACE, { schemaType: 'PROTOBUF', schema: 'message {' }]) {
    const check = '/compatibility/subjects/a/versions/latest';
    const { errorCode, message } = await assert.rejects(api('POST', check, body), RegistryError);
    assert.is(errorCode, 42201);
    assert.match(message, /^Invalid schema/);
    assert.equal(await api('POST', `${check}?verbose=true`, body), { is_compatible: false, messages: [message] });
  }
});

t('an Avro schema is found however its names are spelled, but not in another namespace', async () => {
  const api = open();
  const order = (head: object, inner: object, use: unknown) => {
    const fields = [
      { name: 'a', type: { type: 'fixed', name: 'Id', size: 1, ...inner } },
      { name: 'b', type: { type: 'array', items: use } },
    ];
    return { schema: JSON.stringify({ type: 'record', ...head, fields }) };
  };
  const head = { name: 'Order', namespace: 'shop', aliases: ['Old'] };
  await register(api, 'a', order({ name: 'shop.Order', aliases: ['shop.Old'] }, {}, 'shop.Id'));
  for (const same of [order(head, {}, 'Id'), order(head, { namespace: 'shop', aliases: [] }, { type: 'Id' })]) {
    assert.is(propertiesOf(await api('POST', '/subjects/a', same)).id, 1);
  }
  assert.is(await codeOf(api('POST', '/subjects/a', order(head, { namespace: 'other' }, 'other.Id'))), 40403);
});

t('an Avro name with a hyphen can be imported and then used, but not registered anew', async () => {
  const api = open();
  const old = { schema: '{"type":"record","name":"Order","namespace":"my-shop","fields":[]}' };
  await assert.rejects(register(api, 'a', old), /Invalid schema: invalid name: "my-shop"/);
  await api('PUT', '/mode/a', { mode: 'IMPORT' });
  assert.equal(await register(api, 'a', { ...old, id: 7 }), [7, 1]);
  await api('DELETE', '/mode/a');
  assert.equal(await register(api, 'a', old), [7, 1]);
  assert.equal(await register(api, 'a', record()), [8, 2]);
});

const proto = (...parts: readonly string[]) => ({
  schemaType: 'PROTOBUF',
  schema: `syntax = "proto3"; ${parts.join('\n')}`,
});
const IMPORTS = ['import "google/type/date.proto";', 'import "google/protobuf/any.proto";'];
const MEMBERS = [
  'oneof x { int32 c = 3; }',
  'oneof y { int32 d = 4; }',
  'map<int32, bool> b = 2;',
  'reserved 8;',
  'reserved 9;',
];
const ONE_WAY = proto(...IMPORTS, 'message A {', ...MEMBERS, '} enum E { Z = 0; P = 1; Q = 2; }');
const OTHER_WAY = proto(
  ...IMPORTS.toReversed(),
  'message A {',
  ...MEMBERS.toReversed(),
  '} enum E { Z = 0; Q = 2; P = 1; }',
);

t('with the parameter normalize, the order of imports, fields and values does not count', async () => {
  const api = open();
  await register(api, 'a', ONE_WAY);
  assert.is(await codeOf(api('POST', '/subjects/a', OTHER_WAY)), 40403);
  assert.is(propertiesOf(await api('POST', '/subjects/a?normalize=true', OTHER_WAY)).id, 1);
  assert.is(propertiesOf(await api('POST', '/subjects/a/versions?normalize=True', OTHER_WAY)).id, 1);
  assert.equal(await register(api, 'a', OTHER_WAY), [2, 2]);
  const idIn = async (subject: string, body: object) =>
    propertiesOf(await api('POST', `/subjects/${subject}/versions?normalize=true`, body)).id;
  assert.is(await idIn('b', ONE_WAY), await idIn('c', OTHER_WAY));
});

t('normalize is a stored setting of the registry and of a subject, beside the level', async () => {
  const znodes = new MapZnodes();
  await open(znodes)('PUT', '/config', { compatibility: 'FULL' });
  assert.equal(await open(znodes)('PUT', '/config', { normalize: true }), { normalize: true });
  await open(znodes)('PUT', '/config/b', { normalize: false });
  const api = open(znodes);
  assert.equal(await api('GET', '/config'), { compatibilityLevel: 'FULL', normalize: true });
  for (const [subject, version] of Object.entries({ a: 1, b: 2 })) {
    await register(api, subject, ONE_WAY);
    assert.is((await register(api, subject, OTHER_WAY))[1], version);
  }
  const copy = open();
  await copyRegistry({ from: api, to: copy });
  assert.equal(await copy('GET', '/config/a'), { compatibilityLevel: 'FULL', normalize: true });
  assert.equal(await api('DELETE', '/config/b'), { compatibilityLevel: 'FULL', normalize: false });
  assert.is(await codeOf(api('GET', '/config/b')), 40408);
});

t('a Java client that normalizes leaves entry types out of its indexes, so they are registered last', async () => {
  const api = open();
  const entry = 'message TagsEntry { option map_entry = true; string key = 1; string value = 2; }';
  const java = (...nested: string[]) => proto('message Shop { repeated TagsEntry tags = 1;', entry, ...nested, '}');
  const [paid, refunded] = ['message Paid { int32 paid = 1 [(note) = "}"]; }', 'message Refunded {}'];
  const { id } = unchecked<{ id: number }>(
    await api('POST', '/subjects/a/versions?normalize=true', java(paid, refunded)),
  );
  const schema = await new SchemaCache(api, () => 0).schema(id);
  assert.equal(schema.decode(Buffer.from('0400000807', 'hex')), { paid: 7 });
  assert.match(schema.text, /\(note\) = "\}"/);
  // It may use a .proto file in which the map comes first, unless that would change what its indexes name.
  const file = (...nested: string[]) => proto('message Shop { map<string, string> tags = 1;', ...nested, '}');
  await register(api, 'one', file(paid));
  await register(api, 'two', file(paid, refunded));
  assert.is(propertiesOf(await api('POST', '/subjects/one?normalize=true', java(paid))).version, 1);
  assert.is(await codeOf(api('POST', '/subjects/two?normalize=true', java(paid, refunded))), 40403);
});

t(
  "a registry's descriptor decides about the indexes, for readers and in a copy, if its text has a map first",
  async () => {
    const [map, nested] = ['map<string, string> tags = 1;', 'message Paid {} message Refunded { int32 refunded = 1; }'];
    const inner = open();
    await register(inner, 'a', proto('message Shop {', nested, map, '}'));
    const printsFieldsFirst: RegistryApi = async (method, path, body) => {
      const response = await inner(method, path, body);
      const isText = propertiesOf(response).schema !== undefined && !path.includes('serialized');
      return isText ? { ...propertiesOf(response), ...proto('message Shop {', map, nested, '}') } : response;
    };
    const copy = open();
    await copyRegistry({ from: printsFieldsFirst, to: copy });
    for (const api of [printsFieldsFirst, copy]) {
      assert.equal((await new SchemaCache(api, () => 0).schema(1)).decode(Buffer.from('0400020807', 'hex')), {
        refunded: 7,
      });
    }
  },
);

t('a version stays while a schema refers to it', async () => {
  const api = open();
  await register(api, 'place', PLACE);
  await register(api, 'a', WITH_PLACE);
  assert.equal(await api('GET', '/subjects/place/versions/1/referencedby'), [2]);
  assert.is(await codeOf(api('DELETE', '/subjects/place')), 42206);
  await api('DELETE', '/subjects/a');
  await api('DELETE', '/subjects/place');
  assert.is(await codeOf(api('DELETE', '/subjects/place?permanent=true')), 42206);
  assert.equal(propertiesOf(await api('GET', '/schemas/ids/2')).references, WITH_PLACE.references);
});

t('a read-only subject refuses changes, and still finds its schemas', async () => {
  const api = open();
  await register(api, 'a', record(ITEM));
  await api('PUT', '/mode', { mode: 'READONLY' });
  assert.equal(await register(api, 'a', record(ITEM)), [1, 1]);
  assert.is(await codeOf(register(api, 'a', record())), 42205);
  assert.is(await codeOf(api('DELETE', '/subjects/a')), 42205);
});

t('processes that register at once never share an id, and each sees the schemas of the others', async () => {
  const znodes = new MapZnodes();
  const apis = [open(znodes), open(znodes), open(znodes)];
  const ids = await Promise.all(
    apis.flatMap((api, process) =>
      [0, 1, 2].map(
        async (n) => (await register(api, `s${process}${n}`, record({ name: `f${process}${n}`, type: 'int' })))[0],
      ),
    ),
  );
  assert.equal(ids.sort(), [1, 2, 3, 4, 5, 6, 7, 8, 9]);
  for (const api of apis) assert.is(propertiesOf(await api('GET', '/schemas')).length, 9);
});

t('a registration whose reply was lost can be repeated', async () => {
  const znodes = new MapZnodes();
  const api = open(znodes);
  znodes.faultOf = (commit) => (commit === 1 ? 'reply lost' : 'none');
  await assert.rejects(register(api, 'a', record(ITEM)), /connection was lost/);
  assert.equal(await register(api, 'a', record(ITEM)), [1, 1]);
});

async function filled(): Promise<RegistryApi> {
  const api = open();
  await register(api, 'gone', { schema: '"int"' });
  await api('DELETE', '/subjects/gone');
  await api('DELETE', '/subjects/gone?permanent=true');
  await register(api, 'place', PLACE);
  await register(api, 'a', record(ITEM));
  await api('PUT', '/config/a', { compatibility: 'NONE' });
  await register(api, 'a', WITH_PLACE);
  await api('DELETE', '/subjects/a/versions/1');
  return api;
}

t(
  'a copy keeps ids, versions, references, deletions and levels, and can be repeated after a failure at any request',
  async () => {
    const from = await filled();
    for (let failing = 1, hasFailed = true; hasFailed; failing += 1) {
      const to = open();
      let count = 0;
      const flaky: RegistryApi = (...request) =>
        ++count === failing ? Promise.reject(new Error('away')) : to(...request);
      hasFailed = await copyRegistry({ from, to: flaky }).then(
        () => false,
        (error: Error) => error.message === 'away',
      );
      assert.is((await copyRegistry({ from, to })).versions, 3);
      assert.equal(await to('GET', '/schemas?deleted=true'), await from('GET', '/schemas?deleted=true'));
      assert.equal(await to('GET', '/config/a'), { compatibilityLevel: 'NONE' });
      for (const subject of ['a', 'place'])
        assert.equal(await to('GET', `/mode/${subject}?defaultToGlobal=true`), { mode: 'READWRITE' });
    }
  },
);

t('a copy changes nothing if the target has an id for another schema', async () => {
  const to = open();
  await register(to, 'x', { schema: '"int"' });
  await register(to, 'y', { schema: '"long"' });
  await assert.rejects(
    copyRegistry({ from: await filled(), to }),
    /nothing was copied, because at the target id 2 is another schema/,
  );
  assert.equal(await to('GET', '/subjects'), ['x', 'y']);
});

t.run();
