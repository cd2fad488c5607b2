/** What a definition in a real app does with the records of Kafka clients, with ids that repeat, and with an erase. */

import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CloudEvent, plainRecord, recordOf } from '../../../core/hooks/index.ts';
import { definePipeline, type From, type PipelineDefinition, type Stream } from '../../../plugins/streams/index.ts';
import { type App, type AppConfiguration, defineApp } from '../../../runtime/app/index.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';
import { add, at, numbers, TEN_SECONDS, topicOf } from './support.ts';

const t = suite('scenario/streams/records', { timeoutMs: 120_000 });
const directory = makeTemporaryDirectory('records');
const lines: string[] = [];
let [folders, groups] = [0, 0];
let cwd: string;
let app: App;

async function deploy(handlers: readonly PipelineDefinition[], config: AppConfiguration = {}): Promise<void> {
  await app?.stop();
  lines.length = 0;
  app = defineApp({ handlers, cwd, config, log: (_, text) => void lines.push(text) });
  await app.start();
}

async function eventsOf(topic: string, count: number): Promise<readonly CloudEvent[]> {
  const events: CloudEvent[] = [];
  const reading = app.consume(topic, { group: `check-${++groups}` }, (event) => void events.push(event)).subscribe();
  await eventually(() => events.length >= count);
  reading.unsubscribe();
  return events;
}

const notices = async () => ((await app.status()).notices ?? []).map(({ code }) => code);

t.before.each(() => {
  cwd = join(directory.path, String(++folders));
  mkdirSync(cwd);
});
t.after.each(async () => void (await app.stop()));
t.after(() => directory.remove());

const HEADERS = { __TypeId__: 'shop.Order' };
const STRUCTURED = { 'content-type': 'application/cloudevents+json' };
const SPACED = { key: 'spaced', value: '{ "price": 1.50 }', headers: HEADERS, timestamp: 1_700_000_000_000 };
const GONE = { key: 'gone', value: null, headers: HEADERS };
const RECORDS = [
  SPACED,
  { key: Buffer.from('00ff', 'hex'), value: '{}' },
  { key: 'text', value: 'not JSON' },
  { key: 'plain', value: '{"n":1}' },
  { key: 'bytes', value: Buffer.from('00000000010203', 'hex'), headers: HEADERS },
  GONE,
  { key: null, value: 'null' },
];

/** Without the headers for attributes, and the type that goes with them. */
function contentOf(event: CloudEvent) {
  const { key, value, headers } = recordOf(event);
  const own = headers.filter((header) => !/^(ce_|threadkeeper-|content-type,application\/json$)/.test(header.join()));
  return [key?.toString('latin1'), value?.toString('latin1'), own.join()];
}

function readAs({ id, type, source, time, partitionkey, data = null, data_base64: base64 }: CloudEvent, mark = '') {
  return [id + mark, type, source, time, partitionkey, base64 ?? data];
}

t(
  'a record whose value is unchanged keeps its bytes, and reads as before, also after a merge and a reprocess',
  async () => {
    const unchanged = (from: From) =>
      from('in')
        .filter(() => true)
        .map((value, { event }) => (event.data_base64 === undefined ? value : 'not this one'));
    const filtering = definePipeline('filtering', (from) => {
      from('in').dedupe().to('filtered');
      unchanged(from).to('mapped');
    });
    await deploy([filtering, definePipeline('merging', (from) => from('in').merge(from('other')).to('united'))]);
    await app.publish('in', RECORDS.map(plainRecord));
    const given = await eventsOf('in', RECORDS.length);
    await eventsOf('filtered', given.length);
    await eventsOf('united', given.length);
    for (const name of ['filtering', 'merging']) await app.reprocess(name);
    for (const [topic, mark] of Object.entries({ filtered: '', united: '~1' })) {
      const written = await eventsOf(topic, 2 * given.length);
      assert.equal(written.map(contentOf), [...given, ...given].map(contentOf));
      assert.equal(
        written.map((event) => readAs(event)),
        [...given, ...given].map((event) => readAs(event, mark)),
      );
      assert.is(written.filter(({ data }) => data === null).length, 4, 'our readers get null for a tombstone');
      assert.ok(
        written.every((event) => recordOf(event).timestamp > 1_700_000_000_000),
        'retention counts from the write',
      );
    }
    const isText = ({ partitionkey }: CloudEvent) => partitionkey !== 'bytes';
    const mapped = (await eventsOf('mapped', given.length)).slice(0, given.length);
    assert.equal(mapped.filter(isText).map(contentOf), given.filter(isText).map(contentOf));
  },
);

