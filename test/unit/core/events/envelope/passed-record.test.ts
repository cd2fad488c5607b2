import {
  carriedBy,
  packRecords,
  type RawRecord,
  unpackRecords,
} from '../../../../../core/events/envelope/carried-record.ts';
import { type CloudEvent, completeEvent } from '../../../../../core/events/envelope/envelope.ts';
import { Partitioner } from '../../../../../core/events/envelope/partitioner.ts';
import { eventOfRecord, recordToWrite, withDecodedData } from '../../../../../core/events/envelope/passed-record.ts';
import { plainRecord, recordOf } from '../../../../../core/events/envelope/plain-record.ts';
import { recordJsonOf, withRecordJson } from '../../../../../core/events/envelope/record-json.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { eventIn, rawRecordIn } from '../../../../../core/events/records/event-reader.ts';
import { RecordBatchWriter } from '../../../../../core/events/records/record-batch-writer.ts';
import { murmur2 } from '../../../../../core/kit/murmur2.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { arbitraryRecord, hexOf } from '../records/arbitrary-records.ts';
import { randomEvent } from '../records/random-events.ts';
import { contentOf } from '../records/record-content.ts';

const t = suite('events/passed-record');

const PLACE = { topic: 'orders', partition: 2, offset: 0, timeMs: 1_714_557_600_001 };
const DEFAULTS = { id: 'new', source: '/here', time: '2025-01-01T00:00:00Z' };
const TRACE = '00-11111111111111111111111111111111-2222222222222222-01';

function recordWith(value: string, headers: Readonly<Record<string, string>> = {}): RawRecord {
  const pairs = Object.entries(headers).map(([name, text]) => [name, Buffer.from(text)] as const);
  return { key: Buffer.from([0, 200]), value: Buffer.from(value), headers: pairs };
}

/** As the runtime publishes it. */
function written(event: object) {
  return recordToWrite(completeEvent(event, DEFAULTS));
}

/** Records of one batch, each with its event by the fast reader and by the general rules. */
function* readRecords(count: number) {
  for (const seed of seedsToPlay(count)) {
    const prng = new Prng(seed);
    const records = Array.from({ length: 30 }, (_, index) => arbitraryRecord(prng, `${index}`));
    const writer = new RecordBatchWriter();
    for (const record of records) writer.add({ timeMs: PLACE.timeMs, ...record });
    yield contentOf(writer.finish()).map((view, offset) => {
      const record = records[offset] as RawRecord;
      const what = `seed ${seed}: ${JSON.stringify(hexOf(record))}`;
      return { record, event: eventIn(view, PLACE), general: eventOfRecord(record, { ...PLACE, offset }), what };
    });
  }
}

t('any record that is read as an event and published is the same record again', () => {
  for (const batch of readRecords(40)) {
    const writer = new EventBatchWriter();
    for (const { event } of batch) writer.add(completeEvent(event, DEFAULTS), 5);
    const stored = contentOf(writer.finish(null)).map(rawRecordIn);
    for (const [index, { record, event, general, what }] of batch.entries()) {
      assert.equal(event, general, what);
      const again = stored[index] as RawRecord;
      for (const copy of [again, written(general), recordOf(event)]) assert.equal(hexOf(copy), hexOf(record), what);
    }
  }
});

t('a record stays the same through another thread, and nested in JSON', () => {
  for (const batch of readRecords(20)) {
    const sent = structuredClone({ holders: batch.map(({ event }) => ({ event })), records: packRecords(batch) });
    unpackRecords(sent.holders, sent.records);
    for (const [index, { record, event, what }] of batch.entries()) {
      assert.equal(hexOf(written(sent.holders[index]?.event ?? {})), hexOf(record), what);
      const nested = JSON.parse(JSON.stringify({ event, record: recordJsonOf(event) }));
      assert.equal(hexOf(written(withRecordJson(nested.event, nested.record))), hexOf(record), what);
    }
  }
});

t('a changed event reads back as it was changed, and all other parts of its record keep their bytes', () => {
  const changes = [
    { type: 'other' },
    { id: 'x', count: 3 },
    { partitionkey: 'bob' },
    { data: [7], data_base64: undefined },
  ];
  const foreign = (record: RawRecord) =>
    hexOf(record).headers.filter(([name]) => !/^ce_[a-z]+$|^threadkeeper-types$|^content-type$/.test(name));
  for (const { record, event, what } of [...readRecords(20)].flat()) {
    for (const change of changes) {
      const changed = { ...event, ...change };
      const result = written(changed);
      const read = eventOfRecord(result, { ...PLACE, topic: 'elsewhere', offset: 9 });
      assert.equal(JSON.parse(JSON.stringify(read)), JSON.parse(JSON.stringify(changed)), what);
      if (carriedBy(event) === undefined) continue;
      assert.equal(foreign(result), foreign(record), what);
      if (!('partitionkey' in change)) assert.equal(result.key, record.key, what);
      const isWhole = record.value?.includes('"specversion"') === true;
      if (!('data' in change) && !isWhole) assert.equal(result.value, record.value, what);
    }
  }
});

