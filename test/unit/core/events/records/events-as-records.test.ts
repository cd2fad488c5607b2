import { BATCH_BYTES_MAX, BatchTooLargeError } from '../../../../../core/events/batch-bytes/batch-buffer.ts';
import { batchFault, CorruptBatchError, readBatchHeader } from '../../../../../core/events/batch-bytes/batch-header.ts';
import type { CloudEvent } from '../../../../../core/events/envelope/envelope.ts';
import { readKafkaRecord, writeKafkaRecord } from '../../../../../core/events/envelope/kafka-binding.ts';
import { eventOfRecord } from '../../../../../core/events/envelope/passed-record.ts';
import { ENTRY_HEADER, EncodedEntry, shortEntry } from '../../../../../core/events/envelope/short-entry.ts';
import { EventBatchWriter } from '../../../../../core/events/records/event-batch-writer.ts';
import { eventIn, patternOf, rawRecordIn } from '../../../../../core/events/records/event-reader.ts';
import { RANGE_KEYS } from '../../../../../core/events/records/known-keys.ts';
import { RecordBatchWriter } from '../../../../../core/events/records/record-batch-writer.ts';
import type { RecordView } from '../../../../../core/events/records/record-view.ts';
import { parseJson } from '../../../../../core/kit/json-text.ts';
import { Prng } from '../../../../simulation/prng.ts';
import { seedsToPlay } from '../../../../support/seeds.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { randomEvent, randomRecord } from './random-events.ts';
import { contentOf } from './record-content.ts';

const t = suite('events/records/events-as-records');

const PLACE = { topic: 'orders', partition: 2 };
const EVENT: CloudEvent = { specversion: '1.0', id: '1', source: '/s', type: 't', data: { a: 1 } };