t("keyBy, type and id still apply to it, and a changed value or a schema's output is written anew", async () => {
  const orders = topicOf<{ price: number }>('in');
  const changing = definePipeline('changing', (from) => {
    const values = from('in');
    values.keyBy(() => 'new').to('out', { type: 'order', id: () => 'own' });
    values.filter((value) => Object.assign(value as object, { price: 2 }) !== null).to('out');
    values.filter((_, { event }) => Object.assign(event, { subject: 'seen' }) !== null).to('out');
    from(orders).to('out');
  });
  await deploy([changing]);
  const whole = '{ "specversion": "1.0", "id": "w", "source": "/shop", "type": "sale", "data": { "price": 1.50 } }';
  await app.publish('in', [SPACED, { key: 'whole', value: whole, headers: STRUCTURED }].map(plainRecord));
  const written = await eventsOf('out', 8);
  assert.equal(written.slice(0, 4).map(contentOf), [
    ['new', '{ "price": 1.50 }', '__TypeId__,shop.Order'],
    ['spaced', '{"price":2}', ''],
    ['spaced', '{ "price": 1.50 }', '__TypeId__,shop.Order'],
    ['spaced', '{"price":1.5}', ''],
  ]);
  for (const { id, type, partitionkey, data } of written.filter((_, index) => index % 4 === 0))
    assert.equal([id, type, partitionkey, data], ['own', 'order', 'new', { price: 1.5 }]);
  assert.is(written[2]?.subject, 'seen');
});

t('a topic in Avro gets encoded values and tombstones, and its own records are written as JSON', async () => {
  const schema = join(cwd, 'price.avsc');
  writeFileSync(schema, JSON.stringify({ type: 'record', name: 'Price', fields: [{ name: 'price', type: 'double' }] }));
  const encoding = definePipeline('encoding', (from) => from('in').to('avro'));
  const decoding = definePipeline('decoding', (from) => from('avro').to('out', { tombstones: true }));
  await deploy([encoding, decoding], { schemas: { avro: { schema } } });
  const whole = '{"specversion":"1.0","id":"w","source":"/shop","type":"sale","data":{"price":2}}';
  await app.publish('in', [SPACED, { key: 'whole', value: whole, headers: STRUCTURED }, GONE].map(plainRecord));
  const [encoded, decoded] = [await eventsOf('avro', 3), await eventsOf('out', 3)];
  assert.equal(
    encoded.map((event) => recordOf(event).value?.[0]),
    [0, 0, undefined],
  );
  assert.equal(decoded.map(contentOf), [
    ['spaced', '{"price":1.5}', ''],
    ['whole', '{"price":2}', ''],
    ['gone', undefined, '__TypeId__,shop.Order'],
  ]);
  assert.is(decoded[2]?.data, undefined);
});

t('a start refuses two definitions whose ids meet in a topic with dedupeMs, and the option id keeps both', async () => {
  const config = { topics: { alerts: { dedupeMs: 60_000 } } };
  const cold = definePipeline('cold', (from) => from(numbers).to('alerts'));
  const damp = definePipeline('damp', (from) => from(numbers).to('alerts'));
  await assert.rejects(deploy([cold, damp], config), /cold and damp .* topic alerts.*dedupeMs.* option id/);
  const id = (_: number, { event }: { event: CloudEvent }) => `damp/${event.id}`;
  await deploy([cold, definePipeline('damp', (from) => from(numbers).to('alerts', { id }))], config);
  await app.publish(numbers, at(0, 'a', 1));
  await eventsOf('alerts', 2);
  assert.not.match(lines.join('\n'), /option id/);
});