t('events that we have published carry no record', () => {
  for (const seed of seedsToPlay(300)) {
    const event = completeEvent({ ...randomEvent(new Prng(seed)), traceparent: TRACE }, DEFAULTS);
    // The replacement character may stand for other bytes.
    if (JSON.stringify(event).includes('\\ud800')) continue;
    const writer = new EventBatchWriter();
    writer.add(event, 0);
    const read = contentOf(writer.finish(null)).map((view) => carriedBy(eventIn(view, PLACE)));
    assert.equal([...read, carriedBy(eventOfRecord(written(event), PLACE))], [undefined, undefined], `seed ${seed}`);
  }
});

t('data that a handler changes in place is encoded again', () => {
  const event = eventOfRecord(recordWith('{ "n": 1 }'), PLACE);
  Object.assign(propertiesOf(event.data), { n: 2 });
  assert.is(String(written(event).value), '{"n":2}');
});

t('an unchanged record keeps its timestamp, which is the time of its event', () => {
  const event = eventOfRecord(recordWith('1'), PLACE);
  assert.equal([written(event).timeMs, written({ ...event, type: 'other' }).timeMs], [PLACE.timeMs, null]);
});

t('a new trace replaces the header of a plain record, and adds no others', () => {
  const event = eventOfRecord(recordWith('1', { traceparent: 'old', tenant: 'acme' }), PLACE);
  assert.equal(
    hexOf(written({ ...event, traceparent: TRACE })),
    hexOf(recordWith('1', { tenant: 'acme', traceparent: TRACE })),
  );
});

t('a structured event stays structured, and its data keeps its spelling', () => {
  const json = (type: string) =>
    `{"specversion":"1.0","id":"1","source":"/s","data": {"id":12345678901234567890,"a":[1.0,"},"]},${type}}`;
  const headers = { 'content-type': 'application/cloudevents+json' };
  const event = eventOfRecord(recordWith(json('"type":"a"'), headers), PLACE);
  assert.equal(hexOf(written({ ...event, type: 'b' })), hexOf(recordWith(json('"type":"b"'), headers)));
});

t('decoded data is passed on as its original bytes, until it is changed', () => {
  const own = completeEvent({ type: 't', data_base64: 'AAEC' }, DEFAULTS);
  for (const event of [eventOfRecord(recordWith('\0\x01\x02'), PLACE), own]) {
    const decoded = withDecodedData(event, { item: 'tea' });
    assert.equal([decoded.data, decoded.data_base64], [{ item: 'tea' }, undefined]);
    assert.equal(hexOf(written(decoded)), hexOf(written(event)));
    assert.is(String(written({ ...decoded, data: { item: 'jam' } }).value), '{"item":"jam"}');
  }
});

t('a plain record is written as it was given, whatever it holds', () => {
  for (const { record, what } of [...readRecords(20)].flat()) {
    assert.equal(hexOf(written(plainRecord(record))), hexOf(record), what);
  }
  const { headers, timeMs } = written(
    plainRecord({ value: null, headers: { a: ['1', '2'], b: undefined }, timestamp: 7 }),
  );
  assert.equal([headers.map(String), timeMs], [['a,1', 'a,2'], 7]);
});

t('a plain record with an invalid part is refused by its name', () => {
  const faulty = { value: {}, key: 5, 'header n': { headers: { n: 1 } }, partition: '0', timestamp: 0.5 };
  for (const [part, value] of Object.entries(faulty)) {
    const init = { value: '', ...(part === 'header n' ? propertiesOf(value) : { [part]: value }) };
    assert.throws(() => plainRecord(init), new RegExp(`plainRecord: ${part}: expected`));
  }
});

t('a record goes to the partition of its key’s bytes, or to the one that it asks for', () => {
  const partitioner = new Partitioner(1000);
  const partitionOf = (event: object) => partitioner.partitionOfEvent(event as CloudEvent);
  const record = recordWith('1');
  assert.is(partitionOf(eventOfRecord(record, PLACE)), (murmur2(Buffer.from([0, 200])) & 0x7fffffff) % 1000);
  assert.is(partitionOf({ ...eventOfRecord(record, PLACE), partitionkey: 'ada' }), partitioner.partitionOf('ada'));
  assert.is(partitionOf(plainRecord({ ...record, partition: 7 })), 7);
  assert.throws(() => partitionOf(plainRecord({ ...record, partition: 1000 })), /only 0 to 999/);
});

t.run();