function timeOf(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

t('events become the records of the Kafka binding, byte for byte, and read back like those', () => {
  for (const seed of seedsToPlay(60)) {
    const prng = new Prng(seed);
    const events = Array.from({ length: prng.between(1, 40) }, () => randomEvent(prng));
    const [fast, plain] = [new EventBatchWriter(), new RecordBatchWriter()];
    for (let round = 0; round < 2; round++) {
      for (const [index, event] of events.entries()) {
        const timeMs = 1_700_000_000_000 + prng.between(-5000, 5000) * index;
        fast.add(event, timeMs);
        plain.add({ timeMs, ...writeKafkaRecord(event) });
      }
      const producer = { producerId: 5, producerEpoch: 1, baseSequence: 7, isTransactional: true };
      const batch = fast.finish(producer);
      assert.equal(batch, plain.finish(producer), `seed ${seed}`);
      assert.is(batchFault(batch, 0, batch.length), null);
      for (const [index, record] of contentOf(batch).entries()) {
        const place = { ...PLACE, offset: record.offset, time: timeOf(record.timeMs) };
        const expected = readKafkaRecord(writeKafkaRecord(events[index] as CloudEvent), place);
        assert.is(JSON.stringify(eventIn(record, PLACE)), JSON.stringify(expected), `seed ${seed}, event ${index}`);
      }
    }
  }
});

t('an event that differs little from the one before is written byte for byte too, also after a refused one', () => {
  const many = Object.fromEntries(Array.from({ length: 70 }, (_, index) => [`a${index}`, 'x']));
  for (const seed of seedsToPlay(200)) {
    const prng = new Prng(seed);
    const [fast, plain] = [new EventBatchWriter(), new RecordBatchWriter()];
    let event: CloudEvent = { ...randomEvent(prng), ...(prng.chance(0.2) ? many : {}) };
    for (let count = 0; count < 40; count++) {
      const [name, value] = prng.pick(Object.entries(randomEvent(prng)));
      const changes = [{ [name]: value }, { ext: prng.pick([undefined, 1, '1', true, 'true']) }, { id: `${count}` }];
      event = { ...event, ...prng.pick(changes) };
      if (prng.chance(0.1)) assert.throws(() => fast.add({ ...EVENT, data: 5n }, 1000), TypeError);
      fast.add(event, 1000);
      plain.add({ timeMs: 1000, ...writeKafkaRecord(event) });
      if (prng.chance(0.1) || count === 39) assert.equal(fast.finish(null), plain.finish(), `seed ${seed}`);
    }
  }
});

const TIMES = [
  ...['2020-01-01T00:00:00Z', '2020-13-01T00:00:00Z', '2020-01-01T10:20:30.456Z', '2020-02-30T00:00:00.000Z'],
  ...['2020-13-01T00:00:00.000Z', '2020-01-32T00:00:00.000Z', '2020-01-01T24:00:00.000Z', '2020-01-01T00:60:00.000Z'],
  ...['2020-01-01T00:00:0x.000Z', '2020-01-01t00:00:00.000Z', '2020-01-01T00:00:00.000+', '+020-01-01T00:00:00.000Z'],
];

/** A pattern outlasts its batch, so this first leaves one that matches no other record. */
function eventWithoutPattern(record: RecordView): CloudEvent {
  const writer = new EventBatchWriter();
  for (const id of ['1', '2'])
    writer.add({ specversion: '1.0', id, source: '/x', time: timeOf(0), type: 'x', data: {} }, 0);
  for (const other of contentOf(writer.finish(null))) eventIn(other, PLACE);
  return eventIn(record.detached(), PLACE);
}

function orderedMsOf(record: RecordView): number {
  const pattern = patternOf(record);
  return pattern?.isOrdinary ? pattern.matchedTimeMs(record.body.bytes) : Number.NaN;
}

t('a record that differs little from those before it reads as it does alone', () => {
  const texts = ['', 'a', 'k'.repeat(13), 'k'.repeat(70), 'é', ...TIMES];
  const values = [
    '{"a":1}',
    '{"a": 1}',
    '{"a":12345678901234567890}',
    '{"é":1}',
    '{',
    '[]',
    '"a"',
    '',
    'null',
    '5',
    'a',
  ];
  const { specversion, id, source, type, data } = EVENT;
  const usual = { specversion, id, source, time: timeOf(0), type, data, partitionkey: 'a', ext: 'x' };
  let timed = 0;
  for (const seed of seedsToPlay(200)) {
    const prng = new Prng(seed);
    const typed = prng.chance(0.3) ? { datacontenttype: 'application/json' } : {};
    const fate = prng.chance(0.1) ? { expiresat: timeOf(0) } : {};
    const writer = new RecordBatchWriter();
    for (let count = 0; count < 40; count++) {
      const record = { ...writeKafkaRecord({ ...usual, ...fate, ...typed, id: `${count}` }) };
      const headers = new Map(record.headers);
      const [name, text] = [prng.pick([...headers.keys(), 'ce_more']), Buffer.from(prng.pick(texts))];
      if (prng.chance(0.3)) headers.set(name, text);
      if (prng.chance(0.1)) headers.delete(name);
      if (prng.chance(0.2)) record.key = prng.pick([null, text]);
      if (prng.chance(0.2)) record.value = Buffer.from(prng.pick(values));
      writer.add({ timeMs: 1000, ...record, headers });
    }
    const read = contentOf(writer.finish()).map((record) => ({
      record,
      orderedMs: orderedMsOf(record),
      event: eventIn(record, PLACE, prng.chance(0.5) ? RANGE_KEYS : undefined),
    }));
    for (const { record, orderedMs, event } of read) {
      const alone = eventWithoutPattern(record);
      assert.equal([Reflect.ownKeys(event), event], [Reflect.ownKeys(alone), alone], `seed ${seed}`);
      const timeMs = Date.parse(alone.time ?? '');
      assert.ok(record.eventMs === undefined || record.eventMs === timeMs, `seed ${seed}`);
      assert.ok(Number.isNaN(orderedMs) || (orderedMs === timeMs && alone.expiresat === undefined), `seed ${seed}`);
      timed += Number(!Number.isNaN(orderedMs));
    }
  }
  assert.ok(timed > 0);
});

t('an entry that brings its JSON along is written as the same record', () => {
  const [encoded, plain] = [new EventBatchWriter(), new EventBatchWriter()];
  // The sizes around which a length takes another byte.
  const texts = [0, 29, 31, 61, 62, 8189, 8190].flatMap((length) => ['x'.repeat(length), 'é'.repeat(length)]);
  for (const value of [undefined, null, 0, { a: ['"\ud800'] }, ...texts]) {
    const entry = new EncodedEntry('p.1', `[0,"steps",${JSON.stringify(value)}]`, value, JSON.stringify(value));
    const copy = shortEntry(entry.id, entry.partitionkey, value);
    encoded.add(entry, 1000);
    plain.add(copy, 1000);
    assert.equal(writeKafkaRecord(entry), writeKafkaRecord(copy));
  }
  assert.equal(encoded.finish(null), plain.finish(null));
});

t("an entry of a definition's change log has one header, and reads back as it was written", () => {
  const values = [undefined, null, 0, 'text', '{', { a: [1, 'é'] }, 'x'.repeat(20_000)];
  const entries = values.map((value, at) => shortEntry(`p.${at}`, `[0,"steps","é${at}"]`, value));
  const completed = { ...shortEntry('p.9', 'key', 1), time: timeOf(1000) };
  const events = entries.flatMap((entry) => [entry, EVENT, EVENT, completed]);
  const [fast, plain] = [new EventBatchWriter(), new RecordBatchWriter()];
  for (const event of events) {
    fast.add(event, 1000);
    plain.add({ timeMs: 1000, ...writeKafkaRecord(event) });
  }
  const batch = fast.finish(null);
  assert.equal(batch, plain.finish());
  for (const [at, record] of contentOf(batch).entries()) {
    const event = events[at] as CloudEvent;
    assert.is(record.headers.length === 1, entries.includes(event));
    assert.equal(JSON.parse(JSON.stringify(eventIn(record, PLACE))), event);
    assert.equal(readKafkaRecord(writeKafkaRecord(event), { ...PLACE, offset: at, time: timeOf(1000) }), event);
  }
});

t('a record that only resembles a short entry reads by the general rules', () => {
  const usual = writeKafkaRecord(shortEntry('p.1', 'key', { a: 1 }));
  const changes = [
    { key: null },
    { key: Buffer.from([0xff]) },
    { value: Buffer.from([0, 0xff]) },
    { value: Buffer.from('{"a": 1}') },
    { headers: new Map([[ENTRY_HEADER, Buffer.alloc(0)]]) },
    { headers: new Map([...usual.headers, ['other', Buffer.from('x')]]) },
  ];
  const writer = new RecordBatchWriter();
  for (const change of changes) writer.add({ timeMs: 1000, ...usual, ...change });
  for (const record of contentOf(writer.finish())) {
    const expected = eventOfRecord(rawRecordIn(record), { ...PLACE, offset: record.offset, timeMs: 1000 });
    const event = eventIn(record, PLACE);
    assert.equal([Reflect.ownKeys(event), event], [Reflect.ownKeys(expected), expected]);
  }
});

t('data is written as JSON.stringify writes it, whatever stands where in a text', () => {
  const units = [
    '\0',
    '\x1f',
    ' ',
    '!',
    '"',
    '#',
    '[',
    '\\',
    ']',
    '\x7f',
    '\x80',
    '\xa2',
    '\xdc',
    '€',
    '\u2028',
    '🙂',
    '\ud800',
    '\udc00',
  ];
  const texts = units.flatMap((unit) =>
    [0, 3, 31, 32, 33, 34, 35].flatMap((length) =>
      Array.from({ length: length + 1 }, (_, place) => 'a'.repeat(place) + unit + 'b'.repeat(length - place)),
    ),
  );
  const deep = Array.from({ length: 40 }).reduce<unknown>((inner) => [{ inner }], 1);
  const others = [
    [0, -0, 1.5e300, -1e-7, Number.NaN, Number.POSITIVE_INFINITY, true, null, {}, []],
    [undefined, () => 1],
    { b: undefined, 2: 1, a: Symbol('left out'), 1: 2 },
    { first: undefined, at: new Date(0), own: { toJSON: () => 'short' } },
    [
      Reflect.construct(Number, [5]),
      Reflect.construct(String, ['text']),
      new Map([[1, 2]]),
      Buffer.from('a'),
      new Array(2),
    ],
    Object.assign(Object.create({ inherited: 1 }), { own: 2 }),
    JSON.parse('{"__proto__":1}'),
    new Proxy({ hidden: 1 }, { get: (_, name) => (name === 'toJSON' ? () => 'shown' : 1) }),
    'x'.repeat(9000),
    deep,
  ];
  const all: readonly unknown[] = [...texts, ...texts.map((text) => ({ [text]: [text] })), ...others];
  const writer = new EventBatchWriter();
  for (const data of all) writer.add({ ...EVENT, data }, 0);
  assert.equal(
    contentOf(writer.finish(null)).map(({ value }) => value?.toString()),
    all.map((data) => JSON.stringify(data)),
  );
});

t('records of other programs become the same events as by the Kafka binding', () => {
  for (const seed of seedsToPlay(150)) {
    const prng = new Prng(seed);
    const records = Array.from({ length: 20 }, () => randomRecord(prng));
    const writer = new RecordBatchWriter();
    for (const record of records) writer.add({ timeMs: prng.pick([-1, 0, 1_714_557_600_001]), ...record });
    for (const [index, view] of contentOf(writer.finish()).entries()) {
      const { key, value, headers } = records[index] as (typeof records)[number];
      const texts = headers.flatMap(([name, text]) => (text === null ? [] : [[name, text] as const]));
      const place = { ...PLACE, offset: index, time: timeOf(view.timeMs) };
      const expected = readKafkaRecord({ key, value, headers: new Map(texts) }, place);
      const what = `seed ${seed}, record ${index}: ${headers.map((pair) => pair.join('='))}`;
      assert.equal(eventIn(view, PLACE), expected, what);
    }
  }
});

t('numbers keep all their digits, wherever they stand in the data', () => {
  const texts = [9, 13, 15, 16, 17, 20, 40].flatMap((digits) =>
    Array.from({ length: 8 }, (_, shift) => JSON.stringify([' '.repeat(shift), 0]).replace('0', '9'.repeat(digits))),
  );
  const writer = new RecordBatchWriter();
  for (const text of texts) writer.add({ timeMs: 0, key: null, value: Buffer.from(text) });
  assert.equal(
    contentOf(writer.finish()).map((record) => eventIn(record, PLACE).data),
    texts.map((text) => parseJson(text)),
  );
  assert.equal(parseJson(texts.at(-1) ?? ''), [' '.repeat(7), '9'.repeat(40)]);
});

t('a record without CloudEvents headers is named by its place', () => {
  const writer = new RecordBatchWriter();
  writer.add({ timeMs: 1_714_557_600_001, key: Buffer.from('ada'), value: Buffer.from('{"total":5}') });
  const [record] = contentOf(writer.finish({ baseOffset: 17 }));
  assert.equal(record === undefined ? null : eventIn(record, PLACE), {
    specversion: '1.0',
    id: '2-17',
    source: 'kafka:orders',
    type: 'orders',
    time: '2024-05-01T10:00:00.001Z',
    data: { total: 5 },
    partitionkey: 'ada',
  });
});

t('a record whose headers do not decode keeps its data', () => {
  const writer = new RecordBatchWriter();
  writer.add({ timeMs: 0, key: null, value: Buffer.from('5'), headers: [['ce_id', Buffer.from('1')]] });
  const batch = writer.finish();
  for (const count of [0, 4, 5]) {
    const damaged = Buffer.from(batch);
    // Where the number of headers stands: before two lengths, a name of five bytes and a text of one.
    damaged[damaged.length - 9] = count;
    const [record] = contentOf(damaged);
    assert.throws(() => record?.headers, CorruptBatchError);
    const { id, data } = record === undefined ? {} : eventIn(record, PLACE);
    assert.equal([id, data], ['2-0', 5]);
  }
});

t('an event that cannot be written leaves the batch as it was', () => {
  const writer = new EventBatchWriter();
  assert.throws(() => writer.finish(null), RangeError);
  writer.add(EVENT, 1000);
  const { bytes } = writer;
  assert.throws(() => writer.add({ ...EVENT, data: 5n }, 1000), TypeError);
  assert.throws(() => writer.add(EVENT, 0.5), RangeError);
  assert.throws(() => writer.add(EVENT, 2 ** 52), RangeError);
  assert.throws(() => writer.add({ ...EVENT, data: 'x'.repeat(BATCH_BYTES_MAX) }, 1000), BatchTooLargeError);
  assert.equal([writer.count, writer.bytes], [1, bytes]);
  writer.add({ ...EVENT, id: '2' }, 900);
  const batch = writer.finish(null);
  assert.equal(
    contentOf(batch).map((record) => [record.offset, record.timeMs, eventIn(record, PLACE)]),
    [
      [0, 1000, EVENT],
      [1, 900, { ...EVENT, id: '2' }],
    ],
  );
  const { baseTimeMs, maxTimeMs, producerId, baseSequence, lastOffsetDelta } = readBatchHeader(batch, 0);
  assert.equal([baseTimeMs, maxTimeMs, producerId, baseSequence, lastOffsetDelta], [1000, 1000, -1, -1, 1]);
});

t.run();