t(
  'a reprocess of a definition that reads its own output says that it counts twice, and its advice repairs that',
  async () => {
    const copy = (from: From) => from(numbers).to(topicOf<number>('copies'));
    const sum = (from: From) => from(topicOf<number>('copies')).scan(add, 0).keep();
    const total = async (wanted: number) => eventually(async () => (await app.stateOf('sums', 'a')) === wanted);
    await deploy([definePipeline('sums', (from) => [copy(from), sum(from)])]);
    await app.publish(numbers, at(0, 'a', 5));
    await total(5);
    assert.match((await app.reprocess('sums')).warnings.join('\n'), /topic copies.* twice.* second stream/);
    await total(10);
    await eventually(async () => (await notices()).join() === 'reads-own-output,own-output-twice');
    await deploy([definePipeline('copy', copy), definePipeline('sums', sum)], { strict: false });
    await app.reprocess('copy', { downstream: true });
    for (const name of ['copy', 'sums']) await app.catchUp(name);
    assert.equal([await app.stateOf('sums', 'a'), await notices()], [5, []]);
  },
);

const VISITOR = 'visitor-4711';
const hits = topicOf<{ site: string; visitor: string }>('hits');
type Hit = { site: string; visitor: string };

function filesWith(text: string): readonly string[] {
  const paths = readdirSync(cwd, { recursive: true, encoding: 'utf8' }).map((name) => join(cwd, name));
  return paths.filter(
    (path) => statSync(path, { throwIfNoEntry: false })?.isFile() && readFileSync(path).includes(text),
  );
}

t(
  'an erase lists each pipeline that stores its events under other keys, and the advice removes the last trace',
  async () => {
    const visitors = (stream: Stream<Hit>) =>
      stream.window(TEN_SECONDS, { early: true }).aggregate({
        count: { by: 'distinct', of: ({ visitor }) => visitor },
        names: { by: 'collect', of: ({ visitor }) => visitor },
      });
    const bySite = definePipeline('by-site', (from) =>
      visitors(from(hits).keyBy(({ site }) => site))
        .to('daily')
        .keep(),
    );
    const byVisitor = definePipeline('by-visitor', (from) => visitors(from(hits)).keep());
    const elsewhere = definePipeline('elsewhere', (from) =>
      visitors(from(topicOf<Hit>('others')).keyBy(() => 'x')).keep(),
    );
    const names = { by: 'collect', of: 'data.visitor' };
    const window = { use: 'window', options: { ...TEN_SECONDS, by: 'data.site', aggregates: { names } } };
    await deploy([bySite, byVisitor, elsewhere], {
      pipelines: [{ name: 'listed', topic: 'hits', operators: [window], to: 'lists' }],
    });
    const all = ['by-site', 'by-visitor', 'listed'];
    const erase = async () => {
      for (const name of all) await app.catchUp(name);
      const { left } = await app.erase(VISITOR, { topics: [] });
      return left.flatMap(({ kind, detail }) => (kind === 'pipeline' && detail.includes('other keys') ? detail : []));
    };
    await app.publish(
      hits,
      [VISITOR, 'ada', 'bob'].map((visitor, second) => at(second, visitor, { site: 'shop', visitor })),
    );
    const details = await erase();
    assert.equal(details.join().match(/backfill [\w-]+/g), ['backfill by-site']);
    const advised = details.map((detail) => /events reprocess (\S+) --from start.* erase again/.exec(detail)?.[1]);
    assert.equal(advised.toSorted(), ['by-site', 'listed']);
    assert.ok(filesWith(VISITOR).length > 0);
    await app.erase('shop', { pipelines: [], topics: ['daily', 'lists'] });
    for (const name of advised) await app.reprocess(name ?? '', { from: 'start' });
    assert.equal(await erase(), []);
    assert.equal(filesWith(VISITOR), []);
    await deploy([bySite]);
    await app.publish(hits, at(4, 'cy', { site: 'shop', visitor: 'cy' }));
    await app.catchUp('by-site');
    assert.equal((await app.stateOf(bySite, 'shop'))?.names, ['ada', 'bob', 'cy']);
  },
);

t('a key of bytes has one partition, whether its record is forwarded or written anew', async () => {
  const both = definePipeline('both', (from) => from('raw').to('mixed').map(String).to('mixed'));
  const counts = definePipeline('counts', (from) =>
    from('mixed')
      .scan((count) => count + 1, 0)
      .keep(),
  );
  await deploy([both, counts], { topics: { mixed: { partitions: 8 } } });
  const keys = [1, 2, 3, 4].map((byte) => Buffer.from([255, byte]));
  await app.publish(
    'raw',
    keys.map((key) => plainRecord({ key, value: '1' })),
  );
  for (const { name } of [both, counts]) await app.catchUp(name);
  for (const key of keys) assert.is(await app.stateOf(counts, key.toString('base64')), 2);
});

t.run();
